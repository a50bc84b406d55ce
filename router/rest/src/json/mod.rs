//! JSON as text: what keeps a client's value as it came in.
//!
//! Values are never parsed into a tree and never re-serialised. A body is read once and cut into raw pieces, without the white space in
//! them; everything else here works on those pieces: telling kinds apart, reading whole numbers and strings, writing strings and
//! timestamps. Knows nothing of requests, limits of the API or HTTP.

mod compact;
mod kind;
mod number;
mod read;
mod reader;
mod scanner;
mod split;
mod stamp;

pub use compact::{DEPTH_MAX, JsonFault, compact, unescape};
pub use kind::{JsonKind, kind};
pub use number::{Whole, whole, write_number};
pub use read::{Error, Error as Unfit, items, list, members, object, utf8};
pub use reader::{Fields, Member, Reader, Value};
pub use ringhold_model::json_text::{as_it_stands, write_string};
pub use split::{Format, Layout, Piece, SplitFault, Splitter};
pub use stamp::{parse_stamp, write_stamp};
