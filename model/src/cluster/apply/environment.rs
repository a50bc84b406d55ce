//! Applies `NoteSettings`, by which a cache setting that was changed at a node takes effect when that node restarts.
//!
//! Nodes may be started with different settings, and a restart must not undo anything. So a value is compared with that of
//! the same node's previous start, never with the configuration, and a field that was set through the API stays as it is.
//! A request for encryption needs no change, because ignoring it would write clear text.

use crate::{
    cluster::{
        audit::Caller,
        command::{Command, Outcome, Rejection, Reply},
        configuration::{Edits, Field, Owner, Purpose, Section},
        environment::{CacheSettings, StartSettings},
        state::{ClusterState, NodeState},
    },
    config::Backend,
    ids::{NamespaceId, NodeId},
    key::DEFAULT_NAMESPACE,
};

impl ClusterState {
    pub(super) fn note_settings(
        &mut self,
        index: u64,
        (id, birth): (NodeId, u64),
        start: &StartSettings,
        at_ms: u64,
    ) -> Outcome {
        if self.nodes.get(&id).is_none_or(|node| node.birth != birth || node.state == NodeState::Gone) {
            return Err(Rejection::UnknownNode(id));
        }
        let starts = &mut self.environment.starts;
        starts.retain(|id, _| self.nodes.get(id).is_some_and(|node| node.state != NodeState::Gone));
        // A repeated report only looks at the keys again, and so does a delayed one from an earlier process of the node.
        let is_new = starts.get(&id).is_none_or(|known| known.boot < start.boot);
        let mut changes = if is_new { self.record_settings(id, start) } else { CacheSettings::new() };
        let environment = &mut self.environment;
        environment.awaits_encryption &= environment.starts.values().any(StartSettings::asks_for_encryption);
        if self.can_begin_encryption() {
            self.environment.awaits_encryption = false;
            changes.insert(Field::Encryption, 1);
        }
        // A value that the cluster rejects must not keep the others from taking effect. The node warns about it.
        changes.retain(|field, value| {
            let result = self.preview(&[self.setting_command(&[(*field, *value)].into())]);
            result.is_ok_and(|after| after.configuration() != self.configuration())
        });
        let caller = Caller { who: format!("node {id}"), at_ms, ..Caller::default() };
        if !changes.is_empty() && self.audited(index, &caller, None, &self.setting_command(&changes)).is_ok() {
            self.barrier_at = index;
        }
        Ok(Reply::Done)
    }

    /// Returns whether encryption is awaited, and all nodes have the key. The next `NoteSettings` then turns it on.
    pub fn can_begin_encryption(&self) -> bool {
        self.environment.awaits_encryption && self.encryption_obstacle().is_none()
    }

    /// Records the settings of a start, and returns those that take effect at once.
    fn record_settings(&mut self, id: NodeId, start: &StartSettings) -> CacheSettings {
        let previous = self.environment.starts.insert(id, start.clone());
        let mut changes = start.values.clone();
        changes.retain(|field, value| {
            previous.as_ref().is_some_and(|previous| previous.values.get(field) != Some(value))
                && field.section() == Section::Cache
                && !self.environment.set_through_api.contains(field)
        });
        if start.asks_for_encryption() {
            changes.remove(&Field::Encryption);
            self.environment.awaits_encryption = self.would_encrypt_on_request();
        } else if changes.contains_key(&Field::Encryption) {
            self.environment.awaits_encryption = false;
        }
        changes
    }

    /// Remembers which of the fields that settings could change these edits set or unset. `before` is the state without them.
    pub(super) fn note_api_edits(&mut self, edits: &Edits, before: &Self) {
        let (default, usual) = before.usual_space();
        let was_encrypting = before.is_usual_space_encrypted() || before.environment.awaits_encryption;
        let is_encrypting = self.is_usual_space_encrypted();
        let owners = [Owner::Namespace(default), Owner::Space(default, usual)];
        let values = || edits.iter().filter(|(owner, _)| owners.contains(owner)).flat_map(|(_, values)| values);
        for field in Section::Cache.fields().filter(|field| values().any(|(named, _)| named == field)) {
            let is_given = values().any(|(named, value)| *named == field && value.is_some());
            let is_set = match field {
                // Requests that name all fields repeat `false`, and that turns nothing off.
                Field::Encryption if !is_encrypting && !was_encrypting => continue,
                Field::Encryption => is_given || !is_encrypting,
                _ => is_given || owners.iter().any(|owner| self.own_value(*owner, field).is_some()),
            };
            self.environment.awaits_encryption &= field != Field::Encryption;
            match is_set {
                true => self.environment.set_through_api.insert(field),
                false => self.environment.set_through_api.remove(&field),
            };
        }
    }

    /// Returns the command that changes these fields as a request does that names no namespace and no backend.
    fn setting_command(&self, changes: &CacheSettings) -> Command {
        let (default, usual) = self.usual_space();
        let values: Vec<_> = changes.iter().map(|(field, value)| (*field, Some(*value))).collect();
        let names: Vec<_> = changes.keys().map(|field| field.setting_name()).collect();
        let (edits, message) = (self.covering_edits(default, usual, &values), names.join(", "));
        Command::Configure { edits, expected: None, purpose: Purpose::Setting(default, usual), message }
    }

    /// Returns whether encryption is neither on for all backends, nor was turned off through the API.
    fn would_encrypt_on_request(&self) -> bool {
        if self.is_usual_space_encrypted() {
            self.own_value(Owner::Namespace(self.usual_space().0), Field::Encryption).is_none()
        } else {
            !self.environment.set_through_api.contains(&Field::Encryption)
        }
    }

    fn is_usual_space_encrypted(&self) -> bool {
        let (default, usual) = self.usual_space();
        self.config_of(default, usual).0.encryption_enabled
    }

    /// Returns the space of requests that name no namespace and no backend.
    pub fn usual_space(&self) -> (NamespaceId, Backend) {
        (self.namespace_id(DEFAULT_NAMESPACE).unwrap_or_default(), self.default_backend.unwrap_or(Backend::Memory))
    }
}
