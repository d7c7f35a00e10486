//! A pool for blocking or CPU-intensive work, with bounded concurrency and a bounded queue.

use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{sync::oneshot, time::timeout};

/// The maximum time that a job waits in the queue. A client will have given up by then.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// The queue was full, the job timed out in the queue, or the job panicked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OverloadedError;

/// A queued job. It becomes `None` when it starts or is cancelled.
type Job = Arc<Mutex<Option<Box<dyn FnOnce() + Send>>>>;

/// A bounded share of the runtime's blocking threads. A thread that finishes a job takes the next
/// one from the queue, because waking a thread costs as much as a short job.
pub(crate) struct BlockingPool {
    max_threads: usize,
    max_queued: usize,
    queue: Arc<Mutex<JobQueue>>,
}

#[derive(Default)]
struct JobQueue {
    jobs: VecDeque<Job>,
    threads: usize,
}

/// Cancels a queued job on drop.
struct JobGuard(Job);

impl JobGuard {
    /// Cancels the job and returns whether it had not started yet.
    fn cancel(&self) -> bool {
        self.0.lock().take().is_some()
    }
}

impl Drop for JobGuard {
    fn drop(&mut self) {
        self.cancel();
    }
}

impl BlockingPool {
    pub(crate) fn new(max_threads: usize, max_queued: usize) -> Self {
        Self { max_threads, max_queued, queue: Arc::default() }
    }

    /// Creates a pool with one thread more than there are cores, so that a thread that stalls on
    /// memory or disk does not delay others.
    pub(crate) fn per_core(max_queued: usize) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Self::new(cores + 1, max_queued)
    }

    /// Runs `work` on a blocking thread. Once started, it runs to completion even if the caller is
    /// dropped.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, OverloadedError> {
        let (sender, mut outcome) = oneshot::channel();
        let work: Box<dyn FnOnce() + Send> = Box::new(move || drop(sender.send(work())));
        let work = JobGuard(Arc::new(Mutex::new(Some(work))));
        self.queue(work.0.clone())?;
        match timeout(QUEUE_TIMEOUT, &mut outcome).await {
            Ok(outcome) => outcome.map_err(|_| OverloadedError),
            Err(_) if work.cancel() => Err(OverloadedError),
            Err(_) => outcome.await.map_err(|_| OverloadedError),
        }
    }

    fn queue(&self, work: Job) -> Result<(), OverloadedError> {
        let mut queue = self.queue.lock();
        if queue.threads == self.max_threads {
            if queue.jobs.len() >= self.max_queued {
                queue.jobs.retain(|work| work.lock().is_some());
            }
            if queue.jobs.len() >= self.max_queued {
                return Err(OverloadedError);
            }
            queue.jobs.push_back(work);
            return Ok(());
        }
        queue.threads += 1;
        drop(queue);
        let queue = self.queue.clone();
        tokio::task::spawn_blocking(move || {
            let mut next = Some(work);
            while let Some(work) = next {
                let claimed = work.lock().take();
                // A panic is caught so that this thread goes on to the next job. The job's caller
                // sees its result channel close.
                let _ = claimed.map(|work| catch_unwind(AssertUnwindSafe(work)));
                let mut queue = queue.lock();
                next = queue.jobs.pop_front();
                queue.threads -= usize::from(next.is_none());
            }
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn full_queue_rejects_immediately() {
        let pool = Arc::new(BlockingPool::new(1, 1));
        let (release, released) = mpsc::channel::<()>();
        let (started, running) = tokio::sync::oneshot::channel();
        let first = tokio::spawn({
            let pool = pool.clone();
            async move {
                pool.run(move || {
                    let _ = started.send(());
                    released.recv()
                })
                .await
            }
        });
        running.await.unwrap();
        let second = pool.run(|| 2);
        tokio::pin!(second);
        assert!(futures_poll_once(second.as_mut()).await.is_none());
        assert_eq!(pool.run(|| 3).await, Err(OverloadedError));
        release.send(()).unwrap();
        assert_eq!(second.await, Ok(2));
        assert!(first.await.unwrap().is_ok());
        assert_eq!(pool.run(|| 4).await, Ok(4));
    }

    #[tokio::test]
    async fn panics_free_their_thread_and_dropped_jobs_are_skipped() {
        let pool = Arc::new(BlockingPool::new(1, 2));
        for _ in 0..3 {
            let broken: Result<(), _> = pool.run(|| panic!("on purpose")).await;
            assert_eq!(broken, Err(OverloadedError));
        }
        let (release, released) = mpsc::channel::<()>();
        let (begin, running) = tokio::sync::oneshot::channel();
        let first = tokio::spawn({
            let pool = pool.clone();
            let work = move || begin.send(()).and_then(|()| released.recv().map_err(drop));
            async move { pool.run(work).await }
        });
        running.await.unwrap();
        let (sender, done) = mpsc::channel();
        for number in 0..10 {
            let sender = sender.clone();
            let work = pool.run(move || sender.send(number));
            tokio::pin!(work);
            assert!(futures_poll_once(work).await.is_none());
        }
        release.send(()).unwrap();
        assert!(first.await.unwrap().is_ok());
        assert_eq!(pool.run(|| 4).await, Ok(4));
        assert!(done.try_recv().is_err());
    }

    async fn futures_poll_once<F: Future>(future: F) -> Option<F::Output> {
        tokio::time::timeout(Duration::from_millis(20), future).await.ok()
    }
}
