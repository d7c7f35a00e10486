//! Fuzzes the parsers of EWS requests: shapes, property paths, updates, restrictions and ids.
#![no_main]

use posthouse_ews::{FUZZ_SEEDS, fuzz};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(FUZZ_SEEDS), |data: &[u8]| fuzz(data));
