//! Reads a file as text.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use super::diagnostics::Diagnostics;
use wire::syntax::text::decode;

/// The longest file to read, so that a wrong path (a disk image, `/dev/zero`) cannot fill the
/// memory.
const FILE_MAX: usize = 64 * 1024;

/// The text of the file at `path`.
pub(super) fn read_text(path: &Path) -> Result<String, Diagnostics> {
    let name = path.to_string_lossy();
    let bytes = read(path).map_err(|error| Diagnostics::one(&name, None, why_unreadable(&error)))?;
    if bytes.len() > FILE_MAX {
        let text = "the file is over 64 KiB, which no configuration is; is this the right file?";
        return Err(Diagnostics::one(&name, None, text.to_string()));
    }
    Ok(decode(&bytes).to_string())
}

/// A sentence that says why a file cannot be read, and what to do.
pub(super) fn why_unreadable(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::NotFound => "there is no such file; name the cluster's paxos.conf".to_string(),
        ErrorKind::PermissionDenied => {
            "you may not read this file; allow it with chmod, or run as its owner".to_string()
        }
        ErrorKind::IsADirectory => {
            "this is a directory without a cluster.conf; name the cluster's paxos.conf, or the data \
            directory of a node that has run with this release"
                .to_string()
        }
        _ => format!("the file cannot be read: {error}"),
    }
}

/// Reads up to one byte more than the bound, so that the caller can tell a longer file.
fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}
