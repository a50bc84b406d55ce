//! `ringhold completions`: generates shell completion scripts.

use clap::{Args, ValueEnum};
use clap_complete::aot;

use super::parse;

/// `completions`.
#[derive(Args, Clone, Debug)]
pub(crate) struct CompletionsArgs {
    /// The shell to print the script for
    #[arg(value_enum, ignore_case = true)]
    shell: Shell,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Shell {
    Bash,
    Zsh,
    Fish,
}

impl CompletionsArgs {
    /// Generates the script from the command definitions.
    pub(crate) fn script(&self) -> String {
        let shell = match self.shell {
            Shell::Bash => aot::Shell::Bash,
            Shell::Zsh => aot::Shell::Zsh,
            Shell::Fish => aot::Shell::Fish,
        };
        // The generator panics if a write fails, so it must not write to standard output itself.
        let mut script = Vec::new();
        aot::generate(shell, &mut parse::command(), "ringhold", &mut script);
        String::from_utf8_lossy(&script).into_owned()
    }
}
