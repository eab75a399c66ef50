//! Which roles there are, and which of them share a process.

use Member::{Acceptor, Client, Learner, Proposer, Replica};

/// A role with its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Member {
    Acceptor(u16),
    Proposer(u16),
    Replica(u16),
    Learner(u16),
    Client(u16),
}

impl Member {
    pub fn role_and_id(self) -> (&'static str, u16) {
        match self {
            Acceptor(id) => ("acceptor", id),
            Proposer(id) => ("proposer", id),
            Replica(id) => ("replica", id),
            Learner(id) => ("learner", id),
            Client(id) => ("client", id),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
pub enum Layout {
    /// A process for each role
    Separate,
    /// Three nodes, with their replicas inside
    Nodes,
    /// A node with its replica inside, a `paxos node`, and separate roles
    Mixed,
}

impl Layout {
    /// For the ids 1 to 3: how many of acceptor, proposer and replica share a process.
    pub fn sharing(self) -> [usize; 3] {
        match self {
            Layout::Separate => [1; 3],
            Layout::Nodes => [3; 3],
            Layout::Mixed => [3, 2, 1],
        }
    }

    /// Groups members into processes. A node needs both its acceptor and its proposer.
    pub fn group(sharing: [usize; 3], members: &[Member]) -> Vec<Roles> {
        let mut groups: Vec<Roles> = Vec::new();
        for (id, count) in (1..).zip(sharing) {
            let shared = [Acceptor(id), Proposer(id), Replica(id)].into_iter().take(count);
            let shared: Vec<Member> = shared.take_while(|member| members.contains(member)).collect();
            groups.extend((shared.len() > 1).then_some(Roles(shared)));
        }
        let is_alone = |member: &&Member| !groups.iter().any(|roles| roles.0.contains(member));
        let alone: Vec<Roles> = members.iter().filter(is_alone).map(|member| Roles(vec![*member])).collect();
        [groups, alone].concat()
    }
}

/// The members of one process, which all have one id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Roles(pub Vec<Member>);

impl Roles {
    pub fn id(&self) -> u16 {
        self.0[0].role_and_id().1
    }

    /// `node`, or its only role.
    fn kind(&self) -> &'static str {
        if self.0.len() > 1 { "node" } else { self.0[0].role_and_id().0 }
    }

    pub fn name(&self) -> String {
        format!("{}{}", self.kind(), self.id())
    }

    /// Whether a role such as `acceptor`, a member such as `acceptor2`, `node` or `node2` names it.
    pub fn is(&self, name: &str) -> bool {
        let name = if name == "leader" { "proposer1" } else { name };
        let role = name.strip_suffix(&self.id().to_string()).unwrap_or(name);
        role == self.kind() || self.0.iter().any(|member| member.role_and_id().0 == role)
    }

    /// The line for [`crate::process::command`]. Only a process with a replica gets the `directory`.
    pub fn command_line(&self, conf: &str, directory: &str) -> String {
        let program = if self.is("replica") { "harness serve" } else { "paxos" };
        let directory = if self.is("replica") { directory } else { "" };
        format!("{program} {} {} {conf} {directory}", self.kind(), self.id())
    }
}
