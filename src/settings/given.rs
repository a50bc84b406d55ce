//! Merges the sources of settings. Flags override the environment, which overrides the `.env` file.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs,
    path::Path,
};

use ringhold_model::text;

use super::{
    env_file::{Ambiguity, Entry, Value, entries},
    error::{SettingError, SettingErrors},
    names::no_such,
    variables::{Secrecy, Variable},
};

/// The settings file that is read unless `--env-file` names another.
pub(crate) const ENV_FILE: &str = ".env";

const QUOTED_AS_A_WHOLE: &str = "single quotes around the whole value, because programs disagree about the special characters \
     in it; if it has a single quote, use double quotes, and a backslash before each \\, \" and $";

/// The unparsed value and the source of every variable that the user has set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Given {
    values: BTreeMap<&'static str, (String, Origin)>,
    /// The settings whose value was given under a name that is not in upper case.
    respelt: BTreeSet<&'static str>,
    /// The lines and names that cannot be read, each with the setting that it was meant for. A later value of that setting
    /// removes its errors.
    pub(super) unreadable: Vec<(&'static str, SettingError)>,
    /// Warnings about the sources, which do not prevent the start.
    pub(crate) warnings: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Default,
    File {
        path: String,
        /// The line number, starting at 1.
        line: usize,
        /// Whether the value contains expanded variables, which may be secrets.
        is_composed: bool,
    },
    Environment,
    Flag,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { path, .. } => write!(f, "file {path}"),
            Self::Environment => f.write_str("environment"),
            Self::Flag => f.write_str("flag"),
        }
    }
}

impl Origin {
    /// Describes the source for an error message, including the line number in a file.
    pub(super) fn place(&self) -> String {
        match self {
            Self::File { path, line, .. } => format!("file {path}, line {line}"),
            other => other.to_string(),
        }
    }
}

impl Given {
    /// Reads and merges all sources: `.env` in the working folder (or `env_file`, which must exist), the environment,
    /// and `flags` by variable name.
    pub(crate) fn gather(
        env_file: Option<&Path>,
        flags: &BTreeMap<&'static str, String>,
    ) -> Result<Self, SettingErrors> {
        let mut given = Self::default();
        match env_file {
            Some(path) => given.add_file(path)?,
            None if Path::new(ENV_FILE).is_file() => given.add_file(Path::new(ENV_FILE))?,
            None => {}
        }
        given.add_environment(std::env::vars_os().filter_map(|(name, value)| {
            // A name that is not UTF-8 cannot be a setting. A value that is not UTF-8 is converted lossily and
            // validated later.
            Some((name.into_string().ok()?, value.to_string_lossy().into_owned()))
        }));
        given.add_flags(flags);
        Ok(given)
    }

    /// Adds the variables of an `.env` file. Lines meant for other programs cause at most a warning.
    ///
    /// # Errors
    /// The file cannot be read. Errors in its lines are reported when the settings are built, unless they are overridden.
    pub(crate) fn add_file(&mut self, path: &Path) -> Result<(), SettingErrors> {
        let shown = path.display().to_string();
        let bytes = fs::read(path).map_err(|error| SettingError::of_file(&shown, &error))?;
        let text = text::decode(&bytes).map_err(|error| SettingError::of_file(&shown, &error))?;
        for entry in entries(&text, |name| std::env::var(name).ok()) {
            self.add_entry(entry, &shown);
        }
        Ok(())
    }

