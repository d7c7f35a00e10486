//! Cluster tests that need root.

mod disk_errors;
mod stale_configuration;
