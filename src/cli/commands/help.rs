//! Groups the commands in `paxos --help` by their purpose. Clap itself has only one list of commands.

use clap::Command;
use std::fmt::Write;

/// The end of each heading, and the commands below it.
const GROUPS: [(&str, &[&str]); 7] = [
    ("to set up a cluster", &["init", "keygen", "check", "doctor"]),
    ("to run it", &["node", "acceptor", "proposer", "learner", "client", "gateway"]),
    ("to watch it", &["status", "top", "ready", "exporter", "log"]),
    ("to change it", &["member", "migrate", "upgrade", "release"]),
    ("to back it up and recover it", &["backup", "history", "restore", "recover"]),
    ("to test the engine", &["bench", "sim"]),
    ("for help", &["man", "completions", "help"]),
];

/// Gives the program a help text with these groups.
pub fn with_groups(program: Command) -> Command {
    let (header, literal) = (program.get_styles().get_header(), program.get_styles().get_literal());
    let width = program.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (purpose, names) in GROUPS {
        let _ = writeln!(template, "{header}Commands {purpose}:{header:#}");
        for name in names {
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {}", summary(&program, name));
        }
        template.push('\n');
    }
    let _ = write!(template, "{header}Options:{header:#}\n{{options}}");
    program.help_template(template)
}

fn summary(program: &Command, name: &str) -> String {
    match program.find_subcommand(name).and_then(Command::get_about) {
        Some(about) => about.to_string(),
        // Clap adds `help` only when it parses.
        None => "Print this message, or the help of a command".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::CommandLine;
    use clap::CommandFactory;

    #[test]
    fn every_command_is_in_one_group() {
        let mut program = CommandLine::command();
        program.build();
        let mut commands: Vec<&str> = program.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }
}
