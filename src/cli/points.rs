//! Positions, times and ages as people write them.
//!
//! | a time | means |
//! |---|---|
//! | `14:03`, `2:03 pm`, `yesterday 14:03:20` | local time, today or yesterday |
//! | `2026-03-01 14:03:20.5` | local time on that day |
//! | `2026-03-01 14:03 UTC`, `14:03 +01:00`, `14:03 Europe/Paris`, `2026-03-01T14:03:20+01:00` | the time in that zone |
//! | `Sun Mar  1 14:03:20 UTC 2026` | the output of `date` in English, or of `date -R` |
//! | `10 minutes ago`, `1d 2h ago` | so long before now |
//!
//! Ambiguous times are refused: a day without a time, `03/04/2026`, the abbreviation of a zone other than
//! the local one, and a local time that a change of the clocks has repeated or skipped. The commands print
//! times in UTC.
//!
//! A value's time is the millisecond in which the archiver saw it, by the clock of the archiver's host. So
//! a restore to a time has no value that was decided later by that clock. It lacks those that were still on
//! their way to the archiver. The archiver asks the leader every second whether it is up to date. A time is
//! refused if the last such confirmation was more than five seconds old, as during an outage. If the
//! archiver's clock was set back, use a position.
//!
//! Values from before the first full backup of a span have no time, so the span's times begin with that
//! backup. An idle cluster adds no files, so a span ends with its last value. Leave `--until` out to
//! restore everything.
//!
//! A single backup can go back as far as its states, or to the first value if its log is not trimmed. Its
//! only times are the stamps that replicas put on calls for timers and request ids. They tell when a call
//! was submitted, in cluster time.

use jiff::ZonedDateTime;
use jiff::civil::{DateTime, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::{Offset, TimeZone};
use paxos_admin::procedures::archive::Timestamp;
use paxos_core::protocol::safety::value_list::Position;
use std::time::Duration;
use wire::syntax::duration;

const FORMS: &str = "write a position such as 5f3c09aa.17.3, or a time such as 14:03, \"yesterday 14:03:20\", \
    \"2026-03-01 14:03 UTC\", 2026-03-01T14:03:20+01:00 or \"10 minutes ago\"";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PositionOrTime {
    Position(Position),
    Time(Timestamp),
}

/// How long something is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Age {
    pub length: Duration,
    /// It was written like `6m`, which means minutes here, and months in some other backup programs.
    pub has_bare_m: bool,
}

/// A time without a zone is local.
pub fn position_or_time(text: &str) -> Result<PositionOrTime, String> {
    read(text.trim(), &ZonedDateTime::now())
}

/// A length of time such as `7d` or `90min`.
pub fn age(text: &str) -> Result<Duration, String> {
    let age = duration::parse(text).filter(|age| age.as_secs() > 0);
    age.ok_or_else(|| "write a time of at least a second with its unit, such as 90min, 12h, 7d or 4w".into())
}

/// The same, or `all`.
pub fn age_or_all(text: &str) -> Result<Age, String> {
    let length = if text == "all" { Duration::MAX } else { age(text).map_err(|hint| hint + ", or `all`")? };
    let has_bare_m = text.strip_suffix('m').is_some_and(|number| number.trim().parse::<f64>().is_ok());
    Ok(Age { length, has_bare_m })
}

/// A time as the clocks of this host show it, unless they show UTC.
pub fn local(time: Timestamp) -> Option<String> {
    let local = jiff::Timestamp::from_millisecond(time.0.try_into().ok()?)
        .ok()?
        .to_zoned_datetime(TimeZone::system());
    (!local.offset().is_zero()).then(|| local.strftime("%F %T%.f %:z").to_string())
}

fn read(text: &str, now: &ZonedDateTime) -> Result<PositionOrTime, String> {
    // A log id has eight digits, which tells a position from a date such as 1.3.2026.
    if let Some(position) = text.parse().ok().filter(|_| text.find('.') == Some(8)) {
        return Ok(PositionOrTime::Position(position));
    }
    let time = match (text.parse::<jiff::Timestamp>(), duration::parse_signed(text)) {
        (Ok(time), _) => time,
        _ if text.starts_with('@') => text[1..]
            .parse()
            .ok()
            .and_then(|seconds| jiff::Timestamp::from_second(seconds).ok())
            .ok_or(FORMS)?,
        (_, Some(back)) if back.is_negative() => now.timestamp().checked_add(back).map_err(|_| FORMS)?,
        (_, Some(_)) if !text.contains(':') => {
            return Err(format!("this is a length of time; write \"{text} ago\""));
        }
        _ => clock_time(text, now)?,
    };
    let milliseconds = time.as_millisecond().try_into().map_err(|_| "this time is before 1970")?;
    Ok(PositionOrTime::Time(Timestamp(milliseconds)))
}

