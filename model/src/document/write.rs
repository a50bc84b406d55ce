//! Writes the configuration of a cluster as a document.

use std::fmt::Write;

use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::VERSION;
use crate::{
    cluster::{ClusterState, Field, Owner, Section},
    config::Backend,
    ids::NamespaceId,
    key::DEFAULT_NAMESPACE,
};

/// The syntax of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// YAML in block style.
    Yaml,
    /// Indented JSON.
    Json,
}

/// A value, or a mapping that keeps the order of its keys.
enum Item<'a> {
    Value(Value),
    Map(Entries<'a>),
}

type Entries<'a> = Vec<(&'a str, Item<'a>)>;

/// Returns the document that describes a cluster. Equal configurations give equal text, so that it can be kept in Git.
///
/// The cluster settings and the configuration of the namespace `default` are written in full, so that the document also
/// overrides the settings that another cluster was started with. Fields that can be inherited are written only if they are set.
pub fn export(state: &ClusterState, format: Format) -> String {
    let mut namespaces: Vec<_> = state.namespaces.iter().map(|(id, namespace)| (&*namespace.name, *id)).collect();
    namespaces.sort_unstable_by_key(|(name, _)| (*name != DEFAULT_NAMESPACE, *name));
    let namespaces = namespaces.into_iter().map(|(name, id)| (name, namespace(state, id, name == DEFAULT_NAMESPACE)));
    let root = vec![
        ("version", Item::Value(json!(VERSION))),
        ("cluster", Item::Map(entries(state, Owner::Cluster, Section::Cluster.fields(), |_| true))),
        ("namespaces", Item::Map(namespaces.collect())),
    ];
    let mut text = String::new();
    match format {
        Format::Yaml => write_yaml(&mut text, &root, 0),
        Format::Json => text = serde_json::to_string_pretty(&Item::Map(root)).unwrap_or_default() + "\n",
    }
    text
}

fn namespace(state: &ClusterState, id: NamespaceId, is_default: bool) -> Item<'static> {
    let unless_empty = |key, entries: Entries<'static>| (!entries.is_empty()).then_some((key, Item::Map(entries)));
    let is_covering = |field: Field| field.covers_backends() && state.has_covering_fields();
    let backend = |&backend: &Backend| {
        let (owner, (config, _)) = (Owner::Space(id, backend), state.config_of(id, backend));
        let is_changed = |field: Field| !is_covering(field) && field.in_config(&config) != state.default_of(field);
        let is_full = is_default && (backend == Backend::Memory || Section::Cache.fields().any(is_changed));
        let is_written = |field: &Field| is_full || !is_default || is_covering(*field);
        let fields = Section::Cache.fields().filter(is_written);
        unless_empty(backend.as_str(), entries(state, owner, fields, |field| is_full && !is_covering(field)))
    };
    let owner = Owner::Namespace(id);
    let mut all = entries(state, owner, Field::covering().filter(|field| is_covering(*field)), |_| is_default);
    all.extend(entries(state, owner, Section::Namespace.fields(), |_| false));
    all.extend(unless_empty("quota", entries(state, owner, Section::Quota.fields(), |_| false)));
    all.extend(unless_empty("backends", Backend::ALL.iter().filter_map(backend).collect()));
    Item::Map(all)
}

/// Returns those of the fields that are set, and with their built-in defaults those that `is_always_written` selects.
fn entries(
    state: &ClusterState,
    owner: Owner<NamespaceId>,
    fields: impl Iterator<Item = Field>,
    is_always_written: impl Fn(Field) -> bool,
) -> Entries<'static> {
    let entry = |field: Field| {
        let value = state.own_value(owner, field).or_else(|| is_always_written(field).then(|| field.built_in()))?;
        let written = match field.with_unit(value) {
            Value::Number(_) if field.needs_unit(value) => json!(format!("{value}B")),
            written => written,
        };
        Some((field.name(), Item::Value(written)))
    };
    fields.filter(|field| !field.is_temporary()).filter_map(entry).collect()
}

fn write_yaml(out: &mut String, entries: &Entries<'_>, indentation: usize) {
    for (key, item) in entries {
        let value = match item {
            // A number with a unit is text to every YAML parser.
            Item::Value(Value::String(text)) if text.starts_with(|first: char| first.is_ascii_digit()) => {
                format!(" {text}")
            }
            Item::Value(Value::String(text)) => format!(" {}", yaml_text(text)),
            Item::Value(value) => format!(" {value}"),
            Item::Map(entries) if entries.is_empty() => " {}".to_owned(),
            Item::Map(_) => String::new(),
        };
        let _ = writeln!(out, "{:indentation$}{}:{value}", "", yaml_text(key));
        if let Item::Map(entries) = item {
            write_yaml(out, entries, indentation + 2);
        }
    }
}

/// Quotes a name if a YAML 1.1 parser, such as Helm's, could take it for anything but text.
fn yaml_text(text: &str) -> String {
    const RESERVED: [&str; 9] = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];
    let is_plain = text.starts_with(|first: char| first.is_ascii_alphabetic())
        && !RESERVED.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_plain { text.to_owned() } else { json!(text).to_string() }
}

impl Serialize for Item<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Value(value) => value.serialize(serializer),
            Self::Map(entries) => serializer.collect_map(entries.iter().map(|(key, item)| (key, item))),
        }
    }
}
