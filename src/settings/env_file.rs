//! Parses `.env` files, in the syntax on which Docker Compose, systemd and shells agree.
//!
//! | syntax | result |
//! | --- | --- |
//! | `export NAME=value`, `NAME = value` | the value |
//! | `two words`, `a#b`, `it's` | taken literally; ` #` begins a comment |
//! | `'...'` | taken literally, and may span lines |
//! | `"..."` | may span lines; `\\ \" \' \$ \n` and variables are expanded |
//! | `$NAME`, `${NAME}`, `${NAME:-default}` | the variable from the environment, or else from an earlier line |
//! | `a$b`, where `b` is not set | taken literally |
//! | `"a"/b`, `a\$b` | read as a shell does, and marked with an [`Ambiguity`] |
//!
//! Syntax that those tools read differently is rejected, because it could silently truncate a secret. Error messages
//! never include any part of a value.

use std::collections::BTreeMap;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The line number, starting at 1.
    pub(super) line: usize,
    /// The whole of the first line.
    pub(super) text: String,
    /// The variable name at the start of the line, or empty if there is none.
    pub(super) name: String,
    /// The value, or a description of the expected syntax if it is malformed.
    pub(super) value: Result<Value, &'static str>,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Value {
    pub(super) text: String,
    /// Whether the value contains expanded variables, which may be secrets.
    pub(super) is_composed: bool,
    /// A warning if the value may differ from what the user intended.
    pub(super) doubt: Option<&'static str>,
    pub(super) ambiguity: Ambiguity,
}

/// How likely it is that characters which were removed are meant as text. Shells remove quotes and backslashes anywhere in a
/// value, and Docker Compose only if the whole value is quoted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ambiguity {
    #[default]
    None,
    /// A part of the value is quoted or escaped, as in `"$HOME"/data`, or all of it is lost, as in `#k7` and `$k7`. Only a
    /// secret is likely to have such characters.
    InSecret,
    /// A quote stands within a word, as in `o'neil/d'arc`.
    Always,
}

const ASSIGNMENT: &str = "NAME=value";
const CLOSING_QUOTE: &str = "a closing quote; a value with quotes in it can stand in single quotes";
const ESCAPE: &str = r#"one of \\ \" \' \$ \n after a backslash; in single quotes a value is taken as it stands"#;
const VARIABLE: &str = "${NAME} or ${NAME:-default}; in single quotes a value is taken as it stands";
const UNSET: &str = "names a variable that is not set";
const COMMENT: &str = "begins with #, and so is a comment";
const NO_COMMAND: &str =
    "a value: only shells run what stands in $(...); in single quotes a value is taken as it stands";

/// Parses the entries of a file. `environment` looks up the variables that the file refers to.
pub(super) fn entries(text: &str, environment: impl Fn(&str) -> Option<String>) -> Vec<Entry> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut found = Vec::new();
    let mut before = BTreeMap::new();
    let (mut rest, mut number) = (text.as_str(), 1);
    while !rest.is_empty() {
        let line = rest.split('\n').next().unwrap_or_default();
        let mut length = line.len();
        if !line.trim().is_empty() && !line.trim_start().starts_with(['#', ';']) {
            let (name, value) = assignment(line);
            let value = value.ok_or(ASSIGNMENT).and_then(|value| {
                let lookup = |name: &str| match environment(name) {
                    Some(text) => Some((text, Ambiguity::None)),
                    None => before.get(name).cloned(),
                };
                let mut reader = Reader { rest: &rest[line.len() - value.len()..], lookup, value: Value::default() };
                reader.read()?;
                length = rest.len() - reader.rest.len();
                Ok(reader.value)
            });
            if let Ok(value) = &value {
                before.insert(name.to_owned(), (value.text.clone(), value.ambiguity));
            }
            found.push(Entry { line: number, text: line.to_owned(), name: name.to_owned(), value });
        }
        number += 1 + rest[..length].matches('\n').count();
        rest = rest.get(length + 1..).unwrap_or_default();
    }
    found
}

