//! The account that a request is charged to.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
};

use ringhold_model::NamespaceId;

/// The length of the IPv6 prefix that identifies a site. A client can choose the remaining bits freely.
const SITE_BITS: u32 = 64;

/// The owner of a rate limit account. Its text form is the key of the counter, and names the caller in the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Payer {
    /// An API key, or the subject of a token.
    Holder(Arc<str>),
    /// The source address of a request without a valid credential.
    Address(IpAddr),
    /// A namespace, whose operations quota all its clients share.
    Namespace(NamespaceId),
}

impl Payer {
    /// Returns the payer for an unauthenticated client at `address`.
    pub(crate) fn from_address(address: IpAddr) -> Self {
        Self::Address(network_of(address))
    }
}

/// Maps the addresses of one client to a single address: an IPv6 address to its /64 prefix, and `::1` to `127.0.0.1`.
pub(crate) fn network_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(Ipv6Addr::LOCALHOST) => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() >> SITE_BITS << SITE_BITS)),
        v4 => v4,
    }
}

impl fmt::Display for Payer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Holder(name) => f.write_str(name),
            Self::Address(address @ IpAddr::V6(_)) => write!(f, "address {address}/{SITE_BITS}"),
            Self::Address(address) => write!(f, "address {address}"),
            Self::Namespace(namespace) => write!(f, "namespace {namespace}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_network_is_one_caller_and_an_address_has_one_spelling() {
        for (address, shown) in [
            ("10.0.0.1", "address 10.0.0.1"),
            ("::ffff:10.0.0.1", "address 10.0.0.1"),
            ("2001:db8:1:2:3:4:5:6", "address 2001:db8:1:2::/64"),
            ("2001:db8:1:2:ffff::", "address 2001:db8:1:2::/64"),
            ("::1", "address 127.0.0.1"),
        ] {
            assert_eq!(Payer::from_address(address.parse().unwrap()).to_string(), shown);
        }
    }
}
