//! Fuzzes the encoding of arbitrary bytes as a POP3 message response. See
//! [`posthouse_pop3::codec::fuzz_message`].
#![no_main]

const SEEDS: &[&str] =
    &["a: b\r\n\r\n.\r\n..x\r\n", "a\n.\nb\r.\r\n", "\r\n.\r\n", "", ".", "x\r", "\n\n\r\n"];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_pop3::codec::fuzz_message(data));
