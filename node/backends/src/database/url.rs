//! Translates `DATABASE_URL` into the options that sqlx understands. sqlx would ignore the others, and log their values.

use std::{env, path::Path, str::FromStr};

use sqlx::{ConnectOptions, any::AnyConnectOptions, mysql::MySqlConnectOptions, postgres::PgConnectOptions};

use super::dialect::Dialect;
use crate::url_options::{Protection, UrlOptions};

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
        let hosts = given.iter().filter(|(name, _)| name == "host").map(|(_, host)| host.as_str());
        // A `#` would hide the options after it.
        if hosts.chain(url.host_str()).any(|host| host.contains(','))
            || url.fragment().is_some_and(|hidden| hidden.contains(['=', '@']))
        {
            return Err(WELL_FORMED.into());
        }
        let (mut kept, mut others) = (Vec::new(), UrlOptions::default());
        for (name, value) in &given {
            let is_known = match dialect {
                Dialect::MySql => MYSQL_OPTIONS.contains(&name.as_str()),
                _ => POSTGRES_OPTIONS.contains(&name.as_str()) || name.starts_with("options["),
            };
            if is_known {
                kept.push((name.as_str(), value.clone()));
            } else {
                others.add(name, value)?;
            }
        }
        let mode = if dialect == Dialect::MySql { mysql_mode(&mut others) } else { postgres_mode(&mut others) };
        // Anyone can get a certificate from one of the system's CAs, and this mode accepts it for any host.
        if matches!(mode, "verify-ca" | "verify_ca")
            && (others.ca_file.is_none() || others.ca_file != env::var("SSL_CERT_FILE").ok())
        {
            others.warn("any certificate from the system's CAs is accepted; set sslmode=verify-full, or set SSL_CERT_FILE to the CA file");
        }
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

/// Chooses the TLS mode as libpq does, which also reads the environment and a default CA file.
fn postgres_mode(options: &mut UrlOptions) -> &'static str {
    let mut mode = options.protection().or_else(|| Protection::parse(&env::var("PGSSLMODE").ok()?));
    if options.ca_file.take_if(|file| file == "system").is_some() {
        mode = Some(Protection::VerifyFull);
    } else if options.ca_file.is_none() && mode >= Some(Protection::Required) {
        let default = env::var("HOME").ok().map(|home| format!("{home}/.postgresql/root.crt"));
        options.ca_file = env::var("PGSSLROOTCERT").ok().or(default).filter(|file| Path::new(file).exists());
    }
    ["disable", "prefer", "require", "verify-ca", "verify-full"][with_ca(mode, options) as usize]
}

/// Chooses the TLS mode as the `mysql` client does, for which a CA file implies verification.
fn mysql_mode(options: &mut UrlOptions) -> &'static str {
    let has_files = options.ca_file.is_some() || options.certificate_file.is_some();
    let mode = options.protection().or(has_files.then_some(Protection::Required));
    ["disabled", "preferred", "required", "verify_ca", "verify_identity"][with_ca(mode, options) as usize]
}

/// Adds verification to a mode that requires TLS, if there is a CA file.
fn with_ca(mode: Option<Protection>, options: &mut UrlOptions) -> Protection {
    let mode = mode.unwrap_or(Protection::Preferred);
    if options.ca_file.is_none() {
        return mode;
    }
    if mode < Protection::Required {
        options.warn("the CA file is not used, because TLS is not required; set sslmode=verify-full");
        return mode;
    }
    mode.max(Protection::VerifyCa)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tls_options_are_honoured_in_every_spelling() {
        for (scheme, given, passed) in [
            ("postgres", "sslmode=verify-full&sslrootcert=a", "verify-full&ssl-ca=a"),
            ("postgres", "sslmode=require&sslrootcert=a", "verify-ca&ssl-ca=a"),
            ("postgres", "ssl=true&sslRootCert=a", "verify-ca&ssl-ca=a"),
            ("postgres", "sslrootcert=system", "verify-full"),
            ("postgres", "sslmode=require&sslmode=disable", "disable"),
            ("mysql", "", "preferred"),
            ("mysql", "ssl-mode=VERIFY_IDENTITY&ssl-ca=a", "verify_identity&ssl-ca=a"),
            ("mysql", "ssl_ca=a", "verify_ca&ssl-ca=a"),
            ("mysql", "sslMode=REQUIRED", "required"),
            ("mysql", "useSSL=true&verifyServerCertificate=true", "verify_ca"),
            ("mysql", "require_secure_transport=ON", "required"),
            ("mysql", "tls=true", "verify_identity"),
            ("mysql", "tls=skip-verify", "required"),
            ("mysql", "sslaccept=strict", "verify_identity"),
            ("mysql", r#"ssl={"rejectUnauthorized":true}"#, "verify_identity"),
            ("mariadb", "ssl-mode=DISABLED&ssl-verify-server-cert", "verify_identity"),
        ] {
            let url = ServerUrl::parse(&format!("{scheme}://h/d?{given}")).unwrap();
            assert_eq!(url.options.database_url.query().unwrap(), format!("ssl-mode={passed}"), "{given}");
            let skips_host = passed.starts_with("verify-ca") || passed.starts_with("verify_ca");
            assert_eq!(url.warnings.len(), usize::from(skips_host), "{:?}", url.warnings);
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
