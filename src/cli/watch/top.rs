//! `paxos top`: a live view of a cluster in the terminal.
//!
//! [`draw`] is a pure function of the cluster, so tests can check its cells; [`run`] owns the
//! terminal.

use super::table::{Rows, listed, needs_attention, process_lines};
use super::watcher::Watcher;
use crate::finding::{self, Finding, Severity, with_advice};
use crate::interrupt::is_interrupted;
use paxos_admin::health::cluster::{ClusterView, ListedProcess};
use paxos_admin::health::judge::judge;
use paxos_admin::health::process::ObservedProcess;
use paxos_core::protocol::Nanos;
use paxos_core::text::{counted, grouped, rate, span};
use ratatui::Frame;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Borders, Paragraph, Sparkline, Wrap};
use std::collections::{BTreeSet, VecDeque};
use std::io::IsTerminal;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};
use wire::Role;
use wire::status::state;

/// Time between two frames while no key is pressed.
const FRAME: Duration = Duration::from_millis(250);
/// Time between two points of the charts.
const POINT: Nanos = 1_000_000_000;
/// Points kept for the charts: the width of a wide terminal.
const POINTS_MAX: usize = 400;
/// Lower terminals show no advice.
const SPACIOUS: u16 = 32;
/// Lines for events: at least the first, and at most the second before the charts get the rest.
const EVENTS_SHOWN: std::ops::Range<u16> = 3..12;
/// Least lines of a chart, its title included.
const CHART_MIN: u16 = 4;
/// Bars in the history of a process.
const SPARKS: usize = 10;

const BAD: Style = Style::new().fg(Color::Red).add_modifier(Modifier::BOLD);
const ODD: Style = Style::new().fg(Color::Yellow);
const GOOD: Style = Style::new().fg(Color::Green);
const HEAD: Style = Style::new().add_modifier(Modifier::BOLD);
const FAINT: Style = Style::new().add_modifier(Modifier::DIM);

#[derive(Debug, Default)]
pub struct Dashboard {
    /// Values and instances per second of the whole cluster, for each second.
    history: VecDeque<[u64; 2]>,
    noted: Nanos,
    /// Rows of the table above the visible ones.
    scrolled: usize,
    without_clients: bool,
    rows: Rows,
    /// The kinds of the last problems. A new one, or the end of one, is an event.
    problems: BTreeSet<&'static str>,
}

/// Runs until the user presses `q`, or a signal ends it.
pub fn run(watcher: &mut Watcher) -> Result<(), String> {
    if !std::io::stdout().is_terminal() {
        return Err("paxos top needs a terminal on stdout; use `paxos status` in scripts".into());
    }
    let failed = |error: std::io::Error| format!("the terminal: {error}");
    // This also restores the terminal after a panic.
    let mut terminal = ratatui::try_init().map_err(failed)?;
    let result = (|| {
        // A stdin that is no terminal, such as a file, would always be readable. Keys come from the
        // terminal anyway.
        let keys = Some(std::io::stdin()).filter(IsTerminal::is_terminal);
        let mut view = Dashboard::default();
        let mut drawn = Instant::now();
        watcher.logs = false;
        // SIGHUP may only mean new keys, so the terminal itself must tell that it has gone.
        while !is_interrupted() {
            watcher.listen(FRAME.saturating_sub(drawn.elapsed()), keys.as_ref().map(AsFd::as_fd))?;
            if !std::io::stdout().is_terminal() {
                break;
            }
            let mut is_due = drawn.elapsed() >= FRAME;
            while event::poll(Duration::ZERO).map_err(failed)? {
                is_due = true;
                if let Event::Key(key) = event::read().map_err(failed)?
                    && view.press(key)
                {
                    return Ok(());
                }
            }
            if !is_due {
                continue; // a frame for each packet would take longer than the packets take to come
            }
            drawn = Instant::now();
            let (now, listener) = (watcher.listener.now(), &mut watcher.listener);
            let warm = listener.cluster.is_warm(now);
            let findings = if warm { judge(&listener.cluster, now) } else { Vec::new() };
            view.update(&mut listener.cluster, &findings, now);
            terminal
                .draw(|frame| draw(frame, &mut view, &listener.cluster, &findings, now))
                .map_err(failed)?;
        }
        Ok(())
    })();
    // Some terminals keep remains on the screen when they were enlarged meanwhile.
    let _ = terminal.clear().and_then(|()| terminal.set_cursor_position((0, 0)));
    ratatui::restore();
    result
}

