//! Reads the TLS options of a backend's URL, in the spellings of the common drivers.
//!
//! URLs are copied from other applications, so an option that asks for protection or says where data belongs is either honoured
//! or refused, and never ignored. Messages contain no values, because those may be passwords. An error is the text that follows "expected".

use std::{collections::BTreeMap, io};

/// The protection that a URL asks for, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protection {
    Disabled,
    Preferred,
    Required,
    VerifyCa,
    VerifyFull,
}

/// The options of a URL that are not passed to the client library as they are.
#[derive(Debug, Default)]
pub(crate) struct UrlOptions {
    /// The protection that each option asks for. If an option is repeated, its last value counts.
    requests: BTreeMap<String, Protection>,
    pub(crate) ca_file: Option<String>,
    pub(crate) certificate_file: Option<String>,
    pub(crate) key_file: Option<String>,
    warnings: Vec<String>,
}

/// An unknown option is taken to ask for protection if its name contains one of these.
const PROTECTIVE_WORDS: [&str; 10] =
    ["ssl", "tls", "cert", "verif", "encrypt", "truststore", "gssenc", "channelbinding", "requireauth", "requirepeer"];

/// The options that choose the server, the account or the place in the server. Those that a backend honours never get here.
const PLACING_OPTIONS: [&str; 27] = [
    "host",
    "hostaddr",
    "port",
    "socket",
    "unixsocket",
    "unixsocketpath",
    "socketpath",
    "path",
    "service",
    "servicename",
    "mastername",
    "sentinelmasterid",
    "sentinels",
    "user",
    "username",
    "role",
    "db",
    "dbname",
    "database",
    "databasename",
    "schema",
    "currentschema",
    "searchpath",
    "prefix",
    "keyprefix",
    "tableprefix",
    "namespace",
];

pub(crate) const SEPARATED: &str = "options that are separated by `&`, with special characters percent-encoded";

impl Protection {
    /// Parses the value of `sslmode` and its equivalents.
    pub(crate) fn parse(mode: &str) -> Option<Self> {
        Some(match &*normalized(mode) {
            "disable" | "disabled" | "none" | "allow" => Self::Disabled,
            "prefer" | "preferred" => Self::Preferred,
            "require" | "required" | "noverify" | "skipverify" | "trust" | "rejectunauthorizedfalse" => Self::Required,
            "verifyca" => Self::VerifyCa,
            "verifyfull" | "verifyidentity" | "rejectunauthorizedtrue" => Self::VerifyFull,
            _ => return None,
        })
    }
}

impl UrlOptions {
    /// Returns the strongest protection that any option asks for.
    pub(crate) fn protection(&self) -> Option<Protection> {
        self.requests.values().max().copied()
    }

    /// Like [`Self::protection`], but a CA file or a client certificate requires TLS, unless an option turns TLS off.
    pub(crate) fn protection_with_files(&self) -> Option<Protection> {
        let (asked, has_files) = (self.protection(), self.ca_file.is_some() || self.certificate_file.is_some());
        asked.max((has_files && asked != Some(Protection::Disabled)).then_some(Protection::Required))
    }

    pub(crate) fn warnings(&self, setting: &str) -> Vec<String> {
        self.warnings.iter().map(|warning| format!("{setting}: {warning}")).collect()
    }

    fn warn(&mut self, warning: &str) {
        self.warnings.push(warning.to_owned());
    }

    /// Reads one option.
    ///
    /// # Errors
    /// The option asks for a protection that cannot be given, or for another place.
    pub(crate) fn add(&mut self, name: &str, value: &str) -> Result<(), String> {
        let (key, word) = (normalized(name), normalized(value));
        // Anything else may be the tail of a password with an unescaped `?` or `&`.
        let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        let is_shown = is_name && !value.is_empty() && !value.contains('@');
        let option = if is_shown { format!("the option `{name}`") } else { "an option".to_owned() };
        let file = match &*key {
            "sslrootcert" | "sslca" | "sslcacert" | "sslcacerts" | "sslcafile" | "tlsca" | "tlscafile" | "cacert"
            | "cafile" | "serversslcert" | "rootcertificate" => Some(&mut self.ca_file),
            "sslcert" | "sslcertfile" | "tlscert" => Some(&mut self.certificate_file),
            "sslkey" | "sslkeyfile" | "tlskey" => Some(&mut self.key_file),
            _ => None,
        };
        if let Some(file) = file {
            *file = (!value.is_empty()).then(|| value.to_owned());
        } else if let Some(protection) = requested(&key, &word) {
            if key == "channelbinding" {
                self.warn(
                    "channel binding is not supported, so the server's certificate and name are verified instead",
                );
            }
            self.requests.insert(key, protection);
        } else if hides_protection(value) {
            return Err(SEPARATED.into());
        } else if PLACING_OPTIONS.contains(&&*key) && !value.is_empty() {
            return Err(format!(
                "the user, host and database before the `?`; {option} is not supported, and without it the items would be \
                 stored somewhere else"
            ));
        } else if is_harmless(&key, &word) {
            self.warn(&format!("{option} is not supported and is ignored; remove it"));
        } else {
            return Err(format!(
                "supported TLS options, but {option} asks for a protection that Ringhold does not know or cannot give; \
                 replace it with sslmode=verify-full, and with sslrootcert=<PEM file> for a private CA"
            ));
        }
        Ok(())
    }
}

