//! The bytes of accepted batches, in blocks that grow with the log. The other roles of a node
//! [point into them](super::shared_run).

use crate::limits::SHARED_RUN_MIN;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use bytes::{Bytes, BytesMut};
use core::mem::MaybeUninit;

/// Bytes per block. The first block is small, and each is twice as long as the one before. So an
/// idle acceptor takes little memory, and a busy one soon allocates once in a thousand packets.
const BLOCK: core::ops::RangeInclusive<usize> = 4 << 10..=1 << 20;
/// How many bytes of a block get memory from the system at once. That stalls the acceptor for some
/// 40 µs. 32 shorter stalls would take half as long again.
const TOUCH: usize = 128 << 10;
/// So many blocks may stay free although they are never needed.
const FREE: usize = 64;
/// Bytes of each block that is reserved in advance.
const RESERVED: usize = 64 << 20;
const _: () = assert!(RESERVED / SHARED_RUN_MIN < u16::MAX as usize, "a place can name each part");
/// While other roles point into this many trimmed blocks, nothing more is shared. A proposer's whole window
/// fills 12 with `mtu 1500`.
const PINNED_MAX: usize = 32;

/// Makes the system provide the memory for bytes that will be written soon. The function may
/// do nothing. Then the system provides 4 KiB at a time, when they are first written.
pub type Touch = fn(&mut [MaybeUninit<u8>]);

/// Where a batch is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct BatchPlace {
    block: u32,
    /// An index of [`Block::parts`], or one more for [`Block::rest`].
    part: u16,
    offset: u32,
    length: u16,
}

impl BatchPlace {
    /// That of a batch without entries.
    pub const EMPTY: BatchPlace = BatchPlace { block: 0, part: 0, offset: 0, length: 0 };
}

pub struct BatchMemory {
    blocks: VecDeque<Block>,
    /// How many blocks were freed, all of them before `blocks`. It wraps, as [`BatchPlace::block`]
    /// does.
    freed: u32,
    /// Blocks for later, with memory behind all of them.
    reserved: Vec<Block>,
    /// Trimmed blocks that other roles still point into.
    pinned: Vec<Block>,
    surplus: Surplus,
    /// Bytes of all blocks in use.
    pub allocated: usize,
    /// Bytes of all batches that were ever stored.
    pub appended: u64,
    /// Bytes of the last block that are taken.
    used: usize,
    /// Bytes of the last block that have memory behind them.
    touched: usize,
    /// How it gets memory from the system.
    pub touch: Touch,
}

struct Block {
    /// The bytes that were shared, in their order.
    parts: Vec<Bytes>,
    /// The bytes behind them, and the room for more.
    rest: BytesMut,
    /// Bytes of the whole block.
    length: usize,
    /// The highest instance with a batch in it.
    newest: u64,
}

impl Block {
    fn new(length: usize) -> Block {
        Block { parts: Vec::new(), rest: BytesMut::with_capacity(length), length, newest: 0 }
    }

    /// Forgets its batches. Returns whether it can be used again, because nobody else points into it.
    fn reclaim(&mut self) -> bool {
        self.parts.clear();
        self.rest.clear();
        self.rest.try_reclaim(self.length)
    }
}

/// Finds the free blocks that the system should get back.
///
/// A busy log swings between `keep` and four times that, and fresh pages for each swing would cost more
/// than all copies. So a block is surplus only if it stays free while the log is written once over.
#[derive(Default)]
struct Surplus {
    /// How many blocks were begun in this period, and the fewest that were free.
    begun: usize,
    low_water: usize,
    /// What the last period has left to give back.
    left: usize,
}

impl Surplus {
    /// A block was begun. Returns whether to give one back: all at once would stall the acceptor.
    fn take_one(&mut self, free: usize, in_use: usize) -> bool {
        (self.begun, self.low_water) = (self.begun + 1, self.low_water.min(free));
        if self.begun > free + in_use {
            *self = Surplus { begun: 0, low_water: free, left: self.low_water.saturating_sub(FREE) };
        }
        let is_due = self.left > 0 && free > FREE;
        self.left -= usize::from(is_due);
        is_due
    }
}

