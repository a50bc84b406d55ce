//! A timer that is cheap to poll with a changing deadline. While it is pending, it is reset only if it must fire
//! earlier, because a reset costs more than a spurious wake-up.

use std::{
    pin::{Pin, pin},
    task::{Context, Poll, Waker},
};

use tokio::{
    task::unconstrained,
    time::{Instant, Sleep, sleep_until},
};

use crate::placement::Home;

pub(crate) struct Alarm {
    sleep: Pin<Box<Sleep>>,
    /// The waker that the pending timer has.
    waker: Option<Waker>,
    home: Home,
}

impl Alarm {
    pub(crate) fn new(at: Instant) -> Self {
        Self { sleep: Box::pin(sleep_until(at)), waker: None, home: Home::current() }
    }

    /// Becomes ready at `at`, or earlier if the timer was already set to an earlier instant.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, at: Instant) -> Poll<()> {
        if self.home.update() {
            *self = Self::new(at);
        } else if at < self.sleep.deadline() || self.sleep.is_elapsed() {
            self.sleep.as_mut().reset(at);
        } else if self.waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
            return Poll::Pending;
        }
        // A timer that is out of the task's budget would be pending without having stored the waker.
        let polled = pin!(unconstrained(self.sleep.as_mut())).poll(cx);
        self.waker.get_or_insert_with(|| cx.waker().clone()).clone_from(cx.waker());
        polled
    }
}
