//! The request body that describes a change to the cluster.

use std::collections::{BTreeMap, BTreeSet};

use ringhold_model::{
    NodeId,
    cluster::{Command, SettingsPatch, WEIGHT_MAX},
};
use ringhold_rest_core::{
    error::{ApiError, FieldFault},
    openapi::schema,
    parse::shape::NODE_ID,
};
use serde::Deserialize;
use utoipa::{
    ToSchema,
    openapi::schema::{AdditionalProperties, ArrayBuilder, ObjectBuilder, Type},
};

/// The maximum number of nodes in each field of a change.
const NODES_MAX: usize = 1_000;

/// A change to the cluster. All fields are optional. With an empty object, `apply` only resumes paused moves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[schema(as = ClusterChange)]
pub(super) struct Change {
    /// The number of replicas that each range should have, including the primary.
    #[schema(minimum = 1_u64, maximum = 5_u64)]
    replication_factor: Option<u8>,
    #[schema(schema_with = weights)]
    weights: Option<BTreeMap<u64, Option<u32>>>,
    #[schema(schema_with = drained)]
    drain: Option<BTreeSet<u64>>,
    #[schema(schema_with = removed)]
    remove: Option<BTreeSet<u64>>,
}

impl Change {
    /// Returns the commands that implement the change, in the order in which to propose them. Node removals are never
    /// forced.
    pub(super) fn commands(&self) -> Result<Vec<Command>, ApiError> {
        let (drain, remove) = (self.drain.iter().flatten(), self.remove.iter().flatten());
        if let Some(both) = drain.clone().find(|node| remove.clone().any(|other| other == *node)) {
            let msg = "A node is either drained or removed, not both";
            let fault = FieldFault::new("value_error", &["body", "remove"], msg);
            return Err(ApiError::invalid(fault.with_text(&both.to_string())));
        }
        let copies = self.replication_factor.map(|copies| Command::PatchSettings {
            patch: SettingsPatch { replication_factor: Some(copies), ..SettingsPatch::default() },
        });
        let weights = self.weights.iter().flatten();
        let weights = weights.map(|(node, weight)| Command::SetWeight { node: NodeId(*node), weight: *weight });
        let drains = drain.map(|node| Command::Drain { node: NodeId(*node), cancel: false });
        let removals = remove.map(|node| Command::RemoveNode { node: NodeId(*node), force: false });
        Ok(copies.into_iter().chain(weights).chain(drains).chain(removals).collect())
    }
}

pub(super) fn weight() -> ObjectBuilder {
    schema::count_or_null(
        "The node's relative share of the ranges: 100 is normal and 0 is none. Null restores the weight that the node \
         was started with.",
    )
    .maximum(Some(WEIGHT_MAX))
}

fn weights() -> ObjectBuilder {
    schema::object("The new weights, by node id.", [])
        .schema_type(schema::or_null(Type::Object))
        .property_names(Some(ObjectBuilder::new().schema_type(Type::String).pattern(Some(NODE_ID))))
        .max_properties(Some(NODES_MAX))
        .additional_properties(Some(AdditionalProperties::RefOr(weight().into())))
}

fn nodes(about: &str) -> ArrayBuilder {
    schema::list(about, schema::node_id()).schema_type(schema::or_null(Type::Array)).max_items(Some(NODES_MAX))
}

fn drained() -> ArrayBuilder {
    nodes("The ids of the nodes to drain.")
}

fn removed() -> ArrayBuilder {
    nodes(
        "The ids of nodes to remove permanently. The request is refused with 409 if one of them holds the last \
        replica of a range.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use ringhold_rest_core::{
        error::Step,
        parse::{names::Names, shape::Shape},
    };

    fn read(body: &str) -> Result<Vec<Command>, ApiError> {
        Shape::of::<Change>().body::<Change>(body.as_bytes(), &Names::strict(&[], &["drain"]))?.commands()
    }

    /// Returns the validation errors of a body, each formatted as `type at.path`.
    fn faults(body: &str) -> Vec<String> {
        let Err(ApiError::Invalid(faults)) = read(body) else { panic!("{body} is not refused with 422") };
        let step = |step: &Step| match step {
            Step::Name(name) => name.clone(),
            Step::Index(at) => at.to_string(),
        };
        let place = |fault: &FieldFault| fault.loc.iter().map(step).collect::<Vec<_>>().join(".");
        faults.iter().map(|fault| format!("{} {}", fault.kind, place(fault))).collect()
    }

    #[test]
    fn a_change_is_read_and_becomes_commands_in_order() {
        for empty in ["{}", r#"{"drain": null, "weights": {}}"#] {
            assert_eq!(read(empty), Ok(Vec::new()), "{empty}");
        }
        let body =
            r#"{"remove": [5], "drain": [3, 2, 3], "weights": {"4": 200, "1": null}, "replication_factor": 3.0}"#;
        let patch = SettingsPatch { replication_factor: Some(3), ..SettingsPatch::default() };
        assert_eq!(
            read(body).unwrap(),
            [
                Command::PatchSettings { patch },
                Command::SetWeight { node: NodeId(1), weight: None },
                Command::SetWeight { node: NodeId(4), weight: Some(200) },
                Command::Drain { node: NodeId(2), cancel: false },
                Command::Drain { node: NodeId(3), cancel: false },
                Command::RemoveNode { node: NodeId(5), force: false },
            ]
        );
    }

    #[test]
    fn every_fault_of_a_change_is_listed_with_its_place() {
        let body = r#"{"replication_factor": 6, "weights": {"a": 1, "2": 10001, "3": 1, "3": 2}, "drain": [1, "2", 0],
            "remove": {"1": 2}, "drains": []}"#;
        assert_eq!(
            faults(body),
            [
                "less_than_equal body.replication_factor",
                "int_parsing body.weights.a",
                "less_than_equal body.weights.2",
                "duplicate_field body.weights.3",
                "int_type body.drain.1",
                "greater_than_equal body.drain.2",
                "list_type body.remove",
                "extra_forbidden body.drains",
            ]
        );
        assert_eq!(faults(r#"{"drain": [1], "remove": [1]}"#), ["value_error body.remove"]);
        assert_eq!(faults(r#"{"drain": [1], "drain": [2]}"#), ["duplicate_field body.drain"]);
        assert_eq!(faults("[]"), ["model_attributes_type body"]);
        let many = format!(r#"{{"drain": [{}]}}"#, vec!["1"; NODES_MAX + 1].join(","));
        assert_eq!(faults(&many), ["too_long body.drain"]);
        assert!(matches!(read("{"), Err(ApiError::Malformed(_))));
    }
}
