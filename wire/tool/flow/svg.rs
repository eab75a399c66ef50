//! Writes the picture as SVG.

use super::escape::Escaped;
use super::event::{DrawnEvent, Outcome, shortened};
use super::gather::{ArrivalEvidence, Gathered, Participant};
use super::layout::{Arrow, CHARACTER, Diagram, LABEL_STEP, NOTE_CHARACTER, Row, layout, seconds};
use crate::explain::{Conclusion, ElectionVerb};
use crate::text::{TextBuffer, short};
use std::collections::BTreeMap;
use wire::{Kind, Role};

/// The style of the picture. The page needs it, too.
pub const STYLE: &str = include_str!("picture.css");

/// The height of title and legend, px.
const HEAD: f64 = 118.0;
/// The free space at the top in a page, which has its own title and legend, px.
const PAGE_HEAD: f64 = 8.0;
/// The height of the names of the processes, px.
const NAMES: f64 = 44.0;

/// The height of a line that says what is open at the end, px.
const ENDING_STEP: f64 = 15.0;
/// The width of the legend, px.
const WIDTH_MIN: f64 = 1010.0;

/// Appends the picture as an `svg` element. Only a standalone picture has a title and a legend.
pub fn picture(to: &mut TextBuffer, all: &Gathered, title: &str, standalone: bool) {
    let top = if standalone { HEAD } else { PAGE_HEAD };
    let layout = &layout(all, top + NAMES);
    let ending: Vec<String> = all.conclusions.iter().map(Conclusion::to_string).collect();
    let longest = ending.iter().map(|line| line.chars().count()).max().unwrap_or(0);
    let width = layout.width.max(WIDTH_MIN).max(40.0 + NOTE_CHARACTER * longest as f64);
    let height = layout.height + ENDING_STEP * ending.len() as f64;
    writeln!(
        to,
        r#"<svg xmlns="http://www.w3.org/2000/svg" id="picture" viewBox="0 0 {width:.0} {height:.0}" width="{width:.0}" height="{height:.0}" font-family="DejaVu Sans, Verdana, sans-serif" font-size="10">"#
    );
    if standalone {
        writeln!(to, "<title>{}</title>\n<style>\n{STYLE}</style>", Escaped(title));
        writeln!(to, r#"<rect class="paper" width="100%" height="100%"/>"#);
        writeln!(to, r#"<text class="title" x="20" y="26">{}</text>"#, Escaped(title));
        legend(to, all);
    }
    axis(to, layout, top);
    lines(to, all, layout, top);
    for (event, row) in all.events.iter().zip(&layout.rows) {
        write!(to, r#"<g class="e c{}""#, hue(event.kind));
        if !event.instances.is_empty() {
            let ranges: Vec<_> =
                event.instances.iter().map(|(first, last)| format!("{first}-{last}")).collect();
            write!(to, r#" data-i="{}""#, ranges.join(" "));
        }
        write!(to, "><title>{} {}", seconds(event.first_ns), Escaped(&event.line));
        if event.count > 1 {
            let last = seconds(event.last_ns);
            write!(
                to,
                "\nthe first of {} alike, the last at {last}: {}",
                event.count,
                Escaped(&event.label())
            );
        }
        write!(to, "\nto {}{}", event.destination, receivers(all, row));
        for remark in &event.remarks {
            write!(to, "\n{}", Escaped(remark));
        }
        to.0.push_str("</title>");
        ways(to, layout, row, event.count > 1);
        to.0.push_str("</g>\n");
    }
    // Labels are drawn over all arrows.
    for (event, row) in all.events.iter().zip(&layout.rows) {
        words(to, layout, event, row);
    }
    for (at, line) in ending.iter().enumerate() {
        let y = layout.height + ENDING_STEP * at as f64 + 4.0;
        writeln!(to, r#"<text class="ending" x="20" y="{y:.1}">{}</text>"#, Escaped(line));
    }
    // The names are drawn last, because a page keeps them visible while it scrolls.
    names(to, all, layout, top);
    to.0.push_str("</svg>\n");
}

/// The number of a kind's colour in `picture.css`.
fn hue(kind: Kind) -> usize {
    kind.info().topic as usize
}

/// Draws the label and the notes of an event.
fn words(to: &mut TextBuffer, layout: &Diagram, event: &DrawnEvent, row: &Row) {
    let (x, y) = (layout.columns[row.column], row.y);
    write!(to, r#"<g class="w c{}">"#, hue(event.kind));
    let label = event.label();
    let wide = CHARACTER * label.chars().count() as f64;
    write!(
        to,
        r#"<rect class="under" x="{:.1}" y="{:.1}" width="{wide:.1}" height="10"/>"#,
        x - 5.0 - wide,
        y - 10.0
    );
    write!(to, r#"<text class="l" x="{:.0}" y="{:.1}">{}</text>"#, x - 5.0, y - 1.5, Escaped(&label));
    if event.notes.len() + event.remarks.len() > 0 {
        write!(to, r#"<path class="to-note" d="M{x:.0} {y:.1}H{:.0}"/>"#, layout.notes - 4.0);
        write!(to, r#"<path class="mark" d="M{x:.0} {:.1}l4 4l-4 4l-4 -4z"/>"#, y - 4.0);
    }
    let mut notes: Vec<String> = event.notes.iter().map(Outcome::to_string).collect();
    notes.extend(event.remarks.iter().map(|remark| shortened(remark, 21)));
    for (at, note) in notes.iter().enumerate() {
        let y = y + at as f64 * LABEL_STEP + 3.5;
        write!(to, r#"<text class="note" x="{:.0}" y="{y:.1}">{}</text>"#, layout.notes, Escaped(note));
    }
    to.0.push_str("</g>\n");
}

/// The receivers of an event, in words.
fn receivers(all: &Gathered, row: &Row) -> String {
    if row.unknown {
        return ", and who listens there is not known".into();
    }
    let receiver = |arrow: &Arrow| {
        let process = all.processes[arrow.column].id;
        match arrow.way {
            ArrivalEvidence::Seen(time_ns) => format!("{process} at {}", seconds(time_ns)),
            ArrivalEvidence::Inferred => process.to_string(),
            ArrivalEvidence::Lost(1) => format!("{process} lost"),
            ArrivalEvidence::Lost(count) => format!("{process} {count} lost"),
        }
    };
    let receivers: Vec<String> = row.arrows.iter().map(receiver).collect();
    if receivers.is_empty() { String::new() } else { format!(": {}", receivers.join(", ")) }
}

fn ways(to: &mut TextBuffer, layout: &Diagram, row: &Row, several: bool) {
    let (x, y) = (layout.columns[row.column], row.y);
    let more = if several { " many" } else { "" };
    let of = |kind: fn(&ArrivalEvidence) -> bool| {
        row.arrows.iter().filter(move |arrow| kind(&arrow.way)).collect::<Vec<_>>()
    };
    let end = |arrow: &Arrow| (layout.columns[arrow.column], arrow.y);
    let guessed = of(|way| matches!(way, ArrivalEvidence::Inferred));
    if !guessed.is_empty() {
        write!(to, r#"<path class="a guess{more}" d=""#);
        // On each side, one line reaches to the farthest receiver.
        let (left, right): (Vec<&Arrow>, Vec<&Arrow>) =
            guessed.iter().partition(|arrow| arrow.column < row.column);
        for arrow in left.first().into_iter().chain(right.last()) {
            write!(to, "M{x:.0} {y:.1}L{:.0} {:.1}", end(arrow).0, end(arrow).1);
        }
        write!(to, r#""/><path class="a head" d=""#);
        for arrow in guessed {
            head(to, (x, y), end(arrow));
        }
        to.0.push_str("\"/>");
    }
    let seen = of(|way| matches!(way, ArrivalEvidence::Seen(_)));
    if !seen.is_empty() {
        write!(to, r#"<path class="a{more}" d=""#);
        for arrow in seen {
            write!(to, "M{x:.0} {y:.1}L{:.0} {:.1}", end(arrow).0, end(arrow).1);
            head(to, (x, y), end(arrow));
        }
        to.0.push_str("\"/>");
    }
    for arrow in of(|way| matches!(way, ArrivalEvidence::Lost(_))) {
        let (end_x, end_y) = end(arrow);
        let at = (end_x - 14.0 * (end_x - x).signum(), end_y - 1.0);
        write!(to, r#"<path class="a lost" d="M{x:.0} {y:.1}L{:.1} {:.1}"#, at.0, at.1);
        write!(to, r#"M{:.1} {:.1}l8 8m0 -8l-8 8"/>"#, at.0 - 4.0, at.1 - 4.0);
    }
    if row.unknown {
        write!(to, r#"<path class="a guess" d="M{x:.0} {y:.1}l22 6"/>"#);
        write!(to, r#"<text class="q" x="{:.0}" y="{:.1}">?</text>"#, x + 25.0, y + 10.0);
    }
    write!(to, r#"<circle class="dot" cx="{x:.0}" cy="{y:.1}" r="1.8"/>"#)
}

/// Draws the head of an arrow.
fn head(to: &mut TextBuffer, from: (f64, f64), end: (f64, f64)) {
    let length = (end.0 - from.0).hypot(end.1 - from.1).max(1.0);
    let (dx, dy) = ((end.0 - from.0) / length, (end.1 - from.1) / length);
    let (x, y) = (end.0 - 1.0 * dx, end.1 - 1.0 * dy);
    let (back_x, back_y) = (x - 7.0 * dx, y - 7.0 * dy);
    let (side_x, side_y) = (2.8 * dy, -2.8 * dx);
    write!(
        to,
        "M{:.1} {:.1}L{x:.1} {y:.1}L{:.1} {:.1}",
        back_x + side_x,
        back_y + side_y,
        back_x - side_x,
        back_y - side_y
    )
}

fn axis(to: &mut TextBuffer, layout: &Diagram, top: f64) {
    writeln!(to, r#"<g class="axis">"#);
    let right = layout.columns.last().copied().unwrap_or_default() + 14.0;
    for tick in &layout.ticks {
        let class = if tick.whole { "whole" } else { "part" };
        write!(to, r#"<path class="{class}" d="M88 {:.1}h6"/>"#, tick.y);
        writeln!(to, r#"<text class="{class}" x="84" y="{:.1}">{}</text>"#, tick.y + 3.5, tick.text);
    }
    write!(to, r#"<path d="M91 {:.1}V{:.1}"/>"#, top + NAMES - 12.0, layout.height - 14.0);
    for (y, ns) in &layout.breaks {
        write!(to, r#"<path class="gap" d="M91 {y:.1}H{right:.0}"/>"#);
        write!(to, r#"<path class="cut" d="M86 {:.1}l10 -4M86 {:.1}l10 -4"/>"#, y, y + 4.0);
        writeln!(to, r#"<text class="gap" x="80" y="{:.1}">{}</text>"#, y + 3.5, short(*ns));
    }
    writeln!(to, "</g>")
}

fn lines(to: &mut TextBuffer, all: &Gathered, layout: &Diagram, top: f64) {
    writeln!(to, r#"<g class="lines">"#);
    let bottom = layout.height - 14.0;
    let begin_ns = all.events.first().map(|event| event.first_ns);
    for (process, x) in all.processes.iter().zip(&layout.columns) {
        // If it started before the first event, it is drawn from the top.
        let born = process.born_ns.filter(|born| begin_ns.is_some_and(|begin| begin <= *born));
        let first = all.events.iter().position(|event| event.sender == process.id);
        let born = born.and(first).map_or(top + NAMES - 12.0, |at| layout.rows[at].y);
        let mut from = top + NAMES - 12.0;
        let mut piece = |class: &str, until: f64| {
            if until > from {
                writeln!(to, r#"<path class="{class}" d="M{x:.0} {from:.1}V{until:.1}"/>"#);
                from = until;
            }
        };
        piece("unborn", born);
        for (last, next) in absences(all, layout, process) {
            piece("life", last);
            piece("unborn", next);
        }
        piece("life", bottom);
        if let Some(y) = process.ended_ns.map(|ended| y_after(all, layout, ended)) {
            write!(to, r#"<path class="end" d="M{:.0} {y:.1}h14"/>"#, x - 7.0);
            writeln!(
                to,
                r#"<text class="remark" x="{:.0}" y="{:.1}">its trace ends</text>"#,
                x + 10.0,
                y + 3.5
            );
        }
    }
    let before =
        all.led_before.and_then(|leader| all.processes.iter().position(|process| process.id == leader));
    let before = before.map(|column| (Some(column), top + NAMES - 12.0));
    let mut leads = before.into_iter().chain(leads(all, layout)).peekable();
    while let Some((column, y)) = leads.next() {
        let (Some(column), until) = (column, leads.peek().map_or(bottom, |(_, y)| *y)) else { continue };
        // The lead ends when the process does.
        let absences = absences(all, layout, &all.processes[column]);
        let left = absences.into_iter().find(|(_, next)| *next > y).map(|(last, _)| last.max(y));
        let (x, until) = (layout.columns[column], until.min(left.unwrap_or(bottom)));
        writeln!(to, r#"<path class="leads" d="M{x:.0} {y:.1}V{until:.1}"/>"#);
    }
    writeln!(to, "</g>")
}

/// The first and last y of each time between two incarnations of a process, and of the time after its end.
fn absences(all: &Gathered, layout: &Diagram, process: &Participant) -> Vec<(f64, f64)> {
    let absence = |(last, next): (i128, i128)| {
        let next = layout.rows.get(all.events.partition_point(|event| event.first_ns < next));
        (y_after(all, layout, last), next.map_or(layout.height - 14.0, |row| row.y))
    };
    process
        .absent_ns
        .iter()
        .copied()
        .chain(process.ended_ns.map(|ended| (ended, i128::MAX)))
        .map(absence)
        .collect()
}

/// A y just below the last event up to this time.
fn y_after(all: &Gathered, layout: &Diagram, time_ns: i128) -> f64 {
    let until = all.events.partition_point(|event| event.first_ns <= time_ns);
    layout
        .rows
        .get(until.saturating_sub(1))
        .map_or(0.0, |row| row.y + if until > 0 { 2.0 * LABEL_STEP } else { -LABEL_STEP })
}

/// The y of each change of leader, and the column of the new one. A resignation has none.
fn leads(all: &Gathered, layout: &Diagram) -> Vec<(Option<usize>, f64)> {
    let notes = all
        .events
        .iter()
        .zip(&layout.rows)
        .flat_map(|(event, row)| event.notes.iter().map(move |note| (note, row)));
    let change = |(note, row): (&Outcome, &Row)| match note {
        Outcome::Election(_, ElectionVerb::Leads, _) => Some((Some(row.column), row.y)),
        Outcome::Election(_, ElectionVerb::Resigns, _) => Some((None, row.y)),
        _ => None,
    };
    notes.filter_map(change).collect()
}

fn names(to: &mut TextBuffer, all: &Gathered, layout: &Diagram, top: f64) {
    writeln!(to, r#"<g id="names">"#);
    writeln!(
        to,
        r#"<rect class="paper" x="0" y="{:.1}" width="{:.0}" height="{:.1}"/>"#,
        top - PAGE_HEAD,
        layout.width.max(WIDTH_MIN),
        NAMES - 14.0 + PAGE_HEAD
    );
    for role in Role::ALL {
        let of_role =
            all.processes.iter().zip(&layout.columns).filter(|(process, _)| process.id.role == role);
        let xs: Vec<f64> = of_role.map(|(_, x)| *x).collect();
        if let (Some(first), Some(last)) = (xs.first(), xs.last()) {
            let plural = if xs.len() == 1 { "" } else { "s" };
            let middle = (first + last) / 2.0;
            writeln!(to, r#"<text class="role" x="{middle:.0}" y="{:.1}">{role}{plural}</text>"#, top + 8.0);
        }
    }
    for (process, x) in all.processes.iter().zip(&layout.columns) {
        let y = top + 13.0;
        write!(to, r#"<rect class="name" x="{:.0}" y="{y:.1}" width="44" height="17" rx="4"/>"#, x - 22.0);
        writeln!(to, r#"<text class="name" x="{x:.0}" y="{:.1}">{}</text>"#, y + 12.5, process.id);
    }
    writeln!(to, "</g>")
}

/// The sentences of the legend.
pub fn remarks(all: &Gathered) -> Vec<String> {
    let mut remarks = Vec::new();
    let ways = if !all.has_traces {
        "Dashed: who receives, and when, is inferred from who listens where; losses cannot be known from this capture."
    } else {
        "Solid: the receiver's own trace shows the packet. Crossed out: it was lost. Dashed: inferred from who listens where."
    };
    remarks.push(ways.into());
    let votes = all.acceptors.map(|count| format!(", which takes {} of {count} votes,", count / 2 + 1));
    remarks.push(format!(
        "Diamond: a decision{} or a change of the leader. Thick line: who leads. Dotted: not running, as far as is known. Long gaps are cut short.",
        votes.unwrap_or_default()
    ));
    let mut rest = Vec::new();
    if all.together {
        rest.push("to keep the picture small, packets alike are drawn as one where the first was sent, with their number".to_owned());
    }
    if all.left_out > 0 {
        rest.push(format!("{} packets are left out: too many processes or kinds", all.left_out));
    }
    if all.not_drawn > 0 {
        rest.push(format!("{} pieces that are malformed or cut are not drawn", all.not_drawn));
    }
    if !rest.is_empty() {
        remarks.push(format!("Note: {}.", rest.join("; ")));
    }
    remarks
}

/// The colours in the picture, with their kinds.
pub fn hues(all: &Gathered) -> BTreeMap<usize, String> {
    let mut hues = BTreeMap::new();
    // The labels of an explained picture need no legend.
    for event in all.events.iter().filter(|_| !all.is_explained) {
        hues.entry(hue(event.kind)).or_insert_with(|| {
            let alike = Kind::ALL.into_iter().filter(|kind| hue(*kind) == hue(event.kind));
            alike.map(Kind::name).collect::<Vec<_>>().join(", ")
        });
    }
    hues
}

fn legend(to: &mut TextBuffer, all: &Gathered) {
    writeln!(to, r#"<g class="legend">"#);
    let mut x = 20.0;
    for (hue, name) in hues(all) {
        write!(to, r#"<path class="a swatch c{hue}" d="M{x:.0} 44h20m-5 -3l5 3l-5 3"/>"#);
        writeln!(to, r#"<text x="{:.0}" y="47.5">{name}</text>"#, x + 25.0);
        x += 25.0 + 5.9 * name.len() as f64 + 18.0;
    }
    for (at, remark) in remarks(all).iter().enumerate() {
        writeln!(
            to,
            r#"<text class="remark" x="20" y="{:.0}">{}</text>"#,
            66.0 + 14.0 * at as f64,
            Escaped(remark)
        );
    }
    writeln!(to, "</g>")
}
