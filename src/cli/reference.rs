//! Generates `docs/reference/cli.md` from the command definitions, and checks that the committed page is current.

use std::{env, fs};

use clap::{Arg, Command};

use super::parse;
use crate::settings::VARIABLES;

const INTRODUCTION: &str = "\
# Command-line reference

`ringhold COMMAND --help` prints the same information as this page. The exit code is 0 for success, 1 for a failure, 2 for invalid usage or
settings, 3 if a key or node was not found, and 4 for the drift that `config diff --exit-code` finds. `dev`, `node`, `router` and `settings`
also take a flag for each of their [settings](settings.md). Commands whose description says to prefer another are not listed in the help, but
keep working.

<!-- Generated. To update it: RINGHOLD_UPDATE_DOCS=1 cargo test --bin ringhold reference -->
";

#[test]
fn the_reference_describes_every_command_and_option() {
    let mut command = parse::command();
    command.build();
    let mut page = INTRODUCTION.to_owned();
    describe(&command, "ringhold", &mut page);
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/cli.md");
    if env::var_os("RINGHOLD_UPDATE_DOCS").is_some() {
        fs::write(path, &page).unwrap();
    }
    let is_current = fs::read_to_string(path).unwrap() == page;
    assert!(
        is_current,
        "docs/reference/cli.md is outdated; run RINGHOLD_UPDATE_DOCS=1 cargo test --bin ringhold reference"
    );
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
