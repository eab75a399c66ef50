//! Creates keys: 32 random bytes from the system, in a file that only its owner may read.

use crate::clock;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use wire::{KEY_LEN, Key, Keys};
use zeroize::Zeroizing;

/// The beginning of a new file.
const HEAD: &str = "\
# Keys of a paxos cluster, an id and 64 hexadecimal digits a line. The first key seals, all of them open.
# Who has a key can be anybody in the cluster: keep this file from others.
";

/// Creates a file with a new key, with this id or 1. Returns the id.
///
/// # Errors
/// A sentence when the file exists already or cannot be written.
pub fn create(path: &Path, id: Option<u8>) -> Result<u8, String> {
    let key = random(id.unwrap_or(1))?;
    let text = Zeroizing::new([HEAD.as_bytes(), key.line().as_bytes()].concat());
    let opened = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let mut file = opened.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => {
            format!("{}: is there already; --append puts a new key behind those in it", path.display())
        }
        _ => format!("{}: {error}", path.display()),
    })?;
    let written = file.write_all(&text).and_then(|()| file.sync_all());
    written.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(key.id())
}

/// Adds a new key to a file, with this id or the lowest free one. Returns its id.
///
/// # Errors
/// A sentence when the file does not contain keys, is full, or has this id already.
pub fn append(path: &Path, id: Option<u8>) -> Result<u8, String> {
    let keys = Keys::load(path).map_err(|error| error.to_string())?;
    if keys.is_full() {
        return Err(format!("{}: has {} keys already; remove one first", path.display(), wire::KEYS_MAX));
    }
    let id = id.unwrap_or_else(|| keys.free_id());
    if keys.get(id).is_some() {
        return Err(format!("{}: has a key {id} already; give the new one another id", path.display()));
    }
    let key = random(id)?;
    let old = Zeroizing::new(std::fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?);
    // The last line may lack its newline. An empty line does no harm.
    let text = wire::syntax::text::encode_like(&old, &Zeroizing::new(["\n", &key.line()].concat()));
    let opened = OpenOptions::new().append(true).open(path);
    let written = opened.and_then(|mut file| file.write_all(&text).and_then(|()| file.sync_all()));
    written.map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(id)
}

fn random(id: u8) -> Result<Key, String> {
    let mut secret = Zeroizing::new([0; KEY_LEN]);
    let filled = clock::fill_random(&mut *secret);
    filled.map_err(|error| format!("the system has no random bytes: {error}"))?;
    Ok(Key::new(id, *secret))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use tempfile::tempdir;

    #[test]
    fn a_key_file_of_windows_takes_another_key() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = format!("\u{feff}# café\r\n{}\r\n", random(1).unwrap().line().trim_end());
        std::fs::write(&file, Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
        assert_eq!(append(file.path(), None), Ok(2));
        assert_eq!(Keys::load(file.path()).unwrap().ids(), "1, 2");
    }

    #[test]
    fn a_new_file_has_one_key_for_its_owner_and_is_never_overwritten() {
        let directory = tempdir().unwrap();
        let path = directory.path().join("paxos.key");
        assert_eq!(create(&path, None), Ok(1));
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(Keys::load(&path).unwrap().ids(), "1");
        assert!(create(&path, Some(2)).unwrap_err().contains("--append"));
        assert_eq!((append(&path, None), append(&path, Some(9))), (Ok(2), Ok(9)));
        assert!(append(&path, Some(9)).unwrap_err().contains("another id"));
        assert_eq!(append(&path, None), Ok(3));
        assert!(append(&path, None).unwrap_err().contains("remove one"));
        assert_eq!(Keys::load(&path).unwrap().ids(), "1, 2, 9, 3");
    }

    #[test]
    fn no_two_keys_are_alike() {
        assert_ne!(random(1).unwrap().line(), random(1).unwrap().line());
    }
}
