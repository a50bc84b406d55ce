//! Saves round trips for a script that walks the keyspace and deletes the keys that it finds, one by one.
//!
//! Its `SCAN` pages grow. A script that runs without a transaction cannot use a dry run, so a long series of its deletes is sent in
//! batches. A delete in a batch is answered with 1 before it is sent. That is Redis' reply too, because the script has just listed
//! the key.

use std::collections::HashSet;

use bytes::Bytes;
use ringhold_commands::{ScanOptions, ScanTarget, number};
use ringhold_script::Call;

/// The number of `SCAN` commands that get the page size that they ask for. Scripts that do a bounded amount of work in
/// each run rely on it.
const EXACT_SCANS: u32 = 16;
/// The maximum number of keys in an enlarged page, and in a batch of deletes.
const BATCH_KEYS: usize = 1_000;
/// The number of deletes without any other data command between them after which they are batched.
const BATCHED_AFTER: usize = 100;

/// The reply to a batched delete.
pub(super) const DELETED: &[u8] = b":1\r\n";

/// The number of a script's `SCAN` commands.
#[derive(Debug, Default)]
pub(super) struct Pages(u32);

impl Pages {
    /// Raises the `COUNT` of a `SCAN` if the script has scanned for long. The option is only a hint, as in Redis.
    pub(super) fn enlarge(&mut self, words: &mut Vec<Bytes>) {
        if !words[0].eq_ignore_ascii_case(b"scan") || words.len() < 2 {
            return;
        }
        self.0 = self.0.saturating_add(1);
        let args: Vec<&[u8]> = words[1..].iter().map(AsRef::as_ref).collect();
        if self.0 > EXACT_SCANS && ScanOptions::parse(&args, ScanTarget::Keys).is_ok_and(|it| it.count < BATCH_KEYS) {
            words.extend([Bytes::from_static(b"COUNT"), BATCH_KEYS.to_string().into()]);
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Walk {
    /// The keys that the last `SCAN` or `KEYS` has returned, and that the script has not deleted.
    listed: HashSet<Vec<u8>>,
    /// The number of successful deletes since the last command that was neither a delete nor a listing.
    series: usize,
    batch: Vec<Bytes>,
}

impl Walk {
    /// Notes a command that has run, with its reply.
    pub(super) fn note(&mut self, words: &[Bytes], reply: &[u8]) {
        let is = |name: &[u8]| words[0].eq_ignore_ascii_case(name);
        if is(b"scan") || is(b"keys") {
            self.listed = bulk_strings(reply).skip(usize::from(is(b"scan"))).map(<[u8]>::to_vec).collect();
        } else if is_delete(&words[0]) && reply.starts_with(b":") {
            words[1..].iter().for_each(|key| _ = self.listed.remove(&key[..]));
            self.series += 1;
        } else {
            // The command may have removed listed keys, or selected another database.
            (self.listed, self.series) = Default::default();
        }
    }

    /// Adds a command to the batch if it qualifies, and returns whether it did.
    pub(super) fn defer(&mut self, call: &Call) -> bool {
        let [name, key] = &call.args[..] else { return false };
        let qualifies = self.series >= BATCHED_AFTER && self.batch.len() < BATCH_KEYS && is_delete(name);
        let key = qualifies.then(|| self.listed.take(key)).flatten();
        key.map(|key| self.batch.push(key.into())).is_some()
    }

    /// Removes the batch, and returns the command that deletes its keys.
    pub(super) fn take_batch(&mut self) -> Option<Vec<Bytes>> {
        (!self.batch.is_empty())
            .then(|| [Bytes::from_static(b"UNLINK")].into_iter().chain(self.batch.drain(..)).collect())
    }
}

fn is_delete(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"del") || name.eq_ignore_ascii_case(b"unlink")
}

/// Returns the bulk strings of a reply that consists of arrays of them.
fn bulk_strings(mut reply: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        loop {
            let (line, rest) = reply.split_at(reply.iter().position(|byte| *byte == b'\n')? + 1);
            reply = rest;
            if let Some(length) = line.strip_prefix(b"$") {
                let (string, rest) =
                    rest.split_at_checked(usize::try_from(number::whole(length.trim_ascii_end())?).ok()?)?;
                reply = rest.get(2..)?;
                return Some(string);
            }
        }
    })
}
