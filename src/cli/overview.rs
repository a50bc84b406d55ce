//! The help of `ringhold` itself, which groups the commands by task. `--help` fits one screen, and `ringhold help` also
//! describes each command and option.

use std::fmt::Write;

use clap::Command;

/// Each task with its commands. A test checks that every command is in exactly one.
const TASKS: &[(&str, &[&str])] = &[
    ("Run servers", &["dev", "node", "router", "settings"]),
    ("Use items", &["get", "set", "delete", "keys", "incr", "getset", "touch", "watch"]),
    ("Change many items", &["invalidate", "clear", "warm"]),
    ("Configure and scale", &["config", "cluster"]),
    ("Keep and move data", &["backup", "restore", "migrate", "import", "export", "write-behind"]),
    ("Secure", &["apikeys", "whoami", "certs", "audit", "encryption-keys"]),
    ("Monitor", &["health", "stats", "top", "analytics", "advise", "bench"]),
    ("Find a cause", &["doctor", "why", "slowlog", "clients"]),
    ("Set up the shell", &["completions"]),
];
const USAGE: &str = "Usage: ringhold [--url URL] [--api-key KEY] [-n NAMESPACE] [-o json] [COMMAND]";
/// The width of the column of command names in the full help.
const NAME_WIDTH: usize = 17;
/// The width at which the full help wraps the descriptions of commands.
const LINE_WIDTH: usize = 100;

/// Makes the root command's help one screen, with a line for each task.
pub(super) fn short(command: Command) -> Command {
    let tasks = TASKS.iter().fold(String::new(), |mut text, (task, names)| {
        let _ = writeln!(text, "  {task:<21}{}", names.join(", "));
        text
    });
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    let examples = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    command.override_help(format!("{about}\n\n{USAGE}\n\nCommands:\n{tasks}\n{examples}\n"))
}

/// Makes the root command's help describe each command under its task, and each option.
pub(super) fn full(command: Command) -> Command {
    let mut tasks = String::new();
    for (task, names) in TASKS {
        let _ = write!(tasks, "\n{task}:\n");
        tasks.extend(names.iter().filter_map(|name| command.find_subcommand(name)).map(entry));
    }
    command.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n{tasks}\nOptions:\n{{options}}{{after-help}}"
    ))
}

/// Returns a command's name and its wrapped description.
fn entry(command: &Command) -> String {
    let (mut text, mut line) = (String::new(), format!("  {:<1$}", command.get_name(), NAME_WIDTH - 1));
    for word in command.get_about().map(ToString::to_string).unwrap_or_default().split(' ') {
        if line.len() + 1 + word.len() > LINE_WIDTH {
            let _ = writeln!(text, "{}", std::mem::replace(&mut line, " ".repeat(NAME_WIDTH + 1)));
        }
        let _ = write!(line, " {word}");
    }
    text + &line + "\n"
}

#[cfg(test)]
mod tests {
    use super::{super::parse, *};

    fn help(line: &str) -> String {
        parse(&line.split(' ').map(Into::into).collect::<Vec<_>>()).unwrap_err().to_string()
    }

    #[test]
    fn every_command_belongs_to_one_task() {
        let command = parse::command();
        let mut commands: Vec<_> = command.get_subcommands().map(Command::get_name).collect();
        let mut listed: Vec<_> = TASKS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        commands.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, commands);
    }

    #[test]
    fn the_main_help_fits_a_screen_and_the_full_one_describes_everything() {
        let short = help("ringhold --help");
        assert!(short.lines().count() <= 24 && short.lines().all(|line| line.len() <= 80), "{short}");
        assert!(short.contains("4 drift") && short == help("ringhold -h"), "{short}");
        let full = help("ringhold help");
        for part in ["\nFind a cause:\n  doctor ", "Print the value of a key", "--ca-file", "--version", "EXIT CODES:"]
        {
            assert!(full.contains(part), "{part}: {full}");
        }
        assert_eq!(help("ringhold help get"), help("ringhold get --help"));
    }

    #[test]
    fn overlapping_commands_are_not_listed_and_name_the_one_to_use() {
        let listed = help("ringhold cluster --help");
        for name in ["backup", "restore"] {
            assert!(
                !listed.contains(&format!("\n  {name} ")) && !listed.contains(&format!("cluster {name}")),
                "{listed}"
            );
            assert!(help(&format!("ringhold cluster {name} --help")).contains("Prefer"), "{name}");
        }
    }
}
