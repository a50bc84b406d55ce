//! Tests that a setting takes effect as it was meant, or is refused.

use super::{
    Role, VARIABLES,
    neglect::{dev, start},
};

#[test]
fn a_log_level_may_be_spelt_as_in_other_languages() {
    for (given, filter) in [
        ("warning", "warn"),
        ("WARN", "warn"),
        ("CRITICAL", "error"),
        ("fatal", "error"),
        ("off", "off"),
        (" Info , ringhold-raft=WARNING,", "info,ringhold_raft=warn"),
        ("ringhold_node::tiering", "ringhold_node::tiering"),
        ("warn,openraft,[span]=debug", "warn,openraft,[span]=debug"),
    ] {
        let settings = dev("", &[("RUST_LOG", given)]);
        assert_eq!((settings.log.filter.as_str(), settings.warnings.len()), (filter, 0), "{given}");
    }
}

#[test]
fn no_log_filter_turns_the_log_off_by_accident() {
    for given in
        ["verbose", "inof", "20", "true", "info,degub", "ringhold:debug", "info;ringhold=debug", "\"info\"", ","]
    {
        assert!(start(Role::Dev, "", &[("RUST_LOG", given)]).expect_err(given).contains("RUST_LOG"));
    }
    let settings = dev("RUST_LOG=shop=debug", &[]);
    assert!(settings.log.filter.starts_with("warn,") && settings.warnings[0].contains("RUST_LOG"), "{settings:?}");
}

#[test]
fn a_path_that_only_a_shell_would_expand_is_refused() {
    let is_path = |name: &&str| name.ends_with("_FILE") || name.ends_with("_PATH");
    let others = ["RINGHOLD_DATA", "RINGHOLD_CONFIG", "CACHE_JWT_JWKS"];
    let names = VARIABLES.iter().map(|variable| variable.name).filter(is_path).chain(others);
    let paths = ["~", "~/data", "~ada/data", "$HOME/data", "${HOME}", "\"/data\""];
    let urls = ["sqlite:///~/cache.db", "postgres://db/shop?sslmode=require&sslrootcert=~/ca.pem"];
    let cases = names.flat_map(|name| paths.map(|path| (name, path))).chain(urls.map(|url| ("DATABASE_URL", url)));
    for (name, path) in cases {
        let errors = start(Role::Dev, "", &[(name, path)]).expect_err(name);
        assert!(errors.lines().any(|line| line.contains(name) && line.contains("only a shell")), "{path}: {errors}");
    }
    for path in ["./~/data", "/srv/~ada", "data~", "~data.old", "a$b"] {
        assert_eq!(dev("", &[("RINGHOLD_DATA", path)]).node.data.to_str(), Some(path));
    }
    dev("DATABASE_URL=postgres://ada:a=~@db/shop?password=~", &[]);
}

fn password(lines: &str) -> Result<String, String> {
    let settings = start(Role::Dev, &format!("REDIS_URL=redis://a\n{lines}"), &[])?;
    assert_eq!(settings.warnings, [""; 0], "{lines}");
    Ok(settings.node.backends.redis.and_then(|redis| redis.password).unwrap_or_default())
}

#[test]
fn a_password_never_loses_a_character() {
    for written in [
        r#"k7"Qp"2x"#,
        "k7'Qp'2x",
        r#""k7"Qp"#,
        r#"Qp-"k7""#,
        r#""k7"Qp"2x""#,
        r"k7\\Qp",
        r"k7\$Qp",
        r"k7\'Qp",
        "#Qp",
        "$Qp",
    ] {
        for lines in [format!("REDIS_PASSWORD={written}"), format!("SHARED={written}\nREDIS_PASSWORD=${{SHARED}}")] {
            let errors = password(&lines).expect_err(&lines);
            assert!(errors.contains("REDIS_PASSWORD") && errors.contains("single quotes"), "{errors}");
            assert!(!errors.contains("Qp"), "{errors}");
        }
    }
    for line in [r#"REDIS_URL=redis://:k7"Qp"2x@a"#, "RINGHOLD_DATA=/srv/o'neil/d'arc"] {
        assert!(start(Role::Dev, line, &[]).expect_err(line).contains("single quotes"));
    }
}

#[test]
fn a_password_that_all_tools_read_alike_is_accepted() {
    for (written, meant) in [
        (r#"'k7"Qp"2x\'"#, r#"k7"Qp"2x\"#),
        (r#""k7'Qp\"2x" # it's "new""#, r#"k7'Qp"2x"#),
        ("k7'Qp # Ada's", "k7'Qp"),
        ("k7$_!`Qp`#2x", "k7$_!`Qp`#2x"),
    ] {
        assert_eq!(password(&format!("_=x\nOTHER=a'b'c\nREDIS_PASSWORD={written}")).as_deref(), Ok(meant));
    }
    assert_eq!(dev("BASE=/srv\nRINGHOLD_DATA=\"$BASE\"/data", &[]).node.data.to_str(), Some("/srv/data"));
}

#[test]
fn a_host_or_an_origin_that_could_never_match_is_corrected_or_refused() {
    let options =
        dev("ALLOWED_HOSTS=.Example.com,cache.test.\nALLOWED_ORIGINS=https://a:443,http://b:80,http://c:443", &[]);
    assert_eq!(options.router.options.allowed_hosts, [".example.com", "cache.test"]);
    assert_eq!(options.router.options.allowed_origins, ["https://a", "http://b", "http://c:443"]);
    for line in [
        "ALLOWED_HOSTS=.",
        "ALLOWED_HOSTS=a..b",
        "ALLOWED_HOSTS=*.example.com",
        "ALLOWED_ORIGINS=https://.example.com",
        "RINGHOLD_TRUSTED_PROXIES=.example.com",
    ] {
        start(Role::Dev, line, &[]).expect_err(line);
    }
}
