//! One execution of a script, as a coroutine. The caller (the *driver*) executes each of the script's commands, and
//! resumes the coroutine with the reply.

use std::time::Duration;

use mlua::{IntoLuaMulti, MultiValue, Table, Thread, Value};
use ringhold_commands::{Error, Protocol, Reply};

use crate::{
    Budget, Limit, Pace, Pool, Script, Sha1,
    convert::{self, Failure, Returned},
    hook,
    interpreter::Interpreter,
    libraries::Settings,
};

/// The inputs of a run.
#[derive(Clone, Copy, Debug)]
pub struct Invocation<'a, A> {
    /// The script's `KEYS`.
    pub keys: &'a [A],
    /// The script's `ARGV`.
    pub args: &'a [A],
    /// The client's protocol, in which the final reply is encoded.
    pub protocol: Protocol,
    /// The seed of `math.random`.
    pub seed: u64,
    /// The run's resource limits.
    pub budget: Budget,
}

/// The reason why a running script has returned control to the caller.
#[derive(Debug)]
pub enum Step {
    /// The script waits for the reply to a command. Dropping the run abandons the script.
    Call(Call, Run),
    /// The script has run for a whole [time slice](Budget::slice) without a command, and waits for [`Run::proceed`].
    Paused(Run),
    /// The script has ended with this encoded reply. Even if it is an error reply, the script's writes are kept, as in
    /// Redis.
    Done(Vec<u8>),
    /// The script has exceeded a limit, and the caller must discard its writes.
    Exceeded(Limit),
}

impl Step {
    pub(crate) fn failed(error: &Error) -> Self {
        let mut reply = Reply::default();
        reply.error(error);
        Self::Done(reply.out)
    }
}

/// A command that a script sends with `redis.call` or `redis.pcall`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The name of the command, and then its arguments. It is never empty.
    pub args: Vec<Vec<u8>>,
    /// The protocol in which the script expects the reply.
    pub protocol: Protocol,
}

/// A suspended script, which waits for a reply or for its next time slice.
#[derive(Debug)]
pub struct Run(Box<State>);

#[derive(Debug)]
struct State {
    coroutine: Thread,
    sha1: Sha1,
    protocol: Protocol,
    operators: usize,
    heap_bytes_max: usize,
    reply_bytes_max: usize,
    guard: InterpreterGuard,
}

/// A guard that returns an interpreter to its pool when the run ends.
#[derive(Debug)]
struct InterpreterGuard {
    pool: Pool,
    interpreter: Option<Interpreter>,
}

impl Drop for InterpreterGuard {
    fn drop(&mut self) {
        // A panic may have left the interpreter in an inconsistent state, so it is not reused.
        if let Some(interpreter) = self.interpreter.take().filter(|_| !std::thread::panicking()) {
            self.pool.release(interpreter);
        }
    }
}

enum Progress {
    Call(Call),
    Paused,
    Done(Vec<u8>),
}

impl Run {
    pub(crate) fn start<A: AsRef<[u8]>>(
        pool: Pool,
        mut interpreter: Interpreter,
        script: &Script,
        invocation: &Invocation<'_, A>,
    ) -> Step {
        let Invocation { keys, args, protocol, seed, budget } = *invocation;
        interpreter.host.meter.reset(budget);
        *interpreter.host.settings.lock() = Settings::new(seed);
        let heap_bytes_max = interpreter.lua.used_memory().saturating_add(budget.memory_bytes_max);
        let mut prepare = || {
            interpreter.lua.set_memory_limit(heap_bytes_max)?;
            let function = interpreter.load(script)?;
            let lua = &interpreter.lua;
            let inputs = (function, convert::string_list(lua, keys)?, convert::string_list(lua, args)?);
            Ok((lua.create_thread(interpreter.main.clone())?, inputs))
        };
        let (coroutine, inputs) = match prepare() {
            Ok(prepared) => prepared,
            Err(error) => return aborted(&interpreter, &error),
        };
        let guard = InterpreterGuard { pool, interpreter: Some(interpreter) };
        let (sha1, operators, reply_bytes_max) = (script.sha1(), script.operators(), budget.reply_bytes_max);
        let state = State { coroutine, sha1, protocol, operators, heap_bytes_max, reply_bytes_max, guard };
        Self(Box::new(state)).step(|_| Ok(inputs))
    }

    /// Passes one encoded reply to the script, and runs it up to its next command or its end.
    pub fn resume(self, reply: &[u8]) -> Step {
        self.step(|interpreter| {
            let value = convert::from_reply(&interpreter.lua, &interpreter.host.meter, reply)?;
            Ok((value, reply.first() == Some(&b'-')))
        })
    }

