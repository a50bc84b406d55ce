//! The RESP parser, for tests with arbitrary bytes.

use bytes::BytesMut;

use crate::request::{Bounds, Parser};

/// The arguments of each command that a client of Redis sends with these bytes, `step` at a time; and what is said when the rest is none.
pub fn commands(bytes: &[u8], step: usize) -> (Vec<Vec<Vec<u8>>>, Option<String>) {
    let bounds = Bounds { argument_bytes: 100, is_stranger: false };
    let (mut parser, mut inbox, mut found) = (Parser::default(), BytesMut::new(), Vec::new());
    for piece in bytes.chunks(step.max(1)) {
        inbox.extend_from_slice(piece);
        loop {
            match parser.next(&mut inbox, bounds) {
                Ok(Some(request)) => found.push(request.args.iter().map(|arg| arg.to_vec()).collect()),
                Ok(None) => break,
                Err(error) => return (found, Some(error.text().to_owned())),
            }
        }
    }
    (found, None)
}
