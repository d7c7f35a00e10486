//! Entry points for fuzzing. They panic if an invariant is violated.

use crate::locate::ldap_ping;

/// A domain controller's response to an LDAP ping, used as a seed.
pub const PING_RESPONSE: &[u8] =
    b"0|\x02\x01\x01dw\x04\x000s0q\x04\x08netlogon1e\x04c\x17\x00\x00\x00\xbd\x11\x00\x00\xa4\
      \xd8\x8e\xdd\xcd\xcc\x98@\x90\x06b\xe8\x98\x03Jw\x02ad\x07example\x04test\x00\xc0\x18\
      \x03dc1\xc0\x18\x07EXAMPLE\x00\x03DC1\x00\x00\x17Default-First-Site-Name\x00\xc0@\x05\
      \x00\x00\x00\xff\xff\xff\xff0\x0c\x02\x01\x01e\x07\x0a\x01\x00\x04\x00\x04\x00";

/// The maximum length of a DNS name.
const MAX_NAME: usize = 255;

/// Parses an untrusted response to an LDAP ping.
///
/// # Panics
/// Panics if a parsed name is longer than DNS allows.
pub fn ping_response(datagram: &[u8]) {
    let Some(response) = ldap_ping::parse_response(datagram) else { return };
    for name in [
        response.domain,
        response.host,
        response.site,
        response.client_site,
        response.next_closest_site,
    ] {
        assert!(name.len() <= MAX_NAME, "{name}");
    }
}