/// Splits a line into its leading name and the text after `=`. The text is `None` if the line is not an assignment.
fn assignment(line: &str) -> (&str, Option<&str>) {
    let line = line.trim_start();
    let exported = line.strip_prefix("export").filter(|rest| rest.starts_with(char::is_whitespace));
    let line = exported.map(str::trim_start).filter(|rest| !rest.starts_with('=')).unwrap_or(line);
    let (name, rest) = line.split_at(name_length(line, "."));
    (name, rest.trim_start().strip_prefix('=').filter(|_| !name.is_empty()))
}

/// Returns the length of the variable name at the start of `text`. `also` lists extra characters that the name may
/// contain, except at its start.
fn name_length(text: &str, also: &str) -> usize {
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_' || also.contains(letter);
    let length = text.find(|letter: char| !is_part(letter)).unwrap_or(text.len());
    if text.starts_with(|first: char| first.is_ascii_digit() || also.contains(first)) { 0 } else { length }
}

/// The parser for one value, which consumes the input up to the end of the value's last line.
struct Reader<'a, F> {
    rest: &'a str,
    lookup: F,
    value: Value,
}

impl<F: Fn(&str) -> Option<(String, Ambiguity)>> Reader<'_, F> {
    fn read(&mut self) -> Result<(), &'static str> {
        let blanks = self.rest.len() - self.rest.trim_start_matches(is_blank).len();
        self.skip(blanks);
        let mut is_first = true;
        while let Some(letter) = self.rest.chars().next().filter(|letter| *letter != '\n') {
            let after = &self.rest[letter.len_utf8()..];
            match letter {
                letter if is_blank(letter) => {
                    let word = self.rest.trim_start_matches(is_blank);
                    let blanks = self.rest.len() - word.len();
                    if word.is_empty() || word.starts_with(['\n', '#']) {
                        break;
                    }
                    self.value.text.push_str(&self.rest[..blanks]);
                    self.skip(blanks);
                }
                '#' if is_first => {
                    let is_text = blanks == 0 && after.starts_with(|next: char| !next.is_whitespace());
                    if is_text {
                        self.value.doubt = Some(COMMENT);
                        self.mark(Ambiguity::InSecret);
                    }
                    break;
                }
                '\'' | '"' => self.quoted(letter, is_first)?,
                '\\' => {
                    self.mark(Ambiguity::InSecret);
                    self.escaped()?;
                }
                '$' => self.variable()?,
                letter => self.push(letter),
            }
            is_first = false;
        }
        self.skip(self.rest.find('\n').unwrap_or(self.rest.len()));
        Ok(())
    }

    fn skip(&mut self, bytes: usize) {
        self.rest = &self.rest[bytes..];
    }

    fn push(&mut self, letter: char) {
        self.value.text.push(letter);
        self.skip(letter.len_utf8());
    }

    fn mark(&mut self, ambiguity: Ambiguity) {
        self.value.ambiguity = self.value.ambiguity.max(ambiguity);
    }

    /// Appends the value of a variable.
    fn insert(&mut self, (text, ambiguity): (String, Ambiguity)) {
        self.value.text.push_str(&text);
        self.value.is_composed = true;
        self.mark(ambiguity);
    }

    /// Reads a quoted section. A quote in the middle of a value is literal if it has no partner on the same line, not
    /// counting a comment.
    fn quoted(&mut self, quote: char, is_first: bool) -> Result<(), &'static str> {
        let line = self.rest.split('\n').next().unwrap_or_default();
        let is_in_word = self.value.text.ends_with(char::is_alphanumeric);
        let partners = if is_in_word { line.split(" #").next().unwrap_or_default() } else { line };
        if !is_first && !partners[1..].contains(quote) {
            self.push(quote);
            return Ok(());
        }
        let line_end = self.rest.len() - line.len();
        self.skip(1);
        loop {
            match self.rest.chars().next().ok_or(CLOSING_QUOTE)? {
                letter if letter == quote => break,
                '\\' if quote == '"' => self.escaped()?,
                '$' if quote == '"' => self.variable()?,
                letter => self.push(letter),
            }
        }
        self.skip(1);
        if is_in_word || self.rest.starts_with(char::is_alphanumeric) {
            self.mark(Ambiguity::Always);
        } else if !is_first || !is_end_of_value(self.rest) {
            self.mark(Ambiguity::InSecret);
        }
        // A quote on a later line closes the value only if whitespace or the end of the file follows. Otherwise it
        // probably opens another value, and the closing quote was forgotten.
        let is_on_line = self.rest.len() >= line_end;
        if is_on_line || self.rest.chars().next().is_none_or(char::is_whitespace) { Ok(()) } else { Err(CLOSING_QUOTE) }
    }

    fn escaped(&mut self) -> Result<(), &'static str> {
        self.skip(1);
        match self.rest.chars().next() {
            Some('n') => self.value.text.push('\n'),
            Some(letter @ ('\\' | '\'' | '"' | '$' | ' ')) => self.value.text.push(letter),
            _ => return Err(ESCAPE),
        }
        self.skip(1);
        Ok(())
    }

    fn variable(&mut self) -> Result<(), &'static str> {
        let after = &self.rest[1..];
        if after.starts_with('(') {
            return Err(NO_COMMAND);
        }
        if let Some(after) = after.strip_prefix('{') {
            let (inner, _) = after.split_once('}').ok_or(VARIABLE)?;
            let (name, other) = inner.split_at(name_length(inner, ""));
            let default = other.strip_prefix(":-").or_else(|| other.strip_prefix('-'));
            if name.is_empty() || inner.contains(['\n', '$']) || (default.is_none() && !other.is_empty()) {
                return Err(VARIABLE);
            }
            let set = (self.lookup)(name).filter(|(text, _)| !(text.is_empty() && other.starts_with(':')));
            match (set, default) {
                (Some(set), _) => self.insert(set),
                (None, Some(default)) => self.value.text.push_str(default),
                (None, None) => self.value.doubt = Some(UNSET),
            }
            self.skip(inner.len() + "${}".len());
            return Ok(());
        }
        let name = &after[..name_length(after, "")];
        // Shells set `_` for every program that they start, so `$_` in a password would always be replaced.
        match (self.lookup)(name).filter(|_| !matches!(name, "" | "_")) {
            Some(set) => {
                self.insert(set);
                self.skip(1 + name.len());
            }
            None if self.value.text.is_empty() && !name.is_empty() && is_end(&after[name.len()..]) => {
                self.value.doubt = Some(UNSET);
                if name.contains(char::is_lowercase) {
                    self.mark(Ambiguity::InSecret);
                }
                self.skip(1 + name.len());
            }
            None => {
                self.push('$');
                // Keep `$$` together, so that the second `$` does not start a variable.
                if self.rest.starts_with('$') {
                    self.push('$');
                }
            }
        }
        Ok(())
    }
}

