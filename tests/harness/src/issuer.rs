//! An identity provider on loopback: keys that sign tokens, and a server that publishes them as a JSON Web Key Set.

use std::{
    io,
    sync::{Arc, Mutex},
    time::{SystemTime, UNIX_EPOCH},
};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::{
    rand::SystemRandom,
    rsa::PublicKeyComponents,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair, RSA_PKCS1_SHA256, RsaKeyPair},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader},
    net::TcpListener,
    task::JoinSet,
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{ServerConfig, pki_types::PrivatePkcs8KeyDer},
};

/// An RSA key that only tests use. `ring` cannot generate one.
const RSA_KEY: &[u8] = include_bytes!("issuer-rsa.pk8");

/// A private key with its id.
#[derive(Debug)]
pub struct Signer {
    id: &'static str,
    key: Key,
}

#[derive(Debug)]
enum Key {
    Rsa(Box<RsaKeyPair>),
    P256(Box<EcdsaKeyPair>),
}

impl Signer {
    /// Returns the tests' only RS256 key under this id.
    pub fn rsa(id: &'static str) -> Self {
        Self { id, key: Key::Rsa(Box::new(RsaKeyPair::from_pkcs8(RSA_KEY).expect("an RSA key"))) }
    }

    /// Generates an ES256 key.
    pub fn p256(id: &'static str) -> Self {
        let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let document = EcdsaKeyPair::generate_pkcs8(algorithm, &random).expect("random numbers");
        let key = EcdsaKeyPair::from_pkcs8(algorithm, document.as_ref(), &random).expect("a P-256 key");
        Self { id, key: Key::P256(Box::new(key)) }
    }

    /// Returns the public key as a JSON Web Key without `alg`.
    pub fn jwk(&self) -> Value {
        let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        match &self.key {
            Key::Rsa(key) => {
                let PublicKeyComponents::<Vec<u8>> { n, e } = key.public().into();
                json!({"kty": "RSA", "use": "sig", "kid": self.id, "n": text(&n), "e": text(&e)})
            }
            Key::P256(key) => {
                let (x, y) = key.public_key().as_ref()[1..].split_at(32);
                json!({"kty": "EC", "use": "sig", "kid": self.id, "crv": "P-256", "x": text(x), "y": text(y)})
            }
        }
    }

    /// Returns a token with these claims.
    pub fn token(&self, claims: &Value) -> String {
        self.token_with(json!({}), claims)
    }

    /// Like [`Self::token`], with fields that are added to the header or replace its own.
    pub fn token_with(&self, header: Value, claims: &Value) -> String {
        let algorithm = if matches!(self.key, Key::Rsa(_)) { "RS256" } else { "ES256" };
        let header = merged(json!({"alg": algorithm, "typ": "JWT", "kid": self.id}), header);
        let signed = [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = match &self.key {
            Key::Rsa(key) => {
                let mut signature = vec![0; key.public().modulus_len()];
                key.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), signed.as_bytes(), &mut signature).expect("it signs");
                signature
            }
            Key::P256(key) => key.sign(&SystemRandom::new(), signed.as_bytes()).expect("it signs").as_ref().to_vec(),
        };
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

/// Returns the object `base` with the fields of `changes`. A field whose new value is `null` is removed.
pub fn merged(mut base: Value, changes: Value) -> Value {
    let (Value::Object(fields), Value::Object(changes)) = (&mut base, changes) else { panic!("two objects") };
    fields.extend(changes);
    fields.retain(|_, value| !value.is_null());
    base
}

/// Returns the time `seconds` from now, as the claims `exp` and `nbf` have it.
pub fn in_seconds(seconds: i64) -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs() as i64 + seconds
}

/// A server that gives the same response to every request, and counts them. It stops when it is dropped.
#[derive(Debug)]
pub struct Issuer {
    /// The URL of the key set.
    pub url: String,
    state: Arc<Mutex<State>>,
    _server: JoinSet<()>,
}

#[derive(Debug, Default)]
struct State {
    response: String,
    /// The media type that a request must accept.
    media_type: &'static str,
    requests: usize,
}

impl Issuer {
    /// Starts a plain HTTP server that publishes `keys`.
    pub async fn start(keys: &[Value]) -> Self {
        Self::start_with(keys, None).await
    }

    /// Starts an HTTPS server that publishes `keys`. Also returns its self-signed certificate, in PEM format.
    pub async fn start_tls(keys: &[Value]) -> (Self, String) {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
        let key = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
        let config = ServerConfig::builder_with_provider(Arc::new(ringhold_rpc::tls::crypto_provider()))
            .with_safe_default_protocol_versions()
            .and_then(|config| {
                config.with_no_client_auth().with_single_cert(vec![made.cert.der().clone()], key.into())
            });
        let tls = TlsAcceptor::from(Arc::new(config.expect("a TLS configuration")));
        (Self::start_with(keys, Some(tls)).await, made.cert.pem())
    }

    async fn start_with(keys: &[Value], tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let scheme = if tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}/keys", listener.local_addr().expect("an address"));
        let (state, mut server) = (Arc::<Mutex<State>>::default(), JoinSet::new());
        let served = state.clone();
        server.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // A client that rejects the certificate or the response hangs up, which is no fault of the server.
                let _ = match &tls {
                    Some(tls) => async { respond(tls.accept(stream).await?, &served).await }.await,
                    None => respond(stream, &served).await,
                };
            }
        });
        let issuer = Self { url, state, _server: server };
        issuer.publish(keys);
        issuer
    }

    /// Publishes these keys from now on.
    pub fn publish(&self, keys: &[Value]) {
        self.respond_with("200 OK", &json!({"keys": keys}).to_string());
    }

    /// Responds with 406 from now on, unless a request names this media type.
    pub fn offer_only(&self, media_type: &'static str) {
        self.state.lock().expect("nobody has panicked").media_type = media_type;
    }

    /// Redirects to `url` from now on.
    pub fn redirect_to(&self, url: &str) {
        self.respond_with(&format!("302 Found\r\nLocation: {url}"), "");
    }

    /// Responds with this status and body from now on.
    pub fn respond_with(&self, status: &str, body: &str) {
        self.state.lock().expect("nobody has panicked").response =
            format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    }

    /// Returns the number of requests so far.
    pub fn requests(&self) -> usize {
        self.state.lock().expect("nobody has panicked").requests
    }
}

async fn respond(stream: impl AsyncRead + AsyncWrite + Unpin, state: &Mutex<State>) -> io::Result<()> {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await? == 0 {
            return Ok(());
        }
    }
    let response = {
        let mut state = state.lock().expect("nobody has panicked");
        state.requests += 1;
        let refusal = "HTTP/1.1 406 Not Acceptable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
        if head.contains(state.media_type) { state.response.clone() } else { refusal.to_owned() }
    };
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await
}
