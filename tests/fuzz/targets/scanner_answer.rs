//! Fuzzes the responses of clamd, ICAP servers, milters, spamd and rspamd.
#![no_main]

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(posthouse_filter::fuzz::SCANNER_RESPONSES), |data: &[u8]| {
    posthouse_filter::fuzz::scanner_response(data);
});
