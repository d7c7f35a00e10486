//! Long tests that need root.

mod power_cut;
