//! Tests that no setting which protects or places data is overlooked, and that nothing irrelevant refuses a start.

use super::{Given, Role, Settings, build_for};

const KEY: &str = "CACHE_API_KEY=4f6c1d0e9b7a42c58d3e";

pub(super) fn start(role: Role, file: &str, environment: &[(&str, &str)]) -> Result<Settings, String> {
    let (path, mut given) = (tempfile::NamedTempFile::new().expect("a file"), Given::default());
    std::fs::write(&path, file).expect("it is written");
    given.add_file(path.path()).expect("it is read");
    given.add_environment(environment.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    build_for(role, &given).map_err(|errors| errors.to_string())
}

pub(super) fn dev(file: &str, environment: &[(&str, &str)]) -> Settings {
    start(Role::Dev, file, environment).unwrap_or_else(|errors| panic!("{file} {environment:?}: {errors}"))
}

fn is_authenticated(file: &str, environment: &[(&str, &str)]) -> bool {
    dev(file, environment).router.options.authentication.is_some()
}

#[test]
fn a_name_counts_in_any_letter_case() {
    assert!(is_authenticated("cache_auth_enabled=true", &[]));
    assert!(is_authenticated("", &[("Cache_Auth_Enabled", "1")]));
    let settings = dev("redis_url=redis://a\ntls_cert_file=a\ntls_key_file=b", &[("ringhold_data", "/data")]);
    assert!(settings.node.backends.redis.is_some() && settings.router.options.tls.is_some());
    assert_eq!((settings.node.data.to_str(), settings.warnings.len()), (Some("/data"), 0));
    assert!(start(Role::Dev, "cache_auth_enabled=ture", &[]).is_err());
}

#[test]
fn the_upper_case_name_wins_unless_a_later_one_turns_a_protection_on() {
    assert!(is_authenticated("CACHE_AUTH_ENABLED=true\ncache_auth_enabled=false", &[("cache_auth_enabled", "0")]));
    assert!(is_authenticated("CACHE_AUTH_ENABLED=false\ncache_auth_enabled=true", &[]));
    assert!(is_authenticated("", &[("cache_auth_enabled", "true"), ("CACHE_AUTH_ENABLED", "false")]));
    assert!(!is_authenticated("cache_auth_enabled=true", &[("CACHE_AUTH_ENABLED", "false")]));
    assert_eq!(dev("RINGHOLD_DATA=a", &[("ringhold_data", "b")]).node.data.to_str(), Some("a"));
}

#[test]
fn a_protection_or_a_place_that_would_be_overlooked_refuses_the_start() {
    for (name, value, meant) in [
        ("CACHE_AUTH_ENABLE", "true", "CACHE_AUTH_ENABLED"),
        ("cache_auth_enable", "true", "CACHE_AUTH_ENABLED"),
        ("cache.auth.enabled", "true", "CACHE_AUTH_ENABLED"),
        ("CACHE_AUTH", "true", "CACHE_AUTH_ENABLED"),
        ("RINGHOLD_AUTH_ENABLED", "true", "CACHE_AUTH_ENABLED"),
        ("RINGHOLD_TLS_CERT_FILE", "hunter2", "TLS_CERT_FILE"),
        ("RINGHOLD_CLUSTER_SECRETS", "hunter2", "RINGHOLD_CLUSTER_SECRET"),
        ("RINGHOLD_SEED", "a:1", "RINGHOLD_SEEDS"),
    ] {
        for errors in [start(Role::Dev, &format!("{name}={value}"), &[]), start(Role::Dev, "", &[(name, value)])] {
            let errors = errors.expect_err(name);
            assert!(errors.contains(&format!("did you mean {meant}?")) && !errors.contains("hunter2"), "{errors}");
        }
    }
    for line in [
        "set CACHE_AUTH_ENABLED=true",
        "- CACHE_AUTH_ENABLED=true",
        "$env:CACHE_AUTH_ENABLED=\"true\"",
        "\"CACHE_AUTH_ENABLED\": true,",
        "cache-auth-enabled=true",
        "CACHE_AUTH_ENABLED=${NO_SUCH_THING}",
        "RINGHOLD_CLUSTER_SECRET=${NO_SUCH_THING}",
        "RINGHOLD_DATA=${NO_SUCH_THING}/data",
    ] {
        assert!(start(Role::Dev, line, &[]).expect_err(line).contains("line 1"));
    }
}

#[test]
fn overridden_settings_and_unused_credentials_refuse_no_start() {
    for line in ["CACHE_AUTH_ENABLE=true", "CACHE_AUTH_ENABLED=$(cat x)", "cache_auth_enabled=maybe"] {
        assert!(is_authenticated(line, &[("CACHE_AUTH_ENABLED", "true")]));
        assert!(is_authenticated(&format!("{line}\nCACHE_AUTH_ENABLED=true"), &[]));
    }
    assert!(is_authenticated("CACHE_AUTH_ENABLED=true", &[("CACHE_AUTH_ENABLE", "true")]));
    for line in ["CACHE_API_KEY=$(cat x)", "CACHE_API_KEYS=a", "CACHE_JWT_PREVIOUS_SECRET=a", "REDIS_PASSWORD='a"] {
        dev(line, &[]);
        let used = [("CACHE_AUTH_ENABLED", "true"), ("REDIS_URL", "redis://a")];
        assert!(start(Role::Dev, line, &used).is_err(), "{line}");
    }
    let url = "DATABASE_URL=postgres://a/b?service=c";
    assert!(start(Role::Router, url, &[]).is_ok() && start(Role::Node, url, &[]).is_err());
}

#[test]
fn the_variables_of_other_programs_change_nothing() {
    let others = [
        ("host", "0.0.0.0"),
        ("port", "5432"),
        ("allowed_origins", "*"),
        ("allowed_hosts", "*"),
        ("database_url", "mongodb://db/shop"),
        ("cache_backend", "django_redis"),
        ("cache_dir", "/tmp"),
        ("CACHE_AUTH", "a-password"),
        ("CACHE_REDIS_URL", "redis://flask"),
        ("CACHE_PORT", "tcp://10.0.0.1:8000"),
        ("RINGHOLD_PORT", "tcp://10.0.0.1:8000"),
        ("RINGHOLD_NODE_4", "1"),
        ("RINGHOLD_URL", "http://a"),
        ("RINGHOLD_CA_FILE", "ca.crt"),
        ("DATABASE_URI", "postgres://shop"),
    ];
    let file = others.map(|(name, value)| format!("{name}={value}\n")).concat();
    let shown =
        |settings: Settings| format!("{:?}", (settings.router.host, settings.router.port, settings.node.backends));
    for settings in [dev(&file, &[]), dev("", &others)] {
        assert_eq!(settings.router.options.allowed_origins, ["http://localhost:3000"]);
        assert_eq!(shown(settings), shown(dev("", &[])));
    }
}

#[test]
fn a_placeholder_refuses_the_start_only_where_it_would_grant_access() {
    for line in [
        "CACHE_API_KEY=your_cache_api_key",
        "cache_api_key=THE_BOOTSTRAP_API_KEY",
        "CACHE_API_KEY='$(openssl rand -hex 32)'",
        "CACHE_JWT_SECRET=a-long-random-text-CHANGE-ME-in-production",
        "CACHE_JWT_SECRET=4f6c1d0e9b7a42c58d3e\nCACHE_JWT_PREVIOUS_SECRET=your-256-bit-secret",
    ] {
        let on = format!("CACHE_AUTH_ENABLED=true\n{line}");
        for role in [Role::Dev, Role::Router] {
            assert!(start(role, &on, &[]).expect_err(line).contains("placeholder"));
        }
        assert!(start(Role::Node, &on, &[]).is_ok() && !is_authenticated(line, &[]), "{line}");
    }
    assert!(is_authenticated(&format!("CACHE_AUTH_ENABLED=true\nCACHE_API_KEY=your_cache_api_key\n{KEY}"), &[]));
}
