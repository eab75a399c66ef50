//! Packets of any kind, whatever was said before.

use super::super::super::input::Input;
use super::{IDS, Liar};
use wire::{
    Ballot, CatchUp, Checkpoint, ExpiredLife, Fetch, FoundingMember, Heartbeat, Join, JoinAnswer, Kind, Nack,
    NewLog, Phase1a, Phase2a, Probe, ProbeTarget, ProcessId, ProcessStatus, Purpose, Repair, Report, Role,
    Tally, Watermark, Witness,
};
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromZeros, IntoBytes};

/// Stands for a configuration or a reason. Roles pass such texts on without reading them.
const TEXT: &[u8] = b"acceptors 239.0.0.1 7000\n";

impl Liar {
    /// A packet of any kind that the script knows, or several fragments. The bytes choose the fields.
    pub fn make(&mut self, input: &mut Input<'_>) -> Vec<Vec<u8>> {
        let kind = input.one_of(self.kinds);
        self.makes_long_pieces = kind.is_fragment() && input.byte() & 3 != 0;
        let whole = self.make_whole(kind, input);
        self.makes_long_pieces = false;
        if kind.is_fragment() { self.fragments(&whole, input) } else { vec![whole] }
    }

    /// The match has no wildcard, so that a new kind does not compile until the liar can make it.
    fn make_whole(&mut self, kind: Kind, input: &mut Input<'_>) -> Vec<u8> {
        let senders: Vec<Role> = Role::ALL.into_iter().filter(|role| kind.sent_by(*role)).collect();
        let role = input.one_of(&senders);
        let sender = if role == Role::Acceptor { self.acceptor(input) } else { self.sender(role, input) };
        let got_flags_later = matches!(kind, Kind::Phase1a | Kind::Phase2a | Kind::JoinAnswer);
        let has_flags = kind.flags() != 0 && (!got_flags_later || self.knows(Kind::Phase2aFragment));
        let predates_bursts = kind.whole() == Kind::Phase2a && !self.knows(Kind::LogDigest);
        let known = if predates_bursts { wire::flags::ASK } else { kind.flags() };
        let flags = if has_flags { input.byte() & known } else { 0 };
        match kind {
            Kind::Hello => {
                let body = self.hello(input);
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::Submit | Kind::SubmitFragment => {
                let number = self.instance(input);
                self.submit(number, input)
            }
            Kind::Ack => {
                let received = self.instance(input);
                let how = input.byte();
                self.acknowledge(sender, received, how, input)
            }
            Kind::Phase1a => {
                let body = Phase1a { ballot: self.ballot(input).into(), from: self.instance(input).into() };
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::Phase1b => {
                let asked = Phase1a { ballot: self.ballot(input).into(), from: self.instance(input).into() };
                let how = input.byte();
                self.promise(sender, &asked, how, input)
            }
            Kind::Phase2a | Kind::Phase2aFragment => {
                let ballot = self.ballot(input);
                let sender = if input.byte() & 3 == 0 {
                    sender
                } else {
                    ProcessId { role, id: ballot.proposer(), incarnation: ballot.incarnation() }
                };
                let body = Phase2a::new(self.instance(input), self.instance(input), ballot.round());
                let batch = self.batch(input);
                self.encode(sender, flags, &body, &[&batch], input)
            }
            Kind::Phase2b => {
                let ballot = self.ballot(input);
                let ranges = self.ranges(input);
                self.vote(sender, ballot, ranges.as_bytes(), self.instance(input), input)
            }
            Kind::Nack => {
                let body = Nack { refused: self.ballot(input).into(), promised: self.ballot(input).into() };
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::Heartbeat => {
                let (ballot, decided_until) = (self.ballot(input).into(), self.instance(input).into());
                self.encode(sender, flags, &Heartbeat { ballot, decided_until }, &[], input)
            }
            Kind::Watermark => {
                let body = Watermark {
                    ballot: self.ballot(input).into(),
                    decided_until: self.instance(input).into(),
                    proposed_until: self.instance(input).into(),
                };
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::CatchUp => {
                let body = CatchUp { have_until: self.instance(input).into() };
                let ranges = self.ranges(input);
                self.encode(sender, 0, &body, &[ranges.as_bytes()], input)
            }
            Kind::Fetch => {
                let to = self.address(input);
                let body = Fetch::new(self.ballot(input), to);
                let ranges = self.ranges(input);
                self.encode(sender, 0, &body, &[ranges.as_bytes()], input)
            }
            Kind::Repair | Kind::RepairFragment => {
                let body =
                    Repair { instance: self.instance(input).into(), ballot: self.ballot(input).into() };
                let batch = self.batch(input);
                self.encode(sender, flags, &body, &[&batch], input)
            }
            Kind::Report => {
                let read_until = self.instance(input);
                let body = Report {
                    ballot: self.ballot(input).into(),
                    room: self.room(read_until, input),
                    delivered_until: self.instance(input).into(),
                };
                self.encode(sender, 0, &body, &[], input)
            }
            Kind::Join => {
                let life = self.life(input);
                let choice = input.byte();
                let ballot = if choice < 0xc0 {
                    let round = self.highest.round().saturating_add(u64::from(choice & 7));
                    Ballot::new(round.clamp(1, Ballot::ROUND_MAX), sender.id, life)
                } else {
                    self.ballot(input)
                };
                let body = Join { remembers: u64::from(input.byte() & 1).into(), ..Join::new(life, ballot) };
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::JoinAnswer => {
                let complete_until = self.instance(input);
                let body = JoinAnswer {
                    joiner: self.life(input).into(),
                    former: self.life(input).into(),
                    ballot: self.ballot(input).into(),
                    life: self.life(input).into(),
                    top: self.instance(input).max(complete_until).into(),
                    complete_until: complete_until.into(),
                };
                let lives = self.lives(input);
                self.encode(sender, flags, &body, &[lives.as_bytes()], input)
            }
            Kind::Witness => {
                let log = if input.byte() & 3 == 0 { 0 } else { self.log };
                let body = Witness::new(self.life(input), self.life(input), log);
                let lives = self.lives(input);
                self.encode(sender, 0, &body, &[lives.as_bytes()], input)
            }
            Kind::Checkpoint => {
                // An oldest one in one of two, and pieces close behind what they are of.
                let latest = (self.instance(input) >> 8).max(1);
                let latest_first = latest + u64::from(input.byte());
                let (kept_from, oldest_first, oldest_until) = match input.byte() & 1 {
                    0 => (0, 0, 0),
                    _ => (latest, latest_first, latest_first + 1),
                };
                let body = Checkpoint {
                    kept_from: kept_from.into(),
                    oldest_first: oldest_first.into(),
                    oldest_until: oldest_until.into(),
                    latest: latest.into(),
                    latest_first: latest_first.into(),
                    latest_until: (latest_first + 1 + u64::from(input.byte() & 3)).into(),
                };
                self.encode(sender, 0, &body, &[], input)
            }
            Kind::ExpiredLife => {
                let body = ExpiredLife::new(input.one_of(&IDS), self.life(input));
                self.encode(sender, 0, &body, &[], input)
            }
            Kind::ProcessStatus => {
                let mut body = ProcessStatus::new_zeroed();
                let decided_until = self.instance(input);
                body.ballot = self.ballot(input).into();
                body.period_ms = 1000.into();
                body.state = u32::from(input.byte()).into();
                (body.decided_until, body.known_until) = (decided_until.into(), decided_until.into());
                self.encode(sender, 0, &body, &[], input)
            }
            Kind::NewLog => {
                let body = NewLog::new(self.life(input));
                let count = input.byte() % 6;
                let members: Vec<FoundingMember> =
                    (0..count).map(|_| FoundingMember::new(input.one_of(&IDS), self.life(input))).collect();
                self.encode(sender, 0, &body, &[members.as_bytes()], input)
            }
            Kind::Probe => {
                let way = input.one_of(&[ProbeTarget::Group(Role::Acceptor), ProbeTarget::Direct]);
                let body = Probe::new(way, Purpose::Count, input.byte().into(), 0);
                self.encode(sender, 0, &body, &[&[0; 16]], input)
            }
            Kind::Request => {
                let body = wire::Request { applied_until: self.instance(input).into() };
                let batch = self.control_batch(input);
                self.encode(sender, 0, &body, &[&batch], input)
            }
            Kind::Retention => {
                let [as_of, newest, second] = [(); 3].map(|()| U64::new(self.instance(input)));
                let (second, holds_clients) = (second.min(newest), input.byte() % 2);
                let body =
                    wire::Retention { as_of, newest, second, replicas: 2.into(), level: 2, holds_clients };
                self.encode(sender, 0, &body, &[], input)
            }
            Kind::Pressure => {
                let [wanted, required] = [(); 2].map(|()| U64::new(self.instance(input)));
                let body =
                    wire::Pressure { wanted, required: required.min(wanted), is_full: input.byte() % 2 };
                self.encode(sender, 0, &body, &[], input)
            }
            Kind::Tally => self.encode(sender, flags, &Tally::new_zeroed(), &[], input),
            Kind::Roster => {
                let body = wire::Roster { known: u32::from(input.byte()).into() };
                let listeners = self.listeners(input);
                self.encode(sender, flags, &body, &[listeners.as_bytes()], input)
            }
            Kind::BlackHoles => {
                let body = wire::BlackHoles { probe_bytes: u16::from(input.byte()).into() };
                let listeners = self.listeners(input);
                self.encode(sender, flags, &body, &[listeners.as_bytes()], input)
            }
            Kind::Relay => {
                let body = wire::Relay { arrangement: u32::from(input.byte()).into(), reserved: 0.into() };
                let listeners = self.listeners(input);
                self.encode(sender, flags, &body, &[listeners.as_bytes()], input)
            }
            Kind::Successor => {
                let client = self.addressee(input);
                let body = wire::Successor {
                    client: client.id.into(),
                    reserved: 0.into(),
                    session: client.incarnation.into(),
                    decided_until: self.instance(input).into(),
                    former_values: self.instance(input).into(),
                };
                self.encode(sender, flags, &body, &[TEXT], input)
            }
            Kind::ClockReading => {
                let [asked_ns, unix_ns] = [(); 2].map(|()| U64::new(self.instance(input)));
                self.encode(sender, flags, &wire::ClockReading { asked_ns, unix_ns }, &[], input)
            }
            Kind::ReplicaReport => {
                let body = self.replica_report(input);
                self.encode(sender, flags, &body, &[TEXT], input)
            }
            Kind::ServiceReport => {
                let mut body = wire::ServiceReport::from(self.replica_report(input));
                (body.service, body.active) = (self.service(input), u32::from(input.byte()).into());
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::ComparisonReport => {
                let mut body = wire::ComparisonReport::new_zeroed();
                (body.service, body.shape) = (self.service(input), u64::from(input.byte()).into());
                (body.is_uncompared, body.states.newest) =
                    (input.byte() % 2, self.replica_report(input).newest);
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::SeatReport => {
                let mut body = wire::SeatReport::new_zeroed();
                (body.list_version, body.could_found) =
                    (u32::from(input.byte() % 4).into(), input.byte() % 2);
                (body.heard, body.successors) =
                    (u16::from(input.byte()).into(), u16::from(input.byte()).into());
                let host = input.one_of(&["", "db7"]);
                self.encode(sender, flags, &body, &[host.as_bytes()], input)
            }
            Kind::ReadRequest => {
                let [reads_until, delivered_until] = [(); 2].map(|()| U64::new(self.instance(input)));
                self.encode(sender, flags, &wire::ReadRequest { reads_until, delivered_until }, &[], input)
            }
            Kind::ReadIndex => {
                let body = wire::ReadIndex {
                    asker: self.addressee(input).incarnation.into(),
                    reads_until: self.instance(input).into(),
                    top: self.instance(input).into(),
                    complete_until: self.instance(input).into(),
                    life: self.life(input).into(),
                    epoch: u16::from(input.byte() % 2).into(),
                };
                let lives = self.lives(input);
                self.encode(sender, flags, &body, &[lives.as_bytes()], input)
            }
            Kind::LogDigest => {
                let [asked, first, until, digest, top] = [(); 5].map(|()| U64::new(self.instance(input)));
                self.encode(sender, flags, &wire::LogDigest { asked, first, until, digest, top }, &[], input)
            }
            Kind::Upgrade => {
                let age = (input.byte() % 2 == 1).then(|| self.instance(input) as u32);
                let body = wire::Upgrade { hears_older: input.byte() % 2, ..wire::Upgrade::new(age) };
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::Objection => {
                let (start, top) = (self.addressee(input).incarnation.into(), self.instance(input).into());
                let body = wire::Objection { start, ballot: self.ballot(input).into(), top };
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::Prefix => {
                let [asked, until, digest] = [(); 3].map(|()| U64::new(self.instance(input)));
                let body = wire::Prefix { asked, until, digest, ballot: self.ballot(input).into() };
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::Reach => {
                let body = wire::Reach { acceptors: input.byte(), askers: [input.byte(); 32] };
                self.encode(sender, flags, &body, &[], input)
            }
            Kind::Bundle => {
                let inner = self.encode(sender, 0, &wire::Hello::greeting(1), &[], input);
                self.encode(
                    sender,
                    flags,
                    &wire::Bundle { count: 1.into() },
                    &[&[input.byte()], &inner],
                    input,
                )
            }
            Kind::Invite => {
                let body = wire::Invite { successor: u32::from(input.byte()).into() };
                self.encode(sender, flags, &body, &[TEXT], input)
            }
            Kind::ReplicaHealth => {
                let mut body = wire::ReplicaHealth::new_zeroed();
                (body.age_ms, body.condition) = (u32::from(input.u16()).into(), input.byte() % 4);
                self.encode(sender, flags, &body, &[TEXT], input)
            }
            Kind::KeyList => {
                let sealing = wire::HeldKey { id: input.byte(), fingerprint: 7.into() };
                self.encode(sender, flags, &wire::KeyList { sealing }, &[sealing.as_bytes()], input)
            }
            Kind::Members => {
                let body = wire::Members {
                    life: self.life(input).into(),
                    holds_until: self.instance(input).into(),
                    kept_from: self.instance(input).into(),
                    declined: u32::from(input.byte() % 4).into(),
                    culprit: input.one_of(&IDS).into(),
                    cause: input.byte() % 16,
                    reserved: 0,
                };
                let list = self.member_list(input).to_bytes().unwrap_or_default();
                self.encode(sender, flags, &body, &[&list], input)
            }
            Kind::Settings => {
                let body = wire::Settings { nonce: u32::from(input.byte()).into() };
                let text = TEXT.repeat(usize::from(input.byte() % 48) + 1);
                self.encode(sender, flags, &body, &[&text], input)
            }
            Kind::Admission => {
                use wire::IdVerdict::{Full, Granted, Pending, Taken};
                let (guest, verdict) =
                    (self.addressee(input), input.one_of(&[Granted, Pending, Taken, Full]));
                let mut body = wire::Admission::new(guest, verdict, self.address(input), input.u16());
                body.terms = input.byte();
                self.encode(sender, flags, &body, &[], input)
            }
        }
    }
}
