//! Follows an acceptor's way back into the cluster through its messages.

use crate::cluster::Host;
use crate::layout::Roles;
use crate::process::Process;
use crate::sandbox::say;
use std::time::{Duration, Instant};

const JOINED: &str = "joined";
const REMEMBERED: &str = "resumed";
const RECALLED: &str = "knew again what they had forgotten";

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    Joining,
    /// It votes, and is copying what it has forgotten.
    CatchingUp,
    Whole,
}

/// A host without an acceptor is always whole.
pub struct Membership {
    stage: Stage,
    /// When the process was started, or became whole.
    since: Instant,
    has_disk: bool,
    /// How it must become a member, if that is certain.
    expected: Option<&'static str>,
    /// How long after their start its processes reached each milestone.
    milestones: Vec<(&'static str, Duration)>,
}

impl Default for Membership {
    fn default() -> Membership {
        let (stage, since) = (Stage::Whole, Instant::now());
        Membership { stage, since, has_disk: false, expected: None, milestones: Vec::new() }
    }
}

impl Membership {
    pub fn begin(&mut self, has_disk: bool) {
        (self.stage, self.since, self.has_disk) = (Stage::Joining, Instant::now(), has_disk);
    }

    pub fn lose_memory(&mut self) {
        self.expected = Some(JOINED);
    }

    pub fn is_member(&self) -> bool {
        self.stage != Stage::Joining
    }

    pub fn whole_since(&self) -> Option<Instant> {
        (self.stage == Stage::Whole).then_some(self.since)
    }

    pub fn observe(&mut self, roles: &Roles, process: &Process) {
        if self.stage == Stage::Whole {
            return;
        }
        let messages = process.messages();
        let mut lines = messages.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        let Some(line) = lines.find(|line| line.contains(" member of log ")) else { return };
        if self.stage == Stage::Joining {
            if let Some(how) = self.expected {
                assert!(
                    line.contains(&format!("acceptor {how} ")),
                    "{} should have {how}: {line}",
                    roles.name()
                );
                self.milestones.push((how, self.since.elapsed()));
            }
            // The message precedes the write, so an acceptor that has just joined may still lose that.
            self.expected =
                if self.has_disk { self.expected.filter(|how| *how == REMEMBERED) } else { Some(JOINED) };
            self.stage = Stage::CatchingUp;
        }
        if line.contains("catching up") {
            if !messages.contains("has recovered everything that it had lost") {
                return;
            }
            self.milestones.push((RECALLED, self.since.elapsed()));
        }
        self.expected = Some(if self.has_disk { REMEMBERED } else { JOINED });
        (self.stage, self.since) = (Stage::Whole, Instant::now());
    }
}

/// Says how long the returns took, and checks that no acceptor has found damage in its log.
pub fn report(hosts: &[Host]) {
    for milestone in [JOINED, REMEMBERED, RECALLED] {
        let all = hosts.iter().flat_map(|host| &host.membership.milestones);
        let mut times: Vec<Duration> = all.filter(|each| each.0 == milestone).map(|each| each.1).collect();
        times.sort();
        if let (Some(least), Some(most)) = (times.first(), times.last()) {
            let (count, median) = (times.len(), times[times.len() / 2]);
            say(&format!("acceptors {milestone} {count} times, in {least:.1?} / {median:.1?} / {most:.1?}"));
        }
    }
    for name in hosts.iter().map(|host| host.roles.name()) {
        // A power cut leaves a torn end at worst, which is no warning. Lines may be joined by a kill.
        let log = std::fs::read_to_string(format!("logs/{name}.log")).unwrap();
        let damage = log.lines().find(|line| line.contains(" WARN ") && line.contains("] data: "));
        assert!(damage.is_none(), "{name} has found damage in its log: {damage:?}");
    }
}
