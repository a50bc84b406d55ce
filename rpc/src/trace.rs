//! Distributed tracing: links each call to the client request that caused it, and times its parts.
//!
//! Spans are identified as in W3C Trace Context, and a request carries its context after the header. The program
//! installs a span recorder once, with [`keep`]. Without one, no span is created or sent, and a call only checks a
//! flag.

use std::{borrow::Cow, fmt, sync::OnceLock};

static KEEPER: OnceLock<Box<dyn Keeper>> = OnceLock::new();

tokio::task_local! {
    /// The context of the span that the current task runs in.
    static CURRENT: TraceContext;
}

/// The ids that identify a span across processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceContext {
    /// The trace id, which is never zero.
    pub trace: u128,
    /// The span id, which is never zero.
    pub span: u64,
    /// Whether the trace is sampled, so that its spans are recorded.
    pub is_sampled: bool,
}

/// A span recorder. A process installs one with [`keep`].
pub trait Keeper: Send + Sync {
    /// Starts a span, or returns `None` if it is not sampled. A span without a `parent` starts a new trace.
    fn begin(&self, kind: Kind, name: Cow<'static, str>, parent: Option<TraceContext>) -> Option<Box<dyn Kept>>;
}

/// A span that a [`Keeper`] is recording. It ends when it is dropped.
pub trait Kept: Send {
    /// Returns the span's trace context.
    fn context(&self) -> TraceContext;
    /// Sets an attribute of the span.
    fn note(&mut self, name: &'static str, value: Value);
    /// Marks the span as failed, with the given message.
    fn fail(&mut self, why: String);
}

/// The kind of a span, as in OpenTelemetry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The span covers the handling of an incoming request.
    Server,
    /// The span covers an outgoing request.
    Client,
}

/// The value of a span attribute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A string.
    Text(Cow<'static, str>),
    /// An integer.
    Number(i64),
}

/// A span that is being recorded. It ends when it is dropped.
pub struct Span(Box<dyn Kept>);

/// Installs the process's span recorder. Only the first call has an effect.
pub fn keep(keeper: Box<dyn Keeper>) {
    let _ = KEEPER.set(keeper);
}

/// Returns whether a span recorder is installed.
pub fn is_kept() -> bool {
    KEEPER.get().is_some()
}

/// Returns the context of the span that the current task runs in, if there is one.
pub fn current() -> Option<TraceContext> {
    if is_kept() { CURRENT.try_with(|context| *context).ok() } else { None }
}

/// Keeps a future in the current span, although another task will poll it.
pub fn inherit<F: Future>(future: F) -> impl Future<Output = F::Output> {
    let context = current();
    async move {
        match context {
            Some(context) => CURRENT.scope(context, future).await,
            None => future.await,
        }
    }
}

impl Span {
    /// Starts a span, if a recorder is installed and samples it. A span without a `parent` starts a new trace.
    pub fn begin(kind: Kind, name: impl Into<Cow<'static, str>>, parent: Option<TraceContext>) -> Option<Self> {
        KEEPER.get()?.begin(kind, name.into(), parent).map(Self)
    }

    /// Starts a child of the current task's span. Returns `None` if the task is not traced.
    pub fn part(kind: Kind, name: impl Into<Cow<'static, str>>) -> Option<Self> {
        let parent = current()?;
        Self::begin(kind, name, Some(parent))
    }

    /// Runs `future` in this span. Its calls carry the span's context, and [`Span::part`] creates children of this
    /// span.
    pub fn run<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.0.context(), future)
    }

    /// Sets an attribute of the span.
    pub fn note(&mut self, name: &'static str, value: Value) {
        self.0.note(name, value);
    }

    /// Marks the span as failed, with the given message.
    pub fn fail(&mut self, why: impl fmt::Display) {
        self.0.fail(why.to_string());
    }
}

impl fmt::Debug for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Span").field(&self.0.context()).finish()
    }
}

impl TraceContext {
    /// The size of an encoded trace context, in bytes.
    pub(crate) const BYTES: usize = 25;

    /// Parses a `traceparent` header. As the standard requires, only the fields of version 0 are read from later
    /// versions.
    pub fn from_header(text: &[u8]) -> Option<Self> {
        const LENGTH: usize = 55;
        let (known, more) = text.split_at_checked(LENGTH)?;
        let version = number(&known[..2])?;
        let is_whole = more.is_empty() || (version > 0 && more[0] == b'-');
        let has_dashes = [2, 35, 52].into_iter().all(|at| known[at] == b'-');
        let (trace, span) = (number(&known[3..35])?, number(&known[36..52])? as u64);
        let is_sampled = number(&known[53..])? & 1 == 1;
        let is_sane = is_whole && has_dashes && version != 0xff && trace != 0 && span != 0;
        is_sane.then_some(Self { trace, span, is_sampled })
    }

    pub(crate) fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[..16].copy_from_slice(&self.trace.to_be_bytes());
        bytes[16..24].copy_from_slice(&self.span.to_be_bytes());
        bytes[24] = self.is_sampled.into();
        bytes
    }

    pub(crate) fn from_bytes(bytes: &[u8; Self::BYTES]) -> Self {
        let number =
            |range: std::ops::Range<usize>| bytes[range].iter().fold(0, |sum, byte| sum << 8 | u128::from(*byte));
        Self { trace: number(0..16), span: number(16..24) as u64, is_sampled: bytes[24] & 1 == 1 }
    }
}

/// Parses hexadecimal digits, which the standard requires to be in lower case.
fn number(digits: &[u8]) -> Option<u128> {
    digits.iter().try_fold(0, |sum, digit| {
        let digit = match digit {
            b'0'..=b'9' => digit - b'0',
            b'a'..=b'f' => digit - b'a' + 10,
            _ => return None,
        };
        Some(sum << 4 | u128::from(digit))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    const CONTEXT: TraceContext =
        TraceContext { trace: 0x0af7651916cd43dd8448eb211c80319c, span: 0xb7ad6b7169203331, is_sampled: true };

    #[test]
    fn a_header_of_the_standard_is_read_and_any_other_is_left() {
        assert_eq!(TraceContext::from_header(HEADER.as_bytes()), Some(CONTEXT));
        let later = format!("cc{}-more", &HEADER[2..]);
        assert_eq!(TraceContext::from_header(later.as_bytes()), Some(CONTEXT));
        let unsampled = format!("{}00", &HEADER[..53]);
        assert!(!TraceContext::from_header(unsampled.as_bytes()).unwrap().is_sampled);
        for wrong in [
            "",
            &HEADER[..54],
            &format!("{HEADER}-more"),
            &format!("ff{}", &HEADER[2..]),
            &HEADER.to_uppercase(),
            &HEADER.replace('-', "_"),
            "00-00000000000000000000000000000000-b7ad6b7169203331-01",
            "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01",
        ] {
            assert_eq!(TraceContext::from_header(wrong.as_bytes()), None, "{wrong}");
        }
    }

    #[test]
    fn a_context_comes_back_as_it_was_sent() {
        for context in [CONTEXT, TraceContext { is_sampled: false, ..CONTEXT }] {
            assert_eq!(TraceContext::from_bytes(&context.to_bytes()), context);
        }
    }
}
