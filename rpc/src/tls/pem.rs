//! Reads PEM files, which may have a byte order mark.
//!
//! The parser's error messages may quote the file, which may be a private key. So the errors here are fixed texts.

use std::{fs, io, path::Path};

use ringhold_model::text::{self, NotText};
use thiserror::Error;
use tokio_rustls::rustls::{
    RootCertStore,
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{PemObject, SectionKind},
    },
};

use super::files::Fault;

const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";
/// The word in the label or in the header of an encrypted key.
const ENCRYPTED: &str = "ENCRYPTED";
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
    /// A section does not begin on a line of its own, so the parser would skip or misread it.
    #[error(
        "has a -----BEGIN line that is indented or joined with other text; give each such line, and each -----END line, a line of its own"
    )]
    Layout,
    /// A section has no end line, or its content is not valid base64.
    #[error("is damaged: one of its sections is cut or changed")]
    Damaged,
    /// The private key is encrypted with a passphrase.
    #[error(
        "holds an encrypted private key; `openssl pkey -in FILE -out NEW_FILE` asks for its passphrase and decrypts it"
    )]
    Encrypted,
    /// The file has no section of the expected kind.
    #[error("holds no {0}; are the files swapped?")]
    Missing(&'static str),
}

impl PemFile<'_> {
    /// Reads the file's certificates. Fails if there is none.
    pub fn certificates(self) -> Result<Vec<CertificateDer<'static>>, Fault> {
        self.read(|text| {
            let found: Vec<CertificateDer<'static>> = sections(&text)?;
            if found.is_empty() { Err(Unfit::Missing("certificate")) } else { Ok(found) }
        })
    }

    /// Reads the file's first private key.
    pub fn private_key(self) -> Result<PrivateKeyDer<'static>, Fault> {
        self.read(|text| {
            let key = sections(&text)?.into_iter().next();
            key.ok_or_else(|| if text.contains(ENCRYPTED) { Unfit::Encrypted } else { Unfit::Missing("private key") })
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

    /// Returns the file as UTF-8, for libraries that parse it themselves. It is checked here, because their errors may
    /// quote it.
    pub fn text(self) -> Result<String, Fault> {
        self.read(|text| sections::<(SectionKind, Vec<u8>)>(&text).map(|_| text))
    }

    fn read<T>(self, take: impl FnOnce(String) -> Result<T, Unfit>) -> Result<T, Fault> {
        let Self { setting, path } = self;
        if path.to_string_lossy().contains(BEGIN) {
            return Err(Fault::Inline { setting });
        }
        let read = || match &*fs::read(path).map_err(Unfit::Unreadable)? {
            [SEQUENCE, 0x80..=0xff, ..] => Err(Unfit::Binary),
            bytes => take(text::decode(bytes).map_err(Unfit::NotText)?.into_owned()),
        };
        read().map_err(|fault| Fault::File { setting, path: path.to_owned(), fault })
    }
}

/// Parses the sections of one kind.
fn sections<T: PemObject>(text: &str) -> Result<Vec<T>, Unfit> {
    let is_alone = |line: &str| {
        line.strip_prefix(BEGIN)
            .is_some_and(|rest| rest.trim_end().split_once(DASHES).is_some_and(|(_, after)| after.is_empty()))
    };
    if !text.contains(BEGIN) {
        return Err(Unfit::NotPem);
    }
    if !text.split(['\r', '\n']).filter(|line| line.contains(BEGIN)).all(is_alone) {
        return Err(Unfit::Layout);
    }
    let found: Result<_, _> = T::pem_slice_iter(text.as_bytes()).collect();
    found.map_err(|_| if text.contains(ENCRYPTED) { Unfit::Encrypted } else { Unfit::Damaged })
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
        let utf16 = |text: &str| {
            let marked = format!("\u{feff}{}", text.trim_start_matches('\u{feff}'));
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()
        };
        let ways: [fn(&str) -> String; 4] = [
            str::to_owned,
            |pem| format!("\u{feff}{pem}"),
            |pem| pem.replace('\n', "\r\n"),
            |pem| format!("Bag Attributes\n    friendlyName: x\n{pem}"),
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
            (certificate.as_bytes(), "holds no private key"),
            (old_style.as_bytes(), "encrypted private key"),
            (old_style.replace("RSA", "ENCRYPTED").as_bytes(), "encrypted private key"),
            (cut.as_bytes(), "is cut or changed"),
            (cut.replace("-----\n", "\n").as_bytes(), "a line of its own"),
            (key.replacen("\nM", "\n?", 1).as_bytes(), "is cut or changed"),
            (key.replace('\n', " ").as_bytes(), "a line of its own"),
            (key.replace('\n', "\\n").as_bytes(), "a line of its own"),
            (format!("  {}", key.replace('\n', "\n  ")).as_bytes(), "a line of its own"),
            (&key.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>(), "UTF-16 without a byte order mark"),
            (&b"hello"[..], "no line such as"),
            (&b""[..], "no line such as"),
            (&b"\x1f\x8b\x08"[..], "compressed"),
        ] {
            let fault = in_file(bytes, |file| file.private_key()).unwrap_err();
            assert!(fault.contains(said) && fault.starts_with("THE_SETTING: "), "{said}: {fault}");
            assert!(key.lines().skip(1).all(|line| line.starts_with('-') || !fault.contains(line)), "{fault}");
        }
        let fault = in_file(key.as_bytes(), |file| file.certificates()).unwrap_err();
        assert!(fault.contains("holds no certificate; are the files swapped?"), "{fault}");
    }

    #[test]
    fn no_certificate_of_joined_files_is_skipped_and_no_damaged_text_is_passed_on() {
        let (certificate, key) = identity();
        let joined = format!("{certificate}\u{feff}{certificate}");
        assert!(in_file(joined.as_bytes(), |file| file.certificates()).unwrap_err().contains("a line of its own"));
        assert!(
            in_file(&key.as_bytes()[..key.len() / 2], |file| file.text()).unwrap_err().contains("is cut or changed")
        );
    }

    #[test]
    fn a_key_in_the_place_of_its_path_is_not_shown() {
        let (_, key) = identity();
        let fault = PemFile { setting: "THE_SETTING", path: key.as_ref() }.private_key().unwrap_err();
        assert_eq!(fault.to_string(), "THE_SETTING is PEM text itself; give the path of a file that holds it");
        assert!(!format!("{fault:?}").contains("BEGIN"));
    }
}
