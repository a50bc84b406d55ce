//! The cursor and options of `SCAN`, `HSCAN`, `SSCAN` and `ZSCAN`.

use ringhold_model::{key::key_text, pattern::Pattern};

use crate::{Args, Error, glob, number};

/// The page size without the option `COUNT`.
const COUNT_DEFAULT: usize = 10;
/// The same for `SCAN`, where a page of ten keys would cost almost as much, because each page is a call to the nodes.
const KEYS_COUNT_DEFAULT: usize = 100;
/// The maximum page size. `COUNT` is only a hint, so larger values are capped.
const COUNT_MAX: i64 = 10_000;

/// The kind of collection that a scan iterates over, which determines the options that it accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanTarget {
    /// The keys of a database, with the option `TYPE`.
    Keys,
    /// The fields of a hash, with the option `NOVALUES`.
    Fields,
    /// The members of a set or sorted set.
    Members,
}

/// The parsed arguments of a scan.
#[derive(Debug, PartialEq)]
pub struct ScanOptions<'a> {
    /// The position to continue from.
    pub cursor: u64,
    /// The argument of `MATCH`; empty without that option.
    pub glob: &'a [u8],
    /// The compiled glob; `None` if everything matches.
    pub pattern: Option<Pattern>,
    /// The number of keys or members to examine for one page.
    pub count: usize,
    /// The argument of `TYPE`, in lower case.
    pub type_name: Option<String>,
    /// Whether `NOVALUES` was given.
    pub omits_values: bool,
}

impl<'a> ScanOptions<'a> {
    /// Parses a cursor and the options after it.
    pub fn parse(args: &Args<'a>, target: ScanTarget) -> Result<Self, Error> {
        let mut args = args.iter().copied();
        let cursor = Self::parse_cursor(args.next().unwrap_or_default())?;
        let count = if target == ScanTarget::Keys { KEYS_COUNT_DEFAULT } else { COUNT_DEFAULT };
        let mut options = Self { cursor, glob: &[], pattern: None, count, type_name: None, omits_values: false };
        while let Some(option) = args.next() {
            let mut value = || args.next().ok_or(Error::SYNTAX);
            match (option.to_ascii_lowercase().as_slice(), target) {
                (b"match", _) => {
                    options.glob = value()?;
                    options.pattern = glob::pattern(options.glob)?;
                }
                (b"count", _) => match number::integer(value()?)? {
                    count @ 1.. => options.count = count.min(COUNT_MAX) as usize,
                    _ => return Err(Error::SYNTAX),
                },
                (b"type", ScanTarget::Keys) => {
                    options.type_name = Some(String::from_utf8_lossy(value()?).to_lowercase())
                }
                (b"novalues", ScanTarget::Fields) => options.omits_values = true,
                (b"novalues", _) => return Err(Error::of("ERR NOVALUES option can only be used in HSCAN")),
                _ => return Err(Error::SYNTAX),
            }
        }
        Ok(options)
    }

    pub(crate) fn parse_cursor(text: &[u8]) -> Result<u64, Error> {
        let cursor = std::str::from_utf8(text).ok().and_then(|text| text.parse().ok());
        cursor.ok_or(Error::of("ERR invalid cursor"))
    }

    /// Returns whether a key or member matches the glob.
    pub fn matches(&self, name: &[u8]) -> bool {
        // The empty glob matches only the empty name. A `Pattern` cannot express that, so it is a special case.
        if self.glob.is_empty() && name.is_empty() {
            return true;
        }
        name.starts_with(glob::prefix_of(self.glob))
            && self.pattern.as_ref().is_none_or(|pattern| pattern.matches(&key_text(name)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(words: &str, target: ScanTarget) -> Result<ScanOptions<'_>, Error> {
        ScanOptions::parse(&words.split(' ').map(str::as_bytes).collect::<Vec<_>>(), target)
    }

    #[test]
    fn a_scan_is_parsed_with_its_options() {
        let options = parse("7 MATCH a* count 99999 type STRING", ScanTarget::Keys).unwrap();
        assert_eq!((options.cursor, options.count, options.type_name.as_deref()), (7, 10_000, Some("string")));
        assert!(options.matches(b"ab\xff") && !options.matches(b"b"));
        assert!(parse("0", ScanTarget::Members).unwrap().matches(b""));
        for (words, error) in [
            ("x", Error::new("invalid cursor")),
            ("0 count", Error::SYNTAX),
            ("0 count 0", Error::SYNTAX),
            ("0 count x", Error::NOT_INTEGER),
            ("0 type string", Error::SYNTAX),
            ("0 novalues", Error::of("ERR NOVALUES option can only be used in HSCAN")),
        ] {
            assert_eq!(parse(words, ScanTarget::Members), Err(error), "{words}");
        }
    }
}
