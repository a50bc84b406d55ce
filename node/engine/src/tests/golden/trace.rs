//! Generates the request traces. The golden ones use only integer arithmetic, so that other languages can reproduce
//! them exactly.

pub(in crate::tests) const REQUESTS: usize = 40_000;
const KEYS: u64 = 4_000;

#[derive(Clone, Copy, Debug)]
pub(in crate::tests) enum Kind {
    Uniform,
    Skew,
    /// After every 1,000 skewed requests, a scan of 250 keys that are never requested again.
    SkewScan,
    /// A loop over a quarter of the keys, mixed with skewed requests.
    Loop,
    /// Skewed requests whose popular keys shift after every eighth of the trace.
    Shift,
}

/// A seeded splitmix64 random number generator.
pub(in crate::tests) struct Rng(pub(in crate::tests) u64);

impl Rng {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub(in crate::tests) fn below(&mut self, n: u64) -> u64 {
        ((self.next() >> 32) * n) >> 32
    }

    /// Returns a number below `n` with a density of about rank^(-3/4), by raising a uniform 32-bit fixed-point number
    /// to the fourth power.
    pub(in crate::tests) fn skew(&mut self, n: u64) -> u64 {
        let x = self.next() >> 32;
        let y = (x * x) >> 32;
        (((y * y) >> 32) * n) >> 32
    }
}

/// Returns a key's value size: from 16 to 4,111 bytes, skewed towards small sizes.
pub(in crate::tests) fn size_of(key: u64) -> usize {
    let x = key.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    16 + ((((x * x) >> 32) * 4_096) >> 32) as usize
}

pub(in crate::tests) fn trace(kind: Kind, seed: u64) -> Vec<u64> {
    let (mut rng, mut keys) = (Rng(seed), Vec::new());
    let (mut fresh, mut step) = (10_000_000, 0);
    while keys.len() < REQUESTS {
        match kind {
            Kind::Uniform => keys.push(rng.below(KEYS)),
            Kind::Skew => keys.push(rng.skew(KEYS)),
            Kind::SkewScan => {
                keys.extend((0..1_000).map(|_| rng.skew(KEYS)));
                keys.extend(fresh..fresh + 250);
                fresh += 250;
            }
            Kind::Loop if rng.below(2) == 1 => {
                keys.push(1_000_000 + step % (KEYS / 4));
                step += 1;
            }
            Kind::Loop => keys.push(rng.skew(KEYS)),
            Kind::Shift => {
                let phase = (keys.len() / (REQUESTS / 8)) as u64;
                keys.push((rng.skew(KEYS) + phase * (KEYS / 3)) % KEYS);
            }
        }
    }
    keys.truncate(REQUESTS);
    keys
}

/// Generates independent requests for ids below `ids`, in a Zipf distribution.
pub(in crate::tests) fn zipf(alpha: f64, ids: usize, requests: usize, seed: u64) -> Vec<u64> {
    let mut sum = 0.0;
    let sums: Vec<f64> = (1..=ids)
        .map(|id| {
            sum += (id as f64).powf(-alpha);
            sum
        })
        .collect();
    let mut rng = Rng(seed);
    let mut draw = || (rng.next() >> 11) as f64 / (1_u64 << 53) as f64 * sum;
    (0..requests).map(|_| draw()).map(|at| sums.partition_point(|sum| *sum <= at) as u64).collect()
}

/// Generates requests that reward recency: three in ten are for a new key, and the others for one of the last `span` keys.
pub(in crate::tests) fn recency(span: u64, requests: usize, seed: u64) -> Vec<u64> {
    let (mut rng, mut newest) = (Rng(seed), 20_000_000);
    let mut next = || {
        if rng.below(10) < 3 {
            newest += 1;
            return newest;
        }
        newest - rng.below(span)
    };
    (0..requests).map(|_| next()).collect()
}
