//! The member list, as log entries, packets and journals hold it.

use crate::{Ballot, CHECKPOINT, CONTROL, Entry, EntryHeader, LIVES_MAX};
use core::fmt;
use zerocopy::byteorder::big_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// Bytes of the longest list. The shortest packet has room for it.
pub const LIST_MAX: usize = 1024;

/// The [`EntryHeader::ends`] of the control entry that holds a list.
const LIST_ENTRY: u16 = CONTROL | 0x20;

/// The nodes of a cluster. An *epoch* is a run of instances that one set of voters decides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct MemberList {
    /// The log whose members these are. The list means nothing in any other.
    pub log: u32,
    /// Counts the lists of a log, from 1 on.
    pub version: u32,
    /// See [`Ballot::epoch`].
    pub epoch: u16,
    /// The first instance of the epoch.
    pub begins: u64,
    /// If the list is a *seal*: the first instance of the next epoch.
    pub ends: Option<u64>,
    /// The node that should lead. `None`: the lowest id.
    pub leader: Option<u16>,
    /// Ascending by id.
    pub nodes: Vec<ListedNode>,
}

/// One node of a [`MemberList`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListedNode {
    /// Of its acceptor and its proposer.
    pub id: u16,
    /// The version of the list that gave the id to this node; 0 for a founder. It tells a node from
    /// an earlier one with the same id.
    pub since: u32,
    /// Whether it votes.
    pub seat: Seat,
    /// The life in which it may enter this epoch without help; 0 for none.
    pub life: u64,
    /// The same for the next epoch, in a seal.
    pub next_life: u64,
    /// Its name or address. With multicast this is only a label, and may be empty.
    pub host: String,
    /// The ports of its acceptor and its proposer; 0 with multicast.
    pub ports: [u16; 2],
}

/// What a node does in this epoch and in the next. Only a seal has the last three.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Seat {
    /// It votes.
    Voter = 1,
    /// It copies the log, and does not vote.
    Joining = 2,
    /// It votes from the next epoch on.
    Entering = 3,
    /// It votes, and is no member of the next epoch.
    Leaving = 4,
    /// It votes, and in the next epoch a new node joins with its id. The list has that node's host.
    Replaced = 5,
}

#[derive(FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct ListRecord {
    log: U32,
    version: U32,
    begins: U64,
    /// 0: the list is no seal.
    ends: U64,
    epoch: U16,
    leader: U16,
    has_leader: u8,
}

/// The bytes of the host follow.
#[derive(FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct NodeRecord {
    id: U16,
    since: U32,
    life: U64,
    next_life: U64,
    ports: [U16; 2],
    seat: u8,
    host: u8,
}

impl Seat {
    /// Whether the node votes in the list's own epoch.
    pub fn votes(self) -> bool {
        matches!(self, Seat::Voter | Seat::Leaving | Seat::Replaced)
    }

    /// Whether it votes after the seal.
    pub fn will_vote(self) -> bool {
        matches!(self, Seat::Voter | Seat::Entering)
    }

    /// Whether it votes now, and not after the seal.
    pub fn leaves(self) -> bool {
        matches!(self, Seat::Leaving | Seat::Replaced)
    }

    /// In lower case, as messages and JSON show it.
    pub fn name(self) -> &'static str {
        match self {
            Seat::Voter => "voter",
            Seat::Joining => "joining",
            Seat::Entering => "entering",
            Seat::Leaving => "leaving",
            Seat::Replaced => "replaced",
        }
    }

    fn from_wire(number: u8) -> Option<Seat> {
        let all = [Seat::Voter, Seat::Joining, Seat::Entering, Seat::Leaving, Seat::Replaced];
        all.into_iter().find(|seat| *seat as u8 == number)
    }
}

impl MemberList {
    /// The node with this id.
    pub fn node(&self, id: u16) -> Option<&ListedNode> {
        self.nodes.iter().find(|node| node.id == id)
    }

    /// Whether this id votes in the list's epoch.
    pub fn votes(&self, id: u16) -> bool {
        self.node(id).is_some_and(|node| node.seat.votes())
    }

    /// The nodes that vote in the list's epoch.
    pub fn voters(&self) -> impl Iterator<Item = &ListedNode> + Clone {
        self.nodes.iter().filter(|node| node.seat.votes())
    }

