//! The integration tests. Most run on every transport: loopback TCP, TLS, and the in-process network.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod calls;
mod certificates;
mod full_links;
mod handshake;
mod loss;
mod placement;
mod secret;
mod shutdown;
mod support;
mod tls;

/// Runs each test on every transport.
macro_rules! on_every_transport {
    ($($name:ident),+ $(,)?) => {
        mod tcp {
            $(#[tokio::test]
            async fn $name() {
                super::$name(crate::support::Net::tcp()).await;
            })+
        }

        mod tls {
            $(#[tokio::test]
            async fn $name() {
                super::$name(crate::support::Net::tls()).await;
            })+
        }

        mod memory {
            $(#[tokio::test]
            async fn $name() {
                super::$name(crate::support::Net::memory()).await;
            })+
        }
    };
}
pub(crate) use on_every_transport;
