//! Logs what a role reports: each notice at its level, and never a flood of them.

use crate::logging as log;
use log::Level;
use paxos_core::protocol::{Nanos, Notice};

/// How many lines may be written at once, and how many more each second.
const LINES_AT_ONCE: u64 = 30;
const LINES_PER_S: u64 = 1;
/// How many open warnings to remember. The oldest are forgotten first.
const WARNINGS_MAX: usize = 16;

/// Writes notices to the log of the process.
///
/// Some users read only warnings. So the notice that ends a warning is logged as a warning, too.
#[derive(Debug, Default)]
pub struct NoticeLog {
    /// Whether the process keeps a journal on a disk.
    durable: bool,
    /// The level of notices that are no warnings; by default `Info`.
    routine: Option<Level>,
    /// Warnings that have not ended.
    warnings: heapless::Vec<Notice, WARNINGS_MAX>,
    /// Recent lines, each counted as 1/[`LINES_PER_S`] seconds. Passing time reduces it.
    used: Nanos,
    at: Nanos,
    left_out: u64,
}

impl NoticeLog {
    pub fn new(durable: bool) -> NoticeLog {
        NoticeLog { durable, ..NoticeLog::default() }
    }

    /// Logs the notices that are no warnings at this level.
    pub fn at_level(self, routine: Level) -> NoticeLog {
        NoticeLog { routine: Some(routine), ..self }
    }

    /// `is_confined`: multicast runs on loopback, so no packet reaches another host.
    pub fn write(&mut self, now: Nanos, notice: Notice, is_confined: bool) {
        let level = self.level(notice);
        if let Some(left_out) = self.allow_line(now) {
            if left_out > 0 {
                log::log!(target: "paxos", level, "suppressed {left_out} messages to limit the log rate");
            }
            log::log!(target: "paxos", level, "{notice}{}", remedy(notice, is_confined));
        }
    }

    fn level(&mut self, notice: Notice) -> Level {
        let open = self.warnings.len();
        self.warnings.retain(|warning| !notice.ends(*warning));
        let ended = self.warnings.len() < open;
        let warns = notice.is_warning(self.durable);
        if warns && !self.warnings.contains(&notice) {
            if self.warnings.is_full() {
                self.warnings.remove(0);
            }
            let _ = self.warnings.push(notice); // there is room
        }
        if warns || ended { Level::Warn } else { self.routine.unwrap_or(Level::Info) }
    }

    /// Returns `None` if no more lines may be written now, and otherwise how many were left out
    /// since the last one.
    fn allow_line(&mut self, now: Nanos) -> Option<u64> {
        let line = 1_000_000_000 / LINES_PER_S;
        self.used = self.used.saturating_sub(now - self.at);
        self.at = now;
        if self.used > (LINES_AT_ONCE - 1) * line {
            self.left_out += 1;
            return None;
        }
        self.used += line;
        Some(std::mem::take(&mut self.left_out))
    }
}

/// The roles cannot tell why they miss acceptors, because they do not know their interface.
fn remedy(notice: Notice, is_confined: bool) -> &'static str {
    match notice {
        Notice::StillBlank { .. } | Notice::NoMajority { .. } if is_confined => {
            ". If acceptors run on other hosts, set `interface` in the configuration, because loopback does \
             not reach them"
        }
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_core::protocol::MembershipOrigin;
    use wire::Role;

    #[test]
    fn the_good_news_that_ends_a_warning_is_seen_by_whoever_saw_the_warning() {
        let mut log = NoticeLog::default();
        let back = Notice::Returned { proposer: 1 };
        assert_eq!(log.level(back), Level::Info, "it was not missed");
        assert_eq!(log.level(Notice::Suspected { proposer: 1 }), Level::Warn);
        assert_eq!(log.level(Notice::Returned { proposer: 2 }), Level::Info, "another one");
        assert_eq!([log.level(back), log.level(back)], [Level::Warn, Level::Info]);
        for (warning, end) in [
            (Notice::NoMajority { heard: 1, blank: 0, acceptors: 3 }, Notice::Fit),
            (Notice::Stalled, Notice::Fit),
            (Notice::Full, Notice::Room),
            (Notice::Silent { role: Role::Acceptor, id: 3 }, Notice::Keeping { role: Role::Acceptor, id: 3 }),
        ] {
            assert_eq!([log.level(warning), log.level(end)], [Level::Warn, Level::Warn], "{warning}");
        }
    }

    #[test]
    fn copying_a_restored_log_is_no_warning() {
        let how = MembershipOrigin::Joined { blind_until: 9, is_restored: true };
        let (mut log, joined) = (NoticeLog::new(true), Notice::Member { log_id: 1, life: 1, how });
        assert_eq!([log.level(joined), log.level(Notice::Sees { until: 9 })], [Level::Info; 2]);
    }

    #[test]
    fn only_a_disk_that_should_remember_makes_joining_a_warning() {
        let joined = |blind_until| Notice::Member {
            log_id: 1,
            life: 1,
            how: MembershipOrigin::Joined { blind_until, is_restored: false },
        };
        assert_eq!(NoticeLog::new(false).level(joined(7)), Level::Info);
        let mut log = NoticeLog::new(true);
        assert_eq!([log.level(joined(0)), log.level(joined(7))], [Level::Info, Level::Warn]);
        assert_eq!(log.level(Notice::Sees { until: 7 }), Level::Warn);
    }

    /// What acceptor 1 of three says while acceptor 3 is not known to be blank.
    fn waiting(blank: usize, helpers: usize) -> Notice {
        Notice::StillBlank { others: 2, blank, helpers, needed: 2, with_past: None, absent: Some(3) }
    }

    #[test]
    fn a_new_cluster_that_lacks_an_acceptor_is_told_to_start_it() {
        let acceptor = waiting(1, 0).to_string();
        assert!(acceptor.contains("needs all 3 acceptors to begin, so start acceptor 3,"));
        let proposer = Notice::NoMajority { heard: 0, blank: 2, acceptors: 3 }.to_string();
        assert!(proposer.contains("only 2 of 3 acceptors") && proposer.contains("start all acceptors"));
    }

    #[test]
    fn an_acceptor_that_is_alone_says_so_and_on_loopback_names_the_setting() {
        let alone = waiting(0, 0);
        assert!(alone.to_string().contains("because no other acceptor has answered"));
        assert!(remedy(alone, true).contains("`interface`"));
        assert_eq!([remedy(alone, false), remedy(Notice::Full, true)], ["", ""]);
    }

    #[test]
    fn an_acceptor_that_waits_despite_enough_helpers_names_a_remedy() {
        assert!(waiting(0, 2).to_string().contains("raise `suspect`"));
        assert!(waiting(0, 1).to_string().ends_with("have answered"));
        assert!(waiting(1, 2).to_string().contains("`paxos recover`"), "a helper has lost its log since");
    }

    #[test]
    fn warnings_without_an_end_do_not_pile_up() {
        let mut log = NoticeLog::default();
        for client in 0..100 {
            assert_eq!(log.level(Notice::SessionEnded { client }), Level::Warn);
        }
        assert_eq!(log.level(Notice::Full), Level::Warn);
        assert_eq!(log.level(Notice::Room), Level::Warn);
    }

    #[test]
    fn a_flood_of_notices_is_cut() {
        let mut log = NoticeLog::default();
        let told = (0..100).filter(|_| log.allow_line(0).is_some()).count() as u64;
        assert_eq!(told, LINES_AT_ONCE);
        assert_eq!(log.allow_line(2_000_000_000), Some(100 - LINES_AT_ONCE));
    }
}
