//! Builds a tree with line numbers from the events of the YAML parser, which also reads JSON.
//!
//! Scalars stay text, so that a namespace named `007` or `no` keeps its name. Aliases share their target instead of
//! copying it, and merges are counted, so a small document cannot expand to a huge one.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use saphyr_parser::{Event, Parser, ScalarStyle, Span};

use super::{DOCUMENT_BYTES_MAX, Mistake};

const DEPTH_MAX: usize = 8;
const ANCHORS_MAX: usize = 200;
/// The maximum number of entries that merge keys (`<<`) may copy in one document.
const MERGED_MAX: usize = 200_000;
/// The maximum length of a key or value, in bytes.
const SCALAR_BYTES_MAX: usize = 1_024;

pub(super) enum Node {
    /// A key without a value.
    Empty,
    /// An explicit `null` or `~`.
    Null,
    Text(String),
    List(Vec<Rc<Node>>),
    Map(Vec<Entry>),
}

#[derive(Clone)]
pub(super) struct Entry {
    pub(super) key: Rc<str>,
    pub(super) line: usize,
    pub(super) value: Rc<Node>,
}

struct Builder<'a, I> {
    text: &'a str,
    events: I,
    anchors: BTreeMap<usize, Rc<Node>>,
    merged: usize,
}

/// Parses the one document in `text`.
pub(super) fn parse(text: &str) -> Result<Rc<Node>, Mistake> {
    let text = normalized(text)?;
    let events = Parser::new_from_str(&text)
        .map(|event| event.map_err(|error| Mistake::new(error.marker().line(), error.info())));
    let mut builder = Builder { text: &text, events, anchors: BTreeMap::new(), merged: 0 };
    let mut root = None;
    loop {
        match builder.next()? {
            (Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd, _) => {}
            (Event::StreamEnd, _) => return root.ok_or_else(|| Mistake::new(1, "the document is empty")),
            (event, span) => match builder.node(event, span, 0)? {
                node if matches!(*node, Node::Empty) => {}
                _ if root.is_some() => {
                    return Err(Mistake::new(
                        span.start.line(),
                        "a second document begins here; a file may hold only one",
                    ));
                }
                node => root = Some(node),
            },
        }
    }
}

/// Removes a byte order mark and turns tabs into spaces. Rejects the characters that the parser would misread, or whose
/// cause it would not name.
fn normalized(text: &str) -> Result<String, Mistake> {
    if text.len() > DOCUMENT_BYTES_MAX {
        return Err(Mistake::new(
            1,
            format!("the document has {} bytes; at most {DOCUMENT_BYTES_MAX} are allowed", text.len()),
        ));
    }
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
    let is_content = |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with('#');
    let is_json = text.lines().find(is_content).is_some_and(|line| line.trim_start().starts_with('{'));
    for (line, number) in text.lines().zip(1..) {
        let indentation = &line[..line.len() - line.trim_start().len()];
        let has_comment =
            |mark: &str| line.trim_start().starts_with(mark) || (is_json && line.contains(&format!(" {mark}")));
        let cause = match () {
            // The parser would take a NUL for the end of the document.
            () if line.contains('\0') => "it contains a NUL character; save the file as UTF-8",
            () if !is_content(&line) => continue,
            () if !is_json && indentation.contains('\t') => {
                "it is indented with a tab, which YAML does not allow; use spaces"
            }
            () if !indentation.is_ascii() => {
                "it is indented with a non-breaking space or a similar character; use plain spaces"
            }
            () if has_comment("//") || has_comment("/*") => "comments must begin with #, also in JSON",
            () => continue,
        };
        return Err(Mistake::new(number, cause));
    }
    Ok(text.replace('\t', " "))
}

