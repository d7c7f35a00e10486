//! Cluster tests that need root.

mod disk_errors;
