//! Fuzzes calendar objects. See [`posthouse_groupware::fuzz::calendar`].
#![no_main]

use posthouse_groupware::fuzz::{CALENDARS, calendar};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(CALENDARS), |data: &[u8]| calendar(data));
