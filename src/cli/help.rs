//! Help texts that list the allowed values. They are built from the model's enums, so that they cannot become outdated.

use ringhold_model::{
    cluster::Section,
    config::{Backend, DataType, Strategy},
};

/// Returns the help text of `--strategy`.
pub(super) fn strategies() -> String {
    let words = any_of(Strategy::ALL.iter().map(|word| word.as_str()));
    format!("Strategy of this item: {words} [default: the configured one]")
}

/// Returns the help text of the fields of `config set`.
pub(super) fn fields() -> String {
    let sections = [
        (Section::Cache, "Of the namespace on one backend"),
        (Section::Namespace, "Of the namespace"),
        (Section::Quota, "Of its quota"),
        (Section::Cluster, "Of the cluster"),
    ];
    let lines = sections.map(|(section, title)| {
        let fields = section.fields().map(|field| format!("{}={}", field.qualified_name(), field.placeholder()));
        format!("\n{title}: {}.", fields.collect::<Vec<_>>().join(", "))
    });
    format!(
        "Fields to change. A SIZE is bytes or has a unit, as in 1gb, and a TIME is seconds or has one, as in 10m.{}",
        lines.concat()
    )
}

/// Returns the help text of `--type`.
pub(super) fn types() -> String {
    format!("Required data type: {}", any_of(DataType::ALL.iter().map(|word| word.as_str())))
}

/// Returns the help text of `--backend`.
pub(super) fn backends() -> String {
    let words = any_of(Backend::ALL.iter().map(|word| word.as_str()));
    format!("Backend to work on: {words} [default: the cluster's]")
}

pub(super) fn backend_filter() -> String {
    let words = any_of(Backend::ALL.iter().map(|word| word.as_str()));
    format!("Only this backend: {words} [default: all]")
}

fn any_of(words: impl Iterator<Item = &'static str>) -> String {
    let words: Vec<_> = words.collect();
    match words.split_last() {
        Some((last, [])) => (*last).to_owned(),
        Some((last, others)) => format!("{} or {last}", others.join(", ")),
        None => String::new(),
    }
}