impl Dashboard {
    /// Handles a key. Returns whether to quit.
    fn press(&mut self, key: KeyEvent) -> bool {
        if key.kind == KeyEventKind::Release {
            return false;
        }
        match key.code {
            KeyCode::Char('q') | KeyCode::Esc => return true,
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => return true,
            KeyCode::Char('c') => (self.without_clients, self.scrolled) = (!self.without_clients, 0),
            KeyCode::Char('a') => {
                (self.rows, self.scrolled) =
                    (if self.rows == Rows::All { Rows::Overview } else { Rows::All }, 0)
            }
            KeyCode::Down | KeyCode::Char('j') => self.scrolled += 1,
            KeyCode::Up | KeyCode::Char('k') => self.scrolled = self.scrolled.saturating_sub(1),
            KeyCode::PageDown => self.scrolled += 10,
            KeyCode::PageUp => self.scrolled = self.scrolled.saturating_sub(10),
            _ => {}
        }
        false
    }

    /// Extends the history, and turns new and solved problems into events.
    fn update(&mut self, cluster: &mut ClusterView, findings: &[Finding], now: Nanos) {
        if now >= self.noted + POINT {
            self.noted = now;
            if self.history.len() == POINTS_MAX {
                self.history.pop_front();
            }
            self.history.push_back([cluster.values(now), cluster.rate(now)].map(|rate| rate.round() as u64));
        }
        let problems = findings.iter().filter(|finding| finding.severity == Severity::Problem);
        let problems: BTreeSet<&'static str> = problems.map(|finding| finding.kind).collect();
        for kind in problems.difference(&self.problems) {
            cluster.event(now, format!("problem: {kind}"));
        }
        for kind in self.problems.difference(&problems) {
            cluster.event(now, format!("solved: {kind}"));
        }
        self.problems = problems;
    }
}

pub fn draw(
    frame: &mut Frame,
    view: &mut Dashboard,
    cluster: &ClusterView,
    findings: &[Finding],
    now: Nanos,
) {
    let (mut rows, omitted) = listed(cluster, view.rows, now);
    rows.retain(|listed| !view.without_clients || listed.role != Role::Client);
    if !cluster.is_warm(now) {
        rows.retain(|listed| listed.observed.is_some()); // The others may just not have been heard yet.
    }
    let (width, height) = (usize::from(frame.area().width.max(1)), frame.area().height);
    let spacious = height >= SPACIOUS;
    let lines = |lines: &[Line<'_>]| {
        let lines: usize = lines.iter().map(|line| line.width().div_ceil(width).max(1)).sum();
        u16::try_from(lines).unwrap_or(u16::MAX)
    };
    let summary = summary(cluster, findings, now);
    let problems = finding_lines(findings, spacious);
    let found = match lines(&problems) {
        0 => 0,
        // Words are not cut, so the text may need one line more.
        lines => lines.saturating_add(2).min(height / 3),
    };
    let head = lines(&summary).min(height / 4);
    let table = u16::try_from(rows.len() + 1).unwrap_or(u16::MAX);
    let free = height.saturating_sub(1).saturating_sub(head).saturating_sub(table).saturating_sub(found);
    let events = u16::try_from(cluster.events().count() + 1).unwrap_or(u16::MAX);
    let events = events.clamp(EVENTS_SHOWN.start, EVENTS_SHOWN.end).min(free.saturating_sub(CHART_MIN));
    let events = events.max(EVENTS_SHOWN.start);
    let chart = free.saturating_sub(events);
    let [head, rate, table, below, events, foot] = Layout::vertical([
        Constraint::Length(head),
        Constraint::Length(if height >= 20 { chart.max(CHART_MIN) } else { 0 }),
        Constraint::Max(table),
        Constraint::Length(found),
        Constraint::Min(EVENTS_SHOWN.start),
        Constraint::Length(1),
    ])
    .areas(frame.area());
    frame.render_widget(Paragraph::new(summary).wrap(Wrap { trim: false }), head);
    charts(frame, rate, view);
    view.scrolled = view.scrolled.min((rows.len() + 1).saturating_sub(table.height.into()));
    let visible = view.scrolled..rows.len().min(view.scrolled + usize::from(table.height));
    draw_processes(frame, table, cluster, &rows[visible], now);
    if found > 0 {
        let title = match spacious {
            true => " findings ",
            false => " findings; `paxos status` gives advice ",
        };
        let lines = Paragraph::new(problems).wrap(Wrap { trim: false });
        frame.render_widget(lines.block(ruled(title)), below);
    }
    draw_events(frame, events, cluster, now);
    let all = omitted.map_or(String::new(), |omitted| format!("   a show {omitted}"));
    let keys = format!(" q quit   ↑ ↓ scroll   c show or hide clients{all}");
    frame.render_widget(Line::styled(keys, FAINT), foot);
}

