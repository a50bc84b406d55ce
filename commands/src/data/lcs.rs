//! `LCS`: the longest common subsequence of two strings.

use super::{prelude::*, ranges::string};
use crate::Prefetch;

pub(super) const COMMANDS: &[CommandSpec] = &[command("lcs", -3, Read, Keys::PAIR, lcs)];

/// The maximum number of cells in the dynamic-programming table, which has one four-byte cell for each pair of
/// prefixes.
const PAIRS_MAX: usize = 16 * 1024 * 1024;

#[derive(Default)]
struct Options {
    wants_length: bool,
    wants_matches: bool,
    with_match_length: bool,
    match_length_min: i64,
}

impl Options {
    fn parse(options: &Args<'_>) -> Result<Self, Error> {
        let (mut parsed, mut options) = (Self::default(), options.iter());
        while let Some(option) = options.next() {
            match option.to_ascii_lowercase().as_slice() {
                b"len" => parsed.wants_length = true,
                b"idx" => parsed.wants_matches = true,
                b"withmatchlen" => parsed.with_match_length = true,
                b"minmatchlen" => parsed.match_length_min = number::integer(options.next().ok_or(Error::SYNTAX)?)?,
                _ => return Err(Error::SYNTAX),
            }
        }
        if parsed.wants_length && parsed.wants_matches {
            return Err(Error::new("If you want both the length and indexes, please just use IDX."));
        }
        Ok(parsed)
    }
}

/// A run of consecutive bytes that occurs in both strings.
struct Match {
    /// The start offset of the run in each string.
    starts: [usize; 2],
    length: usize,
}

fn lcs(cx: &mut Context<'_>, args: &Args<'_>, reply: &mut Reply) -> Result<(), Error> {
    cx.keyspace.prefetch(&args[..2], Prefetch::Strings)?;
    let mut read = |key| match string(cx, key) {
        Err(error) if error == Error::WRONG_TYPE => Err(Error::new("The specified keys must contain string values")),
        result => result.map(|value| value.into_owned()),
    };
    let (one, other) = (read(args[0])?, read(args[1])?);
    let options = Options::parse(&args[2..])?;
    if (one.len() + 1).saturating_mul(other.len() + 1) > PAIRS_MAX {
        return Err(Error::new("Insufficient memory, transient memory for LCS exceeds what one command may use"));
    }
    let matches = matches(&one, &other);
    let common: Vec<u8> =
        matches.iter().rev().flat_map(|found| &one[found.starts[0]..][..found.length]).copied().collect();
    if options.wants_matches {
        reply.map(2);
        reply.bulk(b"matches");
        reply_matches(&matches, &options, reply);
        reply.bulk(b"len");
    }
    if options.wants_matches || options.wants_length {
        reply.integer(common.len() as i64);
    } else {
        reply.bulk(&common);
    }
    Ok(())
}

/// Returns the runs that make up the longest common subsequence, last run first.
fn matches(one: &[u8], other: &[u8]) -> Vec<Match> {
    let width = other.len() + 1;
    // `longest` holds the length of the longest common subsequence for each pair of prefixes.
    let mut longest = vec![0_u32; (one.len() + 1) * width];
    for (i, left) in one.iter().enumerate() {
        for (j, right) in other.iter().enumerate() {
            longest[(i + 1) * width + j + 1] = match left == right {
                true => longest[i * width + j] + 1,
                false => longest[i * width + j + 1].max(longest[(i + 1) * width + j]),
            };
        }
    }
    let (mut i, mut j, mut matches) = (one.len(), other.len(), Vec::<Match>::new());
    while i > 0 && j > 0 {
        if one[i - 1] == other[j - 1] {
            let continued = matches.pop_if(|last| last.starts == [i, j]);
            (i, j) = (i - 1, j - 1);
            matches.push(Match { starts: [i, j], length: continued.map_or(1, |last| last.length + 1) });
        } else if longest[(i - 1) * width + j] > longest[i * width + j - 1] {
            i -= 1;
        } else {
            j -= 1;
        }
    }
    matches
}

fn reply_matches(matches: &[Match], options: &Options, reply: &mut Reply) {
    let shown: Vec<_> = matches.iter().filter(|found| found.length as i64 >= options.match_length_min).collect();
    reply.array(shown.len());
    for found in shown {
        reply.array(if options.with_match_length { 3 } else { 2 });
        for start in found.starts {
            reply.array(2);
            reply.integer(start as i64);
            reply.integer((start + found.length - 1) as i64);
        }
        if options.with_match_length {
            reply.integer(found.length as i64);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::transcript::play;

    #[test]
    fn the_longest_common_subsequence_is_found() {
        play(
            "
            MSET a ohmytext b mynewtext => OK
            LCS a b => 'mytext'
            LCS a none => ''
            LCS a b LEN => 6
            LCS a b IDX => ['matches' [[[4 7] [5 8]] [[2 3] [0 1]]] 'len' 6]
            LCS a b IDX MINMATCHLEN 3 WITHMATCHLEN => ['matches' [[[4 7] [5 8] 4]] 'len' 6]
            LCS a b IDX LEN => -ERR If you want both
            SADD s m => 1
            LCS a s => -ERR The specified keys must contain string values
            SETRANGE long 50000 x => 50001
            LCS long long => -ERR Insufficient memory
        ",
        );
    }
}
