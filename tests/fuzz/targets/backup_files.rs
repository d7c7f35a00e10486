//! Names and files at the place of a backup: see [`posthouse_backup::fuzz`].
#![no_main]

const SEEDS: &[&str] =
    &["bodies/ab/ab00000000000002-0000000000000001-40-100", "turns/7-1f-2e", "posthouse repository 1\r\n"];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_backup::fuzz(data));
