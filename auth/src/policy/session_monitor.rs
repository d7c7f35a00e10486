//! Ends sessions whose account, credentials or permissions have become invalid, regardless of the
//! node on which the change was made.

#[cfg(test)]
mod tests;
mod validation;
mod watch;

pub use validation::SessionEndReason;
pub use watch::SessionWatch;
pub(crate) use watch::{SessionMonitor, run_monitor};
