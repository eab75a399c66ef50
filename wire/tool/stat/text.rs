//! Prints the counts as tables.

use super::counts::{Gap, KindCounts};
use super::hops::{NamedDistribution, Retries};
use super::{Leads, Stat, repairs};
use crate::dump::SenderId;
use crate::text::{RelativeTime, TextBuffer, plural, short};
use hdrhistogram::Histogram;
use wire::Kind;

/// A line of cells.
type Cells = Vec<String>;

/// All tables, without those that would be empty.
pub fn text(stat: &Stat) -> String {
    let sections = [head, packets, repair, sizes, times, retries, over_time, leaders, losses, ending];
    let shown = if stat.counts.rows.is_empty() { &sections[..1] } else { &sections };
    let texts = shown.iter().map(|section| section(stat)).filter(|text| !text.is_empty());
    texts.collect::<Vec<_>>().join("\n")
}

fn head(stat: &Stat) -> String {
    let all = total(stat);
    let (first, last) = stat.span_ns.unwrap_or_default();
    let mut text = TextBuffer::default();
    writeln!(
        text,
        "{} packet{}, {} bytes, of {} processes in {} s, from {} s on",
        number(all.packets),
        plural(all.packets),
        number(all.bytes),
        stat.counts.senders(),
        RelativeTime(last - first),
        RelativeTime(first),
    );
    let mut also = |count: u64, what: &str| {
        if count > 0 {
            writeln!(text, "{} {what}", number(count));
        }
    };
    also(stat.malformed, "malformed: begin as a packet of ours and are none");
    also(stat.cut_short, "cut by the capture within their header: counted nowhere below");
    also(all.sealed, "sealed: counted with their seals, and without unicast losses; --key FILE opens them");
    also(all.unread - all.sealed, "cut by the capture: counted by their unchecked headers");
    also(stat.counts.others, "sightings of packets of further processes: counted nowhere below");
    also(
        stat.counts.old,
        "sightings too late to tell whether the packet had been seen: not counted as packets",
    );
    also(stat.frames.foreign, "frames of others");
    also(stat.frames.fragments, "IP fragments: is `mtu` larger than that of the link?");
    text.0
}

fn packets(stat: &Stat) -> String {
    let all = total(stat);
    let mut rows = Vec::new();
    let mut last: Option<SenderId> = None;
    let row = |name: String, row: &KindCounts| {
        let share = format!("{:.1} %", 100.0 * row.bytes as f64 / all.bytes.max(1) as f64);
        let counts = [row.packets, row.bytes].map(number);
        let rest = [row.repeats, row.again, row.unread - row.sealed]
            .map(|count| if count == 0 { "-".into() } else { number(count) });
        [&[name][..], &counts, &[share], &rest, &[carried(row)]].concat()
    };
    for ((sender, kind), counted) in &stat.counts.rows {
        let name = if last == Some(*sender) { String::new() } else { sender.to_string() };
        last = Some(*sender);
        rows.push(row(format!("{name:<7}{kind}"), counted));
    }
    rows.push(row("all".into(), &all));
    let note = "\
repeats: a 2a of an instance, or a submit of an entry, that was sent before in another packet (in the same ballot)
copies:  the same packet once more in one capture; without multicast that is normal, once for each further
         receiver; loopback, a bridge, `-i any` and a network that duplicates packets add others
";
    table(&["", "packets", "bytes", "share", "repeats", "copies", "cut", "carry, each"], &rows) + note
}

/// The mean content of the packets of a row.
fn carried(row: &KindCounts) -> String {
    let each = |count: u64| count as f64 / (row.packets - row.unread).max(1) as f64;
    if row.load.entries > 0 {
        format!("{:.1} entries, {:.0} bytes", each(row.load.entries), each(row.load.entry_bytes))
    } else if row.load.ranges > 0 {
        format!("{:.1} ranges, {:.1} votes", each(row.load.ranges), each(row.load.instances))
    } else {
        "-".into()
    }
}

