//! The requests that are in flight to one peer, and the order in which their responses are handled.
//!
//! The responses for one range are always handled in the order of the requests. But a peer may need long to build a large
//! structure, so responses for other ranges may overtake a large request.

use std::{
    collections::{BTreeSet, VecDeque},
    future::poll_fn,
    pin::Pin,
    task::Poll,
};

use ringhold_model::RangeId;

/// A request whose messages belong to ranges.
pub(super) trait Ranged {
    fn ranges(&self) -> impl Iterator<Item = RangeId>;

    /// Returns whether the request is so large that the peer may respond to later requests first.
    fn is_large(&self) -> bool;
}

pub(super) struct InFlight<R, F>(VecDeque<(R, F)>);

impl<R: Ranged, F: Future + Unpin> InFlight<R, F> {
    pub(super) const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the requests, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &R> {
        self.0.iter().map(|(request, _)| request)
    }

    /// Returns the oldest request and its pending response.
    pub(super) fn oldest(&self) -> Option<&(R, F)> {
        self.0.front()
    }

    pub(super) fn push(&mut self, request: R, response: F) {
        self.0.push_back((request, response));
    }

    /// Waits for the next response that may be handled, and removes its request. This method is cancel safe.
    pub(super) async fn next(&mut self) -> (R, F::Output) {
        poll_fn(|cx| {
            let may_overtake = self.0.front().is_some_and(|(request, _)| request.is_large());
            let mut earlier = BTreeSet::new();
            for (at, (request, response)) in self.0.iter_mut().enumerate() {
                if (at == 0 || !request.ranges().any(|range| earlier.contains(&range)))
                    && let Poll::Ready(response) = Pin::new(response).poll(cx)
                {
                    return self.0.remove(at).map_or(Poll::Pending, |(request, _)| Poll::Ready((request, response)));
                }
                if !may_overtake {
                    break;
                }
                earlier.extend(request.ranges());
            }
            Poll::Pending
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    struct Request(&'static [u16], bool);

    impl Ranged for Request {
        fn ranges(&self) -> impl Iterator<Item = RangeId> {
            self.0.iter().copied().map(RangeId)
        }

        fn is_large(&self) -> bool {
            self.1
        }
    }

    /// Returns the requests whose responses are handled before and after the first request has its response.
    fn handled(is_large: bool) -> [Vec<usize>; 2] {
        let (mut in_flight, (respond, response)) = (InFlight::new(), oneshot::channel::<()>());
        in_flight.push(Request(&[1], is_large), response.map(|_| 0).boxed());
        for (at, ranges) in [&[2][..], &[1, 3], &[3], &[2, 4]].into_iter().enumerate() {
            in_flight.push(Request(ranges, false), async move { at + 1 }.boxed());
        }
        let mut ready = || std::iter::from_fn(|| in_flight.next().now_or_never()).map(|(_, at)| at).collect();
        let before = ready();
        drop(respond);
        [before, ready()]
    }

    #[test]
    fn only_responses_for_other_ranges_overtake_a_large_request() {
        assert_eq!(handled(true), [vec![1, 4], vec![0, 2, 3]]);
        assert_eq!(handled(false), [vec![], vec![0, 1, 2, 3, 4]]);
    }
}
