//! Who is let in, once, and who is not and why.

use super::*;
use crate::limits::MS;
use crate::protocol::To;
use core::net::{IpAddr, Ipv4Addr};
use wire::sealing::Sealer;
use wire::{Hello, Key, Layout, Role, Stamp, TRAILER_LEN, flags};

const LAYOUT: Layout = Layout { packet: 1472, cluster: 5, trailer: TRAILER_LEN };
const GROUP: Destination = Destination::group(Role::Acceptor);
const OTHER: Destination = Destination::group(Role::Learner);
const HOST: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)), 5);
const ELSEWHERE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 66)), 5);
const SUSPECT: Nanos = 5_000 * MS;

fn key(id: u8, secret: u8) -> Key {
    Key::new(id, core::array::from_fn(|at| at as u8 ^ secret))
}

fn keys(of: &[Key]) -> Keys {
    let lines: String = of.iter().map(|key| key.line().to_string()).collect();
    Keys::parse(&lines).expect("they are well formed")
}

/// A process that sends packets to another one.
struct Sender {
    me: ProcessId,
    key: Key,
    next: u64,
}

impl Sender {
    fn new(role: Role, id: u16, incarnation: u64) -> Sender {
        Sender { me: ProcessId { role, id, incarnation }, key: key(1, 0), next: 0 }
    }

    fn says(&mut self, hello: Hello, flags: u8, to: Destination) -> Vec<u8> {
        self.next += 1;
        let mut buffer = vec![0; 200];
        let sealer = Sealer::new(&self.key, LAYOUT.cluster, self.me, self.next % 2 == 1);
        let stamp = Stamp { sequence: self.next - 1, log: 0, flags };
        let length = sealer.seal(&mut buffer, LAYOUT, self.me, stamp, to, &hello, &[]);
        buffer.truncate(length);
        buffer
    }

    fn speaks(&mut self) -> Vec<u8> {
        self.says(Hello { answered: 0.into() }, 0, GROUP)
    }
}

struct Receiver {
    guard: Guard,
    now: Nanos,
}

impl Receiver {
    fn new() -> Receiver {
        Receiver::start(2)
    }

    fn start(incarnation: u64) -> Receiver {
        let me = ProcessId { role: Role::Proposer, id: 1, incarnation };
        Receiver { guard: Guard::new(keys(&[key(1, 0)]), me, SUSPECT), now: 0 }
    }

    fn hears(&mut self, bytes: &[u8]) -> Result<(), Refusal> {
        self.hears_at(HOST, bytes)
    }

    fn hears_at(&mut self, from: SocketAddr, bytes: &[u8]) -> Result<(), Refusal> {
        self.guard.open(self.now, from, (0, &[GROUP]), &mut bytes.to_vec()).map(|_| ())
    }

    /// A running process speaks, and answers if it is asked.
    fn meets(&mut self, sender: &mut Sender) {
        let first = self.hears(&sender.speaks());
        match self.guard.presence().question(self.now) {
            Some((_, question)) => assert_eq!(self.hears(&sender.says(question, 0, GROUP)), Ok(())),
            None => assert_eq!(first, Ok(())),
        }
    }
}

fn unanswered(result: Result<(), Refusal>) -> bool {
    matches!(result, Err(Refusal::Unanswered { .. }))
}

#[test]
fn a_packet_is_accepted_once() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Acceptor, 2, 9));
    here.meets(&mut sender);
    let packets = [(); 4].map(|()| sender.speaks());
    for at in [0, 3, 1, 2] {
        assert_eq!(here.hears(&packets[at]), Ok(()));
        assert!(matches!(here.hears(&packets[at]), Err(Refusal::Replayed { .. })));
    }
}

