//! Periodic background jobs.
//!
//! A [`Job`] declares when its work runs, on which node, and how it stops. By default, a job runs
//! on every node. [`Leadership`] restricts it to the leader of the domain group.
//!
//! The loop of a job runs under [`posthouse_cluster::Environment::supervise`], which names it, keeps
//! its last result and restarts it after a panic. A run reports an error with [`fail_run`].
//!
//! The runs of a job never overlap on one node. They can overlap between nodes after a change of
//! leader, because losing the leadership does not interrupt a run. Work that must not be repeated
//! therefore needs its own guard in the directory.
//!
//! A loop that also waits for its own tasks cannot be a [`Job`], but shares [`wait_for_event`],
//! and can record its results with [`finish_run`].
#![forbid(unsafe_code)]

mod event;
mod job;
mod leadership;
pub mod low_priority;
mod node_state;
mod tasks;
#[cfg(test)]
mod tests;

pub use event::wait_for_event;
pub use job::Job;
pub use leadership::Leadership;
pub use node_state::NodeState;
pub use posthouse_cluster::supervisor::{fail_run, finish_run};
pub use tasks::ServiceTasks;
