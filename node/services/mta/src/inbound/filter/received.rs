//! Parses the Received fields of earlier hops.

use std::net::IpAddr;

/// Returns the client's IP address and HELO name from a Received field. The HELO name is untrusted,
/// so the address is the last one before `by` that is not a HELO argument.
pub(crate) fn parse_client(received: &str) -> Option<(IpAddr, String)> {
    let mut words = received.split_ascii_whitespace();
    words.next().filter(|word| word.eq_ignore_ascii_case("from"))?;
    let first = words.next()?;
    let mut helo = first;
    let mut literal = None;
    let mut bare = None;
    while let Some(word) = words.next().filter(|word| !word.eq_ignore_ascii_case("by")) {
        if ["(HELO", "(EHLO"].iter().any(|keyword| word.eq_ignore_ascii_case(keyword)) {
            helo = words.next()?.trim_end_matches(')');
        } else if !word.trim_start_matches('(').to_ascii_lowercase().starts_with("helo=") {
            // The client also chooses the user name before an `@`.
            let host = word.rsplit('@').next().unwrap_or(word);
            literal = address_literal(host).or(literal);
            bare = bare_address(host).filter(|_| word.starts_with('(')).or(bare);
        }
    }
    // Exchange Online writes public addresses in this form for the hops within its own network.
    let is_exchange = words.any(|word| word == "Microsoft");
    let bare = bare.filter(|_| !is_exchange);
    Some((literal.or(bare).or_else(|| address_literal(first))?, helo.to_owned()))
}

/// Parses an address in square brackets (RFC 5321 §4.1.3).
fn address_literal(word: &str) -> Option<IpAddr> {
    let text = word.rsplit_once('[')?.1.split(']').next()?;
    text.trim_start_matches("IPv6:").parse().ok()
}

/// Parses an address that is a comment of its own, as qmail writes it.
fn bare_address(word: &str) -> Option<IpAddr> {
    word.trim_start_matches('(').strip_suffix(')')?.parse().ok()
}

/// A Received field in lower case.
pub(crate) struct Hop(String);

impl Hop {
    pub(crate) fn new(received: &str) -> Self {
        Self(received.to_ascii_lowercase())
    }

    /// Returns the word after `keyword`. The client chooses the HELO name and parts of the comments,
    /// so only the words after `by` and outside comments are trusted.
    pub(crate) fn clause(&self, keyword: &str) -> Option<&str> {
        let mut words = self.0.split([' ', '\t', ';']).filter(|word| !word.is_empty()).peekable();
        if words.next_if_eq(&"from").is_some() {
            words.next();
        }
        let mut depth = 0_usize;
        let outside = words.filter(|word| {
            let is_outside = depth == 0 && !word.contains('(');
            depth = (depth + word.matches('(').count()).saturating_sub(word.matches(')').count());
            is_outside
        });
        outside.skip_while(|word| *word != "by").skip_while(|word| *word != keyword).nth(1)
    }

    fn protocol(&self) -> &str {
        self.clause("with").unwrap_or_default()
    }

    /// Returns whether the client has authenticated (RFC 3848).
    pub(crate) fn is_authenticated(&self) -> bool {
        ["smtpa", "smtpsa"].iter().any(|suffix| self.protocol().ends_with(suffix))
    }

    /// Returns whether the field records a connection from another SMTP client.
    pub(crate) fn has_client(&self) -> bool {
        self.0.trim_start().starts_with("from") && !self.protocol().starts_with("lmtp")
    }

    /// Returns the login that Postfix records.
    pub(crate) fn login(&self) -> Option<String> {
        let (_, rest) = self.0.rsplit_once("(authenticated sender:")?;
        Some(rest.split(')').next()?.trim().to_owned())
    }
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
            ("from unknown (HELO x.test) (192.0.2.2) by mx with SMTP", Some("192.0.2.2 x.test")),
            ("from mx.x.test (2001:db8::2)\r\n  by mx with SMTP", Some("2001:db8::2 mx.x.test")),
            ("from unknown (HELO [192.0.2.9]) (192.0.2.2) by mx", Some("192.0.2.2 [192.0.2.9]")),
            ("from x.test ([192.0.2.9]@192.0.2.2) by mx", Some("192.0.2.2 x.test")),
            ("from x.test (HELO 192.0.2.9) by mx", None),
            ("from a.test (2001:db8::2) by b.test (2001:db8::3) with Microsoft SMTP Server", None),
        ] {
            let got = parse_client(received).map(|(address, helo)| format!("{address} {helo}"));
            assert_eq!(got.as_deref(), want, "{received}");
        }
    }
}