#[test]
fn of_a_dead_process_nothing_is_accepted_by_one_that_has_just_started() {
    let mut dead = Sender::new(Role::Proposer, 7, 9);
    let mut former = Receiver::start(1);
    let mut recording = vec![dead.speaks()];
    // It has answered somebody once, so the recording holds answers.
    former.hears(&recording[0]).expect_err("nobody knows it yet");
    let (_, question) = former.guard.presence().question(0).expect("so it is asked");
    recording.push(dead.says(question, 0, GROUP));
    recording.extend((0..100).map(|_| dead.speaks()));
    let mut here = Receiver::new();
    for round in 0..100 {
        here.now = round * 700 * MS;
        assert!(recording.iter().all(|bytes| unanswered(here.hears(bytes))));
    }
}

#[test]
fn what_a_living_process_said_before_it_answered_is_not_accepted() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Learner, 2, 9));
    let recording: Vec<_> = (0..100).map(|_| sender.speaks()).collect();
    here.meets(&mut sender);
    // One of them may have waited at another socket: that is no attack.
    assert!(recording[..50].iter().all(|bytes| here.hears(bytes).is_err_and(Refusal::is_of_newcomer)));
    let is_replay = |result| matches!(result, Err(Refusal::Replayed { .. }));
    assert!(recording[..50].iter().all(|bytes| is_replay(here.hears(bytes))));
    here.now += SUSPECT;
    assert!(recording.iter().all(|bytes| is_replay(here.hears(bytes))));
    assert_eq!(here.hears(&sender.speaks()), Ok(()));
}

#[test]
fn a_process_is_believed_at_the_address_where_it_answered() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Learner, 2, 9));
    here.meets(&mut sender);
    let stolen = sender.speaks();
    assert!(unanswered(here.hears_at(ELSEWHERE, &stolen)), "it was kept from its way and sent from there");
    let (to, question) = here.guard.presence().question(here.now).expect("the host may have a new address");
    assert_eq!(to, To::Peer(ELSEWHERE));
    assert_eq!(here.hears(&sender.speaks()), Ok(()), "the old one stays");
    assert_eq!(here.hears_at(ELSEWHERE, &sender.says(question, 0, GROUP)), Ok(()));
    assert_eq!(here.hears_at(ELSEWHERE, &sender.speaks()), Ok(()));
    assert!(unanswered(here.hears(&sender.speaks())));
}

/// This process heard nothing for some seconds, in which the other one died. Somebody recorded it all.
#[test]
fn what_was_missed_keeps_nobody_alive_for_longer_than_the_suspicion_time() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Proposer, 2, 9));
    here.meets(&mut sender);
    let missed: Vec<_> = (0..1000).map(|_| sender.speaks()).collect();
    let believed = missed.iter().take_while(|bytes| {
        here.now += 100 * MS;
        here.hears(bytes).is_ok()
    });
    assert_eq!(believed.count() as u64, SUSPECT / (100 * MS) - 1);
}

#[test]
fn a_process_that_is_heard_with_every_heartbeat_is_always_believed() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Proposer, 2, 9));
    here.meets(&mut sender);
    for _ in 0..100 {
        here.now += 2_000 * MS;
        here.meets(&mut sender);
    }
}

#[test]
fn what_was_silent_for_long_is_believed_at_once_and_asked() {
    let (mut here, mut client) = (Receiver::new(), Sender::new(Role::Client, 2, 9));
    here.meets(&mut client);
    for _ in 0..10 {
        here.now += 1000 * SUSPECT;
        here.meets(&mut client);
    }
    here.now += 1000 * SUSPECT;
    assert_eq!(here.hears(&client.speaks()), Ok(()));
    assert!(here.guard.presence().question(here.now).is_some());
    here.now += SUSPECT / 2;
    assert!(unanswered(here.hears(&client.speaks())), "it was a recording");
}

/// A recording that is sent from another address raises questions which nobody there answers.
#[test]
fn questions_to_another_address_do_not_count_against_the_sender() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Acceptor, 2, 9));
    here.meets(&mut sender);
    for _ in 0..1000 {
        here.now += 10 * MS;
        assert!(unanswered(here.hears_at(ELSEWHERE, &sender.speaks())));
        here.guard.presence().question(here.now);
        here.meets(&mut sender);
    }
}

