//! Errors in the settings. They are collected, so that all can be reported at once.

use std::fmt;

use super::{given::Origin, variables::Variable};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SettingError {
    name: String,
    /// The offending value with secrets already masked, or `None` if it must not be shown.
    value: Option<String>,
    expected: String,
    origin: String,
    cause: Option<String>,
}

impl SettingError {
    /// Creates the error that `name` has `value` instead of what is `expected`. The value of a known variable is masked
    /// according to its secrecy. That of an unknown variable is omitted, because it may be a secret under a misspelt
    /// name.
    pub(crate) fn new(name: &str, value: &str, expected: &str, origin: &Origin) -> Self {
        let is_composed = matches!(origin, Origin::File { is_composed: true, .. });
        let value = Variable::named(name).filter(|_| !is_composed).map(|variable| variable.masked(value));
        Self { name: name.to_owned(), value, expected: expected.to_owned(), origin: origin.place(), cause: None }
    }

    /// Creates the error for a line of a settings file, without showing its value.
    pub(super) fn of_line(name: &str, expected: &str, origin: &Origin) -> Self {
        Self { value: None, ..Self::new(name, "", expected, origin) }
    }

    pub(super) fn of_file(path: &str, cause: &dyn fmt::Display) -> Self {
        let expected = "a file of settings that can be read";
        Self { value: Some(path.to_owned()), ..Self::new("--env-file", "", expected, &Origin::Flag) }.because(cause)
    }

    /// Returns whether this error says that the value of `variable` cannot be parsed.
    pub(super) fn is_invalid_value_of(&self, variable: &Variable) -> bool {
        self.name == variable.name && self.expected == variable.expected
    }

    fn because(self, cause: &dyn fmt::Display) -> Self {
        Self { cause: Some(cause.to_string()), ..self }
    }
}

impl fmt::Display for SettingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        if let Some(value) = &self.value {
            write!(f, " = {value:?}")?;
        }
        write!(f, " ({}): expected {}", self.origin, self.expected)?;
        match &self.cause {
            Some(cause) => write!(f, " ({cause})"),
            None => Ok(()),
        }
    }
}

/// All errors found in the settings. The list is never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SettingErrors(pub(crate) Vec<SettingError>);

impl From<SettingError> for SettingErrors {
    fn from(error: SettingError) -> Self {
        Self(vec![error])
    }
}

impl fmt::Display for SettingErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.len() {
            1 => writeln!(f, "one setting cannot be used; nothing was started")?,
            count => writeln!(f, "{count} settings cannot be used; nothing was started")?,
        }
        for error in &self.0 {
            writeln!(f, "  {error}")?;
        }
        f.write_str(
            "Correct them in the `.env` file, the environment or the flags; `ringhold settings` shows each value and its source.",
        )
    }
}

impl std::error::Error for SettingErrors {}
