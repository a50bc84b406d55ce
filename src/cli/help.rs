//! Help texts that list the allowed values. They are built from the model's enums, so that they cannot become outdated.

use ringhold_model::config::{Backend, DataType, Strategy};

/// Returns the help text of `--strategy`.
pub(super) fn strategies() -> String {
    let words = any_of(Strategy::ALL.iter().map(|word| word.as_str()));
    format!("Strategy of this item: {words} [default: the configured one]")
}

/// Returns the help text of the fields of `cluster config set`.
pub(super) fn fields() -> String {
    let strategies = any_of(Strategy::ALL.iter().map(|word| word.as_str()));
    format!(
        "Fields to change: strategy ({strategies}), max_memory (bytes, or a size such as 1gb), max_items, default_ttl and \
         cleanup_interval (seconds, or a duration such as 10m), compression_enabled, encryption_enabled, lfu_aging (none or dynamic), \
         read_from (primary or nearest), write_behind_ack (disk or memory), default_backend"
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

fn any_of(words: impl Iterator<Item = &'static str>) -> String {
    let words: Vec<_> = words.collect();
    match words.split_last() {
        Some((last, [])) => (*last).to_owned(),
        Some((last, others)) => format!("{} or {last}", others.join(", ")),
        None => String::new(),
    }
}
