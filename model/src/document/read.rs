//! Validates the tree of a document, and collects its settings.

use super::{
    Document, Mistake, VERSION,
    tree::{Entry, Node},
};
use crate::{
    cluster::{Field, Owner, Rejection, Section, Setting},
    config::Backend,
    key::{DEFAULT_NAMESPACE, NAMESPACES_MAX, is_namespace},
};

/// The number of mistakes after which the rest of a document is not checked.
const MISTAKES_MAX: usize = 50;
/// The most warnings about one document.
const WARNINGS_MAX: usize = 10;
/// The similarity, from 0 to 1, above which an unknown name is taken for a misspelling of a known one.
const SIMILARITY_MIN: f64 = 0.6;

#[derive(Default)]
struct Reader {
    document: Document,
    mistakes: Vec<Mistake>,
    warnings: Vec<Mistake>,
    prune: bool,
    /// Whether the document was exported before release 0.7.0, which wrote small sizes without a unit.
    is_old_export: bool,
}

pub(super) fn document(root: &Node, prune: bool) -> Result<(Document, Vec<Mistake>), Vec<Mistake>> {
    let Node::Map(entries) = root else {
        return Err(vec![Mistake::new(1, "the document must be a mapping with the keys cluster and namespaces")]);
    };
    let mut reader = Reader { prune, is_old_export: is_old_export(root), ..Reader::default() };
    for entry in entries {
        match (&*entry.key, &*entry.value) {
            ("version", Node::Text(version)) if *version == VERSION.to_string() => {}
            ("version", _) => {
                reader.report(entry, || format!("this release reads only version {VERSION} of the document"))
            }
            ("cluster", _) => reader.section(entry, &Owner::Cluster, Section::Cluster),
            ("namespaces", _) => reader.namespaces(entry),
            // Editors use `$schema`, and keys that begin with `x-` hold anchors, as in Compose files.
            (key, _) if key == "$schema" || key.starts_with("x-") => {}
            _ => reader.unknown(entry, &["version", "cluster", "namespaces"]),
        }
    }
    let Reader { document, mut mistakes, warnings, .. } = reader;
    mistakes.sort_by_key(|mistake| mistake.line);
    mistakes.dedup();
    if mistakes.is_empty() { Ok((document, warnings)) } else { Err(mistakes) }
}

/// Returns whether a document has the shape of an export before release 0.7.0: a version, every field of the backend
/// `memory` in the namespace `default`, and none for all its backends.
fn is_old_export(root: &Node) -> bool {
    fn child<'n>(node: &'n Node, key: &str) -> Option<&'n Node> {
        let Node::Map(entries) = node else { return None };
        entries.iter().find(|entry| *entry.key == *key).map(|entry| &*entry.value)
    }
    let has = |path: &[&str]| path.iter().copied().try_fold(root, child).is_some();
    has(&["version"])
        && Section::Cache.fields().all(|field| {
            has(&["namespaces", DEFAULT_NAMESPACE, "backends", "memory", field.name()])
                && !has(&["namespaces", DEFAULT_NAMESPACE, field.name()])
        })
}

impl Reader {
    fn report(&mut self, entry: &Entry, message: impl FnOnce() -> String) {
        if self.mistakes.len() < MISTAKES_MAX {
            self.mistakes.push(Mistake::new(entry.line, message()));
        }
    }

