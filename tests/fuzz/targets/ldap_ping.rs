//! Fuzzes the response to an LDAP ping, which asks for this node's Active Directory site. See
//! [`posthouse_sources::fuzz::ping_response`].
#![no_main]

use posthouse_sources::fuzz::{PING_RESPONSE, ping_response};

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed([PING_RESPONSE]), |data: &[u8]| ping_response(data));
