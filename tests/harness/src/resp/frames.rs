//! RESP framing, without IO. A *frame* is one complete command or reply, including all of its elements.

/// Encodes a command as an array of bulk strings.
pub(super) fn encode(words: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut frame = format!("*{}\r\n", words.len()).into_bytes();
    for word in words.iter().map(AsRef::as_ref) {
        frame.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        frame.extend_from_slice(word);
        frame.extend_from_slice(b"\r\n");
    }
    frame
}

/// A buffer that splits received bytes into frames.
#[derive(Debug, Default)]
pub(super) struct Frames {
    buffer: Vec<u8>,
    /// The length of the part of the first frame that has been scanned, so that a long frame is scanned only once.
    scanned: usize,
    /// The number of RESP values that must still be scanned to complete the first frame. The header of an array or map
    /// adds its elements to this count.
    missing: usize,
}

impl Frames {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Removes and returns the first frame, if it is complete.
    pub(super) fn pop(&mut self) -> Option<Vec<u8>> {
        self.missing = self.missing.max(1);
        while self.missing > 0 {
            let rest = &self.buffer[self.scanned..];
            let line = &rest[..=rest.iter().position(|byte| *byte == b'\n')?];
            let count = String::from_utf8_lossy(&line[1..]).trim_end().parse::<usize>();
            let (payload, elements) = match (line[0], count) {
                (b'$' | b'=', Ok(length)) => (length + 2, 0),
                (b'*' | b'~' | b'>', Ok(count)) => (0, count),
                (b'%', Ok(count)) => (0, 2 * count),
                _ => (0, 0),
            };
            if rest.len() < line.len() + payload {
                return None;
            }
            self.scanned += line.len() + payload;
            self.missing = self.missing - 1 + elements;
        }
        let rest = self.buffer.split_off(std::mem::take(&mut self.scanned));
        Some(std::mem::replace(&mut self.buffer, rest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_the_same_however_their_bytes_arrive() {
        let command = encode(&["SET", "", "two\r\nlines"]);
        let sent: [&[u8]; 6] =
            [b":12\r\n", &command, b"$-1\r\n", b"*0\r\n", b"%1\r\n+key\r\n>2\r\n*-1\r\n=5\r\ntxt:\n\r\n", b"-ERR\r\n"];
        let bytes = sent.concat();
        for step in 1..=bytes.len() {
            let (mut frames, mut received) = (Frames::default(), Vec::new());
            for chunk in bytes.chunks(step) {
                frames.push(chunk);
                received.extend(std::iter::from_fn(|| frames.pop()));
            }
            assert_eq!(received, sent, "{step} bytes at a time");
            assert!(frames.is_empty());
        }
    }
}
