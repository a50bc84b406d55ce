//! Plays transcripts of commands and their expected replies on a [`MemoryKeyspace`], and checks the rules that every command must obey.
//!
//! A line reads `COMMAND arguments => reply`. A bulk string is shown as `'text'`, an array as `[a b]`, a missing array as `*nil`, and an
//! error as `-` and the start of its text. In arguments, `''` is the empty string.

use std::{fs, path::Path};

use ringhold_model::{
    structure::{DeadlineChange, Edited},
    value::Kind,
    wire::{Edit, Pick},
};

use crate::{Error, Expiry, Keyspace, Members, MemoryKeyspace, Meta, Protocol, Put, Reply, Value, all, find_internal};

/// A keyspace that records which keys the last command read and wrote.
pub(crate) struct Session {
    pub(crate) keyspace: MemoryKeyspace,
    pub(crate) protocol: Protocol,
    pub(crate) reads: Vec<Vec<u8>>,
    pub(crate) writes: Vec<Vec<u8>>,
    seed: u64,
}

/// Plays a transcript on an empty keyspace whose clock is set to the Unix time 2,000,000,000 seconds.
pub(crate) fn play(transcript: &str) -> Session {
    let keyspace = MemoryKeyspace::new(2_000_000_000_000);
    let mut session = Session { keyspace, protocol: Protocol::Resp2, reads: Vec::new(), writes: Vec::new(), seed: 0 };
    session.play(transcript);
    session
}

impl Session {
    pub(crate) fn play(&mut self, transcript: &str) {
        for line in transcript.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (command, expected) = line.split_once(" => ").unwrap();
            let reply = self.run(command);
            let is_error = expected.starts_with('-') && expected.parse::<i64>().is_err();
            assert!(if is_error { reply.starts_with(expected) } else { reply == expected }, "{line}, but got {reply}");
        }
    }

    /// Runs one command and returns its reply in the notation of transcripts.
    pub(crate) fn run(&mut self, command: &str) -> String {
        let words: Vec<_> = command.split(' ').map(|word| if word == "''" { "" } else { word }.as_bytes()).collect();
        let (spec, args) = (find_internal(words[0]).unwrap(), &words[1..]);
        (self.reads, self.writes, self.seed) = (Vec::new(), Vec::new(), self.seed + 1);
        let environment = crate::Environment { seed: self.seed, ..self.keyspace.environment() };
        let mut reply = Reply::new(self.protocol, usize::MAX);
        spec.run(self, environment, args, &mut reply).unwrap();

        let is_declared = |key: &Vec<u8>| spec.keys.of(args).any(|declared| declared == key);
        assert!(self.reads.iter().chain(&self.writes).all(is_declared), "{command} uses an undeclared key");
        let is_repeated = |at: usize| self.writes[..at].contains(&self.writes[at]);
        assert!(!(0..self.writes.len()).any(is_repeated), "{command} writes a key twice");
        assert!(self.writes.is_empty() || (spec.is_write() && reply.out[0] != b'-'), "{command} must not write");
        let mut rest = reply.out.as_slice();
        let shown = show(&mut rest);
        assert!(rest.is_empty(), "{command} has more than one reply");
        shown
    }

    fn read(&mut self, key: &[u8]) -> &mut MemoryKeyspace {
        self.reads.push(key.to_vec());
        &mut self.keyspace
    }

    fn wrote<T>(&mut self, key: &[u8], result: Result<T, Error>) -> Result<T, Error> {
        result.inspect(|_| self.writes.push(key.to_vec()))
    }
}

fn show(rest: &mut &[u8]) -> String {
    let end = rest.iter().position(|byte| *byte == b'\r').unwrap();
    let line = std::str::from_utf8(&rest.split_off(..end + 2).unwrap()[..end]).unwrap();
    let mut list = |count: usize| (0..count).map(|_| show(rest)).collect::<Vec<_>>().join(" ");
    match line.split_at(1) {
        ("$", "-1") | ("_", _) => "nil".to_owned(),
        ("*", "-1") => "*nil".to_owned(),
        ("*", count) => format!("[{}]", list(count.parse().unwrap())),
        ("~", count) => format!("~[{}]", list(count.parse().unwrap())),
        ("%", count) => format!("{{{}}}", list(2 * count.parse::<usize>().unwrap())),
        ("$", length) => {
            let length: usize = length.parse().unwrap();
            format!("'{}'", rest.split_off(..length + 2).unwrap()[..length].escape_ascii())
        }
        ("+" | ":", text) => text.to_owned(),
        _ => line.to_owned(),
    }
}

impl Keyspace for Session {
    fn meta(&mut self, key: &[u8]) -> Result<Option<Meta>, Error> {
        self.read(key).meta(key)
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<Value<'_>>, Error> {
        self.read(key).get(key)
    }

    fn pick<'a>(&'a mut self, key: &[u8], kind: Kind, pick: &Pick<'a>) -> Result<Members<'a>, Error> {
        self.read(key).pick(key, kind, pick)
    }

    fn put(&mut self, key: &[u8], put: Put<'_>) -> Result<(), Error> {
        let result = self.keyspace.put(key, put);
        self.wrote(key, result)
    }

    fn edit(&mut self, key: &[u8], edit: &Edit<'_>) -> Result<Edited, Error> {
        assert!(edit.put.iter().all(|member| edit.kind.takes(member)));
        let result = self.keyspace.edit(key, edit);
        self.wrote(key, result)
    }

    fn deadlines(&mut self, key: &[u8], fields: &[&[u8]]) -> Result<Vec<Option<u64>>, Error> {
        self.read(key).deadlines(key, fields)
    }

    fn edit_with_deadlines(
        &mut self,
        key: &[u8],
        edit: &Edit<'_>,
        deadlines: &[DeadlineChange<'_>],
    ) -> Result<Edited, Error> {
        let result = self.keyspace.edit_with_deadlines(key, edit, deadlines);
        self.wrote(key, result)
    }

    fn touch(&mut self, key: &[u8], expiry: Expiry) -> Result<(), Error> {
        let result = self.keyspace.touch(key, expiry);
        self.wrote(key, result)
    }

    fn remove(&mut self, key: &[u8]) -> Result<(), Error> {
        let result = self.keyspace.remove(key);
        self.wrote(key, result)
    }

    fn copy(&mut self, from: &[u8], to: &[u8], database: Option<i64>, replace: bool) -> Result<bool, Error> {
        let is_copied = self.read(from).copy(from, to, database, replace)?;
        if is_copied { self.wrote(to, Ok(true)) } else { Ok(false) }
    }
}

fn sources(folder: &Path) -> String {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| if path.is_dir() { sources(&path) } else { fs::read_to_string(path).unwrap() }).collect()
}

#[test]
fn every_command_has_one_row_and_occurs_in_a_transcript() {
    let sources = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/data"));
    let lines = sources.lines().filter(|line| line.contains(" => "));
    let played: Vec<_> = lines.filter_map(|line| line.split([' ', '"']).find(|word| !word.is_empty())).collect();
    for spec in all() {
        assert!(played.contains(&spec.name.to_uppercase().as_str()), "{} is in no transcript", spec.name);
        assert_eq!(all().filter(|other| other.name == spec.name).count(), 1, "{}", spec.name);
    }
}
