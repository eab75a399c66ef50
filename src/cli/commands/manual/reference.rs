//! Generates the tables of `docs/reference/` from the code, and tests that the pages have them.

use super::EXIT_STATUSES;
use crate::commands::{CommandLine, help};
use crate::doctor;
use crate::finding::Severity;
use clap::CommandFactory;
use paxos_admin::health::kinds::kinds_of;
use paxos_engine::conf::KEYS;
use std::path::Path;
use std::{env, fs};

/// A table of a page. Its titles tell it from the page's other tables.
struct Table {
    head: String,
    text: String,
}

impl Table {
    fn new<const N: usize>(
        source: &str,
        titles: [&str; N],
        rows: impl Iterator<Item = [String; N]>,
    ) -> Table {
        let line =
            |cells: [String; N]| format!("| {} |", cells.map(|cell| cell.replace('|', "\\|")).join(" | "));
        let head = line(titles.map(String::from));
        let rows = Vec::from_iter(rows.map(line)).join("\n");
        let text = format!("<!-- Generated from {source}. -->\n{head}\n|{}\n{rows}", "---|".repeat(N));
        Table { head, text }
    }

    fn of_findings(source: &str, title: &str, kinds: &[(&str, &str)]) -> Table {
        let rows = kinds.iter().map(|(name, meaning)| [format!("`{name}`"), meaning.to_string()]);
        Table::new(source, [title, "meaning"], rows)
    }
}

/// Asserts that a page has these tables. With `UPDATE_GOLDEN` it first writes them over their former versions.
fn assert_current(page: &str, tables: &[Table]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference").join(page);
    let stored = fs::read_to_string(&path).unwrap();
    let mut paragraphs = Vec::from_iter(stored.trim_end().split("\n\n"));
    for Table { head, text } in tables {
        let place = paragraphs.iter_mut().find(|paragraph| paragraph.lines().any(|line| line == head));
        *place.unwrap_or_else(|| panic!("{page} has no table that begins with {head}")) = text;
    }
    let current = paragraphs.join("\n\n") + "\n";
    if env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, &current).unwrap();
    }
    assert!(
        fs::read_to_string(&path).unwrap() == current,
        "{page} is outdated; run this test with UPDATE_GOLDEN=1"
    );
}

#[test]
fn the_page_of_commands_is_what_the_help_says() {
    let program = CommandLine::command();
    let names = help::GROUPS.iter().flat_map(|(_, names)| names.iter()).filter(|name| **name != "help");
    let commands = names.map(|name| [format!("`paxos {name}`"), help::summary(&program, name)]);
    let statuses = EXIT_STATUSES.iter().map(|(status, meaning)| [status.to_string(), meaning.to_string()]);
    let tables = [
        Table::new("src/cli/commands.rs", ["command", "purpose"], commands),
        Table::new("src/cli/commands/manual.rs", ["status", "meaning"], statuses),
    ];
    assert_current("commands.md", &tables);
}

#[test]
fn the_page_of_settings_is_what_the_man_page_says() {
    let keys = KEYS.iter().map(|key| {
        let default = key.default().map_or("required".into(), |default| format!("`{default}`"));
        [format!("`{}`", key.name), default, key.meaning.into()]
    });
    assert_current(
        "configuration.md",
        &[Table::new("src/engine/conf/key.rs", ["key", "default", "meaning"], keys)],
    );
}

#[test]
fn the_pages_of_findings_have_every_kind() {
    let table = |severity: Severity| {
        Table::of_findings("src/admin/health/kinds.rs", severity.name(), kinds_of(severity))
    };
    assert_current("status.md", &[Severity::Problem, Severity::Warning].map(table));
    assert_current(
        "doctor.md",
        &[Table::of_findings("src/cli/doctor/kinds.rs", "name", doctor::kinds::KINDS)],
    );
}
