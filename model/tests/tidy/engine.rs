//! Checks that each folder of the engine depends only on lower layers, and that its files have no dependency cycles.

use std::{collections::BTreeMap, fs, path::Path};

use super::root;

/// The engine's folders, lowest layer first. Files outside these folders may use all of them.
const FOLDERS: [&str; 9] =
    ["records", "policy", "simulation", "table", "eviction", "replication", "operations", "walks", "tiers"];

/// The modules that form a layer below all of `FOLDERS`.
const BELOW: [&str; 2] = ["replica", "seal"];

fn is_below(path: &str) -> bool {
    path.split("::").next().is_some_and(|first| BELOW.contains(&first))
}

/// The code of each engine module without comments and tests, by module path.
type Files = BTreeMap<String, String>;

fn files() -> Files {
    let mut files = Files::new();
    collect(&root().join("node/engine/src"), "", &mut files);
    files.retain(|module, _| !is_below(module));
    files
}

fn collect(folder: &Path, path: &str, files: &mut Files) {
    for entry in fs::read_dir(folder).expect("the engine is there").flatten() {
        let name = entry.file_name().into_string().expect("names are text");
        if entry.path().is_dir() && name != "tests" {
            collect(&entry.path(), &format!("{path}{name}::"), files);
        } else if let Some(name) = name.strip_suffix(".rs").filter(|name| *name != "tests") {
            let text = fs::read_to_string(entry.path()).expect("files are text");
            let text = text.split("\n#[cfg(test)]\nmod tests").next().unwrap_or_default();
            let lines = text.lines().map(|line| line.split("//").next().unwrap_or_default());
            let module = format!("{path}{name}");
            files.insert(module.trim_end_matches("::mod").to_owned(), lines.collect::<Vec<_>>().join("\n"));
        }
    }
}

/// Expands a nested `use` tree into full paths.
fn expand(tree: &str, prefix: &str, paths: &mut Vec<String>) {
    let (mut depth, mut from) = (0, 0);
    for (at, c) in tree.char_indices().chain([(tree.len(), ',')]) {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 0 => {
                let part = tree[from..at].trim();
                from = at + 1;
                match part.split_once('{') {
                    Some((head, rest)) => {
                        expand(rest.strip_suffix('}').unwrap_or(rest), &format!("{prefix}{head}"), paths)
                    }
                    None if !part.is_empty() => paths.push(format!("{prefix}{part}")),
                    None => {}
                }
            }
            _ => {}
        }
    }
}

/// Returns the engine module that an import refers to, or `None` if it is outside the checked modules.
fn imported(files: &Files, module: &str, path: &str) -> Option<String> {
    let mut target = match path.strip_prefix("crate::") {
        Some(path) if is_below(path) => return None,
        Some(path) => path.to_owned(),
        None => {
            let (mut base, mut path) = (format!("::{module}"), path);
            while let Some(rest) = path.strip_prefix("super::") {
                (base, path) = (base.rsplit_once("::")?.0.to_owned(), rest);
            }
            (!base.ends_with(module)).then(|| format!("{base}::{path}").trim_start_matches("::").to_owned())?
        }
    };
    while !files.contains_key(&target) {
        target = target.rsplit_once("::").map_or("lib", |(above, _)| above).to_owned();
    }
    Some(target)
}

/// Returns the dependencies of each module: the modules from which it imports, and those whose methods it calls on
/// `self`, `shard` or `engine`.
fn needs(files: &Files) -> BTreeMap<&str, Vec<(String, String)>> {
    let mut methods = BTreeMap::<&str, Vec<&str>>::new();
    for (module, code) in files {
        for name in code.split("fn ").skip(1).filter_map(|after| after.split(['(', '<']).next()) {
            methods.entry(name).or_default().push(module);
        }
    }
    let mut needs = BTreeMap::new();
    for (module, code) in files {
        let (mut found, mut paths) = (Vec::new(), Vec::new());
        for tree in code.split("\nuse ").skip(1).filter_map(|after| after.split(';').next()) {
            expand(tree, "", &mut paths);
        }
        found.extend(paths.iter().filter_map(|path| Some((imported(files, module, path)?, path.clone()))));
        for on in ["self.", "shard.", "engine."] {
            for name in code.split(on).skip(1).filter_map(|after| after.split_once('(')).map(|(name, _)| name) {
                if let Some([other]) = methods.get(name).map(Vec::as_slice) {
                    found.push(((*other).to_owned(), format!("{on}{name}()")));
                }
            }
        }
        found.retain(|(other, _)| other != module);
        needs.insert(module.as_str(), found);
    }
    needs
}

#[test]
fn the_folders_of_the_engine_need_only_those_before_them() {
    let files = files();
    let floor = |module: &str| {
        let folder = module.split("::").next().unwrap_or_default();
        FOLDERS.iter().position(|known| *known == folder).unwrap_or(FOLDERS.len())
    };
    assert!(FOLDERS.iter().all(|folder| files.keys().any(|module| module.starts_with(folder))), "{:?}", files.keys());
    let mut wrong = Vec::new();
    for (module, needs) in needs(&files) {
        let above = needs.iter().filter(|(other, _)| floor(other) > floor(module));
        wrong.extend(above.map(|(other, what)| format!("{module} uses {what} of {other}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn no_file_of_the_engine_needs_another_that_needs_it() {
    let files = files();
    let mut left = needs(&files);
    // Repeatedly remove the modules that have no dependents or no dependencies. Any that remain contain a cycle.
    loop {
        let before = left.len();
        let needed: Vec<String> = left.values().flatten().map(|(other, _)| other.clone()).collect();
        left.retain(|module, _| needed.iter().any(|other| other == module));
        let there: Vec<String> = left.keys().map(|module| (*module).to_owned()).collect();
        left.values_mut().for_each(|needs| needs.retain(|(other, _)| there.contains(other)));
        left.retain(|_, needs| !needs.is_empty());
        if left.len() == before {
            break;
        }
    }
    assert!(left.is_empty(), "{left:#?}");
}
