//! Finds a free port, or reports early and clearly that the requested one is in use.

use std::{
    io::{self, ErrorKind},
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, ToSocketAddrs},
    time::Duration,
};

use anyhow::{Context, anyhow};
use tokio::net::TcpSocket;

/// The number of following ports to try if the default port is in use.
const TRIES: u16 = 100;
/// The timeout of a connection to this machine, which is accepted or refused at once.
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);

/// Binds a listener, unless another one already receives the connections to that address.
pub(super) fn bind(address: impl ToSocketAddrs) -> io::Result<TcpListener> {
    refuse_shared_port(&address)?;
    TcpListener::bind(address)
}

/// Binds a socket that does not listen. A listener would accept the clients that are waiting for the port, and reset
/// their connections when it is dropped.
fn probe(addr: SocketAddr) -> io::Result<TcpSocket> {
    refuse_shared_port(addr)?;
    let socket = if addr.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(addr)?;
    Ok(socket)
}

fn refuse_shared_port(address: impl ToSocketAddrs) -> io::Result<()> {
    // macOS lets a specific and a wildcard address share a port, and the specific one takes the other's clients.
    if cfg!(not(target_os = "linux")) && address.to_socket_addrs()?.any(has_listener) {
        return Err(ErrorKind::AddrInUse.into());
    }
    Ok(())
}

fn has_listener(mut addr: SocketAddr) -> bool {
    if addr.ip().is_unspecified() {
        addr.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    addr.port() != 0 && TcpStream::connect_timeout(&addr, PROBE_TIMEOUT).is_ok()
}

/// Returns `addr` if it is free. Otherwise returns the next free port, unless the user chose the port explicitly.
pub(super) fn free(addr: SocketAddr, is_port_given: bool, command: &str) -> anyhow::Result<SocketAddr> {
    let others = (1..=TRIES).filter(|_| !is_port_given).filter_map(|more| addr.port().checked_add(more));
    check_free(addr, command, "--port")
        .or_else(|taken| others.map(|port| SocketAddr::new(addr.ip(), port)).find_map(is_free).ok_or(taken))
}

fn is_free(addr: SocketAddr) -> Option<SocketAddr> {
    probe(addr).ok().map(|_| addr)
}

/// Fails if `addr` is already in use. This must be checked before binding, because `SO_REUSEPORT` listeners of the same
/// user would silently share the port. `command` and `flag` are used to suggest a fix in the error message.
pub(super) fn check_free(addr: SocketAddr, command: &str, flag: &str) -> anyhow::Result<SocketAddr> {
    let port = addr.port();
    match probe(addr) {
        Ok(_) => Ok(addr),
        Err(error) if error.kind() == ErrorKind::AddrInUse => {
            // Suggest the next port without checking it, because it is usually free.
            let other = port.checked_add(1).unwrap_or(8_000);
            Err(anyhow!(
                "port {port} is in use by another program; stop it, or take another one: `{command} {flag} {other}`"
            ))
        }
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Err(anyhow!(
            "port {port} needs privileges that this user lacks; use one above 1023: `{command} {flag} 8000`"
        )),
        Err(error) => {
            Err(error).with_context(|| format!("{addr} cannot be listened on; HOST must be an address of this machine"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_taken_port_is_named_with_the_flag_that_helps() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = taken.local_addr().unwrap();
        let error = check_free(addr, "ringhold dev", "--port").unwrap_err().to_string();
        assert!(error.contains(&format!("port {}", addr.port())) && error.contains("ringhold dev --port"), "{error}");
    }

    #[test]
    fn another_port_is_taken_where_nobody_asked_for_one() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = taken.local_addr().unwrap();
        assert!(free(addr, true, "ringhold dev").is_err());
        assert!(free(addr, false, "ringhold dev").unwrap().port() > addr.port());
    }

    #[test]
    fn a_wildcard_and_a_specific_address_never_share_a_port() {
        for (first, second) in
            [(Ipv4Addr::UNSPECIFIED, Ipv4Addr::LOCALHOST), (Ipv4Addr::LOCALHOST, Ipv4Addr::UNSPECIFIED)]
        {
            let taken = TcpListener::bind((first, 0)).unwrap();
            let addr = SocketAddr::from((second, taken.local_addr().unwrap().port()));
            assert!(has_listener(addr));
            assert_eq!(bind(addr).unwrap_err().kind(), ErrorKind::AddrInUse);
            assert_eq!(probe(addr).unwrap_err().kind(), ErrorKind::AddrInUse);
        }
    }

    #[test]
    fn the_check_of_a_port_accepts_no_client() {
        let socket = probe("127.0.0.1:0".parse().unwrap()).unwrap();
        assert!(!has_listener(socket.local_addr().unwrap()));
    }

    #[test]
    fn any_free_port_is_free() {
        let addr = "127.0.0.1:0".parse().unwrap();
        assert_eq!(check_free(addr, "ringhold dev", "--port").unwrap(), addr);
    }
}
