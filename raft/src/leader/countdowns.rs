//! Ends maintenance mode and the warning about lost ranges when their time is up. The leader measures that time, so it
//! stands still while the cluster is stopped.

use ringhold_model::cluster::{Command, RecentLoss};

use super::facts::Facts;

/// The interval at which the remaining time of maintenance mode is written to the log. A change of leader extends the
/// mode by at most this much.
const STEP_SECONDS: u32 = 10;

/// The timers of one leadership.
#[derive(Clone, Debug, Default)]
pub(super) struct Countdowns {
    maintenance: Stopwatch,
    loss: Stopwatch,
}

/// Measures for how long this leader has known a log entry.
#[derive(Clone, Debug, Default)]
struct Stopwatch {
    index: u64,
    seen_ms: u64,
}

impl Stopwatch {
    fn elapsed_ms(&mut self, index: u64, facts: &Facts<'_>) -> u64 {
        if self.index != index {
            *self = Self { index, seen_ms: facts.now_ms };
        }
        facts.now_ms.saturating_sub(self.seen_ms)
    }
}

impl Countdowns {
    pub(super) fn due(&mut self, facts: &Facts<'_>) -> Vec<Command> {
        let mut commands = Vec::new();
        if let Some(maintenance) = &facts.state.maintenance {
            let (since, seconds) = (maintenance.counted_at, maintenance.seconds_left.min(STEP_SECONDS));
            if self.maintenance.elapsed_ms(since, facts) >= u64::from(seconds) * 1_000 {
                commands.push(Command::CountMaintenance { since, seconds });
            }
        }
        if let Some(loss) = facts.state.recent_loss
            && self.loss.elapsed_ms(loss.index, facts) >= RecentLoss::REPORTED_MS
        {
            commands.push(Command::ForgetLoss { latest: loss.index });
        }
        commands
    }
}
