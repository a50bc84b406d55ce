//! Merges the sources of settings. Flags override the environment, which overrides the `.env` file.

use std::{collections::BTreeMap, fmt, fs, path::Path};

use ringhold_model::text;
use strsim::damerau_levenshtein;

use super::{
    env_file::{Entry, entries},
    error::{SettingError, SettingErrors},
    variables::{Secrecy, VARIABLES, Variable},
};

/// The settings file that is read unless `--env-file` names another.
pub(crate) const ENV_FILE: &str = ".env";

/// The most edits by which a misspelt name differs from a setting. Three would include applications' names, such as
/// `CACHE_MAX_AGE`.
const TYPO_EDITS_MAX: usize = 2;

/// The unparsed value and the source of every variable that the user has set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Given {
    values: BTreeMap<&'static str, (String, Origin)>,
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

    /// Adds the variables of an `.env` file. A malformed setting or a misspelt `CACHE_` variable is an error. Lines
    /// meant for other programs cause at most a warning.
    pub(crate) fn add_file(&mut self, path: &Path) -> Result<(), SettingErrors> {
        let shown = path.display().to_string();
        let bytes = fs::read(path).map_err(|error| SettingError::of_file(&shown, &error))?;
        let text = text::decode(&bytes).map_err(|error| SettingError::of_file(&shown, &error))?;
        let mut errors = Vec::new();
        for entry in entries(&text, |name| std::env::var(name).ok()) {
            errors.extend(self.add_entry(entry, &shown));
        }
        if errors.is_empty() { Ok(()) } else { Err(SettingErrors(errors)) }
    }

    fn add_entry(&mut self, Entry { line, name, value }: Entry, path: &str) -> Option<SettingError> {
        let is_composed = value.as_ref().is_ok_and(|value| value.is_composed);
        let origin = Origin::File { path: path.to_owned(), line, is_composed };
        let variable = Variable::named(&name);
        match (variable, value) {
            (Some(variable), Ok(value))
                if value.doubt.is_some() && !value.text.is_empty() && variable.secrecy != Secrecy::Open =>
            {
                Some(SettingError::of_line(&name, "variables that are set: a part of the value is missing", &origin))
            }
            (Some(variable), Ok(value)) => {
                if let Some(doubt) = value.doubt {
                    let place = origin.place();
                    self.warnings
                        .push(format!("{name} ({place}) {doubt}; in single quotes a value is taken as it stands"));
                }
                self.add(variable, value.text, origin);
                None
            }
            (Some(_), Err(expected)) => Some(SettingError::of_line(&name, expected, &origin)),
            (None, _) if is_ours(&name) => {
                if let Some(other) = nearest(&name, TYPO_EDITS_MAX) {
                    let expected = format!("the name of a setting; did you mean {other}?");
                    return Some(SettingError::of_line(&name, &expected, &origin));
                }
                self.warnings.push(format!("{name} ({}) is {}", origin.place(), no_such(&name)));
                None
            }
            // Do not show the name, because it may be part of a secret that was split across lines.
            (None, Err(expected)) => {
                self.warnings.push(format!("line {line} of {path} is ignored; expected {expected}"));
                None
            }
            (None, Ok(_)) => {
                self.warn_if_misspelt(&name, &origin);
                None
            }
        }
    }

    /// Adds the variables of an environment. An unknown `CACHE_` variable causes only a warning, because other programs
    /// share the environment.
    pub(crate) fn add_environment(&mut self, variables: impl Iterator<Item = (String, String)>) {
        for (name, value) in variables {
            match Variable::named(&name) {
                Some(variable) => self.add(variable, value, Origin::Environment),
                None if is_ours(&name) => {
                    self.warnings.push(format!("{name} in the environment is {}", no_such(&name)))
                }
                None => self.warn_if_misspelt(&name, &Origin::Environment),
            }
        }
    }

    /// Warns about a setting's name in the wrong case, and about a `RINGHOLD_` variable whose name is nearly that of a setting.
    /// Other names with that prefix belong to the client commands, to Compose or to Kubernetes.
    fn warn_if_misspelt(&mut self, name: &str, origin: &Origin) {
        let upper = name.to_ascii_uppercase();
        // Scripts export words such as `host` and `port` for their own use.
        if Variable::named(&upper).is_some() && (*origin != Origin::Environment || name.contains('_')) {
            let place = origin.place();
            self.warnings.push(format!("{name} ({place}) is ignored, because names are case-sensitive; write {upper}"));
        } else if (upper.starts_with("RINGHOLD_") || is_ours(&upper))
            && let Some(other) = nearest(&upper, 1)
        {
            self.warnings.push(format!("{name} ({}) is no setting of ringhold; did you mean {other}?", origin.place()));
        }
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
        }
    }

    pub(crate) fn get(&self, variable: &'static Variable) -> (&str, Origin) {
        match self.values.get(variable.name) {
            Some((value, origin)) => (value, origin.clone()),
            None => (variable.default, Origin::Default),
        }
    }
}

fn is_ours(name: &str) -> bool {
    name.starts_with("CACHE_")
}

fn no_such(name: &str) -> String {
    match nearest(name, TYPO_EDITS_MAX + 1) {
        Some(other) => format!("no setting of ringhold; did you mean {other}?"),
        None => "no setting of ringhold; `ringhold settings` lists them".to_owned(),
    }
}

/// Returns the variable with the most similar name, if it differs by at most `edits_max` characters.
fn nearest(name: &str, edits_max: usize) -> Option<&'static str> {
    let distances = VARIABLES.iter().map(|variable| (damerau_levenshtein(name, variable.name), variable.name));
    distances.min().filter(|(distance, _)| *distance <= edits_max).map(|(_, name)| name)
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
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("my.env");
        std::fs::write(&file, "CACHE_MAX_ITEM=1\nCACHE_AUHT_ENABLE=1\n").unwrap();
        let errors = Given::default().add_file(&file).unwrap_err().to_string();
        assert!(errors.contains("did you mean CACHE_MAX_ITEMS?"), "{errors}");
        assert!(errors.contains("expected the name of a setting; did you mean CACHE_AUTH_ENABLED?"), "{errors}");

        let mut given = Given::default();
        given.add_environment([("CACHE_MAX_ITEM".to_owned(), "1".to_owned())].into_iter());
        assert!(given.warnings[0].contains("did you mean CACHE_MAX_ITEMS?"), "{:?}", given.warnings);
    }

    #[test]
    fn a_process_setting_that_is_one_letter_off_is_warned_about() {
        let given =
            read(b"RINGHOLD_SEED=a:1\nRINGHOLD_URL=http://a\nRINGHOLD_PORT=tcp://a\nRINGHOLD_IMAGE=a\n").unwrap();
        assert!(matches!(&given.warnings[..], [only] if only.contains("did you mean RINGHOLD_SEEDS?")), "{given:?}");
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
            let errors = match read(text.as_bytes()) {
                Ok(given) => crate::settings::build(&given).unwrap_err().to_string(),
                Err(errors) => errors,
            };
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
