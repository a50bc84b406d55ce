//! The limits of one run of a Lua script, and the meter that enforces them.

use std::{
    sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;

/// The resources that one run may use.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// The maximum running time, measured by `clock`.
    pub time_max: Duration,
    /// A monotonic clock. Unless `counts_calls` is set, it may be a per-thread clock, because readings are then never
    /// compared across a pause of the script, where the thread may change.
    pub clock: fn() -> Duration,
    /// Whether the time spent executing the script's `redis.call` commands counts as running time.
    pub counts_calls: bool,
    /// The time slice after which the script pauses, so that the caller can let other tasks use the thread. With
    /// `Duration::MAX` the script never pauses.
    pub slice: Duration,
    /// The running time without a pause that a script may exceed only once in a row. After that the run ends with
    /// [`Limit::Stall`]. A script cannot pause inside a library function, such as `table.sort`, even while that calls
    /// back into Lua.
    pub stall_max: Duration,
    /// The maximum number of instructions. This limit ends a run even if the clock does not advance, as in a
    /// simulation. Where a script runs without the single-step hook, only its calls and loop iterations count.
    pub instructions_max: u64,
    /// The maximum memory that the script may allocate, in bytes, including garbage that has not been collected yet.
    pub memory_bytes_max: usize,
    /// The maximum size of the encoded reply, in bytes.
    pub reply_bytes_max: usize,
}

/// How a run shares its thread. It can change between the run's steps, as the run moves to another thread.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// Replaces [`Budget::slice`].
    pub slice: Duration,
    /// Replaces [`Budget::stall_max`].
    pub stall_max: Duration,
    /// Whether the script may run without the single-step hook on the assumption that its heap stays small. If the heap
    /// then grows too fast, the run ends with [`Limit::Stall`].
    pub may_speculate: bool,
}

/// How the instructions of a step are metered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Metering {
    pub(crate) is_stepping: bool,
    /// The size to which the heap may grow in this step, in bytes.
    pub(crate) heap_bytes_max: usize,
}

/// The limit of a [`Budget`] that a run has exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// The limit on running time or on the number of instructions.
    Time,
    /// The limit on memory, or on the native stack.
    Memory,
    /// The limit on the size of the reply.
    Reply,
    /// The limit on running time without a pause. The script can be run again on a thread that may be blocked, and
    /// without [`Pace::may_speculate`].
    Stall,
}

/// The number of bytes that a script may process between two readings of the clock, for each nanosecond of its time
/// limit.
///
/// The slowest instructions take about a nanosecond per byte. So at worst, a script runs for a few times its limit
/// before the next reading stops it.
const BYTES_PER_NANOSECOND: u128 = 2;

/// The maximum native stack that a script may use, in bytes, not counting the conversion of its result. Luau's own
/// limit is 200 nested calls, but the size of their frames depends on how Luau was compiled.
const STACK_BYTES_MAX: usize = 256 * 1024;

/// The meter that charges the work of an interpreter's current run to its budget.
///
/// One instruction can take milliseconds, because it may compare or concatenate strings as large as the heap. So each
/// instruction is assumed to process the whole heap, and the clock is read more often as the heap grows.
///
/// Only the thread that drives the run uses the meter. The counters are atomics so that an instruction does not need a
/// lock.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    instructions: AtomicU64,
    heap_bytes: AtomicI64,
    /// The number of costly instructions that may run between two hooks.
    instructions_per_tick: AtomicI64,
    /// The number of bytes that the script may still process before the clock and the limits are checked again. It
    /// stays negative once a limit is exceeded.
    credit: AtomicI64,
    /// The native stack address at which the script was last resumed. The script's stack use is measured from here.
    stack_base: AtomicUsize,
    is_slice_over: AtomicBool,
    /// Whether the hook yielded because the time slice is over, as opposed to a yield from `redis.call`.
    is_preempted: AtomicBool,
    account: Mutex<Account>,
}

