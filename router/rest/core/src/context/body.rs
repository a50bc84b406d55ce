//! Reads request bodies, with a size limit and a timeout.

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::body::Body;
use ringhold_router_core::{ClientTimeouts, usage};
use tokio::time::Instant;

use super::failure::out_of_memory;
use crate::error::{ApiError, CallKind};

/// A body is held twice: as it has arrived, and in the frames that are sent to the nodes.
const COPIES: usize = 2;
/// The maximum number of bytes to preallocate for a body, because `Content-Length` cannot be trusted.
const RESERVE_MAX: usize = 256 * 1024;

/// A request body that may still be arriving, from either the fast path or hyper.
pub type RequestBody<'b> = dyn Body<Data = Bytes, Error = axum::Error> + Send + Unpin + 'b;

/// Reads a whole body of at most `bytes_max` bytes. A body that arrives in one piece is not copied.
pub(crate) async fn read_body(
    body: &mut RequestBody<'_>,
    bytes_max: usize,
    timeouts: &ClientTimeouts,
) -> Result<Bytes, ApiError> {
    let declared = body.size_hint().exact();
    if declared.is_some_and(|length| length > bytes_max as u64) {
        return Err(too_large(bytes_max));
    }
    let mut timeout = BodyTimeout { duration: timeouts.for_body(declared.unwrap_or(bytes_max as u64)), end: None };
    let Some(first) = timeout.next_chunk(body).await? else { return Ok(Bytes::new()) };
    let hold = |bytes: &Bytes| usage::hold(COPIES * bytes.len()).map_err(|error| out_of_memory(error, CallKind::Write));
    if declared == Some(first.len() as u64) {
        hold(&first)?;
        return Ok(first);
    }
    let mut whole = BytesMut::with_capacity(declared.map_or(first.len(), |length| length as usize).min(RESERVE_MAX));
    let mut chunk = Some(first);
    while let Some(bytes) = chunk {
        if whole.len() + bytes.len() > bytes_max {
            return Err(too_large(bytes_max));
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

fn too_large(bytes_max: usize) -> ApiError {
    ApiError::TooLarge(format!("The body is larger than {bytes_max} bytes (CACHE_MAX_BODY_SIZE)"))
}
