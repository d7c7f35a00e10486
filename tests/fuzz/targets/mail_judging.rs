//! Fuzzes the filtering of external mail: spam score, Bayes tokens, forged header fields and
//! reports from other servers.
#![no_main]

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(posthouse_filter::fuzz::seed_messages()), |data: &[u8]| {
    posthouse_filter::fuzz::message(data);
});
