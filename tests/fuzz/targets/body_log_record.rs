//! Fuzzes a body log file. See [`posthouse_store::fuzz::body_log`].
#![no_main]

/// Seeds that are used either raw or with the magic number and checksums filled in.
const SEEDS: &[&[u8]] = &[&[1; 300], &[1; 73], b"\0PHbody1\n"];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_store::fuzz::body_log(data));
