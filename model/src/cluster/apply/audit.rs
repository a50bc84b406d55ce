//! Applies audited commands, and records in the audit log which fields they changed.

use crate::{
    cluster::{
        access::AccessCommand,
        audit::{AUDIT_TEXT_BYTES_MAX, AuditEntry, Caller, FieldChange},
        command::{Command, Outcome, Rejection},
        configuration::{Difference, Field, Guard, Purpose},
        state::{ClusterState, NodeState},
    },
    config::Backend,
    ids::{KeyId, NamespaceId, NodeId},
};

/// The most settings that the entry of a document or a rollback names. The history has all of them.
const SETTINGS_NAMED_MAX: usize = 20;

/// The names and values of the fields that a command may change.
type Fields = Vec<(&'static str, String)>;

/// The target of an audited command.
#[derive(Clone, Copy)]
enum Subject {
    Config(NamespaceId, Backend),
    Space(NamespaceId, Backend),
    Namespace(NamespaceId),
    Key(KeyId),
    Node(NodeId),
    Cluster,
    Maintenance,
    /// The whole configuration. The history has the details of its changes.
    Configuration,
}

impl ClusterState {
    /// Applies a command unless its guard fails, and appends an audit entry with its caller and the changed fields.
    /// Rejected commands are recorded too.
    pub(super) fn audited(&mut self, index: u64, caller: &Caller, guard: Option<&Guard>, command: &Command) -> Outcome {
        let subject = Subject::of(command);
        let (name, before) = (subject.name(self), subject.fields(self));
        let caller =
            Caller { who: truncated(&caller.who), request_id: truncated(&caller.request_id), at_ms: caller.at_ms };
        let outcome = match guard {
            Some(guard) if !guard.holds(self) => Err(Rejection::Outdated),
            _ => self.decide_and_record(index, &caller, command),
        };
        let mut changes = changes(before, subject.fields(self));
        if matches!(subject, Subject::Configuration) && self.rules().audits_documents() {
            let revision = self.history.newest_first().next().filter(|revision| revision.index == index);
            changes.extend(revision.into_iter().flat_map(|revision| setting_changes(&revision.differences)));
        }
        let entry = AuditEntry {
            index,
            caller,
            action: action(command).to_owned(),
            subject: truncated(&name),
            changes,
            refusal: outcome.as_ref().err().map(|rejection| truncated(&rejection.to_string())),
        };
        match command {
            Command::Clear { .. } | Command::SetNotifications { .. } if self.rules().has_fair_audit_log() => {
                self.audit.append_tenant_action(entry);
            }
            _ => self.audit.append(entry, matches!(command, Command::Clear { .. })),
        }
        outcome
    }
}

impl Subject {
    fn of(command: &Command) -> Self {
        match command {
            Command::PutConfig { namespace, config } => Self::Config(*namespace, config.backend),
            Command::PatchConfig { namespace, backend, .. } => Self::Config(*namespace, *backend),
            Command::Configure {
                purpose:
                    Purpose::Patch(namespace, backend)
                    | Purpose::Post(namespace, backend)
                    | Purpose::Setting(namespace, backend),
                ..
            } => Self::Config(*namespace, *backend),
            Command::Configure { purpose: Purpose::ClusterSettings, .. } => Self::Cluster,
            Command::Configure { .. } => Self::Configuration,
            Command::Clear { namespace, backend } => Self::Space(*namespace, *backend),
            Command::RemoveNamespace { namespace }
            | Command::SetQuota { namespace, .. }
            | Command::SetNotifications { namespace, .. }
            | Command::SetQuotaAndReservation { namespace, .. } => Self::Namespace(*namespace),
            Command::Access(
                AccessCommand::Put { id, .. }
                | AccessCommand::PutLimited { id, .. }
                | AccessCommand::Restore { id, .. }
                | AccessCommand::Rotate { id, .. }
                | AccessCommand::Revoke { id },
            ) => Self::Key(*id),
            Command::Drain { node, .. }
            | Command::RemoveNode { node, .. }
            | Command::RemoveReplaced { node, .. }
            | Command::SetWeight { node, .. } => Self::Node(*node),
            Command::SetMaintenance { .. } => Self::Maintenance,
            _ => Self::Cluster,
        }
    }

    fn name(self, state: &ClusterState) -> String {
        match self {
            Self::Config(namespace, backend) | Self::Space(namespace, backend) => {
                format!("{}/{backend}", state.namespace_name(namespace))
            }
            Self::Namespace(namespace) => state.namespace_name(namespace),
            Self::Key(key) => format!("{:016x}", key.0),
            Self::Node(node) => node.to_string(),
            Self::Cluster | Self::Configuration | Self::Maintenance => "cluster".to_owned(),
        }
    }

    /// Returns the subject's fields under their REST API names, or an empty list if the subject does not exist. Secrets
    /// are never included.
    fn fields(self, state: &ClusterState) -> Fields {
        match self {
            Self::Config(namespace, backend) => config_fields(state, namespace, backend),
            Self::Space(..) => Vec::new(),
            Self::Namespace(namespace) => namespace_fields(state, namespace),
            Self::Key(key) => key_fields(state, key),
            Self::Node(node) => node_fields(state, node),
            Self::Cluster => settings_fields(state),
            Self::Maintenance => {
                state.maintenance.iter().map(|mode| ("seconds_left", mode.seconds_left.to_string())).collect()
            }
            Self::Configuration => vec![("revision", state.history.number_at(u64::MAX).to_string())],
        }
    }
}

pub(super) fn action(command: &Command) -> &'static str {
    match command {
        Command::PutConfig { .. } => "config.replace",
        Command::PatchConfig { .. } => "config.change",
        Command::Configure { purpose, .. } => match purpose {
            Purpose::Patch(..) | Purpose::Setting(..) => "config.change",
            Purpose::Post(..) => "config.replace",
            Purpose::ClusterSettings => "settings.change",
            Purpose::Apply => "config.apply",
            Purpose::Rollback(_) => "config.rollback",
        },
        Command::Clear { .. } => "namespace.clear",
        Command::RemoveNamespace { .. } => "namespace.remove",
        Command::SetQuota { .. } | Command::SetQuotaAndReservation { .. } => "quota.set",
        Command::SetNotifications { .. } => "notifications.set",
        Command::Access(AccessCommand::Put { .. } | AccessCommand::PutLimited { .. }) => "key.create",
        Command::Access(AccessCommand::Restore { .. }) => "key.restore",
        Command::Access(AccessCommand::Rotate { .. }) => "key.rotate",
        Command::Access(AccessCommand::Revoke { .. }) => "key.revoke",
        Command::Drain { cancel: false, .. } => "node.drain",
        Command::Drain { cancel: true, .. } => "node.keep",
        Command::RemoveNode { .. } | Command::RemoveReplaced { .. } => "node.remove",
        Command::SetWeight { .. } => "node.weigh",
        Command::PatchSettings { .. } => "settings.change",
        Command::RaiseLevel { .. } => "cluster.upgrade",
        Command::CancelMoves => "moves.cancel",
        Command::SetMaintenance { seconds: 0 } => "maintenance.off",
        Command::SetMaintenance { .. } => "maintenance.on",
        _ => "other",
    }
}