/// The state of the cluster in three lines.
fn summary(cluster: &ClusterView, findings: &[Finding], now: Nanos) -> Vec<Line<'static>> {
    let problems = finding::problems(findings);
    let leader = match cluster.leader(now) {
        Some(seen) => {
            Span::styled(format!("{} leads in ballot {}", seen.sender, seen.last.status.ballot.get()), GOOD)
        }
        None if !cluster.is_warm(now) => Span::raw(""),
        None => Span::styled("nobody leads", BAD),
    };
    let verdict = match problems {
        _ if !cluster.is_warm(now) => Span::styled("listening", FAINT),
        0 => Span::styled("all is well", GOOD),
        1 => Span::styled("1 problem", BAD),
        _ => Span::styled(format!("{problems} problems"), BAD),
    };
    let rates = format!("{} values/s  {} instances/s", rate(cluster.values(now)), rate(cluster.rate(now)));
    let live = |role| cluster.live(role, now).count() as u64;
    let counts = format!(
        " {} of {} acceptors, {}, {}, {}  ",
        live(Role::Acceptor),
        cluster.conf.acceptors.len(),
        counted(live(Role::Proposer), "proposer", "proposers"),
        counted(live(Role::Learner), "learner", "learners"),
        counted(live(Role::Client), "client", "clients")
    );
    let name = Span::styled(cluster.conf.path.clone(), HEAD);
    let tolerance = if cluster.is_warm(now) { cluster.summary(now) } else { String::new() };
    vec![
        Line::styled(format!(" {tolerance}"), HEAD),
        Line::from(vec![Span::raw(" "), verdict, Span::raw("  "), leader, Span::raw("  "), Span::raw(rates)]),
        Line::from(vec![Span::raw(counts), name]),
    ]
}

/// Values and instances per second, side by side.
fn charts(frame: &mut Frame, area: Rect, view: &Dashboard) {
    let areas: [Rect; 2] =
        Layout::horizontal([Constraint::Fill(1), Constraint::Fill(1)]).spacing(1).areas(area);
    for (at, (area, what)) in areas.into_iter().zip(["values/s", "instances/s"]).enumerate() {
        let skipped = view.history.len().saturating_sub(area.width.into());
        let data: Vec<u64> = view.history.iter().skip(skipped).map(|rates| rates[at]).collect();
        let highest = data.iter().max().copied().unwrap_or(0);
        let title = format!(" {what}, {} s, highest {} ", data.len(), grouped(highest));
        frame.render_widget(Sparkline::default().data(&data).style(GOOD).block(ruled(title)), area);
    }
}

fn draw_processes(
    frame: &mut Frame,
    area: Rect,
    cluster: &ClusterView,
    processes: &[ListedProcess<'_>],
    now: Nanos,
) {
    let room = usize::from(area.width).saturating_sub(SPARKS + 3);
    let lines = process_lines(cluster, processes, Some(room), now);
    let width = lines.iter().map(|line| line.chars().count()).max().unwrap_or(0);
    let mut text = vec![Line::styled(format!(" {:width$}  HISTORY", lines[0]), HEAD)];
    for (line, process) in lines[1..].iter().zip(processes) {
        let history = process.observed.map_or(String::new(), sparks);
        text.push(Line::styled(format!(" {line:width$}  {history}"), style(cluster, process, now)));
    }
    frame.render_widget(Paragraph::new(text), area);
}

fn style(cluster: &ClusterView, listed: &ListedProcess<'_>, now: Nanos) -> Style {
    let is = |bit| listed.observed.is_some_and(|seen| seen.is(bit));
    match listed.role {
        _ if needs_attention(cluster, listed, now) => BAD,
        Role::Acceptor if is(state::BLIND) => ODD,
        Role::Proposer if is(state::LEADING) => GOOD,
        _ => Style::new(),
    }
}

/// The latest rates of a process as bars; the highest rate has the highest bar.
fn sparks(seen: &ObservedProcess) -> String {
    const BARS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let skipped = seen.history.len().saturating_sub(SPARKS);
    let latest: Vec<f64> = seen.history.iter().skip(skipped).copied().collect();
    let highest = latest.iter().copied().fold(0.0, f64::max);
    let bar = |rate: f64| {
        if highest > 0.0 { BARS[(rate / highest * 8.0).ceil() as usize % BARS.len()] } else { BARS[0] }
    };
    latest.into_iter().map(bar).collect()
}

/// The findings as lines, with advice if there is room for it.
fn finding_lines(findings: &[Finding], spacious: bool) -> Vec<Line<'static>> {
    let mut lines = Vec::new();
    for (finding, advice) in with_advice(&finding::abridge(findings)) {
        let style = if finding.severity == Severity::Problem { BAD } else { ODD };
        let kind = Span::styled(format!(" {}: ", finding.kind), style);
        lines.push(Line::from(vec![kind, Span::raw(finding.message.clone())]));
        if let Some(advice) = advice.filter(|_| spacious) {
            lines.push(Line::styled(format!("   → {advice}"), FAINT));
        }
    }
    lines
}

