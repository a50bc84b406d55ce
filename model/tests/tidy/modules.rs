//! Checks that the modules of the engine, the node and the router's core depend only on lower layers, that the
//! engine's files have no dependency cycles, and that selected folders elsewhere depend on each other in one direction.

use super::imports::{Modules, ROOT, modules, needs, origin};

/// Sibling modules, such as those at a crate's top level, lowest layer first. Those of one layer must not depend on
/// each other. The crate root is above all layers, so that its re-exports cannot hide a dependency.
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
    &["accounting", "adviser", "changes", "compaction", "compression", "container_guard", "diagnosis", "trimming"],
    &["apply"],
    &["maintenance", "saved"],
];

const NODE: Layers = &[
    &["clock", "filled", "lease", "migrations", "stop_timeout"],
    &["base"],
    &["execution"],
    &["memory", "persist", "pubsub", "replication", "tiering"],
    &["backend", "proposals", "replacement"],
    &["options"],
    &["diagnostics"],
    &["node"],
    &["leaving", "metrics", "rpc"],
    &["resolver"],
    &["housekeeping"],
    &["health"],
    &["service", "simulated"],
];

const ROUTER_CORE: Layers = &[
    &["clock", "failure", "striped"],
    &["histogram", "identity"],
    &["view"],
    &["usage"],
    &["cache", "connections"],
    &["metrics", "options"],
    &["shared"],
    &["routers"],
];

/// `front`, `clients`, `session` and `context` are left out. They hold state of the other modules, and are passed to them.
const REDIS_FRONT_END: Layers = &[
    &["errors", "known", "lock_signal", "request", "settable", "watches"],
    &["pubsub"],
    &["changes"],
    &["subscriptions"],
    &["commands"],
    &["batch", "blocking"],
    &["pipeline"],
    &["connection"],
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
fn the_modules_of_the_redis_front_end_need_only_lower_layers() {
    let mut modules = modules("router/resp");
    // `EXEC` is recursive by nature: it hands its queued commands back to the pipeline.
    modules.entry("commands::exec".to_owned()).and_modify(|code| *code = code.replace("    pipeline,\n", ""));
    assert_order(&modules, ROOT, REDIS_FRONT_END);
}

#[test]
fn dispatch_does_not_need_the_requests_that_use_it() {
    let mut modules = modules("router/core");
    // The mock cluster builds a whole `Cache` for tests.
    modules.remove("cache::dispatch::mock_cluster");
    assert_order(&modules, "cache", &[&["other_backends"], &["operations"], &["dispatch"], &["request"]]);
}

#[test]
fn values_do_not_need_the_in_memory_structures() {
    assert_order(&modules("model"), ROOT, &[&["value"], &["structure"]]);
}

#[test]
fn local_backends_do_not_need_the_index_rebuild() {
    assert_order(&modules("node"), "tiering", &[&["row_record"], &["local"], &["index_rebuild"]]);
}

#[test]
fn a_re_export_does_not_hide_a_dependency_between_siblings() {
    let count = |code: &str| {
        let parent = "pub use high::{Item, Old as New};\npub use self::{high::Other, unlisted::Free};";
        let files = [("top", parent), ("top::high", ""), ("top::unlisted", ""), ("top::low", code)];
        let modules = files.map(|(name, code)| (name.to_owned(), code.to_owned())).into();
        order_violations(&modules, "top", &[&["low"], &["high"]]).len()
    };
    assert_eq!(count("use super::{Free, unlisted::Item};"), 0);
    for code in ["use super::high::Item;", "use crate::top::Item as Own;", "use super::New;", "super::Other::new()"] {
        assert_eq!(count(code), 1, "{code}");
    }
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

/// Checks the listed children of `parent` against each other. Unlike [`assert_layers`], it ignores unlisted modules.
fn assert_order(modules: &Modules, parent: &str, layers: Layers) {
    let wrong = order_violations(modules, parent, layers);
    assert!(wrong.is_empty(), "modules may use only lower layers:\n{}", wrong.join("\n"));
    for listed in layers.concat() {
        assert!(modules.keys().any(|module| child_of(parent, module) == Some(listed)), "there is no module `{listed}`");
    }
}

/// Describes each dependency between listed children of `parent` that does not go to a lower layer.
fn order_violations(modules: &Modules, parent: &str, layers: Layers) -> Vec<String> {
    let layer = |child: &str| layers.iter().position(|layer| layer.contains(&child));
    let mut wrong = Vec::new();
    for (module, needs) in needs(modules, &[]) {
        let Some(own) = child_of(parent, module).filter(|own| layer(own).is_some()) else { continue };
        for (other, path) in needs {
            let used = if other == parent {
                origin(modules, parent, &path)
            } else {
                child_of(parent, &other).map(str::to_owned)
            };
            let forbidden = used.filter(|used| used != own && layer(used) >= layer(own));
            wrong.extend(forbidden.map(|used| format!("{module} uses {path} of {used}")));
        }
    }
    wrong
}

/// Returns the child of `parent` that is or contains `module`.
fn child_of<'a>(parent: &str, module: &'a str) -> Option<&'a str> {
    Some(top_level(if parent == ROOT { module } else { module.strip_prefix(parent)?.strip_prefix("::")? }))
}

fn top_level(module: &str) -> &str {
    module.split("::").next().unwrap_or_default()
}
