//! Fuzzes what a migration reads from Exchange: NTLM challenges, items, permissions and settings.
#![no_main]

use posthouse_ews_source::{FUZZ_SEEDS, fuzz};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(FUZZ_SEEDS), |data: &[u8]| fuzz(data));