fn clock_time(text: &str, now: &ZonedDateTime) -> Result<jiff::Timestamp, String> {
    let mut words = Vec::from_iter(text.split_whitespace());
    // Go writes the zone's name after its offset.
    if let [_, _, offset, _] = words[..]
        && offset.starts_with(['+', '-'])
    {
        words.pop();
    }
    // `date` puts the year after the zone.
    let has_year =
        words.len() > 4 && words.last().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit()));
    let at = words.len().saturating_sub(1 + usize::from(has_year));
    let name = words.get(at).copied().filter(|_| at > 0).unwrap_or_default();
    let is_abbreviation = name.len() > 2 && name.bytes().all(|byte| byte.is_ascii_uppercase());
    let zone = match name {
        "UTC" | "utc" | "GMT" | "gmt" | "Z" => Some(TimeZone::UTC),
        _ if name.starts_with(['+', '-']) => Some(TimeZone::fixed(offset(name).ok_or(FORMS)?)),
        _ if name.contains('/') => Some(TimeZone::get(name).map_err(|_| FORMS)?),
        _ => None,
    };
    if zone.is_some() || is_abbreviation {
        words.remove(at);
    }
    let (is_abbreviation, zone) =
        (is_abbreviation && zone.is_none(), zone.unwrap_or(now.time_zone().clone()));
    let civil = date_and_time(&words.join(" "), zone.to_datetime(now.timestamp()))?;
    let times = zone.to_ambiguous_timestamp(civil);
    if is_abbreviation {
        // Only that of the local zone has one meaning.
        let is_meant = |time: &jiff::Timestamp| {
            zone.to_offset_info(*time).abbreviation() == name && zone.to_datetime(*time) == civil
        };
        return [times.earlier(), times.later()].into_iter().flatten().find(is_meant).ok_or_else(|| {
            format!(
                "{name} is ambiguous; write UTC, an offset such as +01:00, or a zone such as Europe/Paris"
            )
        });
    }
    times.unambiguous().map_err(|_| {
        format!("{civil} is ambiguous, because the clocks changed then; add UTC or an offset such as +01:00")
    })
}

fn offset(text: &str) -> Option<Offset> {
    Pieces::parse(&format!("2000-01-01T00:00{text}")).ok()?.to_numeric_offset()
}

