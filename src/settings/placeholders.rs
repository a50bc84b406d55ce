//! Recognises the texts that manuals and templates publish in place of a secret.

/// The beginnings of placeholders, such as `your_cache_api_key` and the API key in this project's examples.
const BEGINNINGS: [&str; 3] = ["your_", "replace_", "rh_5d1f0c3a9b7e4286_"];

/// The phrases that ask the reader to replace a text.
const PHRASES: [&str; 7] =
    ["changeme", "change_me", "changethis", "change_this", "change_in_prod", "replace_me", "placeholder"];

/// Whole placeholders. The last two are the secrets of jwt.io's example and of FastAPI's tutorial.
const TEXTS: [&str; 7] = [
    "key",
    "...",
    "\u{2026}",
    "the_bootstrap_api_key",
    "the_cluster_secret",
    "a_string_secret_at_least_256_bits_long",
    "09d25e094faa6ca2556c818166b7a9563b93f7099f6f0f4caa6cf63b88e8d3e7",
];

/// Returns whether anyone can read `secret` in a manual or a template.
pub(super) fn is_placeholder(secret: &str) -> bool {
    let secret = secret.trim().trim_matches(['"', '\'']);
    // systemd and `docker run --env-file` do not run the command in a line that was copied from a shell example.
    let is_command = secret.starts_with("$(") && secret.ends_with(')');
    let words = secret.trim_matches(['<', '>']).to_ascii_lowercase().replace(['-', ' '], "_");
    is_command
        || BEGINNINGS.iter().any(|beginning| words.starts_with(beginning))
        || PHRASES.iter().any(|phrase| words.contains(phrase))
        || TEXTS.contains(&words.as_str())
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;

    /// Collects the values that the files in `folder` give to a credential.
    fn published(folder: &Path, found: &mut Vec<String>) {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                published(&path, found);
            }
            let text = fs::read_to_string(&path).unwrap_or_default();
            for name in ["CACHE_API_KEY=", "CACHE_JWT_SECRET=", "CACHE_JWT_PREVIOUS_SECRET="] {
                let values = text.split(name).skip(1).filter_map(|rest| rest.split([' ', '\n', '`']).next());
                found.extend(values.filter(|value| !value.is_empty() && !value.contains('$')).map(str::to_owned));
            }
        }
    }

    #[test]
    fn every_credential_in_the_manual_and_the_templates_is_a_placeholder() {
        let mut found = Vec::new();
        for folder in ["docs", "deploy"] {
            published(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder), &mut found);
        }
        assert!(found.len() >= 3, "{found:?}");
        found.retain(|value| !is_placeholder(value));
        assert_eq!(found, [""; 0]);
    }

    #[test]
    fn secrets_that_only_resemble_a_placeholder_are_none() {
        for secret in
            ["yourK3x9Qm27Lw5Tz8b", "the_K3x9Qm27Lw5Tz8b", "key-K3x9Qm27Lw5Tz8b", "$(K3x9Qm27Lw5Tz8b", "<K3x9>"]
        {
            assert!(!is_placeholder(secret), "{secret}");
        }
    }
}
