//! Checks that the manual's links resolve, and that the pages and headings which other files cite exist.

use std::{fs, path::Path};

use super::{files::files, root};

/// The top-level folders whose paths are checked when the manual mentions them.
const FOLDERS: [&str; 9] = ["model", "rpc", "raft", "node", "router", "src", "tests", "checker", "deploy"];

#[test]
fn every_link_of_the_manual_leads_somewhere() {
    let mut broken = Vec::new();
    for page in files(&root(), &["md"]) {
        let text = fs::read_to_string(&page).expect("a page can be read");
        let prose: String = text.split("```").step_by(2).collect();
        let targets = prose.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for target in targets.filter(|target| !target.contains("://")) {
            let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
            let folder = page.parent().expect("a page lies in a folder");
            let to = if path.is_empty() { page.clone() } else { folder.join(path) };
            if !to.exists() || (!anchor.is_empty() && !has_heading(&to, anchor)) {
                broken.push(format!("{}: {target}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn every_file_that_the_manual_names_is_there() {
    let mut named = 0;
    for page in files(&root(), &["md"]) {
        let text = fs::read_to_string(&page).expect("a page can be read");
        let is_path = |name: &&str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte));
        // Splitting at backticks puts the manual's code spans at the odd positions. That also holds for fenced code
        // blocks, because a fence is an odd number of backticks.
        for name in text.split('`').skip(1).step_by(2).filter(is_path) {
            let folder = name.split_once('/').map(|(folder, _)| folder);
            if folder.is_some_and(|folder| FOLDERS.contains(&folder)) {
                assert!(root().join(name).exists(), "{} names {name}", page.display());
                named += 1;
            }
        }
    }
    assert!(named > 10, "the search found only {named}");
}

#[test]
fn every_page_and_heading_that_other_files_cite_is_there() {
    let mut cited = 0;
    for file in files(&root(), &["rs", "toml", "yml", "yaml", "env", "service"]) {
        let text = fs::read_to_string(&file).expect("a file can be read");
        for rest in text.split("docs/").skip(1) {
            let Some((name, after)) = rest.split_once(".md") else { continue };
            if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-/".contains(&byte)) {
                continue;
            }
            let page = root().join("docs").join(name).with_extension("md");
            let heading = after.strip_prefix(", \"").and_then(|quoted| quoted.split('"').next());
            let is_there = page.exists() && heading.is_none_or(|heading| has_heading(&page, &anchor(heading)));
            assert!(is_there, "{} cites docs/{name}.md, {heading:?}", file.display());
            cited += 1;
        }
    }
    assert!(cited > 10, "the search found only {cited}");
}

#[test]
fn every_alert_is_explained_and_leads_to_its_entry_in_the_runbook() {
    let read = |path| fs::read_to_string(root().join(path)).expect("a file can be read");
    let [alerts, runbook, monitoring] =
        ["deploy/prometheus/alerts.yml", "docs/operate/runbook.md", "docs/reference/monitoring.md"].map(read);
    let rules: Vec<_> = alerts.split("- alert: ").skip(1).collect();
    assert!(!rules.is_empty());
    for rule in rules {
        let name = rule.lines().next().unwrap_or_default();
        let anchor = name.to_lowercase();
        assert!(rule.contains(&format!("runbook: docs/operate/runbook.md#{anchor}\n")), "{name} names no entry");
        assert!(runbook.contains(&format!("\n| <a id=\"{anchor}\"></a>`{name}`")), "the runbook lacks {name}");
        let row = format!("\n| [`{name}`](../operate/runbook.md#{anchor}) |");
        assert!(monitoring.contains(&row), "the list lacks {name}");
    }
}

#[test]
fn the_index_lists_every_page() {
    let docs = root().join("docs");
    let index = fs::read_to_string(docs.join("README.md")).expect("the index can be read");
    for folder in ["start", "operate", "reference", "internals"] {
        let pages = files(&docs.join(folder), &["md"]);
        assert!(!pages.is_empty(), "{folder} has no pages");
        for page in pages {
            let link = format!("]({})", page.strip_prefix(&docs).expect("the page is in the manual").display());
            assert!(index.contains(&link), "the index lacks {}", page.display());
        }
    }
}

fn has_heading(page: &Path, wanted: &str) -> bool {
    let text = fs::read_to_string(page).unwrap_or_default();
    text.contains(&format!("<a id=\"{wanted}\">"))
        || text.lines().filter_map(|line| line.strip_prefix('#')).any(|heading| anchor(heading) == wanted)
}

/// Returns the link anchor of a heading.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    text.chars().filter(|letter| letter.is_alphanumeric() || "-_".contains(*letter)).collect()
}