    fn add_entry(&mut self, Entry { line, text, name, value }: Entry, path: &str) {
        let is_composed = value.as_ref().is_ok_and(|value| value.is_composed);
        let origin = Origin::File { path: path.to_owned(), line, is_composed };
        let exact = Variable::named(&name);
        let variable = exact.or_else(|| Variable::in_any_case(&name));
        let (variable, expected) = match (variable, value) {
            (Some(variable), Ok(value)) if is_incomplete(variable, &value) => {
                (Some(variable), "variables that are set: all or a part of the value is missing")
            }
            (Some(variable), Ok(value)) if is_ambiguous(variable, &value) => (Some(variable), QUOTED_AS_A_WHOLE),
            (_, Ok(value)) => {
                if let Some(doubt) = value.doubt.filter(|_| variable.is_some()) {
                    let place = origin.place();
                    self.warnings
                        .push(format!("{name} ({place}) {doubt}; in single quotes a value is taken as it stands"));
                }
                return self.add_named(&name, value.text, origin);
            }
            (_, Err(expected)) => (
                variable.or_else(|| Variable::misspelt_as(&name, "")).or_else(|| Variable::assigned_in(&text)),
                expected,
            ),
        };
        match variable.filter(|variable| exact.is_some() || !self.overrides(variable, "")) {
            Some(variable) => {
                self.unreadable.push((variable.name, SettingError::of_line(variable.name, expected, &origin)))
            }
            // Do not show the name, because it may be part of a secret that was split across lines.
            None => self.warnings.push(format!("line {line} of {path} is ignored; expected {expected}")),
        }
    }

    /// Adds the variables of an environment.
    pub(crate) fn add_environment(&mut self, variables: impl Iterator<Item = (String, String)>) {
        // An environment has no order, so the exact names come first, and the others are compared with them.
        let (exact, others): (Vec<_>, Vec<_>) = variables.partition(|(name, _)| Variable::named(name).is_some());
        for (name, value) in exact.into_iter().chain(others) {
            self.add_named(&name, value, Origin::Environment);
        }
    }

    /// Adds a value under any name: that of a setting, a misspelt one, or that of another program's variable.
    fn add_named(&mut self, name: &str, value: String, origin: Origin) {
        let place = origin.place();
        if let Some(variable) = Variable::named(name) {
            self.add(variable, value, origin);
        } else if let Some(variable) = Variable::in_any_case(name) {
            if !value.is_empty() && !self.overrides(variable, &value) {
                self.add(variable, value, origin);
                self.respelt.insert(variable.name);
            }
        } else if let Some(meant) = Variable::misspelt_as(name, &value) {
            let is_surely_ours = origin != Origin::Environment && name.starts_with("CACHE_");
            if (is_surely_ours || meant.must_not_ignore(&value)) && !self.overrides(meant, &value) {
                let expected = format!("the name of a setting; did you mean {}?", meant.name);
                self.unreadable.push((meant.name, SettingError::of_line(name, &expected, &origin)));
            } else {
                self.warnings.push(format!("{name} ({place}) is no setting of ringhold; did you mean {}?", meant.name));
            }
        } else if name.starts_with("CACHE_") {
            self.warnings.push(format!("{name} ({place}) is {}", no_such(name)));
        }
    }

    /// Returns whether a setting's exact name has a value already, which beats `value` under another spelling. It does
    /// not if only the latter turns a protection on.
    fn overrides(&self, variable: &Variable, value: &str) -> bool {
        let exact = self.values.get(variable.name).filter(|_| !self.respelt.contains(variable.name));
        exact.is_some_and(|(known, _)| variable.is_turned_on(known) || !variable.is_turned_on(value))
    }

    /// Returns these settings without the values that other programs own, or `None` if there are no such values. They are
    /// those whose name is not in upper case, and which `errors` shows to be meaningless here.
    pub(super) fn without_foreign(&self, errors: &SettingErrors) -> Option<Self> {
        let mut own = self.clone();
        for variable in self.respelt.iter().filter_map(|name| Variable::named(name)) {
            if !variable.protects() && errors.0.iter().any(|error| error.is_invalid_value_of(variable)) {
                let (name, place) = (variable.name.to_ascii_lowercase(), self.get(variable).1.place());
                own.warnings
                    .push(format!("{name} ({place}) is left to other programs; expected {}", variable.expected));
                own.values.remove(variable.name);
            }
        }
        (own.values.len() < self.values.len()).then_some(own)
    }

