//! How a client makes sure that its id is its own, before it replaces the latest session.

use super::session::OwnSession;
use super::{Client, ClientTimer, SETTLE_TIME};
use crate::protocol::guest::attendance::Attendance;
use crate::protocol::safety::identity::IdentityCheck;
use crate::protocol::{Nanos, Outbox, Setup, Stop};
use core::net::SocketAddr;
use wire::{Admission, traits};

/// The session of a client that has drawn its id ends with these bits. Any other session shows that
/// somebody has chosen the id, and may count on its values, as `--resume` does.
const AUTO_MARK: u64 = 0x3ff;

impl Client {
    /// For a client whose id was drawn from [`AUTO_IDS`](crate::limits::AUTO_IDS).
    pub fn auto(setup: Setup) -> Client {
        let mut client = Client::new(setup.clone());
        client.attendance.traits |= traits::AUTO;
        client.begin_as(setup);
        client
    }

    /// Its id, once it has that for good.
    #[inline]
    pub fn id(&self) -> Option<u16> {
        (self.settled || !self.is_auto()).then_some(self.setup.me.id)
    }

    pub(super) fn is_auto(&self) -> bool {
        self.attendance.traits & traits::AUTO != 0
    }

    /// Starts over under a drawn id. It keeps the values that it was offered, and has sent none of them.
    pub(super) fn begin_as(&mut self, setup: Setup) {
        self.identity = IdentityCheck::new(&setup);
        self.identity.yields_id = true;
        self.attendance = Attendance::new(&setup, self.attendance.traits);
        self.session = OwnSession::new(setup.me.incarnation | AUTO_MARK);
        self.leader.forget();
        self.sender.reset_timer();
        self.sender.end_back_off();
        self.setup = setup;
    }

    pub(super) fn attend(&mut self, now: Nanos, out: &mut Outbox) {
        let next = self.attendance.tick(now, 0, &mut self.identity, out);
        out.arm(ClientTimer::Heartbeat, next);
    }

    /// Lets the next turn ask for the latest session without waiting for a timeout, if the client still asks.
    pub(super) fn ask_at_once(&mut self) {
        if !self.session.is_open() {
            self.sender.reset_timer();
        }
    }

    /// The leader at this address has named the `latest` session of the id. Returns whether the client's own
    /// session is open now.
    #[cold]
    pub(super) fn open_session(
        &mut self,
        now: Nanos,
        leader: SocketAddr,
        latest: u64,
        out: &mut Outbox,
    ) -> bool {
        if !self.takes_id(now, leader, latest, out) {
            return false;
        }
        self.sender.reset_timer();
        let has_number = self.session.open(latest);
        if !has_number {
            out.stop(Stop::Superseded);
        }
        has_number
    }

    /// Whether the client may replace that session.
    fn takes_id(&mut self, now: Nanos, leader: SocketAddr, latest: u64, out: &mut Outbox) -> bool {
        if self.attendance.is_pending {
            return false; // the answer was for the holder
        }
        // Until this client is admitted, the answer may be for another one that drew the same id.
        if self.is_auto() && self.attendance.awaits_admission(now, self.session.note_answer(now)) {
            return false;
        }
        let is_reusable = latest == 0 || latest & AUTO_MARK == AUTO_MARK && latest < self.session.number();
        if self.is_auto() && !self.settled && !is_reusable {
            out.stop(Stop::SameId { at: leader });
            return false;
        }
        // The leader may be too new to know the holder. Where that is cheap, the holder is asked too.
        self.attendance.note_service();
        self.attend(now, out);
        let is_crowded = self.attendance.has_term(Admission::CROWDED);
        out.arm(ClientTimer::Settle, if is_crowded { now } else { now + SETTLE_TIME });
        true
    }
}