    /// The nodes that vote after the seal.
    pub fn next_voters(&self) -> impl Iterator<Item = &ListedNode> + Clone {
        self.nodes.iter().filter(|node| node.seat.will_vote())
    }

    /// The list of the next epoch, if this one is a seal. It takes the next version.
    pub fn successor(&self) -> Option<MemberList> {
        let (begins, version) = (self.ends?, self.version + 1);
        let next = |node: &ListedNode| {
            let (seat, since, life) = match node.seat {
                Seat::Voter | Seat::Entering => (Seat::Voter, node.since, node.next_life),
                Seat::Joining => (Seat::Joining, node.since, 0),
                Seat::Replaced => (Seat::Joining, version, 0),
                Seat::Leaving => return None,
            };
            Some(ListedNode { seat, since, life, next_life: 0, ..node.clone() })
        };
        Some(MemberList {
            log: self.log,
            version,
            epoch: self.epoch + 1,
            begins,
            ends: None,
            leader: self.leader.filter(|id| self.next_voters().any(|node| node.id == *id)),
            nodes: self.nodes.iter().filter_map(next).collect(),
        })
    }

    /// The version of the next list that the log can decide.
    pub fn next_version(&self) -> u32 {
        self.version + 1 + u32::from(self.ends.is_some())
    }

    /// The log and the version of a valid list, without reading the rest.
    pub fn identify(bytes: &[u8]) -> Option<(u32, u32)> {
        ListRecord::ref_from_prefix(bytes).ok().map(|(list, _)| (list.log.get(), list.version.get()))
    }

    /// Whether [`MemberList::parse`] takes these bytes. This allocates nothing.
    pub fn is_valid(bytes: &[u8]) -> bool {
        read(bytes, |_, _, _| {}).is_some()
    }

    /// `None` unless the bytes are a list with voters, in its epoch and in the next.
    pub fn parse(bytes: &[u8]) -> Option<MemberList> {
        let mut nodes = Vec::new();
        let list = read(bytes, |node, seat, host| {
            nodes.push(ListedNode {
                id: node.id.get(),
                since: node.since.get(),
                seat,
                life: node.life.get(),
                next_life: node.next_life.get(),
                host: host.into(),
                ports: node.ports.map(U16::get),
            });
        })?;
        Some(MemberList {
            log: list.log.get(),
            version: list.version.get(),
            epoch: list.epoch.get(),
            begins: list.begins.get(),
            ends: Some(list.ends.get()).filter(|ends| *ends > 0),
            leader: (list.has_leader == 1).then_some(list.leader.get()),
            nodes,
        })
    }

    /// `None` if the list is too long, or otherwise not valid.
    pub fn to_bytes(&self) -> Option<heapless::Vec<u8, LIST_MAX>> {
        let list = ListRecord {
            log: self.log.into(),
            version: self.version.into(),
            begins: self.begins.into(),
            ends: self.ends.unwrap_or(0).into(),
            epoch: self.epoch.into(),
            leader: self.leader.unwrap_or(0).into(),
            has_leader: self.leader.is_some().into(),
        };
        let mut bytes = heapless::Vec::from_slice(list.as_bytes()).ok()?;
        for node in &self.nodes {
            let record = NodeRecord {
                id: node.id.into(),
                since: node.since.into(),
                life: node.life.into(),
                next_life: node.next_life.into(),
                ports: node.ports.map(U16::new),
                seat: node.seat as u8,
                host: node.host.len().try_into().ok()?,
            };
            bytes.extend_from_slice(record.as_bytes()).ok()?;
            bytes.extend_from_slice(node.host.as_bytes()).ok()?;
        }
        MemberList::is_valid(&bytes).then_some(bytes)
    }

    /// The bytes of a batch that holds only this list. `None` as for [`MemberList::to_bytes`].
    pub fn to_batch(&self) -> Option<Vec<u8>> {
        let bytes = self.to_bytes()?;
        let header =
            EntryHeader { ends: LIST_ENTRY.into(), ..EntryHeader::new(0, CHECKPOINT, 0, bytes.len()) };
        Some([header.as_bytes(), &bytes].concat())
    }

    /// The list that an entry holds, if it holds one.
    pub fn of(entry: &Entry<'_>) -> Option<MemberList> {
        MemberList::is_entry(entry).then(|| MemberList::parse(entry.piece))?
    }

