//! Whose account a request goes to.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
};

use ringhold_model::NamespaceId;

/// Bits of an IPv6 address that name a site; the rest is its own to choose.
const SITE_BITS: u32 = 64;

/// Who pays. As text it names the counter, and the caller in the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Payer {
    /// A key or the subject of a token.
    Holder(Arc<str>),
    /// Where a request comes from that brings neither, or none that is known.
    Address(IpAddr),
    /// All who work in a namespace, together.
    Namespace(NamespaceId),
}

impl Payer {
    /// Who comes from `address`.
    pub(crate) fn from_address(address: IpAddr) -> Self {
        Self::Address(network_of(address))
    }
}

/// All addresses of one caller have the same: who has a whole IPv6 network is one, and so is this machine, whichever of its
/// loopback addresses it took.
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
    fn a_network_of_version_6_is_one_caller_and_an_address_has_one_spelling() {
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
