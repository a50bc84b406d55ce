//! The clients that have recently sent requests which may remove keys. The table of removals refers to them by number.
//!
//! A request's attribution is registered under its operation ids before it runs. So it is found however the operation
//! reaches the table: at once, after waiting for a hold, or after a call to a backend.

use std::{
    collections::{HashMap, VecDeque},
    net::IpAddr,
    ops::RangeInclusive,
    sync::Arc,
};

use parking_lot::Mutex;
use ringhold_model::{
    OpId, RouterId,
    wire::{Actor, Attribution},
};

/// The number of distinct actors that are kept.
const ACTORS_MAX: usize = 8_192;
/// The number of recent commands whose operation ids are kept.
const COMMANDS_MAX: usize = 2_048;
/// The longest credential name, command or pattern that is kept, and the most bytes of all tags together.
const TEXT_BYTES_MAX: usize = 256;
/// The most tags that are kept of one invalidation.
const TAGS_KEPT: usize = 8;

/// The recent actors of a node.
#[derive(Debug, Default)]
pub(crate) struct Actors(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// The actors in the order of their numbers.
    actors: VecDeque<Arc<Actor>>,
    numbers: HashMap<Arc<Actor>, u32>,
    /// The number of the newest actor. Numbers start at 1.
    newest: u32,
    commands: VecDeque<RecentCommand>,
}

/// A command that may remove keys. Few of them do, so it gets an actor's number only then.
#[derive(Debug)]
struct RecentCommand {
    router: RouterId,
    ids: RangeInclusive<u64>,
    credential: String,
    address: IpAddr,
    name: String,
    actor: Option<u32>,
}

impl Actors {
    /// Remembers the client behind the operations of a request that is about to run.
    pub(crate) fn register_commands(&self, router: RouterId, attribution: &Attribution<'_>) {
        let commands = &mut self.0.lock().commands;
        for &(first, last, command) in &attribution.commands {
            // Reuse the strings of the oldest command, so that this needs no allocation.
            let oldest = (commands.len() >= COMMANDS_MAX).then(|| commands.pop_front()).flatten();
            let (mut credential, mut name) = oldest.map(|oldest| (oldest.credential, oldest.name)).unwrap_or_default();
            shortened(attribution.credential).clone_into(&mut credential);
            shortened(command).clone_into(&mut name);
            let address = attribution.address;
            commands.push_back(RecentCommand { router, ids: first..=last, credential, address, name, actor: None });
        }
    }

    /// Returns the number of the actor behind an operation, or 0 if its client is unknown.
    pub(crate) fn actor_of_operation(&self, id: OpId) -> u32 {
        let known = &mut *self.0.lock();
        let found = known.commands.iter().rposition(|own| own.router == id.router && own.ids.contains(&id.n));
        let Some(at) = found else { return 0 };
        let RecentCommand { credential, address, name, actor, .. } = &known.commands[at];
        if let Some(number) = actor {
            return *number;
        }
        let (credential, address, command) = (credential.clone(), *address, name.clone());
        let number = known.number_of(Actor { credential, address, command, tags: Vec::new(), pattern: None });
        *known.commands[at].actor.insert(number)
    }

    /// Returns the number of the actor behind a removal by tags or pattern.
    pub(crate) fn actor_of_invalidation(&self, by: &Attribution<'_>, tags: &[&str], pattern: Option<&str>) -> u32 {
        let mut bytes = 0;
        let fits = |tag: &&&str| {
            bytes += shortened(tag).len();
            bytes <= TEXT_BYTES_MAX
        };
        self.0.lock().number_of(Actor {
            credential: shortened(by.credential).to_owned(),
            address: by.address,
            command: by.commands.first().map_or("", |(.., command)| shortened(command)).to_owned(),
            tags: tags.iter().take(TAGS_KEPT).take_while(fits).map(|tag| shortened(tag).to_owned()).collect(),
            pattern: pattern.map(|pattern| shortened(pattern).to_owned()),
        })
    }

    /// Returns the actor with this number, unless it has been forgotten.
    pub(crate) fn actor(&self, number: u32) -> Option<Actor> {
        let known = self.0.lock();
        let age = known.newest.checked_sub(number).filter(|_| number != 0)?;
        known.actors.iter().nth_back(age as usize).map(|actor| Actor::clone(actor))
    }
}

impl Known {
    fn number_of(&mut self, actor: Actor) -> u32 {
        // An actor that would soon be forgotten gets a new number, so that a new removal keeps its actor for a while.
        if let Some(&number) = self.numbers.get(&actor)
            && ((self.newest - number) as usize) < ACTORS_MAX / 2
        {
            return number;
        }
        // Numbers are never reused, because an old removal would then be attributed to the wrong actor.
        let Some(number) = self.newest.checked_add(1) else { return 0 };
        if self.actors.len() >= ACTORS_MAX
            && let Some(oldest) = self.actors.pop_front()
            && self.numbers.get(&oldest) == Some(&(number - ACTORS_MAX as u32))
        {
            self.numbers.remove(&oldest);
        }
        let actor = Arc::new(actor);
        self.numbers.insert(actor.clone(), number);
        self.actors.push_back(actor);
        self.newest = number;
        number
    }
}

fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attribution(commands: Vec<(u64, u64, &str)>) -> Attribution<'_> {
        Attribution { credential: "job", address: [10, 0, 0, 1].into(), commands }
    }

    #[test]
    fn an_operation_finds_its_own_command_or_none() {
        let actors = Actors::default();
        actors.register_commands(RouterId(1), &attribution(vec![(5, 6, "del"), (8, 8, "getdel")]));
        let command = |router, n| {
            actors.actor(actors.actor_of_operation(OpId { router: RouterId(router), n })).map(|actor| actor.command)
        };
        assert_eq!([command(1, 6), command(1, 8)], [Some("del".into()), Some("getdel".into())]);
        assert_eq!([command(1, 7), command(2, 6)], [None, None]);
    }

    #[test]
    fn a_forgotten_actor_is_never_mistaken_for_another() {
        let (actors, by) = (Actors::default(), attribution(vec![(0, 0, "invalidate")]));
        let tags: Vec<String> = (0..3 * ACTORS_MAX).map(|n| n.to_string()).collect();
        let numbers: Vec<u32> = tags.iter().map(|tag| actors.actor_of_invalidation(&by, &[tag], None)).collect();
        let kept: Vec<String> = numbers.iter().filter_map(|number| actors.actor(*number)?.tags.pop()).collect();
        assert_eq!(kept, tags[2 * ACTORS_MAX..]);
        assert_eq!(actors.0.lock().numbers.len(), ACTORS_MAX);
    }
}
