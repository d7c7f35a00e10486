//! A test node and its life cycle.

use std::{
    path::Path,
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use posthouse_auth::{Authenticator, ConnectionLimiter};
use posthouse_cluster::{Environment, Node};
use posthouse_directory::{Directory, DomainId, PasswordVerifier};
use posthouse_jobs::NodeState;
use posthouse_mta::QueueContext;
use posthouse_store::Stores;
use tokio::{sync::OnceCell, task::JoinHandle};
use tokio_util::sync::CancellationToken;

use crate::{NodeBuilder, TestCertificate, builder::Machine};

/// A single node with a real Raft log in a temporary directory.
pub struct TestNode {
    pub directory: Directory,
    pub stores: Stores,
    pub auth: Authenticator,
    /// The node's environment, whose random number generator has a fixed seed.
    pub env: Environment,
    /// The id of [`crate::DOMAIN`].
    pub domain: DomainId,
    /// A certificate for [`crate::HOST`].
    pub certificate: TestCertificate,
    pub limiter: ConnectionLimiter,
    /// Cancelled when the node shuts down.
    pub stop: CancellationToken,
    pub(crate) raft: Option<Node>,
    pub(crate) tasks: Mutex<Vec<JoinHandle<()>>>,
    pub(crate) queue: Mutex<Weak<QueueContext>>,
    /// The hash of the password, which is slow to compute.
    pub(crate) verifier: OnceCell<PasswordVerifier>,
    pub(crate) machine: Arc<Machine>,
}

impl TestNode {
    pub fn builder() -> NodeBuilder {
        NodeBuilder::default()
    }

    /// Returns the host of the node's Raft groups.
    pub fn raft(&self) -> &Node {
        self.raft.as_ref().expect("the node is running")
    }

    /// Returns the components on which background jobs run.
    pub fn state(&self) -> NodeState {
        NodeState {
            directory: self.directory.clone(),
            auth: self.auth.clone(),
            stores: self.stores.clone(),
            env: self.env.clone(),
            node: self.raft().id().0,
        }
    }

    /// Returns the data directory, in which a test may also keep its own files.
    pub fn data_dir(&self) -> &Path {
        self.machine.data_dir.path()
    }

    /// Advances the wall clock and the monotonic clock. Running timers are not affected.
    pub fn advance_clock(&self, time: Duration) {
        *self.machine.clock.offset.lock() += time;
    }

    /// Runs a task that exits when [`Self::stop`] is cancelled.
    pub fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.tasks.lock().push(tokio::spawn(task));
    }

    /// Stops the spawned tasks and then the Raft groups. Panics if a task has panicked.
    pub fn shutdown(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.stop.cancel();
            for task in self.tasks.get_mut().drain(..) {
                task.await.unwrap();
            }
            self.raft.take().expect("the node is running").shutdown().await.unwrap();
        })
    }

    /// Shuts down and reopens the same data. The caller must start services and listeners again.
    pub fn restart(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.shutdown().await;
            *self = self.machine.clone().boot().await;
        })
    }
}
