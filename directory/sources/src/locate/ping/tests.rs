use rand::{Rng, SeedableRng, rngs::StdRng};

use super::*;

pub(crate) const ANSWER: &[u8] = crate::fuzz::PONG;

/// Builds a response whose name fields are these bytes.
fn with_names(names: &[u8]) -> Vec<u8> {
    let value = [&[23, 0][..], &[0; HEAD - 2], names, &[0xff; TAIL]].concat();
    let attribute = [element(0x04, &[b"netlogon"]), element(0x31, &[element(0x04, &[value])])];
    let entry = [element(0x04, &[b""]), element(0x30, &[element(0x30, &attribute)])];
    element(0x30, &[element(0x02, &[[1]]), element(0x64, &entry)])
}

#[test]
fn a_controller_s_answer_is_read() {
    let site = "Default-First-Site-Name".to_owned();
    let want = Pong {
        domain: "ad.example.test".into(),
        host: "dc1.ad.example.test".into(),
        site: site.clone(),
        own_site: site,
        next_site: String::new(),
    };
    assert_eq!(answer(ANSWER), Some(want));
    let names = b"\x01f\0\x01d\0\x01h\xc0\x1b\0\0\0\x06Berlin\0\0\x07Potsdam\0";
    let pong = answer(&with_names(names)).unwrap();
    let said = [&pong.domain, &pong.host, &pong.site, &pong.own_site, &pong.next_site];
    assert_eq!(said, ["d", "h.d", "Berlin", "", "Potsdam"]);
}

#[test]
fn names_that_go_in_circles_or_never_end_are_no_names() {
    let long = [b"\x3f".as_slice(), &[b'x'; 63]].concat().repeat(5);
    for names in [&[0xc0, 24][..], &[0xc0, 25, 0], &[0xc0, 0xff], &[1], &[0x40, 0], &long] {
        assert_eq!(answer(&with_names(names)), None, "{names:?}");
    }
}

#[test]
fn whatever_comes_is_an_answer_or_none() {
    let mut random = StdRng::seed_from_u64(389);
    for _ in 0..200_000 {
        let mut bytes = ANSWER.to_vec();
        for _ in 0..random.random_range(0..6) {
            let at = random.random_range(0..bytes.len());
            bytes[at] = random.random();
        }
        bytes.truncate(random.random_range(0..=bytes.len() * 2));
        crate::fuzz::pong(&bytes);
    }
    for length in 0..ANSWER.len() {
        crate::fuzz::pong(&ANSWER[..length]);
    }
}
