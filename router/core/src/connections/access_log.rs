//! The access log: one JSON line for each request on standard output.
//!
//! Workers append lines to buffers, and a separate thread writes them out in batches. Waking that thread for each line would cost more than
//! the request itself. If it cannot keep up, lines are dropped and counted, so that requests never wait. Lines hold the path without its
//! query, truncated and escaped, and never a value, header or body. By default, a key is cut after its last colon. The caller, the
//! sizes and the tags or pattern of a removal come from the connection's meter.

use std::{
    io::{self, Write},
    mem,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread::{self, JoinHandle},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use parking_lot::Mutex;

use super::logged_key::{KeyHash, encoded_prefix, pattern_prefix, prefix};
use crate::{
    identity::Payer,
    usage::{Origin, with_origin},
};

/// The number of buffers. Each thread always uses the same one, so the lines of a connection stay in order.
const BUFFERS: usize = 8;
/// The size of a buffer at which further lines are dropped, in bytes.
const BUFFER_BYTES_MAX: usize = 2 << 20;
/// The writer collects lines for this long, or until a buffer holds [`BATCH_BYTES`].
const BATCH_WAIT: Duration = Duration::from_millis(20);
const BATCH_BYTES: usize = 64 << 10;
/// The longest path, method or key in a line, in bytes.
const TEXT_BYTES_MAX: usize = 256;

/// A handle to the access log; cheap to clone.
#[derive(Clone, Debug)]
pub struct AccessLog {
    pending: Arc<Pending>,
    wake_writer: SyncSender<()>,
    /// Successful requests that are faster than this are not logged.
    slow_after: Duration,
    has_whole_keys: bool,
}

#[derive(Debug, Default)]
struct Pending {
    buffers: [Buffer; BUFFERS],
    dropped: AtomicU64,
}

/// Aligned so that two workers do not share a cache line.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Buffer(Mutex<Vec<u8>>);

/// The path of an HTTP request, as it is logged.
#[derive(Clone, Copy, Debug)]
pub struct NotedPath<'a> {
    /// The whole path, still percent-encoded.
    pub text: &'a str,
    /// The position at which the key begins, which is the rest of the path, and the key's hash.
    pub key: Option<(usize, KeyHash)>,
}

/// A Redis command, as it is logged.
#[derive(Clone, Copy, Debug)]
pub struct Noted<'a> {
    /// The command's name.
    pub command: &'a str,
    /// The namespace that it ran in.
    pub namespace: &'a str,
    /// The command's first key.
    pub key: Option<&'a [u8]>,
    /// `OK`, or the code of the error.
    pub result: &'a str,
    /// The number of the connection.
    pub connection: u64,
}

impl AccessLog {
    /// Starts the writer. It ends, with all lines written, when the last clone is dropped.
    pub fn start() -> io::Result<(Self, JoinHandle<()>)> {
        Self::start_to(io::stdout())
    }

    fn start_to(mut out: impl Write + Send + 'static) -> io::Result<(Self, JoinHandle<()>)> {
        let (wake_writer, wakeups) = sync_channel(2);
        let log = Self { pending: Arc::default(), wake_writer, slow_after: Duration::ZERO, has_whole_keys: false };
        let (pending, writer) = (log.pending.clone(), thread::Builder::new().name("access-log".into()));
        Ok((log, writer.spawn(move || write_batches(&pending, &wakeups, &mut out))?))
    }

    /// Logs only requests that fail or take at least this long.
    #[must_use]
    pub fn only_failed_or_slower_than(self, slow_after: Duration) -> Self {
        Self { slow_after, ..self }
    }

    /// Sets whether keys and patterns are logged whole, instead of only up to their last colon.
    #[must_use]
    pub fn with_whole_keys(self, has_whole_keys: bool) -> Self {
        Self { has_whole_keys, ..self }
    }

    /// Returns whether a request would be logged, so that a caller can skip preparing the line's fields.
    pub fn includes(&self, is_failed: bool, duration: Duration) -> bool {
        is_failed || duration >= self.slow_after
    }

