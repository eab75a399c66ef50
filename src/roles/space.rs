//! Compares `keep` and `cache` with the disk and the memory that an acceptor has.

use paxos_core::finding::Severity;
use paxos_core::limits::{KEPT_FOR_LEARNERS, SEGMENT};
use paxos_engine::conf::{Conf, size_text};
use paxos_engine::disk::files;
use paxos_engine::heap;
use std::path::Path;

/// Beside `keep`, a disk holds a segment that is partly trimmed, one that is partly written, and a
/// spare one.
const DISK_OVERHEAD: u64 = 3 * SEGMENT;

/// What does not fit this host, for an acceptor with this data directory or without one.
pub fn shortages(conf: &Conf, directory: Option<&Path>) -> Vec<(Severity, String)> {
    let memory = heap::most() as u64;
    let Some(directory) = directory else {
        return Vec::from_iter(keep_shortage(conf.keep, 0, memory, "in memory", true));
    };
    let place = format!("in {}", directory.display());
    let keep = files::capacity(directory)
        .and_then(|disk| keep_shortage(conf.keep, DISK_OVERHEAD, disk, &place, conf.has_line("keep")));
    let limit = heap::too_little(memory as usize).map(|text| (Severity::Problem, text));
    keep.into_iter().chain(limit.or_else(|| cache_shortage(conf.effective_cache(), memory))).collect()
}

/// `is_bound`: the acceptor trims any log to `keep`. Otherwise it does that only with the log of a service.
fn keep_shortage(
    keep: u64,
    overhead: u64,
    space: u64,
    place: &str,
    is_bound: bool,
) -> Option<(Severity, String)> {
    let needs = |times: u64| keep.saturating_mul(times).saturating_add(overhead);
    let (severity, needed, when) = match (needs(1), needs(KEPT_FOR_LEARNERS)) {
        _ if keep == u64::MAX => return None, // `all` asks for whatever there is
        (least, _) if least >= space => (Severity::Problem, least, ""),
        (_, most) if most > space => (Severity::Warning, most, " while a learner or replica lags"),
        _ => return None,
    };
    let (keep, needed, space) = (size_text(keep as usize), needed >> 20, space >> 20);
    let need = format!("an acceptor needs {needed}MiB {place}{when}, and can have {space}MiB");
    let text = match is_bound {
        true => format!("`keep`: with {keep} {need}; write a smaller `keep`, or give it more space"),
        false => format!(
            "`keep`: without that line the log of a service keeps {keep}, and any other log all its values. So {need}; \
             give it more space, or write a smaller `keep` if nobody needs the oldest values"
        ),
    };
    Some((severity, text))
}

fn cache_shortage(cache: usize, memory: u64) -> Option<(Severity, String)> {
    (cache as u64 >= memory).then(|| {
        let (cache, memory) = (size_text(cache), memory >> 20);
        let text =
            format!("`cache`: {cache} does not fit into {memory}MiB of memory; write a smaller `cache`");
        (Severity::Problem, text)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keep_must_fit_and_should_fit_four_times() {
        let severity =
            |keep, mib: u64| keep_shortage(keep, DISK_OVERHEAD, mib << 20, "", true).map(|found| found.0);
        assert_eq!(severity(1 << 30, 1100), Some(Severity::Problem));
        assert_eq!(severity(1 << 30, 4096), Some(Severity::Warning));
        assert_eq!((severity(1 << 30, 4300), severity(u64::MAX, 400)), (None, None));
    }

    #[test]
    fn the_cache_must_leave_some_memory() {
        assert!(
            cache_shortage(256 << 20, 256 << 20).is_some() && cache_shortage(256 << 20, 1 << 30).is_none()
        );
    }
}
