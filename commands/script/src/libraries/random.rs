//! `math.random` and `math.randomseed`. The generator is POSIX's `lrand48`, so a seeded script draws the same numbers as in Redis.

use super::{Arguments, Library, fail};

/// A linear congruential generator. Only the low 48 bits of its state matter.
#[derive(Debug, Default)]
pub(super) struct Generator(u64);

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Draws a number that is at least 0 and less than 1.
    fn draw(&mut self) -> f64 {
        const RANGE: u64 = i32::MAX as u64;
        self.0 = self.0.wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) & ((1 << 48) - 1);
        ((self.0 >> 17) % RANGE) as f64 / RANGE as f64
    }
}

pub(super) fn register(library: &Library<'_>) -> mlua::Result<()> {
    library.function("random", random)?;
    library.function("randomseed", |args| {
        let seed = args.number(1)? as i64 as u32;
        args.host.settings.lock().random = Generator(u64::from(seed) << 16 | 0x330E);
        Ok(())
    })
}

fn random(args: &Arguments<'_>) -> mlua::Result<f64> {
    let fraction = args.host.settings.lock().random.draw();
    let (low, high) = match args.len() {
        0 => return Ok(fraction),
        1 => (1.0, args.number(1)?.trunc()),
        2 => (args.number(1)?.trunc(), args.number(2)?.trunc()),
        _ => return fail("wrong number of arguments"),
    };
    if low > high {
        return Err(args.invalid(args.len(), "interval is empty"));
    }
    Ok((fraction * (high - low + 1.0)).floor() + low)
}
