//! Binds one listener per worker to the same port, so that the kernel spreads connections over the workers.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener},
};

use socket2::{Domain, Protocol, Socket, Type};

/// The number of connections that may wait to be accepted, per listener.
pub(super) const BACKLOG: i32 = 1_024;

/// Binds `count` listeners to `address`. Port 0 selects one free port for all of them.
///
/// `SO_REUSEPORT` would let two routers share a port by accident, so a plain bind comes first and fails if the port is
/// taken.
///
/// # Errors
/// Binding failed, most often with `AddrInUse`.
pub fn listen(address: SocketAddr, count: usize) -> io::Result<(Vec<TcpListener>, SocketAddr)> {
    // Test the port with a socket that is bound but does not listen. A child process that starts at this moment
    // inherits the socket briefly, and a listening socket would then keep the port taken.
    let probe = bind(address, false)?;
    let address = probe.local_addr()?.as_socket().unwrap_or(address);
    drop(probe);
    let listener = |_| {
        let socket = bind(address, true)?;
        socket.listen(BACKLOG)?;
        Ok(socket.into())
    };
    Ok(((0..count).map(listener).collect::<io::Result<_>>()?, address))
}

/// Binds `count` listeners to the same port on the other loopback address, because some clients resolve `localhost` to
/// `127.0.0.1` and others to `::1`. Returns no listeners if the machine lacks that address, or, with a warning, if
/// another program uses the port there.
pub fn listen_beside(address: SocketAddr, count: usize) -> Vec<TcpListener> {
    let other = match address.ip() {
        IpAddr::V4(_) => IpAddr::V6(Ipv6Addr::LOCALHOST),
        IpAddr::V6(_) => IpAddr::V4(Ipv4Addr::LOCALHOST),
    };
    let other = SocketAddr::new(other, address.port());
    match listen(other, count) {
        Ok((listeners, _)) => listeners,
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            tracing::warn!(%address, taken = %other, "another program uses this port on the other address of `localhost` (IPv4 or IPv6), so clients may reach it instead; stop it or choose another port");
            Vec::new()
        }
        Err(error) => {
            tracing::debug!(%error, %other, "this machine has only one address for `localhost`");
            Vec::new()
        }
    }
}

fn bind(address: SocketAddr, shared: bool) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(shared)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workers_share_a_port_but_two_routers_do_not() {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let (listeners, address) = listen(any, 2).expect("a free port");
        assert_eq!(listeners.len(), 2);
        assert_eq!(listen(address, 1).expect_err("taken").kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn either_address_of_localhost_has_the_other_beside_it() {
        let has = |ip: IpAddr| TcpListener::bind((ip, 0)).is_ok();
        let (v4, v6) = (IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST));
        for (first, second) in [(v4, v6), (v6, v4)] {
            if !has(first) {
                continue;
            }
            let (_first, address) = listen(SocketAddr::new(first, 0), 1).unwrap();
            let beside = listen_beside(address, 2);
            assert_eq!(beside.len(), if has(second) { 2 } else { 0 });
            for listener in &beside {
                assert_eq!(listener.local_addr().unwrap(), SocketAddr::new(second, address.port()));
            }
            assert!(listen_beside(address, 2).is_empty(), "taken, or not there");
        }
    }
}
