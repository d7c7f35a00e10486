//! Parses the Received fields of earlier hops.

use std::net::IpAddr;

/// Returns the client's IP address and HELO name from a Received field. The HELO name is untrusted,
/// so the address is the last one before `by` that is not a HELO argument.
pub(crate) fn parse_client(received: &str) -> Option<(IpAddr, String)> {
    let mut words = received.split_ascii_whitespace();
    words.next().filter(|word| word.eq_ignore_ascii_case("from"))?;
    let helo = words.next()?;
    let address = |text: &str| {
        let text = text.rsplit_once('[')?.1.split(']').next()?;
        text.trim_start_matches("IPv6:").parse().ok()
    };
    let seen = words
        .take_while(|word| !word.eq_ignore_ascii_case("by"))
        .filter(|word| !word.trim_start_matches('(').to_ascii_lowercase().starts_with("helo="))
        .filter_map(address)
        .last();
    Some((seen.or_else(|| address(helo))?, helo.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_is_parsed_from_common_received_formats() {
        for (received, want) in [
            (
                "from mx.x.test (mx.x.test [192.0.2.1]) by relay.test with ESMTP",
                Some("192.0.2.1 mx.x.test"),
            ),
            ("from mx.x.test ([IPv6:2001:db8::1]) by relay.test", Some("2001:db8::1 mx.x.test")),
            ("from [192.0.2.9] (helo=mx.x.test) by relay.test", Some("192.0.2.9 [192.0.2.9]")),
            (
                "from [192.0.2.9] (helo=[10.0.0.1])\r\n\tby relay.test",
                Some("192.0.2.9 [192.0.2.9]"),
            ),
            // A forged address literal in HELO does not override the real address.
            (
                "from [127.0.0.1] (unknown [192.0.2.1])\tby relay.test",
                Some("192.0.2.1 [127.0.0.1]"),
            ),
            ("from x([10.0.0.1]) (x [192.0.2.1]) by relay.test", Some("192.0.2.1 x([10.0.0.1])")),
            ("from mx.x.test by relay.test (relay [192.0.2.1])", None),
            ("by relay.test with HTTP", None),
        ] {
            let got = parse_client(received).map(|(address, helo)| format!("{address} {helo}"));
            assert_eq!(got.as_deref(), want, "{received}");
        }
    }
}
