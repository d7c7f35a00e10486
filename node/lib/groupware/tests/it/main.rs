//! Tests the crate through its public interface.

mod files;
mod series;
