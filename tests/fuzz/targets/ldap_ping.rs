//! Fuzzes the response to an LDAP ping, which asks for this node's Active Directory site. See
//! [`posthouse_sources::fuzz::ping_response`].
#![no_main]

use posthouse_sources::fuzz::{PONG, pong};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed([PONG]), |data: &[u8]| pong(data));