#[test]
fn who_does_not_answer_is_asked_again_now_and_then_and_may_answer_through_the_group() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Acceptor, 2, 9));
    let mut asked = Vec::new();
    for ms in 0..10_000 {
        here.now = ms * MS;
        assert!(unanswered(here.hears(&sender.speaks())));
        asked.extend(
            here.guard.presence().question(here.now).map(|(to, question)| (ms, to, question.wants_group())),
        );
    }
    let direct = (To::Peer(HOST), false);
    let group = (To::Group(Role::Acceptor), true);
    let times: Vec<u64> = asked.iter().map(|(ms, ..)| *ms).collect();
    assert_eq!(times[..7], [0, 20, 60, 140, 300, 460, 620]);
    assert!(times.windows(2).all(|pair| pair[1] - pair[0] <= 160) && times.len() < 70);
    for (at, (_, to, through_group)) in asked.iter().enumerate() {
        assert_eq!((*to, *through_group), if at % 2 == 0 { direct } else { group });
    }
}

#[test]
fn an_answer_counts_for_its_start_only_and_not_for_long() {
    let mut here = Receiver::new();
    let [mut old, mut new] = [9, 10].map(|incarnation| Sender::new(Role::Acceptor, 2, incarnation));
    assert!(unanswered(here.hears(&old.speaks())));
    let (_, question) = here.guard.presence().question(here.now).expect("it is new here");
    assert!(unanswered(here.hears(&new.says(question, 0, GROUP))), "another start runs");
    let held_back = old.says(question, 0, GROUP);
    here.now = 2 * SUSPECT;
    assert!(unanswered(here.hears(&held_back)));
    here.now = 2 * SUSPECT - MS;
    assert_eq!(here.hears(&held_back), Ok(()));
}

#[test]
fn two_processes_that_are_new_to_each_other_need_one_exchange() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Acceptor, 2, 9));
    let question = Hello::question(Role::Proposer, 1, 77, false);
    assert_eq!(here.hears(&sender.says(question, flags::ASK, GROUP)), Ok(()), "the role answers it");
    let (_, question) = here.guard.presence().question(here.now).expect("and asks in turn");
    assert_eq!(here.hears(&sender.says(question, 0, GROUP)), Ok(()));
    assert_eq!(here.hears(&sender.speaks()), Ok(()));
}

#[test]
fn the_clocks_of_other_hosts_do_not_matter() {
    let mut here = Receiver::new();
    for incarnation in [1 << 63, 20, 1 << 40] {
        here.meets(&mut Sender::new(Role::Acceptor, 1, incarnation));
    }
}

#[test]
fn what_is_forged_moves_no_window_makes_nobody_known_and_raises_no_question() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Acceptor, 2, 9));
    let mut forger = Sender { key: key(1, 7), next: 1 << 40, ..Sender::new(Role::Acceptor, 2, 9) };
    for _ in 0..2 {
        assert_eq!(here.hears(&forger.speaks()), Err(Refusal::Forged { key: 1 }));
        assert!(here.guard.presence().question(here.now).is_none());
        here.meets(&mut sender);
    }
}

#[test]
fn what_was_sent_elsewhere_is_not_accepted_here() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Acceptor, 2, 9));
    here.meets(&mut sender);
    let bytes = sender.says(Hello { answered: 0.into() }, 0, OTHER);
    assert_eq!(here.hears(&bytes), Err(Refusal::Misdirected { to: OTHER }));
    assert!(here.guard.open(0, HOST, (1, &[OTHER]), &mut bytes.clone()).is_ok());
}