/// Returns the protection that an option asks for. Both arguments are normalized.
fn requested(key: &str, value: &str) -> Option<Protection> {
    let is_on = matches!(value, "" | "true" | "1" | "yes" | "on");
    let switch = |protection| match is_on {
        true => Some(protection),
        false => Protection::parse(value).filter(|mode| *mode > Protection::Disabled),
    };
    match key {
        "sslmode" | "tlsmode" => Protection::parse(value),
        "ssl" | "usessl" | "requiressl" | "sslenabled" | "enablessl" | "usetls" | "encrypt" | "secure" => {
            switch(Protection::Required)
        }
        "requiretls" | "requiresecuretransport" => switch(Protection::Required),
        "verifypeer" if value == "ca" => Some(Protection::VerifyCa),
        "verifypeer" if value == "full" => Some(Protection::VerifyFull),
        // Go's MySQL driver verifies the server with `tls=true`.
        "tls" => switch(Protection::VerifyFull),
        "verifyservercertificate" | "sslverifycert" | "verifyca" if is_on => Some(Protection::VerifyCa),
        "sslverifyservercert"
        | "sslverifyidentity"
        | "verifyidentity"
        | "sslcheckhostname"
        | "sslverify"
        | "rejectunauthorized"
        | "sslrejectunauthorized"
        | "verifypeer"
            if is_on =>
        {
            Some(Protection::VerifyFull)
        }
        "trustservercertificate" | "skipverify" | "insecureskipverify" if is_off(value) => Some(Protection::VerifyFull),
        "ssldisabled" if is_off(value) => Some(Protection::Required),
        "sslcertreqs" if value.ends_with("required") || value.ends_with("optional") => Some(Protection::VerifyCa),
        "sslaccept" if value == "strict" => Some(Protection::VerifyFull),
        "sslaccept" if value == "acceptinvalidcerts" => Some(Protection::Required),
        "sslnegotiation" if value == "direct" => Some(Protection::Required),
        "channelbinding" if value == "require" => Some(Protection::VerifyFull),
        _ => None,
    }
}

/// Returns whether a value contains a TLS option after a wrong separator, as in `schema=public?sslmode=require`.
fn hides_protection(value: &str) -> bool {
    let mut hidden = value.split(['?', ';', ',', ' ']).skip(1).filter_map(|option| option.split_once('='));
    hidden.any(|(name, value)| {
        let (key, word) = (normalized(name), normalized(value));
        requested(&key, &word).is_some() || !is_harmless(&key, &word) || PLACING_OPTIONS.contains(&&*key)
    })
}

/// Returns whether an option can be ignored without giving less protection than it asks for.
fn is_harmless(key: &str, value: &str) -> bool {
    match key {
        "sslmode" | "tlsmode" => false,
        "sslpassword"
        | "sslsni"
        | "sslcompression"
        | "sslnegotiation"
        | "sslmaxprotocolversion"
        | "ssldisabled"
        | "trustservercertificate"
        | "skipverify"
        | "insecureskipverify" => true,
        "sslfactory" => value.ends_with("nonvalidatingfactory"),
        // The TLS library speaks versions 1.2 and 1.3, and cannot be restricted to the latter.
        "sslminprotocolversion" | "tlsversion" | "tlsversions" | "enabledtlsprotocols" => value != "tlsv13",
        _ => {
            is_off(value)
                || matches!(value, "prefer" | "allow")
                || !PROTECTIVE_WORDS.iter().any(|word| key.contains(word))
        }
    }
}

fn is_off(value: &str) -> bool {
    matches!(value, "false" | "0" | "no" | "off" | "disable" | "disabled" | "none" | "certnone")
}

/// Removes the differences between spellings such as `sslMode`, `ssl-mode` and `ssl_mode`.
pub(crate) fn normalized(text: &str) -> String {
    text.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

/// Returns the error for a setting whose URL is not what was `expected`.
pub(crate) fn invalid(setting: &str, expected: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, format!("{setting}: expected {expected}"))
}

/// Returns the remedy for a failed TLS handshake, given the TLS library's message.
pub(crate) fn tls_remedy(error: &str) -> Option<&'static str> {
    const NEW_CERTIFICATE: &str = "give the server an X.509 version 3 certificate that lists its name and is not marked as \
        a CA, as from `openssl req -x509 -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:<host>`";
    const OTHER_NAME: &str = "use a host name that the server's certificate lists as a subjectAltName, or for a database, \
        set sslmode=verify-ca, and SSL_CERT_FILE to the same file as sslrootcert";
    const REMEDIES: [(&str, &str); 7] = [
        ("UnsupportedCertVersion", NEW_CERTIFICATE),
        ("CaUsedAsEndEntity", NEW_CERTIFICATE),
        ("not valid for any names", NEW_CERTIFICATE),
        ("not valid for name", OTHER_NAME),
        ("certificate expired", "renew the server's certificate"),
        ("invalid peer certificate", "name the CA that signed the server's certificate with sslrootcert=<PEM file>"),
        ("does not support TLS", "turn TLS on at the server, or remove the options that ask for it"),
    ];
    REMEDIES.iter().find(|(symptom, _)| error.contains(symptom)).map(|(_, remedy)| *remedy)
}