    pub(crate) fn add_flags(&mut self, flags: &BTreeMap<&'static str, String>) {
        for (name, value) in flags {
            if let Some(variable) = Variable::named(name) {
                self.add(variable, value.clone(), Origin::Flag);
            }
        }
    }

    /// Stores a value unless it is empty: `REDIS_PASSWORD=` and `${NAME:-}` in Compose files mean "not set".
    fn add(&mut self, variable: &'static Variable, value: String, origin: Origin) {
        if !value.is_empty() {
            self.values.insert(variable.name, (value, origin));
            self.respelt.remove(variable.name);
            self.unreadable.retain(|(name, _)| *name != variable.name);
        }
    }

    pub(crate) fn get(&self, variable: &'static Variable) -> (&str, Origin) {
        match self.values.get(variable.name) {
            Some((value, origin)) => (value, origin.clone()),
            None => (variable.default, Origin::Default),
        }
    }
}

/// Returns whether a value refers to a variable that is not set, or is a comment, and must not be used without that part.
fn is_incomplete(variable: &Variable, value: &Value) -> bool {
    let needs_all_parts = variable.secrecy != Secrecy::Open || variable.places_data();
    value.doubt.is_some() && (variable.protects() || (needs_all_parts && !value.text.is_empty()))
}

/// Returns whether a value may have lost characters that are a part of it.
fn is_ambiguous(variable: &Variable, value: &Value) -> bool {
    // The headers for a collector are a list, whose parts are commonly quoted.
    let may_hold_password = variable.secrecy != Secrecy::Open && !variable.name.ends_with("_HEADERS");
    value.ambiguity >= if may_hold_password { Ambiguity::InSecret } else { Ambiguity::Always }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variable(name: &str) -> &'static Variable {
        Variable::named(name).unwrap()
    }

    #[test]
    fn a_flag_beats_the_environment_which_beats_the_file_which_beats_the_default() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("my.env");
        std::fs::write(&file, "CACHE_MAX_ITEMS=1\nCACHE_MAX_MEMORY=1\nCACHE_MAX_TTL=1\nUNRELATED=1\n").unwrap();
        let mut given = Given::default();
        given.add_file(&file).unwrap();
        given.add_environment(
            [("CACHE_MAX_ITEMS", "2"), ("CACHE_MAX_MEMORY", "2")]
                .map(|(n, v)| (n.to_owned(), v.to_owned()))
                .into_iter(),
        );
        given.add_flags(&BTreeMap::from([("CACHE_MAX_ITEMS", "3".to_owned())]));

        assert_eq!(given.get(variable("CACHE_MAX_ITEMS")), ("3", Origin::Flag));
        assert_eq!(given.get(variable("CACHE_MAX_MEMORY")), ("2", Origin::Environment));
        let line = Origin::File { path: file.display().to_string(), line: 3, is_composed: false };
        assert_eq!(given.get(variable("CACHE_MAX_TTL")), ("1", line));
        assert_eq!(given.get(variable("PORT")), ("8000", Origin::Default));
    }

    #[test]
    fn an_empty_value_is_not_set() {
        let mut given = Given::default();
        given.add_environment([("PORT".to_owned(), String::new())].into_iter());
        assert_eq!(given.get(variable("PORT")), ("8000", Origin::Default));
    }

    #[test]
    fn a_misspelt_variable_is_refused_in_a_file_and_warned_about_in_the_environment() {
        let errors = crate::settings::build(&read(b"CACHE_MAX_ITEM=1\nCACHE_AUHT_ENABLE=1\n").unwrap());
        let errors = errors.unwrap_err().to_string();
        assert!(errors.contains("did you mean CACHE_MAX_ITEMS?"), "{errors}");
        assert!(errors.contains("expected the name of a setting; did you mean CACHE_AUTH_ENABLED?"), "{errors}");

        let mut given = Given::default();
        given.add_environment([("CACHE_MAX_ITEM".to_owned(), "1".to_owned())].into_iter());
        assert!(given.warnings[0].contains("did you mean CACHE_MAX_ITEMS?"), "{:?}", given.warnings);
    }

    #[test]
    fn a_process_setting_that_is_one_letter_off_is_warned_about() {
        let given =
            read(b"RINGHOLD_ZONES=a\nRINGHOLD_URL=http://a\nRINGHOLD_PORT=tcp://a\nRINGHOLD_IMAGE=a\n").unwrap();
        assert!(matches!(&given.warnings[..], [only] if only.contains("did you mean RINGHOLD_ZONE?")), "{given:?}");
    }

    fn read(text: &[u8]) -> Result<Given, String> {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("my.env");
        std::fs::write(&file, text).unwrap();
        let mut given = Given::default();
        given.add_file(&file).map(|()| given).map_err(|errors| errors.to_string())
    }

    #[test]
    fn what_cannot_be_read_is_named_with_its_line_and_without_its_value() {
        for (text, said) in [
            ("REDIS_PASSWORD='hunter 2\nPORT=9000\n", "REDIS_PASSWORD (file "),
            ("\nREDIS_PASSWORD: hunter 2\n", "my.env, line 2): expected NAME=value"),
            ("REDIS_PASSWORD=hunter${NO_SUCH_THING} 2\n", "a part of the value is missing"),
            ("CACHE_API_KEY=$(cat hunter 2)\n", "only shells run"),
            ("CACHE_API_KEYS=hunter 2\n", "did you mean CACHE_API_KEY?"),
            ("\nPORT=x\n", "PORT = \"x\" (file "),
            ("REDIS_PASSWORD=hunter2\nPORT=$REDIS_PASSWORD\n", "PORT (file "),
        ] {
            let given = read(format!("{text}CACHE_AUTH_ENABLED=true\nREDIS_URL=redis://a").as_bytes()).unwrap();
            let errors = crate::settings::build(&given).unwrap_err().to_string();
            assert!(
                errors.contains(said) && errors.contains("my.env, line ") && !errors.contains("hunter"),
                "{errors}"
            );
        }
    }

    #[test]
    fn lines_of_other_programs_stop_nothing() {
        let given = read(b"APP_NAME=My Shop\nMOTTO=\"open\nMIIEsecret/x\nPORT=9000\nGREETING=\\q\n").unwrap();
        assert_eq!(given.get(variable("PORT")).0, "9000");
        assert!(given.warnings.len() == 3 && !given.warnings.concat().contains("secret"), "{:?}", given.warnings);
    }

    #[test]
    fn the_cache_settings_of_an_application_cause_only_warnings() {
        for word in ["STORE", "DRIVER", "PREFIX", "URL", "TYPE", "TTL", "MAX_AGE", "MAX_SIZE", "DEFAULT_TIMEOUT"] {
            let given = read(format!("CACHE_{word}=1\n").as_bytes()).unwrap();
            assert!(matches!(&given.warnings[..], [only] if only.contains("line 1) is no setting")), "{given:?}");
        }
    }

    #[test]
    fn a_file_is_the_same_however_it_is_saved() {
        let text = "\u{feff}PORT=9000\r\nOTEL_SERVICE_NAME=\u{fc}ber\r\n";
        let units = || text.encode_utf16();
        for bytes in [
            text.as_bytes().to_vec(),
            units().flat_map(u16::to_le_bytes).collect(),
            units().flat_map(u16::to_be_bytes).collect(),
        ] {
            let given = read(&bytes).unwrap();
            assert_eq!(given.get(variable("PORT")).0, "9000");
            assert_eq!(given.get(variable("OTEL_SERVICE_NAME")).0, "\u{fc}ber");
        }
        let errors = read(b"PORT=1\n# f\xfcr\n").unwrap_err();
        assert!(errors.contains("line 2 is not UTF-8"), "{errors}");
    }

    #[test]
    fn a_named_file_must_exist() {
        let errors = Given::default().add_file(Path::new("/nowhere/at/all.env")).unwrap_err().to_string();
        assert!(errors.contains("--env-file") && errors.contains("/nowhere/at/all.env"), "{errors}");
    }
}
