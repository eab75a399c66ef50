//! Processes whose keys differ.

use super::ClusterJudge;
use crate::health::process::ObservedProcess;
use crate::health::strangers::StrangerReason;
use crate::text::{abridged, list};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use wire::{Refusal, Role};

const COPY: &str = "copy one key file to every host, this one included, and send SIGHUP to all processes. \
                    `paxos keygen --append` makes another key each time, so run it on one host only";

impl ClusterJudge<'_> {
    pub(super) fn keys(&mut self) {
        let live: Vec<&ObservedProcess> =
            self.cluster.processes().filter(|process| !process.is_silent(self.now)).collect();
        self.rotation(&live);
        self.fingerprints(&live);
        if !self.findings.has("keys-conflict") && !self.cluster.conf.keys.is_empty() {
            self.refusals();
        }
    }

    /// Processes that are at different steps of a rotation.
    fn rotation(&mut self, live: &[&ObservedProcess]) {
        let mut sides: BTreeMap<Vec<u8>, Vec<&ObservedProcess>> = BTreeMap::new();
        for process in live {
            if let Some(ids) = process.key_ids().or(process.last.key.map(|id| [id].into())) {
                sides.entry(ids).or_default().push(process);
            }
        }
        if sides.len() > 1 {
            let side = |(ids, who): (Vec<u8>, Vec<_>)| match &ids[1..] {
                [] => format!("{} with key {}", self.labels(who), ids[0]),
                others => format!("{} with key {}, accepting {}", self.labels(who), ids[0], list(others)),
            };
            self.findings.warning(
                "keys-differ",
                format!("packets are authenticated by {}", sides.into_iter().map(side).collect::<Vec<_>>().join("; ")),
                "this is fine while you replace a key. Finish each step on all processes before you begin the next one",
            );
        }
    }

    /// Different keys with one id. Nothing is refused yet while nobody seals with it.
    fn fingerprints(&mut self, live: &[&ObservedProcess]) {
        let mut holders: BTreeMap<u8, BTreeMap<u32, Vec<String>>> = BTreeMap::new();
        let listed =
            live.iter().filter_map(|process| Some((process.sender.to_string(), process.listed_keys()?)));
        for (name, keys) in listed.chain([("the key file here".into(), &self.cluster.conf.keys[..])]) {
            for key in keys {
                holders
                    .entry(key.id)
                    .or_default()
                    .entry(key.fingerprint.get())
                    .or_default()
                    .push(name.clone());
            }
        }
        for (id, sides) in holders.into_iter().filter(|(_, sides)| sides.len() > 1) {
            let sides: Vec<_> =
                sides.iter().map(|(print, who)| format!("{print:08x} in {}", abridged(who))).collect();
            self.findings.problem(
                "keys-conflict",
                format!("different keys have the id {id}: {}", sides.join("; ")),
                COPY,
            );
        }
    }

    /// A process with another key is not heard, so only refused packets show it. They count only while
    /// an acceptor is missing, because outsiders can send such packets, too.
    fn refusals(&mut self) {
        let cluster = self.cluster;
        if cluster.conf.acceptors.iter().all(|id| cluster.running(Role::Acceptor, *id, self.now).is_some()) {
            return;
        }
        let foreign = cluster.strangers.iter().filter_map(|stranger| match stranger.reason {
            StrangerReason::Refused(Refusal::Forged { key }) => {
                Some((stranger.from.ip(), format!("another key {key}")))
            }
            StrangerReason::Refused(Refusal::Sealed { key }) => {
                Some((stranger.from.ip(), format!("key {key}, which this host lacks")))
            }
            _ => None,
        });
        let foreign: BTreeSet<String> = foreign
            .map(|(host, key)| format!("{} authenticates packets with {key}", cluster.host(host)))
            .collect();
        if !foreign.is_empty() {
            let message = format!("the keys differ between hosts: {}", abridged(&Vec::from_iter(foreign)));
            self.findings.problem("keys-conflict", message, COPY);
        }
    }

    /// A further sentence of advice for a missing acceptor. Servers count the packets that they refuse,
    /// but not why, so the count proves no conflict of keys.
    pub(super) fn key_hint(&self) -> &'static str {
        let mut servers =
            [Role::Proposer, Role::Acceptor].into_iter().flat_map(|role| self.cluster.live(role, self.now));
        match !self.cluster.conf.keys.is_empty() && servers.any(|server| server.new_refusals() > 0) {
            true => {
                ". Some packets are refused, and the servers' logs say whether for late answers or another key"
            }
            false => "",
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::health::scene::{S, Scene};
    use wire::Role;

    #[test]
    fn two_keys_with_one_id_are_found_before_anybody_seals_with_them() {
        let mut scene = Scene::healthy();
        scene.key_list(1, &[(1, 0xA), (2, 0xB)]);
        scene.key_list(2, &[(1, 0xA), (2, 0xC)]);
        assert_eq!(
            scene.told("keys-conflict").0,
            "different keys have the id 2: 0000000b in A1; 0000000c in A2"
        );
        scene.key_list(2, &[(1, 0xA), (2, 0xB)]);
        assert_eq!(scene.findings(), []);
        scene.key_list(2, &[(2, 0xB), (1, 0xA)]);
        assert!(
            scene.told("keys-differ").0.contains("A1 with key 1, accepting 2; A2 with key 2, accepting 1")
        );
        scene.pass(2 * S);
        assert_eq!(scene.findings(), [], "the lists have aged");
    }

    #[test]
    fn only_a_packet_with_another_key_proves_a_conflict() {
        let mut scene = Scene::healthy();
        scene.cluster.conf.keys = vec![wire::HeldKey { id: 1, fingerprint: 7.into() }];
        let refuse =
            |scene: &mut Scene| scene.say(scene.key(Role::Acceptor, 1), |status| status.refusals += 9);
        refuse(&mut scene);
        assert_eq!(scene.findings(), []);
        scene.silence(scene.key(Role::Acceptor, 3));
        scene.pass(5 * S);
        refuse(&mut scene);
        assert_eq!(scene.problems(), ["acceptor-missing"]);
        assert!(scene.told("acceptor-missing").1.contains("another key"));
        scene.refuse(3, wire::Refusal::Forged { key: 1 });
        assert_eq!(scene.problems(), ["acceptor-missing", "keys-conflict"]);
    }
}
