//! Translates `DATABASE_URL` into the options that sqlx understands. sqlx would ignore the others, and log their values.

use std::{env, fs, path::Path, str::FromStr};

use sqlx::{ConnectOptions, any::AnyConnectOptions, mysql::MySqlConnectOptions, postgres::PgConnectOptions};

use super::dialect::Dialect;
use crate::url_options::{Protection, SEPARATED, UrlOptions, normalized};

/// The options besides those for TLS that sqlx takes as they are.
const POSTGRES_OPTIONS: [&str; 9] = [
    "statement-cache-capacity",
    "host",
    "hostaddr",
    "port",
    "dbname",
    "user",
    "password",
    "application_name",
    "options",
];
const MYSQL_OPTIONS: [&str; 7] =
    ["statement-cache-capacity", "charset", "collation", "socket", "timezone", "time-zone", "tls-sni-servername"];

const SEARCH_PATH: &str = "options[search_path]";

const WELL_FORMED: &str = "a URL such as postgres://user:password@host:port/name or mysql://…, with special characters \
    percent-encoded, and with one host; for a failover, use a name or a proxy that follows the primary";

/// The parsed URL of a database server.
pub(crate) struct ServerUrl {
    pub(super) dialect: Dialect,
    pub(super) options: AnyConnectOptions,
    pub(crate) warnings: Vec<String>,
}

impl ServerUrl {
    /// Parses a URL. The error says what was expected instead.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let dialect = Dialect::of(text).filter(|dialect| *dialect != Dialect::Sqlite).ok_or(WELL_FORMED)?;
        let mut options = match AnyConnectOptions::from_str(text) {
            // libpq takes a user without a host if an option names the host, as in `postgres://app@/cache?host=/run`.
            Err(_) if dialect == Dialect::Postgres && text.contains("host=") => {
                AnyConnectOptions::from_str(&text.replacen("@/", "@localhost/", 1))
            }
            parsed => parsed,
        }
        .map_err(|_| WELL_FORMED)?;
        let url = &mut options.database_url;
        let given: Vec<(String, String)> = url.query_pairs().into_owned().collect();
        let hosts = given.iter().filter(|(name, _)| normalized(name) == "host").map(|(_, host)| host.as_str());
        // A `#` would hide the options after it.
        if hosts.chain(url.host_str()).any(|host| host.contains(','))
            || url.fragment().is_some_and(|hidden| hidden.contains(['=', '@']))
        {
            return Err(WELL_FORMED.into());
        }
        let (mut kept, mut others) = (Vec::new(), UrlOptions::default());
        for (name, value) in &given {
            match own_name(dialect, name) {
                // This is the default anyway, and connection poolers refuse a search path.
                Some(SEARCH_PATH) if value == "public" => {}
                Some(SEARCH_PATH) if value.contains('=') => return Err(SEPARATED.into()),
                // Prisma's option is the name of one schema, whose letter case counts.
                Some(SEARCH_PATH) if name == "schema" => {
                    kept.push((SEARCH_PATH, format!("\"{}\"", value.replace('"', "\"\""))));
                }
                Some(name) => kept.push((name, value.clone())),
                None => others.add(name, value)?,
            }
        }
        let mode = if dialect == Dialect::MySql { mysql_mode(&others) } else { postgres_mode(&mut others)? };
        let warnings = others.warnings("DATABASE_URL");
        let files = [("ssl-ca", others.ca_file), ("ssl-cert", others.certificate_file), ("ssl-key", others.key_file)];
        kept.push(("ssl-mode", mode.to_owned()));
        kept.extend(files.into_iter().filter_map(|(name, file)| Some((name, file?))));
        url.query_pairs_mut().clear().extend_pairs(kept);
        let checked = match dialect {
            Dialect::MySql => MySqlConnectOptions::from_url(url).map(drop),
            _ => PgConnectOptions::from_url(url).map(drop),
        };
        checked.map_err(|_| "a URL in UTF-8 with valid values for port, hostaddr and statement-cache-capacity")?;
        Ok(Self { dialect, options, warnings })
    }
}

