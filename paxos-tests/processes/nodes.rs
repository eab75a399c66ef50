//! Nodes inside this program, beside `paxos node` and separate roles.

use crate::cluster::{Cluster, PATIENCE, Proc, until};
use paxos::{CallError, Config, Error, FailureKind, Node, Position, Replica, Snapshot, StateMachine, Value};
use std::env;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::pin::pin;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak, mpsc};
use std::task::{Context, Poll, Wake, Waker};
use std::thread;
use std::time::{Duration, Instant};
use wire::{Kind, Role};
use wire_tool::capture::{Capture, CaptureError, Direction};
use wire_tool::check::{Order, check};
use wire_tool::dump::{CaptureInput, Host};

const QUICK: &str = "heartbeat 100ms\nsuspect 500ms\n";

#[derive(Default)]
struct Counter {
    count: u64,
    is_nonblocking: bool,
    /// Runs in `apply` for the command `hook`.
    hook: Option<Box<dyn FnMut() -> String + Send>>,
}

impl StateMachine for Counter {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        match &mut self.hook {
            Some(hook) if command.bytes == b"hook" => reply.extend(hook().bytes()),
            _ => {
                self.count += u64::from(command.bytes.starts_with(b"count"));
                reply.extend(self.count.to_string().bytes());
            }
        }
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let count = self.count;
        Some(Box::new(move |to| write!(to, "{count}")))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.count = io::read_to_string(from)?.parse().map_err(io::Error::other)?;
        Ok(())
    }

    fn is_nonblocking(&self) -> bool {
        self.is_nonblocking
    }
}

pub fn nodes(count: u16, is_unicast: bool, more: &str) -> Cluster {
    let more = format!("{QUICK}{more}");
    let ids: Vec<_> = (1..=count).map(|id| id.to_string()).collect();
    match is_unicast {
        true => Cluster::listing([(Role::Proposer, count), (Role::Acceptor, count)], "127.0.0.1", &more),
        false => Cluster::with(&ids.join(" "), &more),
    }
}

fn sealed(count: u16, is_unicast: bool) -> Cluster {
    let cluster = nodes(count, is_unicast, "key key\n");
    paxos_engine::keygen::create(&cluster.conf().with_file_name("key"), None).unwrap();
    cluster
}

/// With the directory that `paxos node` takes by default.
fn open(conf: &Path, id: u16) -> Node {
    Node::open(&Config::load(conf).unwrap(), id, conf.with_file_name(format!("data-{id}"))).unwrap()
}

/// Odd nodes apply in their reactors, and even ones in their replicas' threads.
fn serve(conf: &Path, id: u16) -> Replica<Counter> {
    open(conf, id).replica(Counter { is_nonblocking: id % 2 == 1, ..Counter::default() }).unwrap()
}

#[track_caller]
fn count(replica: &Replica<Counter>) -> u64 {
    String::from_utf8(replica.call(b"count", PATIENCE).unwrap()).unwrap().parse().unwrap()
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    struct Signal(mpsc::Sender<()>);
    impl Wake for Signal {
        fn wake(self: Arc<Self>) {
            let _ = self.0.send(());
        }
    }
    let ((sender, woken), mut future) = (mpsc::channel(), pin!(future));
    let waker = Waker::from(Arc::new(Signal(sender)));
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(result) => return result,
            Poll::Pending => woken.recv_timeout(PATIENCE).expect("nobody wakes the task"),
        }
    }
}

#[test]
fn three_nodes_serve_calls_through_the_loss_of_their_leader_and_a_restart_of_all() {
    for cluster in [sealed(3, false), sealed(3, true)] {
        let [first, second, third] = [1, 2, 3].map(|id| serve(cluster.conf(), id));
        assert_eq!([&first, &second, &third].map(count), [1, 2, 3]);
        drop(first);
        assert_eq!([&second, &third].map(count), [4, 5]);
        drop((second, third));
        let all = [1, 2, 3].map(|id| serve(cluster.conf(), id));
        assert_eq!(
            all.each_ref().map(|replica| replica.read(PATIENCE, |counter| counter.count)),
            [Ok(5), Ok(5), Ok(5)]
        );
    }
}

