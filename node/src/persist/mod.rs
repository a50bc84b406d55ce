//! Warm restarts: a node saves its ranges when it stops cleanly, and loads them at its next start (rule C7, decision
//! 26).
//!
//! ```text
//! stop    hand over ─► stop serving and replicating ─► save
//! start   load into an engine of its own ─► NodeResume in the Raft log ─► use that engine, and delete the file
//! ```
//!
//! Invariants:
//! - A node saves only after it has sent its last acknowledgement, so the file has every write that it acknowledged.
//! - The node loads before it joins its cluster, so the Raft entry names only ranges that are in memory already.
//! - The loaded engine is unreachable until that entry is applied, which voids the file.
//!
//! A node without replicas saves its retained records instead, so that it is filled only with what changed (rule C9).
//!
//! Reading order: this file → `blocks` → `folder`.

mod blocks;
mod folder;

use std::{
    io::{self, Read, Write},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use ringhold_engine::{Engine, Loader, Now, SavedPart, seal::Sealer};
use ringhold_model::{
    ClusterId, NodeId, RangeId,
    cluster::{ClusterState, RangeRecord, SavedRanges},
    wire::decode,
};
use serde::{Deserialize, Serialize};

use self::blocks::{Reader, Writer};
pub(crate) use self::{blocks::ReadError, folder::Folder};
use crate::base::Base;

/// The part of a node that saving and loading use.
pub(crate) struct Persistence {
    base: Arc<Base>,
    sealer: Arc<Sealer>,
    /// Whether the node is configured to save its ranges when it stops cleanly.
    persists: bool,
    /// The time that is allowed for a whole stop.
    stop_timeout: Duration,
    /// The ranges that the previous incarnation saved, until this one has joined the cluster.
    loaded: Mutex<Option<Loaded>>,
}

impl Persistence {
    pub(crate) fn new(base: Arc<Base>, sealer: Arc<Sealer>, persists: bool, stop_timeout: Duration) -> Self {
        Self { base, sealer, persists, stop_timeout, loaded: Mutex::default() }
    }

    /// Returns whether the node will save its ranges when it stops.
    pub(crate) fn is_enabled(&self) -> bool {
        self.persists
    }

    /// Returns whether the node has joined its cluster and has no in-sync replica, so that a failed save loses nothing.
    fn has_handed_over(&self) -> bool {
        self.base.engine().is_some_and(|engine| Totals::of(engine).ranges == 0)
    }

    /// Takes the loaded engine, and returns it if any of its ranges can be kept or reused in `state`.
    pub(crate) fn resume(&self, state: &ClusterState, me: NodeId) -> Option<Engine> {
        let loaded = self.loaded.lock().take();
        loaded?.resume(state, me, self.base.clock.now())
    }
}

/// The first message of a file.
#[derive(Debug, Serialize, Deserialize)]
struct Header {
    cluster: ClusterId,
    node: NodeId,
    /// The boot count of the incarnation that wrote the file.
    boot: u64,
    /// The Unix time in milliseconds from which the TTLs in the file count.
    saved_at_ms: u64,
    /// The number of ranges that follow.
    ranges: usize,
    /// The cluster state in its backup format, which has the namespaces and limits of the records.
    state: Vec<u8>,
}

/// An engine that was loaded from a file, and waits for the node to join its cluster.
#[derive(Debug)]
struct Loaded {
    engine: Engine,
    state: Arc<ClusterState>,
    saved: SavedRanges,
    /// The moment from which the loaded TTLs count: the monotonic time of loading, and the Unix time of saving. The time in
    /// between is deducted only when the node has joined, because until then its wall clock may be wrong.
    since: Now,
}

/// The size of a saved or loaded file's content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) ranges: usize,
    pub(crate) items: u64,
}

impl Totals {
    fn of(engine: &Engine) -> Self {
        let in_sync = engine.range_statuses().into_iter().filter(|status| status.role.is_in_sync());
        in_sync.fold(Self::default(), |all, status| Self { ranges: all.ranges + 1, items: all.items + status.items })
    }

    fn of_retained(ranges: &[(RangeId, u64)]) -> Self {
        Self { ranges: ranges.len(), items: ranges.iter().map(|(_, items)| items).sum() }
    }
}

impl Loaded {
    /// Returns the engine for the incarnation that `state` has started, unless none of its ranges is of any use.
    fn resume(self, state: &ClusterState, me: NodeId, now: Now) -> Option<Engine> {
        let Self { mut engine, saved, state: before, since } = self;
        engine.shorten_ttls(now.wall_ms.saturating_sub(since.wall_ms).saturating_sub(now.mono_ms - since.mono_ms));
        let is_kept = |(range, record): &(RangeId, &RangeRecord)| {
            record.in_sync.iter().any(|member| member.node == me && saved.contains(*range, *member))
        };
        let kept = (0..=u16::MAX).map(RangeId).zip(&state.ranges).filter(is_kept).count();
        match saved.count() - kept {
            0 if kept == 0 => {}
            0 => tracing::info!(ranges = kept, "resumed all saved ranges"),
            outdated => tracing::warn!(
                ranges = kept,
                outdated,
                "discarded {outdated} saved ranges, because they were written to, moved or reset while this node was down, or the file was \
                 loaded before; they are refilled from other nodes, or reset if they have no other replica"
            ),
        }
        engine.set_incarnation(state.nodes.get(&me)?.incarnation?);
        // A reset range rebuilds its index from the rows on disk, which a wipe of its saved stubs would delete.
        let is_reset = before.ranges.iter().zip(&state.ranges).any(|(old, new)| old.resets != new.resets);
        let may_retain = saved.count() == 0 || !is_reset;
        (kept > 0 || may_retain).then_some(engine)
    }
}

