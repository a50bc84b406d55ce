//! The examples and exit codes that `--help` shows below each command's options.

use clap::Command;

/// Blocks separated by blank lines, each with a command's full name followed by its examples.
const EXAMPLES: &str = include_str!("examples.txt");
const EXIT_CODES: &str = "EXIT CODES:\n  0 done  1 failed  2 wrong usage or settings  3 not found  4 drift in a diff";

/// Adds the examples to the help of a command and all its subcommands. `path` is the command's full name, such as
/// `ringhold cluster`.
pub(super) fn with_examples(command: Command, path: &str) -> Command {
    let own = EXAMPLES.split("\n\n").find_map(|block| block.strip_prefix(path)?.strip_prefix('\n'));
    let help = own.map(|own| format!("EXAMPLES:\n{}\n\n{EXIT_CODES}", own.trim_end()));
    command.after_help(help.unwrap_or_default()).mut_subcommands(|inner| {
        let path = format!("{path} {}", inner.get_name());
        with_examples(inner, &path)
    })
}
