//! Fuzzes contact files. See [`posthouse_groupware::fuzz::contacts`].
#![no_main]

use posthouse_groupware::fuzz::{CONTACT_SEEDS, contacts};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(CONTACT_SEEDS), |data: &[u8]| contacts(data));
