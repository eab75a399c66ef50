//! Performs the sentences of a script.

use super::failure::Failure;
use super::network::Who;
use super::process::{Actor, Program, learner_of};
use super::script::{Counter, Crash, DiskFate, Expectation, Moment, Script, Sentence, Turn};
use super::story::Seconds;
use super::world::{Counts, World, save};

use wire::{Ballot, Control, Role};

impl World {
    /// Performs a script to its end, or to the first failure.
    ///
    /// # Errors
    /// The failure.
    pub fn run(&mut self, script: &Script) -> Result<(), Failure> {
        for (text, sentence) in &script.sentences {
            self.tell(format_args!("--- {text}"));
            let before = self.now();
            self.perform(sentence, text)?;
            self.performed += 1;
            if self.now() > before {
                self.audit()?;
            }
        }
        Ok(())
    }

    fn perform(&mut self, sentence: &Sentence, text: &str) -> Result<(), Failure> {
        match sentence {
            Sentence::After(time, then) => {
                self.wait(*time)?;
                self.perform(then, text)?;
            }
            Sentence::Wait(time) => self.wait(*time)?,
            Sentence::Pass(time) => _ = self.until(self.now() + time, |_| false)?,
            Sentence::WaitFor(kind, time) => self.wait_for(*kind, *time)?,
            Sentence::Expect(expectation) => self.expect(expectation, text)?,
            Sentence::WithinClaims => self.budget.promised = true,
            Sentence::BeyondClaims => self.budget.promised = false,
            Sentence::Acceptors { count, absent, durable } => {
                self.storage.durable = *durable;
                self.acceptors((1..=*count).collect())?;
                for id in (1..=*count).filter(|id| !absent.contains(id)) {
                    self.start(Role::Acceptor, id, None)?;
                }
            }
            Sentence::Several { count, role } => {
                for id in 1..=*count {
                    // A node has started its proposer with its acceptor.
                    if !(self.is_node(id) && self.is_running(*role, Some(id))) {
                        self.restart(*role, id, DiskFate::Same)?;
                    }
                }
            }
            Sentence::Nodes(ids) => self.use_nodes(ids)?,
            Sentence::Replicas(count, kind) => self.start_service(*count, *kind)?,
            Sentence::Requests(requests) => self.send_requests(*requests)?,
            Sentence::SlowProgram(who, time) => self.slow_programs.push((*who, *time)),
            Sentence::WrongClock(id, error) => _ = self.wrong_clocks.insert(*id, *error),
            Sentence::Evolve(sentence) => self.evolve(*sentence)?,
            Sentence::Failing(sentence) => self.let_fail(*sentence)?,
            Sentence::ClocksJump(time) => self.epoch += time,
            Sentence::RecoverFrom(id) => self.recover_from(*id)?,
            Sentence::RecoverAlone { survivor, rival } => self.recover_alone(*survivor, *rival)?,
            Sentence::Archive(step) => self.step_archive(*step)?,
            Sentence::BackUp => self.back_up()?,
            Sentence::BeginBackup => self.begin_backup()?,
            Sentence::KillBackup => self.kill_backup()?,
            Sentence::StickReplica => self.backups.has_stuck_replica = true,
            Sentence::BackUpDisk(id) => self.back_up_disk(*id)?,
            Sentence::GoBack(id) => self.go_back(*id)?,
            Sentence::EmptyIfUnnoticed(id) => self.end_unnoticed_revert(*id)?,
            Sentence::Snapshot(id) => self.take_snapshot(*id)?,
            Sentence::LearnersResume => self.let_learners_resume(),
            Sentence::Restore => self.restore()?,
            Sentence::Start { one: (role, id), another } => {
                if !another && self.is_running(*role, Some(*id)) {
                    return Err(Failure::Script(format!("{role} {id} is there already")));
                }
                self.conditions.doubles |= another;
                self.restart(*role, *id, DiskFate::Same)?;
            }
            Sentence::Revive((role, id), disk) => {
                if !self.is_running(*role, Some(*id)) {
                    self.restart(*role, *id, *disk)?;
                }
                self.revive_after_close(Who { role: *role, id: Some(*id) });
            }
            Sentence::Restart((role, id), disk) => {
                self.crash(Who { role: *role, id: Some(*id) }, false)?;
                self.restart(*role, *id, *disk)?;
            }
            Sentence::Crash(Crash { who, moment: Moment::Now, power }) => self.crash(*who, *power)?,
            Sentence::Crash(crash) => self.doomed.push(*crash),
            Sentence::Disk(who, trouble) => self.trouble(*who, *trouble),
            Sentence::SegmentLength(bytes) => self.storage.segment_len = *bytes,
            Sentence::LargeSectors => self.storage.has_large_sectors = true,
            Sentence::Pause(who, time) => self.pause(*who, *time),
            Sentence::Relocate(who) => self.relocate(*who)?,
            Sentence::End(who) => self.end(*who)?,
            Sentence::Habit(habit) => self.begin_habit(*habit),
            Sentence::SlowTurns(who, time) => self.slow_turns.push((*who, *time)),
            Sentence::Submit { first, last, input } => {
                for client in *first..=*last {
                    self.submit(client, *input)?;
                }
            }
            Sentence::Auto { count, input, stays } => {
                (0..*count).try_for_each(|_| self.start_auto(*input, *stays))?
            }
            Sentence::AutoIds(ids) => self.conditions.auto_ids = ids.clone(),
            Sentence::Passive(is_passive) => self.conditions.view.is_passive = *is_passive,
            Sentence::Space(who, space) => self.conditions.spaces.push((*who, *space)),
            Sentence::PacketLength(bytes) => self.conditions.packet_length = *bytes,
            Sentence::PacketsAlone => self.conditions.alone = true,
            Sentence::ClocksDrift(percent) => self.conditions.drift = *percent,
            Sentence::ClocksSetBack => self.conditions.set_back = true,
            Sentence::TimersLate(time) => self.late = *time,
            Sentence::Pipeline(instances) => self.conditions.sizes.pipeline = *instances,
            Sentence::Checkpoints(instances) => self.conditions.sizes.interval = *instances,
            Sentence::Keep(bytes) => self.conditions.sizes.keep = *bytes,
            Sentence::KeepOnlyCopy(keeps) => self.conditions.sizes.keeps_only_copy = *keeps,
            Sentence::Cache(bytes) => self.conditions.sizes.cache = *bytes,
            Sentence::Suspicion(time) => self.conditions.suspect = *time,
            Sentence::Weather(turn) => self.turns(*turn),
            Sentence::Cut(cut) => self.network.cuts.push(*cut),
            Sentence::CutHosts { from, to } => self.network.cut_hosts(*from, *to),
            Sentence::Distance(hosts, time) => self.network.distances.push((*hosts, *time)),
            Sentence::Heartbeat(time) => self.conditions.heartbeat = Some(*time),
            Sentence::Hold(hold) => self.network.holds.push(*hold),
            Sentence::Tunnel(host, longest) => self.add_tunnel(*host, *longest),
            Sentence::Release => self.release(),
            Sentence::CutOff(some) => self.network.islands.push(self.with_siblings(some)),
            Sentence::NobodyCutOff => self.network.islands.clear(),
            Sentence::HearsAgain(who) => self.network.cuts.retain(|cut| cut.to != Some(*who)),
            Sentence::FarAhead => self.propose_far_ahead(),
            Sentence::FarAbove => self.campaign_far_above(),
            Sentence::Migrate => self.migrate()?,
            Sentence::NoMulticast => self.leave_multicast()?,
            Sentence::Members(step) => self.change_members(*step)?,
            Sentence::LongEntries => self.conditions.has_long_entries = true,
            Sentence::Named => self.conditions.is_named = true,
            Sentence::Sealed => self.use_key()?,
            Sentence::BeginCounting => self.baseline = *self.counts(),
            Sentence::WaitLimit(events) => self.wait_limit = *events,
            Sentence::Rehearse(who, bits) => self.rehearse(*who, *bits)?,
            Sentence::Format(format) => self.conditions.view.format = *format,
            Sentence::From(from) => self.conditions.view.from = *from,
            Sentence::Recover(some) => {
                self.recover(&self.with_siblings(some));
                self.end_failed_writers()?;
            }
            Sentence::Levels(levels) => {
                (self.conditions.levels, self.conditions.mixes_releases) = (levels.clone(), false)
            }
            Sentence::RollbackWindow(time) => {
                self.conditions.rollback_seconds = (time / 1_000_000_000) as u32
            }
            Sentence::AnyLevel => self.conditions.mixes_releases = true,
            Sentence::RaiseLevel(who) => self.instruct(*who, |process| {
                learner_of(&mut process.node).request(Control::Raise { level: *process.levels.end() })
            }),
            Sentence::ReleaseLog(who) => self.instruct(*who, |process| {
                let service = process.replica.as_ref().map(|replica| replica.name()).unwrap_or_default();
                let learner = learner_of(&mut process.node);
                learner.request(Control::release(service, learner.delivered_until()))
            }),
            Sentence::Save(who) => {
                // Beside real replicas, a plain learner that saved would be a service that never saves again.
                let imitates = self.service.replicas == 0 || who.id.is_some();
                self.instruct(*who, |process| match &mut process.replica {
                    Some(replica) => replica.core.request_save(),
                    None if imitates && process.io.state(Role::Learner).program == Program::Plain => {
                        save(learner_of(&mut process.node))
                    }
                    None => {}
                })
            }
            Sentence::SaveOnDemand => self.conditions.view.saves = true,
            Sentence::Examine(examination) => self.examine(examination)?,
            Sentence::Heal => {
                self.network.mend();
                self.network.weather.loss = 0;
                self.network.weather.bursts = (0, 0);
            }
            Sentence::Calm => {
                self.network.calm();
                self.release();
                self.doomed.clear();
                self.habits.clear();
                self.slow_turns.clear();
                self.slow_programs.clear();
                for who in Role::GROUPS.map(|role| Who { role, id: None }) {
                    self.pause(who, 0);
                    self.mend_disks(who);
                }
                self.end_failed_writers()?;
            }
        }
        Ok(())
    }

