//! The histories of a tenant's keys, and the transcripts that explain a violation.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use ringhold_harness::oracle::items::{Change, Fact, History, Item, Operation, Outage, Rules};

/// A line of a transcript, with its time since the start of the run.
pub type Line = (Duration, String);

/// A fact that a response states about one key.
#[derive(Clone)]
pub enum Outcome {
    /// The change was applied to a key of which these facts were true.
    Applied(Vec<Fact>),
    /// The change was applied, with this result.
    Yielded(Fact),
    /// The condition did not hold, because of these facts.
    Declined(Vec<Fact>),
    OverQuota,
    NotApplied,
    Unknown,
    /// A response that no fault excuses.
    Unexpected,
}

impl Outcome {
    pub const DONE: Self = Self::Applied(Vec::new());

    /// Returns the outcome of a write on the condition that the key does or does not exist.
    pub fn conditional(must_exist: bool, is_applied: bool) -> Self {
        let facts = vec![Fact::Exists(must_exist == is_applied)];
        if is_applied { Self::Applied(facts) } else { Self::Declined(facts) }
    }
}

/// A request that has got its response.
pub struct Sent {
    pub begin: Duration,
    pub text: String,
}

pub struct Book {
    start: Instant,
    pub pages: BTreeMap<&'static str, Page>,
    pub has_quota: bool,
    pub operations: usize,
    /// The number of operations that failed because something was unavailable.
    pub failures: usize,
}

/// The record of one key. It ends with the first violation.
pub struct Page {
    history: History,
    pub transcript: Vec<Line>,
    pub violation: Option<Line>,
}

impl Book {
    pub fn new(start: Instant, keys: &[&'static str], rules: Rules) -> Self {
        let page = || Page { history: History::new(rules), transcript: Vec::new(), violation: None };
        let pages = keys.iter().map(|key| (*key, page())).collect();
        Self { start, pages, has_quota: false, operations: 0, failures: 0 }
    }

    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Checks what a response says about `key`. Returns whether the change is known to be applied.
    pub fn record(&mut self, key: &str, sent: &Sent, reply: &str, change: Change, outcome: Outcome) -> bool {
        let is_applied = matches!(outcome, Outcome::Applied(_) | Outcome::Yielded(_));
        let is_in_doubt = matches!(outcome, Outcome::Unknown);
        self.operations += 1;
        self.failures += usize::from(matches!(outcome, Outcome::NotApplied | Outcome::Unknown));
        let (end, page) = (self.now(), self.pages.get_mut(key).unwrap());
        if page.violation.is_some() {
            return is_applied;
        }
        let line = format!("{} -> {}", shorten(&sent.text), shorten(reply));
        let change = if is_applied || is_in_doubt { change } else { Change::Nothing };
        let mut operation = Operation { begin: sent.begin, end, before: vec![], change, after: vec![], is_in_doubt };
        match outcome {
            Outcome::Applied(facts) | Outcome::Declined(facts) => operation.before = facts,
            Outcome::Yielded(fact) => operation.after.push(fact),
            Outcome::NotApplied | Outcome::Unknown => {}
            Outcome::OverQuota if self.has_quota => {}
            Outcome::OverQuota | Outcome::Unexpected => page.violation = Some((end, format!("unexpected: {line}"))),
        }
        if let Err(states) = page.history.record(&operation) {
            page.violation = Some((end, format!("expected one of {states:?}, but {line}")));
        }
        page.transcript.push((sent.begin, line));
        is_applied
    }

    /// Adds a line to the transcripts of all keys.
    pub fn note(&mut self, text: &str) {
        let now = self.now();
        self.pages.values_mut().for_each(|page| page.transcript.push((now, text.into())));
    }

    pub fn suffer(&mut self, keys: &[&str], outage: Outage) {
        keys.iter().for_each(|key| self.pages.get_mut(*key).unwrap().history.suffer(outage));
    }

    /// Returns the items that `key` may hold, or `None` if a violation has made that unknown.
    pub fn items(&self, key: &str) -> Option<Vec<Item>> {
        let page = &self.pages[key];
        page.violation.is_none().then(|| page.history.items())
    }
}

/// Cuts the long words of a text, which are the padding of values.
fn shorten(text: &str) -> String {
    let mut length = 0;
    let is_kept = |letter: &char| {
        length = if letter.is_alphanumeric() { length + 1 } else { 0 };
        length <= 16
    };
    text.chars().filter(is_kept).collect()
}