impl<'a, I: Iterator<Item = Result<(Event<'a>, Span), Mistake>>> Builder<'a, I> {
    fn next(&mut self) -> Result<(Event<'a>, Span), Mistake> {
        let event = self.events.next().unwrap_or_else(|| Err(Mistake::new(usize::MAX, "the document ends too early")));
        event.map_err(|Mistake { line, message }| {
            Mistake::new(
                line.min(self.text.lines().count()).max(1),
                format!("this is not valid YAML or JSON: {message}"),
            )
        })
    }

    /// Builds the node that begins with `event`.
    fn node(&mut self, event: Event<'a>, span: Span, depth: usize) -> Result<Rc<Node>, Mistake> {
        let mistake = |message| Mistake::new(span.start.line(), message);
        let (node, anchor) = match event {
            _ if depth > DEPTH_MAX => return Err(mistake("the document is nested too deeply")),
            Event::Alias(anchor) => {
                return self.anchors.get(&anchor).cloned().ok_or_else(|| mistake("an alias refers to itself"));
            }
            Event::Scalar(text, ..) if text.len() > SCALAR_BYTES_MAX => return Err(mistake("the value is too long")),
            Event::Scalar(text, style, anchor, _) => match (&*text, style) {
                ("", ScalarStyle::Plain) => (Node::Empty, anchor),
                ("~" | "null" | "Null" | "NULL", ScalarStyle::Plain) => (Node::Null, anchor),
                _ => (Node::Text(text.into_owned()), anchor),
            },
            Event::SequenceStart(anchor, _) => (Node::List(self.list(depth)?), anchor),
            Event::MappingStart(anchor, _) => (Node::Map(self.entries(depth)?), anchor),
            _ => return Err(mistake("a value is missing")),
        };
        let node = Rc::new(node);
        // Aliases could otherwise build a chain that overflows the stack when it is dropped.
        if anchor > ANCHORS_MAX {
            return Err(mistake("the document has too many anchors"));
        }
        // The parser uses 0 for a node without an anchor.
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn list(&mut self, depth: usize) -> Result<Vec<Rc<Node>>, Mistake> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd, _) => return Ok(items),
                (event, span) => items.push(self.node(event, span, depth + 1)?),
            }
        }
    }

    fn entries(&mut self, depth: usize) -> Result<Vec<Entry>, Mistake> {
        let (mut entries, mut merged, mut lines) = (Vec::new(), Vec::new(), BTreeMap::new());
        loop {
            let (key, line): (Rc<str>, _) = match self.next()? {
                (Event::MappingEnd, _) => break,
                (Event::Scalar(key, ..), span) if key.len() <= SCALAR_BYTES_MAX => (key.into(), span.start.line()),
                (_, span) => return Err(Mistake::new(span.start.line(), "a key must be a name")),
            };
            if let Some(first) = lines.insert(key.clone(), line) {
                return Err(Mistake::new(line, format!("{key:?} is given twice; it is also on line {first}")));
            }
            let (event, span) = self.next()?;
            let value = self.node(event, span, depth + 1)?;
            if &*key == "<<" {
                merged = self.merged_entries(&value, line)?;
            } else {
                entries.push(Entry { key, line, value });
            }
        }
        let mut keys: BTreeSet<_> = lines.into_keys().collect();
        entries.extend(merged.into_iter().filter(|entry| keys.insert(entry.key.clone())));
        Ok(entries)
    }

    /// Returns the entries of the mappings that a merge key names.
    fn merged_entries(&mut self, value: &Rc<Node>, line: usize) -> Result<Vec<Entry>, Mistake> {
        let sources = if let Node::List(items) = &**value { &items[..] } else { std::slice::from_ref(value) };
        let mut merged = Vec::new();
        for source in sources {
            let Node::Map(entries) = &**source else { return Err(Mistake::new(line, "<< must refer to a mapping")) };
            self.merged += 1 + entries.len();
            if self.merged > MERGED_MAX {
                return Err(Mistake::new(line, format!("<< merges more than {MERGED_MAX} entries in this document")));
            }
            merged.extend_from_slice(entries);
        }
        Ok(merged)
    }
}
