//! Runs long background jobs on threads that yield the processors to the work of clients.

use tokio::runtime::{Builder, Runtime};
use tokio_util::task::AbortOnDropHandle;

/// The lowest priority is not used, because the jobs take locks that clients need, and must
/// progress under load.
const NICE: i32 = 10;

/// Cancels the tasks of a runtime without waiting for its blocking work, which can take hours.
struct CancelOnDrop(Option<Runtime>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// Runs `job` until it ends or the future is dropped. The job has its own runtime, so the tasks and
/// the blocking work that it starts have the low priority too. The tasks end with the job, but
/// blocking work that has begun runs to its end.
pub async fn run(name: &str, job: impl Future<Output = ()> + Send + 'static) {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).thread_name(name).enable_all().on_thread_start(|| {
        // On Linux, the priority applies to the calling thread.
        let _ = rustix::process::setpriority_process(None, NICE);
    });
    match builder.build() {
        Ok(runtime) => {
            // The task owns the runtime, so that the job is dropped first. It would otherwise report
            // the shutdown as a failure of its blocking work.
            let task = runtime.handle().clone().spawn({
                let runtime = CancelOnDrop(Some(runtime));
                async move {
                    let _runtime = runtime;
                    job.await;
                }
            });
            if let Err(error) = AbortOnDropHandle::new(task).await
                && let Ok(panic) = error.try_into_panic()
            {
                std::panic::resume_unwind(panic);
            }
        }
        Err(error) => {
            tracing::warn!(target: "warning", %error, job = name,
                "cannot lower the priority of a background job");
            job.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    fn priority() -> i32 {
        rustix::process::getpriority_process(None).unwrap()
    }

    #[tokio::test]
    async fn blocking_work_of_the_job_has_the_low_priority() {
        let own = priority();
        let job = async move {
            assert!(tokio::task::spawn_blocking(priority).await.unwrap() >= NICE);
        };
        run("test", job).await;
        assert_eq!(priority(), own);
    }

    #[tokio::test]
    async fn dropping_the_future_cancels_the_job() {
        let (start, started) = oneshot::channel();
        let (held, released) = oneshot::channel::<()>();
        let job = async move {
            let _held = held;
            start.send(()).unwrap();
            std::future::pending().await
        };
        tokio::select! {
            () = run("test", job) => panic!("the job has ended"),
            _ = started => {}
        }
        assert!(released.await.is_err());
    }
}