fn config_fields(state: &ClusterState, namespace: NamespaceId, backend: Backend) -> Fields {
    let (config, _) = state.config_of(namespace, backend);
    let default_backend = state.default_backend.unwrap_or(Backend::Memory);
    let mut fields = vec![
        ("strategy", config.strategy.to_string()),
        ("max_memory", config.max_memory.to_string()),
        ("max_items", config.max_items.to_string()),
        ("default_ttl", config.default_ttl.to_string()),
        ("cleanup_interval", config.cleanup_interval.to_string()),
        ("compression_enabled", config.compression_enabled.to_string()),
        ("encryption_enabled", config.encryption_enabled.to_string()),
        ("lfu_aging", config.lfu_aging.to_string()),
        ("default_backend", default_backend.to_string()),
        ("read_from", state.read_from(namespace).to_string()),
        ("write_behind_ack", state.write_behind_ack(namespace).to_string()),
        ("compression_method", state.compression_method(namespace).to_string()),
    ];
    fields.retain(|(name, _)| state.rules().audits_field(name));
    fields
}

fn namespace_fields(state: &ClusterState, id: NamespaceId) -> Fields {
    let Some(namespace) = state.namespaces.get(&id) else { return Vec::new() };
    let quota = namespace.quota;
    let mut fields = vec![
        ("max_memory", quota.max_memory.to_string()),
        ("max_items", quota.max_items.to_string()),
        ("max_operations_per_second", quota.max_operations_per_second.to_string()),
        ("max_value_size", quota.max_value_size.to_string()),
    ];
    let reservation = state.reservations.get(&id).copied().unwrap_or_default();
    fields.push(("reserved_memory", reservation.memory.to_string()));
    fields.push(("reserved_items", reservation.items.to_string()));
    fields.extend(state.notifications.get(&id).map(|flags| ("notify-keyspace-events", flags.to_string())));
    fields.push(("read_from", state.read_from(id).to_string()));
    fields.push(("write_behind_ack", state.write_behind_ack(id).to_string()));
    fields.push(("compression_method", state.compression_method(id).to_string()));
    fields.retain(|(name, _)| state.rules().audits_field(name));
    fields
}