/// A block with a line above it that carries the title.
fn ruled(title: impl Into<Line<'static>>) -> Block<'static> {
    Block::new().borders(Borders::TOP).title(title).border_style(FAINT)
}

fn draw_events(frame: &mut Frame, area: Rect, cluster: &ClusterView, now: Nanos) {
    let room = usize::from(area.height.saturating_sub(1));
    let lines: Vec<Line> = cluster
        .events()
        .rev()
        .take(room)
        .map(|event| {
            let ago = span(Duration::from_nanos(now.saturating_sub(event.at)));
            Line::from(vec![Span::styled(format!(" {ago:>10} ago  "), FAINT), Span::raw(event.text.clone())])
        })
        .collect();
    frame.render_widget(Paragraph::new(lines).block(ruled(" events ")), area);
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_admin::health::scene::{S, Scene};
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    /// The lines of a screen of this size.
    fn screen(scene: &mut Scene, view: &mut Dashboard, (width, height): (u16, u16)) -> Vec<String> {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).expect("it is memory");
        let findings = scene.findings();
        view.update(&mut scene.cluster, &findings, scene.now);
        terminal.draw(|frame| draw(frame, view, &scene.cluster, &findings, scene.now)).expect("it is memory");
        let buffer = terminal.backend().buffer();
        let line = |y| (0..width).map(|x| buffer[(x, y)].symbol()).collect::<String>().trim_end().to_owned();
        (0..height).map(line).collect()
    }

    fn key(code: KeyCode) -> KeyEvent {
        KeyEvent::new(code, KeyModifiers::NONE)
    }

    #[test]
    fn a_healthy_cluster_fits_a_terminal_of_80_by_24() {
        let mut scene = Scene::healthy();
        let lines = screen(&mut scene, &mut Dashboard::default(), (80, 24));
        let text = lines.join("\n");
        assert_eq!(lines[0], " working, 1 more server may fail");
        assert!(lines[1].starts_with(" all is well  P1 leads in ballot 1.P1  "), "{text}");
        assert!(lines[1].contains("0 values/s  0 instances/s"), "{text}");
        assert!(
            lines[2].contains("3 of 3 acceptors, 2 proposers, 2 learners, 1 client  paxos.conf"),
            "{text}"
        );
        for name in ["C1", "P1", "P2", "A1", "A2", "A3", "L1", "L2"] {
            assert!(lines.iter().any(|line| line.starts_with(&format!(" {name} "))), "{name}:\n{text}");
        }
        let row = lines.iter().find(|line| line.starts_with(" P1")).expect("it is there");
        assert!(row.contains("leads") && row.contains("1,000") && row.contains("28.6 MiB"), "{text}");
        assert!(text.contains(" events ") && text.contains("P1 leads in ballot"), "{text}");
        assert!(lines[23].contains("q quit"), "{text}");
        assert!(!text.contains("VERSION"), "{text}");
    }

    #[test]
    fn a_large_terminal_is_used() {
        let (mut scene, mut view) = (Scene::healthy(), Dashboard::default());
        let leader = scene.key(Role::Proposer, 1);
        scene.change(leader, |status| {
            status.decided_until = 2000.into();
            status.known_until = 2000.into();
        });
        scene.pass(S);
        let lines = screen(&mut scene, &mut view, (200, 50));
        let bars = lines.iter().filter(|line| line.contains('█')).count();
        let empty = lines.iter().filter(|line| line.is_empty()).count();
        assert!(bars >= 20 && empty <= 4, "{}", lines.join("\n"));
    }

    #[test]
    fn an_acceptor_that_was_never_heard_has_a_row() {
        let mut scene = Scene::empty();
        scene.join((Role::Acceptor, 2, 12), |_| {});
        scene.pass(5 * S);
        let text = screen(&mut scene, &mut Dashboard::default(), (80, 24)).join("\n");
        let rows: Vec<&str> = text.lines().filter(|line| line.contains(" missing")).collect();
        assert!(matches!(rows[..], [a1, a3] if a1.starts_with(" A1") && a3.starts_with(" A3")), "{text}");
    }

    #[test]
    fn a_wide_terminal_shows_more_columns() {
        let text = screen(&mut Scene::healthy(), &mut Dashboard::default(), (140, 40)).join("\n");
        assert!(text.contains("VERSION") && text.contains("4000"), "{text}");
    }

    #[test]
    fn what_is_wrong_is_told_with_what_to_do_and_becomes_an_event() {
        let (mut scene, mut view) = (Scene::healthy(), Dashboard::default());
        screen(&mut scene, &mut view, (80, 24));
        let silent = scene.key(Role::Acceptor, 3);
        scene.silence(silent);
        scene.pass(5 * S);
        let text = screen(&mut scene, &mut view, (80, 24)).join("\n");
        assert!(text.contains("1 problem") && text.contains("silent 5 s"), "{text}");
        assert!(text.contains("acceptor-missing: acceptor 3") && !text.contains("→ restart it"), "{text}");
        assert!(text.contains("problem: acceptor-missing"), "{text}");
        let text = screen(&mut scene, &mut view, (80, 40)).join("\n");
        assert!(text.contains("→ restart it"), "{text}");
    }

    #[test]
    fn history_is_drawn_for_the_whole_and_for_each_process() {
        let (mut scene, mut view) = (Scene::healthy(), Dashboard::default());
        let leader = scene.key(Role::Proposer, 1);
        for second in 1..=8_u64 {
            scene.change(leader, |status| {
                status.decided_until = (status.decided_until.get() + 100 * second).into();
                status.known_until = status.decided_until;
            });
            scene.pass(S);
            screen(&mut scene, &mut view, (80, 24));
        }
        let lines = screen(&mut scene, &mut view, (80, 24));
        let text = lines.join("\n");
        assert!(
            text.contains("instances/s, 8 s, highest 800") && text.contains("values/s, 8 s, highest 0"),
            "{text}"
        );
        let row = lines.iter().find(|line| line.starts_with(" P1")).expect("it is there");
        assert!(row.ends_with("▁▂▃▄▅▆▇█"), "{text}");
    }

    #[test]
    fn keys_scroll_hide_clients_and_quit() {
        let (mut scene, mut view) = (Scene::healthy(), Dashboard::default());
        for id in 10..60 {
            scene.join((Role::Learner, id, 7), |_| {});
        }
        assert!(screen(&mut scene, &mut view, (80, 24))[23].ends_with("a show 52 more learners"));
        assert!(!view.press(key(KeyCode::Char('a'))));
        let first = |lines: &[String]| {
            let head = lines.iter().position(|line| line.starts_with(" PROC")).expect("a table");
            lines[head + 1].split_whitespace().next().expect("a name").to_owned()
        };
        assert_eq!(first(&screen(&mut scene, &mut view, (80, 24))), "C1");
        assert!(!view.press(key(KeyCode::Down)));
        assert_eq!(first(&screen(&mut scene, &mut view, (80, 24))), "P1");
        assert!(!view.press(key(KeyCode::Char('c'))));
        assert_eq!(first(&screen(&mut scene, &mut view, (80, 24))), "P1");
        for _ in 0..100 {
            view.press(key(KeyCode::PageDown));
        }
        let text = screen(&mut scene, &mut view, (80, 24)).join("\n");
        assert!(text.contains(" L59 "), "it ends with the last row:\n{text}");
        assert!(view.press(key(KeyCode::Char('q'))));
    }

    #[test]
    fn no_size_of_a_terminal_makes_it_fail() {
        let mut scene = Scene::healthy();
        let silent = scene.key(Role::Proposer, 1);
        scene.silence(silent);
        scene.pass(5 * S);
        for size in [(1, 1), (2, 3), (20, 5), (80, 10), (300, 100)] {
            screen(&mut scene, &mut Dashboard::default(), size);
        }
    }
}
