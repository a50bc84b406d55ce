//! Finds the process that owns a TCP socket. This needs Linux, and so does every test with a proxy.
//!
//! The kernel's `sock_diag` interface returns the inode of the socket with two given endpoints, and `/proc/<pid>/fd`
//! shows which process holds that inode. `/proc/net/tcp` has the inode too, but reading it walks all of the kernel's
//! socket tables, which is slow enough to disturb the tests.

use std::{
    collections::HashMap,
    fs,
    io::{self, Read},
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
};

use socket2::{Socket, Type};

use super::rule::Party;

/// Returns the party whose process owns the socket at `peer` that is connected to `local`. Returns [`Party::Other`] for
/// an unregistered process, and `None` if the socket is already closed.
pub(super) fn of(peer: SocketAddr, local: SocketAddr, processes: &HashMap<u32, Party>) -> Option<Party> {
    let (SocketAddr::V4(peer), SocketAddr::V4(local)) = (peer, local) else { return None };
    let inode = inode_of(peer, local).ok().filter(|inode| *inode != 0)?;
    let socket = format!("socket:[{inode}]");
    let holds = |process: &u32| {
        let Ok(descriptors) = fs::read_dir(format!("/proc/{process}/fd")) else { return false };
        descriptors.flatten().any(|entry| fs::read_link(entry.path()).is_ok_and(|link| link.as_os_str() == &*socket))
    };
    Some(processes.iter().find(|(process, _)| holds(process)).map_or(Party::Other, |(_, party)| *party))
}

/// `AF_INET`, `AF_NETLINK` and `NETLINK_SOCK_DIAG`, as Linux numbers them.
const INET: u8 = 2;
const NETLINK: i32 = 16;
const SOCK_DIAG: i32 = 4;
/// `SOCK_DIAG_BY_FAMILY` of `linux/sock_diag.h`.
const BY_FAMILY: u16 = 20;
/// `NLM_F_REQUEST` of `linux/netlink.h`.
const REQUEST: u16 = 1;
/// The size of `struct nlmsghdr`. Below are the size of `struct inet_diag_req_v2` and the offset of `idiag_inode` in
/// `struct inet_diag_msg`.
const HEADER_BYTES: usize = 16;
const REQUEST_BYTES: usize = 56;
const INODE_AT: usize = 68;

/// Returns the inode of the socket that is bound to `from` and connected to `to`.
fn inode_of(from: SocketAddrV4, to: SocketAddrV4) -> io::Result<u32> {
    let mut kernel = Socket::new(NETLINK.into(), Type::DGRAM, Some(SOCK_DIAG.into()))?;
    kernel.send(&request(from, to))?;
    let mut response = [0_u8; 1024];
    let bytes = kernel.read(&mut response)?;
    let (header, body) = response[..bytes].split_at_checked(HEADER_BYTES).ok_or(io::ErrorKind::UnexpectedEof)?;
    let is_socket = header[4..6] == BY_FAMILY.to_ne_bytes();
    match body.get(INODE_AT..INODE_AT + 4).filter(|_| is_socket) {
        Some(inode) => Ok(u32::from_ne_bytes(inode.try_into().expect("four bytes"))),
        None => Err(io::ErrorKind::NotFound.into()),
    }
}

fn request(from: SocketAddrV4, to: SocketAddrV4) -> Vec<u8> {
    let address = |ip: &Ipv4Addr| [&ip.octets()[..], &[0; 12]].concat();
    let mut request = ((HEADER_BYTES + REQUEST_BYTES) as u32).to_ne_bytes().to_vec();
    request.extend(BY_FAMILY.to_ne_bytes());
    request.extend(REQUEST.to_ne_bytes());
    // The netlink header's sequence number and port id are unused.
    request.extend([0; 8]);
    // The request's fields: address family, protocol (TCP), no extensions, padding, and a mask of all socket states.
    request.extend([INET, 6, 0, 0]);
    request.extend(u32::MAX.to_ne_bytes());
    request.extend(from.port().to_be_bytes());
    request.extend(to.port().to_be_bytes());
    request.extend(address(from.ip()));
    request.extend(address(to.ip()));
    // Match any interface and any socket cookie.
    request.extend([0; 4]);
    request.extend([0xff; 8]);
    request
}
