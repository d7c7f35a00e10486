//! The configuration file.
#![forbid(unsafe_code)]

pub mod api;
pub mod history;
