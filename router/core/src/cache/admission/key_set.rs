//! An identity provider's public keys, parsed from a JSON Web Key Set (RFC 7517).

use std::{
    ops::RangeInclusive,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::signature::{ECDSA_P256_SHA256_FIXED, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey};
use ringhold_model::text;
use serde::Deserialize;
use serde_json::Value;

use super::exclusion::Exclusion;

/// The algorithms of the keys that are used.
pub(super) const ALGORITHMS: [&str; 2] = ["RS256", "ES256"];
/// The most usable keys in a set.
const KEYS_MAX: usize = 256;
/// The most skipped keys that are reported.
const SKIPPED_MAX: usize = 16;
/// The most keys that are tried for one token, if no key id decides.
const CANDIDATES_MAX: usize = 4;
/// The lengths of an RSA modulus that `ring` verifies with, in bytes.
const MODULUS_BYTES: RangeInclusive<usize> = 256..=1_024;
/// The length of a coordinate of P-256, in bytes.
const COORDINATE_BYTES: usize = 32;
/// The first byte of an uncompressed point (SEC 1, section 2.3.3).
const UNCOMPRESSED: u8 = 4;

/// The keys of a set that can verify RS256 or ES256 signatures.
#[derive(Debug, Default)]
pub(super) struct KeySet {
    keys: Vec<Key>,
    /// The first of the other keys.
    pub(super) skipped: Vec<Skipped>,
}

/// A key that is not used.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Skipped {
    /// The key's position in the set, counted from 1.
    pub(super) number: usize,
    pub(super) id: Option<String>,
    pub(super) exclusion: Exclusion,
}

#[derive(Debug)]
pub(super) struct Key {
    id: Option<String>,
    material: Material,
    /// Set when a later set lacks this key. The grants of the key's tokens share it, and check it without a lock.
    pub(super) withdrawn: Arc<AtomicBool>,
}

#[derive(Debug, PartialEq, Eq)]
enum Material {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    P256 { point: Vec<u8> },
}

#[derive(Deserialize)]
struct Document {
    keys: Vec<Value>,
}

impl KeySet {
    /// Parses a set, and skips the keys of other kinds or purposes, as section 5 of the RFC asks.
    pub(super) fn parse(json: &[u8]) -> Result<Self, String> {
        let json = text::decode(json).map_err(|fault| fault.to_string())?;
        // The parser's message is left out, because it would quote a response to everybody who reads `/health`.
        let document: Document = serde_json::from_str(&json).map_err(|_| {
            "it is no JSON object with a list `keys`; use the `jwks_uri` from the provider's \
             /.well-known/openid-configuration"
        })?;
        let (mut keys, mut skipped) = (Vec::new(), Vec::new());
        for (jwk, number) in document.keys.iter().zip(1..) {
            match Key::parse(jwk) {
                Ok(key) => keys.push(key),
                Err(exclusion) if skipped.len() < SKIPPED_MAX => {
                    skipped.push(Skipped { number, id: id_of(jwk), exclusion })
                }
                Err(_) => {}
            }
        }
        if keys.len() > KEYS_MAX {
            return Err(format!("it has more than {KEYS_MAX} keys"));
        }
        Ok(Self { keys, skipped })
    }

    /// Takes over from `former`: the tokens of the keys that remain stay valid, and those of the others end. Returns
    /// whether the keys have changed.
    pub(super) fn succeed(&mut self, former: &Self) -> bool {
        let is_same = |one: &Key, other: &Key| one.id == other.id && one.material == other.material;
        let mut has_changed = self.skipped != former.skipped;
        for key in &mut self.keys {
            match former.keys.iter().find(|old| is_same(old, key)) {
                Some(old) => key.withdrawn = old.withdrawn.clone(),
                None => has_changed = true,
            }
        }
        for old in former.keys.iter().filter(|old| !self.keys.iter().any(|key| is_same(old, key))) {
            old.withdrawn.store(true, Relaxed);
            has_changed = true;
        }
        has_changed
    }

    /// Returns the number of keys.
    pub(super) const fn count(&self) -> usize {
        self.keys.len()
    }