#[test]
fn nodes_and_separate_roles_mix_and_swap_their_directories() {
    for is_unicast in [false, true] {
        let cluster = nodes(3, is_unicast, "data data-%i\n");
        let separate = |id| ["acceptor", "proposer"].map(|role| cluster.role(role, id, &[]));
        let (replica, mut node, roles) =
            (serve(cluster.conf(), 1), cluster.role("node", 2, &[]), separate(3));
        cluster.client(7, "count\ncount\n", &[]).succeeds();
        assert_eq!(count(&replica), 3);
        node.terminates();
        drop((replica, roles));
        let (_roles, _node, replica) = (separate(1), cluster.role("node", 3, &[]), serve(cluster.conf(), 2));
        assert_eq!(count(&replica), 4);
    }
}

#[test]
fn pipelined_calls_keep_their_order_and_a_cancelled_one_steals_no_reply() {
    let cluster = nodes(3, false, "data none\n");
    let replicas = [1, 2, 3].map(|id| serve(cluster.conf(), id));
    for (replica, before) in replicas.iter().zip([0, 3001, 6002]) {
        assert_eq!(count(replica), before + 1);
        // Three times what the client has room for.
        let command = [b"count".as_slice(), &[0; 1500]].concat();
        let mut calls: Vec<_> = (0..3000).map(|_| replica.call_async(&command)).collect();
        let read = replica.read_async(|counter| counter.count);
        let cancelled = replica.call_async(b"nothing");
        drop(cancelled);
        let last = calls.pop().unwrap();
        for (call, expected) in calls.into_iter().zip(before + 2..) {
            assert_eq!(block_on(call).unwrap(), expected.to_string().as_bytes());
        }
        assert_eq!(block_on(last).unwrap(), (before + 3001).to_string().as_bytes());
        assert!(block_on(read).unwrap() > before);
    }
}

#[test]
fn a_node_goes_on_when_the_loop_that_ran_its_reactor_ends_times_out_or_gets_company() {
    let cluster = nodes(3, true, "data none\n");
    let [first, second, third] = [1, 2, 3].map(|id| serve(cluster.conf(), id));
    let run = |replica: &Replica<Counter>| (0..200).map(|_| count(replica)).last().unwrap();
    assert_eq!((run(&first), count(&second)), (200, 201));
    assert_eq!((run(&first), block_on(first.call_async(b"count")).unwrap()), (401, b"402".into()));
    thread::scope(|scope| {
        [&first, &first, &first, &third].map(|replica| scope.spawn(|| run(replica))).map(drop)
    });
    assert_eq!(run(&first), 1402);
    drop((second, third));
    let timeouts = [0; 20].into_iter().chain([1, 50]).map(Duration::from_millis);
    let results: Vec<_> = timeouts.map(|timeout| first.try_call(b"count", timeout)).collect();
    // Each caller submits its command, however short its timeout, until admission is full. That takes at
    // least two commands, and fewer than all only if this process stalled in one of its last commands.
    let admitted = results.iter().take_while(|each| matches!(each, Err(CallError::OutcomeUnknown { .. })));
    let held = &results[admitted.count()..];
    assert!(held.len() <= results.len() - 2, "{results:?}");
    assert!(held.iter().all(|each| matches!(each, Err(CallError::NotSubmitted(_)))), "{results:?}");
}

