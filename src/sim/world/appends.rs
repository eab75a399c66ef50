//! The overlapping writes of an acceptor. They end in any order, and a crash loses or tears any of them.

use super::World;
use super::environment::Surroundings;
use crate::check::Checked;
use crate::disk::Disk;
use crate::process::{PendingAppend, Process, ProcessIo};
use crate::script::Moment;
use paxos_core::journal::{Append, Medium};
use wire::ProcessId;

impl World {
    /// Each append has a thread with delays of its own, so it may overtake others.
    pub(super) fn begin_append(&mut self, io: &mut ProcessIo, disk: &Disk, append: Append) {
        let (begun, return_time) = self.draw_thread_delays();
        if !io.appends.is_empty() {
            self.count("writes overlap");
        }
        // A process that has died within its turn writes nothing more.
        if !io.is_muted && io.doom.is_none_or(|(_, crash)| crash.moment != Moment::BeforeWriting) {
            io.appends.push(PendingAppend {
                append,
                begun,
                due: begun + disk.slow,
                return_time,
                result: None,
            });
        }
    }

    /// Lets the disk work until now. A crash of the acceptor decides at once how far it gets.
    pub(super) fn advance_appends(&mut self, start: usize, process: &mut Process, me: ProcessId) -> Checked {
        while !process.io.is_muted
            && let Some(at) = (0..process.io.appends.len()).min_by_key(|at| process.io.appends[*at].due)
        {
            let (moment, pending) =
                (process.io.doom.map(|(_, crash)| crash.moment), &mut process.io.appends[at]);
            if matches!(moment, Some(Moment::BeforeWriting | Moment::BeforeSyncing)) {
                process.io.is_muted = true;
            } else if moment.is_none() && self.now < pending.due {
                break;
            } else if pending.result.is_none() {
                let disk = &mut process.node.journal().expect("no job runs beside appends").medium;
                pending.result = Some(self.write_append(process.io.host.disk(me.id), disk, &pending.append));
                pending.due += pending.return_time;
            } else {
                if at > 0 {
                    self.count("write overtaken");
                }
                let PendingAppend { append, result, .. } = process.io.appends.remove(at);
                let written = result.expect("the write has ended").map(|()| append);
                let env = &mut Surroundings { world: self, start, io: &mut process.io };
                let done = process.node.append_done(process.clock.local(env.world.now), written, env);
                self.end_write(process, me, done)?;
            }
        }
        Ok(())
    }

    fn write_append(&mut self, key: u16, disk: &mut Disk, append: &Append) -> std::io::Result<()> {
        let (place, before) = (append.place, disk.written);
        let result =
            disk.write(place.segment, place.offset, append.bytes()).and_then(|()| disk.sync(place.segment));
        self.note_write(key, disk.written - before);
        self.note_synced(key, disk);
        result
    }

    /// Decides for each unfinished write of a dying process whether it has reached the disk, without a sync.
    pub(super) fn interrupt_appends(&mut self, appends: Vec<PendingAppend>, disk: &mut Disk) {
        let mut has_gap = false;
        for PendingAppend { append, result, .. } in appends {
            if result.is_none() && self.chance.once_in(3) {
                has_gap = true;
                continue;
            }
            if result.is_none() {
                let _ = disk.write(append.place.segment, append.place.offset, append.bytes()); // nobody hears of it
            }
            if has_gap {
                self.count("frame behind a gap");
            }
        }
    }
}
