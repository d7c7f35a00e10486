//! Reads from the provider's Received fields how a collected message reached the provider.

use std::net::IpAddr;

use posthouse_mime::Header;

use crate::inbound::{
    filter::received::{self, Hop},
    networks::is_internal,
};

/// Maximum number of Received fields that are searched for the sending server.
const MAX_PROVIDER_HOPS: usize = 20;

/// The way in which a message reached the provider.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    /// Another server sent it. The values are that server's address and HELO name.
    Transfer(IpAddr, String),
    /// A customer of the provider has signed in and submitted it.
    Submission {
        /// The customer's login in lower case, if the provider names it.
        login: Option<String>,
        /// The recipients in the provider's `for` clauses, in lower case.
        recipients: Vec<String>,
    },
    Unknown,
}

/// Returns how a message arrived. `sender_hop` is the position of the sending server among the
/// public addresses, starting at 1.
pub(super) fn arrival(header: &Header<'_>, sender_hop: u8) -> Arrival {
    let Some(mut to_skip) = sender_hop.checked_sub(1) else { return Arrival::Unknown };
    let mut fields = header.all("Received").peekable();
    let mut recipients = Vec::new();
    for _ in 0..MAX_PROVIDER_HOPS {
        let Some(text) = fields.next().map(|field| header.text(&field)) else { break };
        let hop = Hop::new(&text);
        recipients.extend(hop.clause("for").map(|to| to.trim_matches(['<', '>']).to_owned()));
        // A provider's servers may also authenticate to each other, but then more fields follow.
        if hop.is_authenticated() && fields.peek().is_none() {
            return Arrival::Submission { login: hop.login(), recipients };
        }
        if !hop.has_client() {
            continue;
        }
        // The search ends at a field that cannot be parsed, because the sender may have written the
        // ones below it.
        let Some((address, helo)) = received::parse_client(&text) else { break };
        match to_skip {
            _ if is_internal(address) => {}
            // The address of a client that has authenticated at the provider would fail SPF.
            0 if hop.is_authenticated() => break,
            0 => return Arrival::Transfer(address, helo),
            _ => to_skip -= 1,
        }
    }
    Arrival::Unknown
}

#[cfg(test)]
mod tests {
    use super::*;

    const SENDER: &str =
        "from mx.far.test (mx.far.test [192.0.2.1]) by mx.provider.test with ESMTPS id 1";
    const FORGED: &str = "from good.test ([192.0.2.99]) by mx.far.test with ESMTP";
    const LMTP: &str = "from mx.provider.test ([198.51.100.1]) by store.provider.test with LMTP";

    fn read(sender_hop: u8, fields: &[&str]) -> Arrival {
        let header: String = fields.iter().map(|field| format!("Received: {field}\r\n")).collect();
        arrival(&Header::parse(header.as_bytes()), sender_hop)
    }

    #[test]
    fn sender_checks_apply_to_the_hop_before_the_provider() {
        let private = "from localhost ([127.0.0.1]) by mx.provider.test with ESMTP";
        let public = "from mx.provider.test ([198.51.100.1]) by store.provider.test with ESMTP";
        let qmail = "from unknown (HELO mx.far.test) (192.0.2.1) by mx with SMTP";
        let found = Arrival::Transfer([192, 0, 2, 1].into(), "mx.far.test".to_owned());
        assert_eq!(read(1, &["by store with HTTP", LMTP, private, SENDER, FORGED]), found);
        assert_eq!(read(2, &[public, SENDER, FORGED]), found);
        assert_eq!(read(1, &["(qmail 1 invoked from network)", qmail, FORGED]), found);
        assert_eq!(read(0, &[SENDER]), Arrival::Unknown);
        assert_eq!(read(1, &["from unknown by mx with SMTP", FORGED]), Arrival::Unknown);
    }

    #[test]
    fn only_the_providers_own_field_shows_a_submission() {
        let submitted = "from pc ([192.0.2.7]) (Authenticated sender: Ben@x.test)\r\n\tby \
            smtp.provider.test (Postfix) with ESMTPSA id 1\r\n\tfor <Anna@x.test>; date";
        let expected = Arrival::Submission {
            login: Some("ben@x.test".into()),
            recipients: vec!["anna@x.test".into()],
        };
        for client in ["[192.0.2.7]", "[10.0.0.1]", "hidden"] {
            assert_eq!(read(1, &[LMTP, &submitted.replace("[192.0.2.7]", client)]), expected);
        }
        let in_comment = SENDER.replace(" by ", " (Client CN \"a by b with ESMTPSA c\") by ");
        for fields in [
            &[SENDER, submitted][..],
            &[submitted, SENDER],
            &["from unknown by mx with SMTP", submitted],
            &[&in_comment],
        ] {
            assert!(!matches!(read(1, fields), Arrival::Submission { .. }), "{fields:?}");
        }
    }
}