    fn warn(&mut self, entry: &Entry, message: String) {
        let warning = Mistake::new(entry.line, message);
        if self.warnings.len() < WARNINGS_MAX && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Returns the entries of a mapping. A key without a value counts as an empty mapping. So does null, because tools such as
    /// Helm write an empty section that way, and unsetting its limits would evict items.
    fn children<'e>(&mut self, entry: &'e Entry) -> &'e [Entry] {
        match &*entry.value {
            _ if self.mistakes.len() >= MISTAKES_MAX => &[],
            Node::Map(entries) => entries,
            Node::Null if !self.prune => {
                let key = &entry.key;
                self.warn(entry, format!("`{key}: null` unsets nothing; give null for each field to unset, or `{key}: {{}}` to keep them all"));
                &[]
            }
            Node::Empty | Node::Null => &[],
            Node::Text(_) | Node::List(_) => {
                self.report(entry, || {
                    format!("{} must be a mapping, with one `name: value` on each line below it", entry.key)
                });
                &[]
            }
        }
    }

    fn namespaces(&mut self, all: &Entry) {
        let namespaces = self.children(all);
        if let Some(excess) = namespaces.get(NAMESPACES_MAX) {
            return self.report(excess, || format!("a cluster can have at most {NAMESPACES_MAX} namespaces"));
        }
        for namespace in namespaces {
            let name = namespace.key.to_string();
            if !is_namespace(&name) {
                self.report(namespace, || format!("{name:?} is not valid: {}", Rejection::BadNamespaceName));
                continue;
            }
            let owner = Owner::Namespace(name.clone());
            for entry in self.children(namespace) {
                match &*entry.key {
                    "quota" => self.section(entry, &owner, Section::Quota),
                    "backends" => self.backends(entry, &name),
                    _ => self.field(entry, &owner, Section::Namespace),
                }
            }
            self.document.namespaces.insert(name, namespace.line);
        }
    }

    fn backends(&mut self, all: &Entry, namespace: &str) {
        for entry in self.children(all) {
            match entry.key.parse() {
                Ok(backend) => self.section(entry, &Owner::Space(namespace.to_owned(), backend), Section::Cache),
                Err(_) => self.unknown(entry, &Backend::ALL.iter().map(|backend| backend.as_str()).collect::<Vec<_>>()),
            }
        }
    }

    fn section(&mut self, all: &Entry, owner: &Owner, section: Section) {
        self.children(all).iter().for_each(|entry| self.field(entry, owner, section));
    }

    fn field(&mut self, entry: &Entry, owner: &Owner, section: Section) {
        let fields = || section.fields().chain(Field::covering().filter(|_| section == Section::Namespace));
        let Some(field) = fields().find(|field| field.name() == &*entry.key) else {
            let nested = ["quota", "backends"].into_iter().filter(|_| section == Section::Namespace);
            return self.unknown(entry, &fields().map(Field::name).chain(nested).collect::<Vec<_>>());
        };
        let name = field.name();
        let value = match &*entry.value {
            Node::Null => Ok(None),
            // An export gave a unit to every multiple of 1 KiB, so such a number was typed.
            Node::Text(text)
                if self.is_old_export
                    && field.is_size()
                    && text.parse().is_ok_and(|size: u64| !size.is_multiple_of(1_024)) =>
            {
                if let Some(warning) = field.missing_unit(text) {
                    self.warn(entry, warning);
                }
                field.read(&format!("{text}B")).map(Some)
            }
            Node::Text(text) => field.read(text).map(Some),
            Node::Empty => Err(format!("{name} has no value; give one, or null to unset it")),
            Node::List(_) | Node::Map(_) => Err(format!("{name} takes a single value")),
        };
        match value {
            Ok(value) => {
                let setting = Setting { owner: owner.clone(), field };
                self.document.lines.insert(setting.clone(), entry.line);
                self.document.desired.insert(setting, value);
            }
            Err(message) => self.report(entry, || message),
        }
    }

    fn unknown(&mut self, entry: &Entry, known: &[&str]) {
        self.report(entry, || format!("there is no {:?} here; {}", entry.key, advice(&entry.key, known)));
    }
}

/// Returns where a misplaced field belongs, or the known name that `key` resembles, or else all known names.
fn advice(key: &str, known: &[&str]) -> String {
    let place = |field: &Field| match field.section() {
        Section::Cluster => "cluster",
        Section::Namespace => "namespaces.NAME",
        Section::Quota => "namespaces.NAME.quota",
        Section::Cache if field.covers_backends() => "namespaces.NAME",
        Section::Cache => "namespaces.NAME.backends.BACKEND",
    };
    let places: Vec<_> = Field::ALL.iter().rev().filter(|field| field.name() == key).map(place).collect();
    if !places.is_empty() {
        return format!("it belongs under {}", places.join(" or "));
    }
    let key = key.to_ascii_lowercase();
    let similarity = |name: &str| match key.len() >= 3 && (name.contains(&key) || key.contains(name)) {
        true => strsim::normalized_damerau_levenshtein(&key, name).max(SIMILARITY_MIN),
        false => strsim::normalized_damerau_levenshtein(&key, name),
    };
    let closest = known.iter().map(|name| (similarity(name), name)).max_by(|one, other| one.0.total_cmp(&other.0));
    match closest.filter(|(similarity, _)| *similarity >= SIMILARITY_MIN) {
        Some((_, name)) => format!("did you mean {name}?"),
        None => format!("the choices are {}", known.join(", ")),
    }
}