/// Writes the node's in-sync replicas, or else its retained records, to the file that `create` returns. If it has
/// neither, it creates no file and returns `None`.
///
/// A node that stops before it has joined its cluster leaves its file alone. But if the file was valid and the start may
/// be in the Raft log, which would void it, the node writes the loaded ranges again.
pub(crate) fn save<W: Write>(
    persistence: &Persistence,
    create: impl FnOnce() -> io::Result<W>,
) -> io::Result<Option<(W, Totals)>> {
    let loaded = persistence.loaded.lock();
    let (engine, state) = match (&*loaded, persistence.base.engine()) {
        (Some(loaded), _) => match persistence.base.control.withdraw_start() {
            Some(previous_boot) if loaded.saved.count() > 0 && previous_boot <= loaded.saved.boot => {
                (&loaded.engine, loaded.state.clone())
            }
            _ => return Ok(None),
        },
        (None, Some(engine)) if persistence.is_enabled() => (engine, persistence.base.control.state()),
        (None, _) => return Ok(None),
    };
    let (in_sync, now) =
        (Totals::of(engine), loaded.as_ref().map_or_else(|| persistence.base.clock.now(), |loaded| loaded.since));
    let retained = if in_sync.ranges == 0 { engine.retained_ranges() } else { Vec::new() };
    let mut totals = if retained.is_empty() { in_sync } else { Totals::of_retained(&retained) };
    let Some(me) = persistence.base.control.node_id().filter(|_| totals.ranges > 0) else { return Ok(None) };
    let mut writer = Writer::new(create()?, &persistence.sealer)?;
    writer.write(&Header {
        cluster: state.cluster,
        node: me,
        boot: persistence.base.control.boot(),
        saved_at_ms: now.wall_ms,
        ranges: totals.ranges,
        state: state.to_saved().map_err(io::Error::other)?,
    })?;
    engine.save(now, |part| writer.write(part))?;
    // Loading takes longer than saving, and the node should be back before its ranges are rehomed.
    let timeout = persistence.stop_timeout.min(Duration::from_secs(state.settings.rehome_after_s.into()));
    let until_ms = now.mono_ms + (timeout / 4).as_millis() as u64;
    for (range, items) in retained {
        let is_in_time = persistence.base.clock.now().mono_ms < until_ms;
        engine.save_retained(range, is_in_time, now, |part| writer.write(part))?;
        totals.items -= if is_in_time { 0 } else { items };
    }
    Ok(Some((writer.finish()?, totals)))
}

/// Loads a file, and makes the node's start resume its ranges. Of a damaged file, it loads the ranges before the damage.
/// `new_engine` creates an empty engine for a number of range bits.
///
/// # Errors
/// The file may be intact, but this process cannot read it.
pub(crate) fn load(
    persistence: &Persistence,
    file: impl Read,
    new_engine: impl FnOnce(u8) -> Engine,
) -> Result<Totals, ReadError> {
    let mut totals = Totals::default();
    match load_ranges(persistence, file, new_engine, &mut totals) {
        Err(ReadError::Damaged(how)) => {
            tracing::error!(
                loaded_ranges = totals.ranges,
                "the file of saved ranges {how}; the ranges that it lacks are refilled from other nodes, or reset if they have no other replica"
            );
            Ok(totals)
        }
        loaded => loaded.map(|()| totals),
    }
}

fn load_ranges(
    persistence: &Persistence,
    file: impl Read,
    new_engine: impl FnOnce(u8) -> Engine,
    totals: &mut Totals,
) -> Result<(), ReadError> {
    const MALFORMED: ReadError = ReadError::Damaged("has malformed content");
    const TOO_LARGE: ReadError = ReadError::Damaged("is cut off where it exceeds the memory that the container allows");
    let mut reader = Reader::new(file, &persistence.sealer)?;
    let header: Header = decode(reader.next_message()?).map_err(|_| MALFORMED)?;
    if (header.cluster, Some(header.node))
        != (persistence.base.control.cluster_id(), persistence.base.control.node_id())
    {
        return Err(ReadError::Damaged("belongs to another cluster or node"));
    }
    let state = ClusterState::from_saved(&header.state).map_err(|_| ReadError::NewerFormat)?;
    persistence.base.control.learn_addresses(&state);
    let since = Now { wall_ms: header.saved_at_ms, ..persistence.base.clock.now() };
    let mut loader = Loader::new(new_engine(state.range_bits), &state, header.node, 0, since);
    let mut saved = SavedRanges::new(header.boot);
    let mut load_range = || loop {
        let part = decode(reader.next_message()?).map_err(|_| MALFORMED)?;
        let end = if let SavedPart::End(end) = &part { Some((end.range, end.member.membership)) } else { None };
        let is_retained = matches!(part, SavedPart::Retained { .. });
        loader.add(part).ok_or_else(|| if loader.is_full() { TOO_LARGE } else { MALFORMED })?;
        if is_retained {
            return Ok(());
        }
        if let Some((range, membership)) = end {
            saved.insert(range, membership);
            return Ok(());
        }
    };
    let ended = (0..header.ranges).try_for_each(|_| load_range());
    let engine = loader.finish();
    *totals = if saved.count() > 0 { Totals::of(&engine) } else { Totals::of_retained(&engine.retained_ranges()) };
    if matches!(ended, Ok(()) | Err(ReadError::Damaged(_))) && totals.ranges > 0 {
        if saved.count() > 0 {
            persistence.base.control.resume(saved.clone());
        }
        *persistence.loaded.lock() = Some(Loaded { engine, state: Arc::new(state), saved, since });
    }
    ended
}
