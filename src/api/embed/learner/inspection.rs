//! What the gateway asks its learner between two calls of `receive`.

use super::Learner;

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

    /// The next instance that it will deliver. It also advances while no value ends.
    pub fn next_instance(&mut self) -> Option<u64> {
        Some(self.subscription.get_mut().ok()?.fetch_role()?.delivered_until())
    }

    /// The latest session of a client, and the number of its values in all sessions. Both include what
    /// [`Learner::has_values`] announces.
    pub fn client_progress(&mut self, client: u16) -> Option<(u64, u64)> {
        let session = self.subscription.get_mut().ok()?.fetch_role()?.session(client);
        Some((session.incarnation, session.values))
    }
}
