//! One Luau state with the sandbox set up in it.

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock},
};

use mlua::{
    Function, Lua, LuaOptions, StdLib, Table,
    chunk::{ChunkMode, Compiler},
};

use crate::{Script, Sha1, budget::Meter, hook, libraries, libraries::Settings};

/// The maximum total size of the scripts that stay loaded in one interpreter, in bytes. Reloading a script takes only
/// microseconds.
const LOADED_BYTES_MAX: usize = 256 * 1024;

/// The bytecode of `prelude.luau`. It has no line numbers, so that error messages point only into the user's script.
static PRELUDE: LazyLock<mlua::Result<Vec<u8>>> =
    LazyLock::new(|| Compiler::new().set_debug_level(0).compile(include_str!("prelude.luau")));

/// The state of the running script that the library functions written in Rust can access: its resource meter and its
/// settings.
#[derive(Debug, Default)]
pub(crate) struct Host {
    pub(crate) meter: Arc<Meter>,
    pub(crate) settings: parking_lot::Mutex<Settings>,
}

/// A Luau interpreter that serves one namespace, one run at a time. Scripts can reach only frozen tables, so a run
/// leaves nothing behind except garbage.
#[derive(Debug)]
pub(crate) struct Interpreter {
    pub(crate) namespace: u64,
    pub(crate) host: Arc<Host>,
    /// The function that each run's coroutine executes. It is defined at the end of `prelude.luau`.
    pub(crate) main: Function,
    globals: Table,
    loaded: HashMap<Sha1, Function>,
    loaded_bytes: usize,
    pub(crate) lua: Lua,
}

impl Interpreter {
    pub(crate) fn new(namespace: u64) -> mlua::Result<Self> {
        let standard = StdLib::COROUTINE | StdLib::DEBUG | StdLib::MATH | StdLib::STRING | StdLib::TABLE;
        let lua = Lua::new_with(standard, LuaOptions::new())?;
        let host = Arc::<Host>::default();
        let prelude = lua.load(&PRELUDE.as_ref().map_err(Clone::clone)?[..]).set_mode(ChunkMode::Binary);
        let (globals, main) = prelude.set_name("=prelude").call(libraries::create(&lua, &host)?)?;
        hook::install(&lua, host.meter.clone())?;
        Ok(Self { namespace, host, main, globals, loaded: HashMap::new(), loaded_bytes: 0, lua })
    }

    /// Returns the script as a function of `KEYS` and `ARGV`.
    pub(crate) fn load(&mut self, script: &Script) -> mlua::Result<Function> {
        if let Some(function) = self.loaded.get(&script.sha1()) {
            return Ok(function.clone());
        }
        if self.loaded_bytes + script.size() > LOADED_BYTES_MAX {
            self.loaded.clear();
            self.loaded_bytes = 0;
        }
        let chunk = self.lua.load(script.bytecode()).set_mode(ChunkMode::Binary).set_name("@user_script");
        let function = chunk.set_environment(self.globals.clone()).into_function()?;
        self.loaded.insert(script.sha1(), function.clone());
        self.loaded_bytes += script.size();
        Ok(function)
    }
}