#[test]
fn what_waits_in_one_socket_is_not_too_old_because_another_was_read_first() {
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Acceptor, 2, 9));
    here.meets(&mut sender);
    let (early, later) = (sender.speaks(), sender.speaks());
    sender.next = 1_000_000;
    let other = sender.says(Hello { answered: 0.into() }, 0, OTHER);
    assert!(here.guard.open(0, HOST, (1, &[OTHER]), &mut other.clone()).is_ok());
    assert_eq!(here.hears(&early), Ok(()));
    sender.next = 900_000;
    assert_eq!(here.hears(&sender.speaks()), Ok(()));
    assert!(matches!(here.hears(&later), Err(Refusal::Replayed { .. })));
}

#[test]
fn keys_are_replaced_one_after_the_other_and_nothing_is_accepted_again() {
    let [old, new] = [key(1, 0), key(2, 1)];
    let (mut here, mut sender) = (Receiver::new(), Sender::new(Role::Acceptor, 2, 9));
    here.meets(&mut sender);
    let first = sender.speaks();
    assert_eq!(here.hears(&first), Ok(()));
    sender.key = new.clone();
    assert_eq!(here.hears(&sender.speaks()), Err(Refusal::Sealed { key: 2 }));
    here.guard.replace(keys(&[old.clone(), new.clone()]));
    assert_eq!(here.hears(&sender.speaks()), Ok(()));
    sender.key = old;
    assert_eq!(here.hears(&sender.speaks()), Ok(()));
    assert!(matches!(here.hears(&first), Err(Refusal::Replayed { .. })));
    here.guard.replace(keys(std::slice::from_ref(&new)));
    assert_eq!(here.hears(&sender.speaks()), Err(Refusal::Sealed { key: 1 }));
    sender.key = new;
    assert_eq!(here.hears(&sender.speaks()), Ok(()));
    // Another key of the same id.
    here.guard.replace(keys(&[key(2, 5)]));
    assert_eq!(here.hears(&sender.speaks()), Err(Refusal::Forged { key: 2 }));
}

#[test]
fn recordings_of_a_crowd_push_out_nobody_who_has_answered() {
    let (mut here, mut speaker) = (Receiver::new(), Sender::new(Role::Acceptor, 2, 9));
    here.meets(&mut speaker);
    for id in 0..3 * crate::limits::SENDERS as u16 {
        assert!(unanswered(here.hears(&Sender::new(Role::Client, id, 1).speaks())));
    }
    assert_eq!(here.hears(&speaker.speaks()), Ok(()));
}

/// More starts than can wait for an answer speak all the time.
#[test]
fn recordings_of_a_crowd_keep_nobody_new_from_being_asked() {
    let mut here = Receiver::new();
    let mut dead: Vec<Sender> = (0..100).map(|id| Sender::new(Role::Client, id, 1)).collect();
    let mut new = Sender::new(Role::Acceptor, 2, 9);
    for round in 0..1000 {
        here.now = round * MS;
        for sender in &mut dead {
            assert!(unanswered(here.hears(&sender.speaks())));
            while here.guard.presence().question(here.now).is_some() {}
        }
    }
    assert!(unanswered(here.hears(&new.speaks())));
    let questions = std::iter::from_fn(|| here.guard.presence().question(here.now));
    let of_new: Vec<Hello> = questions
        .map(|(_, hello)| hello)
        .filter(|hello| hello.asked() == Some((Role::Acceptor, 2)))
        .collect();
    assert_eq!(here.hears(&new.says(of_new[0], 0, GROUP)), Ok(()));
}

#[test]
fn as_many_clients_as_a_leader_serves_all_stay_known() {
    for step in [1, 7, 16, 60] {
        let mut here = Receiver::new();
        let ids = (0..crate::limits::CLIENTS_MAX as u16).map(|at| at * step);
        let mut clients: Vec<Sender> = ids.map(|id| Sender::new(Role::Client, id, 1)).collect();
        for client in &mut clients {
            here.now += crate::limits::MS; // a server challenges newcomers at a bounded rate
            here.meets(client);
        }
        let known =
            clients.iter_mut().map(|client| here.hears(&client.speaks())).filter(Result::is_ok).count();
        assert_eq!(known, clients.len(), "ids in steps of {step}");
    }
}
