//! The open connections of a router, and which of them gives way when all slots are taken.

use std::{collections::HashMap, net::IpAddr, sync::Arc, time::Duration};

use tokio::{sync::OwnedSemaphorePermit, time::Instant};

use super::{
    activity::{Activity, LAST_CALL},
    census::{Census, Victim},
};
use crate::cache::Tenant;

/// A connection's permission to be open.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) _permit: OwnedSemaphorePermit,
    /// The connection is beyond the router's limit: it has yet to get a regular slot, or has lost its own and is leaving.
    pub(super) is_overflow: bool,
}

#[derive(Debug)]
pub(super) struct Place {
    pub(super) address: IpAddr,
    pub(super) activity: Arc<Activity>,
    /// `None` until it has shown a valid credential.
    pub(super) tenant: Option<Tenant>,
    /// `None` while it is being accepted.
    pub(super) slot: Option<Slot>,
    /// When it got its slot.
    pub(super) since: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Places {
    /// Number of the next connection.
    pub(super) next: u64,
    pub(super) open: HashMap<u64, Place>,
    /// Addresses, or networks of version 6, with at least one connection, so never more than there are connections.
    pub(super) counts: HashMap<IpAddr, usize>,
    /// The last census, if it found no connection to give way.
    census: Option<Census>,
    /// How often all connections were counted.
    #[cfg(test)]
    pub(super) scans: usize,
}

impl Place {
    pub(super) fn has_regular_slot(&self) -> bool {
        self.slot.as_ref().is_some_and(|slot| !slot.is_overflow)
    }
}

impl Places {
    /// Gives a connection a slot, and returns its former one.
    pub(super) fn occupy(&mut self, number: u64, slot: Option<Slot>) -> Option<Slot> {
        let place = self.open.get_mut(&number)?;
        place.since = Instant::now();
        std::mem::replace(&mut place.slot, slot)
    }

    /// Tells the connection that has been idle longest to leave, of all or of one address.
    ///
    /// # Errors
    /// None has been idle for long enough; the time after which one may have been.
    pub(super) fn make_room(&self, of: Option<IpAddr>) -> Result<(), Duration> {
        let number = self.longest_idle(|place| of.is_none_or(|of| of == place.address))?;
        self.open[&number].activity.leave();
        Ok(())
    }

    /// Gives a connection in the overflow the regular slot of another one, which takes its place there and is told to leave.
    ///
    /// # Errors
    /// No connection has to give way; the time after which one may have to.
    pub(super) fn displace(&mut self, number: u64, tenant: Tenant) -> Result<(), Duration> {
        let victim = self.victim(tenant)?;
        self.open[&victim].activity.leave();
        let overflow = self.occupy(number, None);
        let regular = self.occupy(victim, overflow);
        self.occupy(number, regular);
        Ok(())
    }

    /// Closes the connection that has been in the overflow longest.
    ///
    /// # Errors
    /// Each has had less than [`LAST_CALL`] to log in or to leave; the time until the first one has had that.
    pub(super) fn close_overflow(&mut self) -> Result<(), Duration> {
        let overflow = self.open.values_mut().filter(|place| place.slot.as_ref().is_some_and(|slot| slot.is_overflow));
        let oldest = overflow.min_by_key(|place| place.since).ok_or(LAST_CALL)?;
        check_last_call(oldest.since)?;
        oldest.activity.abort();
        // Another worker that needs room picks the next one.
        oldest.since = Instant::now();
        Ok(())
    }

    /// The connection that gives way to one of `tenant`. A recent census is enough to find that none does, but not to close one.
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
                let own = self.open.iter().filter(|(_, place)| place.has_regular_slot() && place.tenant == largest);
                // The one idle longest, or else the newest.
                let order =
                    |(number, place): &(&u64, &Place)| (place.activity.idle_since().map(std::cmp::Reverse), **number);
                own.max_by_key(order).map(|(number, _)| *number).ok_or(LAST_CALL)
            }
        }
    }

    fn longest_idle(&self, is_candidate: impl Fn(&Place) -> bool) -> Result<u64, Duration> {
        let candidates = self.open.iter().filter(|(_, place)| is_candidate(place));
        let idle = candidates.filter_map(|(number, place)| Some((place.activity.idle_since()?, *number)));
        let (since, number) = idle.min().ok_or(LAST_CALL)?;
        check_last_call(since).map(|()| number)
    }
}

/// Fails with the remaining time unless [`LAST_CALL`] has passed.
pub(super) fn check_last_call(since: Instant) -> Result<(), Duration> {
    let early = (since + LAST_CALL).saturating_duration_since(Instant::now());
    if early.is_zero() { Ok(()) } else { Err(early) }
}
