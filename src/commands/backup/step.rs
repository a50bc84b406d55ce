//! One configuration change of a restore. It can be simulated on a copy of the replicated state, or applied through the
//! API.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use reqwest::Method;
use ringhold_model::{
    KeyId,
    cluster::{
        AccessCommand, AccessKey, ClusterState, Command, Field, Owner, Proposal, Purpose, Quota, Rejection, RequestId,
        Reservation, SettingsPatch,
    },
    config::{Backend, ConfigPatch},
    events::NotifyFlags,
    key::DEFAULT_NAMESPACE,
};
use serde_json::{Value, json};

use crate::{
    client::{Path, Retrying},
    failure::Failure,
};

/// The values of cache fields for one backend, or with `None` for all. A value of `None` is inherited.
pub(super) type Values = BTreeMap<(Option<Backend>, Field), Option<u64>>;

/// An idempotent configuration change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Creates a namespace if necessary, and sets its quota and reservation.
    Namespace {
        name: String,
        quota: Quota,
        reservation: Reservation,
    },
    /// Sets and unsets cache fields of a namespace, all at once.
    Config {
        namespace: String,
        values: Values,
    },
    Notifications {
        namespace: String,
        flags: NotifyFlags,
    },
    /// Sets a field of a namespace that takes a word.
    Choice {
        namespace: String,
        field: Field,
        value: u64,
    },
    DefaultBackend(Backend),
    Settings(SettingsPatch),
    /// Sets a mapped field of the cluster, or with `None` gives it the cluster's default.
    Mapped(Field, Option<u64>),
    ApiKey {
        id: KeyId,
        key: AccessKey,
        per_minute: Option<u32>,
    },
}

impl Step {
    /// Applies the step to a copy of the state, using the same state machine as the cluster.
    pub(super) fn simulate(&self, state: &mut ClusterState) -> Result<(), Rejection> {
        let apply = |state: &mut ClusterState, command| {
            state.apply(state.applied + 1, &Proposal { request: RequestId::default(), command }).map(drop)
        };
        apply(state, Command::CreateNamespace { name: self.namespace().to_owned() })?;
        let namespace = state.namespace_id(self.namespace()).ok_or(Rejection::UnknownNamespace)?;
        let command = match self.clone() {
            Self::Namespace { quota, reservation, .. } => Command::SetQuotaAndReservation {
                namespace,
                quota,
                reserved_memory: Some(reservation.memory),
                reserved_items: Some(reservation.items),
            },
            Self::Config { values, .. } => {
                let owner = |backend: Option<Backend>| {
                    backend.map_or(Owner::Namespace(namespace), |one| Owner::Space(namespace, one))
                };
                let edits = values.into_iter().map(|((backend, field), value)| (owner(backend), vec![(field, value)]));
                Command::Configure {
                    edits: edits.collect(),
                    expected: None,
                    purpose: Purpose::Apply,
                    message: String::new(),
                }
            }
            Self::Notifications { flags, .. } => Command::SetNotifications { namespace, flags },
            Self::Choice { field, value, .. } => Command::patch(namespace, Backend::Memory, &[(field, Some(value))]),
            Self::DefaultBackend(backend) => Command::PatchConfig {
                namespace,
                backend,
                patch: ConfigPatch::default(),
                default_backend: Some(backend),
            },
            Self::Settings(patch) => Command::PatchSettings { patch },
            Self::Mapped(field, value) => Command::patch(namespace, Backend::Memory, &[(field, value)]),
            Self::ApiKey { id, key, per_minute } => Command::Access(AccessCommand::Restore { id, key, per_minute }),
        };
        apply(state, command)
    }

