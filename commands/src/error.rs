//! Error replies, in the exact words of Redis, because clients parse them.

use std::{borrow::Cow, fmt};

/// The text of an error reply. Its first word is the error code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(Cow<'static, str>);

impl Error {
    /// The key holds a different type than the command requires.
    pub const WRONG_TYPE: Self = Self::of("WRONGTYPE Operation against a key holding the wrong kind of value");
    /// An argument or a value is not a 64-bit integer.
    pub const NOT_INTEGER: Self = Self::of("ERR value is not an integer or out of range");
    /// An argument or a value is not a number.
    pub(crate) const NOT_FLOAT: Self = Self::of("ERR value is not a valid float");
    /// An increment or decrement would overflow a 64-bit integer.
    pub const OVERFLOW: Self = Self::of("ERR increment or decrement would overflow");
    /// A command has unknown or conflicting options.
    pub const SYNTAX: Self = Self::of("ERR syntax error");
    /// The [`Keyspace`](crate::Keyspace) aborted the command, for example because it must first fetch data. The code
    /// that runs the command handles this error, and clients never see it.
    pub const INTERRUPTED: Self = Self::of("INTERRUPTED");

    /// Creates an error from its complete text, which starts with the error code.
    pub const fn of(text: &'static str) -> Self {
        Self(Cow::Borrowed(text))
    }

    /// Creates an error with the code `ERR`.
    pub fn new(message: impl fmt::Display) -> Self {
        Self::coded("ERR", message)
    }

    /// Creates an error with the given code.
    pub fn coded(code: &str, message: impl fmt::Display) -> Self {
        Self(format!("{code} {message}").into())
    }

    /// Returns the error for an unknown command, whose name is `args[0]`.
    pub fn unknown_command(args: &[impl AsRef<[u8]>]) -> Self {
        /// The maximum number of bytes of the name, and of the arguments, that the error quotes.
        const BYTES_MAX: usize = 128;
        let text = |bytes: &[u8], max: usize| String::from_utf8_lossy(&bytes[..bytes.len().min(max)]).into_owned();
        let name = args.first().map(|name| text(name.as_ref(), BYTES_MAX)).unwrap_or_default();
        let mut shown = String::new();
        for arg in args.iter().skip(1) {
            if shown.len() >= BYTES_MAX {
                break;
            }
            shown += &format!("'{}' ", text(arg.as_ref(), BYTES_MAX - shown.len()));
        }
        Self::new(format!("unknown command '{name}', with args beginning with: {shown}"))
    }

    /// Returns the error for an unknown subcommand of `command`.
    pub fn unknown_subcommand(command: &str, given: &[u8]) -> Self {
        let given = String::from_utf8_lossy(&given[..given.len().min(128)]);
        Self::new(format!("unknown subcommand '{given}'. Try {} HELP.", command.to_uppercase()))
    }

    /// Returns the error for a wrong number of arguments. A subcommand is named like `config|get`.
    pub fn arity(command: &str) -> Self {
        Self::new(format!("wrong number of arguments for '{command}' command"))
    }

    /// Returns the error for a TTL that is out of range.
    pub(crate) fn expire_time(command: &str) -> Self {
        Self::new(format!("invalid expire time in '{command}' command"))
    }

    /// Returns the text of the reply, without the leading `-` and the line ending.
    pub fn text(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_command_is_reported_in_the_words_of_redis() {
        assert_eq!(
            Error::unknown_command(&["NOSUCH", "a", "b"]).text(),
            "ERR unknown command 'NOSUCH', with args beginning with: 'a' 'b' "
        );
        let many = vec!["x".repeat(100); 50];
        assert!(Error::unknown_command(&many).text().len() < 400);
    }
}
