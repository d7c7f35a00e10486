//! Fuzzes the Netlogon responses of a domain controller. See [`posthouse_netlogon::fuzz::answer`].
#![no_main]

/// A bind acknowledgement and a call response from a domain controller, each a header with an empty
/// result.
const SEEDS: [&[u8]; 2] = [
    b"\x05\0\x0c\x03\x10\0\0\0\x3c\0\0\0\x01\0\0\0\xd0\x16\xd0\x16\x01\0\0\0\x04\x00135\0\0\0\x01\0\0\0\0\0\0\0\x04\x5d\x88\x8a\xeb\x1c\xc9\x11\x9f\xe8\x08\0\x2b\x10\x48\x60\x02\0\0\0",
    b"\x05\0\x02\x03\x10\0\0\0\x24\0\0\0\x01\0\0\0\x0c\0\0\0\0\0\0\0\x12\x34\x56\x78\x9a\xbc\xde\xf0\0\0\0\0",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_netlogon::fuzz::parse_response(data));
