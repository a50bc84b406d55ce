//! The HTTP/1.1 server: it parses the requests on a connection, passes them to `routing`, and writes the responses.
//!
//! `fast_path` serves plain requests for the busiest endpoints, and `hyper` serves all others. Reading order:
//! `connection` → `fast_path` → `hyper` → `tracked_body`.

mod connection;
mod fast_path;
mod hyper;
mod tracked_body;
mod write_once;