    /// Returns whether a key has this id.
    pub(super) fn has(&self, id: Option<&str>) -> bool {
        id.is_some() && self.keys.iter().any(|key| key.id.as_deref() == id)
    }

    /// Returns why the key with this id is skipped, if it is.
    pub(super) fn exclusion_of(&self, id: &str) -> Option<Exclusion> {
        self.skipped.iter().find(|key| key.id.as_deref() == Some(id)).map(|key| key.exclusion)
    }

    /// Returns the keys that may have signed a token with this key id and algorithm. The algorithm only rules keys out; a
    /// key always verifies with its own.
    pub(super) fn candidates(&self, id: Option<&str>, algorithm: &str) -> Vec<&Key> {
        let is_named = self.has(id);
        let fits = |key: &&Key| if is_named { key.id.as_deref() == id } else { id.is_none() || key.id.is_none() };
        self.keys.iter().filter(fits).filter(|key| key.material.algorithm() == algorithm).take(CANDIDATES_MAX).collect()
    }
}

impl Key {
    fn parse(jwk: &Value) -> Result<Self, Exclusion> {
        let check = |field: &str, is_fit: &dyn Fn(&Value) -> bool, exclusion| {
            if jwk[field].is_null() || is_fit(&jwk[field]) { Ok(()) } else { Err(exclusion) }
        };
        let can_verify =
            |list: &Value| list.as_array().is_some_and(|list| list.iter().any(|operation| operation == "verify"));
        check("kid", &Value::is_string, Exclusion::ID)?;
        check("use", &|purpose| purpose == "sig", Exclusion::PURPOSE)?;
        check("key_ops", &can_verify, Exclusion::OPERATIONS)?;
        let material = Material::of(jwk)?;
        // Entra's keys name no algorithm, so their type decides.
        check("alg", &|algorithm| algorithm == material.algorithm(), Exclusion::ALGORITHM)?;
        Ok(Self { id: id_of(jwk), material, withdrawn: Arc::default() })
    }

    /// Returns whether this key has made `signature` for `message`.
    pub(super) fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        match &self.material {
            Material::Rsa { modulus, exponent } => RsaPublicKeyComponents { n: modulus, e: exponent }
                .verify(&RSA_PKCS1_2048_8192_SHA256, message, signature)
                .is_ok(),
            Material::P256 { point } => {
                UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point).verify(message, signature).is_ok()
            }
        }
    }
}

impl Material {
    fn of(jwk: &Value) -> Result<Self, Exclusion> {
        let number = |field: &str| jwk[field].as_str().and_then(integer);
        match jwk["kty"].as_str() {
            Some("RSA") => {
                let modulus =
                    number("n").filter(|modulus| MODULUS_BYTES.contains(&modulus.len())).ok_or(Exclusion::MODULUS)?;
                Ok(Self::Rsa { modulus, exponent: number("e").ok_or(Exclusion::EXPONENT)? })
            }
            Some("EC") if jwk["crv"] != "P-256" => Err(Exclusion::CURVE),
            Some("EC") => {
                let mut point = vec![UNCOMPRESSED];
                for (field, exclusion) in [("x", Exclusion::X), ("y", Exclusion::Y)] {
                    let bytes = number(field).filter(|bytes| bytes.len() <= COORDINATE_BYTES).ok_or(exclusion)?;
                    point.extend(std::iter::repeat_n(0, COORDINATE_BYTES - bytes.len()).chain(bytes));
                }
                Ok(Self::P256 { point })
            }
            _ => Err(Exclusion::TYPE),
        }
    }

    const fn algorithm(&self) -> &'static str {
        match self {
            Self::Rsa { .. } => ALGORITHMS[0],
            Self::P256 { .. } => ALGORITHMS[1],
        }
    }
}

fn id_of(jwk: &Value) -> Option<String> {
    jwk["kid"].as_str().map(str::to_owned)
}

/// Decodes a big-endian integer without leading zeros. Some providers add a sign byte or padding, although RFC 7518 forbids
/// both.
fn integer(text: &str) -> Option<Vec<u8>> {
    let bytes = URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()?;
    Some(bytes.into_iter().skip_while(|byte| *byte == 0).collect())
}
