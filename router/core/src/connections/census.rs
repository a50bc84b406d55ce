//! Counts the connection slots of each tenant, in one scan that all waiting connections share.

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use tokio::time::Instant;

use super::{
    activity::LAST_CALL,
    table::{OpenConnection, check_last_call},
};
use crate::identity::Tenant;

/// How long the counts of connections per tenant are reused after they have shown that no connection can be evicted.
const VALID_FOR: Duration = Duration::from_millis(100);

/// The connection to evict.
pub(super) enum Victim {
    /// Any connection of this tenant, where `None` stands for unauthenticated connections.
    Of(Option<Tenant>),
    /// The idle connection with this number.
    Idle(u64),
}

/// The number of connections of each tenant group and credential. Connections in overflow slots, beyond the router's
/// limit, are not counted.
#[derive(Debug)]
pub(super) struct Census {
    taken_at: Instant,
    groups: HashMap<Option<u64>, Group>,
    largest_group: Option<u64>,
    /// Maps a number of connections to the longest-idle connection among the tenant groups that have that many: the
    /// time since which it is idle, and its id. Unauthenticated connections are listed under `usize::MAX`.
    idle: BTreeMap<usize, (Instant, u64)>,
}

#[derive(Debug, Default)]
struct Group {
    size: usize,
    members: HashMap<Option<Tenant>, usize>,
    /// The highest number of connections of any one credential in the group, and that credential.
    largest: (usize, Option<Tenant>),
    longest_idle: Option<(Instant, u64)>,
}

impl Census {
    pub(super) fn take(open: &HashMap<u64, OpenConnection>) -> Self {
        let mut groups = HashMap::<Option<u64>, Group>::new();
        for (number, entry) in open.iter().filter(|(_, entry)| entry.has_regular_slot()) {
            let group = groups.entry(entry.tenant.map(|tenant| tenant.group)).or_default();
            group.size += 1;
            let count = group.members.entry(entry.tenant).or_default();
            *count += 1;
            if *count > group.largest.0 {
                group.largest = (*count, entry.tenant);
            }
            let idle = entry.activity.idle_since().map(|since| (since, *number));
            group.longest_idle = group.longest_idle.into_iter().chain(idle).min();
        }
        let mut idle = BTreeMap::new();
        for (name, group) in &groups {
            if let Some(own) = group.longest_idle {
                let longest = idle.entry(name.map_or(usize::MAX, |_| group.size)).or_insert(own);
                *longest = own.min(*longest);
            }
        }
        let largest_group = groups.iter().max_by_key(|(_, group)| group.size).and_then(|(name, _)| *name);
        Self { taken_at: Instant::now(), groups, largest_group, idle }
    }

    pub(super) fn is_recent(&self) -> bool {
        self.taken_at.elapsed() < VALID_FOR
    }

    /// Chooses the connection to evict for a new connection of `tenant`. The first rule that applies wins:
    /// 1. A connection of the largest tenant group, if that group has at least two more connections than the tenant's
    ///    group.
    /// 2. A connection of the credential with the most connections in the tenant's own group, if it has at least two
    ///    more than the tenant.
    /// 3. The longest-idle connection of any group that is not smaller than the tenant's group.
    ///
    /// # Errors
    /// No connection can be evicted now. The error is the time after which to try again.
    pub(super) fn victim(&self, tenant: Tenant) -> Result<Victim, Duration> {
        let own = self.groups.get(&Some(tenant.group));
        let own_size = own.map_or(0, |own| own.size);
        let larger = self.groups.get(&self.largest_group).filter(|largest| largest.size > own_size + 1);
        let uneven = own.filter(|own| own.largest.0 > own.members.get(&Some(tenant)).unwrap_or(&0) + 1);
        if let Some(group) = larger.or(uneven) {
            return Ok(Victim::Of(group.largest.1));
        }
        let (since, number) = self.idle.range(own_size..).map(|(_, idle)| *idle).min().ok_or(LAST_CALL)?;
        check_last_call(since).map(|()| Victim::Idle(number))
    }
}
