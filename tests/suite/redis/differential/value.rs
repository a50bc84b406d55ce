//! Replies as they are on the wire, and a blocking connection that reads them.
//!
//! Nothing is converted: two values are equal only if their bytes were, so the three kinds of null and the four kinds of aggregate stay
//! apart.

use std::{
    fmt::{self, Display},
    io::{BufRead, BufReader, ErrorKind, Read, Write},
    net::{SocketAddr, TcpStream},
};

use ringhold_harness::wait::PATIENCE;

use super::notation::{Command, quoted};

/// One reply in RESP2 or RESP3.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Status(Vec<u8>),
    Error(Vec<u8>),
    Integer(i64),
    Bulk(Vec<u8>),
    Verbatim(Vec<u8>),
    Double(Vec<u8>),
    /// A null, a boolean or a big number: the whole line, such as `$-1`, `*-1`, `_` or `#t`.
    Other(String),
    /// The type byte and the elements. The keys and values of a map alternate.
    Aggregate(u8, Vec<Value>),
    /// The server closed the connection instead of replying.
    Closed,
    /// No reply arrived in time.
    Late,
}

impl Value {
    /// Returns the elements of an aggregate, or an empty slice for any other value.
    pub fn elements(&self) -> &[Self] {
        if let Self::Aggregate(_, elements) = self { elements } else { &[] }
    }

    /// Returns the bytes of a string, an error or a double, or an empty slice for any other value.
    pub fn bytes(&self) -> &[u8] {
        match self {
            Self::Status(bytes) | Self::Error(bytes) | Self::Bulk(bytes) => bytes,
            Self::Verbatim(bytes) | Self::Double(bytes) => bytes,
            _ => &[],
        }
    }

    /// Returns whether this is an error whose text contains `part`.
    pub fn is_error_with(&self, part: &str) -> bool {
        matches!(self, Self::Error(text) if String::from_utf8_lossy(text).contains(part))
    }

    /// Returns all nested values that are not aggregates, in the order in which they were sent.
    pub fn leaves(&self) -> Vec<&Self> {
        match self {
            Self::Aggregate(_, elements) => elements.iter().flat_map(Self::leaves).collect(),
            leaf => vec![leaf],
        }
    }
}

impl Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status(text) => write!(f, "+{}", text.escape_ascii()),
            Self::Error(text) => write!(f, "-{}", text.escape_ascii().to_string().replace("\\'", "'")),
            Self::Integer(number) => write!(f, ":{number}"),
            Self::Bulk(bytes) => f.write_str(&quoted(bytes)),
            Self::Verbatim(bytes) => write!(f, "={}", quoted(bytes)),
            Self::Double(text) => write!(f, ",{}", text.escape_ascii()),
            Self::Other(line) => f.write_str(line),
            Self::Aggregate(kind, elements) => {
                let elements: Vec<String> = elements.iter().map(ToString::to_string).collect();
                write!(f, "{}[{}]", char::from(*kind), elements.join(" "))
            }
            Self::Closed => f.write_str("(closed)"),
            Self::Late => f.write_str("(no reply)"),
        }
    }
}

/// A connection to a router or to a Redis server.
pub struct Connection(BufReader<TcpStream>);

impl Connection {
    pub fn open(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).expect("the server listens");
        stream.set_nodelay(true).expect("a TCP socket");
        stream.set_read_timeout(Some(PATIENCE)).expect("a timeout above zero");
        Self(BufReader::new(stream))
    }

    /// Sends the commands in a single write.
    pub fn send(&mut self, commands: &[Command]) {
        let mut request = Vec::new();
        for Command(words) in commands {
            request.extend_from_slice(format!("*{}\r\n", words.len()).as_bytes());
            for word in words {
                request.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
                request.extend_from_slice(word);
                request.extend_from_slice(b"\r\n");
            }
        }
        // The next read reports a closed connection.
        let _ = self.0.get_mut().write_all(&request);
    }

    /// Sends a pipeline and reads one reply for each command.
    pub fn pipeline(&mut self, commands: &[Command]) -> Vec<Value> {
        self.send(commands);
        commands.iter().map(|_| self.read()).collect()
    }

    pub fn call(&mut self, command: Command) -> Value {
        self.send(&[command]);
        self.read()
    }

    /// Reads the next reply, and panics if it is malformed.
    pub fn read(&mut self) -> Value {
        let mut line = Vec::new();
        match self.0.read_until(b'\n', &mut line) {
            Ok(0) => return Value::Closed,
            Err(error) if error.kind() == ErrorKind::ConnectionReset => return Value::Closed,
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Value::Late,
            result => result.expect("the connection can be read"),
        };
        let line = line.strip_suffix(b"\r\n").expect("a line ends with CRLF");
        let (kind, rest) = line.split_first().expect("a line has a type");
        let number = || {
            let number = String::from_utf8_lossy(rest).parse::<i64>().ok();
            number.filter(|number| number.to_string().as_bytes() == rest).expect("a plain decimal number")
        };
        match kind {
            b'+' => Value::Status(rest.to_vec()),
            b'-' => Value::Error(rest.to_vec()),
            b',' => Value::Double(rest.to_vec()),
            b':' => Value::Integer(number()),
            b'$' if number() >= 0 => Value::Bulk(self.read_string(number() as usize)),
            b'=' => Value::Verbatim(self.read_string(number() as usize)),
            b'%' => Value::Aggregate(*kind, (0..2 * number()).map(|_| self.read()).collect()),
            b'*' | b'~' | b'>' if number() >= 0 => {
                Value::Aggregate(*kind, (0..number()).map(|_| self.read()).collect())
            }
            b'$' | b'*' | b'_' | b'#' | b'(' => Value::Other(line.escape_ascii().to_string()),
            _ => panic!("not a reply: {}", line.escape_ascii()),
        }
    }

    fn read_string(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length + 2];
        self.0.read_exact(&mut bytes).expect("the string is complete");
        assert_eq!(bytes.split_off(length), b"\r\n", "a string ends with CRLF");
        bytes
    }
}
