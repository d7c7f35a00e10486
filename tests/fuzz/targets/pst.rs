//! Fuzzes the reader of PST files and the conversion of their items.
#![no_main]

use posthouse_pst::fuzz::{file, seeds};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(seeds()), |data: &[u8]| file(data));
