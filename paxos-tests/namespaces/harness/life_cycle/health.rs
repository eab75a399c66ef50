//! Breaks the cluster, judges what `paxos status` and `paxos ready` say, and does what they advise.

use super::Sequence;
use super::deployment::{REPLICAS, SERVERS, everything};
use crate::layout::Member::{self, Acceptor, Proposer, Replica};
use crate::layout::Roles;
use crate::process::{self, command, wait_for};
use crate::service::number;
use rustix::process::Signal;
use serde_json::Value;

impl Sequence {
    pub(super) fn examine(&mut self) {
        self.leave_old_release();
        self.compare();
        self.follow_advice(&mut Vec::new());
        let (id, mut down) = (self.random.u16(1..=3), Vec::new());
        // Whether the acceptor with this id must not be called ready.
        let is_outage = match self.random.u8(..5) {
            0 => self.halt_replica(id, "fail"),
            1 => self.halt_replica(id, "hang"),
            2 => self.lose_majority(id),
            _ => {
                let count = self.random.usize(..=3);
                let members = self.random.choose_multiple([&SERVERS[..], &REPLICAS].concat(), count);
                println!("  crash {members:?}");
                down.extend(members.into_iter().filter_map(|member| self.cluster.crash(member)));
                false
            }
        };
        if is_outage {
            assert!(!self.is_ready(id, ""), "node {id} is called ready");
        } else {
            self.judge_ready(id, &down);
        }
        self.follow_advice(&mut down);
        for id in (1..=3).filter(|id| !is_down(&down, Replica(*id))) {
            self.call(id);
        }
        // What is left is no problem: a spare proposer, or a replica with a process of its own.
        down.iter().for_each(|roles| self.cluster.revive(roles));
    }

    fn verdict(&self) -> Value {
        let output =
            command(&format!("paxos status {} --json --wait 1s", self.cluster.conf())).output().unwrap();
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        assert_eq!(status["healthy"], output.status.success());
        status
    }

    fn is_ready(&self, id: u16, option: &str) -> bool {
        let ready = format!("paxos ready {id} {} --wait 2s {option}", self.cluster.conf());
        command(&ready).output().unwrap().status.success()
    }

    fn call(&mut self, id: u16) {
        self.compare_replica(id);
        let (command, reply) = self.next_command(0);
        assert_eq!(self.cluster.ask(id, |replica| replica.call(&command)), reply, "reply of replica {id}");
    }

    /// After `ready --spare` a value must be decided while another acceptor stands still.
    fn judge_ready(&mut self, id: u16, down: &[Roles]) {
        if !self.is_ready(id, "--spare") {
            return;
        }
        assert!(!is_down(down, Acceptor(id)), "acceptor {id} is down, and is called ready");
        let other = Acceptor((id + self.random.u16(..2)) % 3 + 1);
        self.cluster.signal(other, Signal::STOP);
        let (command, _) = self.next_command(0);
        self.submit("8", &format!("{command}\n"));
        self.cluster.signal(other, Signal::CONT);
    }

    /// Returns whether the acceptor with this id has thereby lost its replica.
    fn halt_replica(&mut self, id: u16, how: &str) -> bool {
        println!("  replica {id} must {how}");
        let later = self.random.fork(); // the number of calls depends on timing
        self.cluster.ask(id, |replica| replica.sabotage(how));
        let is_halted = |one: &Value| one["id"] == id && one["condition"] != "running";
        wait_for("`paxos status` to name the replica", || {
            self.call(id % 3 + 1);
            let verdict = self.verdict();
            (verdict["healthy"] == false && verdict["replicas"].as_array()?.iter().any(is_halted))
                .then_some(())
        });
        self.random = later;
        self.cluster.share_a_process(Acceptor(id), Replica(id))
    }

    fn lose_majority(&mut self, survivor: u16) -> bool {
        println!("  only acceptor {survivor} keeps its disk");
        self.await_equal_acceptors();
        let lost = [1, 2].map(|step| Acceptor((survivor + step - 1) % 3 + 1));
        let down = Vec::from_iter(lost.iter().filter_map(|member| self.cluster.crash(*member)));
        self.cluster.lose_disks(&lost);
        down.iter().for_each(|roles| self.cluster.revive(roles));
        true
    }

    /// Acts on the words of each problem until there is none.
    fn follow_advice(&mut self, down: &mut Vec<Roles>) {
        wait_for("the advice of `paxos status` to heal the cluster", || {
            let verdict = self.verdict();
            let findings = verdict["findings"].as_array().unwrap();
            // Overflows of the last minute stay a problem whatever anybody does.
            let mut problems = findings
                .iter()
                .filter(|one| one["severity"] == "problem" && one["kind"] != "drops")
                .peekable();
            let is_healthy = problems.peek().is_none();
            for problem in problems {
                let [kind, message, advice] =
                    ["kind", "message", "advice"].map(|field| problem[field].as_str().unwrap());
                println!("  {kind}: {message}");
                if self.act_on(kind, message, advice, down) {
                    break;
                }
            }
            is_healthy.then_some(())
        });
    }

    /// Returns whether that has made the other findings obsolete.
    fn act_on(&mut self, kind: &str, message: &str, advice: &str, down: &mut Vec<Roles>) -> bool {
        let mut start: Vec<Member> = Vec::new();
        for quoted in advice.split('`').skip(1).step_by(2) {
            match Vec::from_iter(quoted.split(' '))[..] {
                ["paxos", "node" | "acceptor", id, _] => start.push(Acceptor(number(id))),
                ["paxos", "proposer", id, _] => start.push(Proposer(number(id))),
                ["paxos", "recover", id, _] => {
                    self.cluster.kill(&everything());
                    self.cluster.lose_disks(&Vec::from_iter(
                        (1..=3).filter(|other| *other != number::<u16>(id)).map(Acceptor),
                    ));
                    process::run(&format!("{quoted} --yes"));
                    self.cluster.start(&everything());
                    return true;
                }
                _ => {}
            }
        }
        match kind {
            "nobody" if SERVERS.iter().all(|server| is_down(down, *server)) => start.extend(SERVERS),
            "acceptor-missing" if advice.ends_with("start its acceptor") => {
                start.push(Acceptor(number(message.split(' ').nth(1).unwrap())));
            }
            "no-replica" => start.extend(REPLICAS),
            "replica-failed" | "replica-stuck" => {
                let replica = Replica(number(message.split(' ').nth(1).unwrap()));
                down.extend(self.cluster.crash(replica));
                start.push(replica);
            }
            _ => {}
        }
        for roles in down.extract_if(.., |roles| roles.0.iter().any(|member| start.contains(member))) {
            self.cluster.revive(&roles);
        }
        false
    }
}

fn is_down(down: &[Roles], member: Member) -> bool {
    down.iter().any(|roles| roles.0.contains(&member))
}
