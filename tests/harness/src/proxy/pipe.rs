//! Forwards one proxied connection, applying a separate rule to each direction.

use std::{net::SocketAddr, time::Duration};

use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::{mpsc, watch},
    time::Instant,
};

use super::rule::Rule;

const CHUNK_BYTES: usize = 16 * 1024;
/// The maximum number of chunks in flight in one direction, beyond which the sender gets backpressure. It is large
/// enough that thousands of small messages per second are delayed only by the rule's delay.
const CHUNKS_MAX: usize = 2_048;

/// The lateness of a timer that a bottleneck makes up for.
const CATCH_UP: Duration = Duration::from_millis(20);

/// The time at which some bytes are due for delivery, and the bytes.
type Chunk = (Instant, Vec<u8>);

/// Connects to `listen` and forwards bytes until both directions have closed or either fails. `there` is the rule
/// towards the node, and `back` the rule for the opposite direction.
pub(super) async fn connect(
    mut near: TcpStream,
    listen: SocketAddr,
    there: watch::Receiver<Rule>,
    back: watch::Receiver<Rule>,
) {
    // With zero linger, dropping the socket resets the connection, unless both sides have already shut down cleanly.
    let _ = (near.set_zero_linger(), near.set_nodelay(true));
    let (near_read, near_write) = near.split();
    let (request_sender, requests) = mpsc::channel(CHUNKS_MAX);
    // The TCP handshake costs one round trip before any data can be sent.
    let opened = Instant::now() + delay(&there) + delay(&back);
    let read_requests = read_chunks(near_read, request_sender, there.clone(), opened);
    tokio::pin!(read_requests);
    // While traffic is held back, the node must not see the new connection. The client may give up and close it
    // meanwhile.
    let mut passing = there.clone();
    tokio::select! {
        biased;
        _ = passing.wait_for(|rule| *rule != Rule::Hold) => {}
        _ = &mut read_requests => return,
    }
    let Ok(mut far) = TcpStream::connect(listen).await else { return };
    let _ = (far.set_zero_linger(), far.set_nodelay(true));
    let (far_read, far_write) = far.split();
    let (response_sender, responses) = mpsc::channel(CHUNKS_MAX);
    let read_responses = read_chunks(far_read, response_sender, back.clone(), opened);
    let pass = async {
        tokio::try_join!(
            read_requests,
            write_chunks(far_write, requests, there.clone()),
            read_responses,
            write_chunks(near_write, responses, back.clone())
        )
    };
    tokio::select! {
        // An error in either direction closes the whole connection.
        _ = pass => {}
        () = broken(there.clone()) => {}
        () = broken(back.clone()) => {}
    }
}

/// The error that makes the proxy reset a connection.
struct Broken;

/// Completes when the rule becomes [`Rule::Reset`].
async fn broken(mut rule: watch::Receiver<Rule>) {
    if rule.wait_for(|rule| *rule == Rule::Reset).await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Returns the rule's minimum delay.
fn delay(rule: &watch::Receiver<Rule>) -> Duration {
    if let Rule::Delay { by, .. } = *rule.borrow() { by } else { Duration::ZERO }
}

/// Reads chunks from a socket and queues each with its delivery time. `opened` is the end of the simulated TCP
/// handshake; a chunk that is read earlier is delayed as if it had been sent then.
async fn read_chunks(
    mut read: ReadHalf<'_>,
    send: mpsc::Sender<Chunk>,
    rule: watch::Receiver<Rule>,
    opened: Instant,
) -> Result<(), Broken> {
    let (mut due, mut free_at, mut random) = (opened, opened, StdRng::seed_from_u64(1));
    loop {
        let mut chunk = Vec::with_capacity(CHUNK_BYTES);
        match read.read_buf(&mut chunk).await {
            // The end of the stream is not an error, because the other direction may still be in use.
            Ok(0) => return Ok(()),
            Ok(_) => {}
            Err(_) => return Err(Broken),
        }
        let current = *rule.borrow();
        if let Rule::Bottleneck(rate) = current {
            free_at = free_at.max(Instant::now() - CATCH_UP) + Duration::from_secs(chunk.len() as u64) / rate;
            tokio::time::sleep_until(free_at).await;
        }
        let delay = match current {
            Rule::Delay { by, jitter } => by + jitter.mul_f64(random.random()),
            Rule::Throttle(rate) => {
                due.saturating_duration_since(Instant::now()) + Duration::from_secs(chunk.len() as u64) / rate
            }
            _ => Duration::ZERO,
        };
        // Jitter must not reorder chunks.
        due = due.max(opened.max(Instant::now()) + delay);
        if send.send((due, chunk)).await.is_err() {
            return Err(Broken);
        }
    }
}

/// Writes the queued chunks to a socket when they are due and the rule allows it.
async fn write_chunks(
    mut write: WriteHalf<'_>,
    mut receive: mpsc::Receiver<Chunk>,
    mut rule: watch::Receiver<Rule>,
) -> Result<(), Broken> {
    let mut has_lost = false;
    loop {
        let chunk = receive.recv().await;
        if let Some((due, _)) = &chunk {
            tokio::time::sleep_until(*due).await;
        }
        // The end of the stream is held back in the same way as data.
        let passing = *rule.wait_for(|rule| *rule != Rule::Hold).await.map_err(|_| Broken)?;
        match chunk {
            Some(_) if passing == Rule::Lose => has_lost = true,
            _ if has_lost => return Err(Broken),
            Some((_, chunk)) => write.write_all(&chunk).await.map_err(|_| Broken)?,
            None => return write.shutdown().await.map_err(|_| Broken),
        }
    }
}
