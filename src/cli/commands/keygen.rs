//! `paxos keygen`

use super::complain;
use super::error::CommandError;
use clap::Args;
use paxos_engine::keygen;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Args, Debug)]
pub struct KeygenArgs {
    /// File to create, readable only by its owner
    file: PathBuf,
    /// Id of the key, 0 to 255; by default 1, and with --append the lowest free id from 1 on
    #[arg(long)]
    id: Option<u8>,
    /// Add the key to an existing file; processes accept it there, but authenticate their own packets with
    /// the first key
    #[arg(long)]
    append: bool,
}

pub fn run(args: &KeygenArgs) -> Result<ExitCode, CommandError> {
    let KeygenArgs { ref file, id, append } = *args;
    let id = if append { keygen::append(file, id) } else { keygen::create(file, id) }?;
    complain(&format!("{}: added key {id}", file.display()));
    Ok(ExitCode::SUCCESS)
}
