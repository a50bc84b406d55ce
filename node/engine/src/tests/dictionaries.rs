//! Dictionary compression on one engine: training, compressing stored values, charging and retiring.

use ringhold_model::{
    cluster::Quota,
    config::{Backend, CacheConfig},
    wire::{Action, CompressionReply, CompressionRequest, Ttl, decode, encode},
};
use xxhash_rust::xxh3::xxh3_64;

use super::rig::{DEFAULT, ME, New, OTHER, Rig, unlimited};
use crate::{Engine, Loader, Now, Options, Outcome, Trained, seal::Dictionary};

/// Returns a JSON document. Those of one shape have the same field names, and share nothing with other shapes.
pub(super) fn document(shape: u64, number: u64) -> Vec<u8> {
    let name = |at: u64| format!("{:x}{:x}", xxh3_64(&[shape as u8, at as u8]), xxh3_64(&[at as u8, 0, shape as u8]));
    let fields: Vec<_> = (0..10).map(|at| format!(r#""{}":{}"#, name(at), number * at % 997)).collect();
    format!("{{{}}}", fields.join(",")).into_bytes()
}

/// Runs the work of compression until none is due, and returns the last dictionary that it trained.
pub(super) fn compress(engine: &Engine, now: Now) -> Option<Trained> {
    let mut trained = None;
    while engine.has_compression_work(now) {
        trained = engine.compress_some(now).or(trained);
    }
    while engine.step(now) {}
    trained
}

fn compressing() -> CacheConfig {
    CacheConfig { compression_enabled: true, ..unlimited() }
}

impl Rig {
    fn with_dictionaries(config: CacheConfig) -> Self {
        let mut rig = Self::new(config);
        rig.state.dictionary_namespaces.insert(DEFAULT);
        rig.apply();
        rig
    }

    fn put_documents(&mut self, shape: u64, numbers: std::ops::Range<u64>) {
        numbers.for_each(|number| self.put(&format!("k{number}"), &document(shape, number)));
    }

    /// Lets an hour pass, so that any pause has ended, and runs the work that is due.
    fn compress(&mut self) -> Option<Trained> {
        self.advance(3_600_000);
        compress(&self.engine, self.now)
    }

    fn opened(&self, key: &str) -> Vec<u8> {
        let Outcome::Hit(mut item) = self.run(key, Action::Peek) else { panic!("{key} is missing") };
        let size = item.info().size;
        self.engine.open((self.namespace, Backend::Memory), &mut item).unwrap();
        assert_eq!(size, item.block.value().len() as u64);
        item.block.value().to_vec()
    }

    fn assert_documents(&self, shape: u64, numbers: std::ops::Range<u64>) {
        numbers.for_each(|number| assert_eq!(self.opened(&format!("k{number}")), document(shape, number)));
    }

    fn report(&self) -> CompressionReply {
        self.engine.compression_report(CompressionRequest::new(self.namespace, false)).unwrap()
    }
}

#[test]
fn the_first_thousand_values_get_a_dictionary_and_shrink_in_place() {
    let mut rig = Rig::with_dictionaries(compressing());
    rig.put_documents(0, 0..500);
    assert_eq!(rig.compress(), None);
    rig.put_documents(0, 500..1_000);
    let before = rig.report().bytes;
    assert_eq!(rig.compress().map(|trained| trained.number), Some(1));
    let (report, stats) = (rig.report(), rig.stats());
    assert!(report.bytes * 2 < before, "{report:?}, {before} before");
    assert!(stats.compression_ratio().unwrap() > 4.0, "{stats:?}");
    assert_eq!([stats.bytes, rig.engine.occupancy().1], [report.bytes + report.dictionary_bytes; 2]);
    rig.put_documents(0, 1_000..2_000);
    assert!(rig.report().bytes < before);
    rig.assert_documents(0, 0..2_000);
}

#[test]
fn a_few_documents_among_many_small_values_get_a_dictionary() {
    let mut rig = Rig::with_dictionaries(compressing());
    (0..60_000).for_each(|number| rig.put(&format!("small{number}"), b"1"));
    rig.put_documents(0, 0..1_000);
    assert!(rig.compress().is_some());
}

#[test]
fn compressing_stored_values_keeps_the_eviction_order() {
    let mut rig = Rig::with_dictionaries(CacheConfig { max_items: 1_000, ..compressing() });
    rig.put_documents(0, 0..1_000);
    rig.compress().unwrap();
    rig.put_documents(0, 1_000..1_500);
    assert!((0..1_500).all(|number| rig.peek(&format!("k{number}")).is_some() == (number >= 500)));
}

#[test]
fn values_of_any_size_and_content_come_back() {
    let mut rig = Rig::with_dictionaries(compressing());
    rig.put_documents(0, 0..1_000);
    rig.compress().unwrap();
    for length in (2..300).chain([32 << 10, (32 << 10) + 1, 1 << 16, 1 << 17]) {
        let noise = (0..length - 2).map(|at: u32| xxh3_64(&at.to_le_bytes()) as u8);
        for (inside, shrinks) in [(vec![b'x'; length as usize - 2], length >= 64), (noise.collect(), false)] {
            let value = [b"\"", &inside[..], b"\""].concat();
            rig.put("k", &value);
            assert_eq!(rig.opened("k"), value);
            assert_eq!(rig.peek("k").unwrap().len() < value.len(), shrinks, "{length}");
        }
    }
}

#[test]
fn a_new_ttl_keeps_the_dictionary_of_a_value() {
    let mut rig = Rig::with_dictionaries(compressing());
    rig.put_documents(0, 0..1_000);
    rig.compress().unwrap();
    let n = rig.next();
    rig.run("k1", Action::Touch { n, ttl: Ttl::Millis(5_000), when: Vec::new() });
    let ttl = Ttl::ThenStale { ttl_ms: Some(5_000), stale_ms: 100 };
    rig.set("k2", &New { ttl, tags: vec!["tag"], ..New::value(&document(0, 2)) });
    rig.assert_documents(0, 0..3);
}

#[test]
fn only_a_clear_gain_replaces_a_dictionary_and_the_old_one_lives_while_it_is_needed() {
    let mut rig = Rig::with_dictionaries(compressing());
    rig.put_documents(0, 0..1_000);
    rig.compress().unwrap();
    rig.put_documents(0, 0..1_000);
    assert_eq!(rig.compress(), None);
    let Outcome::Hit(mut read) = rig.run("k0", Action::Get) else { panic!("it is there") };
    rig.put_documents(1, 0..1_000);
    assert_eq!(rig.compress().map(|trained| trained.number), Some(2));
    assert_eq!(rig.report().dictionaries, 2, "a response still needs the first");
    rig.engine.open((DEFAULT, Backend::Memory), &mut read).unwrap();
    assert_eq!((read.block.value(), rig.report().dictionaries), (&document(0, 0)[..], 1));
    rig.assert_documents(1, 0..1_000);
}

#[test]
fn random_values_get_no_dictionary() {
    let mut rig = Rig::with_dictionaries(compressing());
    for number in 0..1_000_u64 {
        let value: Vec<u8> = (0..40).flat_map(|at| xxh3_64(&(number * 40 + at).to_le_bytes()).to_le_bytes()).collect();
        rig.put(&format!("k{number}"), &[b"\"", &value[..]].concat());
    }
    assert_eq!((rig.compress(), rig.report().dictionaries), (None, 0));
}

#[test]
fn a_clear_frees_the_dictionary_even_if_a_write_raced_it() {
    let mut rig = Rig::with_dictionaries(compressing());
    rig.put_documents(0, 0..1_000);
    rig.compress().unwrap();
    let current = |rig: &Rig| rig.engine.view.load().with_dictionary[0].sealing.dictionary.clone().unwrap();
    let before = current(&rig).compressor.load_full();
    rig.clear();
    assert!(!rig.report().has_dictionary);
    // The write took the compressor before the clear, and reaches its shard afterwards.
    current(&rig).compressor.store(before);
    rig.put_documents(0, 0..1);
    current(&rig).compressor.store(None);
    assert_eq!(rig.report().dictionaries, 1);
    rig.compress();
    rig.assert_documents(0, 0..1);
    assert_eq!((rig.report().dictionaries, rig.engine.occupancy().1), (0, rig.report().bytes));
}

#[test]
fn encryption_retires_the_dictionary_and_encrypted_values_never_reach_one() {
    let keys = crate::seal::Keys::parse(&"ab".repeat(32)).unwrap();
    let sealer = crate::seal::Sealer::new(&crate::seal::Settings { keys, threshold: 1_024 }).unwrap();
    let mut rig = Rig::with(Options { sealer: sealer.into(), ..Options::new(5) }, compressing());
    rig.state.dictionary_namespaces.insert(DEFAULT);
    rig.apply();
    rig.put_documents(0, 0..1_000);
    rig.compress().unwrap();
    rig.configure(DEFAULT, CacheConfig { encryption_enabled: true, ..compressing() });
    rig.assert_documents(0, 0..1_000);
    rig.put_documents(1, 0..1_000);
    assert_eq!((rig.compress(), rig.report().dictionaries, rig.engine.dictionary_bytes()), (None, 0, 0));
    rig.configure(DEFAULT, compressing());
    assert_eq!(rig.compress(), None);
    rig.assert_documents(1, 0..1_000);
}

#[test]
fn a_full_namespace_evicts_its_own_items_for_its_dictionary() {
    const LIMIT: u64 = 1 << 20;
    let mut rig = Rig::new(unlimited());
    rig.put("neighbour", b"1");
    rig.namespace = OTHER;
    rig.state.dictionary_namespaces.insert(OTHER);
    rig.state.namespaces.get_mut(&OTHER).unwrap().quota = Quota { max_memory: 2 * LIMIT, ..Quota::default() };
    rig.configure(OTHER, CacheConfig { max_memory: LIMIT, ..compressing() });
    rig.put_documents(0, 0..5_000);
    let evictions = rig.stats().evictions;
    while rig.engine.compress_some(rig.now).is_none() {}
    rig.settle();
    let (stats, info) = (rig.stats(), rig.engine.view.load().with_dictionary[0].clone());
    assert!(stats.bytes <= LIMIT && stats.evictions > evictions, "{stats:?}");
    assert_eq!(
        [info.pool.budget.as_ref().unwrap().bytes(), info.allowance.as_ref().unwrap().led.bytes()],
        [stats.bytes; 2]
    );
    rig.state.namespaces.remove(&OTHER);
    rig.apply();
    drop(info);
    rig.compress();
    rig.compress();
    rig.namespace = DEFAULT;
    assert_eq!((rig.engine.occupancy(), rig.engine.dictionary_bytes()), ((1, rig.stats().bytes), 0));
}

#[test]
fn saved_ranges_have_each_dictionary_once() {
    let mut rig = Rig::with_dictionaries(compressing());
    rig.put_documents(0, 0..1_000);
    rig.compress().unwrap();
    rig.put_documents(1, 1_000..3_000);
    rig.advance(10_000);
    while rig.engine.compress_some(rig.now).is_none() {}
    rig.put_documents(1, 2_000..3_000);
    let (mut file, mut dictionaries) = (Vec::new(), 0);
    let write = |part: &crate::SavedPart<'_>| {
        dictionaries += usize::from(matches!(part, crate::SavedPart::Dictionary(_)));
        encode(part).map(|bytes| file.push(bytes))
    };
    rig.engine.save(rig.now, write).unwrap();
    let mut loader = Loader::new(Engine::new(Options::new(5)), &rig.state, ME, 0, rig.now);
    file.iter().for_each(|bytes| loader.add(decode(bytes).unwrap()).unwrap());
    rig.engine = loader.finish();
    rig.apply();
    assert_eq!((dictionaries, rig.report().dictionaries, rig.report().has_dictionary), (2, 2, true));
    rig.assert_documents(0, 0..1_000);
    rig.assert_documents(1, 1_000..3_000);
}

#[test]
fn the_estimate_matches_what_a_dictionary_then_saves() {
    let mut rig = Rig::new(compressing());
    rig.put_documents(0, 0..5_000);
    (0..5_000).for_each(|number| rig.put(&format!("small{number}"), b"1"));
    let estimate = rig.engine.compression_report(CompressionRequest::new(DEFAULT, true)).unwrap();
    assert_eq!(estimate.dictionaries, 0);
    rig.state.dictionary_namespaces.insert(DEFAULT);
    rig.apply();
    rig.compress().unwrap();
    let error = estimate.estimated_bytes.unwrap() as f64 / rig.stats().bytes as f64;
    assert!((0.95..1.05).contains(&error), "{error}");
}

#[test]
fn damage_and_other_dictionaries_give_an_error_and_never_another_value() {
    let mut rig = Rig::with_dictionaries(compressing());
    rig.put_documents(0, 0..1_000);
    rig.compress().unwrap();
    let (value, dictionary) = (rig.peek("k1").unwrap(), rig.engine.shared.dictionaries.of(DEFAULT).remove(0));
    for bit in 0..8 * (value.len() - crate::seal::REFERENCE_BYTES) {
        let mut damaged = value.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(dictionary.decompress(&damaged).is_err() && dictionary.decompress(&value[..bit / 8]).is_err(), "{bit}");
    }
    let sent = dictionary.to_ref();
    let other = Dictionary::new(OTHER, sent.label.generation, 1, sent.bytes).unwrap();
    assert!(other.decompress(&value).is_err());
    assert!(
        Dictionary::from_ref(&crate::seal::DictionaryRef { bytes: &sent.bytes[..sent.bytes.len() - 1], ..sent })
            .is_none()
    );
    assert_eq!(format!("{dictionary:?}{sent:?}"), format!("{0:?}{0:?}", sent.label), "its bytes are never printed");
}
