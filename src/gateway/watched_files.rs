//! Notices that the tokens or the certificate have changed. Kubernetes and most tools that renew
//! certificates only replace files, and send no signal.

use crate::StartError;
use crate::limits::{FILE_CHECK, FILE_WARNING};
use paxos_broadcast::internal::program_log as log;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Instant;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// Files that are loaded together.
pub struct WatchedFiles {
    paths: Vec<PathBuf>,
    /// As they were at the last check, and when they were last loaded.
    seen: Vec<Option<FileVersion>>,
    loaded: Vec<Option<FileVersion>>,
    /// When the log last said that these versions are broken.
    warned_at: Option<Instant>,
}

/// The time of the last change covers the contents and the permissions. The inode covers a symbolic
/// link that leads elsewhere now, which is how Kubernetes renews a Secret.
#[derive(Clone, Copy, PartialEq)]
struct FileVersion {
    inode: (u64, u64),
    changed: (i64, i64),
    length: u64,
}

impl WatchedFiles {
    /// Call this before the first load, so that no change is missed. Returns `None` unless all are
    /// regular files, because a pipe can be read only once.
    pub fn new(paths: &[&Path]) -> Option<WatchedFiles> {
        let paths: Vec<PathBuf> = paths.iter().map(|path| path.to_path_buf()).collect();
        let seen = versions(&paths);
        let are_files = seen.iter().all(Option::is_some);
        are_files.then(|| WatchedFiles { paths, loaded: seen.clone(), seen, warned_at: None })
    }

    /// Calls `load` after each change, until the runtime ends.
    pub async fn watch(self, load: impl Fn() -> Result<(), StartError> + Send + 'static) {
        let mut state = Ok((self, load));
        while let Ok((mut files, load)) = state {
            sleep(FILE_CHECK).await;
            // A slow file system must not hold up the requests.
            state = spawn_blocking(move || {
                files.check(&load);
                (files, load)
            })
            .await;
        }
    }

    fn check(&mut self, load: impl FnOnce() -> Result<(), StartError>) {
        let found = versions(&self.paths);
        if found != self.seen {
            // Wait until they are at rest. A file may be half written, or a key may still lack its
            // certificate.
            (self.seen, self.warned_at) = (found, None);
        } else if found != self.loaded {
            match load() {
                Ok(()) => {
                    self.loaded = found;
                    log::info!(target: "paxos", "the gateway has reloaded {}", self.paths[0].display());
                }
                Err(error) if self.warned_at.is_none_or(|at| at.elapsed() >= FILE_WARNING) => {
                    self.warned_at = Some(Instant::now());
                    log::warn!(target: "paxos", "{error}; the gateway keeps using what it had read before");
                }
                Err(_) => {}
            }
        }
    }
}

fn versions(paths: &[PathBuf]) -> Vec<Option<FileVersion>> {
    let version = |path: &PathBuf| {
        let file = path.metadata().ok().filter(|file| file.is_file())?;
        let (inode, changed) = ((file.dev(), file.ino()), (file.ctime(), file.ctime_nsec()));
        Some(FileVersion { inode, changed, length: file.len() })
    };
    paths.iter().map(version).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;

    /// Whether a check tries to load the files, which has this outcome.
    fn loads(files: &mut WatchedFiles, succeeds: bool) -> bool {
        let mut has_tried = false;
        files.check(|| {
            has_tried = true;
            if succeeds { Ok(()) } else { Err(StartError::Configuration("it is broken".into())) }
        });
        has_tried
    }

    #[test]
    fn files_are_loaded_once_all_are_at_rest() {
        let directory = tempfile::tempdir().unwrap();
        let [certificate, key] = ["tls.crt", "tls.key"].map(|name| directory.path().join(name));
        [&certificate, &key].into_iter().for_each(|path| fs::write(path, "old").unwrap());
        let mut files = WatchedFiles::new(&[&certificate, &key]).unwrap();
        assert!(!loads(&mut files, true));
        for path in [&key, &certificate] {
            fs::write(path, "renewed").unwrap();
            assert!(!loads(&mut files, true));
        }
        assert_eq!([loads(&mut files, true), loads(&mut files, true)], [true, false]);
    }

    #[test]
    fn a_switched_link_is_a_change_and_a_failed_load_is_repeated() {
        let directory = tempfile::tempdir().unwrap();
        let [link, old, new] = ["tokens", "old", "new"].map(|name| directory.path().join(name));
        [&old, &new].into_iter().for_each(|path| fs::write(path, "same").unwrap());
        symlink(&old, &link).unwrap();
        let mut files = WatchedFiles::new(&[&link]).unwrap();
        fs::remove_file(&link).unwrap();
        symlink(&new, &link).unwrap();
        let tries = [false, false, true, true].map(|succeeds| loads(&mut files, succeeds));
        assert_eq!(tries, [false, true, true, false]);
    }

    #[test]
    fn only_regular_files_are_watched() {
        assert!(WatchedFiles::new(&[Path::new("/dev/null")]).is_none());
    }
}
