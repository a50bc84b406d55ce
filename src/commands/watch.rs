//! The `watch` command, which prints the event stream and resumes it when the connection breaks.

use std::time::Duration;

use reqwest::{Method, Response};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{
    cli::{Output, WatchArgs, word},
    client::{AttemptError, Client, Path, Retrying},
    failure::Failure,
    output::{escaped, print},
    terminal::print_note,
};

/// How long the event stream may be silent before the client reconnects. It amounts to three missed heartbeats.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// An upper bound on the size of one event in bytes, given that a key has at most 4,096.
const LINE_BYTES_MAX: usize = 64 * 1024;

pub(super) async fn watch(arguments: &WatchArgs, client: &Client) -> Result<(), Failure> {
    let kinds = (!arguments.kinds.is_empty()).then(|| arguments.kinds.iter().map(word).collect::<Vec<_>>().join(","));
    let path = Path::new("/api/cache/events").query("pattern", arguments.pattern.as_deref()).query("kinds", kinds);
    let retrying = Retrying::new(client.clone());
    let mut retries = retrying.retries();
    let mut printer = Printer { output: client.output, remaining: arguments.count, ..Printer::default() };
    loop {
        let request = client.request(Method::GET, &path).header("Last-Event-ID", &printer.last_id);
        let attempt_error = match timeout(client.timeout, retrying.open(request, "text/event-stream")).await {
            Ok(Ok(response)) => {
                if printer.follow(response).await? {
                    return Ok(());
                }
                retries = retrying.retries();
                AttemptError::Transient(Failure::failed("the router has ended the stream"))
            }
            Ok(Err(attempt_error)) => attempt_error,
            Err(_) => AttemptError::Transient(Failure::failed("the router does not respond")),
        };
        retries.pause(attempt_error).await?;
    }
}

#[derive(Debug)]
struct Printer {
    output: Output,
    /// The number of changes still to print before exiting, if `--count` was given.
    remaining: Option<u64>,
    /// The id of the last complete event.
    last_id: String,
    is_ready: bool,
}

impl Default for Printer {
    fn default() -> Self {
        Self { output: Output::Table, remaining: None, last_id: String::new(), is_ready: false }
    }
}

impl Printer {
    /// Prints the events of one connection. Returns true once `--count` is reached, and false if the connection ends
    /// first.
    async fn follow(&mut self, mut response: Response) -> Result<bool, Failure> {
        let mut pending = Vec::new();
        while let Ok(Ok(Some(chunk))) = timeout(SILENCE_MAX, response.chunk()).await {
            pending.extend_from_slice(&chunk);
            let complete = pending.windows(2).rposition(|pair| pair == b"\n\n").map_or(0, |at| at + 2);
            let mut lines = String::new();
            for event in String::from_utf8_lossy(&pending[..complete]).split_terminator("\n\n") {
                if self.remaining != Some(0) {
                    lines.extend(self.line(event));
                }
            }
            print(&lines)?;
            pending.drain(..complete);
            if self.remaining == Some(0) {
                return Ok(true);
            }
            if pending.len() > LINE_BYTES_MAX {
                return Err(Failure::failed("the response is not an event stream; does --url name a ringhold router?"));
            }
        }
        Ok(false)
    }

    /// Updates the state for one event, and returns its line of output if it has one.
    fn line(&mut self, event: &str) -> Option<String> {
        let field = |name: &str| event.lines().find_map(|line| line.strip_prefix(name)).map(str::trim_start);
        field("id:").into_iter().for_each(|id| id.clone_into(&mut self.last_id));
        let (name, text) = (field("event:")?, field("data:")?);
        let data: Value = serde_json::from_str(text).ok()?;
        let shown = |name: &str| escaped(data[name].as_str().unwrap_or_default());
        match (name, self.output) {
            ("heartbeat", _) => return None,
            ("ready", _) => {
                if !std::mem::replace(&mut self.is_ready, true) {
                    print_note("watching for changes; press Ctrl-C to stop");
                }
                return None;
            }
            ("reset", output) => {
                self.is_ready = false;
                return Some(match output {
                    Output::Json => format!("{}\n", json!({"kind": "reset", "reason": data["reason"]})),
                    Output::Table => format!("reset   changes may have been missed, because {}\n", shown("reason")),
                });
            }
            _ => self.remaining = self.remaining.map(|remaining| remaining - 1),
        }
        Some(match (name, self.output) {
            (_, Output::Json) => format!("{text}\n"),
            ("clear", _) => format!("clear   all items of the backend {}\n", shown("backend")),
            _ => format!("{:<7} {:<8} {}\n", shown("kind"), shown("event"), shown("key")),
        })
    }
}