#[test]
fn a_panic_in_apply_ends_the_replica_and_leaves_the_acceptor_running() {
    for is_nonblocking in [false, true] {
        let cluster = nodes(1, false, "data none\n");
        let node = open(cluster.conf(), 1);
        let hook = Box::new(|| panic!("as the test wants"));
        let replica = node.replica(Counter { count: 0, is_nonblocking, hook: Some(hook) }).unwrap();
        assert_eq!(count(&replica), 1);
        assert!(matches!(replica.try_call(b"hook", PATIENCE), Err(CallError::OutcomeUnknown { .. })));
        assert_eq!(replica.failure().unwrap().kind(), FailureKind::StateMachine);
        cluster.client(7, "count\n", &[]).succeeds();
        drop(replica);
        assert_eq!((count(&node.replica(Counter::default()).unwrap()), node.failure()), (3, None));
    }
}

#[test]
fn a_node_votes_while_its_state_machine_blocks() {
    let cluster = nodes(1, true, "data none\n");
    let ((entered, has_entered), (release, released)) = (mpsc::channel(), mpsc::channel());
    let hook = Box::new(move || entered.send(()).map(|()| released.recv().unwrap()).unwrap());
    let replica =
        open(cluster.conf(), 1).replica(Counter { hook: Some(hook), ..Counter::default() }).unwrap();
    let blocked = replica.call_async(b"hook");
    has_entered.recv_timeout(PATIENCE).unwrap();
    cluster.client(7, "count\n".repeat(1000), &[]).succeeds();
    release.send("done".into()).unwrap();
    assert_eq!((blocked.wait(PATIENCE).unwrap(), count(&replica)), (b"done".into(), 1001));
}

#[test]
fn apply_in_the_reactor_cannot_deadlock_on_its_own_node() {
    let cluster = nodes(1, false, "data none\n");
    let own = Arc::new(OnceLock::<Weak<Replica<Counter>>>::new());
    let hook = Box::new({
        let own = Arc::clone(&own);
        move || {
            let replica = own.get().unwrap().upgrade().unwrap();
            std::mem::forget(replica.call_async(b"count"));
            let submitted = replica.client().submit(b"nothing");
            assert!(matches!(submitted, Ok(_) | Err(Error::Reentrant)), "{submitted:?}");
            replica.call(b"count", PATIENCE).unwrap_err().to_string()
        }
    });
    let counter = Counter { count: 0, is_nonblocking: true, hook: Some(hook) };
    let replica = Arc::new(open(cluster.conf(), 1).replica(counter).unwrap());
    own.set(Arc::downgrade(&replica)).unwrap();
    assert_eq!(count(&replica), 1);
    assert_eq!(replica.call(b"hook", PATIENCE).unwrap(), Error::Reentrant.to_string().as_bytes());
    assert_eq!(count(&replica), 3);
}

#[test]
fn the_client_and_the_learner_of_a_node_come_and_go_and_end_with_it() {
    let cluster = nodes(1, true, "");
    let node = open(cluster.conf(), 1);
    let outside = paxos::Learner::open(&Config::load(cluster.conf()).unwrap(), 9, Position::START);
    let (mut learner, mut outside) = (node.learner(Position::START).unwrap(), outside.unwrap());
    for value in ["first", "second"] {
        for learner in [&mut learner, &mut outside] {
            let abandoned =
                pin!(learner.receive_async()).poll(&mut Context::from_waker(Waker::noop())).is_pending();
            assert!(abandoned);
        }
        let client = node.client().unwrap();
        assert_eq!(node.try_replica(Counter::default()).unwrap_err().kind(), FailureKind::DuplicateId);
        _ = client.submit(value.as_bytes()).unwrap();
        assert_eq!(block_on(learner.receive_async()).unwrap().bytes, value.as_bytes());
        assert_eq!(block_on(outside.receive_async()).unwrap().bytes, value.as_bytes());
        client.finish().unwrap();
    }
    let client = node.client().unwrap();
    assert!(node.is_leader());
    node.close();
    assert!(matches!(
        (client.submit(b"late"), learner.receive(PATIENCE)),
        (Err(Error::Ended(_)), Err(Error::Ended(_)))
    ));
    assert_eq!(
        open(cluster.conf(), 1).learner(Position::START).unwrap().receive(PATIENCE).unwrap().bytes,
        b"first"
    );
}

