//! Tests of the linearizability checker itself, including a comparison with a brute-force search.

use rand::{RngExt, SeedableRng, rngs::StdRng};
use ringhold_harness::linear::judge::{Input, OPERATIONS_MAX, Operation, Output, Verdict, check, check_within};

fn op(input: Input, output: Output, begin: u64, end: u64) -> Operation {
    Operation { input, output: Some(output), begin, end }
}

fn unknown(input: Input, begin: u64) -> Operation {
    Operation { input, output: None, begin, end: u64::MAX }
}

#[test]
fn what_no_order_explains_is_found() {
    use Input::{Claim, Delete, DeleteIf, Get, Increment, Load, Set, SetIfAbsent};
    use Output::{Changed, Claimed, Stored, Sum, Value};
    let load = |token| Load { token, value: 1 };
    for (what, history) in [
        ("a stale read", vec![op(Set(1), Stored, 0, 1), op(Set(2), Stored, 2, 3), op(Get, Value(Some(1)), 4, 5)]),
        ("a lost write", vec![op(Set(1), Stored, 0, 1), op(Get, Value(None), 2, 3)]),
        (
            "reads that go back",
            vec![
                op(Set(1), Stored, 0, 1),
                op(Set(2), Stored, 2, 9),
                op(Get, Value(Some(2)), 3, 4),
                op(Get, Value(Some(1)), 5, 6),
            ],
        ),
        ("two that were first", vec![op(SetIfAbsent(1), Changed(true), 0, 5), op(SetIfAbsent(2), Changed(true), 0, 5)]),
        (
            "a lock that somebody else gave back",
            vec![op(SetIfAbsent(1), Changed(true), 0, 1), op(DeleteIf(2), Changed(true), 2, 3)],
        ),
        ("an increment done twice", vec![op(Increment, Sum(1), 0, 1), op(Get, Value(Some(2)), 2, 3)]),
        (
            "a resurrected value",
            vec![op(Set(1), Stored, 0, 1), op(Delete, Changed(true), 2, 3), op(Get, Value(Some(1)), 4, 5)],
        ),
        (
            "an unknown write that is undone",
            vec![unknown(Set(1), 0), op(Get, Value(Some(1)), 2, 3), op(Get, Value(None), 4, 5)],
        ),
        (
            "two with the right to load",
            vec![op(Claim, Claimed(1), 0, 1), op(Claim, Claimed(2), 2, 3), op(load(1), Changed(true), 4, 5)],
        ),
        (
            "a value that was loaded before a delete",
            vec![op(Claim, Claimed(1), 0, 1), op(Delete, Changed(false), 2, 3), op(load(1), Changed(true), 4, 5)],
        ),
        (
            "a value that was loaded before a newer one",
            vec![op(Claim, Claimed(1), 0, 1), op(Increment, Sum(1), 2, 3), op(load(1), Changed(true), 4, 5)],
        ),
        ("a claim to what is there", vec![op(Set(1), Stored, 0, 1), op(Claim, Claimed(1), 2, 3)]),
    ] {
        assert_eq!(check(&history), Verdict::Violated, "{what}");
    }
}

#[test]
fn an_unknown_write_may_happen_late_or_never() {
    use Input::{Get, Set};
    use Output::{Stored, Value};
    let late =
        [unknown(Set(1), 0), op(Set(2), Stored, 2, 3), op(Get, Value(Some(2)), 4, 5), op(Get, Value(Some(1)), 6, 7)];
    assert_eq!(check(&late), Verdict::Linearizable);
    assert_eq!(check(&late[..3]), Verdict::Linearizable);
}

#[test]
fn a_claim_may_end_at_any_time() {
    use Input::{Claim, Get, Load};
    use Output::{Changed, Claimed, Value};
    let load = |token| Load { token, value: token };
    let history = [
        op(Claim, Claimed(1), 0, 1),
        op(Claim, Claimed(2), 2, 3),
        op(load(1), Changed(false), 4, 5),
        op(load(2), Changed(true), 4, 5),
        op(Claim, Value(Some(2)), 6, 7),
        op(Get, Value(Some(2)), 6, 7),
    ];
    assert_eq!(check(&history), Verdict::Linearizable);
}

#[test]
fn giving_up_is_said() {
    let history: Vec<Operation> = (0..30).map(|n| unknown(Input::Set(n), 0)).collect();
    let impossible = op(Input::Get, Output::Value(Some(99)), 5, 6);
    assert_eq!(check_within(&[history, vec![impossible]].concat(), 1_000), Verdict::Undecided);
}

