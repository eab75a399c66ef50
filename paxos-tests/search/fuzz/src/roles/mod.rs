//! Any packets, timers and turns into a role.
//!
//! The bytes are a script. The first says how many packet kinds the script knows, so that a new kind
//! does not change its meaning. The second says which role, in which cluster; then follow steps: turns,
//! sleeps, packets. A packet is an answer to what the role said (so that a proposer comes to lead),
//! or made of fields that the bytes choose, or one of these with damage; its tag is right, for a
//! liar can make it so. Nobody can tell a lie that fits from the truth, so what a role *believes*
//! is not judged here. But it must not panic, must say nothing that others would refuse, must keep
//! what it promises about itself, and must do the same when it is told the same.

mod liar;
mod rig;

use super::input::Input;
use liar::Liar;
use rig::Rig;
use wire::Kind;

/// Bytes of a script that are read: two or three thousand steps.
const SCRIPT_MAX: usize = 8192;

/// A role that is told anything with right tags lives, or stops in an orderly way.
pub fn roles(bytes: &[u8]) {
    let bytes = &bytes[..bytes.len().min(SCRIPT_MAX)];
    let told = run(bytes);
    assert_eq!(told, run(bytes), "another output when the same came again");
}

/// What the role said, as a hash.
fn run(bytes: &[u8]) -> u64 {
    let mut input = Input::new(bytes);
    let kinds = &Kind::ALL[..usize::from(input.byte()).clamp(1, Kind::ALL.len())];
    let mut rig = Rig::new(&mut input);
    let mut liar = Liar::new(rig.setup(), kinds);
    while !input.is_empty() && !rig.stopped() {
        step(&mut rig, &mut liar, &mut input);
    }
    // What the last packets led to.
    for _ in 0..3 {
        rig.turn(&mut liar);
        rig.sleep_till_timer();
    }
    rig.turn(&mut liar);
    rig.told()
}

fn step(rig: &mut Rig, liar: &mut Liar, input: &mut Input<'_>) {
    let op = input.byte();
    let packets = match op % 16 {
        0 => {
            rig.sleep(u64::from(op >> 4) << 10);
            return rig.turn(liar);
        }
        1 => {
            rig.sleep_till_timer();
            return rig.turn(liar);
        }
        2 => {
            rig.sleep(1 << (input.byte() % 40));
            return rig.turn(liar);
        }
        3 => return rig.receive_space(input.byte()),
        4 => {
            let choice = input.byte();
            rig.feed(choice, liar);
            return rig.flood(choice, liar);
        }
        5..=10 => Vec::from_iter(liar.answer(input)),
        11..=14 => liar.make(input),
        _ => vec![liar.raw(input)],
    };
    for (index, packet) in packets.into_iter().enumerate() {
        let is_damaged = index == 0 && matches!(op % 16, 10 | 14);
        let packet = if is_damaged { liar.damage(packet, input) } else { packet };
        rig.hear(&packet, liar);
    }
}

#[test]
fn the_liar_makes_a_valid_packet_of_every_kind() {
    let mut liar = Liar::new(Rig::new(&mut Input::new(&[])).setup(), &Kind::ALL);
    let mut random = paxos_core::protocol::random::Random::new(1);
    for (index, kind) in Kind::ALL.into_iter().enumerate() {
        assert_eq!(kind as usize, index + 1, "stored scripts need new kinds to come last");
        let mut packets = (0..200).flat_map(|_| {
            let script: Vec<u8> =
                [index as u8].into_iter().chain((0..99).map(|_| (random.draw() >> 8) as u8)).collect();
            liar.make(&mut Input::new(&script))
        });
        assert!(
            packets.any(|bytes| wire::Packet::parse(&bytes).is_ok_and(|made| made.kind == kind)),
            "{kind:?}"
        );
    }
}
