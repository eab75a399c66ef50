//! `paxos proposer`

use super::error::CommandError;
use super::load;
use super::roles::{self, RoleArgs};
use paxos_engine::reactor::{NextTurn, Reactor, ReactorOwner};
use std::process::ExitCode;
use wire::Role;

pub fn run(args: &RoleArgs) -> Result<ExitCode, CommandError> {
    let conf = load(&args.conf)?;
    let mut reactor = Reactor::open(args.id, ReactorOwner::Program)?;
    reactor.start_proposer(&conf)?;
    roles::exit_code(roles::run(args, Role::Proposer, &mut reactor, |_, _| NextTurn::Whenever)?)
}
