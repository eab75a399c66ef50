//! What is sealed is opened by who has the key, and by nobody else; golden bytes of both modes.

use super::*;
use crate::packet::tests::examples;
use crate::{Hello, PACKET_MAX, Submit};

const LAYOUT: Layout = Layout { packet: 1472, cluster: 0xC1C2_C3C4, trailer: TRAILER_LEN };
const ME: ProcessId = ProcessId { role: Role::Client, id: 1, incarnation: 0x1112_1314_1516_1718 };
const TO: Destination = Destination::group(Role::Proposer);

fn key(id: u8) -> Key {
    Key::new(id, core::array::from_fn(|at| at as u8))
}

fn sealed(key: &Key, encrypts: bool, sequence: u64, value: &[u8]) -> Vec<u8> {
    let mut buffer = vec![0; PACKET_MAX];
    let stamp = Stamp { sequence, log: 0x3132_3334, flags: 0 };
    let sealer = Sealer::new(key, LAYOUT.cluster, ME, encrypts);
    let length = sealer.seal(&mut buffer, LAYOUT, ME, stamp, TO, &Submit::new(9, 12), &[value]);
    buffer.truncate(length);
    buffer
}

fn opened(bytes: &[u8], key: &Key) -> Result<String, Refusal> {
    let mut bytes = bytes.to_vec();
    let seal = Seal::of(&bytes)?;
    Subkey::new(key, seal.cluster, seal.sender).open(&seal, &mut bytes).map(|packet| packet.to_string())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn who_has_the_key_reads_what_was_sealed() {
    for encrypts in [false, true] {
        for value in [&b"value\n"[..], b"x", &[b'x'; 1000]] {
            let mut bytes = sealed(&key(7), encrypts, 5, value);
            let seal = Seal::of(&bytes).unwrap();
            let expected = Seal {
                key: 7,
                to: TO,
                cluster: LAYOUT.cluster,
                sender: ME,
                sequence: 5,
                encrypted: encrypts,
            };
            assert_eq!(seal, expected);
            let packet = Subkey::new(&key(7), LAYOUT.cluster, ME).open(&seal, &mut bytes).unwrap();
            let crate::Body::Submit(body, piece) = packet.body else { panic!("{packet}") };
            assert_eq!((body.number(), piece), (12, value));
        }
    }
}

#[test]
fn a_packet_sealed_where_its_tail_stands_is_the_same() {
    for encrypts in [false, true] {
        let expected = sealed(&key(7), encrypts, 5, b"value\n");
        let mut packet = vec![0xAA; expected.len()];
        packet[HEADER_LEN + 16..][..6].copy_from_slice(b"value\n");
        let stamp = Stamp { sequence: 5, log: 0x3132_3334, flags: 0 };
        let sealer = Sealer::new(&key(7), LAYOUT.cluster, ME, encrypts);
        sealer.seal_in_place(&mut packet, LAYOUT, ME, stamp, TO, &Submit::new(9, 12));
        assert_eq!(packet, expected);
    }
}

/// The format is not an accident: these bytes are what this version means.
#[test]
fn the_bytes_are_those_that_they_always_were() {
    let header = "0d02004e010000010000000000051112131415161718c1c2c3c4313233340000000200000700";
    let plain = hex(&sealed(&key(7), false, 5, b"value\n"));
    let encrypted = hex(&sealed(&key(7), true, 5, b"value\n"));
    let proof = "2f0a5565f9e9ff63fe2481048461ea8b";
    assert_eq!(plain, format!("5053{header}000000000000000900000000000c000076616c75650a{proof}"));
    assert_eq!(
        encrypted,
        format!("5045{header}0c712ccfa2753c67c518a33e5061d04e67cf5b7ad669132054c9366fb407576528ed22f6014a")
    );
}

#[test]
fn no_bit_can_be_changed() {
    for encrypts in [false, true] {
        let bytes = sealed(&key(7), encrypts, 5, b"value\n");
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let told = opened(&damaged, &key(7));
            assert!(told.is_err(), "bit {bit}: {told:?}");
        }
        for length in 0..bytes.len() {
            assert!(opened(&bytes[..length], &key(7)).is_err());
        }
    }
}

