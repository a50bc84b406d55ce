//! Measures the room on the node's disks, from which the leader decides how many ranges the node can hold.

use std::{collections::BTreeMap, path::Path, time::Duration};

use ringhold_backends::{DiskSpace, Error};
use ringhold_model::{
    FeatureLevel,
    cluster::ClusterState,
    config::Backend,
    wire::{DiskRoom, VolumeRoom},
};
use tokio::{task::spawn_blocking, time::sleep};

use crate::tiering::{Store, Tiering};

/// The interval at which the room is reported to a leader that does not ask for it.
const REPORT_EVERY: Duration = Duration::from_secs(2);

/// A volume, with the first of its stores and the room that each of them uses.
struct Volume<'a> {
    first: &'a Store,
    space: DiskSpace,
    used: Vec<(Backend, DiskRoom)>,
}

impl Tiering {
    /// Measures each volume that has a store and reports its size. Files that would be deleted for their room count as free.
    ///
    /// # Errors
    /// A disk cannot be read.
    pub(crate) async fn room(&self) -> Result<Vec<VolumeRoom>, Error> {
        let mut volumes = BTreeMap::<u64, Volume<'_>>::new();
        for store in self.stores.disks() {
            let Some(space) = store.driver().space().await? else { continue };
            let new = Volume { first: store, space: DiskSpace { reusable_bytes: 0, ..space }, used: Vec::new() };
            let Volume { space: volume, used, .. } = volumes.entry(space.volume).or_insert(new);
            volume.reusable_bytes += space.reusable_bytes;
            volume.free_inodes = volume.free_inodes.min(space.free_inodes);
            // Without rows, a store does not grow with the number of ranges.
            let rows = if store.ledger.has_rows().await { store.driver().used().await? } else { DiskRoom::default() };
            used.push((store.backend(), rows));
        }
        let measured = volumes.into_values().map(|Volume { first, space, used }| {
            let DiskRoom { bytes: free_bytes, inodes: free_inodes } = space.free() + self.spare_room(space.volume);
            VolumeRoom { free: first.disk.room_for_rows(DiskSpace { free_bytes, free_inodes, ..space }), used }
        });
        Ok(measured.collect())
    }
}

/// Returns the stores on the volume of the `data` folder, which share it with the node's save.
pub(super) async fn stores_beside<'a>(tiering: &'a Tiering, data: &Path) -> Vec<&'a Store> {
    let data = data.to_owned();
    let Ok(Some(own)) = spawn_blocking(move || DiskSpace::of(&data)).await else { return Vec::new() };
    let mut stores = Vec::new();
    for store in tiering.stores.disks() {
        if matches!(store.driver().space().await, Ok(Some(space)) if space.volume == own.volume) {
            stores.push(store);
        }
    }
    stores
}

/// Below [`FeatureLevel::DISK_ROOM`], reports how many further ranges fit whenever the leader may be about to rebuild replicas.
pub(super) async fn report(tiering: &Tiering) {
    loop {
        sleep(REPORT_EVERY).await;
        let state = tiering.base.control.state();
        let is_wanted = state.level < FeatureLevel::DISK_ROOM && state.lacks_replicas();
        tiering.base.control.set_disk_room(if is_wanted { further_ranges(tiering, &state).await } else { None });
    }
}

/// Returns `None` if the disks are no limit, because the node has no rows.
async fn further_ranges(tiering: &Tiering, state: &ClusterState) -> Option<u32> {
    let me = tiering.base.control.node_id()?;
    let held = state.ranges.iter().flat_map(|record| &record.in_sync).filter(|member| member.node == me).count() as u64;
    let further = |volume: VolumeRoom| {
        let used: DiskRoom = volume.used.into_iter().map(|(_, used)| used).sum();
        volume.free.bytes.saturating_mul(held).checked_div(used.bytes)
    };
    u32::try_from(tiering.room().await.ok()?.into_iter().filter_map(further).min()?).ok()
}
