//! The pool of idle interpreters and the cache of compiled scripts, both separated by namespace.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use parking_lot::{Mutex, RwLock};
use ringhold_commands::Error;

use crate::{Invocation, Run, Script, Sha1, Step, interpreter::Interpreter};

/// The maximum number of idle interpreters across all namespaces. Each uses about half a megabyte.
const IDLE_MAX: usize = 64;
/// The maximum heap size of an interpreter that is reused, in bytes. A larger one is freed.
const IDLE_BYTES_MAX: usize = 2 * 1024 * 1024;
/// The maximum memory of the compiled scripts across all namespaces, in bytes.
const CACHE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The interpreters and compiled scripts of one process. Clones share them.
///
/// The pool does not limit how many runs are in progress at once: each has an interpreter of its own.
#[derive(Clone, Debug, Default)]
pub struct Pool(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// The idle interpreters, least recently used first.
    idle: Mutex<VecDeque<Interpreter>>,
    cache: RwLock<Cache>,
}

/// Compiled scripts, evicted in the order of their insertion.
#[derive(Debug, Default)]
struct Cache {
    scripts: HashMap<(u64, Sha1), Arc<Script>>,
    order: VecDeque<(u64, Sha1)>,
    bytes: usize,
}

impl Pool {
    /// Looks up a compiled script.
    pub fn script(&self, namespace: u64, sha1: Sha1) -> Option<Arc<Script>> {
        self.0.cache.read().scripts.get(&(namespace, sha1)).cloned()
    }

    /// Compiles a script and caches it, unless it is cached already.
    ///
    /// # Errors
    /// Returns the errors of [`Script::compile`].
    pub fn compile(&self, namespace: u64, text: &[u8]) -> Result<Arc<Script>, Error> {
        let key = (namespace, Sha1::of(text));
        if let Some(script) = self.script(key.0, key.1) {
            return Ok(script);
        }
        let script = Arc::new(Script::compile(text)?);
        let mut cache = self.0.cache.write();
        if !cache.scripts.contains_key(&key) {
            cache.bytes += script.size();
            cache.scripts.insert(key, script.clone());
            cache.order.push_back(key);
        }
        while cache.bytes > CACHE_BYTES_MAX
            && let Some(oldest) = cache.order.pop_front()
        {
            cache.bytes -= cache.scripts.remove(&oldest).map_or(0, |script| script.size());
        }
        Ok(script)
    }

    /// Returns the number of cached scripts of a namespace.
    pub fn count(&self, namespace: u64) -> usize {
        self.0.cache.read().order.iter().filter(|(owner, _)| *owner == namespace).count()
    }

    /// Removes a namespace's scripts from the cache.
    pub fn forget(&self, namespace: u64) {
        let Cache { scripts, order, bytes } = &mut *self.0.cache.write();
        order.retain(|(owner, _)| *owner != namespace);
        *bytes -=
            scripts.extract_if(|(owner, _), _| *owner == namespace).map(|(_, script)| script.size()).sum::<usize>();
    }

    /// Starts a script in an interpreter of this namespace, and runs it up to its first command or its end.
    pub fn start<A: AsRef<[u8]>>(&self, namespace: u64, script: &Script, invocation: &Invocation<'_, A>) -> Step {
        let idle = {
            let mut idle = self.0.idle.lock();
            idle.iter().rposition(|interpreter| interpreter.namespace == namespace).and_then(|at| idle.remove(at))
        };
        match idle.map_or_else(|| Interpreter::new(namespace), Ok) {
            Ok(interpreter) => Run::start(self.clone(), interpreter, script, invocation),
            Err(error) => Step::failed(&Error::new(format!("cannot create a Lua interpreter: {error}"))),
        }
    }

    /// Returns the interpreter of a finished run to the pool.
    pub(crate) fn release(&self, interpreter: Interpreter) {
        if interpreter.lua.used_memory() > IDLE_BYTES_MAX {
            return;
        }
        let mut idle = self.0.idle.lock();
        idle.push_back(interpreter);
        let evicted = if idle.len() > IDLE_MAX { idle.pop_front() } else { None };
        // Freeing an interpreter takes too long to do it under the lock.
        drop(idle);
        drop(evicted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::invocation;

    #[test]
    fn the_cache_is_bounded_and_kept_by_namespace() {
        let pool = Pool::default();
        let text = |n: usize| format!("return '{n}{}'", "x".repeat(100_000));
        let hashes: Vec<Sha1> = (0..100).map(|n| pool.compile(1, text(n).as_bytes()).unwrap().sha1()).collect();
        assert!(pool.0.cache.read().bytes <= CACHE_BYTES_MAX);
        assert!(pool.script(1, hashes[0]).is_none());
        assert!(pool.script(1, hashes[99]).is_some());
        assert!(pool.script(2, hashes[99]).is_none());
    }

    #[test]
    fn interpreters_are_reused_only_within_a_namespace_and_only_so_many_are_kept() {
        let pool = Pool::default();
        let script = Script::compile(b"return redis.call('ping')").unwrap();
        let idle = || pool.0.idle.lock().len();
        for (namespace, expected) in [(1, 1), (1, 1), (2, 2), (1, 2)] {
            drop(pool.start(namespace, &script, &invocation(&[])));
            assert_eq!(idle(), expected);
        }
        let runs: Vec<Step> = (0..IDLE_MAX + 5).map(|_| pool.start(1, &script, &invocation(&[]))).collect();
        assert_eq!(idle(), 1);
        drop(runs);
        assert_eq!(idle(), IDLE_MAX);
    }
}
