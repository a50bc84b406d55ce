//! A tolerant reader of PEM files. It accepts a byte order mark, UTF-16, indentation, and line breaks that were lost or
//! escaped in an environment variable or a web form.
//!
//! A library's error message may quote the file, which may be a private key. So the errors here contain nothing from
//! the file except the labels of its sections.

use std::{fs, io, path::Path};

use ringhold_model::text::{self, NotText};
use thiserror::Error;
use tokio_rustls::rustls::{
    RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem, pem::PemObject},
};

use super::files::Fault;

const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";
/// The longest section label that is accepted, in bytes. Longer text might be key material, and must not appear in an
/// error.
const LABEL_BYTES_MAX: usize = 40;
/// The length of a base64 line in PEM (RFC 7468, section 2).
const LINE_BYTES: usize = 64;
/// The ASN.1 `SEQUENCE` tag. DER and PKCS #12 files begin with it, followed by a multi-byte length.
const SEQUENCE: u8 = 0x30;

/// A PEM file, and the setting that names it.
#[derive(Clone, Copy, Debug)]
pub struct PemFile<'a> {
    /// The name of the setting or flag, for error messages.
    pub setting: &'static str,
    /// The path of the file.
    pub path: &'a Path,
}

/// The reason why a PEM file cannot be used.
#[derive(Debug, Error)]
pub enum Unfit {
    /// The file cannot be read.
    #[error("cannot be read: {0}")]
    Unreadable(io::Error),
    /// The file is not text in a supported encoding.
    #[error("cannot be read: {0}")]
    NotText(NotText),
    /// The file is in a binary format, DER or PKCS #12.
    #[error(
        "is binary (DER or PKCS #12), not PEM; `openssl x509 -inform der`, `openssl pkey -inform der` and `openssl pkcs12 -nodes` \
         make PEM of such files"
    )]
    Binary,
    /// The file is text, but has no PEM section.
    #[error("is not PEM: it has no line such as -----BEGIN CERTIFICATE-----")]
    NotPem,
    /// A section has no end line, or its content is not valid base64.
    #[error("is damaged: its section {0} is cut or changed")]
    Damaged(String),
    /// The private key is encrypted with a passphrase.
    #[error(
        "holds an encrypted private key; `openssl pkey -in FILE -out NEW_FILE` asks for its passphrase and decrypts it"
    )]
    Encrypted,
    /// The file has no section of the expected kind.
    #[error("holds {found} and no {wanted}; are the files swapped?")]
    Missing {
        /// The labels of the sections in the file.
        found: String,
        /// The kind of section that was expected.
        wanted: &'static str,
    },
}

impl PemFile<'_> {
    /// Reads the file's certificates. Fails if there is none.
    pub fn certificates(self) -> Result<Vec<CertificateDer<'static>>, Fault> {
        self.read(|sections| {
            let found: Vec<CertificateDer<'static>> = sections.parse()?;
            if found.is_empty() { Err(sections.missing("certificate")) } else { Ok(found) }
        })
    }

    /// Reads the file's first private key.
    pub fn private_key(self) -> Result<PrivateKeyDer<'static>, Fault> {
        self.read(|sections| {
            let key = sections.parse()?.into_iter().next();
            key.ok_or_else(|| if sections.is_encrypted { Unfit::Encrypted } else { sections.missing("private key") })
        })
    }

    /// Reads the file's certificates as trusted CAs.
    pub fn roots(self) -> Result<RootCertStore, Fault> {
        let mut roots = RootCertStore::empty();
        for root in self.certificates()? {
            roots.add(root).map_err(Fault::unfit)?;
        }
        Ok(roots)
    }

    /// Returns the file as normalised PEM text, for libraries that parse it themselves.
    pub fn text(self) -> Result<String, Fault> {
        self.read(|sections| Ok(std::mem::take(&mut sections.text)))
    }

    fn read<T>(self, take: impl FnOnce(&mut Sections) -> Result<T, Unfit>) -> Result<T, Fault> {
        let Self { setting, path } = self;
        if path.to_string_lossy().contains(BEGIN) {
            return Err(Fault::Inline { setting });
        }
        let read = || take(&mut Sections::of(&fs::read(path).map_err(Unfit::Unreadable)?)?);
        read().map_err(|fault| Fault::File { setting, path: path.to_owned(), fault })
    }
}

/// The parsed sections of a PEM file.
#[derive(Debug)]
struct Sections {
    /// The sections as normalised PEM, without any text between them.
    text: String,
    labels: Vec<String>,
    is_encrypted: bool,
}

impl Sections {
    fn of(bytes: &[u8]) -> Result<Self, Unfit> {
        if matches!(bytes, [SEQUENCE, 0x80..=0xff, ..]) {
            return Err(Unfit::Binary);
        }
        let text = text::decode(bytes).map_err(Unfit::NotText)?;
        // JSON and many web forms escape line breaks.
        let text = text.replace("\\r", "\n").replace("\\n", "\n");
        let mut sections = Self { text: String::with_capacity(text.len()), labels: Vec::new(), is_encrypted: false };
        let mut rest = text.as_str();
        while let Some((_, after)) = rest.split_once(BEGIN) {
            rest = sections.take(after)?;
        }
        if sections.labels.is_empty() { Err(Unfit::NotPem) } else { Ok(sections) }
    }

