//! The responses that describe changes of the configuration.

use ringhold_model::{
    cluster::{ClusterState, Difference, Field, Owner, Setting},
    key::NO_NAMESPACE,
};
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

use super::{effects::Effects, proposal::Proposal};

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigDiff)]
pub(super) struct Diff {
    /// A human-readable message; its wording may change.
    message: String,
    /// Whether this request has made the changes.
    is_applied: bool,
    /// The revision that is in force after the request. Pass that of a preview to the request that applies it.
    revision: u64,
    changes: Vec<Change>,
    /// The namespaces that are created.
    new_namespaces: Vec<String>,
    /// Human-readable descriptions of the effects on items and clients.
    effects: Vec<String>,
    /// The estimated number of items that no longer fit, not counting replicas.
    evicted_items: u64,
    /// The estimated number of bytes that are sent to new replicas.
    moved_bytes: u64,
    /// The lines of the document that probably do not mean what was intended. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) warnings: Vec<String>,
}

/// The change of one field.
#[derive(Serialize, ToSchema)]
#[schema(as = ConfigFieldChange)]
pub(super) struct Change {
    /// The field's path in a document, such as `namespaces.shop.quota.max_items`.
    path: String,
    /// The namespace. Null for a cluster setting.
    #[schema(required)]
    namespace: Option<String>,
    /// The old value, in bytes or seconds if it has a unit. Null if it was inherited.
    before: Value,
    /// The new value, in bytes or seconds if it has a unit. Null if it is inherited.
    after: Value,
    /// The old value, formatted for people.
    before_text: String,
    /// The new value, formatted for people.
    after_text: String,
}

impl Diff {
    pub(super) fn new(
        revision: u64,
        proposal: &Proposal,
        states: (&ClusterState, &ClusterState),
        effects: Effects,
    ) -> Self {
        let mut diff = Self {
            message: format!("This is the difference from revision {revision}; nothing was changed"),
            is_applied: false,
            revision,
            changes: Change::list(&proposal.changes, [states.0, states.1].map(Some)),
            new_namespaces: proposal.new_namespaces.clone(),
            effects: effects.sentences,
            evicted_items: effects.evicted_items,
            moved_bytes: effects.moved_bytes,
            warnings: Vec::new(),
        };
        if diff.is_empty() {
            diff.message = format!("There is nothing to change; revision {revision} is in force");
        }
        diff
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.new_namespaces.is_empty()
    }

    pub(super) fn applied(self, revision: u64) -> Self {
        Self {
            message: format!("Revision {revision} is in force on every serving node"),
            is_applied: true,
            revision,
            ..self
        }
    }

    pub(super) fn example() -> Self {
        Self {
            message: "This is the difference from revision 7; nothing was changed".into(),
            is_applied: false,
            revision: 7,
            changes: vec![Change::new(&example_difference(), [None; 2])],
            new_namespaces: vec!["shop".into()],
            effects: Vec::new(),
            evicted_items: 0,
            moved_bytes: 0,
            warnings: Vec::new(),
        }
    }
}

impl Change {
    /// Describes differences, grouped by namespace.
    pub(super) fn list(differences: &[Difference], states: [Option<&ClusterState>; 2]) -> Vec<Self> {
        let mut changes: Vec<_> = differences.iter().map(|difference| Self::new(difference, states)).collect();
        changes.sort_by(|one, other| one.namespace.cmp(&other.namespace));
        changes
    }

    /// Describes a difference. If the states before and after it are known, the texts include inherited values.
    fn new(Difference { setting, before, after }: &Difference, [now, then]: [Option<&ClusterState>; 2]) -> Self {
        let field = setting.field;
        let describe = |value, state: Option<&ClusterState>| match (setting.resolved(value), state, &setting.owner) {
            (Some(value), ..) => (field.plain(value), field.text(value)),
            (None, Some(state), Owner::Space(name, _) | Owner::Namespace(name)) => {
                let backend =
                    if let Owner::Space(_, backend) = setting.owner { backend } else { state.usual_space().1 };
                let id = state.namespace_id(name).filter(|_| matches!(setting.owner, Owner::Space(..)));
                let inherited = field.in_config(&state.inherited_config(id.unwrap_or(NO_NAMESPACE), backend));
                (Value::Null, format!("{} (inherited)", field.text(inherited)))
            }
            (None, ..) => (Value::Null, "inherited".to_owned()),
        };
        let ((before, before_text), (after, after_text)) = (describe(*before, now), describe(*after, then));
        Self {
            path: setting.to_string(),
            namespace: setting.owner.namespace().cloned(),
            before,
            after,
            before_text,
            after_text,
        }
    }
}

pub(super) fn example_difference() -> Difference {
    let setting = Setting { owner: Owner::Namespace("shop".into()), field: Field::DefaultTtl };
    Difference { setting, before: None, after: Some(600) }
}