#[test]
fn a_node_reloads_the_keys_of_its_state_transfers() {
    let cluster = sealed(1, true);
    let (key, backup) = (cluster.conf().with_file_name("key"), cluster.conf().with_file_name("backup"));
    let node = open(cluster.conf(), 1);
    let replica = node.replica(Counter::default()).unwrap();
    assert_eq!(count(&replica), 1);
    fs::remove_file(&key).unwrap();
    paxos_engine::keygen::create(&key, None).unwrap();
    node.reload_keys().unwrap();
    let ended = cluster.run(&["backup"], cluster.conf(), &[backup.to_str().unwrap()], Stdio::null()).ends();
    assert!(
        ended.code == Some(0) && String::from_utf8_lossy(&ended.stdout).contains("up to position"),
        "{}",
        ended.stderr
    );
}

#[test]
fn a_wrong_id_or_directory_is_refused_with_its_cause() {
    let cluster = nodes(3, false, "");
    let (config, directory) =
        (Config::load(cluster.conf()).unwrap(), cluster.conf().with_file_name("data-1"));
    let refusal = |id| Node::try_open(&config, id, &directory).unwrap_err();
    assert!(refusal(4).to_string().ends_with("there is no node 4; use one of the ids 1, 2, 3"));
    let first = open(cluster.conf(), 1);
    assert_eq!(refusal(1).kind(), FailureKind::Storage);
    drop(first);
    assert!(refusal(2).to_string().contains("the log of acceptor 1"), "{}", refusal(2));
    assert_eq!(refusal(2).kind(), FailureKind::Configuration);
}

#[test]
fn wire_check_judges_the_traces_of_nodes_with_their_local_packets() {
    for (count, is_unicast) in [(1, true), (3, true), (3, false)] {
        let cluster = nodes(count, is_unicast, "data none\n");
        let traces: Vec<_> =
            (1..=count).map(|id| cluster.conf().with_file_name(format!("{id}.pcapng"))).collect();
        let start = |(id, trace): (u16, &Path)| {
            cluster.role("node", id, &["--trace", trace.to_str().unwrap(), "--trace-snap", "0"])
        };
        let mut all: Vec<Proc> = (1..).zip(traces.iter().map(AsRef::as_ref)).map(start).collect();
        cluster.client(7, "count\n".repeat(1000), &[]).succeeds();
        all.iter_mut().for_each(|node| drop(node.terminates()));
        let captures = || traces.iter().map(|path| Capture::new(File::open(path).unwrap()));
        let inputs =
            captures().map(|capture| CaptureInput { name: "trace".into(), stream: Box::new(capture) });
        let report = check(inputs.collect(), Order::Guess, &mut Strict);
        assert!(report.is_fine(), "{}", report.text(&vec!["trace".into(); count.into()]));
        let kinds_sent = |(id, capture): (u16, Capture<File>)| {
            let datagrams = capture.map_while(Result::ok);
            let sent: Vec<_> = datagrams.filter(|one| one.note.direction == Some(Direction::Out)).collect();
            assert_eq!(sent[0].note.process.as_deref(), Some(format!("N{id}").as_str()));
            let packets = sent.iter().flat_map(|one| wire::split(&one.bytes)).flat_map(wire::Packet::parse);
            packets.map(|packet| packet.kind).collect()
        };
        let kinds: Vec<Vec<Kind>> = (1..).zip(captures()).map(kinds_sent).collect();
        // Whichever node first sees a majority may lead until all values are decided.
        let of_leader = [Kind::Phase1b, Kind::Phase2a, Kind::Phase2b];
        assert!(kinds.iter().any(|sent| of_leader.iter().all(|kind| sent.contains(kind))), "{kinds:?}");
    }
}

