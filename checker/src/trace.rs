//! Formats a counterexample as a list of sentences.

use std::fmt;

use crate::{ids::Key, state::State, step::Step};

/// The steps from the start to a violation.
#[derive(Clone, Debug)]
pub struct Trace {
    start: String,
    lines: Vec<String>,
}

impl Trace {
    /// Creates an empty trace that starts in `state`.
    pub fn starting_at(state: &State) -> Self {
        Self { start: state.log.last().to_string(), lines: Vec::new() }
    }

    /// Appends a step. Also lists its changes to the range's record, and to the newest acknowledged or read state of
    /// each key.
    pub fn push(&mut self, step: Step, before: &State, after: &State) {
        let mut line = step.to_string();
        let (old, new) = (before.log.last(), after.log.last());
        if old != new {
            line += &format!("\n        range: {new}");
        }
        for (number, (old, new)) in (0..).zip(before.ghost.floors.iter().zip(&after.ghost.floors)) {
            if old != new {
                line += &format!("\n        acknowledged or read of key{}: {new}", Key(number));
            }
        }
        self.lines.push(line);
    }

    /// Appends the step that causes the violation.
    pub fn end_with(&mut self, step: Step) {
        self.lines.push(step.to_string());
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "     start: {}", self.start)?;
        for (number, line) in (1..).zip(&self.lines) {
            writeln!(out, "    {number:2}. {line}")?;
        }
        Ok(())
    }
}
