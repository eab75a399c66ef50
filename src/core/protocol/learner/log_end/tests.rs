use super::*;
use crate::protocol::tests::setup;
use wire::Role;
use zerocopy::FromZeros;

#[test]
fn an_acceptor_on_an_old_copy_of_its_disk_does_not_shorten_the_log() {
    let mut end = LogEnd { fresh_from: Some(0), ..LogEnd::new(&setup(Role::Learner, 1, 9)) };
    let mut hears = |id, top: u64, known: [u64; 3]| {
        let (ballot, life) = (Ballot::new(1, 1, 1).into(), known[usize::from(id) - 1].into());
        let body = JoinAnswer { ballot, life, top: top.into(), ..JoinAnswer::new_zeroed() };
        end.hears_acceptor(
            0,
            (ProcessId { role: Role::Acceptor, id, incarnation: 1 }, 0),
            &body,
            &known.map(U64::new),
        )
    };
    assert_eq!(hears(3, 35, [1, 1, 1]), Some(u64::MAX));
    assert_eq!(hears(2, 79, [1, 1, 2]), Some(u64::MAX));
    assert_eq!(hears(1, 81, [1, 1, 2]), Some(81));
}
