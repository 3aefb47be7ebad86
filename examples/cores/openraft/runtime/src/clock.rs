//! Virtual time: instants, sleeps and timeouts on the clock of the current `World`.

use crate::channels::Closed;
use crate::runtime::world;
use openraft::async_runtime;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

pub struct Sleep {
    until: Duration,
    timer: Option<(Duration, u64)>,
}

impl Sleep {
    pub(crate) fn until(until: Instant) -> Self {
        Self { until: until.0, timer: None }
    }
}

impl Future for Sleep {
    type Output = ();
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<()> {
        let (world, until) = (world(), self.until);
        if until <= world.now.get() {
            return Poll::Ready(());
        }
        let timer = *self.timer.get_or_insert_with(|| (until, world.number()));
        world.timers.borrow_mut().insert(timer, cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(timer) = self.timer {
            world().timers.borrow_mut().remove(&timer); // otherwise the node would wake for nothing
        }
    }
}

pub struct Timeout<F>(Pin<Box<F>>, Sleep);

impl<F> Timeout<F> {
    pub(crate) fn new(future: F, limit: Sleep) -> Self {
        Self(Box::pin(future), limit)
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Closed>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<Self::Output> {
        match self.0.as_mut().poll(cx) {
            Poll::Ready(result) => Poll::Ready(Ok(result)),
            Poll::Pending => Pin::new(&mut self.1).poll(cx).map(|()| Err(Closed)),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(pub(crate) Duration);

impl async_runtime::Instant for Instant {
    fn now() -> Self {
        Self(world().now.get())
    }
}

impl Add<Duration> for Instant {
    type Output = Self;
    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;
    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration))
    }
}

impl Sub for Instant {
    type Output = Duration;
    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}
