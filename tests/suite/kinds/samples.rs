//! The table of item kinds: how each one is written, and how each protocol shows it.

/// A Redis command without its key, which goes after the first word.
pub(super) type Words = &'static [&'static [u8]];

/// One kind of item.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) name: &'static str,
    pub(super) form: Form,
    /// The value as REST shows it.
    pub(super) json: &'static str,
    pub(super) data_type: &'static str,
    /// The reply to the type's read command, in ascending order if it has several elements.
    pub(super) reply: Words,
}

/// How the value is stored, which decides how it can be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// JSON text, which only REST's `set` writes.
    Json,
    /// A JSON number that `incr` or `INCRBY` created.
    Counter,
    /// Raw bytes, from `SET` or an import with `raw`.
    Raw,
    /// A structure, from this Redis command or an import with `structure`.
    Structure { name: &'static str, write: Words },
}

impl Sample {
    /// Returns the reply to `TYPE`, and the command that reads the whole value.
    pub(super) fn redis_type(&self) -> (&'static str, Words) {
        match self.structure() {
            Some("hash") => ("hash", &[b"HGETALL"]),
            Some("list") => ("list", &[b"LRANGE", b"0", b"-1"]),
            Some("set") => ("set", &[b"SMEMBERS"]),
            Some(_) => ("zset", &[b"ZRANGE", b"0", b"-1", b"WITHSCORES"]),
            None => ("string", &[b"GET"]),
        }
    }

    pub(super) fn structure(&self) -> Option<&'static str> {
        if let Form::Structure { name, .. } = self.form { Some(name) } else { None }
    }
}

const fn sample(name: &'static str, form: Form, json: &'static str, data_type: &'static str, reply: Words) -> Sample {
    Sample { name, form, json, data_type, reply }
}

const OBJECT: &str = r#"{"z":1.50,"a":[12345678901234567890,null]}"#;
const HASH: Form = Form::Structure { name: "hash", write: &[b"HSET", b"name", b"Ada", b"\xff", b"\x80"] };
const LIST: Form = Form::Structure { name: "list", write: &[b"RPUSH", b"red", b"\xff", b"", b"red"] };
const SET: Form = Form::Structure { name: "set", write: &[b"SADD", b"red", b"\xff"] };
const SORTED_SET: Form = Form::Structure { name: "sorted_set", write: &[b"ZADD", b"1.5", b"ada", b"inf", b"bob"] };

#[rustfmt::skip]
pub(super) const SAMPLES: &[Sample] = &[
    sample("object", Form::Json, OBJECT, "dictionary", &[OBJECT.as_bytes()]),
    sample("list", Form::Json, "[]", "list", &[b"[]"]),
    sample("null", Form::Json, "null", "json", &[b"null"]),
    sample("string", Form::Json, r#""a \"b\"\nü""#, "string", &["a \"b\"\nü".as_bytes()]),
    sample("digits", Form::Json, r#""41""#, "string", &[b"41"]),
    sample("base64", Form::Json, r#""/wA=""#, "binary", &[b"\xff\0"]),
    sample("counter", Form::Counter, "41", "number", &[b"41"]),
    sample("raw-digits", Form::Raw, r#""41""#, "string", &[b"41"]),
    sample("raw-json", Form::Raw, r#""{\"a\": \"\\u00e9\"}""#, "string", &[br#"{"a": "\u00e9"}"#]),
    sample("raw-controls", Form::Raw, r#""s:3:\u0000a\r\n""#, "string", &[b"s:3:\0a\r\n"]),
    sample("raw-bytes", Form::Raw, r#""gAWVAA==""#, "binary", &[b"\x80\x05\x95\0"]),
    sample("raw-empty", Form::Raw, r#""""#, "string", &[b""]),
    sample("hash", HASH, r#"{"name":"Ada","\u0010%FF":"\u0010%80"}"#, "dictionary", &[b"Ada", b"name", b"\x80", b"\xff"]),
    sample("redis-list", LIST, r#"["red","\u0010%FF","","red"]"#, "list", &[b"", b"red", b"red", b"\xff"]),
    sample("set", SET, r#"["red","\u0010%FF"]"#, "list", &[b"red", b"\xff"]),
    sample("sorted-set", SORTED_SET, r#"{"ada":1.5,"bob":"inf"}"#, "dictionary", &[b"1.5", b"ada", b"bob", b"inf"]),
];