#[test]
fn instances_that_span_packets_reach_a_late_node_and_survive_a_restart() {
    for cluster in [nodes(3, false, ""), sealed(3, true)] {
        let trace = cluster.conf().with_file_name("3.pcapng");
        let mut third = cluster.role("node", 3, &["--trace", trace.to_str().unwrap()]);
        let [first, second] = [1, 2].map(|id| serve(cluster.conf(), id));
        let command = [b"count".as_slice(), &[0; 3000]].concat();
        // Only the leader's calls span, and not right after a loss.
        until(|| {
            for replica in [&first, &second] {
                let calls: Vec<_> = (0..100).map(|_| replica.call_async(&command)).collect();
                calls.into_iter().for_each(|call| drop(block_on(call).unwrap()));
            }
            let mut datagrams = Capture::new(File::open(&trace).map_err(|error| error.to_string())?);
            let spans = datagrams.any(|got| got.is_ok_and(|got| got.bytes[3] == Kind::Phase2aFragment as u8));
            spans.then_some(()).ok_or("nothing spans".into())
        });
        let expected = count(&first) + 1;
        third.terminates();
        drop((first, second));
        // The third replica has no state, so it reads the whole log from the disks.
        let all = [1, 2, 3].map(|id| serve(cluster.conf(), id));
        assert_eq!(count(&all[2]), expected);
    }
}

struct Strict;

impl Host for Strict {
    fn failed(&mut self, name: &str, error: CaptureError) {
        panic!("{name}: {error}");
    }

    fn wait(&mut self) -> bool {
        false
    }
}

/// Grows a service under load. Returns the replicas, and the last count.
fn grow(
    old: &Cluster,
    new: &Cluster,
    mut replicas: Vec<Replica<Counter>>,
    size: u16,
) -> (Vec<Replica<Counter>>, u64) {
    // All nodes keep their directories, as on hosts where only the file changes.
    let path = old.conf().with_file_name(format!("{size}.conf"));
    fs::copy(new.conf(), &path).unwrap();
    let old_path =
        Some(old.conf().with_file_name(format!("{}.conf", replicas.len()))).filter(|path| path.exists());
    let joiners: Vec<_> = (replicas.len() as u16 + 1..=size).map(|id| serve(&path, id)).collect();
    let (before, is_done, begun) = (count(&replicas[0]), AtomicBool::new(false), Instant::now());
    let mut counts: Vec<u64> = thread::scope(|scope| {
        let load = |replica| {
            let mut counts = vec![count(replica)];
            while !is_done.load(Relaxed) && begun.elapsed() < PATIENCE {
                counts.push(count(replica));
            }
            counts
        };
        let loads: Vec<_> =
            replicas.iter().chain(&joiners).map(|replica| scope.spawn(move || load(replica))).collect();
        let ended = old
            .run(
                &["migrate"],
                old_path.as_deref().unwrap_or(old.conf()),
                &[path.to_str().unwrap()],
                Stdio::null(),
            )
            .ends();
        is_done.store(true, Relaxed);
        assert_eq!(ended.code, Some(0), "{}", ended.stderr);
        loads.into_iter().flat_map(|load| load.join().unwrap()).collect()
    });
    counts.sort_unstable();
    assert!(
        counts.iter().copied().eq(before + 1..=before + counts.len() as u64),
        "a count is missing or repeated"
    );
    replicas.extend(joiners);
    (replicas, before + counts.len() as u64)
}

fn grow_from_one_node_to_three_to_five(is_unicast: bool) {
    let [one, three, five] = [(1, "no"), (3, "yes"), (5, "yes")]
        .map(|(size, more)| nodes(size, is_unicast, &format!("continues {more}\n")));
    let (replicas, _) = grow(&one, &three, vec![serve(one.conf(), 1)], 3);
    let (mut replicas, last) = grow(&one, &five, replicas, 5);
    // Node 1 comes back with its first file, and must make the majority with nodes 2 and 4.
    let newest = one.conf().with_file_name("5.conf");
    until(|| {
        replicas.iter().all(|replica| replica.status().is_ready).then_some(()).ok_or("not ready".into())
    });
    replicas.clear();
    let _first = open(one.conf(), 1);
    assert_eq!([2, 4].map(|id| serve(&newest, id)).each_ref().map(count), [last + 1, last + 2]);
}

