//! Exposes the RESP parser to fuzz targets and property tests.

use bytes::BytesMut;

use crate::request::{Bounds, Parser};

/// Parses `bytes`, feeding the parser `step` bytes at a time. Returns the arguments of each complete command, and the
/// protocol error that stopped the parser, if any.
pub fn commands(bytes: &[u8], step: usize) -> (Vec<Vec<Vec<u8>>>, Option<String>) {
    let bounds = Bounds { argument_bytes: 100, is_unauthenticated: false };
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
