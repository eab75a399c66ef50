//! Identifies the program that runs a service.

use std::fs::{self, File};
use std::io::{self, Read};
use std::sync::OnceLock;
use twox_hash::XxHash3_64;

/// A deploy may have replaced the file under the program's own name.
const PROGRAM: &str = "/proc/self/exe";
/// The type and the name of the note in which a linker puts its hash of the whole program.
const BUILD_ID: &[u8] = b"\x03\0\0\0GNU\0";
const PIECE: u64 = 64 << 10;

/// A hash of the program and of a service's type. `None`: the service's code at this address is not in the program,
/// but in a shared library.
pub fn hash_code(address: usize, type_name: &str) -> Option<u64> {
    static HASH: OnceLock<Option<u64>> = OnceLock::new();
    let program =
        HASH.get_or_init(|| hash_program().ok()).filter(|_| is_in_program(address) == Some(true))?;
    Some(XxHash3_64::oneshot_with_seed(program, type_name.as_bytes()))
}

fn hash_program() -> io::Result<u64> {
    let (file, mut hash, mut piece) = (File::open(PROGRAM)?, 0, Vec::new());
    for number in 0.. {
        piece.clear();
        (&file).take(PIECE).read_to_end(&mut piece)?;
        hash = XxHash3_64::oneshot_with_seed(hash, &piece);
        if piece.is_empty() || number == 0 && piece.windows(BUILD_ID.len()).any(|bytes| bytes == BUILD_ID) {
            break;
        }
    }
    Ok(hash)
}

fn is_in_program(address: usize) -> Option<bool> {
    let (program, maps) = (fs::read_link(PROGRAM).ok()?, fs::read_to_string("/proc/self/maps").ok()?);
    let contains = |line: &str| {
        let (start, end) = line.split_once(' ')?.0.split_once('-')?;
        Some(
            (usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?).contains(&address),
        )
    };
    Some(maps.lines().find(|line| contains(line) == Some(true))?.ends_with(program.to_str()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_code_in_the_program_has_a_hash_and_each_service_has_its_own() {
        let (code, heap) = ((hash_program as *const ()).addr(), Box::new(0));
        assert!(hash_code(code, "Bank").is_some_and(|hash| Some(hash) != hash_code(code, "Shop")));
        assert_eq!(hash_code((&raw const *heap).addr(), "Bank"), None);
    }
}