impl BatchMemory {
    pub fn new(touch: Touch) -> BatchMemory {
        BatchMemory {
            blocks: VecDeque::new(),
            freed: 0,
            reserved: Vec::new(),
            pinned: Vec::new(),
            surplus: Surplus::default(),
            allocated: 0,
            appended: 0,
            used: 0,
            touched: 0,
            touch,
        }
    }

    /// Gets this many bytes from the system now.
    pub fn reserve(&mut self, bytes: usize) {
        // The last block is the shortest. It is used last: if a batch did not fit it, the others
        // behind it would wait.
        for begin in (0..bytes).step_by(RESERVED).rev() {
            let mut block = Block::new(RESERVED.min(bytes - begin));
            (self.touch)(block.rest.spare_capacity_mut());
            self.reserved.push(block);
        }
    }

    /// Takes a free block of the other memory if this one has none, so that both together need no more.
    #[inline]
    pub fn borrow_block(&mut self, other: &mut BatchMemory) {
        if self.reserved.is_empty() {
            self.reserved.extend(other.reserved.pop());
        }
    }

    #[inline]
    pub fn bytes(&self, place: BatchPlace) -> &[u8] {
        if place.length == 0 {
            return &[];
        }
        let block = &self.blocks[place.block.wrapping_sub(self.freed) as usize];
        let part = block.parts.get(usize::from(place.part)).map_or(&block.rest[..], |part| part);
        &part[place.offset as usize..][..place.length.into()]
    }

    /// The highest instance with a batch in the oldest block, if there are several.
    pub fn oldest(&self) -> Option<u64> {
        self.blocks.front().filter(|_| self.blocks.len() > 1).map(|block| block.newest)
    }

    /// Forgets the batches of all instances below. Blocks without others are used again, so that an
    /// acceptor that trims its log needs no more memory from the system.
    pub fn trim(&mut self, instance: u64) {
        while self.blocks.len() > 1 && self.blocks[0].newest < instance {
            let mut block = self.blocks.pop_front().expect("there are several");
            self.freed = self.freed.wrapping_add(1);
            self.allocated -= block.length;
            if block.reclaim() { &mut self.reserved } else { &mut self.pinned }.push(block);
        }
    }

    /// Stores the batch of an instance. `None` if it does not fit the last block and there `may` be no
    /// other one.
    #[inline]
    pub fn append(&mut self, instance: u64, bytes: &[u8], may_grow: bool) -> Option<BatchPlace> {
        if self.blocks.back().is_none_or(|last| self.used + bytes.len() > last.length) {
            if !may_grow {
                return None;
            }
            self.begin_block(instance, bytes.len());
        }
        let at = self.blocks.len() - 1;
        let Block { parts, rest, length, newest } = &mut self.blocks[at];
        *newest = instance.max(*newest);
        while self.touched < self.used + bytes.len() {
            let next = (self.touched + TOUCH).min(*length);
            (self.touch)(&mut rest.spare_capacity_mut()[self.touched - self.used..next - self.used]);
            self.touched = next;
        }
        let (block, offset) = (self.freed.wrapping_add(at as u32), rest.len() as u32);
        rest.extend_from_slice(bytes);
        self.used += bytes.len();
        self.appended += bytes.len() as u64;
        Some(BatchPlace { block, part: parts.len() as u16, offset, length: bytes.len() as u16 })
    }

    /// Returns the last `length` bytes that were appended, without a copy. `None` if they are few, lie in two
    /// blocks or were shared before, or if too many blocks are pinned.
    pub fn share(&mut self, length: usize) -> Option<Bytes> {
        let may_share = length >= SHARED_RUN_MIN && self.pinned.len() < PINNED_MAX;
        let block = self.blocks.back_mut().filter(|_| may_share)?;
        let begin = block.rest.len().checked_sub(length)?;
        let part = block.rest.split().freeze();
        let shared = part.slice(begin..);
        block.parts.push(part);
        Some(shared)
    }

