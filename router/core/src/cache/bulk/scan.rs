//! Scans and counts the records of a namespace.

use ringhold_rpc::Deadline;

use crate::{
    cache::{
        Cache, Failure, Filter, Page, PageRequest, Reason, Tagged,
        dispatch::{PAGE_BYTES_MAX, Total},
    },
    usage::{self, Reservation},
};

impl Cache {
    /// Returns a filter for the keys of a namespace that match `pattern`, on the default backend. Returns `None` if the
    /// namespace does not exist.
    pub async fn records<'f>(
        &self,
        namespace: &str,
        pattern: Option<&'f str>,
        deadline: Deadline,
    ) -> Result<Option<Filter<'f>>, Failure> {
        let namespace = self.find_namespace(namespace, deadline).await?;
        let backend = self.dispatcher.view.load().default_backend();
        Ok(namespace.map(|namespace| Filter { namespace, backend, pattern }))
    }

    /// Returns one page of a scan in hash order, optionally of the records that carry a tag. The page lacks the records of
    /// nodes that do not respond.
    pub async fn page(&self, request: PageRequest<'_>, tag: Option<&str>, deadline: Deadline) -> Result<Page, Failure> {
        usage::pause().await;
        let mut memory = Reservation::default();
        let has_values = request.content.has_values();
        let nodes = self.dispatcher.view.load().holders();
        memory.resize_by(if has_values { nodes * PAGE_BYTES_MAX as usize } else { 0 }, deadline).await?;
        self.dispatcher.page(request, tag, deadline).await
    }

    /// Returns a page with the full number of records, unless the scan ends first, by joining several pages.
    ///
    /// A single page can be short, because nodes limit its size and how long they search.
    /// If few keys match, this function stops after half of the remaining time and
    /// returns a short page.
    pub async fn whole_page(
        &self,
        request: PageRequest<'_>,
        tag: Option<&str>,
        deadline: Deadline,
    ) -> Result<Page, Failure> {
        let give_up_at = Deadline::after(deadline.remaining() / 2);
        let mut whole = self.page(request, tag, deadline).await?;
        while let Some(from_hash) = whole.next_hash
            && whole.entries.len() < request.records_max
            && !give_up_at.has_passed()
        {
            let records_max = request.records_max - whole.entries.len();
            let more = self.page(PageRequest { from_hash, records_max, ..request }, tag, deadline).await;
            // Return the records found so far. If the error persists, the request for the next page reports it.
            let Ok(more) = more else { break };
            // The next request has its whole timeout to wait for a failover.
            if whole.coverage.is_complete() && !more.coverage.is_complete() {
                break;
            }
            whole.entries.extend(more.entries);
            whole.next_hash = more.next_hash;
            whole.coverage.join(&more.coverage);
        }
        Ok(whole)
    }

    /// Returns one page of a scan, and fails if any range did not contribute.
    pub async fn complete_page(&self, request: PageRequest<'_>, deadline: Deadline) -> Result<Page, Failure> {
        let page = self.page(request, None, deadline).await?;
        if page.coverage.is_complete() { Ok(page) } else { Err(Failure::not_applied(Reason::NoAnswer)) }
    }

    /// Counts the matching records, optionally only those with `tag`.
    pub async fn count_records(
        &self,
        filter: Filter<'_>,
        tag: Option<&str>,
        deadline: Deadline,
    ) -> Result<Total, Failure> {
        if tag.is_none() {
            return self.dispatcher.count(filter, deadline).await;
        }
        let first = self.first_keys(filter, Tagged { tags: tag.as_slice(), is_union: false }, 1, deadline).await?;
        Ok(Total { count: first.total, coverage: first.coverage })
    }

    /// Returns the number of records in the filter's space, ignoring its pattern. The count may include records that
    /// have just expired.
    pub async fn size(&self, filter: Filter<'_>, deadline: Deadline) -> Result<u64, Failure> {
        let view = self.dispatcher.view.load_full();
        let nodes = self.node_stats(Some(filter.namespace), deadline).await;
        // Only primaries count items, so a node that is down matters only until its ranges have failed over.
        let coverage = Self::contributors(&view, &nodes);
        if coverage.ranges_done < coverage.ranges_total {
            return Err(Failure::not_applied(Reason::NoAnswer));
        }
        let spaces = nodes.iter().flat_map(|(_, stats)| stats).flat_map(|stats| &stats.spaces);
        let own = spaces.filter(|space| (space.namespace, space.backend) == (filter.namespace, filter.backend));
        Ok(own.map(|space| space.items).sum())
    }
}
