//! Fuzzes calendar objects. See [`posthouse_groupware::fuzz::calendar`].
#![no_main]

use posthouse_groupware::fuzz::{CALENDAR_SEEDS, calendar};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(CALENDAR_SEEDS), |data: &[u8]| calendar(data));
