//! Fuzzes the conversion of winmail.dat and uuencoded files into MIME parts.
#![no_main]

use posthouse_filter::fuzz;

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(fuzz::packed_files()), |data: &[u8]| {
    fuzz::unpack(data);
});
