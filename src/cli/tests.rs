//! Tests the parsing of the command line, and the examples in its help.

use std::ffi::OsString;

use super::*;
use crate::settings::VARIABLES;

fn parsed(line: &str) -> Cli {
    try_parsed(line).unwrap_or_else(|error| panic!("{line}: {error}"))
}

fn try_parsed(line: &str) -> Result<Cli, clap::Error> {
    parse(&line.split(' ').map(OsString::from).collect::<Vec<_>>())
}

#[test]
fn the_command_line_is_consistent() {
    parse::command().debug_assert();
}

#[test]
fn every_command_has_examples_and_exit_codes_in_its_help() {
    fn check(mut command: clap::Command, path: &str) {
        let path = format!("{path} {}", command.get_name());
        let help = command.render_long_help().to_string();
        assert!(help.contains("EXAMPLES:") && help.contains("EXIT CODES:"), "{path} has no examples");
        for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help") {
            check(inner.clone(), &path);
        }
    }
    let mut command = parse::command();
    command.build();
    check(command, "");
}

#[test]
fn every_example_of_this_program_can_be_typed() {
    let commands = examples_in_help(parse::command());
    assert!(commands.len() > 30, "{commands:?}");
    for words in commands {
        let words: Vec<_> = words.into_iter().map(OsString::from).collect();
        if let Err(error) = parse(&words) {
            assert!(!error.use_stderr(), "{words:?}: {error}");
        }
    }
}

fn examples_in_help(command: clap::Command) -> Vec<Vec<String>> {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let calls = help.lines().filter_map(|line| Some(&line[line.find("ringhold ")?..])).map(words);
    let mut all: Vec<_> = calls.collect();
    for inner in command.get_subcommands() {
        all.extend(examples_in_help(inner.clone()));
    }
    all
}

/// Splits a line into words as a shell would, up to a comment, pipe or redirection.
fn words(line: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut is_quoted = false;
    for letter in line.chars() {
        match letter {
            '\'' => is_quoted = !is_quoted,
            ' ' if !is_quoted => words.push(String::new()),
            _ => words.last_mut().unwrap().push(letter),
        }
    }
    words.retain(|word| !word.is_empty());
    let end = words.iter().position(|word| matches!(word.as_str(), "#" | "|" | "||" | "&&" | ">"));
    words.truncate(end.unwrap_or(words.len()));
    words
}

#[test]
fn nothing_at_all_means_dev() {
    assert!(parsed("ringhold").command.is_none());
}

#[test]
fn flags_without_a_command_are_those_of_dev() {
    let Some(Command::Dev(flags)) = parsed("ringhold --nodes 5 --port 9000").command else { panic!("not dev") };
    assert_eq!(flags.given["RINGHOLD_DEV_NODES"], "5");
    assert_eq!(flags.given["PORT"], "9000");
}

#[test]
fn a_wrong_flag_of_a_command_is_not_taken_for_one_of_dev() {
    let error = try_parsed("ringhold get a --nodes 5").unwrap_err().to_string();
    assert!(error.contains("--nodes") && !error.contains("dev"), "{error}");
}

#[test]
fn every_variable_is_a_flag_of_some_role() {
    let roles = [("dev", "dev"), ("node", "node"), ("router", "router")];
    for variable in VARIABLES {
        let role = roles.iter().find(|(_, name)| variable.roles.iter().any(|role| role.to_string() == *name)).unwrap();
        let line = format!("ringhold {} --{} 1", role.0, variable.flag);
        let given = match parsed(&line).command {
            Some(Command::Dev(flags)) => flags.given,
            Some(Command::Node(flags)) => flags.given,
            Some(Command::Router(flags)) => flags.given,
            other => panic!("{other:?}"),
        };
        assert_eq!(given.into_iter().collect::<Vec<_>>(), [(variable.name, "1".to_owned())], "{line}");
    }
}

#[test]
fn a_boolean_flag_alone_means_true() {
    let Some(Command::Dev(flags)) = parsed("ringhold dev --cache-auth-enabled --port 1").command else { panic!() };
    assert_eq!(flags.given["CACHE_AUTH_ENABLED"], "true");
    let Some(Command::Dev(flags)) = parsed("ringhold dev --cache-metrics-enabled false").command else { panic!() };
    assert_eq!(flags.given["CACHE_METRICS_ENABLED"], "false");
}

#[test]
fn a_negative_value_reaches_the_check_that_names_it() {
    let Some(Command::Dev(flags)) = parsed("ringhold dev --cache-max-items -1").command else { panic!() };
    assert_eq!(flags.given["CACHE_MAX_ITEMS"], "-1");
}

#[test]
fn global_options_stand_before_or_after_the_command() {
    for line in ["ringhold --url http://a:1/ -n shop -o json get k", "ringhold get k --url http://a:1 -n shop -o json"]
    {
        let global = parsed(line).global;
        assert_eq!((global.url.as_str(), global.namespace.as_deref()), ("http://a:1", Some("shop")));
        assert_eq!(global.output, Output::Json);
    }
}

