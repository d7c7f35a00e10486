//! Fuzzes the parsers of POP3 responses and of the envelope field in collected mail.
#![no_main]

use posthouse_collection::fuzz::{SEEDS, provider_input};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    provider_input(data);
});
