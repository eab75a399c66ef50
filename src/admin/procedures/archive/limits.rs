//! The limits of an archive. Its directory remembers them, so that a start without options deletes
//! nothing that the former run has kept.

use super::Catalog;
use alloc::format;
use alloc::string::String;

const DAY: u64 = 86_400_000;
const DEFAULT_AGE: u64 = 7 * DAY;

/// Neither limit ever takes the newest state of a service, or the log after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// The archive reaches this many milliseconds back.
    pub age: u64,
    pub bytes: u64,
    /// The log below this instance has given way to `bytes`, so the archiver does not fetch it again.
    pub log_from: u64,
}

impl Retention {
    /// The name of the file that holds them.
    pub const FILE: &str = "limits";
    pub const DEFAULT: Retention = Retention { age: DEFAULT_AGE, bytes: u64::MAX, log_from: 0 };

    /// The limits of an archive without that file, as release 0.5 wrote it. If the default would
    /// have deleted a backup that is still there, the archive keeps reaching as far back as it does.
    pub fn presumed(catalog: &Catalog) -> Retention {
        let latest = catalog.files.iter().map(|file| file.time).max().unwrap_or_default();
        match catalog.fulls()[..] {
            [oldest, next, ..] if latest.since(next.time) > DEFAULT_AGE + DAY / 24 => {
                let days = latest.since(oldest.time.min(next.time)).div_ceil(DAY);
                Retention { age: days.saturating_mul(DAY), ..Retention::DEFAULT }
            }
            _ => Retention::DEFAULT,
        }
    }

    /// The same with the limits that the operator has given.
    #[must_use]
    pub fn with(self, age: Option<u64>, bytes: Option<u64>) -> Retention {
        let bytes = bytes.unwrap_or(self.bytes);
        let log_from = if bytes > self.bytes { 0 } else { self.log_from };
        Retention { age: age.unwrap_or(self.age), bytes, log_from }
    }

    pub fn parse(text: &str) -> Option<Retention> {
        let mut numbers = text.lines().map(|line| line.split_once(' ')?.1.parse().ok());
        let retention =
            Retention { age: numbers.next()??, bytes: numbers.next()??, log_from: numbers.next()?? };
        text.starts_with(&retention.text()).then_some(retention)
    }

    pub(super) fn text(self) -> String {
        let Retention { age, bytes, log_from } = self;
        let limits = format!("keep-for-ms {age}\nkeep-size-bytes {bytes}\nlog-from {log_from}\n");
        format!("{limits}checksum {:016x}\n", wire::checksum(0, limits.as_bytes()))
    }
}
