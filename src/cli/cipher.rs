//! Tells whether this processor seals packets quickly.

use paxos_engine::conf::Conf;

/// Whether the crate `aegis` uses the AES instructions. On x86-64 it does so only if AVX is there too.
pub fn is_accelerated() -> bool {
    cfg_select! {
        target_arch = "x86_64" => is_x86_feature_detected!("aes") && is_x86_feature_detected!("avx"),
        target_arch = "aarch64" => std::arch::is_aarch64_feature_detected!("aes"),
        _ => true,
    }
}

/// What slows this cluster down, and the remedy. A cluster without a key uses no cipher.
pub fn slowness(conf: &Conf, is_accelerated: bool) -> Option<(String, &'static str)> {
    let needed = if cfg!(target_arch = "x86_64") { "AES or AVX" } else { "the AES extension" };
    let what = format!(
        "this processor lacks {needed}, so the key's cipher runs in software, which makes the cluster several \
         times slower, even with `encrypt no`"
    );
    let remedy = "give a virtual machine its host's processor type, and then stop and start it: `qm set ID --cpu host` \
                  in Proxmox, `<cpu mode='host-passthrough'/>` in libvirt, or `-cpu host` in QEMU";
    (conf.key.is_some() && !is_accelerated).then_some((what, remedy))
}
