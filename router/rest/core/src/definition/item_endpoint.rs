//! The list of item endpoints, whose handlers can be called without going through axum.

/// An endpoint for single items or batches. These endpoints parse their requests by hand, for speed.
#[derive(Clone, Copy, Debug)]
pub enum ItemEndpoint {
    /// Reads an item.
    Get,
    /// Stores an item.
    Set,
    /// Reads a batch of items.
    GetBatch,
    /// Stores a batch of items.
    SetBatch,
    /// Deletes an item.
    Delete,
    /// Deletes a batch of items.
    DeleteBatch,
    /// Increments an integer.
    Incr,
    /// Stores an item and returns the previous one.
    Getset,
    /// Sets an item's TTL.
    Touch,
}

impl ItemEndpoint {
    /// Returns whether this is one of the endpoints that carry most of the traffic. Requests to them that have no
    /// `Origin` header bypass axum, and so get no CORS headers.
    pub const fn is_hot(self) -> bool {
        matches!(self, Self::Get | Self::Set | Self::GetBatch | Self::SetBatch)
    }
}
