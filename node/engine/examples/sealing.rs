//! Measures the time to compress and encrypt values of several lengths: `cargo run --release -p ringhold-engine --example sealing`.
//!
//! Values are JSON lists of records with names, numbers, times and some random text. Each figure is the fastest of several rounds.

use std::{hint::black_box, time::Instant};

use ringhold_engine::seal::{AssociatedData, Keys, Sealer, Settings, Wants};
use ringhold_model::{NamespaceId, config::Backend};

const ROUNDS: usize = 15;
const DATA: AssociatedData<'static> =
    AssociatedData::Record { namespace: NamespaceId(1), backend: Backend::Memory, key: "user:12345" };

fn main() {
    let keys = Keys::parse(&"07".repeat(32)).expect("a key");
    let sealer = Sealer::new(&Settings { keys, threshold: 0 }).expect("random numbers");
    println!("| bytes | kept as | takes | write, µs | read, µs |\n| ---: | --- | ---: | ---: | ---: |");
    for length in [128, 1_024, 10_240, 102_400, 1_048_576] {
        let text = text(length);
        for (name, compression, encryption) in
            [("LZ4", true, false), ("AES-256-GCM", false, true), ("both", true, true)]
        {
            let wants = Wants { compression, encryption };
            let seal = || sealer.seal(&text, wants, DATA).expect("there is a key");
            let sealed = seal().into_owned();
            let write = fastest(length, || drop(black_box(seal())));
            let read = if sealed == text {
                0.0
            } else {
                fastest(length, || drop(black_box(sealer.open(&sealed, DATA).expect("it was sealed here"))))
            };
            println!("| {length} | {name} | {} | {write:.2} | {read:.2} |", sealed.len());
        }
    }
}

/// Returns the time of one call in microseconds, from the fastest round.
fn fastest(length: usize, call: impl Fn()) -> f64 {
    let calls = (4_000_000 / length).clamp(5, 5_000);
    let round = |_| {
        let start = Instant::now();
        (0..calls).for_each(|_| call());
        start.elapsed().as_secs_f64() * 1e6 / calls as f64
    };
    (0..ROUNDS).map(round).fold(f64::INFINITY, f64::min)
}

fn text(length: usize) -> Vec<u8> {
    const NAMES: [&str; 8] = ["Ada", "Grace", "Edsger", "Barbara", "Donald", "Leslie", "Tony", "Radia"];
    let mut seed = 1u64;
    let mut random = |below: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) % below
    };
    let mut text = String::from("[");
    while text.len() < length {
        let (id, name, token) = (random(1 << 30), NAMES[random(8) as usize], random(1 << 31));
        text += &format!(
            r#"{{"id":{id},"name":"{name}","email":"{name}{}@example.com","active":{},"score":{}.{},"token":"{token:08x}"}},"#,
            random(1_000),
            random(2) == 1,
            random(100),
            random(100)
        );
    }
    text.truncate(length - 1);
    (text + "]").into_bytes()
}
