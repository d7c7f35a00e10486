//! Integration tests. They form one binary, so that the crate is linked only once.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod addresses;
mod filtering;
mod for_others;
mod handed_in;
mod hostile;
mod judging;
mod leaders;
mod leavers;
mod log;
mod mail_limits;
mod meetings;
mod next_hops;
mod old_partners;
mod proven_hosts;
mod receiving;
mod records;
mod relay_hosts;
mod sending;
mod sorting;
mod support;
mod two_stores;

// The in-process cluster of the store's tests.
#[path = "../../../../store/tests/it/common/cluster.rs"]
#[allow(dead_code)]
mod cluster;
#[path = "../../../../store/tests/it/common/wires.rs"]
#[allow(dead_code)]
mod wires;
