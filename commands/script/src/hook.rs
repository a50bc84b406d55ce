//! Charges a script's instructions to its budget before they execute.
//!
//! Luau's interrupt fires only at calls, returns and loops. Between two interrupts, a script could execute thousands of
//! operators that each process megabytes. Where that could take too long, the single-step hook is used as well. It
//! makes a script several times slower, so `Meter::choose_metering` turns it off wherever it can.
#![expect(unsafe_code, reason = "mlua has no safe interface to Luau's single-step hook")]

use std::{ffi::c_int, sync::Arc};

use mlua::{Lua, Thread, ffi};

use crate::budget::Meter;

/// Installs the hooks. Call it once per interpreter.
pub(crate) fn install(lua: &Lua, meter: Arc<Meter>) -> mlua::Result<()> {
    let pointer = Arc::as_ptr(&meter).cast_mut().cast();
    lua.set_app_data(meter);
    // SAFETY: These calls only set fields of a live state. The state's application data keeps the meter alive, and is never replaced.
    unsafe {
        lua.exec_raw((), |state| {
            let main = ffi::lua_mainthread(state);
            ffi::lua_setthreaddata(main, pointer);
            let callbacks = ffi::lua_callbacks(main);
            (*callbacks).debugstep = Some(on_instruction);
            (*callbacks).interrupt = Some(on_interrupt);
        })
    }
}

/// Turns the single-step hook of a suspended coroutine on or off.
pub(crate) fn set_stepping(coroutine: &Thread, is_stepping: bool) {
    // SAFETY: This only sets a field of the state, which `coroutine` keeps alive.
    unsafe { ffi::lua_singlestep(coroutine.state(), is_stepping.into()) }
}

unsafe extern "C-unwind" fn on_instruction(state: *mut ffi::lua_State, _: *mut ffi::lua_Debug) {
    // SAFETY: Luau passes the running coroutine, and allows this hook to yield or raise an error.
    unsafe { tick(state, false) }
}

/// Charges the script's budget at Luau's interrupts. The single-step hook alone is not enough: a paused coroutine can
/// be resumed only at an interrupt, and Luau's pattern matcher fires interrupts but executes no instructions.
unsafe extern "C-unwind" fn on_interrupt(state: *mut ffi::lua_State, collector_phase: c_int) {
    if collector_phase < 0 {
        // SAFETY: Outside the garbage collector, Luau allows an interrupt to yield or raise an error.
        unsafe { tick(state, true) }
    }
}

/// Pauses a script whose time slice is over, and stops a script that has exceeded a limit.
///
/// It stops the script by yielding, because `pcall` cannot catch a yield. If a native function on the stack prevents
/// yielding, it raises an error to unwind that function, and yields at the next hook.
///
/// # Safety
/// `state` is the running coroutine of an interpreter that [`install`] has prepared, at a point where it may yield or
/// raise an error.
#[inline(always)]
unsafe fn tick(state: *mut ffi::lua_State, is_interrupt: bool) {
    // SAFETY: `install` has stored the pointer to a live meter. This stack frame has no destructors, so a Lua error may
    // unwind through it.
    unsafe {
        let meter = &*ffi::lua_getthreaddata(ffi::lua_mainthread(state)).cast::<Meter>();
        if is_interrupt {
            meter.check_stack();
        }
        if meter.tick(ffi::lua_totalbytes(state, -1)) {
            if is_interrupt && meter.is_slice_over() && ffi::lua_isyieldable(state) != 0 {
                meter.preempt();
                ffi::lua_yield(state, 0);
            }
        } else if ffi::lua_isyieldable(state) != 0 {
            ffi::lua_yield(state, 0);
        } else {
            ffi::lua_rawcheckstack(state, 1);
            ffi::lua_pushboolean(state, 0);
            ffi::lua_error(state);
        }
    }
}
