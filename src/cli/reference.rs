//! Generates `docs/reference/cli.md` from the command definitions, and checks that the committed page is current.

use clap::{Arg, Command};
use ringhold_harness::manual::assert_generated;

use super::parse;
use crate::settings::VARIABLES;

#[test]
fn the_reference_describes_every_command_and_option() {
    let mut command = parse::command();
    command.build();
    let mut page = String::new();
    describe(&command, "ringhold", &mut page);
    assert_generated("docs/reference/cli.md", &page);
}

/// Appends the section of a command, and those of its subcommands. Global options are listed once, under `ringhold` itself.
fn describe(command: &Command, path: &str, page: &mut String) {
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default();
    page.push_str(&format!("\n## {path}\n\n{}.\n", about.trim_end_matches('.')));
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let examples: Vec<&str> = help.lines().skip(1).take_while(|line| !line.is_empty()).map(str::trim).collect();
    page.push_str(&format!("\n```sh\n{}\n```\n", examples.join("\n")));
    let is_listed = |argument: &&Arg| {
        let is_setting = VARIABLES.iter().any(|variable| argument.get_long() == Some(variable.flag));
        let is_builtin = matches!(argument.get_id().as_str(), "help" | "version");
        let takes_settings = matches!(path, "ringhold dev" | "ringhold node" | "ringhold router" | "ringhold settings");
        !(argument.is_hide_set() || is_builtin || (is_setting && takes_settings))
            && (path == "ringhold" || !argument.is_global_set())
    };
    let rows: String = command.get_arguments().filter(is_listed).map(row).collect();
    if !rows.is_empty() {
        page.push_str(&format!("\n| argument | meaning |\n| --- | --- |\n{rows}"));
    }
    for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help") {
        describe(inner, &format!("{path} {}", inner.get_name()), page);
    }
}

fn row(argument: &Arg) -> String {
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut meaning = format!("{}.", help.replace('\n', " ").trim_end_matches('.'));
    if argument.get_action().takes_values() {
        let choices: Vec<_> =
            argument.get_possible_values().iter().map(|value| format!("`{}`", value.get_name())).collect();
        if !choices.is_empty() {
            meaning.push_str(&format!(" One of {}.", choices.join(", ")));
        }
        if let Some(default) = argument.get_default_values().first() {
            meaning.push_str(&format!(" Default: `{}`.", default.to_string_lossy()));
        }
    }
    if let Some(variable) = argument.get_env() {
        meaning.push_str(&format!(" Environment: `{}`.", variable.to_string_lossy()));
    }
    let short = argument.get_short().map(|short| format!("`-{short}`, ")).unwrap_or_default();
    format!("| {short}`{argument}` | {} |\n", meaning.replace('|', "\\|"))
}