#[derive(Debug, Default)]
struct Account {
    budget: Option<Budget>,
    spent: Duration,
    extra_time: Duration,
    extra_instructions: u64,
    /// The value of `spent` when the current slice began.
    slice_start: Duration,
    /// The value of `spent` when the current slice was found to be longer than `Budget::stall_max`.
    overran_at: Option<Duration>,
    /// The last reading of the clock; `None` while the run is paused.
    read_at: Option<Duration>,
    may_speculate: bool,
    /// Whether the heap's limit is lower than the budget's at the moment.
    is_speculating: bool,
    exceeded: Option<Limit>,
}

impl Account {
    fn read_clock(&mut self, budget: &Budget) {
        let now = (budget.clock)();
        let before = *self.read_at.get_or_insert(now);
        self.spent += now.saturating_sub(before);
        self.read_at = Some(now.max(before));
    }
}

impl Meter {
    /// Resets the meter for a new run, with the clock stopped.
    pub(crate) fn reset(&self, budget: Budget) {
        self.instructions.store(0, Relaxed);
        *self.account.lock() = Account { budget: Some(budget), ..Account::default() };
    }

    /// Raises the current run's limits on time and instructions.
    pub(crate) fn extend(&self, time: Duration, instructions: u64) {
        let mut account = self.account.lock();
        account.extra_time += time;
        account.extra_instructions += instructions;
    }

    pub(crate) fn set_pace(&self, Pace { slice, stall_max, may_speculate }: Pace) {
        let mut account = self.account.lock();
        account.budget = account.budget.map(|budget| Budget { slice, stall_max, ..budget });
        account.may_speculate = may_speculate;
    }

    /// Chooses the metering for the next step of a script that has `operators` costly instructions.
    ///
    /// Without the single-step hook, each of them may process the whole heap between two interrupts. That is allowed if
    /// it fits into the time for which the script may run without a pause, which limits the size of the heap.
    pub(crate) fn choose_metering(&self, operators: usize, heap_bytes: usize, heap_bytes_max: usize) -> Metering {
        let mut account = self.account.lock();
        let credit = account.budget.map_or(0, |budget| credit_for(budget.time_max.min(budget.stall_max)));
        let safe_bytes = usize::try_from(credit).unwrap_or(usize::MAX) / operators;
        account.is_speculating = account.may_speculate && (2 * heap_bytes..heap_bytes_max).contains(&safe_bytes);
        let is_stepping = safe_bytes < heap_bytes_max && !account.is_speculating;
        self.instructions_per_tick.store(if is_stepping { 1 } else { operators as i64 }, Relaxed);
        Metering { is_stepping, heap_bytes_max: if account.is_speculating { safe_bytes } else { heap_bytes_max } }
    }

    /// Restarts the clock and the time slice when the script is resumed, and fails if a limit is already exceeded.
    pub(crate) fn resume(&self) -> mlua::Result<()> {
        self.stack_base.store(stack_address(), Relaxed);
        self.is_preempted.store(false, Relaxed);
        {
            let mut account = self.account.lock();
            (account.slice_start, account.overran_at, account.is_speculating) = (account.spent, None, false);
        }
        self.check().then_some(()).ok_or_else(stopped)
    }

    /// Stops the clock while the script is suspended, for example during a `redis.call`. If `counts_calls` is set, the
    /// clock keeps running.
    pub(crate) fn pause(&self) {
        let mut account = self.account.lock();
        if let Some(budget) = account.budget.filter(|budget| !budget.counts_calls) {
            account.read_clock(&budget);
            account.read_at = None;
        }
    }

    #[inline]
    pub(crate) fn is_slice_over(&self) -> bool {
        self.is_slice_over.load(Relaxed)
    }

    /// Notes that the script is about to yield because its time slice is over.
    pub(crate) fn preempt(&self) {
        self.is_preempted.store(true, Relaxed);
    }

    /// Returns whether the last yield happened because the time slice was over.
    pub(crate) fn is_preempted(&self) -> bool {
        self.is_preempted.load(Relaxed)
    }

    /// Ends the run if nested calls of native functions have used too much of the thread's stack.
    #[inline]
    pub(crate) fn check_stack(&self) {
        if stack_address().abs_diff(self.stack_base.load(Relaxed)) > STACK_BYTES_MAX {
            self.exceed(Limit::Memory);
        }
    }

