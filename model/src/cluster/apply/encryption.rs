//! Ensures that, while encryption is on, every serving node can decrypt the values that any other node writes.
//!
//! A process reports its keys before it starts. A start, or a configuration that turns encryption on, is rejected if
//! the nodes' keys are incompatible. So a node that takes over a range can always decrypt its values.

use crate::{
    cluster::{
        command::{Outcome, Rejection, Reply},
        state::{ClusterState, Node, NodeState},
        value_keys::{VALUE_KEY_ID_BYTES_MAX, VALUE_KEYS_MAX, ValueKey, ValueKeys},
    },
    config::{Backend, CacheConfig},
    ids::{NamespaceId, NodeId},
    key::DEFAULT_NAMESPACE,
};

const REMEDY: &str = "CACHE_ENCRYPTION_KEY has to hold the same keys on every node";

impl ClusterState {
    pub(super) fn note_value_keys(&mut self, id: NodeId, birth: u64, keys: &ValueKeys) -> Outcome {
        if self.nodes.get(&id).is_none_or(|node| node.birth != birth) {
            return Err(Rejection::UnknownNode(id));
        }
        if keys.keys.len() > VALUE_KEYS_MAX || keys.keys.iter().any(|key| key.id.len() > VALUE_KEY_ID_BYTES_MAX) {
            let text = format!("at most {VALUE_KEYS_MAX} keys with ids of {VALUE_KEY_ID_BYTES_MAX} bytes");
            return Err(Rejection::BadNode(text));
        }
        // Ignore a delayed report from an earlier process of the node.
        if self.value_keys.get(&id).is_none_or(|known| known.boot <= keys.boot) {
            self.value_keys.insert(id, keys.clone());
        }
        self.value_keys.retain(|id, _| self.nodes.get(id).is_some_and(|node| node.state != NodeState::Gone));
        Ok(Reply::Done)
    }

    /// If encryption is on, rejects the start of a node whose encryption keys are incompatible with those of the
    /// serving nodes.
    pub(super) fn check_start(&self, id: NodeId, boot: u64) -> Result<(), Rejection> {
        if !self.configs.values().any(|record| record.config.encryption_enabled) {
            return Ok(());
        }
        let mine = self.value_keys.get(&id).filter(|keys| keys.boot == boot).map_or(&[][..], |keys| &keys.keys);
        let others = self.serving_keys().filter(|(other, _)| *other != id);
        let mismatch =
            others.chain([(id, mine)]).find_map(|theirs| Some((theirs.0, key_mismatch((id, mine), theirs)?)));
        mismatch.map_or(Ok(()), |(other, mismatch)| {
            let advice = if other != id && self.plan.as_ref().is_some_and(|plan| plan.absent.contains(&other)) {
                format!(". Node {other} is down; if it was replaced, run `ringhold cluster remove {other}`")
            } else {
                self.advice_on_other_backends().unwrap_or_default()
            };
            Err(Rejection::BadNode(format!("values are encrypted, and {mismatch}; {REMEDY}{advice}")))
        })
    }

    /// Names the backends that still encrypt, although the default backend no longer does.
    fn advice_on_other_backends(&self) -> Option<String> {
        let namespace = self.namespace_id(DEFAULT_NAMESPACE).filter(|_| self.default_lfu_aging.is_some())?;
        let is_on = |backend: Backend| self.config_of(namespace, backend).0.encryption_enabled;
        let names: Vec<_> =
            Backend::ALL.iter().filter(|backend| is_on(**backend)).map(|backend| backend.as_str()).collect();
        (!names.is_empty() && !is_on(self.default_backend.unwrap_or(Backend::Memory))).then(|| {
            format!(
                ". To do without keys, first run `ringhold config set encryption_enabled=false --backend NAME` for {}",
                names.join(", ")
            )
        })
    }

    /// Rejects a configuration that turns encryption on while the serving nodes' keys are incompatible.
    pub(super) fn check_encryption(&self, namespace: NamespaceId, config: &CacheConfig) -> Result<(), Rejection> {
        let is_on = |backend: Backend| self.config_of(namespace, backend).0.encryption_enabled;
        if !config.encryption_enabled || is_on(config.backend) {
            return Ok(());
        }
        first_mismatch(&self.serving_keys().collect::<Vec<_>>()).map_or(Ok(()), |mismatch| {
            Err(Rejection::BadConfig(format!("encryption_enabled: cannot be turned on, because {mismatch}; {REMEDY}")))
        })
    }

    /// Returns why encryption cannot be turned on without refusing a node that is serving or starting, if there is a reason.
    pub fn encryption_obstacle(&self) -> Option<String> {
        let has_started = |(id, node): &(&NodeId, &Node)| {
            node.state != NodeState::Gone && (node.incarnation.is_some() || self.environment.starts.contains_key(id))
        };
        let latest = self.nodes.iter().filter(has_started).map(|(&id, node)| {
            let boot = self.environment.starts.get(&id).map_or(node.boot, |start| start.boot.max(node.boot));
            (id, self.value_keys.get(&id).filter(|keys| keys.boot >= boot).map_or(&[][..], |keys| &keys.keys))
        });
        first_mismatch(&latest.collect::<Vec<_>>())
    }

    /// Returns the serving nodes with their encryption keys. It skips a node that has already reported the keys of its
    /// next start, because the process that was serving has then stopped.
    fn serving_keys(&self) -> impl Iterator<Item = (NodeId, &[ValueKey])> {
        let serves =
            |node: &Node| matches!(node.state, NodeState::Active | NodeState::Leaving) && node.incarnation.is_some();
        self.nodes.iter().filter(move |(_, node)| serves(node)).filter_map(|(&id, node)| {
            match self.value_keys.get(&id) {
                Some(reported) if reported.boot > node.boot => None,
                Some(reported) if reported.boot == node.boot => Some((id, &reported.keys[..])),
                _ => Some((id, &[][..])),
            }
        })
    }
}

fn first_mismatch(nodes: &[(NodeId, &[ValueKey])]) -> Option<String> {
    nodes.iter().enumerate().find_map(|(at, one)| nodes[at..].iter().find_map(|other| key_mismatch(*one, *other)))
}

/// Returns the reason why one of two nodes cannot decrypt the other's values, if there is one. Passing the same node
/// twice checks that it has a key.
fn key_mismatch(one: (NodeId, &[ValueKey]), other: (NodeId, &[ValueKey])) -> Option<String> {
    let undecryptable = |(writer, keys): (NodeId, &[ValueKey]), (reader, known): (NodeId, &[ValueKey])| {
        let Some(writing) = keys.first() else { return Some(format!("node {writer} has no key")) };
        if known.iter().any(|key| key.mark == writing.mark) {
            return None;
        }
        let name = if writing.id.is_empty() { String::new() } else { format!(" `{}`", writing.id) };
        Some(if known.is_empty() {
            format!("node {reader} has no key")
        } else if known.iter().any(|key| key.id == writing.id) {
            format!("the key{name} of node {reader} is another one than that of node {writer}")
        } else {
            format!("node {reader} lacks the key{name} that node {writer} writes with")
        })
    };
    undecryptable(one, other).or_else(|| undecryptable(other, one))
}
