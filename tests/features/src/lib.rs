//! This crate has no code. It depends on every library that the workspace uses, and every other
//! crate names it as a development dependency.
//!
//! Cargo resolves features for the selected packages only, so without this crate
//! `cargo nextest run -p A` and `-p B` would compile two variants of the libraries they share.
//! Release builds do not include it. The `workspace` tests check that the list is complete.
