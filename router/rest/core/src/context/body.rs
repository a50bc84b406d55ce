//! Reads request bodies, with a size limit and a timeout.

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::body::Body;
use ringhold_router_core::{ClientTimeouts, usage};
use tokio::time::Instant;

use super::failure::out_of_memory;
use crate::{
    error::{ApiError, CallKind},
    parse::Limits,
};

/// A body is held twice: as it has arrived, and in the frames that are sent to the nodes.
const COPIES: usize = 2;
/// The maximum number of bytes to preallocate for a body, because `Content-Length` cannot be trusted.
const RESERVE_MAX: usize = 256 * 1024;
/// The maximum number of bytes to preallocate for a raw value. It covers the default limit of a value, so that the
/// buffer is not copied as it grows.
const VALUE_RESERVE_MAX: usize = 1024 * 1024;

/// A request body that may still be arriving, from either the fast path or hyper.
pub type RequestBody<'b> = dyn Body<Data = Bytes, Error = axum::Error> + Send + Unpin + 'b;

/// Reads a whole body of at most `bytes_max` bytes. A body that arrives in one piece is not copied.
pub(crate) async fn read_body(
    body: &mut RequestBody<'_>,
    bytes_max: usize,
    timeouts: &ClientTimeouts,
) -> Result<Bytes, ApiError> {
    read_within(body, SizeLimit { bytes_max, setting: "CACHE_MAX_BODY_SIZE", reserve_max: RESERVE_MAX }, timeouts).await
}

/// Reads a whole body that is stored as it is, so that the limits of both a body and a value apply.
pub(crate) async fn read_value(
    body: &mut RequestBody<'_>,
    limits: &Limits,
    timeouts: &ClientTimeouts,
) -> Result<Bytes, ApiError> {
    let declared = body.size_hint().lower();
    let setting = match limits {
        _ if declared > limits.value_bytes.max(limits.body_bytes) as u64 => {
            "CACHE_MAX_VALUE_SIZE and CACHE_MAX_BODY_SIZE"
        }
        _ if limits.value_bytes <= limits.body_bytes => "CACHE_MAX_VALUE_SIZE",
        _ => "CACHE_MAX_BODY_SIZE",
    };
    let bytes_max = limits.value_bytes.min(limits.body_bytes);
    read_within(body, SizeLimit { bytes_max, setting, reserve_max: VALUE_RESERVE_MAX }, timeouts).await
}

/// The limits on the size of one body.
#[derive(Clone, Copy)]
struct SizeLimit {
    bytes_max: usize,
    /// The setting that raises `bytes_max`.
    setting: &'static str,
    reserve_max: usize,
}

async fn read_within(
    body: &mut RequestBody<'_>,
    SizeLimit { bytes_max, setting, reserve_max }: SizeLimit,
    timeouts: &ClientTimeouts,
) -> Result<Bytes, ApiError> {
    let too_large = || ApiError::TooLarge(format!("The body is larger than {bytes_max} bytes ({setting})"));
    let declared = body.size_hint().exact();
    if declared.is_some_and(|length| length > bytes_max as u64) {
        return Err(too_large());
    }
    let mut timeout = BodyTimeout { duration: timeouts.for_body(declared.unwrap_or(bytes_max as u64)), end: None };
    let Some(first) = timeout.next_chunk(body).await? else { return Ok(Bytes::new()) };
    let hold = |bytes: &Bytes| usage::hold(COPIES * bytes.len()).map_err(|error| out_of_memory(error, CallKind::Write));
    if declared == Some(first.len() as u64) {
        hold(&first)?;
        return Ok(first);
    }
    let mut whole = BytesMut::with_capacity(declared.map_or(first.len(), |length| length as usize).min(reserve_max));
    let mut chunk = Some(first);
    while let Some(bytes) = chunk {
        if whole.len() + bytes.len() > bytes_max {
            return Err(too_large());
        }
        hold(&bytes)?;
        whole.extend_from_slice(&bytes);
        chunk = timeout.next_chunk(body).await?;
    }
    Ok(whole.freeze())
}

/// The timeout for reading one body.
struct BodyTimeout {
    duration: std::time::Duration,
    /// The deadline, which is set when the reader first has to wait. Most bodies have already arrived, so they need no
    /// clock read.
    end: Option<Instant>,
}

impl BodyTimeout {
    async fn next_chunk(&mut self, body: &mut RequestBody<'_>) -> Result<Option<Bytes>, ApiError> {
        loop {
            let frame = match body.frame().now_or_never() {
                Some(frame) => frame,
                None => {
                    let end = *self.end.get_or_insert_with(|| Instant::now() + self.duration);
                    let waited = tokio::time::timeout_at(end, body.frame()).await;
                    waited.map_err(|_| ApiError::RequestTimeout)?
                }
            };
            match frame {
                None => return Ok(None),
                Some(Err(_)) => {
                    return Err(ApiError::Malformed("The body ended early or is not framed correctly".into()));
                }
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        return Ok(Some(data));
                    }
                }
            }
        }
    }
}
