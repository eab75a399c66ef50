//! `ballast CONF ID DIR MIB [stay]`: a replica for `run_backup_size.sh`.
//!
//! It counts commands, and pads its snapshots to MIB mebibytes. The padding is never in memory, so
//! whatever the process takes is the library's. It prints the count once it is up to date.

use paxos::{Config, Replica, Snapshot, StateMachine, Value};
use std::error::Error;
use std::io::{self, Read};
use std::time::Duration;

struct Ballast {
    count: u64,
    padding: u64,
}

impl StateMachine for Ballast {
    fn apply(&mut self, _: &Value<'_>, _: &mut Vec<u8>) {
        self.count += 1;
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let mut state = io::Cursor::new(self.count.to_be_bytes()).chain(io::repeat(1).take(self.padding));
        Some(Box::new(move |to| io::copy(&mut state, to).map(drop)))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let mut count = [0; 8];
        from.read_exact(&mut count)?;
        self.count = u64::from_be_bytes(count);
        assert_eq!(io::copy(from, &mut io::sink())?, self.padding);
        Ok(())
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [conf, id, directory, mib, stays @ ..] = &arguments[..] else {
        return Err("usage: ballast CONF ID DIR MIB [stay]".into());
    };
    let machine = Ballast { count: 0, padding: mib.parse::<u64>()? << 20 };
    let replica = Replica::open(&Config::load(conf)?, id.parse()?, directory, machine)?;
    println!("{}", replica.read(Duration::from_secs(600), |state| state.count)?);
    if !stays.is_empty() {
        std::thread::sleep(Duration::MAX);
    }
    Ok(())
}