/// Returns sqlx's name for an option besides those for TLS, which other drivers may spell differently.
fn own_name(dialect: Dialect, name: &str) -> Option<&str> {
    let key = normalized(name);
    let known = |names: &[&'static str]| names.iter().copied().find(|known| normalized(known) == key);
    match (dialect, &*key) {
        (Dialect::MySql, "unixsocket" | "socketpath") => Some("socket"),
        (Dialect::MySql, _) => known(&MYSQL_OPTIONS),
        (_, "schema" | "currentschema" | "searchpath") => Some(SEARCH_PATH),
        (_, "database" | "db") => Some("dbname"),
        (_, "username") => Some("user"),
        _ if name.starts_with("options[") => Some(name),
        _ => known(&POSTGRES_OPTIONS),
    }
}

/// Chooses the TLS mode. Like libpq, it also reads the environment and a default CA file.
fn postgres_mode(options: &mut UrlOptions) -> Result<&'static str, String> {
    let mut mode = options.protection_with_files();
    if let Some(text) = env::var("PGSSLMODE").ok().filter(|text| !text.is_empty() && options.protection().is_none()) {
        let expected = "an sslmode in the URL, or a valid one in the variable PGSSLMODE";
        mode = mode.max(Some(Protection::parse(&text).ok_or(expected)?));
    }
    if options.ca_file.is_none() && mode >= Some(Protection::Required) {
        let default = env::var("HOME").ok().map(|home| format!("{home}/.postgresql/root.crt"));
        let named = env::var("PGSSLROOTCERT").ok().filter(|file| !file.is_empty());
        options.ca_file = named.or(default).filter(|file| file == "system" || Path::new(file).exists());
    }
    if options.ca_file.take_if(|file| file == "system").is_some() {
        mode = Some(Protection::VerifyFull);
    }
    Ok(["disable", "prefer", "require", "verify-ca", "verify-full"][with_ca(mode, options) as usize])
}

fn mysql_mode(options: &UrlOptions) -> &'static str {
    let mode = with_ca(options.protection_with_files(), options);
    ["disabled", "preferred", "required", "verify_ca", "verify_identity"][mode as usize]
}

/// Adds verification to a mode that requires TLS, if there is a CA file.
///
/// sqlx trusts the system's CAs besides that file, and anyone can get a certificate for some host from them. So the host
/// name is checked too, unless the file has replaced the system's CAs.
fn with_ca(mode: Option<Protection>, options: &UrlOptions) -> Protection {
    let mode = mode.unwrap_or(Protection::Preferred);
    match &options.ca_file {
        _ if mode < Protection::Required => mode,
        Some(file) if is_only_trust(file) => mode.max(Protection::VerifyCa),
        None if mode == Protection::Required => mode,
        _ => Protection::VerifyFull,
    }
}