    pub(crate) fn is_entry(entry: &Entry<'_>) -> bool {
        (entry.client, entry.incarnation, entry.ends) == (0, CHECKPOINT, LIST_ENTRY)
            && MemberList::is_valid(entry.piece)
    }
}

/// Checks a list, and hands each node to `each`.
fn read(bytes: &[u8], mut each: impl FnMut(&NodeRecord, Seat, &str)) -> Option<&ListRecord> {
    let (list, mut rest) = ListRecord::ref_from_prefix(bytes).ok()?;
    let (mut last, mut count, mut has_voter, mut has_next_voter) = (None, 0, false, false);
    while !rest.is_empty() {
        let (node, after) = NodeRecord::ref_from_prefix(rest).ok()?;
        let (host, after) = after.split_at_checked(node.host.into())?;
        let seat = Seat::from_wire(node.seat)?;
        // Hosts end up in configuration files.
        let is_host = host.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-._:".contains(byte));
        let needs_seal = seat.votes() != seat.will_vote();
        if !is_host || last >= Some(node.id.get()) || needs_seal && list.ends.get() == 0 {
            return None;
        }
        each(node, seat, str::from_utf8(host).ok()?);
        (last, count, rest) = (Some(node.id.get()), count + 1, after);
        has_voter |= seat.votes();
        has_next_voter |= seat.will_vote();
    }
    let is_bounded = bytes.len() <= LIST_MAX
        && count <= LIVES_MAX
        && list.epoch.get() <= Ballot::EPOCH_MAX - u16::from(list.ends.get() > 0)
        && (1..u32::MAX - 2).contains(&list.version.get());
    (is_bounded && has_voter && has_next_voter && list.has_leader <= 1).then_some(list)
}

/// `members v4 epoch 1 i90..: 1 2 3(joining)`
impl fmt::Display for MemberList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "members v{} epoch {} i{}..", self.version, self.epoch, self.begins)?;
        self.ends.map_or(Ok(()), |ends| write!(f, "{ends}"))?;
        f.write_str(":")?;
        self.nodes.iter().try_for_each(|node| match node.seat {
            Seat::Voter => write!(f, " {}", node.id),
            seat => write!(f, " {}({})", node.id, seat.name()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Batch, level};

    fn seal(seats: &[Seat]) -> MemberList {
        let node = |(id, seat): (u16, &Seat)| ListedNode {
            id,
            since: 0,
            seat: *seat,
            life: 5,
            next_life: 7,
            host: format!("db{id}"),
            ports: [7000, 7001],
        };
        let nodes = (1..).zip(seats).map(node).collect();
        MemberList { log: 9, version: 3, epoch: 1, begins: 20, ends: Some(90), leader: Some(2), nodes }
    }

    #[test]
    fn a_list_is_a_control_entry_of_level_3() {
        let list = seal(&[Seat::Voter, Seat::Leaving, Seat::Joining]);
        let bytes = list.to_batch().unwrap();
        let batch = Batch::parse(&bytes).unwrap();
        assert_eq!((batch.members(), batch.level()), (Some(list), level::MEMBERS));
        assert_eq!(batch.to_string(), "members v3 epoch 1 i20..90: 1 2(leaving) 3(joining)");
    }

    #[test]
    fn the_successor_of_a_seal_gives_a_replaced_id_to_a_new_node() {
        let next = seal(&[Seat::Voter, Seat::Replaced, Seat::Leaving, Seat::Entering]).successor().unwrap();
        assert_eq!(next.to_string(), "members v4 epoch 2 i90..: 1 2(joining) 4");
        let facts: Vec<_> = next.nodes.iter().map(|node| (node.since, node.life)).collect();
        assert_eq!((facts, next.leader), (vec![(0, 7), (4, 0), (0, 7)], None));
    }

    #[test]
    fn a_list_that_would_stop_the_cluster_or_break_a_file_is_invalid() {
        assert_eq!(seal(&[Seat::Leaving]).to_bytes(), None);
        assert_eq!(MemberList { ends: None, ..seal(&[Seat::Voter, Seat::Entering]) }.to_bytes(), None);
        assert_eq!(seal(&[Seat::Voter; 16]).to_bytes(), None);
        let mut list = seal(&[Seat::Voter]);
        list.nodes[0].host = "db1\ndata none".into();
        assert_eq!(list.to_bytes(), None);
    }
}
