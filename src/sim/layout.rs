//! How the roles of a run are spread over processes, and which layouts a sweep draws.

use crate::chance::Chance;
use core::fmt;

/// How the acceptors and proposers run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hosts {
    /// Each role has a process of its own.
    Roles,
    /// The roles of each id share a process.
    Nodes,
    /// Some ids are nodes, and some are not.
    Mixed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Layout {
    pub hosts: Hosts,
    /// The learners are replicas of a service.
    pub has_replicas: bool,
}

/// Restricts the layouts that are drawn. `None` allows both answers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scope {
    pub has_nodes: Option<bool>,
    pub has_replicas: Option<bool>,
    /// Each run is a sequence of backups, restores and recoveries of a service.
    pub is_life_cycle: bool,
    /// The procedures of those runs are archives, each with a restore to a random point.
    pub has_archives: bool,
    /// Each cluster is one of nodes whose members change.
    pub changes_members: bool,
    /// Each run has a typed service whose commands fail.
    pub has_failures: bool,
}

/// Each layout, with its share of the seeds in percent.
const SHARES: [(Layout, u64); 6] = [
    (Layout { hosts: Hosts::Roles, has_replicas: false }, 26),
    (Layout { hosts: Hosts::Nodes, has_replicas: false }, 10),
    (Layout { hosts: Hosts::Mixed, has_replicas: false }, 4),
    (Layout { hosts: Hosts::Roles, has_replicas: true }, 4),
    (Layout { hosts: Hosts::Nodes, has_replicas: true }, 48),
    (Layout { hosts: Hosts::Mixed, has_replicas: true }, 8),
];

impl Layout {
    /// Separate roles, and no replicas.
    pub const PLAIN: Layout = SHARES[0].0;

    pub fn all() -> [Layout; 6] {
        SHARES.map(|(layout, _)| layout)
    }

    pub fn has_nodes(self) -> bool {
        self.hosts != Hosts::Roles
    }
}

impl Scope {
    pub(crate) fn draw(self, chance: &mut Chance) -> Layout {
        let allows = |layout: Layout| {
            self.has_nodes.is_none_or(|wanted| wanted == layout.has_nodes())
                && self.has_replicas.is_none_or(|wanted| wanted == layout.has_replicas)
                && (layout.has_replicas || !self.is_life_cycle && !self.has_failures)
                && (layout.hosts == Hosts::Nodes || !self.changes_members)
        };
        SHARES[chance.weighted(&SHARES.map(|(layout, share)| share * u64::from(allows(layout))))].0
    }
}

/// `nodes`, or `nodes+r` with replicas.
impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = format!("{:?}", self.hosts).to_lowercase();
        f.pad(&if self.has_replicas { hosts + "+r" } else { hosts })
    }
}
