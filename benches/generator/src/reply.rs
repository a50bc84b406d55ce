//! Finds the end of an HTTP response or a RESP2 reply, and classifies it.

use memchr::memmem;

/// A complete reply.
pub struct Reply {
    pub outcome: Outcome,
    /// Whether the connection can carry another request.
    pub is_reusable: bool,
}

/// The outcome of a reply. A failure comes with the server's words.
pub enum Outcome {
    Succeeded,
    /// The status 429 or 503, a batch with a failed item, or a Redis error.
    Refused(Vec<u8>),
    /// Any other status, a miss, or a malformed reply.
    Failed(Vec<u8>),
}

impl Reply {
    /// Returns `None` while the reply is incomplete.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        if *bytes.first()? == b'H' { parse_http(bytes) } else { parse_redis(bytes) }
    }

    fn malformed(bytes: &[u8]) -> Self {
        Self { outcome: Outcome::Failed([b"malformed reply: ", bytes].concat()), is_reusable: false }
    }
}

fn parse_http(bytes: &[u8]) -> Option<Reply> {
    let (head, body) = bytes.split_at(memmem::find(bytes, b"\r\n\r\n")? + 4);
    let head = head.to_ascii_lowercase();
    let Some(length) = after(&head, b"\r\ncontent-length: ").and_then(leading_number) else {
        return Some(Reply::malformed(&head));
    };
    let body = body.get(..length)?;
    let outcome = match head.get(9..12) {
        Some(b"200") if after(body, br#""failed_count":"#).and_then(leading_number).unwrap_or(0) == 0 => {
            Outcome::Succeeded
        }
        Some(b"200" | b"429" | b"503") => Outcome::Refused(after(body, br#""error":{"#).unwrap_or(body).to_vec()),
        status => Outcome::Failed([status.unwrap_or_default(), b" ", body].concat()),
    };
    Some(Reply { outcome, is_reusable: after(&head, b"\r\nconnection: close").is_none() })
}

fn parse_redis(mut bytes: &[u8]) -> Option<Reply> {
    let (mut missing, mut outcome) = (1_usize, Outcome::Succeeded);
    while missing > 0 {
        let (line, rest) = bytes.split_at(memchr::memchr(b'\n', bytes)? + 1);
        (bytes, missing) = (rest, missing - 1);
        match (line[0], leading_number(&line[1..])) {
            (b'+' | b':', _) => {}
            (b'-', _) => outcome = Outcome::Refused(line.to_vec()),
            (b'$', Some(length)) => bytes = bytes.get(length.saturating_add(2)..)?,
            (b'*', Some(length)) => missing = missing.saturating_add(length),
            (b'$' | b'*', None) => outcome = Outcome::Failed(b"a key is missing".to_vec()),
            _ => return Some(Reply::malformed(line)),
        }
    }
    Some(Reply { outcome, is_reusable: true })
}

fn after<'a>(bytes: &'a [u8], marker: &[u8]) -> Option<&'a [u8]> {
    memmem::find(bytes, marker).map(|start| &bytes[start + marker.len()..])
}

fn leading_number(bytes: &[u8]) -> Option<usize> {
    let digits = bytes.iter().take_while(|byte| byte.is_ascii_digit()).count();
    str::from_utf8(&bytes[..digits]).ok()?.parse().ok()
}
