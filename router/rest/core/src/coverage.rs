//! Reports how much of the cluster contributed to a response.

/// How many nodes and ranges contributed to a response, and how many were expected to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// The number of nodes that responded.
    pub nodes: u32,
    /// The number of nodes that should have responded.
    pub nodes_total: u32,
    /// The number of ranges that the response covers.
    pub ranges: u32,
    /// The number of ranges that the response should cover.
    pub ranges_total: u32,
}

impl Coverage {
    /// Returns whether all nodes and ranges contributed.
    pub const fn is_complete(&self) -> bool {
        self.nodes >= self.nodes_total && self.ranges >= self.ranges_total
    }

    /// Returns the value of the header `X-Cache-Coverage`, which counts nodes, such as `2/3`.
    pub fn header(&self) -> String {
        format!("{}/{}", self.nodes, self.nodes_total)
    }

    /// Appends `,"coverage":{...},"complete":bool` to a JSON object that already has members.
    pub(crate) fn write_members(&self, out: &mut Vec<u8>) {
        let mut number = itoa::Buffer::new();
        for (label, value) in [
            (",\"coverage\":{\"nodes\":", self.nodes),
            (",\"nodes_total\":", self.nodes_total),
            (",\"ranges\":", self.ranges),
            (",\"ranges_total\":", self.ranges_total),
        ] {
            out.extend_from_slice(label.as_bytes());
            out.extend_from_slice(number.format(value).as_bytes());
        }
        out.extend_from_slice(if self.is_complete() { b"},\"complete\":true" } else { b"},\"complete\":false" });
    }
}