#[test]
fn each_of_what_a_subkey_is_made_of_matters() {
    let bytes = sealed(&key(7), false, 5, b"value\n");
    let seal = Seal::of(&bytes).unwrap();
    let open = |key: &Key, cluster, sender| {
        Subkey::new(key, cluster, sender).open(&seal, &mut bytes.clone()).map(|_| ())
    };
    let forged = Err(Refusal::Forged { key: 7 });
    assert_eq!(open(&key(7), LAYOUT.cluster, ME), Ok(()));
    assert_eq!(open(&Key::new(7, [3; 32]), LAYOUT.cluster, ME), forged);
    assert_eq!(open(&key(7), LAYOUT.cluster + 1, ME), forged);
    assert_eq!(open(&key(7), LAYOUT.cluster, ProcessId { role: Role::Learner, ..ME }), forged);
    assert_eq!(open(&key(7), LAYOUT.cluster, ProcessId { id: 2, ..ME }), forged);
    assert_eq!(open(&key(7), LAYOUT.cluster, ProcessId { incarnation: 1, ..ME }), forged);
    // What was once encrypted cannot be passed off as readable, nor the other way round.
    for encrypts in [false, true] {
        let mut bytes = sealed(&key(7), encrypts, 5, b"value\n");
        bytes[..2].copy_from_slice(if encrypts { &MAGIC_SEALED } else { &MAGIC_ENCRYPTED });
        assert_eq!(opened(&bytes, &key(7)), Err(Refusal::Forged { key: 7 }));
    }
}

#[test]
fn two_packets_of_one_text_are_encrypted_differently() {
    let [one, two] = [5, 6].map(|sequence| sealed(&key(7), true, sequence, b"value\n"));
    assert_ne!(one[HEADER_LEN..], two[HEADER_LEN..]);
}

#[test]
fn who_lacks_the_key_says_which_and_who_has_one_wants_it_used() {
    let bytes = sealed(&key(7), false, 5, b"value\n");
    assert_eq!(Packet::parse(&bytes).map(|_| ()), Err(Refusal::Sealed { key: 7 }));
    let told = Refusal::Sealed { key: 7 }.to_string();
    assert_eq!(told, "sealed with key 7, which is not at hand");
    for plain in examples() {
        assert_eq!(Seal::of(&plain), Err(Refusal::Unsealed));
    }
}

#[test]
fn an_onlooker_sees_of_a_sealed_datagram_what_was_sealed() {
    let mut plain = vec![0; PACKET_MAX];
    let layout = Layout { trailer: 0, ..LAYOUT };
    let stamp = Stamp { sequence: 5, log: 0x3132_3334, flags: 0 };
    let length = crate::encode(&mut plain, layout, ME, stamp, &Submit::new(9, 12), &[b"value\n"]);
    plain.truncate(length);
    let strange = sealed(&Key::new(9, [4; 32]), true, 5, b"value\n");
    let mut damaged = sealed(&key(7), true, 5, b"value\n");
    damaged[50] ^= 1;
    let pieces =
        [sealed(&key(7), true, 5, b"value\n"), sealed(&key(7), false, 5, b"value\n"), strange, damaged];
    let keys = Keys::parse(&key(7).line()).unwrap();
    let mut to = Vec::new();
    Opener::new(keys).unseal(&pieces.concat(), &mut to);
    let expected = [&plain, &plain, &pieces[2], &pieces[3]].map(|piece| piece.as_slice()).concat();
    assert_eq!(to, expected);
}

#[test]
fn a_cut_packet_is_decrypted_only_with_a_key_that_has_opened_a_whole_one() {
    let value = [&[b'x'; 200][..], b"\n"].concat();
    let [clear, encrypted] = [false, true].map(|encrypts| sealed(&key(7), encrypts, 5, &value));
    let decrypted = |opener: &Opener, length: usize| {
        let mut cut = encrypted[..length].to_vec();
        opener.decrypt_cut(&mut cut);
        cut
    };
    let [mut right, mut wrong] = [key(7), Key::new(7, core::array::from_fn(|at| 7 * at as u8))]
        .map(|key| Opener::new(Keys::parse(&key.line()).unwrap()));
    assert_eq!(decrypted(&right, 68), encrypted[..68]);
    assert!(right.open(&mut encrypted.clone()).is_ok() && wrong.open(&mut encrypted.clone()).is_err());
    for length in HEADER_LEN..encrypted.len() {
        let end = length.min(clear.len() - TRAILER_LEN);
        assert_eq!(decrypted(&right, length)[..end], clear[..end]);
        assert_eq!(decrypted(&wrong, length), encrypted[..length]);
    }
    assert_eq!(decrypted(&right, encrypted.len()), encrypted, "a whole packet needs its proof");
}

#[test]
#[should_panic(expected = "a number that was used before")]
fn numbers_that_wrap_are_not_sealed() {
    sealed(&key(7), false, SEQUENCE_MAX, b"value\n");
}

#[test]
fn a_hello_is_as_short_as_it_may_be() {
    let mut buffer = [0; PACKET_MAX];
    let sealer = Sealer::new(&key(7), LAYOUT.cluster, ME, true);
    let hello = Hello { answered: 0.into() };
    let length = sealer.seal(&mut buffer, LAYOUT, ME, Stamp::default(), TO, &hello, &[]);
    assert_eq!(length, HEADER_LEN + size_of::<Hello>() + TRAILER_LEN);
    assert!(sealer.read(&mut buffer[..length]).is_ok());
}
