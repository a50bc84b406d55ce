//! Determines the Redis keyspace notifications, such as `hset` or `expire`, for each write of a command.

use ringhold_model::{
    events::{EventName, EventName::*, EventNames},
    structure::{DeadlineChange, Edited},
    value::Kind,
    wire::{Edit, Pick},
};

use crate::{Args, Error, Expiry, Keyspace, Members, Meta, Prefetch, Put, Value};

/// A [`Keyspace`] wrapper that reports the notification names of each write with [`Keyspace::name_write`].
pub(crate) struct Naming<'a> {
    pub keyspace: &'a mut dyn Keyspace,
    pub command: &'static str,
    pub args: &'a Args<'a>,
}

impl Naming<'_> {
    /// Reports the keyspace notifications for a write to `key`. `plain` is the default name, for commands that have no
    /// specific one such as `hset`.
    fn name(&mut self, key: &[u8], plain: EventName) {
        let names = self.own_names(key).unwrap_or(plain.into());
        self.keyspace.name_write(names);
    }

    fn own_names(&self, key: &[u8]) -> Option<EventNames> {
        let is_source = self.args.first() == Some(&key);
        let name = match self.command {
            "incr" | "decr" | "incrby" | "decrby" => IncrBy,
            "incrbyfloat" => IncrByFloat,
            "append" => Append,
            "setrange" => SetRange,
            "setbit" | "bitfield" => SetBit,
            "rename" | "renamenx" if is_source => RenameFrom,
            "rename" | "renamenx" => RenameTo,
            "hset" | "hmset" | "hsetnx" | "hsetex" => HSet,
            "hdel" | "hgetdel" => HDel,
            "hincrby" => HIncrBy,
            "hincrbyfloat" => HIncrByFloat,
            "smove" if is_source => SRem,
            "sadd" | "smove" => SAdd,
            "srem" => SRem,
            "spop" => SPop,
            "zadd" if self.zadd_increments() => ZIncr,
            "zadd" => ZAdd,
            "zincrby" => ZIncr,
            "zrem" => ZRem,
            "zpopmin" | "bzpopmin" => ZPopMin,
            "zpopmax" | "bzpopmax" => ZPopMax,
            "zmpop" | "bzmpop" if self.pops_from("min") => ZPopMin,
            "zmpop" | "bzmpop" => ZPopMax,
            "zremrangebyscore" => ZRemRangeByScore,
            "zremrangebyrank" => ZRemRangeByRank,
            "zremrangebylex" => ZRemRangeByLex,
            "lpush" | "lpushx" => LPush,
            "rpush" | "rpushx" => RPush,
            "lpop" | "blpop" => LPop,
            "rpop" | "brpop" => RPop,
            "lmpop" | "blmpop" if self.pops_from("left") => LPop,
            "lmpop" | "blmpop" => RPop,
            "linsert" => LInsert,
            "lset" => LSet,
            "lrem" => LRem,
            // Redis clients remove by index with `LSET` and `LREM`, so listeners expect both notifications.
            "lremat" => return Some(EventNames::from(LSet).and(LRem)),
            "ltrim" => LTrim,
            "rpoplpush" | "brpoplpush" => return Some(self.move_names(key, RPop, LPush)),
            "lmove" | "blmove" => {
                let end = |at: usize, left, right| if self.is_word(at, "left") { left } else { right };
                return Some(self.move_names(key, end(2, LPop, RPop), end(3, LPush, RPush)));
            }
            _ => return None,
        };
        Some(name.into())
    }

    /// Returns the keyspace notifications for a write that concerns the TTLs of hash fields. Such a write removes fields
    /// only because their new deadline has passed.
    fn deadline_names(&self, key: &[u8], edit: &Edit<'_>, deadlines: &[DeadlineChange<'_>]) -> EventNames {
        let own = self.own_names(key).unwrap_or_default();
        let mut options = (1..self.args.len()).take_while(|at| !self.is_word(*at, "fields"));
        let keeps_ttls = self.command.starts_with("hincrby") || options.any(|at| self.is_word(at, "keepttl"));
        match deadlines.first() {
            _ if keeps_ttls => own,
            _ if !edit.remove.is_empty() && self.command == "hsetex" => own.and(HExpire).and(HExpired),
            _ if !edit.remove.is_empty() => HExpired.into(),
            Some((_, Some(_))) => own.and(HExpire),
            Some((_, None)) => HPersist.into(),
            None => own,
        }
    }

    /// Returns the notification name for storing a whole value.
    fn put_name(&self) -> EventName {
        match self.command {
            "sinterstore" => SInterStore,
            "sunionstore" => SUnionStore,
            "sdiffstore" => SDiffStore,
            "zinterstore" => ZInterStore,
            "zunionstore" => ZUnionStore,
            "zdiffstore" => ZDiffStore,
            "zrangestore" => ZRangeStore,
            _ => Set,
        }
    }

    /// Returns the keyspace notifications for `key` in a list move such as `LMOVE`. If `key` is both the source and the
    /// destination, the push is reported before the pop.
    fn move_names(&self, key: &[u8], pop: EventName, push: EventName) -> EventNames {
        let applies = |at: usize, name| (self.args.get(at) == Some(&key)).then_some(name);
        [applies(1, push), applies(0, pop)].into_iter().flatten().fold(EventNames::default(), EventNames::and)
    }

    fn is_word(&self, at: usize, word: &str) -> bool {
        self.args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))
    }

    /// Returns whether `LMPOP`, `ZMPOP` or a blocking variant pops from `end`, such as `left` or `min`. The command
    /// names the end in its last argument, or just before a trailing `COUNT n`.
    fn pops_from(&self, end: &str) -> bool {
        let last = self.args.len() - 1;
        let has_count = self.args[last].last().is_some_and(u8::is_ascii_digit);
        self.is_word(if has_count { last.saturating_sub(2) } else { last }, end)
    }

    fn zadd_increments(&self) -> bool {
        let is_option = |at: &usize| ["nx", "xx", "gt", "lt", "ch", "incr"].iter().any(|word| self.is_word(*at, word));
        (1..).take_while(is_option).any(|at| self.is_word(at, "incr"))
    }
}

