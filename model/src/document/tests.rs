use super::*;
use crate::{
    cluster::{Field, Owner},
    config::Backend,
};

const CLEAN: &str = "cluster:\n  replication_factor: 3\nnamespaces:\n  \"007\":\n    notifications: Ex\n    backends:\n      \
    memory:\n        max_memory: 1gb\n        default_ttl: 10m\n        max_items: null\n";

fn mistakes(text: &str) -> Vec<String> {
    Document::parse(text).unwrap_err().iter().map(ToString::to_string).collect()
}

#[test]
fn units_are_resolved_and_null_unsets() {
    let document = Document::parse(CLEAN).unwrap();
    let setting = |field| Setting { owner: Owner::Space("007".into(), Backend::Memory), field };
    let values = [Field::MaxMemory, Field::DefaultTtl, Field::MaxItems].map(|field| document.desired[&setting(field)]);
    assert_eq!(values, [Some(1 << 30), Some(600), None]);
    assert_eq!((document.desired.len(), document.lines[&setting(Field::DefaultTtl)]), (5, 9));
}

#[test]
fn other_ways_of_saving_a_document_mean_the_same() {
    let json = "{\n\t\"$schema\": \"s.json\",\n\t\"cluster\":\t{\"replication_factor\":3},\n\t\"namespaces\": {\"007\": {\n\
        \"notifications\": \"xE\", \"backends\": {\"memory\": {\"max_memory\": 1073741824, \"default_ttl\": \"600\", \"max_items\": null}}}}}";
    let merged = CLEAN.replace("max_memory: 1gb", "<<: [*big, {max_memory: 1}]");
    for text in [
        CLEAN.replace('\n', "\r\n"),
        CLEAN.replace('\n', "\r"),
        format!("\u{feff}{CLEAN}"),
        format!("\u{feff}{}", json.replace('\n', "\r\n")),
        format!("# größe\n{json}"),
        format!("---\n{CLEAN}...\n---\n"),
        CLEAN.replace('\n', " # a comment\n\t# another\n\t\n"),
        CLEAN.replace(": ", ":\t").replace('\n', "\t\n"),
        CLEAN.replace('"', "").trim_end().to_owned(),
        format!("x-big: &big {{max_memory: 1 GiB, default_ttl: 1s}}\n{merged}"),
    ] {
        assert_eq!(
            Document::parse(&text).map(|found| found.desired),
            Ok(Document::parse(CLEAN).unwrap().desired),
            "{text}"
        );
    }
}

#[test]
fn a_document_that_cannot_be_read_gets_its_line_and_cause() {
    let nested = "a: ".to_owned() + &"{a: ".repeat(100);
    for (text, line, cause) in [
        (&*CLEAN.replace("  replication", "\treplication"), 2, "indented with a tab"),
        (&CLEAN.replace("  replication", "\u{a0}\u{a0}replication"), 2, "non-breaking space"),
        (&CLEAN.replace("namespaces", "\0namespaces"), 3, "NUL"),
        ("{\n  \"cluster\": {} // none\n}", 2, "comments must begin with #"),
        ("{\n  \"cluster\": {\n", 2, "not valid YAML or JSON"),
        ("# nothing\n", 1, "empty"),
        ("- cluster\n", 1, "must be a mapping"),
        ("cluster: {}\n---\nnamespaces: {}\n", 3, "second document"),
        ("cluster:\n  min_in_sync: 1\n  min_in_sync: 2\n", 3, "twice; it is also on line 2"),
        ("cluster: &a {b: *a}", 1, "refers to itself"),
        ("version: 2", 1, "only version 1"),
        (&nested, 1, "too deeply"),
    ] {
        let found = mistakes(text);
        assert!(
            found.len() == 1 && found[0].starts_with(&format!("line {line}: ")) && found[0].contains(cause),
            "{found:?}"
        );
    }
}

#[test]
fn all_mistakes_are_listed_with_advice() {
    let text = "clutser: {}\nnamespaces:\n  a b: {}\n  shop:\n    strategy: lru\n    quota:\n      maxItems: 5\n      max_memory:\n    \
        backends:\n      floppy: {}\n      memory:\n        ttl: 5\n        strategy: lur\n        cleanup_interval: 2d\n        max_items: -1\n";
    let expected = [
        "line 1: there is no \"clutser\" here; did you mean cluster?",
        "line 3: \"a b\" is not valid",
        "line 5: there is no \"strategy\" here; it belongs under namespaces.NAME.backends.BACKEND",
        "line 7: there is no \"maxItems\" here; did you mean max_items?",
        "line 8: max_memory has no value",
        "line 10: there is no \"floppy\" here; the choices are memory, redis,",
        "line 12: there is no \"ttl\" here; did you mean default_ttl?",
        "line 13: strategy cannot be \"lur\"; give one of lru,",
        "line 14: cleanup_interval cannot be \"2d\"; give a value from 1s to 1d",
        "line 15: max_items cannot be \"-1\"; give a whole number",
    ];
    let found = mistakes(text);
    assert!(
        found.len() == expected.len() && found.iter().zip(expected).all(|(one, start)| one.starts_with(start)),
        "{found:#?}"
    );
}

#[test]
fn aliases_cannot_make_a_document_huge_or_deep() {
    let chain = |count: usize, link: &dyn Fn(usize) -> String| {
        (1..count).fold("x-0: &a0 {k: 1}\n".to_owned(), |text, n| format!("{text}x-{n}: &a{n} {}\n", link(n - 1)))
    };
    let doubling = chain(200, &|n| format!("{{a: [[[[[*a{n}]]]]], b: *a{n}}}"));
    assert_eq!(mistakes(&format!("{doubling}namespaces: *a199")).len(), 3);
    assert!(mistakes(&chain(5_000, &|n| format!("[*a{n}]")))[0].contains("too many anchors"));
    let keys: Vec<_> = (0..1_000).map(|n| format!("k{n}: 1")).collect();
    let merging = format!("x-0: &a {{{}}}\nx-1: {{<<: [{}]}}", keys.join(", "), "*a, ".repeat(1_000));
    assert!(mistakes(&merging)[0].contains("merges more than"));
}

#[test]
fn null_for_a_section_is_warned_of_and_a_forgotten_unit_is_a_mistake() {
    let text = "cluster: null\nnamespaces:\n  new:\n  a: ~\n  b:\n    quota: null\n    backends:\n      file: null\n      \
        memory: {max_memory: 256B, max_items: 256, strategy: null}\n  c:\n    quota: {max_memory: 48kb, max_value_size: 4096}\n";
    let warnings = |prune| Document::parse_with_warnings(text, prune).unwrap().1;
    assert_eq!(warnings(false).iter().map(|warning| warning.line).collect::<Vec<_>>(), [1, 4, 6, 8]);
    assert!(warnings(false)[2].message.starts_with("`quota: null` unsets nothing"));
    assert_eq!(warnings(true), [], "pruning does unset");
    let mistakes = Document::parse(&format!("version: 1\n{}", text.replace("256B", "256"))).unwrap_err();
    assert!(mistakes.len() == 1 && mistakes[0].message.contains("write 256MiB"), "{mistakes:?}");
}