    fn recover(&mut self, some: &[Who]) {
        // The learner of a node recovers only with that node.
        let hosted = self.conditions.nodes.iter().map(|id| Who { role: Role::Learner, id: Some(*id) });
        let except = hosted.filter(|learner| !some.contains(learner)).collect();
        self.network.connect(some, except);
        self.release();
        self.doomed.clear();
        for who in some {
            self.habits.retain(|recurring| !recurring.concerns(*who));
            self.slow_turns.push((*who, 0));
            self.slow_programs.push((*who, 0));
            self.pause(*who, 0);
            self.mend_disks(*who);
        }
    }

    fn turns(&mut self, turn: Turn) {
        let weather = &mut self.network.weather;
        match turn {
            Turn::Lose(percent) => (weather.loss, weather.bursts) = (percent, (0, 0)),
            Turn::LoseInBursts(percent, length) => (weather.loss, weather.bursts) = (0, (percent, length)),
            Turn::Duplicate(percent) => weather.duplicates = percent,
            Turn::Reorder(percent) => weather.reordered = percent,
            Turn::Replay(percent) => weather.replayed = percent,
            Turn::Damage(percent) => weather.damaged = percent,
            Turn::Delay(time) => weather.delay = time,
            Turn::Uplinks(shape) => weather.links.uplinks = Some(shape),
            Turn::Latency(time) => weather.links.latency = time,
            Turn::Downlink(who, shape) => weather.links.downlinks.push((who, shape)),
        }
    }

