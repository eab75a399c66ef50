//! What happens while an archive grows.

use super::{Site, start};
use crate::process::{TIMEOUT, command, output, run, wait_for};
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::time::Duration;

type Step = (&'static str, fn(&mut Site));

pub const ALL: [Step; 6] = [
    ("kill the archiver", Site::kill_archiver),
    ("switch a version", Site::switch_version),
    ("trim the log", Site::trim),
    ("replace the only node", Site::replace_node),
    ("rotate the key", Site::rotate_key),
    ("fill the archive's disk", Site::fill_disk),
];

impl Site {
    fn kill_archiver(&mut self) {
        for _ in 0..2 {
            self.archiver();
            self.call();
            std::thread::sleep(Duration::from_millis(self.random.u64(..1200)));
            self.archiver = None;
        }
    }

    fn switch_version(&mut self) {
        self.replicas[self.random.usize(..2)].upgrade(2, TIMEOUT).unwrap();
    }

    /// A frozen archiver must hold nothing back, and find the gap.
    fn trim(&mut self) {
        if self.random.bool() {
            self.archiver().signal(Signal::STOP);
        }
        let is_trimmed = (0..16).any(|_| {
            for _ in 0..16 {
                self.replicas[0].call(&vec![b'x'; 512 << 10], TIMEOUT).unwrap();
            }
            self.call();
            let status = command("paxos status paxos.conf --json").output().unwrap();
            let status: Value = serde_json::from_slice(&status.stdout).unwrap();
            status["processes"]
                .as_array()
                .unwrap()
                .iter()
                .any(|process| process["kept_from"].as_u64() > Some(0))
        });
        assert!(is_trimmed, "eight times `keep` was written, and the log is not trimmed");
        self.archiver().signal(Signal::CONT);
    }

    fn replace_node(&mut self) {
        let is_unicast = fs::read_to_string("paxos.conf").unwrap().contains(" unicast");
        let address = if is_unicast { "127.0.0.1:7100" } else { "127.0.0.1" };
        let line = &format!("paxos member add paxos.conf {address} --json");
        let outcome: Value = serde_json::from_str(&output(line)).unwrap();
        let (id, seed) = (&outcome["id"], outcome["join"].as_str().unwrap());
        let node =
            start("node2", &format!("paxos node {id} --join {seed} --key paxos.key --data disks/hosts/2"));
        run(&format!("{line} --wait"));
        self.call();
        run("paxos member remove paxos.conf 1");
        self.node = node;
        // At its next start the archiver's file names no host that runs.
        self.await_archive();
        self.archiver = None;
    }

    fn rotate_key(&mut self) {
        run("paxos keygen next.key --id 2");
        let [old, new] = ["paxos.key", "next.key"].map(|name| fs::read_to_string(name).unwrap());
        for keys in [format!("{old}{new}"), format!("{new}{old}"), new] {
            // The archiver may read the file at any time.
            fs::copy("next.key", "draft.key").and_then(|_| fs::write("draft.key", keys)).unwrap();
            fs::rename("draft.key", "paxos.key").unwrap();
            self.node.signal(Signal::HUP);
            self.archiver().signal(Signal::HUP);
            self.replicas.iter().for_each(|replica| replica.reload_keys().unwrap());
            self.call();
        }
    }

    fn fill_disk(&mut self) {
        wait_for("the archiver to report its full disk", || {
            self.disk.fill(); // again, because dropped drafts make room
            self.call();
            std::thread::sleep(Duration::from_millis(500));
            self.disk.make_room();
            self.archiver().messages().contains("No space left").then_some(())
        });
    }
}