#[test]
fn a_wrong_url_or_namespace_is_refused_with_a_hint() {
    for (line, hint) in [
        ("ringhold --url localhost get k", "http://localhost:8000"),
        ("ringhold --url https://a?b get k", "no query"),
        ("ringhold --url ftp://a get k", "http://localhost:8000"),
        ("ringhold -n a/b get k", "1 to 64 letters"),
        ("ringhold config set max_items", "name=value"),
        ("ringhold cluster plan --weight 4", "node=weight"),
        ("ringhold cluster plan --weight 4=much", "node=weight"),
        ("ringhold cluster weight 4 much", "or default"),
        ("ringhold cluster status --watch --every 0", "from 0.1 to 3600"),
        ("ringhold export /backup --every 5", "such as 90s"),
        ("ringhold export /backup --every 0h", "from 1s"),
        ("ringhold cluster drain 3 --wait --cancel", "cannot be used with"),
        ("ringhold cluster drain node-3", "invalid digit"),
    ] {
        let error = try_parsed(line).unwrap_err();
        assert_eq!(error.exit_code(), 2);
        assert!(error.to_string().contains(hint), "{error}");
    }
}

#[test]
fn clearing_everything_must_be_said() {
    assert!(try_parsed("ringhold clear").is_err());
    assert!(try_parsed("ringhold clear --all").is_ok());
    assert!(try_parsed("ringhold clear a --all").is_err());
}

#[test]
fn a_value_may_be_negative() {
    let Some(Command::Set(StoreArgs { item: set, .. })) = parsed("ringhold set k -5 --ttl 3").command else {
        panic!("not set")
    };
    assert_eq!((set.value.as_deref(), set.ttl), (Some("-5"), Some(3)));
    let Some(Command::Set(StoreArgs { item: set, .. })) = parsed("ringhold set k --string -- -x").command else {
        panic!("not set")
    };
    assert_eq!((set.value.as_deref(), set.string), (Some("-x"), true));
}

#[test]
fn a_time_to_live_is_seconds_or_a_time_with_units() {
    for (text, seconds) in [
        ("0", 0),
        ("600", 600),
        ("90s", 90),
        ("10m", 600),
        ("1h30m", 5_400),
        ("1h 30min", 5_400),
        ("2 days", 172_800),
        ("1w", 604_800),
    ] {
        for command in [&["set", "k", "v"][..], &["getset", "k", "v"], &["incr", "k"], &["touch", "k"]] {
            let line = [&["ringhold"], command, &["--ttl", text]].concat();
            let parsed = parse(&line.iter().map(OsString::from).collect::<Vec<_>>());
            let ttl = match parsed.unwrap_or_else(|error| panic!("{line:?}: {error}")).command {
                Some(Command::Set(StoreArgs { item: given, .. }) | Command::Getset(given)) => given.ttl,
                Some(Command::Incr(given)) => given.ttl,
                Some(Command::Touch(given)) => given.ttl,
                _ => None,
            };
            assert_eq!(ttl, Some(seconds), "{line:?}");
        }
    }
    for text in ["", "-1", "1.5h", "10M", "10x", "h", "1h30", "30m1h", "1h1h", "500ms", "99999999999999999999w"] {
        let error = try_parsed(&format!("ringhold touch k --ttl={text}")).unwrap_err();
        assert!(error.exit_code() == 2 && error.to_string().contains("1h30m"), "{text}: {error}");
    }
}

#[test]
fn every_option_for_a_size_or_time_takes_units_and_plain_numbers_alike() {
    for (plain, with_units) in [
        ("cluster status --watch --every 0.5", "cluster status --watch --every 500ms"),
        ("bench --seconds 60 --value-size 4096", "bench --seconds 1m --value-size 4kb"),
        ("--timeout 120 stats --backend file", "--timeout 2m stats --backend File"),
        ("certs renew --days 14", "certs renew --days 2w"),
        ("set K V --strategy lfu", "set K V --strategy LFU"),
    ] {
        let meaning = |line| format!("{:?}", parsed(&format!("ringhold {line}")));
        assert_eq!(meaning(plain), meaning(with_units));
    }
    for line in ["--timeout 2d stats", "bench --value-size 65mb", "certs renew --days 36h"] {
        assert_eq!(try_parsed(&format!("ringhold {line}")).unwrap_err().exit_code(), 2, "{line}");
    }
}

#[test]
fn the_times_of_an_api_key_are_given_in_the_same_way() {
    let Some(Command::ApiKeys(AccessCommand::Create(key))) =
        parsed("ringhold apikeys create shop --scope read --expires-in 90d").command
    else {
        panic!("no key")
    };
    assert_eq!(key.expires_in, Some(90 * 86_400));
    for (text, seconds) in [("0", 0), ("3600", 3_600), ("1h30m", 5_400)] {
        let line = format!("ringhold apikeys rotate 5d1f0c3a9b7e4286 --overlap {text}");
        let Some(Command::ApiKeys(AccessCommand::Rotate { overlap, .. })) = parsed(&line).command else { panic!() };
        assert_eq!(overlap, Some(seconds), "{text}");
    }
}

#[test]
fn help_names_every_word_that_is_taken() {
    let mut command = parse::command();
    let help = command.find_subcommand_mut("set").unwrap().render_long_help().to_string();
    let words = help.split(|letter: char| !letter.is_alphanumeric() && letter != '_').collect::<Vec<_>>();
    for word in ["w_tinylfu", "write_through", "write_behind", "dictionary", "memcached", "file"] {
        assert!(words.contains(&word), "{word}: {help}");
    }
}

#[test]
fn a_path_that_the_shell_has_not_expanded_is_refused() {
    let parsed = |line: String| parse(&line.split(' ').map(Into::into).collect::<Vec<_>>());
    for line in ["export ", "backup ", "certs init host --dir=", "set k --file=", "stats --ca-file=", "--env-file="] {
        let error = parsed(format!("ringhold {line}~/a")).unwrap_err().to_string();
        assert!(error.contains("only a shell"), "{line}: {error}");
        parsed(format!("ringhold {line}./~/a")).unwrap();
    }
}
