//! Runs a fuzz target on its corpus and on deterministic mutations of it, so that any finding is reproducible.

use std::{fs, path::Path};

use rand::{RngExt, SeedableRng, rngs::StdRng};

/// The number of mutated inputs per target, which takes seconds in total. `RINGHOLD_CHANGES` overrides it.
const CHANGES: usize = 2_000;
/// The maximum size of a mutated input.
const INPUT_BYTES_MAX: usize = 8 << 10;

/// Runs `target` on the inputs in `tests/corpora/<name>`, and on mutations of them.
pub(crate) fn replay(name: &str, target: fn(&[u8])) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/corpora").join(name);
    let mut files: Vec<_> = fs::read_dir(&folder)
        .unwrap_or_else(|error| panic!("{}: {error}", folder.display()))
        .map(|entry| entry.expect("a file").path())
        .collect();
    files.sort();
    let corpus: Vec<Vec<u8>> = files.iter().map(|path| fs::read(path).expect("it can be read")).collect();
    assert!(!corpus.is_empty(), "{} is empty", folder.display());
    let run = |input: &[u8]| {
        let shown = Shown(name, input);
        target(input);
        drop(shown);
    };
    corpus.iter().for_each(|input| run(input));
    let changes = std::env::var("RINGHOLD_CHANGES").map_or(CHANGES, |text| text.parse().expect("a number"));
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..changes {
        let mut input = any(&corpus, &mut random).to_vec();
        for _ in 0..random.random_range(1..5) {
            change(&mut input, &corpus, &mut random);
        }
        run(&input);
    }
}

/// A guard that prints the input if the target panics.
struct Shown<'a>(&'a str, &'a [u8]);

impl Drop for Shown<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{} panicked on b\"{}\"", self.0, self.1.escape_ascii());
        }
    }
}

fn any<'a>(corpus: &'a [Vec<u8>], random: &mut StdRng) -> &'a [u8] {
    &corpus[random.random_range(0..corpus.len())]
}

fn change(input: &mut Vec<u8>, corpus: &[Vec<u8>], random: &mut StdRng) {
    let at = random.random_range(0..=input.len());
    let end = (at + random.random_range(0..16)).min(input.len());
    match random.random_range(0..6) {
        0 if at < input.len() => input[at] ^= 1 << random.random_range(0..8),
        1 if at < input.len() => input[at] = random.random(),
        2 => drop(input.drain(at..end)),
        3 => drop(input.splice(at..at, [0xff, 0xff, 0xff, 0xff, 0x0f])),
        4 => {
            let piece = input[at..end].to_vec();
            drop(input.splice(at..at, piece));
        }
        _ => {
            let other = any(corpus, random);
            let from = random.random_range(0..=other.len());
            input.truncate(at);
            input.extend_from_slice(&other[from..]);
        }
    }
    input.truncate(INPUT_BYTES_MAX);
}
