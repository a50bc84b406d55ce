//! Checks that the modules of the engine, the node and the router's core depend only on lower layers, and that the
//! engine's files have no dependency cycles.

use super::imports::{Modules, ROOT, modules, needs};

/// All top-level modules of a crate, lowest layer first. The modules of one layer must not depend on each other. The
/// crate root is above all layers, so that its re-exports cannot hide a dependency.
type Layers = &'static [&'static [&'static str]];

const ENGINE: Layers = &[
    &["seal"],
    &["records"],
    &["replica"],
    &["policy"],
    &["simulation"],
    &["table"],
    &["eviction"],
    &["replication"],
    &["operations"],
    &["walks"],
    &["tiers"],
    &["accounting", "adviser", "changes", "compaction", "compression", "diagnosis", "trimming"],
    &["apply"],
    &["maintenance", "saved"],
];

const NODE: Layers = &[
    &["clock", "filled", "lease", "stop_timeout"],
    &["base"],
    &["execution"],
    &["memory", "persist", "pubsub", "replication", "tiering"],
    &["backend", "proposals"],
    &["options"],
    &["diagnostics"],
    &["node"],
    &["housekeeping", "leaving", "metrics", "rpc"],
    &["health"],
    &["service", "simulated"],
];

const ROUTER_CORE: Layers = &[
    &["clock", "failure"],
    &["identity"],
    &["view"],
    &["usage"],
    &["cache", "connections"],
    &["metrics", "options"],
    &["shared"],
    &["routers"],
];

/// The methods of the engine's main types are spread over its layers, so calls on them are dependencies too.
const ENGINE_RECEIVERS: &[&str] = &["self.", "shard.", "engine."];

#[test]
fn the_modules_of_the_engine_need_only_lower_layers() {
    assert_layers(&modules("node/engine"), ENGINE, &[]);
    assert_layers(&engine_with_shared_types(), ENGINE, ENGINE_RECEIVERS);
}

#[test]
fn the_modules_of_the_node_need_only_lower_layers() {
    assert_layers(&modules("node"), NODE, &[]);
}

#[test]
fn the_modules_of_the_routers_core_need_only_lower_layers() {
    assert_layers(&modules("router/core"), ROUTER_CORE, &[]);
}

#[test]
fn a_forbidden_dependency_is_found_however_it_is_written() {
    let count = |code: &str| {
        let files = [(ROOT, "pub use high::Item;"), ("high", ""), ("beside", ""), ("low", ""), ("low::inner", code)];
        let modules = files.map(|(name, code)| (name.to_owned(), code.to_owned())).into();
        violations(&modules, &[&["low", "beside"], &["high"]], &[]).len()
    };
    assert_eq!(count("use super::Own;\nuse crate::low::{self, Other};\npub(crate) fn f() {}"), 0);
    for code in [
        "use crate::high::Item;",
        "use crate::beside::Item;",
        "use crate::{\n    high::{self as other},\n    low::Own,\n};",
        "pub(crate) use crate::high::Item;",
        "use crate::Item;",
        "use crate::*;",
        "use crate as root;",
        "use super::super::high::Item;",
        "use super::{super::Item, Own};",
        "fn f() { use crate::high::Item; }",
        "fn f() { crate::high::g() }",
    ] {
        assert_eq!(count(code), 1, "{code}");
    }
}

#[test]
fn no_file_of_the_engine_needs_another_that_needs_it() {
    let modules = engine_with_shared_types();
    let mut left = needs(&modules, ENGINE_RECEIVERS);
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

/// Returns the engine's modules without the code of `replica` and `seal`. Those two have types of their own, whose
/// methods would be confused with the methods of the types that the other layers share.
fn engine_with_shared_types() -> Modules {
    let mut modules = modules("node/engine");
    for (module, code) in &mut modules {
        if ["replica", "seal"].contains(&top_level(module)) {
            code.clear();
        }
    }
    modules
}

fn assert_layers(modules: &Modules, layers: Layers, receivers: &[&str]) {
    for listed in layers.concat() {
        assert!(modules.contains_key(listed), "there is no module `{listed}`");
    }
    let wrong = violations(modules, layers, receivers);
    assert!(wrong.is_empty(), "modules may use only lower layers:\n{}", wrong.join("\n"));
}

/// Describes each dependency between top-level modules that does not go to a lower layer.
fn violations(modules: &Modules, layers: Layers, receivers: &[&str]) -> Vec<String> {
    let layer = |module: &str| match top_level(module) {
        ROOT => layers.len(),
        top => layers.iter().position(|layer| layer.contains(&top)).unwrap_or_else(|| panic!("`{top}` has no layer")),
    };
    let mut wrong = Vec::new();
    for (module, needs) in needs(modules, receivers) {
        let own = layer(module);
        let forbidden = needs.iter().filter(|(other, _)| top_level(other) != top_level(module) && layer(other) >= own);
        wrong.extend(forbidden.map(|(other, what)| format!("{module} uses {what} of {other}")));
    }
    wrong
}

fn top_level(module: &str) -> &str {
    module.split("::").next().unwrap_or_default()
}