impl Keyspace for Naming<'_> {
    fn meta(&mut self, key: &[u8]) -> Result<Option<Meta>, Error> {
        self.keyspace.meta(key)
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<Value<'_>>, Error> {
        self.keyspace.get(key)
    }

    fn pick<'a>(&'a mut self, key: &[u8], kind: Kind, pick: &Pick<'a>) -> Result<Members<'a>, Error> {
        self.keyspace.pick(key, kind, pick)
    }

    fn put(&mut self, key: &[u8], put: Put<'_>) -> Result<(), Error> {
        self.keyspace.put(key, put)?;
        self.name(key, self.put_name());
        if matches!(put.expiry, Expiry::After(_) | Expiry::At(_)) {
            self.keyspace.name_write(Expire.into());
        }
        Ok(())
    }

    fn patch(&mut self, key: &[u8], offset: usize, bytes: &[u8]) -> Result<(), Error> {
        self.keyspace.patch(key, offset, bytes)?;
        self.name(key, Set);
        Ok(())
    }

    fn edit(&mut self, key: &[u8], edit: &Edit<'_>) -> Result<Edited, Error> {
        let edited = self.keyspace.edit(key, edit)?;
        if edited != Edited::default() {
            self.name(key, Set);
        }
        Ok(edited)
    }

    fn deadlines(&mut self, key: &[u8], fields: &[&[u8]]) -> Result<Vec<Option<u64>>, Error> {
        self.keyspace.deadlines(key, fields)
    }

    fn edit_with_deadlines(
        &mut self,
        key: &[u8],
        edit: &Edit<'_>,
        deadlines: &[DeadlineChange<'_>],
    ) -> Result<Edited, Error> {
        let edited = self.keyspace.edit_with_deadlines(key, edit, deadlines)?;
        if edited != Edited::default() {
            self.keyspace.name_write(self.deadline_names(key, edit, deadlines));
        }
        Ok(edited)
    }

    fn touch(&mut self, key: &[u8], expiry: Expiry) -> Result<(), Error> {
        self.keyspace.touch(key, expiry)?;
        self.name(key, if expiry == Expiry::Never { Persist } else { Expire });
        Ok(())
    }

    fn remove(&mut self, key: &[u8]) -> Result<(), Error> {
        self.keyspace.remove(key)?;
        self.name(key, Del);
        Ok(())
    }

    fn copy(&mut self, from: &[u8], to: &[u8], database: Option<i64>, replace: bool) -> Result<bool, Error> {
        let is_copied = self.keyspace.copy(from, to, database, replace)?;
        if is_copied {
            self.name(to, CopyTo);
        }
        Ok(is_copied)
    }

    fn prefetch(&mut self, keys: &[&[u8]], what: Prefetch) -> Result<(), Error> {
        self.keyspace.prefetch(keys, what)
    }
}