fn date_and_time(text: &str, now: DateTime) -> Result<DateTime, String> {
    let clock = |text: &str| {
        let formats = ["%H:%M", "%H:%M:%S%.f", "%I:%M %p", "%I:%M:%S %p"];
        formats.iter().find_map(|format| Time::strptime(format, text).ok()).ok_or(FORMS)
    };
    if let Ok(time) = clock(text) {
        let today = Some(now.date().to_datetime(time)).filter(|time| *time <= now);
        return today.ok_or_else(|| {
            format!("it is not yet {text} today; write \"yesterday {text}\", or add the date")
        });
    }
    // The forms of `date` in the common English locales, of `date -R`, of systemd and of nginx.
    let dates = [
        "%a %F %T",
        "%Y/%m/%d %T",
        "%d %b %Y %T",
        "%a %b %d %T %Y",
        "%a %b %d %I:%M:%S %p %Y",
        "%a %d %b %T %Y",
    ];
    let mut dates = dates.into_iter().chain(["%a %d %b %Y %I:%M:%S %p", "%a %d %b %Y %T", "%a, %d %b %Y %T"]);
    if let Some(time) = dates.find_map(|format| DateTime::strptime(format, text).ok()) {
        return Ok(time);
    }
    let separators: &[char] =
        if text.starts_with(|first: char| first.is_ascii_digit()) { &[' ', 'T'] } else { &[' '] };
    let (day, time) = text.split_once(separators).unwrap_or((text, ""));
    let date = match day.to_lowercase().as_str() {
        "today" => now.date(),
        "yesterday" => now.date().yesterday().map_err(|_| FORMS)?,
        _ => Pieces::parse(day).ok().filter(|day| day.time().is_none()).ok_or(FORMS)?.date(),
    };
    if time.is_empty() {
        return Err(format!("a whole day is ambiguous; add the time, as in \"{day} 23:59:59\""));
    }
    Ok(date.to_datetime(clock(time)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_core::protocol::random::Random;

    const CASES: [(&str, &str); 40] = [
        ("Sun 2026-11-01 14:03:20 UTC", "2026-11-01T14:03:20.000Z"),
        ("2026-11-01 14:03:20 -0500 EST", "2026-11-01T19:03:20.000Z"),
        ("2026/11/01 14:03:20", "2026-11-01T13:03:20.000Z"),
        ("1 Nov 2026 14:03:20", "2026-11-01T13:03:20.000Z"),
        ("@86400", "1970-01-02T00:00:00.000Z"),
        ("5f3c09aa.17.3", "5f3c09aa.17.3"),
        ("9:03", "2026-11-02T08:03:00.000Z"),
        ("09:03:20", "2026-11-02T08:03:20.000Z"),
        ("9:03 UTC", "2026-11-02T09:03:00.000Z"),
        ("yesterday 2:03 pm", "2026-11-01T13:03:00.000Z"),
        ("2026-07-01 14:03:20.25", "2026-07-01T12:03:20.250Z"),
        ("2026-07-01 14:03 -05:00", "2026-07-01T19:03:00.000Z"),
        ("2026-10-25T02:30+02:00", "2026-10-25T00:30:00.000Z"),
        ("10 minutes ago", "2026-11-02T11:50:00.000Z"),
        ("1d 2h ago", "2026-11-01T10:00:00.000Z"),
        ("2026-10-25 02:30", "the clocks changed"),
        ("2026-03-29 02:30", "the clocks changed"),
        ("2026-07-01", "a whole day"),
        ("yesterday", "a whole day"),
        ("14:03", "not yet 14:03 today"),
        ("9:03 CST", "CST is ambiguous"),
        ("9:03 +02:00", "2026-11-02T07:03:00.000Z"),
        ("yesterday 9:03 -0500", "2026-11-01T14:03:00.000Z"),
        ("9:03 GMT", "2026-11-02T09:03:00.000Z"),
        ("9:03 CET", "2026-11-02T08:03:00.000Z"),
        ("9:03 CEST", "CEST is ambiguous"),
        ("Yesterday 14:03", "2026-11-01T13:03:00.000Z"),
        ("Sun Nov  1 14:03:20 UTC 2026", "2026-11-01T14:03:20.000Z"),
        ("Wed Jul  1 14:03:20 CEST 2026", "2026-07-01T12:03:20.000Z"),
        ("Sun Nov  1 02:03:20 PM CET 2026", "2026-11-01T13:03:20.000Z"),
        ("Sun 01 Nov 2026 02:03:20 PM CET", "2026-11-01T13:03:20.000Z"),
        ("Sun  1 Nov 14:03:20 -03 2026", "2026-11-01T17:03:20.000Z"),
        ("Sun, 01 Nov 2026 14:03:20 +0100", "2026-11-01T13:03:20.000Z"),
        ("Sun, 01 Nov 2026 14:03:20 CST", "CST is ambiguous"),
        ("Sun Oct 25 02:30:00 CEST 2026", "2026-10-25T00:30:00.000Z"),
        ("Mon Nov  1 14:03:20 UTC 2026", FORMS),
        ("10m", "10m ago"),
        ("03/04/2026 10:00", FORMS),
        ("1.3.2026", FORMS),
        ("1403", FORMS),
    ];

    fn outcome(text: &str) -> String {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        match read(text, &"2026-11-02T12:00Z".parse::<jiff::Timestamp>().unwrap().to_zoned_datetime(zone)) {
            Ok(PositionOrTime::Position(position)) => position.to_string(),
            Ok(PositionOrTime::Time(time)) => time.to_string(),
            Err(sentence) => format!("refused: {sentence}"),
        }
    }

    #[test]
    fn a_time_has_one_meaning_or_is_refused() {
        for (text, expected) in CASES {
            assert!(outcome(text).contains(expected), "{text}: {}", outcome(text));
        }
    }

    #[test]
    fn only_a_bare_m_may_be_meant_as_months() {
        let read = |text| age_or_all(text).map(|age| (age.length.as_secs(), age.has_bare_m));
        let ages = ["6m", "6min", "1h 30m", "all"].map(read);
        assert_eq!(ages, [(360, true), (360, false), (5400, false), (u64::MAX, false)].map(Ok));
    }

    #[test]
    fn any_text_is_refused_or_printed_in_a_form_that_means_the_same() {
        let mut random = Random::new(1);
        let mut below = |bound: usize| (random.draw() >> 8) as usize % bound;
        for _ in 0..3000 {
            let [front, back] = [(); 2].map(|()| CASES[below(CASES.len())].0);
            let middle = ["", "9", "99999", " ", "é", "-"][below(6)];
            let printed =
                outcome(&[&front[..below(front.len())], middle, &back[below(back.len())..]].concat());
            assert!(printed.starts_with("refused") || outcome(&printed) == printed, "{printed}");
            let time = Timestamp(below(1 << 45) as u64);
            assert_eq!(time.to_string().parse::<jiff::Timestamp>().unwrap().as_millisecond() as u64, time.0);
        }
    }
}
