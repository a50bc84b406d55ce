//! The tests' own RESP client. Unlike a client library, it never reconnects, converts nothing, and lets a test send
//! commands without reading their replies.
//!
//! [`Client`] is asynchronous and [`BlockingClient`] is for synchronous code. Both only move bytes: `frames` encodes
//! commands and finds the end of each reply, and `value` parses it.

mod client;
mod frames;
mod value;

pub use client::{BlockingClient, Client};
pub use value::{CLOSED, Value, quoted};
