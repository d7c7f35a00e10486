//! Tests the crate through its public interface.

mod cards;
mod files;
mod series;
mod series_edits;
