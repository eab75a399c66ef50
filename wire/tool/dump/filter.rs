//! Selects the packets that a command looks at.

pub mod values;

use crate::facts::instances;
use crate::outline::{Outline, Part};
use std::fmt;
use wire::layout::Form;
use wire::{
    Ballot, BallotField, Body, EntryHeader, Kind, Packet, Phase2aFragment, ProcessId, Range, RepairFragment,
    Role,
};
use zerocopy::FromBytes;

/// The filter options. A packet must pass all that are given. The doc comments are the help texts
/// of the options.
#[derive(clap::Args, Clone, Debug, Default, PartialEq, Eq)]
#[command(about = None, long_about = None, next_help_heading = "Filters, all of which must hold")]
pub struct Filter {
    /// Packets of these kinds, for example 2a,2b. With --explain also steps, for example decided,lost
    #[arg(long = "kind", value_name = "KIND,…", value_delimiter = ',', value_parser = values::kind())]
    pub kinds: Vec<&'static str>,

    /// Packets about one of these instances: 7, 7..9 (7 and 8), 7.. or ..9. These are 2a, value,
    /// 2b, 1b, catch-up and fetch
    #[arg(long = "instance", value_name = "INSTANCES", value_parser = values::instances)]
    pub instances: Option<InstanceFilter>,

    /// Packets that name this ballot by round and proposer, for example 3.P1
    #[arg(long, value_name = "BALLOT", value_parser = values::ballot)]
    pub ballot: Option<BallotId>,

    /// Packets sent by one of these processes, for example A2 or P1,P2. C is a client, P a
    /// proposer, A an acceptor, L a learner
    #[arg(long, value_name = "SENDER,…", value_delimiter = ',', value_parser = values::sender)]
    pub from: Vec<SenderId>,

    /// Packets that carry or acknowledge values of this client: C1 or 1
    #[arg(long = "client", value_name = "CLIENT,…", value_delimiter = ',', value_parser = values::client)]
    pub clients: Vec<u16>,

    /// Packets from this time on, in the printed seconds, for example 1.5 or 1500ms
    #[arg(long = "since", value_name = "TIME", value_parser = values::time, allow_hyphen_values = true)]
    pub since_ns: Option<i128>,

    /// Packets before this time
    #[arg(long = "until", value_name = "TIME", value_parser = values::time, allow_hyphen_values = true)]
    pub until_ns: Option<i128>,

    /// Only malformed packets, with the reason for each
    #[arg(long, conflicts_with_all = ["kinds", "instances", "ballot", "from", "clients"])]
    pub malformed: bool,
}

/// The instances from `first` to `last`, both included. Never empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InstanceFilter {
    /// 0 for a filter such as `..9`.
    pub first: u64,
    /// Included, unlike the end of a [`Range`]; `u64::MAX` for a filter such as `7..`.
    pub last: u64,
}

/// A ballot as lines print it: `3.P1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BallotId {
    /// See [`Ballot::round`].
    pub round: u64,
    /// The id of its owner. Two starts of a proposer are not told apart.
    pub proposer: u16,
}

/// A process as lines print it: `A2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SenderId {
    /// Printed as its letter.
    pub role: Role,
    /// All starts of the process share it.
    pub id: u16,
}

/// Whether a packet passes a filter. The result of several filters is the least of theirs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FilterMatch {
    No,
    /// The answer lies in a part of the packet that is sealed or was cut off.
    Unknown,
    Yes,
}

impl From<bool> for FilterMatch {
    fn from(passes: bool) -> FilterMatch {
        if passes { FilterMatch::Yes } else { FilterMatch::No }
    }
}

/// Whether these names select a packet. The name of a long packet also selects its fragments.
pub fn names_kind(names: &[&str], kind: Kind) -> bool {
    names.contains(&kind.name()) || names.contains(&kind.whole().name())
}

impl Filter {
    /// The filter for the packets of an explanation, in which the kinds select steps instead.
    pub(crate) fn without_kinds(&self) -> Filter {
        Filter { kinds: Vec::new(), ..self.clone() }
    }

    /// Refuses the name of a step for a view of packets, which would otherwise be empty.
    pub(crate) fn refuse_steps(&self) -> Result<(), String> {
        match self.kinds.iter().find(|name| Kind::ALL.iter().all(|kind| kind.name() != **name)) {
            Some(step) => Err(format!(
                "{step} is a step and no kind of packet; select it with wire dump --explain --kind {step}"
            )),
            None => Ok(()),
        }
    }

    pub(crate) fn wants_time(&self, time_ns: i128) -> bool {
        self.since_ns.is_none_or(|since| since <= time_ns)
            && self.until_ns.is_none_or(|until| time_ns < until)
    }

    pub(crate) fn wants_instance(&self, instance: u64) -> bool {
        self.instances.is_none_or(|wanted| wanted.contains(instance))
    }

    pub(crate) fn wants_any(&self, instances: Range) -> bool {
        self.instances.is_none_or(|wanted| wanted.meets(instances))
    }

    pub(crate) fn wants_ballot(&self, ballot: Ballot) -> bool {
        self.ballot.is_none_or(|wanted| wanted.is(ballot))
    }

    /// `continues_match`: the packet is a later fragment of an entry of one of the `clients`.
    pub(super) fn judge(&self, part: &Part, continues_match: bool) -> FilterMatch {
        match part {
            Part::Packet(packet) => FilterMatch::from(
                self.wants_front(packet.kind, packet.sender.into())
                    && self.instances.is_none_or(|wanted| instances(packet).any(|range| wanted.meets(range)))
                    && self.ballot.is_none_or(|wanted| wanted.is_in(packet))
                    && (self.clients.is_empty() || continues_match || self.names_client_of(packet)),
            ),
            Part::Cut((_, Some(outline))) | Part::Sealed(outline, _) => self.judge_outline(outline),
            // These have no kind, sender or instance, so any filter for one leaves them out.
            Part::Cut((_, None)) if self.looks_into_packets() => FilterMatch::Unknown,
            Part::Cut((_, None)) => (!self.malformed).into(),
            Part::Malformed(_) => (self.malformed || !self.looks_into_packets()).into(),
        }
    }

