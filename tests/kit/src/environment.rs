//! The clock and the task spawner of a test node.

use std::{io, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::{
    Timestamp,
    env::{BoxFuture, Clock, Spawner},
};
use tokio_util::task::TaskTracker;

/// The names of the tasks that complete a request after its response, and then exit.
const FOLLOW_UP_TASKS: &[&str] = &["note-sent", "record-author"];

/// A clock with an offset that the test controls. Its timers are real.
pub(crate) struct TestClock {
    pub(crate) real: Arc<dyn Clock>,
    /// The time at which the wall clock is stopped, if it is.
    pub(crate) fixed: Option<Timestamp>,
    pub(crate) offset: Mutex<Duration>,
}

impl Clock for TestClock {
    fn now(&self) -> Timestamp {
        self.fixed.unwrap_or_else(|| self.real.now()).after(*self.offset.lock())
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic() + *self.offset.lock()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<()> {
        self.real.sleep(duration)
    }
}

/// A spawner that tracks the [`FOLLOW_UP_TASKS`].
pub(crate) struct TrackingSpawner {
    pub(crate) real: Arc<dyn Spawner>,
    pub(crate) follow_ups: TaskTracker,
}

impl Spawner for TrackingSpawner {
    fn spawn(&self, name: &'static str, mut task: BoxFuture<()>) {
        if FOLLOW_UP_TASKS.contains(&name) {
            task = Box::pin(self.follow_ups.track_future(task));
        }
        self.real.spawn(name, task);
    }

    fn thread(&self, name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        self.real.thread(name, body)
    }
}
