//! Fuzzes contact files. See [`posthouse_groupware::fuzz::contacts`].
#![no_main]

use posthouse_groupware::fuzz::{CONTACTS, contacts};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(CONTACTS), |data: &[u8]| contacts(data));
