//! The rate limit accounts of one router, which all its workers share.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::window::{Step, Window};
use crate::{
    failure::{RateLimit, RateLimitStatus},
    identity::Payer,
};

/// The maximum number of rate limit accounts that a router keeps. Dropping one is harmless, because the nodes keep the
/// payer's counter. Only the requests that this router had reserved and not used are lost.
const ACCOUNTS_MAX: usize = 100_000;
/// The maximum number of calls to the cluster-wide counter for one request. A second call is needed if the rate limit
/// window ends during the first call.
const COUNTER_CALLS_MAX: usize = 2;

/// A response of the cluster-wide counter: the payer's total in this window, and the time until the window ends.
pub(crate) type CounterState = (u64, Duration);

/// The accounts of all payers at one router.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// The lock is held only for a lookup, never across an `await`.
    accounts: Mutex<HashMap<Payer, Arc<Account>>>,
}

#[derive(Debug)]
struct Account {
    /// The lock is held only for one update, never across an `await`.
    window: Mutex<Window>,
    /// Held by the request that calls the counter, so that concurrent requests wait for its response instead of calling
    /// too.
    asking: tokio::sync::Mutex<()>,
}

impl Ledger {
    /// Charges `price` to the payer's account. `ask` adds to the cluster-wide counter, and returns `None` if that is
    /// unreachable.
    ///
    /// # Errors
    /// The limit is exhausted.
    pub(crate) async fn spend<F: Future<Output = Option<CounterState>>>(
        &self,
        payer: &Payer,
        (rate_limit, price): (RateLimit, u64),
        ask: impl Fn(u64) -> F,
    ) -> Result<RateLimitStatus, RateLimitStatus> {
        self.account(payer).spend_asking(rate_limit, price, ask).await
    }

    /// Charges up to `count` independent requests to the payer's account, and returns how many of them the limit
    /// admits.
    pub(crate) async fn spend_each<F: Future<Output = Option<CounterState>>>(
        &self,
        payer: &Payer,
        (rate_limit, count): (RateLimit, u64),
        ask: impl Fn(u64) -> F,
    ) -> (u64, RateLimitStatus) {
        let (account, count) = (self.account(payer), count.min(rate_limit.limit));
        match account.spend_asking(rate_limit, count, ask).await {
            Ok(status) => (count, status),
            Err(_) => {
                let mut window = account.window.lock();
                (window.spend_rest(rate_limit, count), window.status(rate_limit, Instant::now()))
            }
        }
    }

    /// Returns whether the payer is known to have exhausted its limit.
    pub(crate) fn is_spent(&self, payer: &Payer, rate_limit: RateLimit) -> bool {
        let account = self.accounts.lock().get(payer).cloned();
        account.is_some_and(|account| account.window.lock().is_spent(rate_limit, Instant::now()))
    }

    fn account(&self, payer: &Payer) -> Arc<Account> {
        let mut accounts = self.accounts.lock();
        if let Some(account) = accounts.get(payer) {
            return account.clone();
        }
        let now = Instant::now();
        if accounts.len() >= ACCOUNTS_MAX {
            accounts.retain(|_, account| !account.window.lock().is_over(now));
        }
        if accounts.len() >= ACCOUNTS_MAX {
            accounts.clear();
        }
        let account = Arc::new(Account { window: Mutex::new(Window::new(now)), asking: Default::default() });
        accounts.insert(payer.clone(), account.clone());
        account
    }
}

impl Account {
    /// Charges `price`. Calls the cluster-wide counter if the allowance (the part of the limit that this router has
    /// reserved) does not cover the price.
    async fn spend_asking<F: Future<Output = Option<CounterState>>>(
        &self,
        rate_limit: RateLimit,
        price: u64,
        ask: impl Fn(u64) -> F,
    ) -> Result<RateLimitStatus, RateLimitStatus> {
        let (mut step, mut status) = self.spend(rate_limit, price);
        if matches!(step, Step::CallCounter(_)) {
            let _turn = self.asking.lock().await;
            // Another request may have reserved more of the limit from the counter while this one waited for the lock.
            (step, status) = self.spend(rate_limit, price);
            for _ in 0..COUNTER_CALLS_MAX {
                let Step::CallCounter(amount) = step else { break };
                let asked_at = Instant::now();
                let counter_state = ask(amount).await;
                (step, status) = self.spend_after(rate_limit, price, amount, counter_state, asked_at);
            }
        }
        match step {
            Step::Reject => Err(status),
            // The step is still `CallCounter` only if the cluster-wide counter is so slow that the rate limit window
            // ended during every call to it. Admit the request instead of calling forever.
            Step::Admit | Step::CallCounter(_) => Ok(status),
        }
    }

    fn spend(&self, rate_limit: RateLimit, price: u64) -> (Step, RateLimitStatus) {
        let now = Instant::now();
        let mut window = self.window.lock();
        (window.spend(rate_limit, price, now), window.status(rate_limit, now))
    }

    /// Records the counter's response and charges `price` under one lock, so that no other worker can spend the newly
    /// reserved amount in between.
    fn spend_after(
        &self,
        rate_limit: RateLimit,
        price: u64,
        asked: u64,
        counter_state: Option<CounterState>,
        asked_at: Instant,
    ) -> (Step, RateLimitStatus) {
        let (mut window, now) = (self.window.lock(), Instant::now());
        match counter_state {
            Some(counter_state) => window.record_counter(rate_limit, asked, counter_state, asked_at),
            None => window.record_failure(now),
        }
        (window.spend(rate_limit, price, now), window.status(rate_limit, now))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use futures_util::future::join_all;
    use ringhold_model::NamespaceId;

    use super::*;

    const RATE_LIMIT: RateLimit = RateLimit { limit: 100, window: Duration::from_secs(60) };

    #[tokio::test(start_paused = true)]
    async fn concurrent_requests_call_the_counter_once_per_allowance_and_keep_the_limit() {
        let (ledger, sum, asked) = (Ledger::default(), AtomicU64::new(0), AtomicU64::new(0));
        let (sum, asked) = (&sum, &asked);
        let ask = |amount: u64| async move {
            tokio::time::sleep(Duration::from_millis(5)).await;
            asked.fetch_add(1, Relaxed);
            Some((sum.fetch_add(amount, Relaxed) + amount, RATE_LIMIT.window))
        };
        let payer = Payer::Namespace(NamespaceId(1));
        let spent = join_all((0..500).map(|_| ledger.spend(&payer, (RATE_LIMIT, 1), ask))).await;
        assert_eq!(spent.iter().filter(|spent| spent.is_ok()).count(), 100);
        assert_eq!(asked.load(Relaxed), 50, "grants of two");
        let refused = spent.last().unwrap().unwrap_err();
        assert_eq!((refused.remaining, refused.rate_limit), (0, RATE_LIMIT));
        assert!(refused.resets_in > Duration::from_secs(50) && refused.resets_in <= RATE_LIMIT.window);
    }

    #[tokio::test(start_paused = true)]
    async fn without_the_nodes_requests_do_not_wait_and_the_limit_holds_here() {
        let (ledger, asked) = (Ledger::default(), AtomicU64::new(0));
        let ask = |_| {
            asked.fetch_add(1, Relaxed);
            std::future::ready(None)
        };
        let payer = Payer::Holder("key".into());
        let mut passed = 0;
        for _ in 0..500 {
            passed += u64::from(ledger.spend(&payer, (RATE_LIMIT, 1), ask).await.is_ok());
        }
        assert_eq!((passed, asked.load(Relaxed)), (100, 1));
    }
}
