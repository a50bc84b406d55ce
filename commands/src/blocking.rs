//! Describes the keys and timeouts of blocking commands, so that a front end can do the waiting.
//!
//! A blocking command's function makes only one attempt, as it does inside `MULTI` or a script. It validates all
//! arguments, and writes nothing if there is nothing to pop. While the reply [is empty](Blocking::is_empty_reply), the
//! front end waits for one of the keys to change and retries. When the timeout expires, it replies with a null array.

use std::time::Duration;

use crate::{Args, Error, Keys, number};

/// The keys and the timeout of a blocking command.
#[derive(Clone, Copy, Debug)]
pub struct Blocking {
    /// The keys to wait on. The destination of a move is not among them.
    pub keys: Keys,
    /// Whether the timeout is the first argument instead of the last.
    is_timeout_first: bool,
}

impl Blocking {
    /// Commands of the form `key [key ...] timeout`, such as `BLPOP`.
    pub(crate) const LEADING_KEYS: Self = Self { keys: Keys::fixed(1, -2, 1), is_timeout_first: false };
    /// Commands of the form `source destination ... timeout`, such as `BLMOVE`.
    pub(crate) const SOURCE: Self = Self { keys: Keys::FIRST, is_timeout_first: false };
    /// Commands of the form `timeout numkeys key [key ...] ...`, such as `BLMPOP`.
    pub(crate) const COUNTED_KEYS: Self = Self { keys: Keys::NONE.and_counted_at(2), is_timeout_first: true };

    /// Parses the timeout among the command's arguments, rounded up to milliseconds. `None` means that the command waits forever.
    pub fn timeout(self, args: &Args<'_>, now_ms: u64) -> Result<Option<Duration>, Error> {
        let text = if self.is_timeout_first { args.first() } else { args.last() };
        let seconds = text.and_then(|text| number::float(text));
        let millis = (seconds.ok_or(Error::of("ERR timeout is not a float or out of range"))? * 1_000.0).ceil();
        if millis < 0.0 {
            return Err(Error::new("timeout is negative"));
        }
        if (millis as u64).saturating_add(now_ms) > i64::MAX as u64 {
            return Err(Error::new("timeout is out of range"));
        }
        Ok((millis > 0.0).then(|| Duration::from_millis(millis as u64)))
    }

    /// Returns whether an attempt's encoded reply is null, which means that there was nothing to pop.
    pub fn is_empty_reply(reply: &[u8]) -> bool {
        matches!(reply, b"*-1\r\n" | b"$-1\r\n" | b"_\r\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemoryKeyspace, Protocol, Reply, find};

    #[test]
    fn blocking_rows_tell_their_keys_and_timeout() {
        for (command, keys) in [
            ("blpop a b 1.5", "a b"),
            ("brpop a 1.5", "a"),
            ("blmove a b left right 1.5", "a"),
            ("brpoplpush a b 1.5", "a"),
            ("blmpop 1.5 2 a b left count 3", "a b"),
            ("bzpopmin a b 1.5", "a b"),
            ("bzpopmax a 1.5", "a"),
            ("bzmpop 1.5 1 a min", "a"),
        ] {
            let words: Vec<_> = command.split(' ').map(str::as_bytes).collect();
            let (spec, args) = (find(words[0]).unwrap(), &words[1..]);
            let blocking = spec.blocking.unwrap();
            assert!(blocking.keys.of(args).copied().eq(keys.split(' ').map(str::as_bytes)), "{command}");
            assert_eq!(blocking.timeout(args, 0), Ok(Some(Duration::from_millis(1_500))), "{command}");
            for protocol in [Protocol::Resp2, Protocol::Resp3] {
                let (mut keyspace, mut reply) = (MemoryKeyspace::new(0), Reply::new(protocol, usize::MAX));
                let environment = keyspace.environment();
                spec.run(&mut keyspace, environment, args, &mut reply).unwrap();
                assert!(Blocking::is_empty_reply(&reply.out), "{command}");
            }
            let mut session = crate::transcript::play("");
            session.run(command);
            assert!(session.writes.is_empty(), "{command} would wake other waiters");
        }
    }

    #[test]
    fn only_a_timeout_of_zero_waits_forever() {
        let timeout = |text: &str| Blocking::SOURCE.timeout(&[text.as_bytes()], 1_000);
        assert_eq!(timeout("0"), Ok(None));
        assert_eq!(timeout("0.0001"), Ok(Some(Duration::from_millis(1))));
        assert_eq!(timeout("-1"), Err(Error::new("timeout is negative")));
        assert_eq!(timeout("1e17"), Err(Error::new("timeout is out of range")));
        assert_eq!(timeout("soon"), Err(Error::new("timeout is not a float or out of range")));
    }
}
