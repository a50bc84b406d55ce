//! The web console for operators. It uses only the public API, with the credential that its user signs in with.
//!
//! The JavaScript modules beside this file are served as one script. The script's path contains a hash of all files, so
//! browsers may cache it forever and never mix the files of two releases. `start.js` is inlined in the page, and waits
//! for the right script during a rolling upgrade. The content security policy forbids external resources and turning
//! strings into code.

use std::{io::Write, sync::LazyLock};

use axum::response::Response;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::{Compression, write::GzEncoder};
use http::{
    HeaderMap, HeaderValue,
    header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS},
};
use ring::digest::{SHA256, digest};
use xxhash_rust::xxh3::xxh3_64;

use crate::assets::Asset;

/// The JavaScript modules. They are concatenated into one script, so their top-level names must be unique.
const MODULES: [&str; 36] = [
    include_str!("text.js"),
    include_str!("dom.js"),
    include_str!("icons.js"),
    include_str!("widgets.js"),
    include_str!("units.js"),
    include_str!("json.js"),
    include_str!("api.js"),
    include_str!("route.js"),
    include_str!("parts.js"),
    include_str!("search.js"),
    include_str!("members.js"),
    include_str!("value.js"),
    include_str!("item.js"),
    include_str!("edit.js"),
    include_str!("prefixes.js"),
    include_str!("live.js"),
    include_str!("keys.js"),
    include_str!("remove.js"),
    include_str!("chart.js"),
    include_str!("alerts.js"),
    include_str!("hour.js"),
    include_str!("samples.js"),
    include_str!("recent.js"),
    include_str!("overview.js"),
    include_str!("ring.js"),
    include_str!("changes.js"),
    include_str!("cluster.js"),
    include_str!("advice.js"),
    include_str!("usage.js"),
    include_str!("activity.js"),
    include_str!("spaces.js"),
    include_str!("history.js"),
    include_str!("behind.js"),
    include_str!("access.js"),
    include_str!("shortcuts.js"),
    include_str!("main.js"),
];
/// The style sheet: colours and controls, the page frame, shared widgets, and the individual screens.
const STYLE: &str = concat!(
    include_str!("console.css"),
    include_str!("frame.css"),
    include_str!("widgets.css"),
    include_str!("keys.css"),
    include_str!("screens.css")
);
const START: &str = include_str!("start.js");
const PAGE: &str = include_str!("console.html");

/// The content security policy. `START` is replaced by the hash of `start.js`.
const POLICY: &str = "default-src 'none'; script-src 'self' 'sha256-START'; style-src 'self'; img-src 'self' data:; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

/// The `Cache-Control` values for files with a hash in their path, and for the page itself.
const KEPT: &str = "public, max-age=31536000, immutable";
const ASKED_FOR: &str = "no-cache";

static FILES: LazyLock<Files> = LazyLock::new(Files::new);

/// The console's files, compressed with gzip.
struct Files {
    /// The path segment of the script and the style sheet, which is a hash of all files.
    folder: String,
    policy: HeaderValue,
    page: Vec<u8>,
    script: Vec<u8>,
    style: Vec<u8>,
}

impl Files {
    fn new() -> Self {
        let script = joined();
        let folder = format!("{:016x}", xxh3_64([script.as_str(), START, STYLE, PAGE].concat().as_bytes()));
        let policy = POLICY.replace("START", &STANDARD.encode(digest(&SHA256, START.as_bytes())));
        let policy = policy.parse().expect("words and base64 may be in a header");
        let page = PAGE.replace("FOLDER", &folder).replace("START", START);
        let [page, script, style] = [page.as_str(), &script, STYLE].map(compressed);
        Self { folder, policy, page, script, style }
    }
}

/// Returns the response for the console's page, script or style sheet, or `None` for any other path.
pub(crate) fn file(path: &str, headers: &HeaderMap) -> Option<Response> {
    let files = &*FILES;
    let (script, style) = ("text/javascript; charset=utf-8", "text/css; charset=utf-8");
    let (content_type, gzip, lifetime) = match path.strip_prefix("/console")? {
        "" => ("text/html; charset=utf-8", &files.page, ASKED_FOR),
        path => match path.strip_prefix('/')?.strip_prefix(&files.folder)? {
            "/console.js" => (script, &files.script, KEPT),
            "/console.css" => (style, &files.style, KEPT),
            _ => return None,
        },
    };
    let mut response = Asset { content_type, gzip }.response(headers);
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, files.policy.clone());
    let fields = [
        (CACHE_CONTROL, lifetime),
        (REFERRER_POLICY, "no-referrer"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (X_FRAME_OPTIONS, "DENY"),
    ];
    for (name, value) in fields {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    Some(response)
}

/// Concatenates the modules into one script, and removes their `import` statements and `export` keywords.
fn joined() -> String {
    let (mut script, mut is_import) = (String::new(), false);
    for line in MODULES.iter().flat_map(|module| module.lines()) {
        is_import |= line.starts_with("import ");
        if !is_import {
            script.push_str(line.strip_prefix("export ").unwrap_or(line));
            script.push('\n');
        }
        is_import &= !line.ends_with(';');
    }
    script + "export { start };\n"
}

fn compressed(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    // Writing to a `Vec` cannot fail.
    let _ = encoder.write_all(text.as_bytes());
    encoder.finish().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    /// The size budget of the whole console, in compressed bytes.
    const BYTES_MAX: usize = 100 * 1000;

    #[test]
    fn all_files_are_small() {
        let Files { page, script, style, .. } = Files::new();
        let bytes = [page, script, style].iter().map(Vec::len).sum::<usize>();
        assert!(bytes < BYTES_MAX, "{bytes}");
    }

    #[test]
    fn nothing_reads_text_as_a_script_or_comes_from_elsewhere() {
        let words =
            ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval(", "Function(", "localStorage"];
        for text in MODULES.iter().chain([&START, &STYLE, &PAGE]) {
            for word in words.iter().chain(&["style=", "javascript:", "https://", "@import", "url("]) {
                assert!(!text.contains(word), "{word}");
            }
        }
    }

    #[test]
    fn top_level_names_are_unique_across_modules() {
        let (script, mut names) = (joined(), HashSet::new());
        for line in script.lines() {
            let line = line.strip_prefix("async ").unwrap_or(line);
            let words = ["function ", "const ", "let ", "class "];
            let Some(rest) = words.iter().find_map(|word| line.strip_prefix(word)) else { continue };
            let name: String =
                rest.chars().take_while(|sign| sign.is_alphanumeric() || matches!(sign, '_' | '$')).collect();
            assert!(names.insert(name.clone()), "{name}");
        }
        assert!(names.contains("start") && !script.contains("\nimport "), "{names:?}");
    }

    #[test]
    fn files_are_found_by_the_hash_in_the_page_alone() {
        let status = |path: &str| file(path, &HeaderMap::new()).map(|response| response.status().as_u16());
        let folder = &FILES.folder;
        for path in ["/console", &format!("/console/{folder}/console.js"), &format!("/console/{folder}/console.css")] {
            assert_eq!(status(path), Some(200), "{path}");
        }
        for path in ["/consolex", "/console/", "/console/0123456789abcdef/console.js", &format!("/console/{folder}/")] {
            assert_eq!(status(path), None, "{path}");
        }
    }
}
