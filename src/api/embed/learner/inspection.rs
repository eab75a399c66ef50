//! What the gateway asks its learner between two calls of `receive`.

use super::Learner;
use std::ops::Range;

#[doc(hidden)] // For the gateway.
impl Learner {
    /// Whether [`Learner::receive`] has a value without reading a socket.
    #[inline]
    pub fn has_values(&self) -> bool {
        !self.subscription.peek().is_empty()
    }

    /// Returns whether a leader was heard since the last call, and asks for another sign of life.
    pub fn probe_leader(&mut self) -> bool {
        let role = self.subscription.get_mut().ok().and_then(|subscription| subscription.fetch_role());
        let Some(role) = role.filter(|role| role.told_end().is_some()) else { return false };
        role.ask_for_end();
        true
    }

    /// The instances that it knows to be decided, from the next one that it will deliver.
    pub fn undelivered(&mut self) -> Range<u64> {
        let role = self.subscription.get_mut().ok().and_then(|subscription| subscription.fetch_role());
        role.map_or(0..0, |role| role.delivered_until()..role.delivered_until() + role.lag())
    }

    /// The latest session of a client, and the number of its values in all sessions. Both include what
    /// [`Learner::has_values`] announces.
    pub fn client_progress(&mut self, client: u16) -> Option<(u64, u64)> {
        let session = self.subscription.get_mut().ok()?.fetch_role()?.session(client);
        Some((session.incarnation, session.values))
    }
}
