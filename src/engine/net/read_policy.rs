//! When a process reads a socket, and how much at once.

use super::batch::READ_MAX;
use paxos_core::protocol::Nanos;

/// If the packets of one [`PERIOD`] cost a receive buffer this much, every packet wakes the
/// process. Packets that come fast must not wait, or they hold the leader back. 80,000 bytes are 8
/// of the longest packets or about 90 of the shortest. That is three fifths of what flow control
/// lets wait in the smallest default receive buffer, 212,992 bytes × 5/8.
const MANY: u64 = 80_000;
const PERIOD: Nanos = 2_000_000;
/// After this many looks in a row that found nothing, the next packet wakes the process, so an idle
/// process sleeps.
const EMPTY_LOOKS_MAX: u32 = 4;

/// Whether a socket wakes the process when a packet comes.
///
/// A wake-up costs more than the work for a single packet. Where cores are few, it also delays more
/// urgent packets. So while few packets come, a socket whose packets may wait does not wake the
/// process. The process reads it when it wakes for something else, and otherwise after a given
/// time.
#[derive(Clone, Copy, Debug, Default)]
pub struct WakePolicy {
    /// When the process must look at the socket at the latest. `None` when the socket wakes it.
    pub look: Option<Nanos>,
    empty_looks: u32,
    /// When the present period began, and what its packets have cost.
    counted: (Nanos, u64),
    /// Many packets came in this period or the last one, so every packet wakes the process.
    eager: bool,
}

impl WakePolicy {
    /// A turn ends. `cost` is what its packets cost the socket's buffer. The next packets may wait
    /// for `patience`. Returns whether the socket's wake-up setting changed.
    pub fn turn(&mut self, now: Nanos, cost: u64, patience: Nanos) -> bool {
        let before = self.look;
        let due = before.is_some_and(|look| now >= look);
        if cost > 0 {
            self.empty_looks = 0;
        } else {
            self.empty_looks += u32::from(due);
        }
        let (since, sum) = &mut self.counted;
        if now - *since >= PERIOD {
            self.eager = *sum >= MANY && now - *since < 2 * PERIOD;
            (*since, *sum) = (now, 0);
        }
        *sum += cost;
        self.eager |= *sum >= MANY;
        self.look = if patience == 0 || self.eager || self.empty_looks >= EMPTY_LOOKS_MAX {
            self.empty_looks = 0;
            None
        } else if cost > 0 || due || before.is_none() {
            Some(now + patience)
        } else {
            before
        };
        before.is_some() != self.look.is_some()
    }
}

/// About how many bytes a read should return: two datagrams that the kernel has coalesced.
const READ_BYTES: usize = 128 << 10;
/// A read asks for at least this many datagrams, so that not every run costs a second read that
/// finds nothing.
const DATAGRAMS_MIN: usize = 2;

/// How many datagrams to read from a socket at once.
///
/// The role acts on what was read before the next read. That is faster while the packets fit the
/// nearest caches: a megabyte of long runs would push its own beginning out. With short datagrams
/// the system calls cost most, so a read asks for many.
#[derive(Clone, Copy, Debug)]
pub struct ReadBatchSize {
    datagrams: usize,
}

impl Default for ReadBatchSize {
    fn default() -> ReadBatchSize {
        ReadBatchSize { datagrams: READ_MAX }
    }
}

impl ReadBatchSize {
    /// How many datagrams the next read may return.
    pub fn datagrams(&self) -> usize {
        self.datagrams
    }

    /// Learns from a read that returned this many datagrams and bytes.
    pub fn learn(&mut self, datagrams: usize, bytes: usize) {
        if datagrams > 0 {
            self.datagrams = (READ_BYTES * datagrams / bytes.max(1)).clamp(DATAGRAMS_MIN, READ_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_packets_are_looked_at_when_their_time_comes() {
        let mut socket = WakePolicy::default();
        assert!(socket.turn(100, 1, 50));
        assert_eq!(socket.look, Some(150));
        assert!(!socket.turn(120, 0, 50), "a turn that found nothing puts nothing off");
        assert_eq!(socket.look, Some(150));
        assert!(!socket.turn(150, 2, 50));
        assert_eq!(socket.look, Some(200));
        assert!(socket.turn(160, 0, 0), "who cannot wait any more is woken");
        assert_eq!(socket.look, None);
    }

    #[test]
    fn while_much_comes_every_packet_wakes_the_process() {
        let mut socket = WakePolicy::default();
        socket.turn(1, 1, 50);
        assert!(socket.turn(2, MANY, 50));
        let mut now = 2;
        for _ in 0..80 {
            now += PERIOD / 8 - 1;
            assert!(!socket.turn(now, MANY / 8, 50));
        }
        let silence = now + 2 * PERIOD;
        assert!(socket.turn(silence, 1, 50));
        assert_eq!(socket.look, Some(silence + 50));
    }

    #[test]
    fn nobody_looks_for_ever_at_a_silent_socket() {
        let mut socket = WakePolicy::default();
        socket.turn(0, 1, 50);
        let looks = core::iter::from_fn(|| {
            let look = socket.look?;
            socket.turn(look, 0, 50);
            Some(look)
        });
        assert_eq!(looks.take(100).count(), EMPTY_LOOKS_MAX as usize);
    }

    #[test]
    fn of_long_runs_few_are_read_at_once_and_of_short_datagrams_many() {
        let mut size = ReadBatchSize::default();
        assert_eq!(size.datagrams(), READ_MAX);
        size.learn(16, 16 * 65_000);
        assert_eq!(size.datagrams(), 2);
        size.learn(0, 0);
        assert_eq!(size.datagrams(), 2, "nothing tells nothing");
        size.learn(2, 2 * 20_000);
        assert_eq!(size.datagrams(), 6);
        size.learn(3, 3 * 100);
        assert_eq!(size.datagrams(), READ_MAX);
        size.learn(1, 0);
        assert_eq!(size.datagrams(), READ_MAX);
    }
}