    /// Logs an HTTP request. A successful health check is logged only for being slow.
    pub fn note(&self, method: &str, path: NotedPath<'_>, status: u16, duration: Duration, request_id: &str) {
        if matches!(path.text, "/health" | "/livez" | "/readyz") && status < 400 && self.slow_after.is_zero() {
            return;
        }
        let shown = match path.key.filter(|_| !self.has_whole_keys) {
            Some((start, _)) => &path.text[..start + encoded_prefix(&path.text[start..]).len()],
            None => path.text,
        };
        self.append(status >= 400, duration, |line| {
            line.raw(r#","log":"access","method":"#).text(truncated(method));
            line.raw(r#","path":"#).text(truncated(shown)).key_hash(path.key.map(|(_, hash)| hash));
            line.raw(r#","status":"#).number(status.into());
            line.raw(r#","duration_us":"#).number(duration.as_micros() as u64);
            line.raw(r#","request_id":"#).text(request_id);
            with_origin(|origin| {
                line.raw(r#","namespace":"#).text_or_null(Some(origin.namespace).filter(|name| !name.is_empty()));
                line.origin(&origin, self.has_whole_keys);
            });
        });
    }

    /// Logs a Redis command.
    pub fn note_command(&self, noted: Noted<'_>, duration: Duration) {
        let (key, hash) = noted.key.map(|key| (String::from_utf8_lossy(key), KeyHash::of(key))).unzip();
        let shown = key.as_deref().map(|key| if self.has_whole_keys { key } else { prefix(key) });
        self.append(noted.result != "OK", duration, |line| {
            line.raw(r#","log":"redis","command":"#).text(noted.command);
            line.raw(r#","namespace":"#).text(noted.namespace);
            line.raw(r#","key":"#).text_or_null(shown.map(truncated)).key_hash(hash);
            line.raw(r#","result":"#).text(noted.result);
            line.raw(r#","duration_us":"#).number(duration.as_micros() as u64);
            line.raw(r#","connection":"#).number(noted.connection);
            with_origin(|origin| line.origin(&origin, self.has_whole_keys));
        });
    }

    fn append(&self, is_failed: bool, duration: Duration, fields: impl FnOnce(&mut Line<'_>)) {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local!(static BUFFER: usize = THREADS.fetch_add(1, Ordering::Relaxed) % BUFFERS);
        if !self.includes(is_failed, duration) {
            return;
        }
        let mut buffer = self.pending.buffers[BUFFER.with(|at| *at)].0.lock();
        let before = buffer.len();
        if before >= BUFFER_BYTES_MAX {
            self.pending.dropped.fetch_add(1, Ordering::Relaxed);
            return;
        }
        let mut line = Line(&mut buffer);
        fields(line.raw(r#"{"timestamp_ms":"#).number(now_ms()));
        line.raw("}\n");
        let wakes = before == 0 || (before < BATCH_BYTES && buffer.len() >= BATCH_BYTES);
        drop(buffer);
        if wakes {
            // If the channel is full, a wake-up is already pending for the writer thread, so the error can be ignored.
            let _ = self.wake_writer.try_send(());
        }
    }

    /// Returns the number of lines that were dropped so far.
    pub fn dropped(&self) -> u64 {
        self.pending.dropped.load(Ordering::Relaxed)
    }
}

/// A line of JSON that is being appended to a buffer.
struct Line<'a>(&'a mut Vec<u8>);

impl Line<'_> {
    fn raw(&mut self, json: &str) -> &mut Self {
        self.0.extend_from_slice(json.as_bytes());
        self
    }

    fn text(&mut self, text: &str) -> &mut Self {
        serde_json::to_writer(&mut *self.0, text).expect("writing to a vector cannot fail");
        self
    }

    fn text_or_null(&mut self, text: Option<&str>) -> &mut Self {
        match text {
            Some(text) => self.text(text),
            None => self.raw("null"),
        }
    }

    fn key_hash(&mut self, hash: Option<KeyHash>) {
        if let Some(hash) = hash {
            write!(self.0, r#","key_hash":"{hash}""#).expect("writing to a vector cannot fail");
        }
    }

    /// Appends the fields that say who made the request, how large it was, and what it removed.
    fn origin(&mut self, origin: &Origin<'_>, has_whole_keys: bool) {
        let credential = if let Some(Payer::Holder(name)) = origin.caller { Some(truncated(name)) } else { None };
        self.raw(r#","caller":"#).text_or_null(credential).raw(r#","address":""#);
        write!(self.0, "{}", origin.address).expect("writing to a vector cannot fail");
        self.raw(r#"","request_bytes":"#).number(origin.bytes.0).raw(r#","response_bytes":"#).number(origin.bytes.1);
        if let Some(selector) = origin.selector {
            serde_json::to_writer(&mut *self.raw(r#","tags":"#).0, &selector.tags)
                .expect("writing to a vector cannot fail");
            let cut = selector.pattern.as_deref().filter(|_| !has_whole_keys).map(pattern_prefix);
            self.raw(r#","pattern":"#).text_or_null(cut.as_deref().or(selector.pattern.as_deref()));
        }
    }

    fn number(&mut self, number: u64) -> &mut Self {
        serde_json::to_writer(&mut *self.0, &number).expect("writing to a vector cannot fail");
        self
    }
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

fn truncated(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

/// Runs the writer thread until all handles are dropped. The first line in a buffer wakes the thread, and a full batch
/// ends its wait early.
fn write_batches(pending: &Pending, wakeups: &Receiver<()>, out: &mut impl Write) {
    let mut batch = Vec::new();
    while wakeups.recv().is_ok() {
        let _ = wakeups.recv_timeout(BATCH_WAIT);
        for Buffer(buffer) in &pending.buffers {
            let mut buffer = buffer.lock();
            if buffer.is_empty() {
                continue;
            }
            mem::swap(&mut *buffer, &mut batch);
            drop(buffer);
            // A closed standard output must not stop the router.
            let _ = out.write_all(&batch).and_then(|()| out.flush());
            batch.clear();
            batch.shrink_to(4 * BATCH_BYTES);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// An output that blocks while a test holds its lock.
    #[derive(Clone, Default)]
    struct Output(Arc<Mutex<Vec<u8>>>);

    impl Write for Output {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn keyless(text: &str) -> NotedPath<'_> {
        NotedPath { text, key: None }
    }

    fn logged(use_log: impl FnOnce(AccessLog, &Output)) -> Vec<Value> {
        let output = Output::default();
        let (log, writer) = AccessLog::start_to(output.clone()).unwrap();
        use_log(log, &output);
        writer.join().unwrap();
        let text = String::from_utf8(output.0.lock().clone()).unwrap();
        let mut lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        for line in &mut lines {
            assert!(line.as_object_mut().unwrap().remove("timestamp_ms").unwrap().is_u64());
        }
        lines
    }

    #[test]
    fn only_failed_or_slow_health_checks_are_logged() {
        let lines = logged(|log, _| {
            for (path, status) in [("/health", 200), ("/livez", 200), ("/readyz", 200), ("/readyz", 503)] {
                log.note("GET", keyless(path), status, Duration::from_secs(1), "r");
            }
            log.only_failed_or_slower_than(Duration::from_secs(1)).note(
                "GET",
                keyless("/livez"),
                200,
                Duration::from_secs(1),
                "r",
            );
        });
        assert_eq!(lines.iter().map(|line| &line["status"]).collect::<Vec<_>>(), [503, 200]);
    }

    const GET: Noted<'_> = Noted { command: "get", namespace: "db1", key: None, result: "OK", connection: 7 };

    #[test]
    fn lines_are_json_whatever_the_client_sent() {
        let lines = logged(|log, _| {
            log.note("GET", keyless("/a\"\n"), 200, Duration::from_micros(5), "id");
            log.note_command(Noted { key: Some(b"\\\x1b:id"), ..GET }, Duration::from_millis(1));
        });
        let request = json!({"log": "access", "method": "GET", "path": "/a\"\n", "status": 200, "duration_us": 5, "request_id": "id"});
        let command = json!({
            "log": "redis", "command": "get", "namespace": "db1", "key": "\\\u{1b}:", "key_hash": KeyHash::of(b"\\\x1b:id").to_string(),
            "result": "OK", "duration_us": 1000, "connection": 7
        });
        assert_eq!(lines, [request, command]);
    }

    #[test]
    fn a_threshold_keeps_only_failed_and_slow_requests() {
        let lines = logged(|log, _| {
            let log = log.only_failed_or_slower_than(Duration::from_micros(100));
            for (status, result, micros) in [(304, "OK", 99), (400, "ERR", 1), (200, "OK", 100)] {
                log.note("GET", keyless("/"), status, Duration::from_micros(micros), "id");
                log.note_command(Noted { result, ..GET }, Duration::from_micros(micros));
            }
        });
        assert_eq!(lines.iter().map(|line| &line["duration_us"]).collect::<Vec<_>>(), [1, 1, 100, 100]);
    }

    #[test]
    fn a_blocked_output_drops_and_counts_lines_and_keeps_the_order_of_the_rest() {
        const LINES: u64 = 60_000;
        let mut dropped = 0;
        let lines = logged(|log, output| {
            let _blocked = output.0.lock();
            (0..LINES).for_each(|connection| log.note_command(Noted { connection, ..GET }, Duration::ZERO));
            dropped = log.dropped();
        });
        assert!(dropped > 0 && lines.len() as u64 + dropped == LINES);
        assert!(lines.iter().map(|line| line["connection"].as_u64()).is_sorted());
    }

    #[test]
    fn paths_are_cut_at_a_character() {
        assert_eq!(truncated(&"\u{e9}".repeat(200)).len(), 256);
        assert_eq!(truncated(&format!("x{}", "\u{e9}".repeat(200))).len(), 255);
    }
}
