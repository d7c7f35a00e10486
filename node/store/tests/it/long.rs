//! Tests that take minutes.

mod crash;
mod privileged;
mod simulated;
