//! What makes the built-in state machine a typed service (invariant 22).
//!
//! Its shape describes nothing, so only the marks on validated commands keep a release from skipping one.
//! Some commands pass only the validators of a later release, and the door's mark lets all apply them
//! (invariant 32).

use super::failing::REFUSED;
use super::subject::{Release, hash};
use paxos_replica::service::{CommandOutcome, CommandRules, Translation};

/// The reply of a release that cannot decode a command.
pub const UNDECODABLE: &[u8] = b"undecodable";

/// Which typed releases can decode a command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Decoders {
    #[default]
    All,
    /// A plain client has sent garbage, for which no replica may stop.
    None,
    /// Those of this service that have this version.
    Since { service: usize, version: u32 },
    /// The same, but only a validator of the earlier ones refuses it.
    Limit { service: usize, version: u32 },
}

impl Decoders {
    /// The service whose caller has sent the command, unless all or no releases can decode it.
    pub fn service(self) -> Option<usize> {
        match self {
            Decoders::All | Decoders::None => None,
            Decoders::Since { service, .. } | Decoders::Limit { service, .. } => Some(service),
        }
    }

    pub fn include(self, release: Release) -> bool {
        match self {
            Decoders::All => true,
            Decoders::None => false,
            Decoders::Since { service, version } | Decoders::Limit { service, version } => {
                service == release.service && version <= release.highest
            }
        }
    }
}

/// By service, the length in the log of a command that is addressed to it. No other has such a
/// length.
pub const ADDRESSED: [usize; 2] = [16, 24];

pub struct OpaqueRules {
    pub service: usize,
    /// A release has one until its own shape is recorded.
    pub new_fields: Vec<String>,
}

impl CommandRules for OpaqueRules {
    fn admit<'a>(&self, command: &'a [u8]) -> Translation<'a> {
        Ok(command.into())
    }

    fn conform<'a>(&self, command: &'a [u8]) -> Translation<'a> {
        Ok(command.into())
    }

    fn needs_validation(&self) -> bool {
        true
    }

    fn find_loss(&self, _: &[u8]) -> Option<String> {
        None
    }

    fn outcome(&self, reply: &[u8]) -> CommandOutcome {
        match reply {
            UNDECODABLE => CommandOutcome::Undecodable,
            REFUSED => CommandOutcome::Rejected,
            _ => CommandOutcome::Applied,
        }
    }

    fn identify(&self, command: &[u8]) -> u64 {
        hash(command)
    }

    fn is_for_another_service(&self, command: &[u8]) -> bool {
        command.len() == ADDRESSED[1 - self.service]
    }

    fn new_fields(&self) -> &[String] {
        &self.new_fields
    }

    fn digest_scheme(&self) -> u64 {
        1
    }
}
