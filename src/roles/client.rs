//! `paxos client`: stdin goes in, and the user hears how it goes.

mod acked;
mod display;
mod resume;
mod values;

use super::error::CommandError;
use super::load;
use super::roles::{self, GuestId, RoleArgs};
use acked::AckedFile;
use clap::Args;
use display::Display;
use paxos_core::node::HostedRole;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::{Nanos, Stop};
use paxos_engine::reactor::{End, NextTurn, Reactor, ReactorOwner};
use paxos_engine::stdio::widen_pipe;
use paxos_engine::text::counted;
use resume::DecidedLookup;
use std::path::PathBuf;
use std::process::ExitCode;
use values::StdinValues;
use wire::{MIGRATION, Role};

#[derive(Args, Debug)]
pub struct ClientArgs {
    #[command(flatten)]
    pub(crate) role: RoleArgs<GuestId>,
    /// Submit at most this many values per second; overrides `rate` in the configuration
    #[arg(long, value_name = "VALUES_PER_S", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Append the number of decided values to a file, one line whenever it grows
    ///
    /// With a last line of N, the first N lines of stdin are decided, even after a crash of the
    /// client. Lines that the client refuses as too long do not count. If the file is not empty, the
    /// client first appends a 0.
    #[arg(long, value_name = "FILE")]
    acked: Option<PathBuf>,
    /// Skip the lines of stdin that the log already holds from earlier runs of this client
    ///
    /// Restart a client that was killed in the middle of a file with the same file, and each line enters the
    /// order exactly once. Use this option for every run of this id. The exit status is 65 if the input does
    /// not begin with the decided lines, and 66 if the cluster cannot tell.
    #[arg(long)]
    resume: bool,
    /// With --resume, skip lines even if the cluster has kept nothing to compare them with
    #[arg(long, requires = "resume")]
    trust_input: bool,
}

pub fn run(args: &ClientArgs) -> Result<ExitCode, CommandError> {
    // This comes first, so that a run that fails to start does not leave an earlier run's count.
    let acked = args.acked.as_deref().map(AckedFile::open).transpose()?;
    let GuestId { number: id, is_auto } = args.role.id;
    if is_auto && args.resume {
        return Err(
            "--resume finds the earlier runs by their id, so it cannot use `auto`; give this client a number"
                .to_string()
                .into(),
        );
    }
    if id == MIGRATION {
        return Err("65535 belongs to `paxos migrate`: give this client another id".to_string().into());
    }
    let conf = load(&args.role.conf)?;
    let mut reactor = Reactor::open(id, ReactorOwner::Program)?;
    let make = if is_auto { Client::auto } else { Client::new };
    reactor.add(&conf, Role::Client, |setup| HostedRole::Client(Box::new(make(setup))))?;
    widen_pipe(std::io::stdin());
    let mut driver = ClientDriver {
        values: StdinValues::open(
            args.rate.or(conf.rate),
            args.resume.then(|| DecidedLookup::new(&conf, id, args.trust_input)),
            &reactor,
        ),
        display: Display::new(conf.group(Role::Proposer)),
        acked,
    };
    let end = roles::run(&args.role, Role::Client, &mut reactor, |now, reactor| {
        driver.turn(now, reactor.client_mut().expect("it runs until the command ends"))
    });
    let Some(HostedRole::Client(client)) = reactor.guest() else { unreachable!("the node has a client") };
    driver.display.clear();
    if let Some(acked) = &mut driver.acked {
        let decided = driver.values.decided(client);
        acked.finish(decided, |time| reactor.pause(time))?;
    }
    let decided = counted(client.progress().decided, "value", "values");
    let end = end.map_err(|error| format!("{}; {decided} decided", error.sentence))?;
    exit_code(end, driver.values, client)
}

/// Feeds the client, and reports on it, once per turn of the reactor.
struct ClientDriver {
    values: StdinValues,
    display: Display,
    acked: Option<AckedFile>,
}

impl ClientDriver {
    fn turn(&mut self, now: Nanos, client: &mut Client) -> NextTurn {
        self.values.feed(client, |message| self.display.say(message));
        self.display.update(now, client, self.values.undecided(client));
        if self.values.refusal.is_some() {
            return NextTurn::End;
        }
        let decided = self.values.decided(client);
        match self.acked.as_mut().map_or(NextTurn::Whenever, |acked| acked.update(now, decided)) {
            NextTurn::Whenever => NextTurn::Until(now + display::PERIOD),
            step => step,
        }
    }
}

/// Only a client that got every line of stdin decided succeeds.
fn exit_code(end: End, values: StdinValues, client: &Client) -> Result<ExitCode, CommandError> {
    let decided = counted(client.progress().decided, "value", "values");
    let undecided = values.undecided(client);
    if let Some(error) = &values.error {
        return Err(format!("stdin: {error}; {decided} read before it are decided").into());
    }
    if let Some(refusal) = values.refusal {
        return Err(refusal);
    }
    match end {
        End::Role(Stop::Done) if values.refused == 0 => Ok(ExitCode::SUCCESS),
        End::Role(Stop::Done) => {
            Err(format!("{decided} decided, {} refused", counted(values.refused, "line", "lines")).into())
        }
        End::Role(stop) => {
            Err(CommandError::stopped(stop, format!("{stop}; {decided} decided, {undecided} not")))
        }
        _ => {
            let unread = if values.ended { "" } else { "; stdin was not read to its end" };
            Err(format!("interrupted: {decided} decided, {undecided} not{unread}").into())
        }
    }
}
