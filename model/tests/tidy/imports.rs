//! Finds the dependencies between the modules of one crate.

use std::collections::BTreeMap;

use super::{root, source::product_code};

/// The name of the module in `lib.rs`.
pub(super) const ROOT: &str = "lib";

/// The code of each module without comments and tests, by module path.
pub(super) type Modules = BTreeMap<String, String>;
/// For each module, the other modules that it depends on, each with the path or call that causes the dependency.
pub(super) type Needs<'a> = BTreeMap<&'a str, Vec<(String, String)>>;

/// Reads the modules of the crate in the folder `member`.
pub(super) fn modules(member: &str) -> Modules {
    let mut modules = Modules::new();
    for (path, code) in product_code(&root().join(member).join("src")) {
        let name = path.with_extension("").to_string_lossy().replace('/', "::");
        modules.insert(name.trim_end_matches("::mod").to_owned(), code);
    }
    modules
}

/// Returns the dependencies of each module: the modules that its paths name, and those whose methods it calls on one of
/// `receivers`.
pub(super) fn needs<'a>(modules: &'a Modules, receivers: &[&str]) -> Needs<'a> {
    let mut methods = BTreeMap::<&str, Vec<&str>>::new();
    for (module, code) in modules {
        for name in code.split("fn ").skip(1).filter_map(|after| after.split(['(', '<']).next()) {
            methods.entry(name).or_default().push(module);
        }
    }
    let mut needs = Needs::new();
    for (module, code) in modules {
        let mut found: Vec<_> = paths(code).into_iter().map(|path| (resolve(modules, module, &path), path)).collect();
        for on in receivers {
            for name in code.split(on).skip(1).filter_map(|after| after.split_once('(')).map(|(name, _)| name) {
                if let Some([other]) = methods.get(name).map(Vec::as_slice) {
                    found.push(((*other).to_owned(), format!("{on}{name}()")));
                }
            }
        }
        found.retain(|(other, _)| other != module);
        needs.insert(module, found);
    }
    needs
}

/// Returns the child of `parent` from which `parent` imports or re-exports an item that `path` names.
pub(super) fn origin(modules: &Modules, parent: &str, path: &str) -> Option<String> {
    let mut imports = Vec::new();
    for (tree, _) in modules[parent].split("use ").skip(1).filter_map(|after| after.split_once(';')) {
        expand(tree, "", &mut imports);
    }
    let is_named = |import: &&String| path.split([':', ' ']).any(|name| import.rsplit([':', ' ']).next() == Some(name));
    let import = imports.iter().find(is_named)?;
    import.split("::").find(|segment| *segment != "self").map(str::to_owned)
}

/// Returns all paths that begin with `crate` or `super`, whether in imports, re-exports, types or expressions.
fn paths(code: &str) -> Vec<String> {
    let is_in_name = |c: char| c.is_alphanumeric() || c == '_';
    let starts = ["crate::", "super::", "crate as ", "super as "];
    let (mut paths, mut rest) = (Vec::new(), code);
    while let Some(start) = starts.iter().filter_map(|start| rest.find(start)).min() {
        let (before, text) = rest.split_at(start);
        let length = text.find(|c| !is_in_name(c) && c != ':').unwrap_or(text.len());
        // Only a `use` tree has a brace directly after a path, and it ends at the next semicolon.
        let length = if text[length..].starts_with('{') { text.find(';').unwrap_or(length) } else { length };
        if !before.ends_with(is_in_name) && !before.ends_with("pub(in ") {
            expand(&text[..length], "", &mut paths);
        }
        rest = &text[length..];
    }
    paths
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

/// Returns the module that a path in `module` names. An item that the crate root re-exports belongs to [`ROOT`].
fn resolve(modules: &Modules, module: &str, path: &str) -> String {
    let mut target: Vec<&str> = module.split("::").collect();
    for segment in path.split(" as ").next().unwrap_or_default().split("::") {
        match segment {
            "crate" => target.clear(),
            "super" => _ = target.pop(),
            name => target.push(name),
        }
    }
    let mut prefixes = (1..=target.len()).rev().map(|length| target[..length].join("::"));
    prefixes.find(|prefix| modules.contains_key(prefix)).unwrap_or_else(|| ROOT.to_owned())
}
