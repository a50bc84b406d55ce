//! The ways in which a command can fail, and their exit codes.

use std::{fmt::Display, io, process::ExitCode};

use crate::terminal::print_note;

#[derive(Debug)]
pub(crate) enum Failure {
    /// The command line or a setting is invalid.
    Usage(anyhow::Error),
    NotFound(String),
    /// A check such as `safe-to-stop` ran correctly, and its result is negative.
    Negative(String),
    Failed(anyhow::Error),
    /// A backup or export was written without some unreadable items. A retry would have the same result.
    Omissions(String),
    /// `config diff --exit-code` has found differences, and has already printed them.
    Drift,
    /// The reader of standard output has closed the pipe, as `head` does. Nothing is printed.
    BrokenPipe,
}

impl Failure {
    /// Returns the exit code: 1 for a failure or a negative result, 2 for wrong usage, 3 for not found, 4 for
    /// drift, and 0 for a closed pipe.
    pub(crate) const fn code(&self) -> u8 {
        match self {
            Self::BrokenPipe => 0,
            Self::Failed(_) | Self::Omissions(_) | Self::Negative(_) => 1,
            Self::Usage(_) => 2,
            Self::NotFound(_) => 3,
            Self::Drift => 4,
        }
    }

    /// Prints the message to standard error and returns the exit code.
    pub(crate) fn report(&self) -> ExitCode {
        match self {
            Self::Usage(_) | Self::Failed(_) | Self::Omissions(_) => print_note(&format!("error: {}", self.text())),
            Self::NotFound(_) | Self::Negative(_) => print_note(&self.text()),
            Self::BrokenPipe | Self::Drift => {}
        }
        ExitCode::from(self.code())
    }

    /// Returns the error message.
    pub(crate) fn text(&self) -> String {
        match self {
            Self::Usage(error) | Self::Failed(error) => with_causes(error),
            Self::NotFound(what) | Self::Negative(what) | Self::Omissions(what) => what.clone(),
            Self::BrokenPipe | Self::Drift => String::new(),
        }
    }

    /// Puts `subject` in front of the message.
    pub(crate) fn about(self, subject: impl Display) -> Self {
        match self {
            Self::Usage(error) => Self::Usage(error.context(subject.to_string())),
            Self::Failed(error) => Self::Failed(error.context(subject.to_string())),
            Self::NotFound(what) => Self::NotFound(format!("{subject}: {what}")),
            Self::Negative(what) => Self::Negative(format!("{subject}: {what}")),
            Self::Omissions(what) => Self::Omissions(format!("{subject}: {what}")),
            Self::BrokenPipe | Self::Drift => self,
        }
    }

    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::Usage(anyhow::Error::msg(message.into()))
    }

    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self::Failed(anyhow::Error::msg(message.into()))
    }

    pub(crate) fn of_output(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::BrokenPipe,
            _ => Self::Failed(anyhow::Error::new(error).context("the output cannot be written")),
        }
    }
}

/// Formats an error with its causes. A cause is skipped if the message already ends with it, as many do.
fn with_causes(error: &anyhow::Error) -> String {
    let mut causes = error.chain().map(ToString::to_string);
    let first = causes.next().unwrap_or_default();
    causes.fold(first, |text, cause| if text.ends_with(&cause) { text } else { format!("{text}: {cause}") })
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::Failed(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_said_once() {
        let error = anyhow::anyhow!("no key").context("no TLS: no key").context("no router");
        assert_eq!(with_causes(&error), "no router: no TLS: no key");
    }
}