fn repair(stat: &Stat) -> String {
    let bytes = stat.counts.sum(repairs, |row| row.bytes - row.compared_bytes);
    let share = 100.0 * bytes as f64 / total(stat).bytes.max(1) as f64;
    let [catch_up, fetch, value] = [Kind::CatchUp, Kind::Fetch, Kind::Repair]
        .map(|sort| number(stat.counts.sum(|kind| kind.whole() == sort, |row| row.packets - row.compared)));
    let mut text =
        format!("repairs: {catch_up} catch-up, {fetch} fetch, {value} value; {share:.1} % of the bytes\n");
    let compared = stat.counts.sum(repairs, |row| row.compared);
    if compared > 0 {
        let (compared, plural) = (number(compared), plural(compared));
        text += &format!(
            "comparisons: {compared} packet{plural}, with which learners check a new leader's log\n"
        );
    }
    text
}

fn sizes(stat: &Stat) -> String {
    let rows = spreads(stat.hops.sizes(), |sizes| {
        let at = |share| number(sizes.value_at_quantile(share));
        let mean = format!("{:.1}", sizes.mean());
        vec![mean, at(0.5), at(0.99), number(sizes.max()), number(sizes.len())]
    });
    table(&["batches", "mean", "p50", "p99", "max", "packets"], &rows)
}

fn times(stat: &Stat) -> String {
    let rows = spreads(stat.hops.times(), |times| {
        let at = |share| short(times.value_at_quantile(share).into());
        vec![at(0.5), at(0.99), short(times.max().into()), number(times.len())]
    });
    let mut text = table(&["times", "p50", "p99", "max", "count"], &rows);
    if !text.is_empty() {
        text +=
            "between sightings; of an entry its first submit, first 2a, and the first ack that covers it\n";
    }
    text
}

fn retries(stat: &Stat) -> String {
    let row = |(&step, retries): (&&str, &Retries)| {
        let name = if step == "question" { "a client's question for a leader" } else { step };
        let from = format!("{} s", RelativeTime(retries.from_ns));
        vec![name.to_owned(), retries.sender.to_string(), from, short(retries.lasted_ns)]
    };
    let mut longest = Vec::from_iter(&stat.hops.longest_retries);
    longest.sort_by_key(|(_, retries)| -retries.lasted_ns);
    table(&["longest retries", "sender", "from", "lasted"], &Vec::from_iter(longest.into_iter().map(row)))
}

/// A row for each distribution that is not empty.
fn spreads(all: [NamedDistribution; 5], cells: impl Fn(&Histogram<u64>) -> Cells) -> Vec<Cells> {
    let measured = all.into_iter().filter(|(_, _, values)| !values.is_empty());
    measured.map(|(_, name, values)| [vec![name.to_owned()], cells(values)].concat()).collect()
}

fn over_time(stat: &Stat) -> String {
    let (hops, sealed) = (&stat.hops, total(stat).sealed);
    let mut text = TextBuffer::default();
    let (packets, values) = (&stat.packets, &stat.values);
    let most = |counts: &[u64]| number(counts.iter().copied().max().unwrap_or_default());
    writeln!(text, "over time: a column is {}", short(packets.piece_ns()));
    writeln!(text, "packets  |{}|  at most {}", packets.line(), most(packets.counts()));
    writeln!(text, "values   |{}|  at most {}", values.line(), most(values.counts()));
    if sealed > 0 && hops.chosen == 0 {
        return text.0 + "values, decisions and their times are unknown, because the packets are sealed\n";
    }
    let cut_votes = stat.counts.sum(|kind| kind == Kind::Phase2b, |row| row.unread);
    let majority =
        stat.acceptors.map(|all| format!(" by a majority ({} of {all})", all / 2 + 1)).unwrap_or_default();
    let values = match (hops.values, hops.chosen_unseen + sealed + cut_votes) {
        (count, 0) => format!("{} value{}", number(count), plural(count)),
        (0, _) => "an unknown number of values".into(),
        (count, _) => format!("at least {} value{}", number(count), plural(count)),
    };
    writeln!(
        text,
        "{values} in {} instance{} chosen{majority}, as far as seen; told decided: below {}",
        number(hops.chosen),
        plural(hops.chosen),
        number(stat.decided_until),
    );
    if hops.chosen_unseen > 0 {
        let unseen = number(hops.chosen_unseen);
        writeln!(
            text,
            "of {unseen} of these instances the 2a is not to be seen, or not whole, so neither how many values it held"
        );
    }
    text.0
}

