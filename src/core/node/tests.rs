use super::*;
use crate::driver::roster::Roster;
use crate::driver::{Directory, DriverOptions};
use crate::journal::tests::memory_disk::MemoryDisk;
use crate::protocol::listens_to;
use crate::protocol::tests::setup;

/// Keeps the packets that leave.
#[derive(Default)]
struct Network(Vec<Vec<u8>>);

impl Environment<MemoryDisk> for Network {
    fn received(&mut self, _: Role, _: Option<Role>, _: &Receipt<'_>) {}

    fn acted(&mut self, _: Role, _: &dyn Process, _: &mut Outbox) {}

    fn send<'a>(&mut self, _: Role, transmits: impl Iterator<Item = Transmit<'a>>) {
        self.0.extend(transmits.flat_map(|run| run.bytes.chunks(run.segment)).map(<[u8]>::to_vec));
    }

    fn passed(&mut self, _: Role, _: SocketAddr, _: &Transmit<'_>) {}

    fn start_job(&mut self, _: DiskJob<MemoryDisk>) {}

    fn reserve_append(&mut self, _: &MemoryDisk, _: u64) -> bool {
        false
    }

    fn start_append(&mut self, _: Append, _: &MemoryDisk) {}
}

fn node_with_a_proposer_and_a_client(id: u16) -> Node<MemoryDisk> {
    let mut node = Node::default();
    for role in [Role::Proposer, Role::Client] {
        let setup = setup(role, id, 1);
        let directory = Directory {
            multicast: [1, 2, 3, 4].map(|port| Some(([239, 0, 0, 1], port).into())),
            members: Vec::new(),
            is_named: false,
            heartbeat: setup.heartbeat,
            suspect: setup.suspect,
        };
        let options = DriverOptions {
            groups: listens_to(role),
            keys: None,
            encrypts: false,
            is_durable: false,
            secret: 1,
        };
        let (driver, address) =
            (Driver::new(&setup, Roster::new(&directory, setup.me), options), setup.address);
        let hosted = match role {
            Role::Proposer => HostedRole::Proposer(Box::new(Proposer::new(setup))),
            _ => HostedRole::Client(Box::new(Client::new(setup))),
        };
        node.add(0, hosted, driver, address, ReceiveBuffers { space: 1 << 16, drops: 0 });
    }
    node
}

/// With a key, the siblings would report the second copy as a replay.
#[test]
fn only_other_nodes_read_the_farewell_that_multicast_loops_back() {
    let (mut nodes, mut network) = ([1, 2].map(node_with_a_proposer_and_a_client), Network::default());
    let from = &setup(Role::Client, 1, 1).address;
    nodes[0].remove(0, Role::Client, &mut network);
    let farewell = network.0.pop().unwrap();
    let reads = nodes.map(|mut node| {
        let (datagram, mut count) =
            (Datagram { from, bytes: &mut farewell.clone(), segment: farewell.len() }, 0);
        node.receive(0, (Role::Proposer, Some(Role::Proposer)), datagram, &mut network, |_, _, _| count += 1);
        count
    });
    assert_eq!(reads, [0, 1]);
}