    /// Continues a run that has paused.
    pub fn proceed(self) -> Step {
        self.step(|_| Ok(()))
    }

    /// Changes how the following steps share their thread.
    pub fn set_pace(&self, pace: Pace) {
        self.0.guard.interpreter.iter().for_each(|interpreter| interpreter.host.meter.set_pace(pace));
    }

    /// Returns the size of the interpreter's heap, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.0.guard.interpreter.as_ref().map_or(0, |interpreter| interpreter.lua.used_memory())
    }

    /// Raises the run's limits on time and instructions beyond its budget.
    pub fn extend(&self, time: Duration, instructions: u64) {
        self.0.guard.interpreter.iter().for_each(|interpreter| interpreter.host.meter.extend(time, instructions));
    }

    fn step<I: IntoLuaMulti>(self, input: impl FnOnce(&Interpreter) -> mlua::Result<I>) -> Step {
        let interpreter = self.0.guard.interpreter.as_ref().expect("the guard has its interpreter until it is dropped");
        let meter = &interpreter.host.meter;
        let progress = meter.resume().and_then(|()| self.0.advance(interpreter, input(interpreter)?));
        meter.pause();
        match (progress, meter.exceeded()) {
            (_, Some(limit)) => Step::Exceeded(limit),
            (Ok(Progress::Call(call)), None) => Step::Call(call, self),
            (Ok(Progress::Paused), None) => Step::Paused(self),
            (Ok(Progress::Done(reply)), None) => Step::Done(reply),
            (Err(error), None) => aborted(interpreter, &error),
        }
    }
}

impl State {
    fn advance(&self, interpreter: &Interpreter, input: impl IntoLuaMulti) -> mlua::Result<Progress> {
        let Interpreter { lua, host, .. } = interpreter;
        let metering = host.meter.choose_metering(self.operators, lua.used_memory(), self.heap_bytes_max);
        hook::set_stepping(&self.coroutine, metering.is_stepping);
        if metering.heap_bytes_max == self.heap_bytes_max {
            return self.execute(interpreter, input);
        }
        lua.set_memory_limit(metering.heap_bytes_max)?;
        let progress = self.execute(interpreter, input);
        lua.set_memory_limit(self.heap_bytes_max).and(progress)
    }

    fn execute(&self, interpreter: &Interpreter, input: impl IntoLuaMulti) -> mlua::Result<Progress> {
        let Interpreter { lua, host, .. } = interpreter;
        let mut values: MultiValue = self.coroutine.resume(input)?;
        loop {
            host.meter.charge()?;
            if host.meter.is_preempted() {
                return Ok(Progress::Paused);
            }
            if !self.coroutine.is_resumable() {
                return self.finish(interpreter, values).map(Progress::Done);
            }
            match convert::to_arguments(&host.meter, &values)? {
                Ok(args) => return Ok(Progress::Call(Call { args, protocol: host.settings.lock().protocol })),
                Err(text) => values = self.coroutine.resume((lua.create_table_from([("err", text)])?, true))?,
            }
        }
    }

    /// Encodes the script's return value or uncaught error as the final reply. `values` are the results of the wrapper
    /// function `main` in `prelude.luau`.
    fn finish(&self, interpreter: &Interpreter, values: MultiValue) -> mlua::Result<Vec<u8>> {
        let host = &interpreter.host;
        let mut reply = Reply::new(self.protocol, self.reply_bytes_max);
        let (is_ok, result): (bool, Value) = interpreter.lua.unpack_multi(values)?;
        if is_ok {
            let script_protocol = host.settings.lock().protocol;
            Returned { meter: &host.meter, script_protocol, reply: &mut reply }.write(&result, 0)?;
        } else {
            // The error normally comes as a table with its line number, which `locate` in `prelude.luau` adds. If
            // `locate` itself fails, for example because memory has run out, the error has no such wrapper.
            let located = |table: &Table| Ok::<_, mlua::Error>((table.raw_get(1)?, table.raw_get(2)?));
            let (problem, line) = result.as_table().map_or(Ok((result.clone(), None)), located)?;
            Failure { sha1: self.sha1, line }.write(&host.meter, &problem, &mut reply)?;
        }
        if reply.is_full() { Err(host.meter.exceed(Limit::Reply)) } else { Ok(reply.out) }
    }
}

/// Converts an error that was raised outside the script's own code to the run's result: an exceeded limit if there is
/// one, and otherwise an error reply.
fn aborted(interpreter: &Interpreter, error: &mlua::Error) -> Step {
    let text = convert::describe(&interpreter.host.meter, error);
    interpreter.host.meter.exceeded().map_or_else(|| Step::failed(&Error::new(text)), Step::Exceeded)
}
