//! The record of the items that an export or a backup lacks because their values could not be read.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The maximum size of the listed keys, in bytes of JSON. Clients look for the summary in an export's last 64 KiB.
const KEYS_BYTES_MAX: usize = 32 * 1024;
/// The maximum number of keys in a message.
const SHOWN_MAX: usize = 100;

/// The omitted items of one namespace and backend. Its JSON form is stored in exports and backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Omitted {
    count: u64,
    /// Why the first item could not be read.
    reason: String,
    /// The keys of as many items as fit into [`KEYS_BYTES_MAX`].
    keys: Vec<String>,
    #[serde(skip)]
    keys_bytes: usize,
}

impl Omitted {
    /// Records an item that could not be read.
    pub fn add(&mut self, key: &str, reason: &str) {
        if self.count == 0 {
            reason.clone_into(&mut self.reason);
        }
        self.count += 1;
        let bytes = self.keys_bytes + serde_json::Value::from(key).to_string().len() + 1;
        if bytes <= KEYS_BYTES_MAX {
            self.keys.push(key.to_owned());
            self.keys_bytes = bytes;
        }
    }
}

impl fmt::Display for Omitted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names: Vec<_> = self.keys.iter().take(SHOWN_MAX).map(|key| format!("{key:?}")).collect();
        if let more @ 1.. = self.count.saturating_sub(names.len() as u64) {
            names.push(format!("and {more} more"));
        }
        let (names, reason) = (names.join(", "), &self.reason);
        match self.count {
            1 => write!(f, "1 item that could not be read: {names} ({reason})"),
            count => write!(f, "{count} items that could not be read: {names} (the first because {reason})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_item_is_counted_and_the_list_of_keys_is_bounded() {
        let mut omitted = Omitted::default();
        (0..10_000).for_each(|number| omitted.add(&format!("\"\u{10}{number}"), "it is damaged"));
        assert!(serde_json::to_vec(&omitted).unwrap().len() < KEYS_BYTES_MAX + 100);
        let text = omitted.to_string();
        assert!(text.starts_with("10000 items") && text.contains("and 9900 more"), "{text}");
    }
}
