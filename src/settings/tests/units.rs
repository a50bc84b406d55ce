//! Tests that settings accept sizes and durations with units, and names in any letter case.

use super::{Given, VARIABLES, build};

fn meaning(name: &'static str, value: &str) -> Result<String, String> {
    let mut given = Given::default();
    given.add_flags(&[(name, value.to_owned())].into());
    let mut settings = build(&given).map_err(|errors| errors.to_string())?;
    // A small size without a unit means the same, but is warned of.
    settings.warnings.clear();
    Ok(format!("{settings:?}"))
}

#[test]
fn every_size_and_time_means_the_same_with_a_unit_as_without() {
    let mut tested = 0;
    for variable in VARIABLES {
        let (plain, with_unit) = match variable.expected.split(',').next() {
            Some("bytes") if variable.name == "CACHE_MAX_MEMORY" => ("2097152", "2mb"),
            Some("bytes") => ("2048", "2kb"),
            Some("seconds") => ("7200", "2h"),
            Some("milliseconds") => ("2000", "2s"),
            _ => continue,
        };
        let expected = meaning(variable.name, plain).unwrap();
        assert_eq!(meaning(variable.name, with_unit).as_ref(), Ok(&expected), "{}", variable.name);
        tested += 1;
    }
    assert_eq!(tested, 19);
}

#[test]
fn bounds_apply_to_the_converted_value() {
    for (name, value) in
        [("CACHE_MAX_VALUE_SIZE", "65mb"), ("CACHE_CLEANUP_INTERVAL", "2d"), ("CACHE_MAX_TTL", "500ms")]
    {
        assert!(meaning(name, value).is_err_and(|errors| errors.contains(name)), "{name}={value}");
    }
}

#[test]
fn names_may_have_any_letter_case() {
    for (name, value) in [
        ("CACHE_STRATEGY", "W_TinyLFU"),
        ("CACHE_BACKEND", "File"),
        ("CACHE_WRITE_STORE", "FILE"),
        ("CACHE_SERIALIZATION_FORMAT", "MsgPack"),
        ("RINGHOLD_STORE", "Redb"),
        ("RINGHOLD_LOG_FORMAT", "JSON"),
        ("RINGHOLD_REDIS_PORT", "OFF"),
    ] {
        assert_eq!(meaning(name, value), Ok(meaning(name, &value.to_lowercase()).unwrap()), "{name}");
    }
}
