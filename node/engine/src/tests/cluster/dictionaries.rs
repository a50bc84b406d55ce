//! Dictionaries between nodes: offers, refused records, takeovers and fills (rules D1 and D2).

use ringhold_model::{
    Version,
    cluster::{Command, Field},
    config::{Backend, CompressionMethod},
    members::Member,
    value::Kind,
    wire::{CompressionRequest, Edit, NewRecord, encode},
};

use super::{
    calm::{commit_outcome, settled},
    log::id,
    world::World,
};
use crate::{
    Block, Outcome,
    replica::message::DeltaRef,
    table::range::delta::Unapplied,
    tests::dictionaries::{compress, document},
};

impl World {
    /// Returns a calm cluster in which one node has just trained a dictionary, with that node's index, which is also
    /// that of the range that it leads. Nothing has been sent since.
    fn with_new_dictionary() -> (Self, usize) {
        let mut world = Self::calm();
        let values =
            [(Field::Compression, Some(1)), (Field::CompressionMethod, Some(CompressionMethod::Dictionary as u64))];
        world.log.propose(Command::patch(world.log.namespaces()[0], Backend::Memory, &values)).unwrap();
        world.apply_state_on_all();
        for number in 0..1_000 {
            let key = format!("key{number}");
            world.put(world.key_range(&key), &key, &text(number));
        }
        let trainer = (0..2).find(|at| compress(&world.nodes[*at].engine, world.now()).is_some()).unwrap();
        (world, trainer)
    }

    fn have_dictionary(&self) -> Vec<bool> {
        let request = CompressionRequest::new(self.log.namespaces()[0], false);
        self.nodes.iter().map(|node| node.engine.compression_report(request).unwrap().has_dictionary).collect()
    }

    /// Discards the offers that a node has queued, so that its peers learn of its dictionary only from records.
    fn drop_offers(&self, at: usize) {
        (0..3).for_each(|to| _ = self.nodes[at].engine.shared.ranges.outbox.take_offer(id(to)));
    }
}

fn text(number: u64) -> String {
    String::from_utf8(document(0, number)).unwrap()
}

#[test]
fn all_nodes_get_the_dictionary_without_any_write_and_shrink_their_own_records() {
    let (mut world, _) = World::with_new_dictionary();
    world.deliver_all();
    assert_eq!(world.have_dictionary(), [true; 3]);
    for node in &world.nodes {
        compress(&node.engine, world.now());
        let (items, bytes) = node.engine.occupancy();
        assert!((bytes - node.engine.dictionary_bytes()) / items < text(0).len() as u64);
    }
    (0..2).for_each(|range| world.assert_equal(range));
}

#[test]
fn a_replica_acknowledges_a_record_only_with_its_dictionary() {
    let (mut world, primary) = World::with_new_dictionary();
    world.drop_offers(primary);
    let mut write = world.set(primary, &world.key_in(primary, 0), &text(7));
    world.exchange((primary, primary + 1));
    assert!(commit_outcome(&mut write).is_none() && !world.have_dictionary()[primary + 1]);
    world.exchange((primary, primary + 1));
    assert!(matches!(settled(write), Outcome::Stored { .. }) && world.have_dictionary()[primary + 1]);
    world.assert_equal(primary);
}

#[test]
fn a_fill_brings_the_dictionaries_of_its_records() {
    let (mut world, primary) = World::with_new_dictionary();
    let other = (primary + 2) % 3;
    world.drop_offers(primary);
    world.add_pending(primary, other);
    world.apply_state_on_all();
    while world.promotions(primary).is_empty() {
        assert!(world.exchange((primary, other)), "the fill is stuck");
    }
    let held = |at: usize| super::account::held(&world.nodes[at].engine, primary);
    assert_eq!(held(other), held(primary));
}

#[test]
fn a_new_primary_adopts_effects_whose_dictionary_it_lacks() {
    let (mut world, primary) = World::with_new_dictionary();
    let (replica, successor) = (primary + 1, (primary + 2) % 3);
    world.add_pending(primary, successor);
    world.apply_state_on_all();
    while world.exchange((primary, successor)) {}
    world.log.propose(Command::Promote { changes: world.promotions(primary) }).unwrap();
    world.apply_state_on_all();
    world.deliver_all();
    // The primary alone trains another dictionary, and only one replica gets a record with it.
    let engine = &world.nodes[primary].engine;
    let first = engine.shared.dictionaries.of(world.log.namespaces()[0]).remove(0);
    let label = first.label;
    engine.add_dictionary(
        crate::seal::Dictionary::new(label.id.namespace, label.generation, 2, first.to_ref().bytes).unwrap(),
    );
    let key = world.key_in(primary, 0);
    let _write = world.set(primary, &key, &text(4_711));
    while world.exchange((primary, replica)) {}
    world.drop_offers(replica);
    world.hand_over(primary, successor);
    world.apply_state_on_all();
    while world.exchange((successor, replica)) {}
    let (_, held) = super::account::held(&world.nodes[successor].engine, primary);
    assert!(held.values().any(|(_, value)| *value == document(0, 4_711)));
}

#[test]
fn a_patch_applies_to_a_value_that_only_the_replica_has_compressed() {
    let (world, trainer) = World::with_new_dictionary();
    let view = world.nodes[trainer].engine.view.load_full();
    let compressor = view.with_dictionary[0].sealing.dictionary.as_ref().unwrap().compressor.load_full().unwrap();
    let plain = Block::build("k", &NewRecord::new(&document(0, 1), Kind::Text), 0).unwrap();
    let compressed = plain.compressed(plain.value(), &compressor).unwrap();
    let edit = encode(&Edit { put: vec![Member { name: &[0; 8], value: b"[" }], ..Edit::new(Kind::Text) }).unwrap();
    let delta =
        DeltaRef { key: "k", base: plain.version(), edit: &edit, ttl_ms: None, accessed_at_ms: 0, access_count: 0 };
    let patched = Unapplied::from_ref(&delta, 0).apply(&compressed, Version::default()).unwrap();
    assert_eq!(patched.block.value(), [b"[", &document(0, 1)[1..]].concat());
}