/// Returns whether the value ends at the start of `text`, apart from a closing quote or a comment.
fn is_end(text: &str) -> bool {
    is_end_of_value(text.strip_prefix('"').unwrap_or(text))
}

/// Returns whether the first line of `text` has nothing but blanks and a comment.
fn is_end_of_value(text: &str) -> bool {
    let rest = text.split('\n').next().unwrap_or_default();
    rest.trim().is_empty() || rest.trim_start_matches(is_blank).starts_with('#') && rest.starts_with(is_blank)
}

fn is_blank(letter: char) -> bool {
    letter != '\n' && letter.is_whitespace()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<Entry> {
        entries(text, |name| (name == "HOME").then(|| "/root".to_owned()))
    }

    /// Parses `text` as the value in a one-line file.
    fn value(text: &str) -> Result<String, &'static str> {
        let mut found = read(&format!("A={text}"));
        assert_eq!(found.len(), 1, "{text}: {found:?}");
        found.remove(0).value.map(|value| value.text)
    }

    #[test]
    fn values_are_what_people_mean() {
        for (written, read) in [
            // Simple and empty values.
            ("1", "1"),
            ("  1  ", "1"),
            ("", ""),
            (" #nothing", ""),
            ("# nothing", ""),
            ("a#b", "a#b"),
            ("a # comment", "a"),
            ("a\t# it's \"a\" comment", "a"),
            ("'a # b'", "a # b"),
            (r#""a \"b\" \\ \$HOME\n""#, "a \"b\" \\ $HOME\n"),
            ("'$HOME \\n'", "$HOME \\n"),
            (r"a\ b\$c", "a b$c"),
            ("a'b'\"c\"", "abc"),
            ("$HOME/x", "/root/x"),
            ("${HOME}x", "/rootx"),
            ("a=b=c", "a=b=c"),
            ("\"a\nb\"", "a\nb"),
            // Values with spaces, quotes and other special characters.
            ("two words", "two words"),
            ("two  words # and a comment", "two  words"),
            ("$NOWHERE", ""),
            ("\"$NOWHERE\" # comment", ""),
            ("$NOWHERE#", "$NOWHERE#"),
            ("shop$prod7", "shop$prod7"),
            ("\"shop$prod7\"", "shop$prod7"),
            ("\"$HOME\"", "/root"),
            ("abc$", "abc$"),
            ("a$$b$$HOME", "a$$b$$HOME"),
            ("$2b$10$abc.def", "$2b$10$abc.def"),
            ("a$HOMEwork", "a$HOMEwork"),
            ("it's", "it's"),
            ("6\" or 7", "6\" or 7"),
            ("'a\\'", "a\\"),
            ("${NOWHERE:-b}${HOME-c}${NOWHERE-}", "b/root"),
        ] {
            assert_eq!(value(written).as_deref(), Ok(read), "{written}");
        }
    }

    #[test]
    fn what_may_be_half_a_secret_is_refused() {
        for (written, expected) in [
            ("\"abc", CLOSING_QUOTE),
            ("'abc", CLOSING_QUOTE),
            (r"ab\cd", ESCAPE),
            (r#""ab\cd""#, ESCAPE),
            ("ab\\", ESCAPE),
            ("a${b", VARIABLE),
            ("a${b c}", VARIABLE),
            ("a${HOME:?x}", VARIABLE),
            ("$(openssl rand -hex 32)", NO_COMMAND),
            ("\"$(openssl rand -hex 32)\"", NO_COMMAND),
        ] {
            assert_eq!(value(written), Err(expected), "{written}");
        }
        let found = read("A=x${NOWHERE}y\nB=${A}");
        assert_eq!(found[0].value, Ok(Value { text: "xy".into(), doubt: Some(UNSET), ..Value::default() }));
        let copied = Value { text: "xy".into(), is_composed: true, ..Value::default() };
        assert_eq!(found[1].value, Ok(copied), "of a line before");
        let doubts = read("A=#abc\nB=# abc\nC= #abc\nD=$NOWHERE\nE=a$NOWHERE");
        let doubts = doubts.iter().map(|entry| entry.value.as_ref().unwrap().doubt).collect::<Vec<_>>();
        assert_eq!(doubts, [Some(COMMENT), None, None, Some(UNSET), None]);
    }

    #[test]
    fn lines_end_as_they_do_on_any_system() {
        for text in ["# x\nA=1\nB=2\n", "# x\r\nA=1\r\nB=2\r\n", "# x\rA=1\rB=2\r"] {
            let found = read(text).into_iter().map(|entry| (entry.line, entry.value.unwrap().text));
            assert_eq!(found.collect::<Vec<_>>(), [(2, "1".to_owned()), (3, "2".to_owned())], "{text:?}");
        }
    }

    #[test]
    fn every_entry_has_its_name_and_line() {
        let text = "# x\r\n\r\n; y\r\nexport A=1\r\n  B = '2\r\n3'\r\nC=\"open\r\nD=\"4\"\r\nno assignment\r\nE: a=b\r\nexport=5\r\nF.g=6\r\n-h=7";
        let found = read(text);
        let seen: Vec<_> = found
            .iter()
            .map(|entry| (entry.line, entry.name.as_str(), entry.value.as_ref().map(|value| value.text.as_str())))
            .collect();
        let expected = [
            (4, "A", Ok("1")),
            (5, "B", Ok("2\n3")),
            (7, "C", Err(&CLOSING_QUOTE)),
            (8, "D", Ok("4")),
            (9, "no", Err(&ASSIGNMENT)),
            (10, "E", Err(&ASSIGNMENT)),
            (11, "export", Ok("5")),
            (12, "F.g", Ok("6")),
            (13, "", Err(&ASSIGNMENT)),
        ];
        assert_eq!(seen, expected);
    }
}
