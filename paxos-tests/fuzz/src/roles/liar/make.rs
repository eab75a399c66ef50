//! Packets of any kind, whatever was said before.

use super::super::super::input::Input;
use super::{IDS, INCARNATIONS, Liar};
use wire::{
    Ballot, CatchUp, Checkpoint, ExpiredLife, Fetch, FoundingMember, Heartbeat, Hello, Join, JoinAnswer,
    Kind, Nack, NewLog, Phase1a, Phase2a, Probe, ProbeTarget, ProcessId, ProcessStatus, Purpose, Repair,
    Report, Role, Tally, Watermark, Witness,
};
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromZeros, IntoBytes};

impl Liar {
    /// A packet of any kind, its fields chosen by the bytes.
    pub fn make(&mut self, input: &mut Input<'_>) -> Vec<u8> {
        let kind = input.one_of(&Kind::ALL);
        let senders: Vec<Role> = Role::ALL.into_iter().filter(|role| kind.sent_by(*role)).collect();
        let role = input.one_of(&senders);
        let sender = if role == Role::Acceptor { self.acceptor(input) } else { self.sender(role, input) };
        let flags = if kind.flags() == 0 { 0 } else { input.byte() & kind.flags() };
        match kind {
            Kind::Hello => {
                let answered = input.one_of(&INCARNATIONS).into();
                self.encode(sender, flags, &Hello { answered }, &[], input)
            }
            Kind::Submit => {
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
                self.encode(sender, 0, &body, &[], input)
            }
            Kind::Phase1b => {
                let asked = Phase1a { ballot: self.ballot(input).into(), from: self.instance(input).into() };
                let how = input.byte();
                self.promise(sender, &asked, how, input)
            }
            Kind::Phase2a => {
                let ballot = self.ballot(input);
                let sender = if input.byte() & 3 == 0 {
                    sender
                } else {
                    ProcessId { role, id: ballot.proposer(), incarnation: ballot.incarnation() }
                };
                let body = Phase2a::new(self.instance(input), self.instance(input), ballot.round());
                let batch = self.batch(input);
                self.encode(sender, 0, &body, &[&batch], input)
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
                let mut to = self.setup.address;
                to.set_port(4000 + u16::from(input.byte() % 64));
                let body = Fetch::new(self.ballot(input), to);
                let ranges = self.ranges(input);
                self.encode(sender, 0, &body, &[ranges.as_bytes()], input)
            }
            Kind::Repair => {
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
                self.encode(sender, 0, &body, &[lives.as_bytes()], input)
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
                let batch = self.control(input).to_batch();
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
            // No role acts on the others.
            _ => self.encode(sender, 0, &Tally::new_zeroed(), &[], input),
        }
    }
}
