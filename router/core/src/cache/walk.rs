//! All records of a namespace, for fronts that walk through them or count them.

use ringhold_rpc::Deadline;

use super::{Cache, Failure, Filter, Page, PageRequest, Reason, Tagged, dispatch::Total};

impl Cache {
    /// The records of a namespace whose keys match. `None`: nobody has written to it yet, so there are none.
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

    /// A page of the walk in hash order, of the nodes that answer.
    pub async fn page(&self, request: PageRequest<'_>, deadline: Deadline) -> Result<Page, Failure> {
        self.dispatcher.page(request, deadline).await
    }

    /// A page that is as long as was asked, unless the walk is over: pages are put together until it is.
    ///
    /// Near one place of the hash space one node may hold most ranges, so that even shares give short pages; and nodes look for one only
    /// for a moment. Where little matches that may take longer than there is time: then the page goes out as it is.
    pub async fn whole_page(&self, request: PageRequest<'_>, deadline: Deadline) -> Result<Page, Failure> {
        let patience = Deadline::after(deadline.remaining() / 2);
        let mut whole = self.page(request, deadline).await?;
        while let Some(from_hash) = whole.next_hash
            && whole.entries.len() < request.records_max
            && !patience.has_passed()
        {
            let records_max = request.records_max - whole.entries.len();
            let more = self.page(PageRequest { from_hash, records_max, ..request }, deadline).await;
            // The next page will tell the reason, if it is still there.
            let Ok(more) = more else { break };
            whole.entries.extend(more.entries);
            whole.next_hash = more.next_hash;
            whole.coverage.join(&more.coverage);
        }
        Ok(whole)
    }

    /// A page of which nothing is missing.
    pub async fn complete_page(&self, request: PageRequest<'_>, deadline: Deadline) -> Result<Page, Failure> {
        let page = self.page(request, deadline).await?;
        if page.coverage.is_complete() { Ok(page) } else { Err(Failure::not_applied(Reason::NoAnswer)) }
    }

    /// How many records match; with a tag, of those that carry it.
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

    /// How many records a namespace has on a backend, whatever their keys. Those that expired a moment ago may be among them.
    pub async fn size(&self, filter: Filter<'_>, deadline: Deadline) -> Result<u64, Failure> {
        let nodes = self.node_stats(Some(filter.namespace), deadline).await;
        // Only primaries count items, so a node that is down matters only until its ranges have failed over.
        let coverage = self.contributors(&nodes);
        if coverage.ranges_done < coverage.ranges_total {
            return Err(Failure::not_applied(Reason::NoAnswer));
        }
        let spaces = nodes.iter().flat_map(|(_, stats)| stats).flat_map(|stats| &stats.spaces);
        let own = spaces.filter(|space| (space.namespace, space.backend) == (filter.namespace, filter.backend));
        Ok(own.map(|space| space.items).sum())
    }
}
