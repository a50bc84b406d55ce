//! Commands and sequences, and the notation in which case files and failure reports write them.
//!
//! ```text
//! SET key "two words\xff"      a command; double quotes allow spaces, \" \\ \r \n \t and \xNN
//! INCR a ; GET a               a pipeline
//! other: DEL a                 on a second connection
//! BLPOP queue 0 &              sent without waiting for the reply
//! <                            reads one more reply: that of such a command, or a pub/sub message
//! ```

use std::fmt::{self, Display};

use ringhold_harness::resp::quoted;

/// The name of a command and its arguments.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Command(pub Vec<Vec<u8>>);

impl Command {
    /// Parses a command.
    pub fn new(text: &str) -> Self {
        Self(tokens(text, "").into_iter().filter_map(Token::into_word).collect())
    }

    /// Appends an argument.
    pub fn arg(mut self, arg: impl AsRef<[u8]>) -> Self {
        self.0.push(arg.as_ref().to_vec());
        self
    }

    /// Returns the word at this position in upper case, or an empty string if there is none. The command's name has
    /// position 0.
    pub fn word(&self, position: usize) -> String {
        self.0.get(position).map(|word| String::from_utf8_lossy(word).to_ascii_uppercase()).unwrap_or_default()
    }

    /// Returns the command's name in upper case.
    pub fn name(&self) -> String {
        self.word(0)
    }

    /// Returns the word at this position as an integer, if it is one.
    pub fn integer(&self, position: usize) -> Option<i64> {
        self.word(position).parse().ok()
    }

    /// Returns whether any argument equals this option, ignoring case.
    pub fn has(&self, option: &str) -> bool {
        self.0.iter().skip(1).any(|word| word.eq_ignore_ascii_case(option.as_bytes()))
    }

    /// Returns whether the command is one of `names`, which are separated by spaces. `CLIENT|ID` names a subcommand.
    pub fn is(&self, names: &str) -> bool {
        let is_word = |position: usize, word: &str| {
            self.0.get(position).is_some_and(|own| own.eq_ignore_ascii_case(word.as_bytes()))
        };
        names.split(' ').any(|name| name.split('|').enumerate().all(|(position, word)| is_word(position, word)))
    }
}

impl AsRef<[Vec<u8>]> for Command {
    fn as_ref(&self) -> &[Vec<u8>] {
        &self.0
    }
}

impl Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_plain = |word: &[u8]| {
            !word.is_empty() && word.iter().all(|byte| byte.is_ascii_graphic() && !b"\"\\;&<".contains(byte))
        };
        let text =
            |word: &Vec<u8>| if is_plain(word) { String::from_utf8_lossy(word).into_owned() } else { quoted(word) };
        f.write_str(&self.0.iter().map(text).collect::<Vec<_>>().join(" "))
    }
}

/// One line of a sequence: commands that one connection sends in a single write.
#[derive(Clone, Debug, Default)]
pub struct Step {
    /// 0 for the main connection and 1 for the other one.
    pub connection: usize,
    /// The commands to send. If there are none, the step reads one reply.
    pub commands: Vec<Command>,
    /// Whether later steps read the replies, instead of this one.
    pub is_deferred: bool,
}

impl Step {
    /// Creates a step that sends a pipeline on the main connection.
    pub fn of(commands: Vec<Command>) -> Self {
        Self { commands, ..Self::default() }
    }

    pub fn parse(line: &str) -> Self {
        let (connection, line) = line.strip_prefix("other:").map_or((0, line), |rest| (1, rest));
        let tokens = tokens(line, ";&<");
        let commands = tokens.split(|token| matches!(token, Token::Symbol(_))).filter(|words| !words.is_empty());
        let commands = commands.map(|words| Command(words.iter().cloned().filter_map(Token::into_word).collect()));
        Self { connection, commands: commands.collect(), is_deferred: tokens.last() == Some(&Token::Symbol(b'&')) }
    }
}

impl Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let commands: Vec<String> = self.commands.iter().map(ToString::to_string).collect();
        let commands = if commands.is_empty() { "<".to_owned() } else { commands.join(" ; ") };
        let (prefix, suffix) = (["", "other: "][self.connection], if self.is_deferred { " &" } else { "" });
        write!(f, "{prefix}{commands}{suffix}")
    }
}

/// Formats the steps, one per line.
pub fn written(steps: &[Step]) -> String {
    steps.iter().map(|step| format!("{step}\n")).collect()
}

/// Splits a file at its `## title` lines. Returns each title with its lines, without comments and indented lines.
pub fn sections(file: &str) -> Vec<(&str, Vec<&str>)> {
    let mut sections: Vec<(&str, Vec<&str>)> = Vec::new();
    for line in file.lines() {
        if let Some(title) = line.strip_prefix("## ") {
            sections.push((title, Vec::new()));
        } else if !line.is_empty() && !line.starts_with(['#', ' ']) {
            sections.last_mut().expect("a title comes first").1.push(line);
        }
    }
    sections
}

/// A word, or a character with a special meaning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Token {
    Word(Vec<u8>),
    Symbol(u8),
}

impl Token {
    fn into_word(self) -> Option<Vec<u8>> {
        if let Self::Word(word) = self { Some(word) } else { None }
    }
}

/// Splits a line into words and `symbols`. A quoted word may contain both spaces and symbols.
pub fn tokens(line: &str, symbols: &str) -> Vec<Token> {
    let (mut tokens, mut bytes) = (Vec::new(), line.bytes().peekable());
    let is_symbol = |byte: &u8| symbols.as_bytes().contains(byte);
    while let Some(first) = bytes.next() {
        match first {
            b' ' => {}
            b'"' => tokens.push(Token::Word(unquote(&mut bytes))),
            _ if is_symbol(&first) => tokens.push(Token::Symbol(first)),
            _ => {
                let rest = std::iter::from_fn(|| bytes.next_if(|byte| *byte != b' ' && !is_symbol(byte)));
                tokens.push(Token::Word(std::iter::once(first).chain(rest).collect()));
            }
        }
    }
    tokens
}

/// Reads up to and including the closing quote.
fn unquote(bytes: &mut impl Iterator<Item = u8>) -> Vec<u8> {
    let (mut word, mut next) = (Vec::new(), || bytes.next().expect("a closing quote"));
    loop {
        word.push(match next() {
            b'"' => return word,
            b'\\' => match next() {
                b'r' => b'\r',
                b'n' => b'\n',
                b't' => b'\t',
                b'x' => u8::from_str_radix(&String::from_utf8_lossy(&[next(), next()]), 16).expect("two hex digits"),
                escaped => escaped,
            },
            byte => byte,
        });
    }
}

#[test]
fn a_printed_step_parses_to_the_same_commands() {
    let every_byte = Command::new("SET \"\" \";\" \"<\"").arg((0..=255).collect::<Vec<u8>>());
    let step = Step { connection: 1, commands: vec![every_byte, Command::new("GET \"a b\"")], is_deferred: true };
    let parsed = Step::parse(&step.to_string());
    assert_eq!((parsed.connection, parsed.commands, parsed.is_deferred), (1, step.commands, true));
}
