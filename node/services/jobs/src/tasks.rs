//! The long-running tasks of a node. The node stops when any of them ends, except that a job
//! is restarted after a panic.
//!
//! In a restored cluster, a job waits for the takeover unless it is started within
//! [`ServiceTasks::also_on_standby`].

use anyhow::{Context, Result};
use posthouse_cluster::{Environment, env::BoxFuture, supervisor};
use posthouse_directory::Directory;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The tasks of all services, and the token that tells them to stop.
pub struct ServiceTasks {
    running: JoinSet<Result<()>>,
    env: Environment,
    /// The directory whose standby delays new jobs.
    directory: Option<Directory>,
    pub stop: CancellationToken,
}

async fn wait_for_takeover(directory: Option<Directory>) {
    if let Some(directory) = directory.filter(Directory::is_on_standby) {
        supervisor::stand_by();
        directory.wait_for_takeover().await;
    }
}

impl ServiceTasks {
    pub fn new(directory: Directory, stop: CancellationToken) -> Self {
        let env = directory.environment().clone();
        Self { running: JoinSet::new(), env, directory: Some(directory), stop }
    }

    /// Lets the jobs that `start` spawns run on standby. They must affect only this cluster, and
    /// erase nothing that an administrator may want to recover.
    pub fn also_on_standby(&mut self, start: impl FnOnce(&mut Self)) {
        let directory = self.directory.take();
        start(self);
        self.directory = directory;
    }

    /// Starts `run(state)` as a supervised job, which is dropped when `stop` is cancelled.
    pub fn spawn_job<S, F>(&mut self, name: &str, state: &S, run: impl Fn(S) -> F + Send + 'static)
    where
        S: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let job = self.supervise(name, state, run, CancellationToken::new());
        self.spawn_interruptible(job);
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
        let job = self.supervise(name, state, move |it| run(it, stop.clone()), self.stop.clone());
        self.spawn(job);
    }

    /// Returns a job that begins after the takeover, unless `stop` is cancelled first.
    fn supervise<S, F>(
        &self,
        name: &str,
        state: &S,
        run: impl Fn(S) -> F + Send + 'static,
        stop: CancellationToken,
    ) -> BoxFuture<()>
    where
        S: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let directory = self.directory.clone();
        Box::pin(self.env.supervise(name, state.clone(), move |state| {
            let (takeover, stop) = (wait_for_takeover(directory.clone()), stop.clone());
            let job = Box::pin(run(state));
            async move {
                if stop.run_until_cancelled(takeover).await.is_some() {
                    job.await;
                }
            }
        }))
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
        let (env, stop) = (Environment::real(), CancellationToken::new());
        let mut tasks = ServiceTasks { running: JoinSet::new(), env, directory: None, stop };
        tasks.spawn_interruptible(std::future::pending());
        tasks.spawn_fallible("https", async { Err(std::io::Error::other("no socket")) });
        let error = tasks.join_next().await.unwrap().unwrap_err();
        assert_eq!(format!("{error:#}"), "https exited: no socket");
        tasks.stop.cancel();
        tasks.join_next().await.unwrap().unwrap();
        assert!(tasks.join_next().await.is_none());
    }
}
