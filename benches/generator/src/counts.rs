//! The reports that the generator prints.

use std::{collections::BTreeMap, time::Duration};

/// The events of one report interval. `Counts` in `benches/comparison/generator.py` explains each field.
#[derive(Default)]
pub struct Counts {
    pub offered: u64,
    pub succeeded: u64,
    pub prompt: u64,
    pub refused: u64,
    pub timed_out: u64,
    pub failed: u64,
    pub unsent: u64,
    pub opened: u64,
    pub late: u64,
    pub local_errors: u64,
    pub latencies_ms: BTreeMap<u128, u64>,
    first_error: String,
}

impl Counts {
    /// Keeps the start of the first error, without the characters that JSON would have to escape.
    pub fn note_error(&mut self, text: &[u8]) {
        if self.first_error.is_empty() {
            let plain = |&byte: &u8| match byte {
                b'"' | b'\\' => '\'',
                b' '..=b'~' => char::from(byte),
                _ => ' ',
            };
            self.first_error = text.iter().take(200).map(plain).collect();
        }
    }

    pub fn to_json(&self, phase: u32, elapsed: Duration) -> String {
        let counters = [
            ("offered", self.offered),
            ("succeeded", self.succeeded),
            ("prompt", self.prompt),
            ("refused", self.refused),
            ("timed_out", self.timed_out),
            ("failed", self.failed),
            ("unsent", self.unsent),
            ("opened", self.opened),
            ("late", self.late),
            ("local_errors", self.local_errors),
        ];
        let counters = counters.map(|(name, count)| format!(r#""{name}":{count}"#)).join(",");
        let latencies: Vec<_> = self.latencies_ms.iter().map(|(ms, count)| format!("[{ms},{count}]")).collect();
        format!(
            r#"{{"phase":{phase},"seconds":{},{counters},"latencies_ms":[{}],"first_error":"{}"}}"#,
            elapsed.as_secs_f64(),
            latencies.join(","),
            self.first_error
        )
    }
}
