//! The kinds of findings about a cluster. `docs/reference/status.md` is generated from these lists.

use super::finding::Severity;

/// The name of each kind with this severity, and what it means. The meanings are Markdown, as that page
/// shows them.
pub const fn kinds_of(severity: Severity) -> &'static [(&'static str, &'static str)] {
    match severity {
        Severity::Problem => PROBLEMS,
        Severity::Warning => WARNINGS,
    }
}

const PROBLEMS: &[(&str, &str)] = &[
    ("nobody", "No packet of this cluster arrives."),
    ("no-status", "The processes have `status off`."),
    ("no-majority", "No majority of the acceptors is heard and may vote."),
    ("no-leader", "No proposer leads."),
    ("deaf", "A host or process can send, but hears no other."),
    ("two-leaders", "Two nodes or proposers claim to lead one log, and do not hear each other."),
    (
        "acceptor-missing",
        "A node or an acceptor was stopped, is not heard, keeps restarting, has no memory of the log, or \
         has waited unusually long for its disk.",
    ),
    (
        "partly-heard",
        "A node votes, but its proposer or its replica is not heard, as behind a closed UDP port.",
    ),
    (
        "path-mtu",
        "A [path](../operate/networks.md#tunnels) to a server carries short packets, but not those of `mtu` \
         bytes. Clients and learners test their paths only while there are few of them.",
    ),
    ("low-tolerance", "Fewer nodes may fail than their number should allow, and no other problem says why."),
    ("acceptor-unheard", "An acceptor has no link to the leader, or to a proposer with a lower id."),
    ("acceptor-lags", "An acceptor stays more than 4,096 instances behind."),
    ("disk-full", "An acceptor has no space, inodes or open files for more values."),
    (
        "learners-differ",
        "Two processes have different values, which must never happen. The check compares each entry's \
         header and its first and last eight bytes, so it misses damage in the middle of a value.",
    ),
    (
        "log-disputed",
        "An acceptor does not vote, because its peers [hold another \
         order](../operate/recovery.md#disks-that-went-back) or lack the end of its own.",
    ),
    ("logs-differ", "Processes belong to different logs."),
    ("learner-lags", "A learner or proposer stays more than 4,096 instances behind."),
    ("learner-stuck", "A learner or proposer is behind, and makes no progress."),
    (
        "silent",
        "A process other than a client, or a learner with the id `auto`, has been silent for three periods, \
         or a minute after SIGTERM. It is forgotten after 10 minutes.",
    ),
    ("drops", "Receive buffers dropped packets within the last minute."),
    ("settings-differ", "`heartbeat` or `suspect` differ among the processes and your file."),
    ("other-configuration", "A process with another configuration sends here."),
    ("other-version", "Somebody sends another version of the packets."),
    ("same-id", "Two running processes have one role and id."),
    ("client-waits", "A client's values are not being decided."),
    ("outdated", "A process is too old for the log's protocol level."),
    (
        "replicas-unsaved",
        "The log is at [its limit](../operate/operations.md#how-much-to-keep), and clients wait for a \
         replica to save.",
    ),
    ("reserved", "The cluster waits for an unfinished `paxos migrate`."),
    ("replica-diverged", "A replica has stopped, because its digest differs from the majority's."),
    (
        "replicas-differ",
        "[Digests](../program/deploys.md#divergence) differ, and no majority tells which is right.",
    ),
    ("snapshot-fails", "A replica's last save failed."),
    ("replica-failed", "A replica has ended with an error."),
    (
        "vote-missing",
        "A command has failed, and the service [waits](../program/services.md#when-the-replicas-stop) for \
         the vote of the named replica.",
    ),
    ("replica-stuck", "A replica's state machine has not returned for 5 s."),
    ("replica-unready", "A replica loads its state, catches up, or hears no quorum."),
    ("transfers-fail", "A replica cannot listen on its TCP port."),
    ("no-replica", "A service has saved in this log, and none of its replicas is heard."),
    (
        "needs-recovery",
        "A majority of the acceptors has [lost its data](../operate/recovery.md#a-lost-majority).",
    ),
    (
        "keys-conflict",
        "Hosts hold different keys under one id, or packets with another key arrive while an acceptor is \
         missing.",
    ),
    ("successor-unhealthy", "The order has moved to a cluster that has problems, or cannot be found."),
];

const WARNINGS: &[(&str, &str)] = &[
    (
        "acceptor-blind",
        "An acceptor has rejoined or missed a change of members, and is still fetching the log.",
    ),
    ("address-differs", "A node's configuration gives it another address than the member list does."),
    (
        "could-found",
        "A node still has its first configuration, and could begin a second log if it lost its disk.",
    ),
    ("direct-path", "A client's direct packets do not reach the leader."),
    (
        "disk-slow",
        "An acceptor's p99 write time exceeds 0.1 s, or its median exceeds 5 ms and five times that of the \
         fastest majority.",
    ),
    ("drops-past", "Receive buffers dropped packets more than a minute ago."),
    (
        "filling",
        "An acceptor's disk or memory will be full within a week, or its disk has less than 64 MiB free.",
    ),
    (
        "stray-value",
        "A value that no service takes [keeps the log](../operate/operations.md#how-much-to-keep) from being trimmed.",
    ),
    ("joining", "A new or replacing node does not vote yet."),
    ("keys-differ", "Processes have different keys, as during a replacement."),
    ("moved", "The order goes on in [another cluster](../operate/nodes.md#migrate-to-other-settings)."),
    (
        "deploy-unfinished",
        "The replicas of a typed service run releases with different [versions or \
         types](../program/deploys.md#versions).",
    ),
    (
        "new-fields-differ",
        "Replicas of a new release hold different values in its [new \
         fields](../program/deploys.md#changing-the-code).",
    ),
    (
        "commands-fail",
        "A command or a timer has [failed](../program/services.md#a-command-that-fails) within the last ten \
         minutes.",
    ),
    (
        "state-not-compared",
        "A typed replica has peers, but its state was not [compared](../program/deploys.md#divergence) for \
         over a minute.",
    ),
    ("no-cluster-time", "No majority of the acceptors' clocks agrees."),
    ("no-learner", "Separate roles run, and nobody prints what is decided."),
    ("no-spare", "The cluster has two nodes, and needs both."),
    ("no-standby", "The cluster has one node, or only one separate proposer is heard."),
    (
        "replica-missing",
        "Fewer replicas are heard than have saved in this log. Retired ones count if they ran outside a \
         node.",
    ),
    (
        "unanswered",
        "A sender does not answer a challenge in time. It is starved or deaf, or its packets are a \
         recording.",
    ),
    (
        "unreadable",
        "Something sends invalid packets to the proposers' group, or address translation (NAT) changes \
         valid ones.",
    ),
    ("unwatched", "More than 8,192 processes report, and some are ignored."),
    ("upgrade-ready", "Every process supports a higher protocol level."),
    ("versions-differ", "Processes run different releases."),
];
