//! The member list, as log entries, packets and journals hold it.

use super::recovery::{RecoveryRecord, RecoveryView};
use crate::{Ballot, CHECKPOINT, CONTROL, Entry, EntryHeader, LIVES_MAX, level};
use core::fmt;
use core::net::IpAddr;
use zerocopy::byteorder::big_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// Bytes of the longest list. The shortest packet has room for it.
pub const LIST_MAX: usize = 1024;

/// The [`EntryHeader::ends`] of the control entry that holds a list.
pub(crate) const LIST_ENTRY: u16 = CONTROL | 0x20;
/// In the flags of a list, and in the seat of a node: the fields of level 4 follow. A program of level 3 refuses it.
const EXTENDED: u8 = 0x80;
/// In the flags of a list: a [`RecoveryRecord`] precedes the nodes. A program of level 4 refuses it.
const RECOVERED: u8 = 0x40;
const HAS_LEADER: u8 = 1;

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
    /// From level 4 on: a new node gets an id up to this one only if the operator names it.
    pub last_id: u16,
    /// Ascending by id.
    pub nodes: Vec<ListedNode>,
    /// From level 5 on: how the log came about, if `paxos recover` has begun it.
    pub recovery: Option<RecoveryRecord>,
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
    /// From level 4 on: the version of the list that last gave it another host with the same disk; 0 for none.
    pub moved: u32,
    /// From level 4 on, with multicast: where the last voter with this id was heard. For a node that is
    /// still joining, that is the host which it replaces.
    pub address: Option<IpAddr>,
    /// From level 4 on: the host that copies the log, and then takes this seat.
    pub successor: Option<NextHost>,
}

/// The host that will take the seat of a voter. Its fields are those of a [`ListedNode`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NextHost {
    /// The version of the list that first named it.
    pub since: u32,
    /// Its name or address.
    pub host: String,
    /// The ports of its acceptor and its proposer.
    pub ports: [u16; 2],
}

/// What a node does in this epoch and in the next. Only a seal has the last four.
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
    /// From level 4 on: it votes, and from the next epoch on its successor does.
    Succeeded = 6,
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
    /// With [`EXTENDED`], the last id follows.
    flags: u8,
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

/// Follows the host of an [`EXTENDED`] node. The bytes of the address and of the successor's host follow it.
#[derive(FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct ExtensionRecord {
    moved: U32,
    /// 0: the node has no successor.
    successor_since: U32,
    successor_ports: [U16; 2],
    successor_host: u8,
    address: u8,
}

/// What stands before the nodes in the bytes of a list.
struct ListView<'a> {
    list: &'a ListRecord,
    last_id: u16,
    recovery: Option<RecoveryView<'a>>,
}

/// A node, as it stands in the bytes of a list.
struct NodeView<'a> {
    record: &'a NodeRecord,
    seat: Seat,
    host: &'a str,
    moved: u32,
    address: Option<IpAddr>,
    successor: Option<(&'a ExtensionRecord, &'a str)>,
}

impl Seat {
    /// Whether the node votes in the list's own epoch.
    pub fn votes(self) -> bool {
        matches!(self, Seat::Voter | Seat::Leaving | Seat::Replaced | Seat::Succeeded)
    }

    /// Whether its id votes after the seal.
    pub fn will_vote(self) -> bool {
        matches!(self, Seat::Voter | Seat::Entering | Seat::Succeeded)
    }

    /// Whether its host votes now, and not after the seal.
    pub fn leaves(self) -> bool {
        matches!(self, Seat::Leaving | Seat::Replaced | Seat::Succeeded)
    }

    /// In lower case, as messages and JSON show it.
    pub fn name(self) -> &'static str {
        match self {
            Seat::Voter => "voter",
            Seat::Joining => "joining",
            Seat::Entering => "entering",
            Seat::Leaving => "leaving",
            Seat::Replaced | Seat::Succeeded => "replaced",
        }
    }

    fn changes(self) -> bool {
        !matches!(self, Seat::Voter | Seat::Joining)
    }

    fn from_wire(number: u8) -> Option<Seat> {
        let all =
            [Seat::Voter, Seat::Joining, Seat::Entering, Seat::Leaving, Seat::Replaced, Seat::Succeeded];
        all.into_iter().find(|seat| *seat as u8 == number)
    }
}