    /// Charges the instructions up to the next hook, and returns whether the run may continue.
    #[inline]
    pub(crate) fn tick(&self, heap_bytes: usize) -> bool {
        self.heap_bytes.store(heap_bytes as i64, Relaxed);
        self.spend(heap_bytes as i64 * self.instructions_per_tick.load(Relaxed))
    }

    /// Charges one unit of a library function's work, such as encoding one value, at the cost of one instruction.
    #[inline]
    pub(crate) fn charge(&self) -> mlua::Result<()> {
        self.spend(self.heap_bytes.load(Relaxed)).then_some(()).ok_or_else(stopped)
    }

    /// Checks an operation that cannot be interrupted before it starts. If processing `bytes` bytes might exceed the
    /// time limit, this ends the run.
    pub(crate) fn afford(&self, bytes: f64) -> mlua::Result<()> {
        let budget = self.account.lock().budget;
        if budget.is_some_and(|budget| bytes > credit_for(budget.time_max) as f64) {
            return Err(self.exceed(Limit::Time));
        }
        if budget.is_some_and(|budget| bytes > credit_for(budget.stall_max) as f64) {
            return Err(self.exceed(Limit::Stall));
        }
        self.check().then_some(()).ok_or_else(stopped)
    }

    /// Returns the maximum size of a buffer that a library function may build outside the Lua heap.
    pub(crate) fn buffer_bytes_max(&self) -> usize {
        self.account.lock().budget.map_or(0, |budget| budget.memory_bytes_max)
    }

    /// Ends the run. The script may catch the returned error, but it is stopped at the next hook.
    pub(crate) fn exceed(&self, limit: Limit) -> mlua::Error {
        let mut account = self.account.lock();
        let limit = if limit == Limit::Memory && account.is_speculating { Limit::Stall } else { limit };
        account.exceeded.get_or_insert(limit);
        self.credit.store(-1, Relaxed);
        stopped()
    }

    /// Returns the first limit that the run has exceeded, if any.
    pub(crate) fn exceeded(&self) -> Option<Limit> {
        self.account.lock().exceeded
    }

    #[inline]
    fn spend(&self, bytes: i64) -> bool {
        self.instructions.store(self.instructions.load(Relaxed) + 1, Relaxed);
        let credit = self.credit.load(Relaxed) - bytes;
        self.credit.store(credit, Relaxed);
        credit >= 0 || self.check()
    }

    #[cold]
    fn check(&self) -> bool {
        let mut account = self.account.lock();
        let Some(budget) = account.budget else { return true };
        account.read_clock(&budget);
        if account.spent.saturating_sub(account.extra_time) > budget.time_max
            || self.instructions.load(Relaxed).saturating_sub(account.extra_instructions) > budget.instructions_max
        {
            account.exceeded.get_or_insert(Limit::Time);
        }
        // A single long operation, such as growing a large table, is over by the time that it is noticed, and the script
        // may be about to pause. So the first overrun of a slice only starts the wait for that pause.
        if account.spent - account.overran_at.unwrap_or(account.slice_start) > budget.stall_max {
            let spent = account.spent;
            if account.overran_at.replace(spent).is_some() {
                account.exceeded.get_or_insert(Limit::Stall);
            }
        }
        self.is_slice_over.store(account.spent - account.slice_start > budget.slice, Relaxed);
        let may_continue = account.exceeded.is_none();
        self.credit.store(if may_continue { credit_for(budget.time_max.min(budget.stall_max)) } else { -1 }, Relaxed);
        may_continue
    }
}

#[inline]
fn stack_address() -> usize {
    let marker = 0_u8;
    std::ptr::from_ref(std::hint::black_box(&marker)).addr()
}

/// Returns the number of bytes that a script may process in this time.
fn credit_for(time: Duration) -> i64 {
    i64::try_from(time.as_nanos() * BYTES_PER_NANOSECOND).unwrap_or(i64::MAX)
}

fn stopped() -> mlua::Error {
    mlua::Error::runtime("the script has exceeded a limit")
}
