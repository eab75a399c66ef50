//! The keys of a cluster, and the file that holds them.
//!
//! The file has a line for each key: its id, 0 to 255, and 64 hexadecimal digits. `#` begins a
//! comment. Processes seal packets with the first key, and accept packets of all. So a key can be
//! replaced while the cluster runs.

use crate::HeldKey;
use crate::syntax::shell::quoted;
use crate::syntax::text::decode;
use hkdf::Hkdf;
use hkdf::hmac::digest::Output;
use sha2::{Digest, Sha256};
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use zeroize::{Zeroize, Zeroizing};

// SAFETY: this is its declaration on Linux and macOS. It takes nothing, and cannot fail.
unsafe extern "C" {
    safe fn geteuid() -> u32;
}

/// The most keys in a file: the current, the previous and the next key, and one to spare.
pub const KEYS_MAX: usize = 4;
/// Bytes of a key.
pub const KEY_LEN: usize = 32;
/// The largest size of a file, bytes. It leaves room for many comments.
const FILE_MAX: usize = 64 * 1024;

/// A secret that all processes of a cluster share.
#[derive(Clone)]
pub struct Key {
    id: u8,
    secret: Secret,
}

/// Bytes that are overwritten when they are dropped.
#[derive(Clone, PartialEq, Eq)]
struct Secret([u8; KEY_LEN]);

impl Drop for Secret {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

/// The keys of a file. There is at least one, and their ids differ.
#[derive(Clone, Debug)]
pub struct Keys(heapless::Vec<Key, KEYS_MAX>);

impl Key {
    /// # Panics
    /// Never: any bytes are a secret, if they were drawn at random.
    pub fn new(id: u8, secret: [u8; KEY_LEN]) -> Key {
        Key { id, secret: Secret(secret) }
    }

    /// The number by which packets refer to the key.
    pub fn id(&self) -> u8 {
        self.id
    }

    /// The line for a key file, with its newline.
    pub fn line(&self) -> Zeroizing<String> {
        let digits = Zeroizing::new(hex::encode(&self.secret.0[..]));
        // Allocated at once, because a string that grows leaves copies in memory.
        Zeroizing::new([self.id.to_string().as_str(), " ", &digits, "\n"].concat())
    }

    /// Derives bytes from the key that differ for every purpose. Nobody can compute them without
    /// the key.
    pub(crate) fn expand(&self, purpose: &[u8]) -> [u8; 32] {
        let prk: &Output<Sha256> = (&self.secret.0).into();
        let hkdf = Hkdf::<Sha256>::from_prk(prk).expect("a key is as long as a hash");
        let mut made = [0; 32];
        hkdf.expand(purpose, &mut made).expect("no more is asked for than a hash has");
        made
    }
}

/// Does not print the secret.
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key {}", self.id)
    }
}

impl Keys {
    /// Reads a file of keys.
    ///
    /// # Errors
    /// A sentence that says what is wrong with the file and what to do. It never contains a key.
    pub fn load(path: &Path) -> Result<Keys, String> {
        let (name, word) = (path.display(), quoted(path.display()));
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::NotFound => format!(
                "{name}: {error}; copy it from another host of the cluster. Only a new cluster needs a new key: \
                 paxos keygen {word}"
            ),
            _ => format!("{name}: {error}"),
        };
        // Opening a pipe would wait for somebody who writes to it.
        if !std::fs::metadata(path).map_err(failed)?.is_file() {
            return Err(format!("{name}: this is not a file; name a key file"));
        }
        let mut file = File::open(path).map_err(failed)?;
        let metadata = file.metadata().map_err(failed)?;
        // Whoever owns the file can exchange the keys.
        let me = geteuid();
        if metadata.uid() != 0 && metadata.uid() != me {
            let owner = metadata.uid();
            return Err(format!(
                "{name}: this key file belongs to another user ({owner}), who could replace the keys. If that user \
                 runs the cluster, put `sudo -u '#{owner}'` before this command. Otherwise run: chown {me} {word}"
            ));
        }
        // Like PostgreSQL, allow a group to read a file that belongs to root.
        let lent = if metadata.uid() == 0 { 0o040 } else { 0 };
        if metadata.mode() & 0o077 & !lent != 0 {
            let mode = metadata.mode() & 0o777;
            return Err(format!(
                "{name}: other users can access this key file (mode {mode:04o}); run: chmod go= {word}"
            ));
        }
        let mut text = Zeroizing::new(Vec::with_capacity(FILE_MAX + 1));
        (&mut file).take(FILE_MAX as u64 + 1).read_to_end(&mut text).map_err(failed)?;
        if text.len() > FILE_MAX {
            return Err(format!(
                "{name}: this is not a key file, because it is longer than {} KiB",
                FILE_MAX / 1024
            ));
        }
        Keys::parse(&decode(&text)).map_err(|(line, why)| match line {
            Some(line) => format!("{name}:{line}: {why}"),
            None => format!("{name}: {why}"),
        })
    }

    /// Reads keys from text.
    ///
    /// # Errors
    /// The number of the first wrong line, from 1 on, and what is wrong with it.
    pub fn parse(text: &str) -> Result<Keys, (Option<usize>, String)> {
        let mut keys = Keys(heapless::Vec::new());
        for (number, line) in (1..).zip(text.lines()) {
            let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
            let Some(id) = words.next() else { continue };
            let wrong = |why: String| (Some(number), why);
            let id = id
                .parse()
                .map_err(|_| wrong("a line begins with the id of its key, a number from 0 to 255".into()))?;
            let secret = words.next().and_then(secret).ok_or_else(|| {
                wrong(format!(
                    "the id must be followed by a key of {} random hexadecimal digits; copy the whole line \
                     from another host",
                    2 * KEY_LEN
                ))
            })?;
            if words.next().is_some() {
                return Err(wrong(
                    "the line has more than an id and a key; write each key on a line of its own".into(),
                ));
            }
            if keys.get(id).is_some() {
                return Err(wrong(format!("key {id} is listed twice; give each key an id of its own")));
            }
            keys.0.push(Key { id, secret }).map_err(|_| {
                wrong(format!("more than {KEYS_MAX} keys; remove those that are no longer used"))
            })?;
        }
        if keys.0.is_empty() {
            return Err((
                None,
                "the file holds no key; copy the file from another host of the cluster".into(),
            ));
        }
        Ok(keys)
    }

    /// The key that seals new packets.
    pub fn first(&self) -> &Key {
        &self.0[0]
    }

    /// The key with this id.
    #[inline]
    pub fn get(&self, id: u8) -> Option<&Key> {
        self.0.iter().find(|key| key.id == id)
    }

    /// The ids and fingerprints in the order of the file.
    pub fn held(&self) -> heapless::Vec<HeldKey, KEYS_MAX> {
        let held = |key: &Key| {
            let [a, b, c, d, ..] = key.expand(b"paxos fingerprint v1");
            HeldKey { id: key.id, fingerprint: [a, b, c, d].into() }
        };
        self.0.iter().map(held).collect()
    }

    /// The ids in the order of the file, as in `3, 2`.
    pub fn ids(&self) -> String {
        self.0.iter().map(|key| key.id.to_string()).collect::<Vec<_>>().join(", ")
    }

    /// The lowest unused id, from 1 on.
    pub fn free_id(&self) -> u8 {
        (1..=u8::MAX).find(|id| self.get(*id).is_none()).expect("four keys leave ids free")
    }

    /// Whether there is no room for another key.
    pub fn is_full(&self) -> bool {
        self.0.is_full()
    }
}

