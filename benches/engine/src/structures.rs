//! Measures the cost of changing and reading one member in structures of different sizes. The size should make little
//! difference.

use std::hint::black_box;

use ringhold_model::{
    FeatureLevel,
    members::{Member, Score},
    value::Kind,
    wire::{Action, Edit, Pick, Span},
};
use ringhold_node::engine::{Now, Outcome};

use crate::{
    ringhold::{ME, Ringhold, state},
    work::thread_cpu_ns,
};

const LENGTHS: [u32; 4] = [100, 1_000, 10_000, 100_000];
/// The number of operations per measurement.
const OPS: u32 = 200_000;
const RUNS: usize = 5;

/// Prints the CPU nanoseconds per operation, as the best of several runs, and the ratio between the largest and the
/// smallest structure.
pub fn measure() {
    println!("| one member of | {} | longest / shortest |", LENGTHS.map(|length| length.to_string()).join(" | "));
    println!("|---|{}---|", "---|".repeat(LENGTHS.len()));
    for kind in [Kind::Hash, Kind::Set, Kind::SortedSet] {
        let engines = LENGTHS.map(|length| filled(kind, length));
        row(&format!("{kind:?}, changed"), |at, n| change(&engines[at], kind, n % LENGTHS[at], n));
        row(&format!("{kind:?}, taken out and put back"), |at, n| toggle(&engines[at], kind, n / 2 % LENGTHS[at], n));
        row(&format!("{kind:?}, read"), |at, n| read(&engines[at], kind, n % LENGTHS[at]));
    }
}

fn row(title: &str, op: impl Fn(usize, u32)) {
    let mut least = [f64::MAX; LENGTHS.len()];
    for _ in 0..RUNS {
        for (at, least) in least.iter_mut().enumerate() {
            let start = thread_cpu_ns();
            // Consecutive member numbers are not adjacent in the structure, so the accesses are scattered.
            (0..OPS).for_each(|n| op(at, n));
            *least = least.min((thread_cpu_ns() - start) as f64 / f64::from(OPS));
        }
    }
    let cells = least.map(|cost| format!("{cost:.0}")).join(" | ");
    println!("| {title} | {cells} | {:.1} |", least[LENGTHS.len() - 1] / least[0]);
}

fn filled(kind: Kind, length: u32) -> Ringhold {
    let cache = Ringhold::new(0);
    let mut state = state(0);
    (state.level, state.applied) = (FeatureLevel::CURRENT, state.applied + 1);
    cache.engine().apply_view(&state, ME, Now::default());
    (0..length).for_each(|member| change(&cache, kind, member, 0));
    cache
}

fn name(member: u32) -> String {
    format!("member:{member:09}")
}

fn value(kind: Kind, of: u32) -> Vec<u8> {
    match kind {
        Kind::Hash => format!("value {of:020}").into_bytes(),
        Kind::SortedSet => Score::new(f64::from(of)).expect("it is a number").to_bytes().to_vec(),
        _ => Vec::new(),
    }
}

fn change(cache: &Ringhold, kind: Kind, member: u32, of: u32) {
    let (name, value) = (name(member), value(kind, of));
    let put = vec![Member { name: name.as_bytes(), value: &value }];
    let outcome = cache.do_one("structure", |n| Action::Edit { n, edit: Edit { put, ..Edit::new(kind) } });
    assert!(matches!(outcome, Outcome::Edited { .. }), "{outcome:?}");
}

fn toggle(cache: &Ringhold, kind: Kind, member: u32, n: u32) {
    if n % 2 == 1 {
        return change(cache, kind, member, n);
    }
    let name = name(member);
    let remove = vec![name.as_bytes()];
    let outcome = cache.do_one("structure", |n| Action::Edit { n, edit: Edit { remove, ..Edit::new(kind) } });
    assert!(matches!(outcome, Outcome::Edited { removed: 1, .. }), "{outcome:?}");
}

fn read(cache: &Ringhold, kind: Kind, member: u32) {
    let name = name(member);
    let pick = match kind {
        Kind::SortedSet => {
            let span = Span::Member(name.as_bytes());
            Pick::Ordered { span, is_reverse: false, skip: 0, members_max: 1 }
        }
        _ => Pick::Named(vec![name.as_bytes()]),
    };
    let outcome = cache.do_one("structure", |_| Action::Pick(pick));
    assert!(matches!(black_box(outcome), Outcome::Hit(_)));
}
