//! Fuzzes the signed release index. See [`posthouse_releases::fuzz::index`].
#![no_main]

use posthouse_releases::fuzz::{INDEX, index};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed([INDEX]), |data: &[u8]| index(data));
