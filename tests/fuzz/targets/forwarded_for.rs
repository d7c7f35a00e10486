//! Fuzzes the X-Forwarded-For header. See [`posthouse_http::fuzz_forwarded_for`].
#![no_main]

const SEEDS: &[&str] = &["127.0.0.1, 10.0.0.5", "[2001:db8::7]:50000,unknown, ::ffff:127.0.0.1"];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_http::fuzz_forwarded_for(data));