fn leaders(stat: &Stat) -> String {
    let row = |leads: &Leads| {
        let time = format!("{} s", RelativeTime(leads.time_ns));
        vec![leads.process.to_string(), leads.ballot.to_string(), time]
    };
    let rows: Vec<Cells> = stat.leaders.iter().map(row).collect();
    if rows.is_empty() {
        return "leaders: none is to be seen\n".into();
    }
    let mut text = table(&["leaders", "ballot", "first seen"], &rows);
    let more = stat.leader_changes - stat.leaders.len() as u64;
    if more > 0 {
        text += &format!("and {} more\n", number(more));
    }
    text
}

fn losses(stat: &Stat) -> String {
    if stat.files.len() == 1 {
        return "losses: unknown; name the traces of both the senders and the receivers\n".into();
    }
    let row = |gap: Gap| {
        let name = format!("{:<7}{}", gap.sender.to_string(), stat.files[gap.file]);
        vec![name, format!("{} of {}", number(gap.lost), number(gap.expected))]
    };
    let rows: Vec<Cells> = stat.counts.gaps().into_iter().filter(|gap| gap.lost > 0).map(row).collect();
    if rows.is_empty() {
        return "losses: none\n".into();
    }
    table(&["losses", "lost"], &rows)
        + "lost: what other captures show on its way to an address that this one hears, and this one goes on without\n"
}

fn ending(stat: &Stat) -> String {
    let lines: String = stat.conclusions.iter().map(|conclusion| format!("{conclusion}\n")).collect();
    if lines.is_empty() { lines } else { format!("at the end\n{lines}") }
}

/// The sums of the columns. Entries and votes do not add up.
fn total(stat: &Stat) -> KindCounts {
    let sum = |count: fn(&KindCounts) -> u64| stat.counts.sum(|_| true, count);
    let (packets, bytes, unread) = (sum(|row| row.packets), sum(|row| row.bytes), sum(|row| row.unread));
    let (repeats, again, sealed) = (sum(|row| row.repeats), sum(|row| row.again), sum(|row| row.sealed));
    KindCounts { packets, bytes, again, repeats, unread, sealed, ..KindCounts::default() }
}

/// A table whose first column is aligned left and all others right. Empty if there are no rows.
fn table(heads: &[&str], rows: &[Cells]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let heads: Cells = heads.iter().map(|head| (*head).to_owned()).collect();
    let all = || std::iter::once(&heads).chain(rows);
    let length = |cell: &String| cell.chars().count();
    let widths: Vec<usize> = (0..heads.len())
        .map(|at| all().filter_map(|row| row.get(at)).map(length).max().unwrap_or(0))
        .collect();
    let mut text = String::new();
    for row in all() {
        let mut line = format!("{:1$}", row[0], widths[0]);
        for (cell, width) in row.iter().zip(&widths).skip(1) {
            line += &format!("   {cell:>width$}");
        }
        text += line.trim_end();
        text.push('\n');
    }
    text
}

/// A number with its digits in groups of three.
fn number(value: impl Into<u64>) -> String {
    let digits = value.into().to_string();
    let mut text = String::new();
    for (at, digit) in digits.char_indices() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}
