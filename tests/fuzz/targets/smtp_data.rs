//! Fuzzes the message data that follows DATA, both in one buffer and in chunks. See
//! [`posthouse_smtp_proto::fuzz_data`].
#![no_main]

const SEEDS: &[&str] = &["a\r\n.\r\n", "..\r\n.a\r\n\r\n.\r\n", "x\n.\n\r\n.\r\n", ".\r\nQUIT\r\n"];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    posthouse_smtp_proto::fuzz_data(data)
});
