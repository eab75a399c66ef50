//! Answers to what was said, as an honest process might give them, or nearly.

use super::super::super::input::Input;
use super::super::super::packet::make_right;
use super::Liar;
use wire::{
    Body, JoinAnswer, Kind, Nack, Packet, Phase2a, ProcessId, Range, RangeRecord, Repair, Report, Role,
    Watermark, flags,
};
use zerocopy::{FromZeros, IntoBytes};

impl Liar {
    /// What an honest process might answer to something that was said, or nearly.
    pub fn answer(&mut self, input: &mut Input<'_>) -> Option<Vec<u8>> {
        let back = usize::from(input.byte()) % self.recent.len().max(1);
        let bytes = self.recent.iter().rev().nth(back)?.clone();
        let packet = Packet::parse(&bytes).ok()?;
        let how = input.byte();
        let acceptor = self.acceptor(input);
        let proposer = self.sender(Role::Proposer, input);
        Some(match packet.body {
            Body::Phase1a(body) if how & 7 == 0 => {
                let promised = self.ballot(input).max(body.ballot.get());
                self.encode(
                    acceptor,
                    0,
                    &Nack { refused: body.ballot, promised: promised.into() },
                    &[],
                    input,
                )
            }
            Body::Phase1a(body) => self.promise(acceptor, body, how, input),
            Body::Phase2a(body, _) if how & 3 > 0 => {
                let until = body.instance.get() + 1;
                let first = until.saturating_sub(u64::from(how >> 2) + 1);
                let votes = RangeRecord::new(Range::new(first, until));
                let ballot = body.ballot(packet.sender);
                self.vote(acceptor, ballot, votes.as_bytes(), self.instance(input), input)
            }
            Body::Phase2a(body, batch) => {
                let value = Repair { instance: body.instance, ballot: body.ballot(packet.sender).into() };
                self.encode(acceptor, flags::DECIDED, &value, &[batch.as_bytes()], input)
            }
            Body::Phase2b(body, _, ranges) => {
                let ballot = body.ballot.get();
                let sender = ProcessId {
                    role: Role::Proposer,
                    id: ballot.proposer(),
                    incarnation: ballot.incarnation(),
                };
                let until = ranges.last().map_or(0, |range| range.range().until);
                let decided_until = until.saturating_sub((how >> 4).into());
                if how & 1 == 0 {
                    let watermark = Watermark {
                        ballot: body.ballot,
                        decided_until: decided_until.into(),
                        proposed_until: until.into(),
                    };
                    self.encode(sender, how & flags::ASK, &watermark, &[], input)
                } else {
                    let next = Phase2a::new(until, decided_until, ballot.round());
                    let batch = self.batch(input);
                    self.encode(sender, 0, &next, &[&batch], input)
                }
            }
            Body::Heartbeat(body) => self.encode(proposer, how & Kind::Heartbeat.flags(), body, &[], input),
            Body::Watermark(body) => {
                let room = self.room(body.proposed_until.get(), input);
                let report = Report { ballot: body.ballot, room, delivered_until: body.decided_until };
                let sender = self.sender(Role::Learner, input);
                self.encode(sender, 0, &report, &[], input)
            }
            Body::Submit(body, _) => self.acknowledge(proposer, body.number() + 1, how, input),
            Body::Ack(ack, records) => {
                let number = records.first().map_or(0, |record| record.received_until.get());
                self.ballot = ack.ballot.get();
                self.submit(number + u64::from(how % 4), input)
            }
            Body::CatchUp(_, ranges) | Body::Fetch(_, ranges) => {
                let range = ranges[usize::from(how) % ranges.len()].range();
                let instance = range.first + u64::from(input.byte()) % range.len();
                let fetched = matches!(packet.body, Body::Fetch(..)) && how & 3 == 0;
                let ballot = self.ballot(input);
                let batch = self.batch(input);
                let value = Repair { instance: instance.into(), ballot: ballot.into() };
                self.encode(acceptor, if fetched { 0 } else { flags::DECIDED }, &value, &[&batch], input)
            }
            Body::Join(body) => {
                let helped = JoinAnswer {
                    joiner: body.life,
                    ballot: body.ballot,
                    life: acceptor.incarnation.into(),
                    former: if how & 1 == 0 { 0 } else { self.life(input) }.into(),
                    top: self.instance(input).into(),
                    ..JoinAnswer::new_zeroed()
                };
                let lives = self.lives(input);
                self.encode(acceptor, 0, &helped, &[lives.as_bytes()], input)
            }
            // Somebody else says the same.
            _ => {
                let mut bytes = bytes.clone();
                bytes[8..10].copy_from_slice(&acceptor.id.to_be_bytes());
                bytes[16..24].copy_from_slice(&acceptor.incarnation.to_be_bytes());
                make_right(&mut bytes);
                bytes
            }
        })
    }
}
