use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::*;

pub(crate) const SAMBA_RESPONSE: &[u8] = crate::fuzz::PING_RESPONSE;

/// Builds a response whose name fields are these bytes.
fn response_with_names(names: &[u8]) -> Vec<u8> {
    let value = [&[23, 0][..], &[0; HEADER_LEN - 2], names, &[0xff; TRAILER_LEN]].concat();
    let attribute = [element(0x04, b"netlogon"), element(0x31, &element(0x04, &value))].concat();
    let entry = [element(0x04, b""), element(0x30, &element(0x30, &attribute))].concat();
    element(0x30, &[integer(1), element(0x64, &entry)].concat())
}

#[test]
fn ping_response_is_parsed() {
    let site = "Default-First-Site-Name".to_owned();
    let want = PingResponse {
        netbios_domain: "EXAMPLE".into(),
        domain: "ad.example.test".into(),
        host: "dc1.ad.example.test".into(),
        site: site.clone(),
        client_site: site,
        next_closest_site: String::new(),
        is_writable: true,
    };
    assert_eq!(parse_response(SAMBA_RESPONSE), Some(want));
    let names = b"\x01f\0\x01d\0\x01h\xc0\x1b\0\0\0\x06Berlin\0\0\x07Potsdam\0";
    let response = parse_response(&response_with_names(names)).unwrap();
    let parsed = [
        &response.domain,
        &response.host,
        &response.site,
        &response.client_site,
        &response.next_closest_site,
    ];
    assert_eq!(parsed, ["d", "h.d", "Berlin", "", "Potsdam"]);
    assert!(!response.is_writable);
}

#[test]
fn looping_or_unterminated_names_are_rejected() {
    let long = [b"\x3f".as_slice(), &[b'x'; 63]].concat().repeat(5);
    for names in [&[0xc0, 24][..], &[0xc0, 25, 0], &[0xc0, 0xff], &[1], &[0x40, 0], &long] {
        assert_eq!(parse_response(&response_with_names(names)), None, "{names:?}");
    }
}

#[test]
fn mutated_responses_never_panic() {
    let mut random = StdRng::seed_from_u64(389);
    for _ in 0..200_000 {
        let mut bytes = SAMBA_RESPONSE.to_vec();
        for _ in 0..random.random_range(0..6) {
            let at = random.random_range(0..bytes.len());
            bytes[at] = random.random();
        }
        bytes.truncate(random.random_range(0..=bytes.len() * 2));
        crate::fuzz::ping_response(&bytes);
    }
    for length in 0..SAMBA_RESPONSE.len() {
        crate::fuzz::ping_response(&SAMBA_RESPONSE[..length]);
    }
}
