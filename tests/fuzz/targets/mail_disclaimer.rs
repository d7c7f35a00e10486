//! Fuzzes the insertion of a disclaimer into a message.
#![no_main]

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(posthouse_mta::fuzz::MESSAGES), |data: &[u8]| {
    posthouse_mta::fuzz::disclaimer(data);
});
