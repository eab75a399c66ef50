//! The kinds of the doctor's findings. `docs/reference/doctor.md` is generated from this list.

/// The name of each kind, and what it means. The meanings are Markdown, as that page shows them.
pub const KINDS: &[(&str, &str)] = &[
    (
        "interface-unusable",
        "The interface is missing or down, lacks multicast or a suitable address, or a port is taken. \
         Nothing else is examined.",
    ),
    ("loopback-only", "Without `interface` nothing leaves the host."),
    ("several-addresses", "The interface has several addresses of the cluster's IP version."),
    ("link-mtu-small", "The interface fragments packets of `mtu` bytes."),
    ("buffer-small", "`net.core.rmem_max` or `wmem_max` is below `buffer`."),
    ("receive-drops", "The doctor's own receive buffers overflowed."),
    ("segmentation-off", "The kernel cannot send several packets at once (GSO)."),
    ("coalescing-off", "The kernel cannot receive several packets at once (GRO)."),
    ("slow-cipher", "The cluster has a key, and the processor lacks AES or AVX."),
    ("reverse-path", "`rp_filter` drops packets."),
    ("cannot-send", "A firewall rule, a missing route or a failed interface blocks sending."),
    (
        "clock-step",
        "The clock was set. After a step back, a restarted process looks older than its predecessor, so the \
         wrong one may exit.",
    ),
    (
        "snooping-without-querier",
        "Multicast stopped, and [no querier \
         answers](../operate/networks.md#when-a-switch-forgets-the-groups).",
    ),
    (
        "no-querier",
        "No querier answered, or this host's firewall drops IGMP. This is harmless where no switch snoops.",
    ),
    ("alone", "No other host was heard."),
    ("hosts-missing", "Fewer hosts than `--hosts` were heard."),
    ("unknown-host", "Unicast: a listed name does not resolve."),
    ("not-running", "Unicast: a listed port is closed. It may also show as `unheard`."),
    ("unheard", "Nothing arrives from a host or a listed process."),
    ("deaf", "A host hears no multicast, or with unicast no other host."),
    ("no-multicast", "Only direct packets or broadcasts arrive."),
    ("stopped", "Multicast ceased for half a second or more, while other packets arrived."),
    ("group-blocked", "A host hears nothing in one group."),
    ("sender-blocked", "Nobody hears what one host sends to a group."),
    ("own-unheard", "A host does not hear its own multicast."),
    ("loss", "At least 1 % of the packets are lost. From 0.1 % it is a warning."),
    ("burst-loss", "Bursts lose more than single packets."),
    ("path-mtu", "Long packets within `mtu` do not arrive."),
    ("direct-blocked", "Multicast arrives, but direct packets do not."),
    ("ports-unseen", "Without root the doctor cannot see closed ports."),
    ("duplicates", "Packets arrive more than once."),
    ("other-network", "A host is in another IP network, which takes a larger `ttl`."),
    ("other-configuration", "Groups, acceptors, `cluster` or `mtu` differ."),
    ("other-times", "`heartbeat`, `suspect` or `ttl` differ."),
    ("other-version", "Somebody sends another version of the packets."),
    ("foreign-packets", "Another program sends to the groups."),
    ("damaged-packets", "Packets have a wrong tag, or impossible contents."),
    ("same-id", "Two processes have one role and id."),
    ("clocks-differ", "Two clocks differ by over a second."),
    ("crowded", "There are too many doctors or processes to track."),
];
