//! Fuzzes WebAuthn responses. See [`posthouse_auth::fuzz::passkey`].
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| posthouse_auth::fuzz::passkey(data));