    fn expect(&mut self, expectation: &Expectation, text: &str) -> Result<(), Failure> {
        let now = self.now();
        let unmet =
            |how| Failure::Unmet { expectation: text.trim_start_matches("expect ").to_owned(), text: how };
        // A replica that waits for a verdict saves nothing, so clients may have to wait for it too.
        let late = now + self.service.releases.delay();
        let met = match *expectation {
            Expectation::AllDelivered { within } => self.until(late + within, World::complete)?,
            Expectation::CaughtUp { within } => self.until(now + within, World::has_caught_up)?,
            Expectation::ClientsDone { within } => {
                self.until(late + within, |world| !world.is_running(Role::Client, None))?
                    || self.awaits_recovery()
            }
            Expectation::AtMost(most, counter) => {
                let count = |counts: &Counts| match counter {
                    Counter::Packets => counts.sent.iter().sum(),
                    Counter::Campaigns => counts.campaigns,
                    Counter::Rescues => counts.rescues,
                    Counter::Overflows => counts.overflowed,
                    Counter::Drops => counts.dropped,
                };
                let count = count(self.counts()) - count(&self.baseline);

                return if count <= most { Ok(()) } else { Err(unmet(format!("there were {count}"))) };
            }
            Expectation::MembersChanged { within } => {
                self.until(now + within, |world| !world.is_changing_members())?
            }
            Expectation::OtherHostEnded { id, within } => {
                self.until(now + within, |world| world.other_process(id).is_none())?
            }
            Expectation::ChangeRefused { within } => {
                self.until(now + within, |world| world.members.refusal.is_some())?
            }
            Expectation::Voters { count, within } => self.await_voters(count.into(), now + within)?,
            Expectation::OneOrder { within } => self.await_one_order(now + within)?,
            Expectation::NobodyStranded { within } => return self.await_followers(now + within),
            Expectation::NothingDelivered => self.frontier() == 0,
            Expectation::Delivered { values, within } => {
                self.until(now + within, |world| world.lines() >= values)?
            }
            Expectation::MoreDelivered { values, within } => {
                let before = self.lines();
                let met = self.until(late + within, |world| world.lines() >= before + values)?;
                if !met && self.complete() {
                    return Err(Failure::Script(format!("no client submits {values} more values")));
                }
                met
            }
            Expectation::Leads { proposer, within } => {
                self.until(now + within, |world| world.leaders().any(|id| id == proposer))?
            }
            Expectation::Whole { within } => self.until(now + within, World::whole)?,
            Expectation::OneLeader { within } => {
                self.until(now + within, |world| world.leaders().count() == 1)?
            }
            Expectation::BallotsStill { time, within } => {
                let (mut since, mut highest) = (now, None);
                self.until(now + within, |world| {
                    // Acceptors may come and go meanwhile.
                    let promised = world.promised().max().max(highest);
                    if promised != highest {
                        (since, highest) = (world.now(), promised);
                    }
                    world.now() >= since + time
                })?
            }
            Expectation::Level { level, within } => {
                self.until(now + within, |world| world.has_log_state(|log| log.level == level))?
            }
            Expectation::ClientsWait { within } => self.until(now + within, |world| {
                world.alive().any(|node| matches!(node.actor, Actor::Client(client) if client.awaits_save()))
            })?,
            Expectation::Instances { count, within } => {
                self.until(now + within, |world| world.frontier() >= count)?
            }
            Expectation::Moved { within } => self.until(late + within, |world| world.migration.is_none())?,
            Expectation::ReplicasAnswer { within } => self.await_answers(late + within)?,
            Expectation::OneStateAnswers { within } => self.await_one_state(now + within)?,
            Expectation::ReplicasRest { within } => self.await_rest(late + within)?,
            Expectation::Ended(who) => self.ended().iter().any(|ended| who.is(ended.who)),
        };

        if met {
            return Ok(());
        }
        let standing = self.standing().join("\n  ");
        Err(unmet(format!("it is {} now, and\n  {standing}", Seconds(self.now()))))
    }

    /// Who leads, of those that are not cut off.
    pub fn leaders(&self) -> impl Iterator<Item = u16> {
        self.alive().filter(|node| !self.network.cut_off(node.me)).filter_map(|node| match node.actor {
            Actor::Proposer(proposer) if proposer.leads() => Some(node.me.id),
            _ => None,
        })
    }

    /// The promises of the acceptors that are there.
    pub fn promised(&self) -> impl Iterator<Item = Ballot> + use<'_> {
        self.alive().filter_map(|node| match node.actor {
            Actor::Acceptor(acceptor) => Some(acceptor.promised()),
            _ => None,
        })
    }
}
