//! Prints the counts as one JSON object. wire/tool/json.md describes it.

use super::hops::NamedDistribution;
use super::{Stat, repairs};
use crate::dump::json::object::{self, Object};

/// One line.
pub fn json(stat: &Stat) -> String {
    let mut text = String::new();
    let mut object = Object::begin(&mut text);
    object.array("files", &stat.files, |to, name| object::push_text(to, name));
    let (first, last) = stat.span_ns.unwrap_or_default();
    object.raw("first_ns", first);
    object.raw("last_ns", last);
    object.objects("packets", &stat.counts.rows, |object, ((sender, kind), row)| {
        object.quoted("sender", sender);
        object.text("kind", kind.name());
        object.number("packets", row.packets);
        object.number("bytes", row.bytes);
        object.number("repeats", row.repeats);
        object.number("again", row.again);
        object.number("cut", row.unread);
        object.number("entries", row.load.entries);
        object.number("entry_bytes", row.load.entry_bytes);
        object.number("ranges", row.load.ranges);
        object.number("instances", row.load.instances);
    });
    object.number("repair_bytes", stat.counts.sum(repairs, |row| row.bytes - row.compared_bytes));
    object.number("malformed", stat.malformed);
    object.number("cut_short", stat.cut_short);
    object.number("sealed", stat.counts.sum(|_| true, |row| row.sealed));
    object.number("other_processes", stat.counts.others);
    object.number("too_late_to_tell", stat.counts.old);
    object.number("foreign_frames", stat.frames.foreign);
    object.number("fragments", stat.frames.fragments);
    let hops = &stat.hops;
    for spread in hops.sizes().into_iter().chain(hops.times()) {
        tell_spread(&mut object, spread);
    }
    object.objects("longest_retries", &hops.longest_retries, |object, (step, retries)| {
        object.text("step", step);
        object.quoted("sender", retries.sender);
        object.raw("from_ns", retries.from_ns);
        object.raw("lasted_ns", retries.lasted_ns);
    });
    object.number("quorum", stat.acceptors.unwrap_or(0) as u64 / 2 + 1);
    object.number("instances_chosen", hops.chosen);
    object.number("instances_chosen_without_2a", hops.chosen_unseen);
    object.number("values_chosen", hops.values);
    object.number("decided_until", stat.decided_until);
    object.raw("piece_ns", stat.packets.piece_ns());
    let number = |to: &mut String, count: &u64| to.push_str(&count.to_string());
    object.array("packets_over_time", stat.packets.counts(), number);
    object.array("values_over_time", stat.values.counts(), number);
    object.number("leader_changes", stat.leader_changes);
    object.objects("leaders", &stat.leaders, |object, leads| {
        object.raw("time_ns", leads.time_ns);
        object.quoted("process", leads.process);
        object.ballot("ballot", leads.ballot);
    });
    object.objects("gaps", stat.counts.gaps(), |object, gap| {
        object.quoted("sender", gap.sender);
        object.text("file", &stat.files[gap.file]);
        object.number("spanned", gap.spanned);
        object.number("missing", gap.missing);
        object.number("expected", gap.expected);
        object.number("lost", gap.lost);
    });
    object.end();
    text.push('\n');
    text
}

/// Prints a distribution, or null if it is empty.
fn tell_spread(object: &mut Object, (key, _, values): NamedDistribution) {
    if values.is_empty() {
        return object.raw(key, "null");
    }
    let [p50, p99] = [0.5, 0.99].map(|share| values.value_at_quantile(share));
    let (count, mean, max) = (values.len(), values.mean(), values.max());
    object.raw(
        key,
        format_args!(r#"{{"count":{count},"mean":{mean:.3},"p50":{p50},"p99":{p99},"max":{max}}}"#),
    );
}
