//! The minimum and maximum number of ranges for each node, derived from the weights.

/// The limits on the number of ranges of one node.
///
/// A *floor* is the node's fair share rounded down. Placement tries to give the node at least that many ranges. A *cap*
/// is `max(ceil(fair), 1.05 x fair)`, and placement never gives the node more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The minimum number of ranges of which the node is the primary.
    pub primaries_floor: u64,
    /// The maximum number of ranges of which the node is the primary.
    pub primaries_cap: u64,
    /// The target minimum number of replicas on the node, including primaries.
    pub members_floor: u64,
    /// The maximum number of replicas on the node, including primaries.
    pub members_cap: u64,
}

/// Computes the quotas of nodes with these weights, which must be above 0, for `ranges` ranges with a replication
/// factor of `replicas`.
///
/// A node can hold only one replica of a range, so its fair share is at most `ranges`. The excess of a very heavy node
/// is spread over the others by weight. The caps always add up to at least the total number of replicas.
pub fn quotas(weights: &[u32], ranges: u64, replicas: usize) -> Vec<Quota> {
    let total: u64 = weights.iter().map(|weight| u64::from(*weight)).sum();
    let replicas = replicas.min(weights.len());
    let (saturated, weight_left) = saturated(weights, replicas);
    let replicas_left = replicas as u64 - saturated.iter().filter(|is| **is).count() as u64;
    let quota = |(weight, is_saturated): (&u32, &bool)| {
        let weight = u64::from(*weight);
        let primaries = Share { numerator: ranges * weight, denominator: total };
        let members = match *is_saturated {
            true => Share { numerator: ranges, denominator: 1 },
            false => Share { numerator: replicas_left * ranges * weight, denominator: weight_left },
        };
        Quota {
            primaries_floor: primaries.floor(),
            primaries_cap: primaries.cap(ranges),
            members_floor: members.floor(),
            members_cap: members.cap(ranges),
        }
    };
    weights.iter().zip(&saturated).map(quota).collect()
}

/// Returns, for each node, whether its weight is so high that it holds a replica of every range. Also returns the total
/// weight of the other nodes.
fn saturated(weights: &[u32], replicas: usize) -> (Vec<bool>, u64) {
    let mut saturated = vec![false; weights.len()];
    let mut replicas_left = replicas as u64;
    let mut weight_left: u64 = weights.iter().map(|weight| u64::from(*weight)).sum();
    loop {
        let heavy = |at: &usize| !saturated[*at] && replicas_left * u64::from(weights[*at]) >= weight_left;
        let Some(at) = (0..weights.len()).find(heavy).filter(|_| replicas_left > 0) else {
            return (saturated, weight_left);
        };
        saturated[at] = true;
        replicas_left -= 1;
        weight_left -= u64::from(weights[at]);
    }
}

/// A fair share as an exact fraction, so that placement does not depend on floating-point rounding.
struct Share {
    numerator: u64,
    denominator: u64,
}

impl Share {
    fn floor(&self) -> u64 {
        self.numerator / self.denominator
    }

    fn cap(&self, ranges: u64) -> u64 {
        let within_5_percent = u128::from(self.numerator) * 105 / (u128::from(self.denominator) * 100);
        self.numerator.div_ceil(self.denominator).max(within_5_percent as u64).min(ranges)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn caps(weights: &[u32], ranges: u64, replicas: usize) -> Vec<(u64, u64)> {
        quotas(weights, ranges, replicas).iter().map(|quota| (quota.primaries_cap, quota.members_cap)).collect()
    }

    #[test]
    fn caps_are_five_percent_above_fair_or_the_next_whole_number() {
        assert_eq!(caps(&[100; 4], 1024, 1), [(268, 268); 4]);
        assert_eq!(caps(&[100; 50], 1024, 1), [(21, 21); 50]);
        assert_eq!(caps(&[100, 300], 1024, 1), [(268, 268), (806, 806)]);
        assert_eq!(caps(&[100; 4], 1024, 2), [(268, 537); 4]);
    }

    #[test]
    fn a_node_holds_a_range_once_however_heavy_it_is() {
        assert_eq!(caps(&[100, 100], 1024, 2), [(537, 1024), (537, 1024)]);
        let quotas = quotas(&[8_000, 1_000, 1_000], 1_000, 2);
        assert_eq!((quotas[0].primaries_floor, quotas[0].members_floor), (800, 1_000));
        assert_eq!((quotas[1].primaries_floor, quotas[1].members_floor), (100, 500));
    }

    #[test]
    fn one_node_takes_everything() {
        assert_eq!(caps(&[u32::MAX], 65_536, 1), [(65_536, 65_536)]);
    }
}
