//! Implements `cjson.decode`, which parses JSON into Lua values.

use mlua::{Lua, Value};

use super::{Options, Switch};
use crate::{
    budget::Meter,
    convert::DEPTH_MAX,
    libraries::{Arguments, fail},
};

pub(super) fn decode(args: &Arguments<'_>, options: Options) -> mlua::Result<Value> {
    let input = args.string(1)?.as_bytes();
    let mut decoder = Decoder { lua: args.lua, meter: &args.host.meter, options, input: &input, at: 0, token_at: 0 };
    let token = decoder.token()?;
    let value = decoder.value(token, 0)?;
    match decoder.token()? {
        Token::End => Ok(value),
        other => decoder.unexpected("the end", &other),
    }
}

enum Token {
    Punctuation(u8),
    Scalar(Value),
    End,
    /// Invalid input, with a description for the error message.
    Invalid(&'static str),
}

impl Token {
    /// Returns the token's name in cjson's error messages.
    fn name(&self) -> &'static str {
        match self {
            Self::Punctuation(b'{') => "T_OBJ_BEGIN",
            Self::Punctuation(b'}') => "T_OBJ_END",
            Self::Punctuation(b'[') => "T_ARR_BEGIN",
            Self::Punctuation(b']') => "T_ARR_END",
            Self::Punctuation(b':') => "T_COLON",
            Self::Punctuation(_) => "T_COMMA",
            Self::Scalar(Value::String(_)) => "T_STRING",
            Self::Scalar(Value::Number(_)) => "T_NUMBER",
            Self::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Self::Scalar(_) => "T_NULL",
            Self::End => "T_END",
            Self::Invalid(description) => description,
        }
    }
}

struct Decoder<'a> {
    lua: &'a Lua,
    meter: &'a Meter,
    options: Options,
    input: &'a [u8],
    at: usize,
    /// The offset of the last token, for error messages.
    token_at: usize,
}

impl Decoder<'_> {
    fn value(&mut self, token: Token, depth: usize) -> mlua::Result<Value> {
        let (closing, expected) = match token {
            Token::Scalar(value) => return Ok(value),
            Token::Punctuation(b'[') => (b']', "comma or array end"),
            Token::Punctuation(b'{') => (b'}', "comma or object end"),
            other => return self.unexpected("value", &other),
        };
        let depth = depth + 1;
        if depth > DEPTH_MAX.min(self.options.decode_depth_max as usize) {
            return fail(format!("Found too many nested data structures ({depth}) at character {}", self.at));
        }
        let table = self.lua.create_table()?;
        for index in 1.. {
            let mut token = self.token()?;
            match token {
                Token::Punctuation(byte) if byte == closing => break,
                _ if index == 1 => {}
                Token::Punctuation(b',') => token = self.token()?,
                _ => return self.unexpected(expected, &token),
            }
            if closing == b']' {
                table.raw_seti(index, self.value(token, depth)?)?;
            } else {
                let key = self.key(token)?;
                let token = self.token()?;
                table.raw_set(key, self.value(token, depth)?)?;
            }
        }
        Ok(Value::Table(table))
    }

    /// Checks the key of an object's member, and reads the colon after it.
    fn key(&mut self, token: Token) -> mlua::Result<Value> {
        let Token::Scalar(key @ Value::String(_)) = token else { return self.unexpected("object key string", &token) };
        match self.token()? {
            Token::Punctuation(b':') => Ok(key),
            other => self.unexpected("colon", &other),
        }
    }

    fn unexpected<T>(&self, expected: &str, found: &Token) -> mlua::Result<T> {
        fail(format!("Expected {expected} but found {} at character {}", found.name(), self.token_at + 1))
    }

    fn token(&mut self) -> mlua::Result<Token> {
        self.meter.charge()?;
        self.at += self.input[self.at..].iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r')).count();
        self.token_at = self.at;
        Ok(match self.input.get(self.at) {
            None => Token::End,
            Some(&byte @ (b'{' | b'}' | b'[' | b']' | b':' | b',')) => {
                self.at += 1;
                Token::Punctuation(byte)
            }
            Some(b'"') => self.string()?,
            _ if self.skip(b"true") => Token::Scalar(Value::Boolean(true)),
            _ if self.skip(b"false") => Token::Scalar(Value::Boolean(false)),
            _ if self.skip(b"null") => Token::Scalar(Value::NULL),
            _ => self.number(),
        })
    }

    fn skip(&mut self, word: &[u8]) -> bool {
        let is_next = self.input[self.at..].starts_with(word);
        self.at += if is_next { word.len() } else { 0 };
        is_next
    }

    /// Parses a number. With `decode_invalid_numbers`, it also accepts forms that JSON lacks: `inf`, `nan`,
    /// hexadecimal, a plus sign and leading zeros.
    fn number(&mut self) -> Token {
        let rest = &self.input[self.at..];
        let length = rest.iter().take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte)).count();
        let text = std::str::from_utf8(&rest[..length]).unwrap_or_default();
        let (sign, digits) = text.strip_prefix('-').map_or((1.0, text), |digits| (-1.0, digits));
        let is_standard = matches!(digits.as_bytes(), [b'1'..=b'9', ..] | [b'0'] | [b'0', b'.' | b'e' | b'E', ..]);
        let number = match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
            Some(hexadecimal) => u64::from_str_radix(hexadecimal, 16).ok().map(|integer| sign * integer as f64),
            None => text.parse().ok().filter(|_| !text.starts_with('.')),
        };
        match number.filter(|_| is_standard || self.options.decodes_invalid_numbers == Switch::On) {
            Some(number) => {
                self.at += length;
                Token::Scalar(Value::Number(number))
            }
            None if matches!(rest[0], b'-' | b'0'..=b'9') => Token::Invalid("invalid number"),
            None => Token::Invalid("invalid token"),
        }
    }

    fn string(&mut self) -> mlua::Result<Token> {
        let mut bytes = Vec::new();
        self.at += 1;
        loop {
            self.meter.charge()?;
            let rest = &self.input[self.at..];
            let plain = rest.iter().take_while(|byte| !matches!(byte, b'"' | b'\\')).count();
            bytes.extend_from_slice(&rest[..plain]);
            self.at += plain;
            if self.skip(b"\"") {
                return Ok(Token::Scalar(Value::String(self.lua.create_string(bytes)?)));
            }
            let escape_at = self.at;
            match self.escape() {
                Ok(character) => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
                Err(description) => {
                    self.token_at = escape_at;
                    return Ok(Token::Invalid(description));
                }
            }
        }
    }

    fn escape(&mut self) -> Result<char, &'static str> {
        let character = match self.input[self.at..] {
            [] => return Err("unexpected end of string"),
            [_, b'u', ..] => return self.unicode_escape().ok_or("invalid unicode escape code"),
            [_, byte @ (b'"' | b'\\' | b'/'), ..] => char::from(byte),
            [_, b'b', ..] => '\u{8}',
            [_, b'f', ..] => '\u{c}',
            [_, b'n', ..] => '\n',
            [_, b'r', ..] => '\r',
            [_, b't', ..] => '\t',
            _ => return Err("invalid escape code"),
        };
        self.at += 2;
        Ok(character)
    }

    /// Reads one `\uXXXX`, or two that form a surrogate pair.
    fn unicode_escape(&mut self) -> Option<char> {
        let units = std::iter::from_fn(|| {
            let digits = self.input[self.at..].strip_prefix(b"\\u")?.get(..4)?;
            self.at += 6;
            digits.iter().try_fold(0, |unit, digit| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16))
        });
        char::decode_utf16(units).next()?.ok()
    }
}
