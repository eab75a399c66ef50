//! The verdict of `paxos ready`.

use super::cluster::ClusterView;
use crate::protocol::Nanos;
use alloc::string::String;
use wire::Role;
use wire::status::state;

/// An acceptor is ready if it counts in every quorum, so that another one may be stopped. It may lag
/// behind the decisions: that delays no vote.
///
/// # Errors
/// Why it is not ready.
pub fn readiness(cluster: &ClusterView, id: u16, now: Nanos) -> Result<(), String> {
    let starts = cluster.live(Role::Acceptor, now).filter(|start| start.is_acceptor(id));
    let acceptor = starts.max_by_key(|start| start.last.at);
    let acceptor =
        acceptor.ok_or("it sends no status; check that it runs, with this configuration and key")?;
    if !acceptor.is(state::MEMBER) {
        Err("it is not a member yet, and waits for the other acceptors; its log says how many it needs"
            .into())
    } else if acceptor.is(state::FULL) {
        Err("it has no space for new values".into())
    } else if acceptor.is(state::BLIND) {
        Err("it has lost data and is still fetching it, which takes a running proposer".into())
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::scene::Scene;

    #[test]
    fn a_member_is_ready_unless_it_is_blind_or_full() {
        let mut scene = Scene::healthy();
        let mut of = |bits: u32| {
            scene.say(scene.key(Role::Acceptor, 1), |status| status.state = bits.into());
            readiness(&scene.cluster, 1, scene.now)
        };
        assert_eq!(of(state::MEMBER), Ok(()));
        assert!(of(state::MEMBER | state::BLIND).unwrap_err().contains("lost data"));
        assert!(of(state::MEMBER | state::FULL).unwrap_err().contains("no space"));
    }
}
