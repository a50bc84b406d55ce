//! Decides which commands form the next batch, and in which wave each of them runs.

use std::collections::HashMap;

use ringhold_model::wire::PUBLISH_BATCH_MAX;

use super::{BatchCommand, Route, Use};
use crate::{context::Context, request::Request};

/// The maximum number of commands in a batch.
const COMMANDS_MAX: usize = 1_000;
/// The maximum total size of a batch's arguments and scripts, in bytes. A single command may exceed it.
const BYTES_MAX: usize = 8 * 1024 * 1024;
/// The lower limit for a batch of `PUBLISH` commands, which is sent to every node.
const PUBLISH_BYTES_MAX: usize = 256 * 1024;
/// The maximum number of compound commands in a batch: those that need their own round trips, such as `MGET`.
const COMPOUNDS_MAX: usize = 16;
/// The maximum number of waves in a batch. Each wave looks at all of its commands.
const WAVES_MAX: u8 = 8;

/// The last use of a key in a batch.
#[derive(Clone, Copy)]
struct LastUse {
    wave: u8,
    /// The strongest use within that wave.
    strongest: Use,
    /// Whether a command on several keys uses it.
    is_joint: bool,
}

/// Maps the hash of each key to its last use.
#[derive(Default)]
struct Uses(HashMap<u64, LastUse>);

/// Returns the longest prefix of `requests` that can run as one batch. Returns no commands if the batch would consist
/// only of one compound command, such as `MGET`, or one `PUBLISH`.
pub(crate) fn plan<'r>(cx: &Context<'_>, requests: &'r [Request]) -> Vec<BatchCommand<'r>> {
    let mut parts: Vec<BatchCommand<'r>> = Vec::with_capacity(requests.len().min(COMMANDS_MAX));
    let (mut bytes, mut compounds, mut strongest, mut runs_programs) = (0, 0, Use::Read, None);
    // Built lazily, because most batches are all reads or all writes and never need it.
    let mut uses: Option<Uses> = None;
    let (mut has_script, mut last_wave) = (false, 0);
    for request in requests.iter().take(COMMANDS_MAX) {
        let Some(mut part) = BatchCommand::of(cx, request, &mut runs_programs) else { break };
        if part.is_publish() {
            return if parts.is_empty() { plan_publishes(cx, requests) } else { finished(parts) };
        }
        if has_script && parts.last().and_then(BatchCommand::only_key) != part.only_key() {
            break;
        }
        let own = part.key_use();
        bytes += argument_bytes(request);
        if let Route::Script(_, program) = &part.route {
            bytes += program.text_bytes();
            // A script overtakes no command.
            (has_script, part.wave) = (true, last_wave);
        }
        compounds += usize::from(own == Use::Compound);
        if !parts.is_empty() && (bytes > BYTES_MAX || compounds > COMPOUNDS_MAX) {
            break;
        }
        if uses.is_none() && !parts.is_empty() && own.waits_for(strongest) {
            let uses = uses.insert(Uses::default());
            parts.iter().for_each(|part| uses.note(part));
        }
        if let Some(uses) = &mut uses {
            let Some(wave) = uses.wave_of(&part).filter(|wave| *wave < WAVES_MAX) else { break };
            part.wave = part.wave.max(wave);
            uses.note(&part);
        }
        (strongest, last_wave) = (strongest.max(own), last_wave.max(part.wave));
        parts.push(part);
    }
    finished(parts)
}

#[cold]
fn plan_publishes<'r>(cx: &Context<'_>, requests: &'r [Request]) -> Vec<BatchCommand<'r>> {
    let mut bytes = 0;
    let fits = |request: &&Request| {
        bytes += argument_bytes(request);
        bytes <= PUBLISH_BYTES_MAX
    };
    let requests = requests.iter().take(PUBLISH_BATCH_MAX).take_while(fits);
    let publish = |request| BatchCommand::of(cx, request, &mut None).filter(BatchCommand::is_publish);
    finished(requests.map_while(publish).collect())
}

fn finished(mut parts: Vec<BatchCommand<'_>>) -> Vec<BatchCommand<'_>> {
    if matches!(&parts[..], [BatchCommand { route: Route::Compound(_) | Route::Publish, .. }]) {
        parts.clear();
    }
    parts
}

fn argument_bytes(request: &Request) -> usize {
    request.args.iter().map(|arg| arg.len()).sum()
}

impl Use {
    /// Returns whether this use needs a later wave than an `earlier` one of the same key.
    fn waits_for(self, earlier: Self) -> bool {
        self == Self::Compound || earlier > self
    }
}

impl Uses {
    /// Returns the first wave in which a command may run. Returns `None` if it shares a key with an earlier command, and
    /// one of the two has several keys.
    fn wave_of(&self, part: &BatchCommand<'_>) -> Option<u8> {
        let Some(last) = part.key_hashes().find_map(|hash| self.0.get(&hash)) else { return Some(0) };
        (!last.is_joint && !is_joint(part)).then(|| last.wave + u8::from(part.key_use().waits_for(last.strongest)))
    }

    fn note(&mut self, part: &BatchCommand<'_>) {
        let own = LastUse { wave: part.wave, strongest: part.key_use(), is_joint: is_joint(part) };
        // Within a wave, the uses of a key never get weaker.
        self.0.extend(part.key_hashes().map(|hash| (hash, own)));
    }
}

fn is_joint(part: &BatchCommand<'_>) -> bool {
    matches!(part.route, Route::Compound(_)) && part.key_hashes().nth(1).is_some()
}
