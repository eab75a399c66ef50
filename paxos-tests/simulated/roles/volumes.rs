//! Volumes that come late, move, or return as old copies (invariant 34).

use crate::run;

/// The volumes have 100 values that the copies under their mount points lack.
fn moved() -> String {
    format!(
        "3 durable acceptors; 2 proposers; 1 learner; client 1 submits 100 values; expect all delivered within 5s; \
         {}client 2 submits 100 values; expect all delivered within 20s; wait 1s; crash acceptors",
        restart_all("on a new volume")
    )
}

fn restart_all(how: &str) -> String {
    [1, 2, 3].map(|id| format!("restart acceptor {id} {how}; ")).concat()
}

#[test]
fn acceptors_wait_for_their_volumes_although_old_copies_lie_under_the_mount_points() {
    run(&format!(
        "{}; {}client 3 submits 100 values; wait 10s; expect 200 delivered within 1ms; {}expect all delivered within 20s",
        moved(),
        restart_all("before its volume is mounted"),
        restart_all("with the same disk")
    ));
}

#[test]
fn an_old_copy_of_a_volume_counts_once_the_others_have_confirmed_it() {
    run(&format!(
        "{}; restart acceptor 1 with an old copy of its volume; restart acceptor 2; client 3 submits 100 values; \
         wait 10s; expect 200 delivered within 1ms; restart acceptor 3; expect acceptors whole within 30s; \
         crash acceptor 3; restart acceptor 1; client 4 submits 100 values; expect all delivered within 20s",
        moved()
    ));
}