/// Reads a secret from hexadecimal digits. A single repeated byte is refused, because it was not
/// drawn at random.
fn secret(digits: &str) -> Option<Secret> {
    let mut secret = Secret([0; KEY_LEN]);
    hex::decode_to_slice(digits, &mut secret.0).ok()?;
    secret.0.iter().any(|byte| *byte != secret.0[0]).then_some(secret)
}

/// The first half of the SHA-256 of these bytes. Nobody can choose two request keys with the same hash.
pub fn key_hash(bytes: &[u8]) -> u128 {
    u128::from_be_bytes(*Sha256::digest(bytes).first_chunk().expect("it has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    const ONE: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";
    const TWO: &str = "FF0102030405060708090A0B0C0D0E0F101112131415161718191A1B1C1D1E1F";

    fn wrong(text: &str) -> String {
        Keys::parse(text).expect_err("it is wrong").1
    }

    #[test]
    fn the_first_key_seals_and_all_can_be_found() {
        let text = format!("# ours\n\n7 {ONE} # since May\r\n\t255  {TWO}\n");
        let keys = Keys::parse(&text).unwrap();
        assert_eq!((keys.first().id(), keys.ids().as_str(), keys.free_id()), (7, "7, 255", 1));
        assert!(keys.get(255).is_some() && keys.get(8).is_none());
        assert_eq!(*keys.first().line(), format!("7 {ONE}\n"));
        assert_eq!(*Keys::parse(&keys.first().line()).unwrap().first().line(), format!("7 {ONE}\n"));
    }

    #[test]
    fn a_line_that_is_wrong_is_named_and_no_key_is_told() {
        for (text, told) in [
            ("256 00", "0 to 255"),
            ("1", "64 random hexadecimal digits"),
            ("1 abc", "64 random hexadecimal digits"),
            (&format!("1 {}", "0".repeat(64)), "random hexadecimal"),
            (&format!("1 {ONE} {TWO}"), "a line of its own"),
            (&format!("1 {}é", &ONE[2..]), "64 random hexadecimal digits"),
            (&format!("1 {ONE}\n1 {TWO}"), "key 1 is listed twice"),
            (&format!("1 {ONE}\n2 {ONE}\n3 {ONE}\n4 {ONE}\n5 {ONE}"), "more than 4 keys"),
            ("# none\n", "holds no key"),
        ] {
            let said = wrong(text);
            assert!(said.contains(told), "{said}");
            assert!(!said.contains("0102"), "{said}");
        }
        assert_eq!(format!("{:?}", Keys::parse(&format!("3 {ONE}")).unwrap()), "Keys([Key 3])");
    }

    #[test]
    fn a_file_that_others_may_read_is_refused() {
        let path = std::env::temp_dir().join(format!("paxos-key-{}", std::process::id()));
        std::fs::write(&path, format!("1 {ONE}\n")).unwrap();
        let with = |mode| {
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
            Keys::load(&path).map(|keys| keys.ids())
        };
        assert_eq!(with(0o600).as_deref(), Ok("1"));
        assert_eq!(with(0o400).as_deref(), Ok("1"));
        for mode in [0o644, 0o604, 0o602, 0o620] {
            let said = with(mode).expect_err("it is open to others");
            assert!(said.contains("chmod go="), "{said}");
        }
        let as_root = std::fs::metadata(&path).unwrap().uid() == 0;
        assert_eq!(with(0o640).is_ok(), as_root, "what root keeps may be lent to a group");
        std::fs::remove_file(&path).unwrap();
        assert!(Keys::load(&path).unwrap_err().ends_with(&format!("keygen {}", path.display())));
    }

    #[test]
    fn fingerprints_tell_keys_with_one_id_apart() {
        let line = |first: u8| Key::new(2, core::array::from_fn(|at| first + at as u8)).line().to_string();
        let held = |text: &str| Keys::parse(text).unwrap().held();
        assert_ne!(held(&line(1)), held(&line(2)));
    }
}