fn key_fields(state: &ClusterState, id: KeyId) -> Fields {
    let Some(key) = state.keys.get(&id) else { return Vec::new() };
    let scopes = [("read", key.scopes.read), ("write", key.scopes.write), ("admin", key.scopes.admin)];
    let scopes: Vec<_> = scopes.into_iter().filter(|(_, has)| *has).map(|(scope, _)| scope).collect();
    let time = |ms: Option<u64>| ms.map_or_else(|| "never".to_owned(), |ms| ms.to_string());
    let old_secret_end = key.secrets.iter().find_map(|secret| secret.ends_at_ms);
    let mut fields = vec![
        ("name", key.name.clone()),
        ("scopes", scopes.join(" ")),
        ("namespaces", key.namespaces.join(" ")),
        ("key_patterns", key.patterns.join(" ")),
        ("expires_at_ms", time(key.expires_at_ms)),
        ("old_text_ends_at_ms", time(old_secret_end)),
    ];
    fields.extend(state.key_limits.get(&id).map(|limit| ("rate_limit_per_minute", limit.to_string())));
    fields
}

fn node_fields(state: &ClusterState, id: NodeId) -> Fields {
    let Some(node) = state.nodes.get(&id) else { return Vec::new() };
    let word = match node.state {
        NodeState::Joining => "joining",
        NodeState::Active => "active",
        NodeState::Leaving => "leaving",
        NodeState::Gone => "gone",
    };
    vec![("state", word.to_owned()), ("weight", node.weight().to_string())]
}

fn settings_fields(state: &ClusterState) -> Fields {
    let settings = &state.settings;
    let mut fields = vec![
        ("replication_factor", settings.replication_factor.to_string()),
        ("min_in_sync", settings.min_in_sync.to_string()),
        ("moves_paused", settings.moves_paused.to_string()),
        ("fill_bytes_per_s", settings.fill_bytes_per_s.to_string()),
        ("rehome_after_s", settings.rehome_after_s.to_string()),
        ("reset_after_s", settings.reset_after_s.to_string()),
    ];
    fields.extend(Field::mapped().map(|field| (field.name(), state.cluster_value(field).to_string())));
    fields
}

/// Returns one change for each field whose value differs between `before` and `after`.
fn changes(before: Fields, after: Fields) -> Vec<FieldChange> {
    let value = |fields: &Fields, name: &str| {
        fields.iter().find(|(field, _)| *field == name).map(|(_, value)| truncated(value))
    };
    let new = after.iter().filter(|(name, _)| value(&before, name).is_none());
    let changes = before.iter().chain(new).map(|(name, _)| FieldChange {
        field: (*name).to_owned(),
        before: value(&before, name),
        after: value(&after, name),
    });
    changes.filter(|change| change.before != change.after).collect()
}

/// Returns the first differences under their paths in the document, and then the number of the others.
fn setting_changes(differences: &[Difference]) -> impl Iterator<Item = FieldChange> {
    let change = |Difference { setting, before, after }: &Difference| {
        let text = |value| match setting.resolved(value).map(|value| setting.field.plain(value)) {
            None => "inherited".to_owned(),
            Some(serde_json::Value::String(word)) => word,
            Some(other) => other.to_string(),
        };
        FieldChange { field: truncated(&setting.to_string()), before: Some(text(*before)), after: Some(text(*after)) }
    };
    let others = differences.len().saturating_sub(SETTINGS_NAMED_MAX);
    let rest = FieldChange { field: "other_fields".to_owned(), before: None, after: Some(others.to_string()) };
    differences.iter().take(SETTINGS_NAMED_MAX).map(change).chain((others > 0).then_some(rest))
}

fn truncated(text: &str) -> String {
    let end = (0..=AUDIT_TEXT_BYTES_MAX.min(text.len())).rev().find(|at| text.is_char_boundary(*at));
    text[..end.unwrap_or(0)].to_owned()
}
