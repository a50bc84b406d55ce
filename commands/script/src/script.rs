//! A compiled script, and the SHA-1 that names it.

use std::fmt;

use mlua::chunk::Compiler;
use ringhold_commands::Error;
use sha1::Digest;

/// The maximum size of a script's source text, in bytes. The compiler cannot be interrupted, so this limits its time
/// and memory.
pub const TEXT_BYTES_MAX: usize = 256 * 1024;

/// The code that is prepended to every script. It makes `KEYS` and `ARGV` locals, so that the globals can stay
/// immutable. It also prevents a script from being loaded as bytecode or from starting with a Luau compiler directive.
const PREFIX: &[u8] = b"local KEYS,ARGV=...;";

/// The SHA-1 of a script's text. It is displayed as 40 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Sha1(pub [u8; 20]);

impl Sha1 {
    /// Computes the SHA-1 of `text`.
    pub fn of(text: &[u8]) -> Self {
        Self(sha1::Sha1::digest(text).into())
    }

    /// Parses 40 hexadecimal digits in either case.
    pub fn parse(digits: &[u8]) -> Option<Self> {
        let digits: &[u8; 40] = digits.try_into().ok()?;
        let mut hash = [0; 20];
        for (byte, pair) in hash.iter_mut().zip(digits.chunks(2)) {
            *byte = (char::from(pair[0]).to_digit(16)? * 16 + char::from(pair[1]).to_digit(16)?) as u8;
        }
        Some(Self(hash))
    }
}

impl fmt::Display for Sha1 {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(formatter, "{byte:02x}"))
    }
}

/// A compiled script.
#[derive(Debug)]
pub struct Script {
    sha1: Sha1,
    text: Box<[u8]>,
    is_read_only: bool,
    operators: usize,
    bytecode: Vec<u8>,
}

impl Script {
    /// Compiles a script.
    ///
    /// # Errors
    /// Returns the error reply for a text that is too long, or that has an invalid shebang line or a syntax error.
    pub fn compile(text: &[u8]) -> Result<Self, Error> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(Error::new(format!("the script has {} bytes, and the limit is {TEXT_BYTES_MAX}", text.len())));
        }
        let (is_read_only, body) = match text.strip_prefix(b"#!") {
            Some(rest) => {
                let end = rest.iter().position(|byte| *byte == b'\n').ok_or(Error::of("ERR Invalid script shebang"))?;
                (parse_shebang(&String::from_utf8_lossy(&rest[..end]))?, &rest[end..])
            }
            None => (false, text),
        };
        let bytecode = compile_on_own_stack(&[PREFIX, body].concat())?;
        Ok(Self { sha1: Sha1::of(text), text: text.into(), is_read_only, operators: count_operators(body), bytecode })
    }

    /// Returns the SHA-1 of the source text.
    pub fn sha1(&self) -> Sha1 {
        self.sha1
    }

    /// Returns the source text, including its shebang line.
    pub fn text(&self) -> &[u8] {
        &self.text
    }

    /// Returns whether the shebang line has the flag `no-writes`.
    pub fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// Returns an upper bound on the number of instructions whose cost depends on the size of their operands. It is at
    /// least 1.
    pub(crate) fn operators(&self) -> usize {
        self.operators
    }

    pub(crate) fn bytecode(&self) -> &[u8] {
        &self.bytecode
    }

    /// Returns the memory that the script occupies in a cache, in bytes.
    pub(crate) fn size(&self) -> usize {
        /// The estimated overhead of the struct, its allocations and its cache entry.
        const OVERHEAD_BYTES: usize = 256;
        self.text.len() + self.bytecode.len() + OVERHEAD_BYTES
    }
}

/// Counts the tokens that can compile to a costly instruction, and anything in strings and comments that looks like one.
///
/// Arithmetic and the start of a `for` loop convert strings to numbers, and every other operator or table access can
/// call a library function as its metamethod. Calls are not counted, because they fire an interrupt.
fn count_operators(text: &[u8]) -> usize {
    /// The most such instructions that a function of the prelude executes between two interrupts.
    const IN_PRELUDE: usize = 8;
    let (mut count, mut rest) = (IN_PRELUDE, text);
    loop {
        (count, rest) = match rest {
            [] => return count,
            [b'-', b'-', rest @ ..] => (count, rest),
            [b'.', b'.', rest @ ..] | [b'=' | b'~', b'=', rest @ ..] => (count + 1, rest),
            [b'f', b'o', b'r', rest @ ..] => (count + 3, rest),
            [byte, rest @ ..] => (count + usize::from(b"+-*/%^<>#.:[".contains(byte)), rest),
        };
    }
}

/// Compiles `source` on a new thread with a large stack. Luau's parser recurses up to 1,000 levels deep, which could
/// overflow the caller's stack.
fn compile_on_own_stack(source: &[u8]) -> Result<Vec<u8>, Error> {
    /// The compiler thread's stack size. Only the pages that it touches use memory.
    const STACK_BYTES: usize = 32 * 1024 * 1024;
    // Optimisation is off, because folding string constants would let a short script compile to 300 times its size.
    let compile = || Compiler::new().set_optimization_level(0).set_debug_level(1).compile(source);
    let compiled = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, compile);
        thread.ok()?.join().ok()
    });
    compiled.ok_or(Error::of("ERR the Lua compiler could not be run"))?.map_err(|error| {
        let message = match error {
            mlua::Error::SyntaxError { message, .. } => message,
            other => other.to_string(),
        };
        Error::new(format!("Error compiling script (new function): user_script:{message}"))
    })
}

/// Validates a shebang line without its `#!`, and returns whether it has the flag `no-writes`. Redis' other flags, such
/// as `allow-oom`, do not apply to Ringhold, so they are accepted and ignored.
fn parse_shebang(line: &str) -> Result<bool, Error> {
    let mut words = line.trim_end().split([' ', '\t']);
    let engine = words.next().unwrap_or_default();
    if engine != "lua" {
        return Err(Error::new(format!("Unexpected engine in script shebang: #!{engine}")));
    }
    let mut is_read_only = false;
    for option in words.filter(|word| !word.is_empty()) {
        let flags =
            option.strip_prefix("flags=").ok_or_else(|| Error::new(format!("Unknown lua shebang option: {option}")))?;
        for flag in flags.split_terminator(',') {
            match flag {
                "no-writes" => is_read_only = true,
                "allow-oom" | "allow-stale" | "no-cluster" | "allow-cross-slot-keys" => {}
                _ => return Err(Error::new(format!("Unexpected flag in script shebang: {flag}"))),
            }
        }
    }
    Ok(is_read_only)
}
