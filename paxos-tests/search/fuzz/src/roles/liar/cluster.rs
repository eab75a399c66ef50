//! Fields that describe the cluster: its members, guests and services.

use super::super::super::input::Input;
use super::{IDS, Liar};
use std::net::SocketAddr;
use wire::{
    Ballot, Control, Hello, Kind, ListedNode, Listener, MemberList, ProcessId, ReplicaReport, Role, Seat,
    ServiceName, level,
};
use zerocopy::FromZeros;

impl Liar {
    pub(super) fn address(&self, input: &mut Input<'_>) -> SocketAddr {
        SocketAddr::new(self.setup.address.ip(), 4000 + u16::from(input.byte() % 64))
    }

    /// Mostly the role itself.
    pub(super) fn addressee(&self, input: &mut Input<'_>) -> ProcessId {
        if input.byte() < 0xc0 { self.me } else { self.sender(self.me.role, input) }
    }

    /// An answer or a farewell, a guest's greeting, or a question to the role.
    pub(super) fn hello(&self, input: &mut Input<'_>) -> Hello {
        match if self.knows(Kind::Admission) { input.byte() % 4 } else { 0 } {
            0 => Hello { answered: self.life(input).into() },
            1 => Hello::question(self.me.role, self.me.id, 7, input.byte() & 1 == 1),
            _ => Hello::with_traits(input.one_of(&[3, 3, 3, 1, 2, 4]), input.byte()),
        }
    }

    pub(super) fn listeners(&self, input: &mut Input<'_>) -> Vec<Listener> {
        (0..input.byte() % 4)
            .map(|_| Listener::new(self.sender(input.one_of(&Role::GROUPS), input), self.address(input)))
            .collect()
    }

    pub(super) fn service(&self, input: &mut Input<'_>) -> ServiceName {
        input.one_of(&["orders", "stock"]).parse().expect("both are valid names")
    }

    pub(super) fn replica_report(&self, input: &mut Input<'_>) -> ReplicaReport {
        let mut report = ReplicaReport::new_zeroed();
        for position in [&mut report.applied, &mut report.saved, &mut report.newest.after] {
            (position.log, position.instance) = (self.log.into(), self.instance(input).into());
        }
        (report.is_ready, report.agreement) = (input.byte() % 2, input.byte() % 4);
        report
    }

    /// Mostly the configured acceptors and one more node. The list may be invalid.
    pub(super) fn member_list(&self, input: &mut Input<'_>) -> MemberList {
        use Seat::{Entering, Joining, Leaving, Replaced, Voter};
        let shape = input.byte();
        let mut ids = if shape < 0xe0 { self.setup.acceptors.clone() } else { Vec::new() };
        ids.push(input.one_of(&IDS));
        ids.sort_unstable();
        ids.dedup();
        let ends = (shape & 1 == 1).then(|| self.instance(input));
        let seats = [Voter, Voter, Voter, Joining, Entering, Leaving, Replaced];
        let node = |id| ListedNode {
            since: (input.byte() % 3).into(),
            seat: input.one_of(if ends.is_some() { &seats } else { &seats[..4] }),
            life: self.life(input),
            next_life: self.life(input),
            ..ListedNode::founder(id, "127.0.0.1".into(), [4001, 4002])
        };
        let mut nodes: Vec<ListedNode> = ids.into_iter().map(node).collect();
        if shape & 0x60 == 0x40 && self.knows(Kind::SeatReport) {
            let at = usize::from(input.byte()) % nodes.len();
            let (node, since) = (&mut nodes[at], (1 + input.byte() % 3).into());
            node.successor = Some(wire::NextHost { since, host: "db7".into(), ports: node.ports });
            (node.seat, node.moved) = (ends.map_or(Voter, |_| Seat::Succeeded), (input.byte() % 3).into());
        }
        MemberList {
            nodes,
            last_id: 0,
            recovery: (shape & 0x60 == 0x60).then(|| wire::RecoveryRecord {
                survivor: IDS[0],
                time: 1,
                logs: vec![self.log, 3],
                former: Vec::new(),
            }),
            log: if shape & 0x18 == 0x18 { 3 } else { self.log },
            version: input.one_of(&[1, 1, 2, 3, 4, u32::MAX - 3]),
            epoch: input.one_of(&[0, 0, 1, 1, 2, Ballot::EPOCH_MAX]),
            begins: if shape & 2 == 0 { 0 } else { self.instance(input) },
            ends,
            leader: (shape & 4 != 0).then(|| input.one_of(&IDS)),
        }
    }

    /// A batch of one control entry or member list.
    pub(super) fn control_batch(&self, input: &mut Input<'_>) -> Vec<u8> {
        let control = match if self.knows(Kind::Members) { input.byte() % 8 } else { 0 } {
            0..=2 => self.control(input),
            3 => Control::Raise { level: level::stored::MEMBERS },
            4 => Control::saved(self.service(input), input.one_of(&IDS), self.instance(input)),
            5 => Control::release(self.service(input), self.instance(input)),
            _ => return self.member_list(input).to_batch().unwrap_or_default(),
        };
        control.to_batch().to_vec()
    }
}