#[test]
fn the_verdict_is_that_of_trying_every_order() {
    let mut violated = 0;
    for seed in 0..3_000 {
        let history = random_history(&mut StdRng::seed_from_u64(seed), 6);
        let expected = any_order_explains(&history, None, &mut vec![false; history.len()]);
        let verdict = if expected { Verdict::Linearizable } else { Verdict::Violated };
        assert_eq!(check(&history), verdict, "seed {seed}: {history:#?}");
        violated += usize::from(!expected);
    }
    assert!((500..2_500).contains(&violated), "both verdicts are tried: {violated}");
}

/// Returns a history with random results, which is often not linearizable.
fn random_history(random: &mut StdRng, operations: usize) -> Vec<Operation> {
    let one = |_| {
        let begin = random.random_range(0..12);
        let input = match random.random_range(0..7) {
            0 | 1 => Input::Get,
            2 => Input::Set(random.random_range(1..3)),
            3 => Input::SetIfAbsent(random.random_range(1..3)),
            4 => Input::Delete,
            5 => Input::DeleteIf(random.random_range(1..3)),
            _ => Input::Increment,
        };
        if random.random_range(0..5) == 0 {
            return unknown(input, begin);
        }
        let output = match input {
            Input::Get => Output::Value(Some(random.random_range(0..3)).filter(|value| *value > 0)),
            Input::Set(_) => Output::Stored,
            Input::SetIfAbsent(_) | Input::Delete | Input::DeleteIf(_) => Output::Changed(random.random()),
            _ => Output::Sum(random.random_range(1..3)),
        };
        op(input, output, begin, begin + random.random_range(1..9))
    };
    (0..operations).map(one).collect()
}

fn any_order_explains(history: &[Operation], value: Option<i64>, done: &mut Vec<bool>) -> bool {
    if history.iter().zip(&*done).all(|(op, done)| *done || op.output.is_none()) {
        return true;
    }
    for at in 0..history.len() {
        let may_be_next = !done[at]
            && history
                .iter()
                .zip(&*done)
                .all(|(other, done)| *done || other.output.is_none() || history[at].begin < other.end);
        if !may_be_next {
            continue;
        }
        let (output, after) = step(history[at].input, value);
        if history[at].output.is_some_and(|answered| answered != output) {
            continue;
        }
        done[at] = true;
        let explains = any_order_explains(history, after, done);
        done[at] = false;
        if explains {
            return true;
        }
    }
    false
}

fn step(input: Input, value: Option<i64>) -> (Output, Option<i64>) {
    match (input, value) {
        (Input::Get, _) => (Output::Value(value), value),
        (Input::Set(new), _) => (Output::Stored, Some(new)),
        (Input::SetIfAbsent(new), None) => (Output::Changed(true), Some(new)),
        (Input::SetIfAbsent(_), Some(_)) => (Output::Changed(false), value),
        (Input::Delete, _) => (Output::Changed(value.is_some()), None),
        (Input::DeleteIf(old), Some(there)) if old == there => (Output::Changed(true), None),
        (Input::DeleteIf(_), _) => (Output::Changed(false), value),
        (Input::Increment, _) => (Output::Sum(value.unwrap_or(0) + 1), Some(value.unwrap_or(0) + 1)),
        (Input::Claim | Input::Load { .. }, _) => unreachable!("these are not drawn"),
    }
}

/// Checks the hardest histories that the suite can produce: four clients on one key, the maximum number of operations,
/// and some unknown outcomes.
#[test]
fn the_longest_histories_are_decided() {
    for seed in 0..10 {
        let mut random = StdRng::seed_from_u64(seed);
        let (mut value, mut history) = (None, Vec::new());
        let mut clock = 0;
        while history.len() < OPERATIONS_MAX {
            // Each round has four concurrent operations, listed in the order in which they take effect.
            let (begin, end) = (clock, clock + 10);
            clock += 8;
            for n in 0..4 {
                let input = match random.random_range(0..4) {
                    0 | 1 => Input::Get,
                    2 => Input::Set(i64::from(clock as u32) * 10 + n),
                    _ => Input::Increment,
                };
                let (output, after) = step(input, value);
                let is_unknown = input != Input::Get && random.random_range(0..40) == 0;
                if is_unknown && random.random() {
                    history.push(unknown(input, begin));
                    continue;
                }
                value = after;
                history.push(if is_unknown { unknown(input, begin) } else { op(input, output, begin, end) });
            }
        }
        history.truncate(OPERATIONS_MAX);
        assert_eq!(check(&history), Verdict::Linearizable, "seed {seed}");
        let last = history.iter_mut().rev().find(|op| op.input == Input::Get).expect("there are reads");
        last.output = Some(Output::Value(Some(-1)));
        assert_eq!(check(&history), Verdict::Violated, "seed {seed}, with a read that cannot be");
    }
}
