//! Fuzzes the hello message that opens a link between nodes. See
//! [`posthouse_cluster::fuzz::link_hello`].
#![no_main]

/// A hello (version, level, sender, receiver, class), and a longer one of a later version.
const SEEDS: &[&[u8]] = &[
    b"\x01\0\0\0\x02\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\x01",
    b"\x02\0\0\0\x09\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02\x02more",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_cluster::fuzz::link_hello(data));
