//! The names of the states that a node can be in.

use ringhold_model::cluster::NodeState;
use utoipa::openapi::schema::{ObjectBuilder, Type};

fn word(about: &str, words: &[&'static str]) -> ObjectBuilder {
    let words = words.iter().copied();
    ObjectBuilder::new().schema_type(Type::String).enum_values(Some(words)).description(Some(about))
}

pub(crate) fn state_schema() -> ObjectBuilder {
    let about = "`down` if the node did not respond; otherwise its membership state.";
    word(about, &["joining", "active", "leaving", "gone", "down"])
}

pub(super) fn membership_schema() -> ObjectBuilder {
    let about = "The node's membership, whether or not it responds.";
    word(about, &["joining", "active", "leaving", "gone"])
}

/// Returns the API's name for a node's state. A member that does not respond is `down`.
pub const fn state_word(state: NodeState, is_down: bool) -> &'static str {
    match state {
        NodeState::Gone => "gone",
        _ if is_down => "down",
        NodeState::Joining => "joining",
        NodeState::Active => "active",
        NodeState::Leaving => "leaving",
    }
}
