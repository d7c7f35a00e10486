//! Fuzzes the file names and file contents of a backup target. See [`posthouse_backup::fuzz`].
#![no_main]

const SEEDS: &[&str] = &[
    "bodies/ab/ab00000000000002-0000000000000001-40-100",
    "bodies/ab/ab00000000000002-0000000000000001-40-100-180",
    "turns/7-1f-2e",
    "posthouse repository 1\r\n",
    "posthouse repository 2\r\n",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_backup::fuzz(data));
