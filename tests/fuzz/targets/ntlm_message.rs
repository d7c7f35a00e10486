//! Fuzzes NTLM messages, both raw and wrapped in SPNEGO. See [`posthouse_auth::fuzz::ntlm`].
#![no_main]

use posthouse_auth::fuzz::NTLM_NEGOTIATE;
use posthouse_fuzz::{nest, tlv};

const SPNEGO: &[u8] = b"\x2b\x06\x01\x05\x05\x02";
const NTLMSSP: &[u8] = b"\x2b\x06\x01\x04\x01\x82\x37\x02\x02\x0a";

/// Returns the AV pairs of the fuzzed exchange's target information, plus the client's flags and
/// channel bindings.
fn pairs() -> Vec<u8> {
    let wide = |text: &str| text.bytes().flat_map(|byte| [byte, 0]).collect::<Vec<u8>>();
    let pair = |id: u8, value: Vec<u8>| [vec![id, 0, value.len() as u8, 0], value].concat();
    // The clock of the fuzzed exchange is at the Unix epoch, given here as a FILETIME.
    let time = 116_444_736_000_000_000u64.to_le_bytes().to_vec();
    [
        pair(2, wide("MAIL")),
        pair(1, wide("MAIL")),
        pair(4, wide("example.test")),
        pair(3, wide("mail.example.test")),
        pair(7, time),
        pair(6, vec![2, 0, 0, 0]),
        pair(10, vec![0; 16]),
        vec![0; 8],
    ]
    .concat()
}

fn authenticate() -> Vec<u8> {
    let time = 116_444_736_000_000_000u64.to_le_bytes();
    let head = [&[0; 16][..], &[1, 1, 0, 0, 0, 0, 0, 0], &time, &[0xaa; 8], &[0; 4]].concat();
    let response = [head, pairs()].concat();
    let mut out = b"NTLMSSP\0\x03\0\0\0".to_vec();
    let mut payload = Vec::new();
    for part in [&[0; 24][..], &response, b"", b"u\0s\0e\0r\0", b"", &[5; 16]] {
        let length = (part.len() as u16).to_le_bytes();
        out.extend([length, length].concat());
        out.extend((88 + payload.len() as u32).to_le_bytes());
        payload.extend(part);
    }
    out.extend(0xe208_8297u32.to_le_bytes());
    out.resize(88, 0);
    [out, payload].concat()
}

fn seeds() -> [Vec<u8>; 4] {
    let list = tlv(0xA0, tlv(0x30, tlv(0x06, NTLMSSP)));
    let fields = nest(0x30, &[list, tlv(0xA2, tlv(0x04, NTLM_NEGOTIATE))]);
    let init = nest(0x60, &[tlv(0x06, SPNEGO), tlv(0xA0, fields)]);
    let mic = tlv(0xA3, tlv(0x04, [1; 16]));
    let answer = tlv(0xA1, nest(0x30, &[tlv(0xA2, tlv(0x04, authenticate())), mic]));
    [NTLM_NEGOTIATE.to_vec(), authenticate(), init, answer]
}

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(seeds()), |data: &[u8]| posthouse_auth::fuzz::ntlm(data));
