//! Tests the image of `deploy/Dockerfile` in containers on private networks. Containers are killed, paused,
//! disconnected, restarted and scaled under load, while the oracle checks every response. `docker-compose.cluster.yml`
//! is tested as users start it.
//!
//! The tests need a container engine, and building the base images needs root on Debian, so they are ignored by
//! default. They run one at a time.
//!
//! This suite needs Linux, because it runs the binary of this build in containers.
#![cfg(target_os = "linux")]

mod cluster;
mod compose;
mod engine;
mod gateway;
mod items;
mod seen;

mod backup;
mod certificates;
mod faults;
mod planned;
mod power;
mod redis;
mod rolling;
mod secure;