/// Returns whether the environment makes `ca_file` the system's only source of CAs.
fn is_only_trust(ca_file: &str) -> bool {
    let system = env::var_os("SSL_CERT_FILE").and_then(|file| fs::canonicalize(file).ok());
    env::var_os("SSL_CERT_DIR").is_none() && system.is_some() && system == fs::canonicalize(ca_file).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_options_are_honoured_in_every_spelling() {
        for (scheme, given, passed) in [
            ("postgres", "sslmode=verify-full&sslrootcert=a", "verify-full&ssl-ca=a"),
            ("postgres", "sslmode=require&sslrootcert=a", "verify-full&ssl-ca=a"),
            ("postgres", "ssl=true&sslRootCert=a", "verify-full&ssl-ca=a"),
            ("postgres", "sslmode=verify-ca&sslrootcert=a", "verify-full&ssl-ca=a"),
            ("postgres", "sslrootcert=a", "verify-full&ssl-ca=a"),
            ("postgres", "sslmode=prefer&sslrootcert=a", "verify-full&ssl-ca=a"),
            ("postgres", "sslmode=disable&sslrootcert=a", "disable&ssl-ca=a"),
            ("postgres", "sslrootcert=system", "verify-full"),
            ("postgres", "sslmode=require&sslmode=disable", "disable"),
            ("mysql", "", "preferred"),
            ("mysql", "ssl-mode=VERIFY_IDENTITY&ssl-ca=a", "verify_identity&ssl-ca=a"),
            ("mysql", "ssl_ca=a", "verify_identity&ssl-ca=a"),
            ("mysql", "sslMode=REQUIRED", "required"),
            ("mysql", "useSSL=true&verifyServerCertificate=true", "verify_identity"),
            ("mysql", "require_secure_transport=ON", "required"),
            ("mysql", "tls=true", "verify_identity"),
            ("mysql", "tls=skip-verify", "required"),
            ("mysql", "sslaccept=strict", "verify_identity"),
            ("mysql", r#"ssl={"rejectUnauthorized":true}"#, "verify_identity"),
            ("mariadb", "ssl-mode=DISABLED&ssl-verify-server-cert", "verify_identity"),
        ] {
            let url = ServerUrl::parse(&format!("{scheme}://h/d?{given}")).unwrap();
            assert_eq!(url.options.database_url.query().unwrap(), format!("ssl-mode={passed}"), "{given}");
            assert_eq!(url.warnings, [""; 0]);
        }
    }

    #[test]
    fn an_option_that_places_the_rows_is_honoured_or_refused() {
        let postgres = |option: &str| {
            let url = ServerUrl::parse(&format!("postgres://h/d?{option}")).unwrap();
            PgConnectOptions::from_url(&url.options.database_url).unwrap()
        };
        assert_eq!(postgres("currentSchema=shop").get_options(), Some("-c search_path=shop"));
        assert_eq!(postgres("schema=Shop").get_options(), Some("-c search_path=\"Shop\""));
        assert_eq!(postgres("schema=public").get_options(), None);
        assert_eq!(postgres("database=other").get_database(), Some("other"));
        for url in ["postgres://h/d?service=a", "mysql://h/d?database=a", "mysql://h/d?host=a", "mysql://h/d?user=a"] {
            assert!(ServerUrl::parse(url).is_err(), "{url}");
        }
    }

    #[test]
    fn unknown_options_are_dropped_with_a_warning_that_has_no_value() {
        let url =
            ServerUrl::parse("postgres://u@/d?host=h&sslpassword=secret&password=a&secret&sslmode=disable").unwrap();
        assert_eq!(url.options.database_url.query(), Some("host=h&password=a&ssl-mode=disable"));
        assert!(url.warnings.len() == 2 && url.warnings[0].contains("`sslpassword`"), "{:?}", url.warnings);
        assert!(!url.warnings.concat().contains("secret"), "{:?}", url.warnings);
    }

    #[test]
    fn a_url_that_cannot_be_honoured_is_refused_without_its_password() {
        for (rest, hint) in [
            ("a,b/d", "one host"),
            ("a:1,b:2/d", "one host"),
            ("h/d?password=a#secret&sslmode=require", "percent-encoded"),
            ("h/d?sslmode=secret", "`sslmode`"),
            ("h/d?schema=secret?sslmode=require", "separated by `&`"),
            ("h/d?timeout=5;ssl=true", "separated by `&`"),
            ("h/d?sslcrl=a", "`sslcrl`"),
            ("h/d?tls=custom", "`tls`"),
            ("h/d?gssencmode=require", "`gssencmode`"),
            ("h/d?ssl_min_protocol_version=TLSv1.3", "`ssl_min_protocol_version`"),
            ("h/d?port=secret", "port"),
        ] {
            let error = ServerUrl::parse(&format!("postgres://u:secret@{rest}")).err().expect(rest);
            assert!(error.contains(hint) && !error.contains("secret"), "{rest}: {error}");
        }
    }
}