    pub(super) fn names_client_of(&self, packet: &Packet) -> bool {
        self.clients.iter().any(|id| concerns(packet, *id))
    }

    fn judge_outline(&self, outline: &Outline) -> FilterMatch {
        let (kind, proposal) = (outline.kind.whole(), outline.front.proposal());
        let has_batch = matches!(kind, Kind::Phase2a | Kind::Repair);
        let unknown_if =
            |may_match| if has_batch || may_match { FilterMatch::Unknown } else { FilterMatch::No };
        let instance = self.instances.map(|wanted| match proposal {
            Some((instance, _)) => wanted.contains(instance).into(),
            None => unknown_if(matches!(kind, Kind::Phase1b | Kind::Phase2b | Kind::CatchUp | Kind::Fetch)),
        });
        let ballot = self.ballot.map(|wanted| match proposal {
            Some((_, ballot)) => wanted.is(ballot).into(),
            None => {
                unknown_if(kind.parts().body.fields.iter().any(|field| matches!(field.form, Form::Ballot)))
            }
        });
        let client = (!self.clients.is_empty()).then(|| match kind {
            Kind::Submit => self.clients.contains(&outline.sender.id).into(),
            _ => unknown_if(kind == Kind::Ack),
        });
        let front = self.wants_front(outline.kind, outline.sender.into()).into();
        let own = [instance, ballot, client].into_iter().flatten().fold(front, FilterMatch::min);
        if kind == Kind::Bundle && self.may_want_bundled(outline.sender) {
            return own.max(FilterMatch::Unknown);
        }
        own
    }

    /// A bundle has packets of any role of its sender's node, but no values.
    fn may_want_bundled(&self, carrier: ProcessId) -> bool {
        !self.malformed
            && self.clients.is_empty()
            && (self.from.is_empty() || self.from.iter().any(|sender| sender.id == carrier.id))
    }

    pub(crate) fn wants_front(&self, kind: Kind, sender: SenderId) -> bool {
        !self.malformed
            && (self.kinds.is_empty() || names_kind(&self.kinds, kind))
            && (self.from.is_empty() || self.from.contains(&sender))
    }

    fn looks_into_packets(&self) -> bool {
        !self.kinds.is_empty()
            || !self.from.is_empty()
            || !self.clients.is_empty()
            || self.instances.is_some()
            || self.ballot.is_some()
    }
}

/// `A2`: the letter of the role and the id.
impl fmt::Display for SenderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.role.letter(), self.id)
    }
}

impl std::hash::Hash for SenderId {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        (self.role as u8, self.id).hash(state);
    }
}

impl SenderId {
    /// Reads what `Display` prints.
    pub fn read(text: &str) -> Option<SenderId> {
        let letter = text.chars().next()?.to_ascii_uppercase();
        let role = Role::ALL.into_iter().find(|role| role.letter() == letter)?;
        Some(SenderId { role, id: text[1..].parse().ok()? })
    }
}

impl From<ProcessId> for SenderId {
    fn from(process: ProcessId) -> SenderId {
        SenderId { role: process.role, id: process.id }
    }
}

impl InstanceFilter {
    fn contains(self, instance: u64) -> bool {
        self.first <= instance && instance <= self.last
    }

    fn meets(self, range: Range) -> bool {
        !range.is_empty() && range.first <= self.last && self.first < range.until
    }
}

impl BallotId {
    /// Whether the packet names this ballot: as its own, as refused or promised, or in a run.
    fn is_in(self, packet: &Packet) -> bool {
        let runs = match packet.body {
            Body::Phase2a(body, _) => return self.is(body.ballot(packet.sender)),
            Body::Phase2aFragment(body, _) => return self.is(body.whole.ballot(packet.sender)),
            Body::RepairFragment(body, _) => return self.is(body.whole.ballot.get()),
            Body::Phase1b(_, _, runs) => runs,
            _ => &[],
        };
        let bytes = packet.body.fixed_bytes();
        let fields = packet.kind.parts().body.fields.iter();
        let mut ballots = fields
            .filter(|field| matches!(field.form, Form::Ballot))
            .filter_map(|field| BallotField::read_from_bytes(&bytes[field.at..][..field.length]).ok());
        ballots.any(|ballot| self.is(ballot.get())) || runs.iter().any(|run| self.is(run.ballot.get()))
    }

    fn is(self, ballot: Ballot) -> bool {
        !ballot.is_zero() && (self.round, self.proposer) == (ballot.round(), ballot.proposer())
    }
}

/// Whether a packet carries or acknowledges values of this client.
fn concerns(packet: &Packet, client: u16) -> bool {
    match packet.body {
        Body::Submit(..) | Body::SubmitFragment(..) => packet.sender.id == client,
        // A long batch has one entry, so its first piece tells whose it is.
        Body::Phase2aFragment(Phase2aFragment { piece, .. }, bytes)
        | Body::RepairFragment(RepairFragment { piece, .. }, bytes) => {
            piece.index == 0
                && EntryHeader::ref_from_prefix(bytes).is_ok_and(|(entry, _)| entry.client == client)
        }
        Body::Ack(_, acks) => acks.iter().any(|ack| ack.client.get() == client),
        Body::Phase2a(_, batch) | Body::Repair(_, batch) => {
            batch.entries().any(|entry| entry.client == client)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests;
