//! The states that one key may be in, given all responses so far.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::operation::{Change, EXPIRY_SLACK, Item, Operation, Strategy};

/// How long a write that was acknowledged from memory may be missing from the disks. The manual says one second, counted
/// from when a disk begins to hang; the other second is for the disks of a busy machine.
const UNWRITTEN_MAX: Duration = Duration::from_secs(2);

/// The checker of one key, which starts without an item.
#[derive(Debug)]
pub struct History {
    rules: Rules,
    states: States,
}

/// The settings that decide what a key may lose.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rules {
    /// Whether the backend is `memory`, where an item with a [plain](Strategy::Plain) strategy has no row.
    pub is_in_memory: bool,
    /// Whether the namespace is so small that it evicts the items without a row.
    pub evicts: bool,
    /// Whether the namespace has `write_behind_ack=memory`.
    pub acknowledges_from_memory: bool,
}

/// A way in which all replicas of a key lose their memory.
#[derive(Clone, Copy, Debug)]
pub enum Outage {
    /// They stop cleanly without saving their ranges.
    Stop,
    /// They are killed at this time.
    Crash(Duration),
    /// Their range is reset, which voids the rows on their own disks.
    Reset,
}

type State = Option<Item>;
type States = BTreeMap<State, Alternatives>;

/// The changes that a state can undergo without another request.
#[derive(Clone, Debug, Default)]
struct Alternatives {
    /// The results of the writes with an unknown outcome that have not taken effect yet.
    late: BTreeSet<State>,
    /// Earlier states that a crash can bring back, each with the time until which it can.
    earlier: BTreeSet<(State, Duration)>,
}

impl History {
    /// Creates the history of a missing key.
    pub fn new(rules: Rules) -> Self {
        Self { rules, states: [(None, Alternatives::default())].into() }
    }

    /// Adds the next operation.
    ///
    /// # Errors
    /// The states that were possible, if none of them explains the response. The history is then unchanged.
    pub fn record(&mut self, operation: &Operation) -> Result<(), Vec<Option<Item>>> {
        let (possible, mut next) = (self.possible(), States::new());
        for (state, alternatives) in &possible {
            for seen in views(state, operation).filter(|seen| operation.agrees(&operation.before, *seen)) {
                let mut alternatives = alternatives.clone();
                let results = operation.results(seen);
                if operation.is_in_doubt {
                    alternatives.late.extend(results.into_iter().flatten());
                    add(&mut next, state.clone(), alternatives);
                } else if let Some(results) = results {
                    for new in results.into_iter().filter(|new| operation.agrees(&operation.after, new.as_ref())) {
                        let alternatives = self.after_write(alternatives.clone(), state, &new, operation);
                        add(&mut next, new, alternatives);
                    }
                } else if operation.agrees(&operation.after, seen) {
                    if let Change::Invalidate(tag) = &operation.change {
                        alternatives.invalidate(tag);
                    }
                    add(&mut next, state.clone(), alternatives);
                }
            }
        }
        if next.is_empty() {
            return Err(possible.into_keys().collect());
        }
        self.states = next;
        Ok(())
    }

    /// Adds an outage. All operations that began before it must have been recorded.
    pub fn suffer(&mut self, outage: Outage) {
        for (state, Alternatives { late, earlier }) in std::mem::take(&mut self.states).into_iter().flat_map(with_late)
        {
            let is_restorable = |until| matches!(outage, Outage::Crash(time) if time <= until);
            let earlier = earlier.into_iter().filter(|(_, until)| is_restorable(*until)).map(|(state, _)| state);
            let alternatives = Alternatives { late, earlier: BTreeSet::new() };
            for state in earlier.chain([state]) {
                if self.has_no_row(&state) || matches!(outage, Outage::Reset) {
                    add(&mut self.states, None, alternatives.clone());
                }
                add(&mut self.states, state, alternatives.clone());
            }
        }
    }

    /// Returns the items that the key may hold, including expired ones.
    pub fn items(&self) -> Vec<Item> {
        self.possible().into_keys().flatten().collect()
    }

    /// Returns the states in which the next request may find the key.
    fn possible(&self) -> States {
        let mut possible = States::new();
        for (state, alternatives) in self.states.clone().into_iter().flat_map(with_late) {
            if self.rules.evicts && self.has_no_row(&state) {
                add(&mut possible, None, alternatives.clone());
            }
            add(&mut possible, state, alternatives);
        }
        possible
    }

    fn after_write(&self, mut alternatives: Alternatives, old: &State, new: &State, write: &Operation) -> Alternatives {
        let mut earlier = std::mem::take(&mut alternatives.earlier);
        if self.rules.acknowledges_from_memory && new.as_ref().is_some_and(|new| new.strategy == Strategy::Behind) {
            // This write would have waited for the disks if an old one had still been missing from them.
            earlier.retain(|(_, until)| *until >= write.begin);
            earlier.insert((old.clone(), Duration::MAX));
            alternatives.earlier =
                earlier.into_iter().map(|(old, until)| (old, until.min(write.end + UNWRITTEN_MAX))).collect();
        }
        alternatives
    }

    fn has_no_row(&self, state: &State) -> bool {
        self.rules.is_in_memory && state.as_ref().is_some_and(|item| item.strategy == Strategy::Plain)
    }
}

impl Alternatives {
    fn invalidate(&mut self, tag: &str) {
        let spared = |state: State| state.filter(|item| item.tag.as_deref() != Some(tag));
        self.earlier = std::mem::take(&mut self.earlier).into_iter().map(|(old, until)| (spared(old), until)).collect();
    }
}

/// Returns a state, and those to which its writes with an unknown outcome lead.
fn with_late((state, alternatives): (State, Alternatives)) -> Vec<(State, Alternatives)> {
    let apply = |new: &State| {
        let mut alternatives = alternatives.clone();
        alternatives.late.remove(new);
        // A write that was never acknowledged can be visible without being on the disks.
        alternatives.earlier.insert((state.clone(), Duration::MAX));
        (new.clone(), alternatives)
    };
    alternatives.late.iter().map(apply).chain([(state.clone(), alternatives.clone())]).collect()
}

/// Returns how an operation may see a state: close to its deadline, an item may or may not have expired.
fn views<'a>(state: &'a State, operation: &Operation) -> impl Iterator<Item = Option<&'a Item>> {
    let deadline = state.as_ref().and_then(|item| item.deadline);
    let may_live = deadline.is_none_or(|(_, latest)| operation.begin <= latest + EXPIRY_SLACK);
    let may_have_expired = deadline.is_some_and(|(earliest, _)| earliest <= operation.end + EXPIRY_SLACK);
    may_live.then_some(state.as_ref()).into_iter().chain(may_have_expired.then_some(None))
}

/// Adds a state. Merging the alternatives of equal states keeps their number from growing exponentially.
fn add(states: &mut States, state: State, alternatives: Alternatives) {
    let merged = states.entry(state).or_default();
    merged.late.extend(alternatives.late);
    merged.earlier.extend(alternatives.earlier);
}
