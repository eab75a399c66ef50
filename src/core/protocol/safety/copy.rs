//! Copies of batches.

/// Bytes that are copied at once.
const PIECE: usize = 2 << 10;

/// Copies a batch, in pieces for which C libraries use vector moves.
///
/// For more than about 4 KiB some libraries use `rep movsb`, as the kernel does. Some processors
/// take twenty times as long for that if the destination lies 1 to 15 bytes behind the source
/// within a page of 4 KiB, which is a matter of chance. Then 9,000 bytes take 3.3 µs instead of
/// 0.17. With jumbo packets that was 2 % of all CPU time.
#[inline]
pub fn copy(to: &mut [u8], from: &[u8]) {
    assert_eq!(to.len(), from.len());
    if from.len() <= PIECE {
        return to.copy_from_slice(from);
    }
    for (to, from) in to.chunks_mut(PIECE).zip(from.chunks(PIECE)) {
        to.copy_from_slice(from);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_length_is_copied_whole() {
        let from: Vec<u8> = (0..3 * PIECE + 1).map(|at| (at * 31 + at / 251) as u8).collect();
        for length in [0, 1, PIECE - 1, PIECE, PIECE + 1, 2 * PIECE, 3 * PIECE + 1] {
            let mut to = vec![0; length];
            copy(&mut to, &from[..length]);
            assert!(to == from[..length], "{length}");
        }
    }
}
