//! Sample data for the analytics examples in the OpenAPI document.

use ringhold_model::{
    NamespaceId,
    config::{Backend, DataType},
    wire::{
        Amount, EvictionCauses, HistogramParts, HotKey, HotKeys, KeyUse, Minute, MinuteEnd, Operation, OperationTimes,
        Prefixes, Recent, SpaceStats, Survey, Usage,
    },
};
use ringhold_rest_core::openapi::example::{KEY, NOW_MS};

use super::hour::{UseInMinute, hour};

pub(super) fn usage() -> Usage {
    let user = KeyUse { hits: 800, misses: 50, writes: 300 };
    let minute = NOW_MS / 60_000;
    Usage {
        hot_keys: HotKeys {
            window_ms: 412_000,
            keys: vec![
                HotKey { key: KEY.into(), count: 240, error: 2 },
                HotKey { key: "config:app".into(), count: 90, error: 0 },
            ],
            unlisted_max: 3,
        },
        prefixes: Prefixes {
            rows: vec![(None, KeyUse { hits: 3, misses: 1, writes: 4 }), (Some("user".into()), user)],
            other: KeyUse { hits: 97, misses: 49, writes: 1_016 },
        },
        minutes: vec![Minute {
            minute,
            operations: 120,
            hits: 90,
            misses: 10,
            sets: 19,
            deletes: 1,
            ..Minute::default()
        }],
        recent: Recent { minute: 1_380, minutes_5: 6_000, minutes_15: 9_000 },
        evictions: EvictionCauses { max_items: 78, lowered_limit: 2, ..EvictionCauses::default() },
        operations: vec![times(Operation::Get, 1_000), times(Operation::Set, 1_300), times(Operation::Batch, 12)],
        failed: 1,
        deferred: 17,
    }
}

/// Returns only the last two minutes of the hour, to keep the example short.
pub(super) fn minutes(usage: &Usage) -> Vec<UseInMinute> {
    let ends = usage.minutes.iter().map(|counted| MinuteEnd {
        minute: counted.minute,
        ranges: 1_024,
        items: 1_200,
        fullest: (520_000, 104_857_600),
        times_us: HistogramParts(vec![(15, 110), (47, 10)]),
    });
    hour(&usage.minutes, &ends.collect::<Vec<_>>(), 1_024, NOW_MS).split_off(58)
}

fn times(operation: Operation, count: u64) -> OperationTimes {
    let times_us = HistogramParts(vec![(15, count - 3), (47, 2), (959, 1)]);
    OperationTimes { operation, count, sum_us: 14 * (count - 3) + 45 * 2 + 900, times_us }
}

pub(super) fn survey() -> Survey {
    let amount = |items, bytes| Amount { items, bytes };
    let mut ttl = [Amount::default(); 7];
    (ttl[0], ttl[2], ttl[3], ttl[6]) =
        (amount(100, 40_000), amount(900, 360_000), amount(150, 60_000), amount(50, 20_000));
    Survey {
        total: amount(1_200, 480_000),
        looked_at: 1_200,
        types: vec![(DataType::String, amount(300, 60_000)), (DataType::Dictionary, amount(900, 420_000))],
        prefixes: vec![(None, amount(40, 8_000)), (Some("user".into()), amount(1_160, 472_000))],
        other_prefixes: Amount::default(),
        ttl,
    }
}

pub(super) fn space() -> SpaceStats {
    SpaceStats {
        items: 1_200,
        bytes: 480_000,
        hits: 900,
        misses: 100,
        ..SpaceStats::empty(NamespaceId(1), Backend::Memory)
    }
}