#[test]
fn a_service_grows_under_load() {
    grow_from_one_node_to_three_to_five(true);
}

#[test]
fn a_node_without_its_new_log_joins_again_with_either_file_and_after_a_failure() {
    let [old, new] = ["no", "yes"].map(|more| nodes(3, true, &format!("continues {more}\ncluster {more}\n")));
    let [path, data] = ["new.conf", "data-3"].map(|name| old.conf().with_file_name(name));
    fs::copy(new.conf(), &path).unwrap();
    let [first, second, third] = [1, 2, 3].map(|id| serve(old.conf(), id));
    assert_eq!(count(&third), 1);
    old.run(&["migrate"], old.conf(), &[path.to_str().unwrap()], Stdio::null()).succeeds();
    assert_eq!([&first, &second].map(count), [2, 3]);
    let joined = || {
        let mut entries = fs::read_dir(&data).unwrap().map(|entry| entry.unwrap());
        entries
            .find(|entry| entry.file_name().to_string_lossy().starts_with("cluster-"))
            .map(|entry| entry.path())
    };
    drop(third);
    fs::remove_dir_all(joined().unwrap()).unwrap();
    assert_eq!(count(&serve(&path, 3)), 4);

    // A directory in the place of its draft keeps the node from noting the successor.
    let (marker, obstacle) = (data.join("successor"), data.join("successor.new"));
    fs::remove_dir_all(joined().unwrap()).unwrap();
    fs::remove_file(&marker).unwrap();
    fs::create_dir(&obstacle).unwrap();
    let _third = open(old.conf(), 3);
    until(|| joined().ok_or("no attempt".into()));
    thread::sleep(Duration::from_secs(1));
    fs::remove_dir(&obstacle).unwrap();
    until(|| marker.exists().then_some(()).ok_or("no second attempt".into()));
}

#[test]
#[ignore = "slow: it begins nine logs"]
fn a_service_grows_under_load_with_multicast() {
    grow_from_one_node_to_three_to_five(false);
}

#[test]
fn a_forked_child_can_neither_use_nor_disturb_a_node() {
    // In a process of its own, or the child would hold the ports of other tests.
    if env::var_os("PAXOS_FORKS").is_none() {
        let mut alone = Command::new(env::current_exe().unwrap());
        let output = alone.arg("nodes::a_forked_child").env("PAXOS_FORKS", "1").output().unwrap();
        return assert!(
            output.status.success() && String::from_utf8_lossy(&output.stdout).contains("1 passed"),
            "{output:?}"
        );
    }
    let cluster = nodes(1, true, "data none\n");
    let node = open(cluster.conf(), 1);
    let replica = node.replica(Counter::default()).unwrap();
    assert_eq!(count(&replica), 1);
    // SAFETY: the child only uses the library, and leaves with `_exit`.
    let child = unsafe { libc::fork() };
    if child == 0 {
        let kinds = [node.failure(), replica.failure(), replica.client().failure()]
            .map(|failure| failure.map(|failure| failure.kind()));
        let refuses = replica.call(b"count", Duration::ZERO).is_err()
            && replica.client().submit(b"count").is_err()
            && node.client().is_err();
        drop((node, replica));
        // SAFETY: it ends the child without running the test harness's code.
        unsafe { libc::_exit(i32::from(!refuses || kinds != [Some(FailureKind::Forked); 3])) }
    }
    let mut status = -1;
    // SAFETY: `status` is valid to write.
    assert_eq!((unsafe { libc::waitpid(child, &mut status, 0) }, status), (child, 0));
    assert_eq!(count(&replica), 2);
}
