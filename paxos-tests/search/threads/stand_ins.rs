//! The parts of the library that no scenario needs. The state machine has no types, snapshots or peers.

use paxos_engine::reactor::Conf;

#[derive(Clone)]
pub struct Config(pub Conf);

pub mod typed {
    use paxos_replica::RequestId;
    use paxos_replica::calls::Command;
    use paxos_replica::service::CommandRules;
    use std::borrow::Cow;

    pub const MALFORMED: &[u8] = b"malformed";

    pub enum Codec {}
    pub struct Judgement(Shape);
    pub enum Shape {}
    pub type Recorded<'a> = &'a Shape;

    pub fn adopt<M: ?Sized>(
        _: &mut M,
        _: Option<&[u8]>,
        _: u32,
    ) -> Result<Option<Box<dyn CommandRules>>, String> {
        Ok(None)
    }

    pub fn failed_reply(_: &(dyn std::any::Any + Send)) -> Option<Box<[u8]>> {
        None
    }

    impl Codec {
        pub fn json_of(command: &[u8]) -> Cow<'_, [u8]> {
            command.into()
        }
    }

    impl Judgement {
        pub fn command(&self, _: Option<RequestId>, _: &[u8]) -> Command<'_> {
            match self.0 {}
        }
    }

    impl Shape {
        pub fn is_exact(&self) -> bool {
            match *self {}
        }

        pub fn judge(&self, _: &[u8]) -> Judgement {
            match *self {}
        }

        pub fn judge_members(&self, _: &[u8]) -> Judgement {
            match *self {}
        }

        pub fn text(&self) -> &str {
            match *self {}
        }

        pub fn types_hash(&self) -> u64 {
            match *self {}
        }
    }
}

pub mod transfer {
    pub type Download = paxos_replica::snapshot::SnapshotHead;
    pub type SharedSecrets = std::sync::Arc<()>;
}

pub mod answer_file {
    use paxos_replica::calls::AnswerMark;

    pub struct AnswerFile;

    impl AnswerFile {
        pub fn open(_: impl Sized) -> std::io::Result<Box<AnswerMark>> {
            Ok(Box::default())
        }
    }
}

pub mod event_directory {
    use paxos_replica::events::EventStorage;
    use std::io;

    #[derive(Clone)]
    pub struct EventDirectory;

    impl EventDirectory {
        pub fn of_replica(_: impl Sized) -> io::Result<EventDirectory> {
            Ok(EventDirectory)
        }

        pub fn sync(&self, _: &[String]) {}
    }

    impl EventStorage for EventDirectory {
        fn list(&self) -> io::Result<Vec<(String, u64)>> {
            Ok(Vec::new())
        }

        fn write(&self, _: &str, _: &[u8]) -> io::Result<()> {
            unreachable!("there is no event")
        }

        fn read_exact(&self, _: &str, _: u64, _: &mut [u8]) -> io::Result<()> {
            unreachable!("there is no event")
        }

        fn rename(&self, _: &str, _: &str) -> io::Result<()> {
            unreachable!("there is no event")
        }

        fn remove(&self, _: &str) -> io::Result<()> {
            unreachable!("there is no event")
        }

        fn room(&self) -> io::Result<u64> {
            Ok(u64::MAX)
        }
    }
}

pub mod peers {
    use super::transfer::{Download, SharedSecrets};
    use crate::embed::Failure;
    use std::collections::BTreeMap;
    use std::net::{SocketAddr, TcpStream};

    #[derive(Default)]
    pub struct Peers {
        pub secrets: SharedSecrets,
        pub connection: Option<TcpStream>,
        pub refusals: BTreeMap<SocketAddr, String>,
    }

    impl Peers {
        pub fn new(_: impl Sized, _: impl Sized, _: impl Sized) -> Result<Peers, Failure> {
            Ok(Peers::default())
        }

        pub fn serve(&mut self, _: impl Sized) -> Result<(), Failure> {
            Ok(())
        }

        pub fn fetch(&mut self, _: SocketAddr, _: impl Sized) -> Result<(), Failure> {
            unreachable!("there is no peer")
        }

        pub fn restore(&mut self, _: Download, _: impl Sized) -> Result<(), Failure> {
            unreachable!("there is no peer")
        }

        pub fn finish(&mut self, _: &std::io::Result<()>) {
            unreachable!("there is no peer")
        }
    }
}

pub mod saver {
    use crate::embed::{ComparisonJob, Failure, Snapshot};
    use paxos_core::protocol::safety::value_list::Position;
    use paxos_replica::service::PendingHead;
    use paxos_replica::store::{Displaced, StoredState};
    use std::path::{Path, PathBuf};

    #[derive(Default)]
    pub struct Saver {
        pub path: PathBuf,
        pub damage: Vec<String>,
        pub last_batch: Option<(Position, u64)>,
    }

    impl Saver {
        pub fn open(_: &Path, _: impl Sized, _: impl Sized) -> Result<(Saver, StoredState), Failure> {
            Ok(Default::default())
        }

        pub fn reload<M>(&self, _: &mut M) -> Result<StoredState, Failure> {
            unreachable!("there is no snapshot")
        }

        pub fn load_older(&self, _: impl Sized) -> Option<Position> {
            None
        }

        pub fn write(&self, _: PendingHead, _: Displaced, _: Snapshot) {
            unreachable!("there is no snapshot")
        }

        pub fn promote(&self) {
            unreachable!("there is no snapshot")
        }

        pub fn offer_early<Asker>(&self, _: PendingHead, _: Asker) {
            unreachable!("there is no snapshot")
        }

        pub fn store_checksum(&self, _: Position, _: u64) {}

        pub fn digest(&self, _: ComparisonJob) {
            unreachable!("there is no digest")
        }

        pub fn set_aside(&self, _: PendingHead, _: Option<Snapshot>) {
            unreachable!("there is no digest")
        }
    }
}