    /// Begins a block with room for the batch of this instance, which has this length.
    #[cold]
    fn begin_block(&mut self, instance: u64, length: usize) {
        self.reserved.extend(self.pinned.extract_if(.., Block::reclaim));
        let (block, touched) = match self.reserved.pop_if(|block| block.length >= length) {
            Some(block) => (block, usize::MAX),
            None => {
                let last = self.blocks.back().map_or(0, |block| block.length);
                (Block::new((2 * last).clamp(*BLOCK.start(), *BLOCK.end()).max(length)), 0)
            }
        };
        if self.surplus.take_one(self.reserved.len(), self.blocks.len())
            && let Some(free) = self.reserved.iter().position(|block| block.length <= *BLOCK.end())
        {
            self.reserved.swap_remove(free);
        }
        (self.allocated, self.used, self.touched) = (self.allocated + block.length, 0, touched);
        self.blocks.push_back(Block { newest: instance, ..block });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(memory: &mut BatchMemory, bytes: &[u8]) -> BatchPlace {
        memory.append(0, bytes, true).expect("it may grow")
    }

    fn lengths(memory: &BatchMemory) -> Vec<usize> {
        memory.blocks.iter().map(|block| block.length).collect()
    }

    #[test]
    fn what_was_reserved_is_used_before_more_is_asked_for() {
        let mut memory = BatchMemory::new(|bytes| _ = bytes[0].write(0));
        memory.reserve(10_000);
        memory.reserve(0);
        assert_eq!((memory.reserved.len(), memory.allocated), (1, 0));
        let batch = [b'x'; 4_000];
        let places = [(); 3].map(|()| append(&mut memory, &batch));
        assert_eq!((lengths(&memory), memory.allocated), (vec![10_000, 20_000], 30_000));
        assert!(places.iter().all(|place| memory.bytes(*place) == batch));
        memory.reserve(10);
        for _ in 0..6 {
            append(&mut memory, &batch);
        }
        assert_eq!(memory.reserved.len(), 1, "what does not fit a batch is left");
    }

    #[test]
    fn a_rest_that_fits_no_batch_does_not_stand_before_what_else_was_reserved() {
        let mut memory = BatchMemory::new(|_| {});
        memory.reserve(RESERVED + 10);
        append(&mut memory, &[b'x'; 40]);
        assert_eq!((memory.blocks[0].length, memory.reserved.len()), (RESERVED, 1));
    }

    #[test]
    fn an_empty_batch_may_come_first_and_blocks_grow_as_more_comes() {
        let mut memory = BatchMemory::new(|_| {});
        let empty = append(&mut memory, &[]);
        assert!(memory.bytes(empty).is_empty());
        let batch = [b'x'; 1432];
        let places: Vec<BatchPlace> = (1..2000).map(|_| append(&mut memory, &batch)).collect();
        assert!(places.iter().all(|place| memory.bytes(*place) == batch));
        let lengths = lengths(&memory);
        assert_eq!(lengths[..4], [4 << 10, 8 << 10, 16 << 10, 32 << 10]);
        assert!(lengths.iter().all(|length| *length <= 1 << 20));
        assert_eq!(memory.allocated, lengths.iter().sum::<usize>());
    }

    #[test]
    fn memory_is_asked_for_a_piece_at_a_time_before_it_is_written() {
        let mut memory = BatchMemory::new(|bytes| {
            assert!(bytes.len() <= TOUCH);
            bytes.fill(MaybeUninit::new(b'?'));
        });
        let places = [(); 2000].map(|()| append(&mut memory, &[b'x'; 1432]));
        assert!(
            places.iter().all(|place| memory.bytes(*place) == [b'x'; 1432]),
            "touched after it was written"
        );
        assert!(memory.touched >= memory.used && memory.touched < memory.used + TOUCH);
        assert!(memory.touched < memory.blocks.back().unwrap().length);
    }

    /// Appends 4,000 bytes that tell the instance.
    fn append_for(memory: &mut BatchMemory, instance: u64) -> BatchPlace {
        memory.append(instance, &instance.to_be_bytes().repeat(500), true).expect("it may grow")
    }

    #[test]
    fn only_enough_new_bytes_of_one_block_are_shared_and_their_places_stay_valid() {
        let mut memory = BatchMemory::new(|_| {});
        let mut places = vec![append_for(&mut memory, 0), append_for(&mut memory, 1)];
        assert_eq!(memory.share(8000), None, "the first block takes one batch");
        places.push(append_for(&mut memory, 2));
        assert_eq!(memory.share(SHARED_RUN_MIN - 1), None);
        assert_eq!(memory.share(4000).unwrap(), 2u64.to_be_bytes().repeat(500));
        assert_eq!(memory.share(4000), None);
        let short = append(&mut memory, b"short");
        assert_eq!((memory.bytes(short), memory.blocks.len()), (&b"short"[..], 2));
        for (instance, place) in (0u64..).zip(places) {
            assert_eq!(memory.bytes(place), instance.to_be_bytes().repeat(500));
        }
    }

    #[test]
    fn shared_bytes_outlive_trimming_and_pin_a_bounded_number_of_blocks() {
        let (mut memory, mut held) = (BatchMemory::new(|_| {}), Vec::new());
        for instance in 0..12_000 {
            append_for(&mut memory, instance);
            held.extend(memory.share(4000).map(|bytes| (instance, bytes)));
            memory.trim(instance);
        }
        assert_eq!(memory.pinned.len(), PINNED_MAX + 1);
        assert!(held.iter().all(|(instance, bytes)| *bytes == instance.to_be_bytes().repeat(500)));
        drop(held);
        memory.touch = |_| panic!("fresh memory");
        (12_000..13_000).for_each(|instance| _ = append_for(&mut memory, instance));
        assert!(memory.pinned.is_empty() && memory.share(4000).is_some());
    }

    /// Lets the log grow by so many batches, trims it to 10,000, and returns how many blocks there are.
    fn swing(memory: &mut BatchMemory, next: &mut u64, batches: u64) -> usize {
        for instance in *next..*next + batches {
            memory.append(instance, &[b'x'; 8000], true).expect("it may grow");
        }
        *next += batches;
        memory.trim(*next - 10_000);
        memory.blocks.len() + memory.reserved.len()
    }

    #[test]
    fn what_was_needed_for_a_while_goes_back_to_the_system() {
        let (mut memory, mut next) = (BatchMemory::new(|_| {}), 0);
        let most = swing(&mut memory, &mut next, 80_000);
        assert!(memory.reserved.len() > most * 3 / 4, "not all at once");
        let sizes: Vec<usize> = (0..300).map(|_| swing(&mut memory, &mut next, 1_000)).collect();
        assert!(sizes[299] < most / 2 && memory.reserved.len() <= FREE + 10, "{most} {sizes:?}");
    }

    #[test]
    fn a_log_that_swings_takes_no_fresh_memory() {
        let (mut memory, mut next) = (BatchMemory::new(|_| {}), 0);
        swing(&mut memory, &mut next, 42_000);
        swing(&mut memory, &mut next, 200); // fills the block that was begun
        memory.touch = |_| panic!("fresh memory");
        let sizes = [(); 5].map(|()| swing(&mut memory, &mut next, 30_000));
        assert_eq!(sizes, [sizes[0]; 5]);
    }

    #[test]
    fn blocks_of_trimmed_instances_are_used_again() {
        let mut memory = BatchMemory::new(|_| {});
        let mut places = Vec::new();
        for instance in 0..6000 {
            let bytes = (instance as u16).to_be_bytes().repeat(500);
            places.push(memory.append(instance, &bytes, true).expect("it may grow"));
            if instance > 3000 {
                memory.trim(instance - 3000);
            }
            for kept in [instance.saturating_sub(3000), instance] {
                assert_eq!(memory.bytes(places[kept as usize])[..2], (kept as u16).to_be_bytes());
            }
        }
        assert!(memory.allocated <= 5 << 20 && memory.reserved.len() <= 2, "{} bytes", memory.allocated);
        assert_eq!(memory.appended, 6_000_000);
    }
}
