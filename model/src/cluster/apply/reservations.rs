//! Admission of reservations: together they may use at most half of a node's memory limit and half of its item limit.
//!
//! A change is rejected only if it causes or worsens overbooking. The reservations may stop fitting when a node is
//! lost, and an operator must then be able to lower them one at a time.

use crate::{
    cluster::{
        command::{Outcome, Rejection},
        quota::Quota,
        reservation::{Overbooking, Reservation},
        state::{ClusterState, ConfigRecord},
    },
    ids::NamespaceId,
};

impl ClusterState {
    /// Sets both the quota and the reservation, or neither. A `memory` or `items` of `None` leaves that part of the
    /// reservation unchanged.
    pub(super) fn set_quota_and_reservation(
        &mut self,
        id: NamespaceId,
        quota: Quota,
        memory: Option<u64>,
        items: Option<u64>,
    ) -> Outcome {
        if !self.namespaces.contains_key(&id) {
            return Err(Rejection::UnknownNamespace);
        }
        let old = self.reservations.get(&id).copied().unwrap_or_default();
        let new = Reservation { memory: memory.unwrap_or(old.memory), items: items.unwrap_or(old.items) };
        let before = self.overbookings();
        self.store_reservation(id, new);
        self.check_not_worse(&before).inspect_err(|_| self.store_reservation(id, old))?;
        self.set_quota(id, quota)
    }

    /// Stores a configuration, unless it lowers a node's limit below what the reservations need.
    pub(super) fn store_config(&mut self, namespace: NamespaceId, record: ConfigRecord) -> Result<(), Rejection> {
        let (key, before) = ((namespace, record.config.backend), self.overbookings());
        let old = self.configs.insert(key, record);
        self.check_not_worse(&before).inspect_err(|_| {
            match old {
                Some(old) => self.configs.insert(key, old),
                None => self.configs.remove(&key),
            };
        })
    }

    pub(super) fn store_reservation(&mut self, id: NamespaceId, reservation: Reservation) {
        if reservation == Reservation::default() {
            self.reservations.remove(&id);
        } else {
            self.reservations.insert(id, reservation);
        }
    }

    pub(super) fn check_not_worse(&self, before: &[Overbooking]) -> Result<(), Rejection> {
        let is_worse = |now: &Overbooking| {
            !before
                .iter()
                .any(|was| was.limit == now.limit && now.reserved <= was.reserved && now.available >= was.available)
        };
        self.overbookings()
            .into_iter()
            .find(is_worse)
            .map_or(Ok(()), |worse| Err(Rejection::BadConfig(worse.to_string())))
    }
}
