//! The long-running tasks of a node. The node stops when any of them ends, except that a job
//! is restarted after a panic.

use anyhow::{Context, Result};
use posthouse_cluster::Environment;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The tasks of all services, and the token that tells them to stop.
pub struct ServiceTasks {
    running: JoinSet<Result<()>>,
    env: Environment,
    pub stop: CancellationToken,
}

impl ServiceTasks {
    pub fn new(env: Environment, stop: CancellationToken) -> Self {
        Self { running: JoinSet::new(), env, stop }
    }

    /// Starts `run(state)` as a supervised job, which is dropped when `stop` is cancelled.
    pub fn spawn_job<S, F>(&mut self, name: &str, state: &S, run: impl Fn(S) -> F + Send + 'static)
    where
        S: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_interruptible(self.env.supervise(name, state.clone(), run));
    }

    /// Starts `run(state, stop)` as a supervised job that ends by itself when `stop` is cancelled.
    pub fn spawn_graceful_job<S, F>(
        &mut self,
        name: &str,
        state: &S,
        run: impl Fn(S, CancellationToken) -> F + Send + 'static,
    ) where
        S: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let stop = self.stop.clone();
        self.spawn(self.env.supervise(name, state.clone(), move |state| run(state, stop.clone())));
    }

    /// Starts a task that ends by itself when `stop` is cancelled.
    pub fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.running.spawn(async move {
            task.await;
            Ok(())
        });
    }

    /// Starts a task that is dropped when `stop` is cancelled, which interrupts any work in
    /// progress.
    pub fn spawn_interruptible(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let (stop, task) = (self.stop.clone(), Box::pin(task));
        self.spawn(async move {
            stop.run_until_cancelled(task).await;
        });
    }

    /// Like [`Self::spawn`], for a task that can fail. The error is reported with `name`.
    pub fn spawn_fallible<E: Into<anyhow::Error>>(
        &mut self,
        name: &'static str,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        self.running.spawn(async move {
            task.await.map_err(|error| error.into().context(format!("{name} exited")))
        });
    }

    /// Waits for the next task to end and returns its result, or `None` if no task is left.
    pub async fn join_next(&mut self) -> Option<Result<()>> {
        Some(self.running.join_next().await?.context("a service failed").flatten())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn failure_names_its_task_and_stop_interrupts_the_others() {
        let mut tasks = ServiceTasks::new(Environment::real(), CancellationToken::new());
        tasks.spawn_interruptible(std::future::pending());
        tasks.spawn_fallible("https", async { Err(std::io::Error::other("no socket")) });
        let error = tasks.join_next().await.unwrap().unwrap_err();
        assert_eq!(format!("{error:#}"), "https exited: no socket");
        tasks.stop.cancel();
        tasks.join_next().await.unwrap().unwrap();
        assert!(tasks.join_next().await.is_none());
    }
}
