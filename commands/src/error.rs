//! Error replies, in the exact words of Redis, because clients parse them.

use std::{borrow::Cow, fmt};

/// The text of an error reply. Its first word is the error code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(Cow<'static, str>);

impl Error {
    /// The key holds another type than the command works on.
    pub const WRONG_TYPE: Self = Self::of("WRONGTYPE Operation against a key holding the wrong kind of value");
    /// An argument or a value is not a 64-bit integer.
    pub const NOT_INTEGER: Self = Self::of("ERR value is not an integer or out of range");
    /// An argument or a value is not a number.
    pub const NOT_FLOAT: Self = Self::of("ERR value is not a valid float");
    /// A sum does not fit into 64 bits.
    pub const OVERFLOW: Self = Self::of("ERR increment or decrement would overflow");
    /// The options of a command make no sense.
    pub const SYNTAX: Self = Self::of("ERR syntax error");
    /// The [`Keyspace`](crate::Keyspace) cannot go on, for a reason that its runner knows. Clients never see this error.
    pub const INTERRUPTED: Self = Self::of("INTERRUPTED");

    /// An error with this text, which starts with its code.
    pub const fn of(text: &'static str) -> Self {
        Self(Cow::Borrowed(text))
    }

    /// An error with the code `ERR`.
    pub fn new(message: impl fmt::Display) -> Self {
        Self::coded("ERR", message)
    }

    /// An error with another code.
    pub fn coded(code: &str, message: impl fmt::Display) -> Self {
        Self(format!("{code} {message}").into())
    }

    /// There is no command with the name in `args[0]`.
    pub fn unknown_command(args: &[impl AsRef<[u8]>]) -> Self {
        /// The longest name, and the most bytes of arguments, that the error repeats.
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

    /// `command` has no such subcommand.
    pub fn unknown_subcommand(command: &str, given: &[u8]) -> Self {
        let given = String::from_utf8_lossy(&given[..given.len().min(128)]);
        Self::new(format!("unknown subcommand '{given}'. Try {} HELP.", command.to_uppercase()))
    }

    /// There are too many or too few arguments. A subcommand is named like `config|get`.
    pub fn arity(command: &str) -> Self {
        Self::new(format!("wrong number of arguments for '{command}' command"))
    }

    /// A TTL is out of range.
    pub fn expire_time(command: &str) -> Self {
        Self::new(format!("invalid expire time in '{command}' command"))
    }

    /// The text of the reply, without the leading `-` and the line ending.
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
