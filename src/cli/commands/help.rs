//! The program's help. `-h` lists the common commands, and `--help` groups all of them by their purpose.
//! Clap itself has only one list of commands.

use clap::Command;

/// The end of each heading, and the commands below it.
pub const GROUPS: [(&str, &[&str]); 7] = [
    ("to set up a cluster", &["init", "keygen", "check", "doctor"]),
    ("to run it", &["node", "acceptor", "proposer", "learner", "client", "gateway"]),
    ("to watch it", &["status", "top", "ready", "exporter", "log"]),
    ("to change it", &["member", "migrate", "upgrade", "release"]),
    ("to back it up and recover it", &["backup", "history", "restore", "recover"]),
    ("to test the engine", &["bench", "sim"]),
    ("for help", &["man", "completions", "help"]),
];

/// The commands that `-h` lists.
const COMMON: [&str; 11] = [
    "init", "node", "acceptor", "proposer", "learner", "client", "gateway", "status", "member", "backup",
    "restore",
];

const EXAMPLE: &str = "  paxos init 127.0.0.1
  paxos node 1 paxos.conf &
  echo one | paxos client 100 paxos.conf";

const WIRE: &str = "The program `wire` explains the packets that --trace records.";

/// Gives the program a short and a long help text with these lists.
pub fn with_groups(program: Command) -> Command {
    let header = *program.get_styles().get_header();
    let common = list(&program, "Common commands", &COMMON);
    let groups = GROUPS.map(|(purpose, names)| list(&program, &format!("Commands {purpose}"), names));
    let example = format!("{header}Run a cluster of one node, and submit a value:{header:#}\n{EXAMPLE}");
    let head = "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}";
    program
        .help_template(format!("{head}{header}Options:{header:#}\n{{options}}{{after-help}}"))
        .before_help(common)
        .before_long_help(groups.join("\n\n"))
        .after_help(format!("{example}\n\n`paxos --help` lists all commands. {WIRE}"))
        .after_long_help(format!("{example}\n\n{WIRE}"))
}

/// A heading, and a line for each of these commands.
fn list(program: &Command, heading: &str, names: &[&str]) -> String {
    let (header, literal) = (program.get_styles().get_header(), program.get_styles().get_literal());
    let width = program.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let line = |name: &&str| format!("\n  {literal}{name:width$}{literal:#}  {}", summary(program, name));
    format!("{header}{heading}:{header:#}{}", String::from_iter(names.iter().map(line)))
}

/// What a command does, in one line.
pub fn summary(program: &Command, name: &str) -> String {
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
        assert!(COMMON.iter().all(|name| commands.contains(name)));
    }

    #[test]
    fn only_the_long_help_lists_rare_commands_and_both_end_with_an_example() {
        let mut program = with_groups(CommandLine::command());
        let (short, long) = (program.render_help().to_string(), program.render_long_help().to_string());
        assert!(short.contains("\n  init ") && !short.contains("\n  migrate "), "{short}");
        assert!(long.contains("\n  init ") && long.contains("\n  migrate "), "{long}");
        for help in [short, long] {
            assert!(help.contains(EXAMPLE) && help.trim_end().ends_with(WIRE), "{help}");
        }
    }

    #[test]
    fn status_and_top_read_the_file_of_init_by_default() {
        for name in ["status", "top"] {
            let matches = CommandLine::command().try_get_matches_from(["paxos", name]).unwrap();
            let conf = matches.subcommand_matches(name).unwrap().get_one::<std::path::PathBuf>("conf");
            assert_eq!(conf.unwrap().to_str(), Some("paxos.conf"));
        }
    }
}
