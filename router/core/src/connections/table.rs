//! The table of a router's open connections, and the choice of which to close when all slots are taken.

use std::{collections::HashMap, net::IpAddr, sync::Arc, time::Duration};

use tokio::{sync::OwnedSemaphorePermit, time::Instant};

use super::{
    activity::{Activity, LAST_CALL},
    census::{Census, Victim},
};
use crate::identity::Tenant;

/// A connection's permission to be open.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) _permit: OwnedSemaphorePermit,
    /// Whether the connection is beyond the router's limit: it has not got a regular slot yet, or has lost its slot and
    /// is closing.
    pub(super) is_overflow: bool,
}

#[derive(Debug)]
pub(super) struct OpenConnection {
    pub(super) address: IpAddr,
    pub(super) activity: Arc<Activity>,
    /// The connection's tenant, or `None` until it has presented a valid credential.
    pub(super) tenant: Option<Tenant>,
    /// The connection's slot, or `None` while it is being accepted.
    pub(super) slot: Option<Slot>,
    /// The time at which the connection got its slot.
    pub(super) since: Instant,
}

#[derive(Debug, Default)]
pub(super) struct ConnectionTable {
    /// The number for the next connection.
    pub(super) next: u64,
    pub(super) open: HashMap<u64, OpenConnection>,
    /// The number of connections per IPv4 address or IPv6 network. Entries are removed at zero, so the map never
    /// outgrows `open`.
    pub(super) counts: HashMap<IpAddr, usize>,
    /// The last count of connections per tenant. It is kept only if it found no connection to evict.
    census: Option<Census>,
    /// The number of times that the connections were counted per tenant.
    #[cfg(test)]
    pub(super) scans: usize,
}

impl OpenConnection {
    pub(super) fn has_regular_slot(&self) -> bool {
        self.slot.as_ref().is_some_and(|slot| !slot.is_overflow)
    }
}

impl ConnectionTable {
    /// Gives a connection a slot, and returns its former one.
    pub(super) fn occupy(&mut self, number: u64, slot: Option<Slot>) -> Option<Slot> {
        let entry = self.open.get_mut(&number)?;
        entry.since = Instant::now();
        std::mem::replace(&mut entry.slot, slot)
    }

    /// Asks the longest-idle connection to close. If an address is given, only its connections are considered.
    ///
    /// # Errors
    /// No connection has been idle for long enough. The error is the time after which to try again.
    pub(super) fn make_room(&self, of: Option<IpAddr>) -> Result<(), Duration> {
        let number = self.longest_idle(|entry| of.is_none_or(|of| of == entry.address))?;
        self.open[&number].activity.leave();
        Ok(())
    }

    /// Evicts a connection to make room for connection `number`, which is in an overflow slot beyond the router's
    /// limit. The two connections swap slots, and the evicted one is asked to close.
    ///
    /// # Errors
    /// No connection can be evicted now. The error is the time after which to try again.
    pub(super) fn displace(&mut self, number: u64, tenant: Tenant) -> Result<(), Duration> {
        let victim = self.victim(tenant)?;
        self.open[&victim].activity.leave();
        let overflow = self.occupy(number, None);
        let regular = self.occupy(victim, overflow);
        self.occupy(number, regular);
        Ok(())
    }

    /// Closes the connection that has been in an overflow slot longest.
    ///
    /// # Errors
    /// Every overflow connection has had less than [`LAST_CALL`] to log in or close. The error is the time after which
    /// to try again.
    pub(super) fn close_overflow(&mut self) -> Result<(), Duration> {
        let overflow = self.open.values_mut().filter(|entry| entry.slot.as_ref().is_some_and(|slot| slot.is_overflow));
        let oldest = overflow.min_by_key(|entry| entry.since).ok_or(LAST_CALL)?;
        check_last_call(oldest.since)?;
        oldest.activity.abort();
        // The aborted connection stays in the table until its task ends. Make it look new, so that another worker that
        // needs a slot picks a different connection.
        oldest.since = Instant::now();
        Ok(())
    }

    /// Chooses the connection to evict for `tenant`. Cached counts of connections suffice to conclude that none can be
    /// evicted, but an eviction is always based on fresh counts.
    fn victim(&mut self, tenant: Tenant) -> Result<u64, Duration> {
        if self.census.as_ref().is_some_and(|census| census.is_recent() && census.victim(tenant).is_err()) {
            return Err(Duration::ZERO);
        }
        #[cfg(test)]
        {
            self.scans += 1;
        }
        let victim = self.census.insert(Census::take(&self.open)).victim(tenant)?;
        self.census = None;
        match victim {
            Victim::Idle(number) => Ok(number),
            Victim::Of(largest) => {
                let own = self.open.iter().filter(|(_, entry)| entry.has_regular_slot() && entry.tenant == largest);
                // Prefer the longest-idle connection, and otherwise the newest.
                let order = |(number, entry): &(&u64, &OpenConnection)| {
                    (entry.activity.idle_since().map(std::cmp::Reverse), **number)
                };
                own.max_by_key(order).map(|(number, _)| *number).ok_or(LAST_CALL)
            }
        }
    }

    fn longest_idle(&self, is_candidate: impl Fn(&OpenConnection) -> bool) -> Result<u64, Duration> {
        let candidates = self.open.iter().filter(|(_, entry)| is_candidate(entry));
        let idle = candidates.filter_map(|(number, entry)| Some((entry.activity.idle_since()?, *number)));
        let (since, number) = idle.min().ok_or(LAST_CALL)?;
        check_last_call(since).map(|()| number)
    }
}

/// Fails with the remaining time unless [`LAST_CALL`] has passed since `since`.
pub(super) fn check_last_call(since: Instant) -> Result<(), Duration> {
    let early = (since + LAST_CALL).saturating_duration_since(Instant::now());
    if early.is_zero() { Ok(()) } else { Err(early) }
}