    /// Applies the step to the cluster through the API.
    pub(super) async fn apply(&self, api: &Retrying) -> Result<(), Failure> {
        let (method, path, mut body) = match self {
            Self::Namespace { name, quota, reservation } => {
                let mut body = json!(quota);
                (body["reserved_memory"], body["reserved_items"]) =
                    (json!(reservation.memory), json!(reservation.items));
                (Method::PUT, Path::new("/api/namespaces").namespace(name).segment("quota"), body)
            }
            Self::Config { namespace, values } => (
                Method::POST,
                Path::new("/api/config/apply"),
                json!({"document": document(namespace, values).to_string()}),
            ),
            Self::Notifications { namespace, flags } => (
                Method::PUT,
                Path::new("/api/namespaces").namespace(namespace).segment("notifications"),
                json!({"flags": flags.to_string()}),
            ),
            Self::Choice { field, value, .. } => {
                (Method::PATCH, Path::new("/api/cache/config"), json!({field.name(): field.plain(*value)}))
            }
            Self::DefaultBackend(backend) => {
                (Method::PATCH, Path::new("/api/cache/config"), json!({"default_backend": backend.as_str()}))
            }
            Self::Settings(patch) => (Method::PATCH, Path::new("/api/cluster/settings"), json!(patch)),
            Self::Mapped(field, value) => {
                let document = json!({"version": 1, "cluster": {field.name(): value.map(|value| field.plain(value))}});
                (Method::POST, Path::new("/api/config/apply"), json!({"document": document.to_string()}))
            }
            Self::ApiKey { id, key, per_minute } => {
                (Method::PUT, Path::new("/api/keys").segment(&id_text(*id)), key_body(key, *per_minute))
            }
        };
        if let Value::Object(fields) = &mut body {
            fields.retain(|_, value| !value.is_null() && *value != json!([]));
        }
        api.call(method, self.namespace(), &path, Some(&body)).await.map(drop).map_err(|failure| failure.about(self))
    }

    fn namespace(&self) -> &str {
        match self {
            Self::Namespace { name: namespace, .. }
            | Self::Config { namespace, .. }
            | Self::Choice { namespace, .. }
            | Self::Notifications { namespace, .. } => namespace,
            Self::DefaultBackend(_) | Self::Settings(_) | Self::Mapped(..) | Self::ApiKey { .. } => DEFAULT_NAMESPACE,
        }
    }
}

impl std::fmt::Display for Step {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Namespace { name, .. } => write!(f, "the namespace {name}"),
            Self::Config { namespace, .. } => write!(f, "the configuration of namespace {namespace}"),
            Self::Notifications { namespace, .. } => write!(f, "the keyspace notifications of namespace {namespace}"),
            Self::Choice { namespace, field, .. } => write!(f, "{} of namespace {namespace}", field.name()),
            Self::DefaultBackend(backend) => write!(f, "the default backend {backend}"),
            Self::Mapped(field, _) => write!(f, "the cluster setting {}", field.name()),
            Self::Settings(_) => f.write_str("the cluster settings"),
            Self::ApiKey { id, key, .. } => write!(f, "the API key {} ({})", id_text(*id), key.name),
        }
    }
}

/// Returns the configuration document that gives a namespace these values.
fn document(namespace: &str, values: &Values) -> Value {
    let mut fields = json!({});
    for (&(backend, field), value) in values {
        let owner = match backend {
            Some(backend) => &mut fields["backends"][backend.as_str()],
            None => &mut fields,
        };
        owner[field.name()] = json!(value.map(|value| field.typed(value)));
    }
    json!({"version": 1, "namespaces": {namespace: fields}})
}

pub(super) fn id_text(id: KeyId) -> String {
    format!("{:016x}", id.0)
}

pub(super) fn scope_words(key: &AccessKey) -> Vec<&'static str> {
    let all = [("read", key.scopes.read), ("write", key.scopes.write), ("admin", key.scopes.admin)];
    all.into_iter().filter(|(_, has)| *has).map(|(word, _)| word).collect()
}

fn key_body(key: &AccessKey, per_minute: Option<u32>) -> Value {
    let secret = |is_old: bool| key.secrets.iter().find(|secret| secret.ends_at_ms.is_some() == is_old);
    let hash = |is_old| secret(is_old).map(|secret| STANDARD.encode(secret.hash.0));
    json!({
        "name": key.name,
        "scopes": scope_words(key),
        "namespaces": key.namespaces,
        "key_patterns": key.patterns,
        "rate_limit_per_minute": per_minute,
        "created_at_ms": key.created_at_ms,
        "expires_at_ms": key.expires_at_ms,
        "secret_sha256": hash(false),
        "old_secret_sha256": hash(true),
        "old_secret_ends_at_ms": secret(true).and_then(|secret| secret.ends_at_ms),
    })
}
