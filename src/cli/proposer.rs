//! `paxos proposer`

use super::error::CommandError;
use super::load;
use super::roles::{self, RoleArgs};
use crate::engine::reactor::{NextTurn, Reactor, ReactorOwner};
use crate::protocol::proposer::Proposer;
use std::process::ExitCode;
use wire::Role;

pub fn run(args: &RoleArgs) -> Result<ExitCode, CommandError> {
    let (mut reactor, setup) =
        Reactor::open(Role::Proposer, args.id, &load(&args.conf)?, None, ReactorOwner::Program)?;
    roles::exit_code(roles::run(args, &mut reactor, &mut Proposer::new(setup), |_, _| NextTurn::Whenever)?)
}
