//! Control entries: commands for the log itself, which learners do not deliver.
//!
//! A control entry belongs to no session and is the first entry of its batch. Its `ends` field
//! announces more values than a packet can hold, so a program of level 1 refuses the batch. The low
//! byte of that field is the entry's type. A program of level 2 refuses the types from 5 on.

use crate::kinds::LIST_ENTRY;
use crate::{CHECKPOINT, ENTRY_OVERHEAD, Entry, EntryHeader, MemberList, ServiceName, level};
use core::fmt;
use zerocopy::IntoBytes;

/// The lowest [`EntryHeader::ends`] of a control entry. With the type 0 it marks a piece of a
/// checkpoint of level 2.
pub const CONTROL: u16 = 0xff00;
/// Marks a piece of a checkpoint of level 3.
const PIECE_OF_LEVEL_3: u16 = CONTROL | 5;
/// The same at level 4. A program of level 3 knows no type from this one on.
const PIECE_OF_LEVEL_4: u16 = CONTROL | 0x40;
/// The same at level 5. A program of level 4 knows no type from this one on.
const PIECE_OF_LEVEL_5: u16 = CONTROL | 0x60;
/// The same at level 6. A program of level 5 knows no type from this one on.
const PIECE_OF_LEVEL_6: u16 = CONTROL | 0x70;
/// The same at level 7. A program of level 6 knows no type from this one on.
const PIECE_OF_LEVEL_7: u16 = CONTROL | 0x80;

/// The [`EntryHeader::ends`] of a piece of a checkpoint. Only programs of the log's level can parse it.
/// Otherwise an older one could begin at a checkpoint, and skip the entry that raised the level.
pub fn piece_marker(level: u8) -> u16 {
    match level {
        ..=level::stored::BASE => 0,
        level::stored::CONTROLS => CONTROL,
        level::stored::MEMBERS => PIECE_OF_LEVEL_3,
        level::stored::SHAPES => PIECE_OF_LEVEL_4,
        level::stored::RECOVERIES => PIECE_OF_LEVEL_5,
        level::RULES => PIECE_OF_LEVEL_6,
        _ => PIECE_OF_LEVEL_7,
    }
}

/// Whether an entry with this [`EntryHeader::ends`] is a [`Control`], and no piece of a checkpoint.
pub fn is_control(ends: u16) -> bool {
    ends > CONTROL && !is_piece(ends)
}

fn is_piece(ends: u16) -> bool {
    matches!(
        ends,
        CONTROL
            | PIECE_OF_LEVEL_3
            | PIECE_OF_LEVEL_4
            | PIECE_OF_LEVEL_5
            | PIECE_OF_LEVEL_6
            | PIECE_OF_LEVEL_7
    )
}

/// The level that a program needs to parse an entry whose `ends` is at least [`CONTROL`].
pub(crate) fn level_of(ends: u16, fields: &[u8]) -> u8 {
    match (ends - CONTROL, fields) {
        (1, [level, ..]) => level::stored::CONTROLS.max(*level),
        _ if ends == LIST_ENTRY => MemberList::level_of(fields),
        _ if ends < PIECE_OF_LEVEL_3 => level::stored::CONTROLS,
        _ if ends < PIECE_OF_LEVEL_4 => level::stored::MEMBERS,
        _ if ends < PIECE_OF_LEVEL_5 => level::stored::SHAPES,
        _ if ends < PIECE_OF_LEVEL_6 => level::stored::RECOVERIES,
        _ if ends < PIECE_OF_LEVEL_7 => level::RULES,
        _ => level::HISTORY,
    }
}

/// Bytes of the longest batch that holds a [`Control`].
const BATCH_MAX: usize = ENTRY_OVERHEAD + 64;

