//! How a leader proposes control entries, and what a proposer may say of saved positions.

use super::Proposals;
use wire::{Control, Extensions, OnlyCopy, Retention, level};

impl Proposals {
    /// Whether there is a free instance for a control entry.
    pub fn takes_control(&self) -> bool {
        self.takes_new() && self.may_open(self.proposed_until + u64::from(self.open))
    }

    /// Proposes a control entry in a batch of its own.
    ///
    /// # Panics
    /// Unless [`Proposals::takes_control`].
    pub fn propose_control(&mut self, control: Control) {
        assert!(self.takes_control(), "only a leader with room proposes");
        self.close_batch();
        self.window.open(self.proposed_until, self.ballot());
        let fits = self.window.append(self.proposed_until, [&control.to_batch(), &[]], 0);
        assert!(fits, "a control entry fits an empty batch");
        self.proposed_until += 1;
    }

    /// The saved positions, if the log's level has them. A `request` counts before it is decided,
    /// because a replica reports only what is durable already.
    pub fn retention(&self, request: Option<Control>) -> Option<(Retention, Extensions)> {
        let sessions = self.sessions();
        let service = request.map(Control::service).unwrap_or_default();
        let until = match request {
            Some(Control::Saved { until, .. } | Control::ServiceSaved { until, .. }) => until,
            Some(Control::Release { before } | Control::ServiceRelease { before, .. })
                if sessions.saved.are_older(service, before) =>
            {
                u64::MAX
            }
            _ => 0,
        };
        let newest = sessions.saved.newest_with(service, until);
        let mut unsaved = sessions.unsaved.clone();
        request.into_iter().filter(|_| until > 0).for_each(|request| unsaved.apply(request));
        let only_copy = Some(OnlyCopy { first: unsaved.first().into() });
        let retention = Retention {
            as_of: self.applied.into(),
            newest: newest.into(),
            second: sessions.saved.second().into(),
            replicas: (sessions.saved.iter().len() as u16).into(),
            level: sessions.level,
            holds_clients: self.holds_clients.into(),
        };
        (sessions.level >= level::stored::CONTROLS)
            .then_some((retention, Extensions { only_copy, ..Extensions::default() }))
    }
}
