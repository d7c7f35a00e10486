//! Fuzzes the identity provider's tokens. See [`posthouse_auth::fuzz::jwt`].
#![no_main]

use posthouse_auth::fuzz::{JWT, jwt};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed([JWT]), |data: &[u8]| jwt(data));