impl ListedNode {
    /// A node of a configuration, as a list has it before it has voted.
    pub fn founder(id: u16, host: String, ports: [u16; 2]) -> ListedNode {
        let (seat, address, successor) = (Seat::Voter, None, None);
        ListedNode { id, since: 0, seat, life: 0, next_life: 0, host, ports, moved: 0, address, successor }
    }

    /// The version of the list that gave the seat to its present host. 0: no other host ever had it.
    pub fn tenure(&self) -> u32 {
        self.since.max(self.moved)
    }

    /// Its successor, as a node that is joining.
    pub fn next_node(&self) -> Option<ListedNode> {
        let NextHost { since, host, ports } = self.successor.clone()?;
        let node = ListedNode::founder(self.id, host, ports);
        Some(ListedNode { since, seat: Seat::Joining, address: self.address, ..node })
    }

    fn is_extended(&self) -> bool {
        self.moved > 0 || self.address.is_some() || self.successor.is_some()
    }

    fn write(&self, bytes: &mut heapless::Vec<u8, LIST_MAX>) -> Option<()> {
        let record = NodeRecord {
            id: self.id.into(),
            since: self.since.into(),
            life: self.life.into(),
            next_life: self.next_life.into(),
            ports: self.ports.map(U16::new),
            seat: self.seat as u8 | if self.is_extended() { EXTENDED } else { 0 },
            host: self.host.len().try_into().ok()?,
        };
        let mut put = |part: &[u8]| bytes.extend_from_slice(part).ok();
        put(record.as_bytes())?;
        put(self.host.as_bytes())?;
        if !self.is_extended() {
            return Some(());
        }
        let address: &[u8] = match self.address {
            None => &[],
            Some(IpAddr::V4(ip)) => &ip.octets(),
            Some(IpAddr::V6(ip)) => &ip.octets(),
        };
        let (since, host, ports) =
            self.successor.as_ref().map_or((0, "", [0; 2]), |next| (next.since, &next.host, next.ports));
        let extension = ExtensionRecord {
            moved: self.moved.into(),
            successor_since: since.into(),
            successor_ports: ports.map(U16::new),
            successor_host: host.len().try_into().ok()?,
            address: address.len() as u8,
        };
        [extension.as_bytes(), address, host.as_bytes()].into_iter().try_for_each(put)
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

    /// The nodes that the operator has asked for: each successor stands in its predecessor's place, and is joining.
    pub fn planned(&self) -> MemberList {
        let nodes = self.nodes.iter().map(|node| node.next_node().unwrap_or_else(|| node.clone())).collect();
        MemberList { nodes, recovery: self.recovery.clone(), ..*self }
    }

    /// Whether it must end its epoch: it changes the voters, or names a new host for one. So a host must have
    /// read the list that concerns it before it can vote or ask for help.
    pub fn needs_seal(&self) -> bool {
        self.nodes.iter().any(|node| {
            let named = node.successor.as_ref().map_or(0, |next| next.since);
            node.seat.changes() || named.max(node.moved) == self.version
        })
    }

    /// The protocol level that a program needs to read it.
    pub fn level(&self) -> u8 {
        level_of_flags(self.flags())
    }

    /// The same for the bytes of a list.
    pub(crate) fn level_of(bytes: &[u8]) -> u8 {
        level_of_flags(ListRecord::ref_from_prefix(bytes).map_or(0, |(list, _)| list.flags))
    }

    fn flags(&self) -> u8 {
        let is_extended = self.last_id > 0 || self.nodes.iter().any(ListedNode::is_extended);
        let extended = if is_extended { EXTENDED } else { 0 };
        u8::from(self.leader.is_some()) | extended | if self.recovery.is_some() { RECOVERED } else { 0 }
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
                Seat::Succeeded => {
                    return Some(ListedNode { seat: Seat::Voter, life: node.next_life, ..node.next_node()? });
                }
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
            last_id: self.last_id,
            nodes: self.nodes.iter().filter_map(next).collect(),
            recovery: self.recovery.clone(),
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
        read(bytes, |_| {}).is_some()
    }

    /// `None` unless the bytes are a list with voters, in its epoch and in the next.
    pub fn parse(bytes: &[u8]) -> Option<MemberList> {
        let mut nodes = Vec::new();
        let ListView { list, last_id, recovery } =
            read(bytes, |NodeView { record, seat, host, moved, address, successor }| {
                nodes.push(ListedNode {
                    id: record.id.get(),
                    since: record.since.get(),
                    seat,
                    life: record.life.get(),
                    next_life: record.next_life.get(),
                    host: host.into(),
                    ports: record.ports.map(U16::get),
                    moved,
                    address,
                    successor: successor.map(|(extension, host)| NextHost {
                        since: extension.successor_since.get(),
                        host: host.into(),
                        ports: extension.successor_ports.map(U16::get),
                    }),
                });
            })?;
        Some(MemberList {
            log: list.log.get(),
            version: list.version.get(),
            epoch: list.epoch.get(),
            begins: list.begins.get(),
            ends: Some(list.ends.get()).filter(|ends| *ends > 0),
            leader: (list.flags & HAS_LEADER != 0).then_some(list.leader.get()),
            last_id,
            nodes,
            recovery: recovery.map(|view| view.to_record()),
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
            flags: self.flags(),
        };
        let mut bytes = heapless::Vec::from_slice(list.as_bytes()).ok()?;
        if list.flags & EXTENDED != 0 {
            bytes.extend_from_slice(&self.last_id.to_be_bytes()).ok()?;
        }
        self.recovery.iter().try_for_each(|recovery| recovery.write(&mut bytes))?;
        self.nodes.iter().try_for_each(|node| node.write(&mut bytes))?;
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

fn level_of_flags(flags: u8) -> u8 {
    match flags {
        _ if flags & RECOVERED != 0 => level::stored::RECOVERIES,
        _ if flags & EXTENDED != 0 => level::stored::SHAPES,
        _ => level::stored::MEMBERS,
    }
}

/// Checks a list, and hands each node to `each`.
fn read<'a>(bytes: &'a [u8], mut each: impl FnMut(NodeView<'a>)) -> Option<ListView<'a>> {
    let mut rest = bytes;
    let list = take::<ListRecord>(&mut rest)?;
    let is_extended = list.flags & EXTENDED != 0;
    let last_id = if is_extended { take::<U16>(&mut rest)?.get() } else { 0 };
    let recovery = if list.flags & RECOVERED != 0 { Some(RecoveryView::take(&mut rest)?) } else { None };
    let (mut last, mut count, mut has_voter, mut has_next_voter) = (None, 0, false, false);
    while !rest.is_empty() {
        let node = take_node(&mut rest, is_extended)?;
        if last >= Some(node.record.id.get()) || node.seat.changes() && list.ends.get() == 0 {
            return None;
        }
        (last, count) = (Some(node.record.id.get()), count + 1);
        // A successor gets the log from the voters with other ids, so one of those must stay.
        has_voter |= node.seat.votes() && node.successor.is_none();
        has_next_voter |= node.seat.will_vote() && node.successor.is_none();
        each(node);
    }
    let is_bounded = bytes.len() <= LIST_MAX
        && count <= LIVES_MAX
        && list.epoch.get() <= Ballot::EPOCH_MAX - u16::from(list.ends.get() > 0)
        && (1..u32::MAX - 2).contains(&list.version.get());
    (is_bounded && has_voter && has_next_voter && list.flags & !(HAS_LEADER | EXTENDED | RECOVERED) == 0)
        .then_some(ListView { list, last_id, recovery })
}

fn take_node<'a>(bytes: &mut &'a [u8], may_be_extended: bool) -> Option<NodeView<'a>> {
    let record = take::<NodeRecord>(bytes)?;
    let seat = Seat::from_wire(if may_be_extended { record.seat & !EXTENDED } else { record.seat })?;
    let host = as_host(bytes.split_off(..record.host.into())?)?;
    let mut node = NodeView { record, seat, host, moved: 0, address: None, successor: None };
    if record.seat & EXTENDED != 0 {
        let extension = take::<ExtensionRecord>(bytes)?;
        node.moved = extension.moved.get();
        node.address = match bytes.split_off(..extension.address.into())? {
            [] => None,
            &[a, b, c, d] => Some([a, b, c, d].into()),
            octets => Some(<[u8; 16]>::try_from(octets).ok()?.into()),
        };
        let host = as_host(bytes.split_off(..extension.successor_host.into())?)?;
        node.successor = (extension.successor_since.get() > 0).then_some((extension, host));
    }
    (seat == Seat::Voter || node.successor.is_some() == (seat == Seat::Succeeded)).then_some(node)
}

pub(super) fn take<'a, T: FromBytes + KnownLayout + Immutable>(bytes: &mut &'a [u8]) -> Option<&'a T> {
    T::ref_from_bytes(bytes.split_off(..size_of::<T>())?).ok()
}

/// Hosts end up in configuration files, so only the characters of names and addresses pass.
pub(super) fn as_host(bytes: &[u8]) -> Option<&str> {
    let is_host = bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-._:".contains(byte));
    str::from_utf8(bytes).ok().filter(|_| is_host)
}

/// `members v4 epoch 1 i90..: 1 2 3(joining)`
impl fmt::Display for MemberList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "members v{} epoch {} i{}..", self.version, self.epoch, self.begins)?;
        self.ends.map_or(Ok(()), |ends| write!(f, "{ends}"))?;
        f.write_str(":")?;
        self.nodes.iter().try_for_each(|node| match node.seat {
            Seat::Voter if node.successor.is_some() => write!(f, " {}(awaits successor)", node.id),
            Seat::Voter => write!(f, " {}", node.id),
            seat => write!(f, " {}({})", node.id, seat.name()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Batch;

    fn seal(seats: &[Seat]) -> MemberList {
        let node = |(id, seat): (u16, &Seat)| ListedNode {
            seat: *seat,
            life: 5,
            next_life: 7,
            ..ListedNode::founder(id, format!("db{id}"), [7000, 7001])
        };
        let nodes = (1..).zip(seats).map(node).collect();
        MemberList {
            log: 9,
            version: 3,
            epoch: 1,
            begins: 20,
            ends: Some(90),
            leader: Some(2),
            last_id: 0,
            nodes,
            recovery: None,
        }
    }

    #[test]
    fn a_list_is_a_control_entry_of_level_3() {
        let list = seal(&[Seat::Voter, Seat::Leaving, Seat::Joining]);
        let bytes = list.to_batch().unwrap();
        let batch = Batch::parse(&bytes).unwrap();
        assert_eq!((batch.members(), batch.level()), (Some(list), level::stored::MEMBERS));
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
    fn a_successor_needs_level_4_and_votes_right_after_the_seal() {
        let mut list = seal(&[Seat::Voter, Seat::Succeeded]);
        assert_eq!(list.to_bytes(), None, "it names no successor");
        list.nodes[1].successor = Some(NextHost { since: 2, host: "db9".into(), ports: [8000, 8001] });
        (list.nodes[0].address, list.nodes[1].address) = ("10.0.0.1".parse().ok(), "fd00::9".parse().ok());
        (list.nodes[0].moved, list.last_id) = (1, 7);
        let bytes = list.to_batch().unwrap();
        let batch = Batch::parse(&bytes).unwrap();
        assert_eq!((batch.members().as_ref(), batch.level()), (Some(&list), level::stored::SHAPES));
        let next = list.successor().unwrap().nodes.remove(1);
        assert_eq!((next.seat, next.since, next.life, &*next.host), (Seat::Voter, 2, 7, "db9"));
        list.nodes.remove(0);
        assert_eq!(list.to_bytes(), None, "nobody could give it the log");
    }

    #[test]
    fn the_record_of_a_recovery_needs_level_5_and_outlasts_a_seal() {
        let former = ["10.0.0.1:7000", "[fd00::2]:7002"]
            .map(|address| crate::FormerNode { id: 7, address: address.parse().unwrap() });
        let record = RecoveryRecord { survivor: 2, time: 99, logs: vec![3, 5], former: former.into() };
        let list = MemberList { recovery: Some(record.clone()), ..seal(&[Seat::Voter, Seat::Leaving]) };
        let bytes = list.to_batch().unwrap();
        let batch = Batch::parse(&bytes).unwrap();
        assert_eq!((batch.members().as_ref(), batch.level()), (Some(&list), level::stored::RECOVERIES));
        assert_eq!(list.successor().unwrap().recovery.as_ref(), Some(&record));
        let without_logs = Some(RecoveryRecord { logs: Vec::new(), ..record });
        assert_eq!(MemberList { recovery: without_logs, ..list }.to_bytes(), None);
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