    /// Parses one PEM section, and returns the text after it. `text` must start at the section's label, just after
    /// `-----BEGIN `.
    fn take<'a>(&mut self, text: &'a str) -> Result<&'a str, Unfit> {
        let is_label = |label: &str| {
            let is_plain =
                |letter: u8| letter.is_ascii_uppercase() || letter.is_ascii_digit() || b" #".contains(&letter);
            label.len() <= LABEL_BYTES_MAX && label.bytes().all(is_plain)
        };
        let (label, after) = text
            .split_once(DASHES)
            .filter(|(label, _)| is_label(label))
            .ok_or_else(|| Unfit::Damaged("without a name".to_owned()))?;
        let (body, after) =
            after.split_once(&format!("-----END {label}-----")).ok_or_else(|| Unfit::Damaged(label.to_owned()))?;
        self.is_encrypted |= label.starts_with("ENCRYPTED ") || body.contains("ENCRYPTED");
        self.labels.push(label.to_owned());
        // Skip a section with header lines. Only encrypted keys have them, and those cannot be used.
        if !body.contains(':') {
            self.text.extend([BEGIN, label, DASHES]);
            for (at, letter) in body.split_whitespace().flat_map(str::chars).enumerate() {
                self.text.extend((at % LINE_BYTES == 0).then_some('\n'));
                self.text.push(letter);
            }
            self.text.extend(["\n-----END ", label, DASHES, "\n"]);
        }
        Ok(after)
    }

    fn parse<T: PemObject>(&self) -> Result<Vec<T>, Unfit> {
        let found: Result<Vec<T>, pem::Error> = T::pem_slice_iter(self.text.as_bytes()).collect();
        found.map_err(|_| Unfit::Damaged(self.labels.join(" or ")))
    }

    fn missing(&self, wanted: &'static str) -> Unfit {
        let mut found = self.labels.clone();
        found.dedup();
        Unfit::Missing { found: found.join(" and "), wanted }
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertifiedKey, generate_simple_self_signed};

    use super::*;

    fn identity() -> (String, String) {
        let CertifiedKey { cert, signing_key } = generate_simple_self_signed(vec!["localhost".into()]).unwrap();
        (cert.pem(), signing_key.serialize_pem())
    }

    fn in_file<T>(bytes: &[u8], read: impl Fn(PemFile<'_>) -> Result<T, Fault>) -> Result<T, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), bytes).unwrap();
        read(PemFile { setting: "THE_SETTING", path: file.path() }).map_err(|fault| fault.to_string())
    }

    #[test]
    fn a_file_is_read_however_it_was_saved() {
        let (certificate, key) = identity();
        let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        let ways: [fn(&str) -> String; 7] = [
            str::to_owned,
            |pem| format!("\u{feff}{pem}"),
            |pem| pem.replace('\n', "\r\n"),
            |pem| pem.replace('\n', " "),
            |pem| pem.replace('\n', "\\n"),
            |pem| pem.replace('\n', ""),
            |pem| format!("Bag Attributes\n    friendlyName: x\n    {}", pem.replace('\n', "\n    ")),
        ];
        let whole = in_file(certificate.as_bytes(), |file| file.certificates()).unwrap();
        let secret = in_file(key.as_bytes(), |file| file.private_key()).unwrap();
        for (number, way) in ways.iter().enumerate() {
            for bytes in [way(&certificate).into_bytes(), utf16(&way(&certificate))] {
                assert_eq!(in_file(&bytes, |file| file.certificates()).as_ref(), Ok(&whole), "way {number}");
            }
            assert_eq!(in_file(way(&key).as_bytes(), |file| file.private_key()).as_ref(), Ok(&secret), "way {number}");
            let both = way(&format!("{key}{certificate}{certificate}"));
            assert_eq!(in_file(both.as_bytes(), |file| file.certificates()).unwrap().len(), 2, "way {number}");
        }
    }

    #[test]
    fn errors_describe_a_wrong_file_without_quoting_it() {
        let (certificate, key) = identity();
        let der = in_file(certificate.as_bytes(), |file| file.certificates()).unwrap().remove(0);
        let old_style = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAAA\n\
            -----END RSA PRIVATE KEY-----\n";
        let cut = &key[..key.len() / 2];
        for (bytes, said) in [
            (&der[..], "binary (DER"),
            (certificate.as_bytes(), "holds CERTIFICATE and no private key"),
            (old_style.as_bytes(), "encrypted private key"),
            (old_style.replace("RSA", "ENCRYPTED").as_bytes(), "encrypted private key"),
            (cut.as_bytes(), "section PRIVATE KEY is cut"),
            (cut.replace("-----\n", "\n").as_bytes(), "section without a name is cut"),
            (key.replacen("\nM", "\n?", 1).as_bytes(), "section PRIVATE KEY is cut or changed"),
            (&b"hello"[..], "no line such as"),
            (&b""[..], "no line such as"),
            (&b"\x1f\x8b\x08"[..], "compressed"),
        ] {
            let fault = in_file(bytes, |file| file.private_key()).unwrap_err();
            assert!(fault.contains(said) && fault.starts_with("THE_SETTING: "), "{said}: {fault}");
            assert!(key.lines().skip(1).all(|line| line.starts_with('-') || !fault.contains(line)), "{fault}");
        }
        let fault = in_file(key.as_bytes(), |file| file.certificates()).unwrap_err();
        assert!(fault.contains("holds PRIVATE KEY and no certificate; are the files swapped?"), "{fault}");
    }

    #[test]
    fn a_key_in_the_place_of_its_path_is_not_shown() {
        let (_, key) = identity();
        let fault = PemFile { setting: "THE_SETTING", path: key.as_ref() }.private_key().unwrap_err();
        assert_eq!(fault.to_string(), "THE_SETTING is PEM text itself; give the path of a file that holds it");
        assert!(!format!("{fault:?}").contains("BEGIN"));
    }
}
