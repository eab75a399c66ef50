//! Which paths count as black holes, and what the questions cost.

use super::*;
use crate::protocol::random::Random;
use alloc::vec::Vec;
use wire::{Body, Layout, Packet, Role};

const LAYOUT: Layout = Layout { packet: 1472, cluster: 5, trailer: 0 };
const SERVER: ProcessId = ProcessId { role: Role::Acceptor, id: 2, incarnation: 7 };

#[derive(Default)]
struct Prober {
    probes: MtuProbes,
    now: Nanos,
    questions: usize,
}

impl Prober {
    /// Returns for how long a black hole was reported. `is_answered` gets the length of each question.
    fn run(&mut self, seconds: u64, mut is_answered: impl FnMut(usize) -> bool) -> Nanos {
        const STEP: Nanos = 10 * MS;
        let (address, mut reported) = (SocketAddr::from(([10, 0, 0, 2], 7000)), 0);
        let mut out = Outbox::new(LAYOUT, ProcessId { id: 1, ..SERVER });
        for _ in 0..seconds * 1_000 * MS / STEP {
            if self.now.is_multiple_of(250 * MS) && is_answered(0) {
                self.probes.hears_server(self.now, SERVER, address, &mut out);
            }
            if self.probes.next.is_some_and(|next| self.now >= next) {
                self.probes.turn(self.now, &mut out);
            }
            self.probes.black_holes().tell_watchers(self.now, &mut out);
            let sent: Vec<Vec<u8>> = out.queued(&[]).map(|(_, bytes)| bytes.into()).collect();
            out.sent();
            for bytes in sent {
                let Body::Hello(hello, _) = Packet::parse(&bytes).unwrap().body else {
                    reported += STEP;
                    continue;
                };
                self.questions += 1;
                if is_answered(bytes.len()) {
                    self.probes.hears_hello(self.now, (SERVER, address), hello, &mut out);
                }
            }
            self.now += STEP;
        }
        reported
    }
}

fn is_short(length: usize) -> bool {
    length < LAYOUT.packet
}

#[test]
fn a_healthy_path_costs_one_question_in_five_seconds() {
    let mut prober = Prober::default();
    assert_eq!((prober.run(60, |_| true), prober.questions), (0, 12));
}

#[test]
fn a_path_that_lacks_one_byte_is_reported_until_it_is_mended() {
    let mut prober = Prober::default();
    assert_eq!(prober.run(2, is_short), 0, "a queue may be full for a while");
    prober.run(1, is_short);
    prober.questions = 0;
    assert_eq!((prober.run(60, is_short), prober.questions), (60_000 * MS, 120));
    assert!(prober.run(10, |_| true) <= SLOW_PAUSE);
}

#[test]
fn a_dead_server_is_left_alone_and_forgotten() {
    let mut prober = Prober::default();
    prober.run(5, is_short);
    prober.questions = 0;
    assert!(prober.run(60, |_| false) <= LIFETIME);
    assert_eq!(prober.questions, 1);
}

#[test]
fn losing_half_of_all_packets_neither_feigns_nor_hides_a_black_hole() {
    let (mut prober, mut random) = (Prober::default(), Random::new(1));
    let mut survives = || random.between(0, 4) == 0;
    assert_eq!(prober.run(24 * 3_600, |_| survives()), 0);
    assert!(prober.run(600, |length| is_short(length) && survives()) > 0);
}