/// Declares each control entry once. Its fields follow the entry's header, in big-endian order.
macro_rules! controls {
    ($($(#[doc = $doc:literal])+ $name:ident = $number:literal $text:literal {
        $($(#[doc = $field_doc:literal])+ $field:ident: $type:ty,)+
    })+) => {
        /// What a control entry says.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Control {
            $($(#[doc = $doc])+ $name { $($(#[doc = $field_doc])+ $field: $type,)+ },)+
        }

        $(const _: () = assert!(ENTRY_OVERHEAD $(+ size_of::<$type>())+ <= BATCH_MAX);)+

        impl Control {
            fn decode(number: u16, mut rest: &[u8]) -> Option<Control> {
                let control = match number {
                    $($number => Control::$name { $($field: <$type>::from_be_bytes(take(&mut rest)?),)+ },)+
                    _ => return None,
                };
                rest.is_empty().then_some(control)
            }

            /// The bytes of a batch that holds only this entry.
            pub fn to_batch(self) -> heapless::Vec<u8, BATCH_MAX> {
                match self {
                    $(Control::$name { $($field,)+ } => batch($number, &[$(&$field.to_be_bytes(),)+]),)+
                }
            }
        }

        impl fmt::Display for Control {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $(Control::$name { $($field,)+ } => write!(f, $text, $($field = $field,)+),)+
                }
            }
        }
    };
}

controls! {
    /// Raises the log's protocol level.
    Raise = 1 "level {level}" {
        /// The new level.
        level: u8,
    }
    /// Records how far a replica's state is durable.
    Saved = 2 "replica {replica} saved<{until}" {
        /// The id of the replica.
        replica: u16,
        /// The replica needs no instance below this one after a restart.
        until: u64,
    }
    /// Forgets the saved positions of the unnamed service, because it is retired.
    Release = 3 "release of saves<{before}" {
        /// The entry is void if a position was recorded in this instance or later. So a delayed
        /// request cannot release a service that has started again.
        before: u64,
    }
    /// Ends the session of a client that has abandoned an unfinished value.
    Expire = 4 "expiry of C{client}#{next} in {session:016x}" {
        /// The id of the client.
        client: u16,
        /// The number of its session.
        session: u64,
        /// The entry is void unless this is still the session's next entry.
        next: u64,
    }
    /// Like [`Control::Saved`], for a replica of a named service.
    ServiceSaved = 12 "replica {replica} of {service} saved<{until}" {
        /// The name of the service.
        service: ServiceName,
        /// The id of the replica.
        replica: u16,
        /// The replica needs no instance below this one after a restart.
        until: u64,
    }
    /// Like [`Control::Release`], for a named service.
    ServiceRelease = 13 "release of {service}'s saves<{before}" {
        /// The name of the service.
        service: ServiceName,
        /// The entry is void if the service recorded a position in this instance or later.
        before: u64,
    }
}

impl Control {
    /// The entry that records the saved position of a replica of this service.
    pub fn saved(service: ServiceName, replica: u16, until: u64) -> Control {
        match service {
            ServiceName::NONE => Control::Saved { replica, until },
            _ => Control::ServiceSaved { service, replica, until },
        }
    }

    /// The entry that forgets the saved positions of this service.
    pub fn release(service: ServiceName, before: u64) -> Control {
        match service {
            ServiceName::NONE => Control::Release { before },
            _ => Control::ServiceRelease { service, before },
        }
    }

    /// The service whose saved positions this entry changes.
    pub fn service(self) -> ServiceName {
        match self {
            Control::ServiceSaved { service, .. } | Control::ServiceRelease { service, .. } => service,
            _ => ServiceName::NONE,
        }
    }

    /// What an entry says, if it is a control entry that this program understands.
    pub fn of(entry: &Entry<'_>) -> Option<Control> {
        match Control::decode(entry.ends.checked_sub(CONTROL)?, entry.piece)? {
            Control::Raise { level } if !(level::stored::CONTROLS..=level::HIGHEST).contains(&level) => None,
            Control::ServiceSaved { service, .. } | Control::ServiceRelease { service, .. }
                if !service.is_named() =>
            {
                None
            }
            control => Some(control),
        }
    }
}

/// Whether an entry is a well-formed control entry, or a piece of a checkpoint above level 1.
pub(crate) fn is_well_formed(entry: &Entry<'_>) -> bool {
    (entry.client, entry.incarnation) == (0, CHECKPOINT)
        && (is_piece(entry.ends) || Control::of(entry).is_some())
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

fn batch(number: u16, fields: &[&[u8]]) -> heapless::Vec<u8, BATCH_MAX> {
    let length = fields.iter().map(|field| field.len()).sum();
    let header =
        EntryHeader { ends: (CONTROL | number).into(), ..EntryHeader::new(0, CHECKPOINT, 0, length) };
    header.as_bytes().iter().chain(fields.iter().copied().flatten()).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Batch, LISTED, PACKET_MAX};

    const RAISE: Control = Control::Raise { level: level::stored::CONTROLS };

    #[test]
    fn a_control_entry_is_read_back_and_fails_the_check_of_level_1() {
        let others = [
            Control::Saved { replica: 7, until: 1 << 40 },
            Control::Release { before: 10 },
            Control::Expire { client: 10, session: 5, next: 6 },
        ];
        for control in [RAISE].into_iter().chain(others) {
            let bytes = control.to_batch();
            let batch = Batch::parse(&bytes).unwrap();
            assert_eq!((batch.control(), batch.level()), (Some(control), level::stored::CONTROLS));
            let entry = batch.entries().next().unwrap();
            assert!(!entry.is_well_formed(), "no client can submit it");
            assert!(entry.ends > LISTED && usize::from(entry.ends - LISTED) > PACKET_MAX, "too long a list");
            assert_eq!((entry.count(), entry.values().count(), entry.bytes().len()), (0, 0, 0));
        }
    }

    #[test]
    fn the_raise_to_level_3_and_its_checkpoints_need_that_level() {
        let level_of = |bytes: &[u8]| Batch::parse(bytes).unwrap().level();
        assert_eq!(
            level_of(&Control::Raise { level: level::stored::MEMBERS }.to_batch()),
            level::stored::MEMBERS
        );
        for level in level::stored::CONTROLS..=level::HIGHEST {
            assert_eq!(level_of(&batch(piece_marker(level) - CONTROL, &[b"state"])), level);
            assert!(!is_control(piece_marker(level)));
        }
    }

    #[test]
    fn entries_of_a_later_release_and_misplaced_ones_are_refused() {
        assert_eq!(Batch::parse(&Control::Raise { level: level::HIGHEST + 1 }.to_batch()), None);
        assert_eq!(Batch::parse(&batch(0xff, &[b"x"])), None);
        assert_eq!(Batch::parse(&batch(1, &[&[2, 0]])), None);
        assert_eq!(Batch::parse(&RAISE.to_batch().repeat(2)), None);
    }
}
