//! Matches any pattern with a bit-parallel automaton (Shift-And with self-loops; Navarro and Raffinot, "Flexible
//! Pattern Matching in Strings", 4.2).
//!
//! State `i` means that the first `i` non-star tokens have matched, and a star is a self-loop on a state. The active
//! states form a bit set, so each character costs a few bit operations per 64 states, whatever the pattern.

use super::{PATTERN_BYTES_MAX, parse::Token};

/// The number of 64-bit words in the state set of the longest pattern.
const WORDS_MAX: usize = PATTERN_BYTES_MAX / 64 + 1;

/// A pattern compiled to a Shift-And automaton.
#[derive(Clone, Debug)]
pub(super) struct Automaton {
    /// The number of 64-bit words in one bit set.
    words: usize,
    /// The accepting state, in which all tokens have matched.
    end: usize,
    /// The bit set of the states that are followed by a `*` in the pattern, and so stay active on any character.
    loops: Vec<u64>,
    /// The first code point of each equivalence class, ascending from 0. An equivalence class is a run of characters
    /// that no token of the pattern distinguishes.
    starts: Vec<u32>,
    /// For each equivalence class of characters, the bit set of the tokens that match those characters.
    masks: Vec<u64>,
    /// The equivalence class of each ASCII character, as an index into `starts`.
    ascii: [u16; 128],
}

impl Automaton {
    pub(super) fn new(tokens: &[Token]) -> Self {
        let end = tokens.iter().filter(|token| **token != Token::Star).count();
        let words = end / 64 + 1;
        let mut loops = vec![0; words];
        let mut masks = Masks::new(tokens, words);
        let mut state = 0;
        for token in tokens {
            if *token == Token::Star {
                loops[state / 64] |= 1 << (state % 64);
            } else {
                masks.add(token, state);
                state += 1;
            }
        }
        let ascii = std::array::from_fn(|c| masks.class_of(c as u32) as u16);
        Self { words, end, loops, starts: masks.starts, masks: masks.bits, ascii }
    }

    /// Returns whether `key` matches. For each character, it calls `on_step` once per 64-bit word of the state set.
    pub(super) fn matches(&self, key: &str, mut on_step: impl FnMut()) -> bool {
        let mut states = [0_u64; WORDS_MAX];
        let states = &mut states[..self.words];
        states[0] = 1;
        for c in key.chars() {
            let mask = self.mask(c);
            let (mut carry, mut any) = (0, 0);
            for ((state, mask), loops) in states.iter_mut().zip(mask).zip(&self.loops) {
                on_step();
                let advanced = *state & mask;
                *state = (advanced << 1) | carry | (*state & loops);
                carry = advanced >> 63;
                any |= *state;
            }
            if any == 0 {
                return false;
            }
        }
        states[self.end / 64] & (1 << (self.end % 64)) != 0
    }

    fn mask(&self, c: char) -> &[u64] {
        let class = match self.ascii.get(c as usize) {
            Some(class) => usize::from(*class),
            None => class_of(&self.starts, u32::from(c)),
        };
        &self.masks[class * self.words..][..self.words]
    }
}

/// The builder of an automaton's `starts` and `masks`.
struct Masks {
    words: usize,
    starts: Vec<u32>,
    bits: Vec<u64>,
}

impl Masks {
    fn new(tokens: &[Token], words: usize) -> Self {
        let mut starts = vec![0];
        for start in tokens.iter().flat_map(ranges).flat_map(|(first, last)| [first, last + 1]) {
            if let Err(at) = starts.binary_search(&start) {
                starts.insert(at, start);
            }
        }
        let bits = vec![0; starts.len() * words];
        Self { words, starts, bits }
    }

    /// Sets bit `state` in the mask of every equivalence class whose characters `token` matches.
    fn add(&mut self, token: &Token, state: usize) {
        let negated = match token {
            Token::Any => true,
            Token::Class(class) => class.negated,
            Token::Star | Token::One(_) => false,
        };
        if negated {
            self.put(0..self.starts.len(), state, true);
        }
        for (first, last) in ranges(token) {
            self.put(self.class_of(first)..self.class_of(last) + 1, state, !negated);
        }
    }

    fn put(&mut self, classes: std::ops::Range<usize>, state: usize, value: bool) {
        for class in classes {
            let word = &mut self.bits[class * self.words + state / 64];
            let bit = 1 << (state % 64);
            *word = if value { *word | bit } else { *word & !bit };
        }
    }

    fn class_of(&self, code: u32) -> usize {
        class_of(&self.starts, code)
    }
}

/// Returns the index of the equivalence class that contains a code point. `starts` begins with 0, so the subtraction
/// cannot underflow.
fn class_of(starts: &[u32], code: u32) -> usize {
    starts.partition_point(|start| *start <= code) - 1
}

/// Returns the inclusive ranges of code points that a token lists.
fn ranges(token: &Token) -> Vec<(u32, u32)> {
    match token {
        Token::Star | Token::Any => Vec::new(),
        Token::One(c) => vec![(u32::from(*c), u32::from(*c))],
        Token::Class(class) => class.ranges.clone(),
    }
}
