//! Determines the recipients of a message in a catch-all mailbox. This module performs no I/O.

use std::collections::BTreeSet;

use posthouse_mime::{Field, Header, MailAddress, parse_addresses};
use posthouse_smtp_proto::Address;

use crate::{EnvelopeSample, Sorting};

/// Maximum number of addresses that are taken from the fields of one name.
const MAX_ADDRESSES: usize = 100;
/// Maximum number of header fields that a connection test examines.
const MAX_SAMPLED_FIELDS: usize = 200;
/// Maximum number of addresses that are taken to belong to one mailbox.
const MAX_MAILBOX_ADDRESSES: usize = 10;

/// An address to which a message may be delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Candidate {
    pub(crate) address: String,
    /// The administrator entered the address, so it may be external. An address that the message
    /// supplied must be local.
    pub(crate) is_configured: bool,
    /// The address at the provider, before a rule has mapped it.
    pub(crate) original: String,
}

fn format_address(address: MailAddress) -> Option<String> {
    let path = Address::parse(&format!("{}@{}", address.mailbox?, address.host?))?;
    (!path.unqualified).then(|| path.address.to_string())
}

/// Returns the argument of the `for` clause of a Received field (RFC 5321 §4.4).
fn for_clause(received: &str) -> Option<&str> {
    // The client chooses the HELO name, which precedes `by`.
    let words = received.split([' ', '\t', ';']).filter(|word| !word.is_empty());
    let mut words = words.skip_while(|word| !word.eq_ignore_ascii_case("by"));
    words.find(|word| word.eq_ignore_ascii_case("for"))?;
    words.next()
}

fn addresses_in(header: &Header<'_>, field: &Field<'_>) -> Vec<String> {
    let text = header.text(field);
    let text = if field.is("Received") { for_clause(&text).unwrap_or_default() } else { &text };
    parse_addresses(text, MAX_ADDRESSES).into_iter().filter_map(format_address).collect()
}

/// Returns the fields that may name the envelope recipient, from which an administrator chooses.
pub(crate) fn envelope_samples(message: &[u8]) -> Vec<EnvelopeSample> {
    let header = Header::parse(message);
    let fields: Vec<_> = header.fields().take(MAX_SAMPLED_FIELDS).collect();
    let sample = |(index, field): (usize, &Field<'_>)| {
        let name = field.name.to_ascii_lowercase();
        let is_candidate =
            ["received", "-to", "recipient", "rcpt"].iter().any(|it| name.contains(it));
        let is_excluded =
            ["reply", "notification", "resent", "spf"].iter().any(|it| name.contains(it));
        let field = (is_candidate && !is_excluded).then_some(field)?;
        let position = fields.iter().take(index + 1).filter(|other| other.is(&name)).count();
        Some(EnvelopeSample {
            field: field.name.to_owned(),
            position: u8::try_from(position).ok()?,
            address: addresses_in(&header, field).into_iter().next()?,
        })
    };
    fields.iter().enumerate().filter_map(sample).collect()
}

/// Returns the addresses of a mailbox that is not sorted: the user name if it is an address, and the
/// envelope recipients that the provider has recorded for this message.
pub(crate) fn mailbox_addresses(user: &str, message: &[u8]) -> Vec<String> {
    let samples = envelope_samples(message).into_iter().filter(|sample| sample.position == 1);
    let login = parse_addresses(user, 1).into_iter().filter_map(format_address);
    let all = login.chain(samples.map(|sample| sample.address)).take(MAX_MAILBOX_ADDRESSES);
    let distinct: BTreeSet<_> = all.map(|address| address.to_lowercase()).collect();
    distinct.into_iter().collect()
}

/// Returns sets of candidates in the order of preference. The first set in which an address
/// resolves receives the message.
pub(crate) fn candidates(sorting: &Sorting, message: &[u8]) -> Vec<Vec<Candidate>> {
    let header = Header::parse(message);
    let field = header.all(&sorting.field).nth(usize::from(sorting.position.saturating_sub(1)));
    let envelope = field.map(|field| addresses_in(&header, &field)).unwrap_or_default();
    let mut sets =
        vec![envelope.iter().map(|it| apply_rules(sorting, strip_prefix(sorting, it))).collect()];
    if sorting.use_to_and_cc {
        // The original recipients of a redirected message have already received it.
        let is_resent = header.all("Resent-To").chain(header.all("Resent-Cc")).next().is_some();
        let names = if is_resent { ["Resent-To", "Resent-Cc"] } else { ["To", "Cc"] };
        let named = names.iter().flat_map(|name| header.addresses(name).take(MAX_ADDRESSES));
        sets.push(named.filter_map(format_address).map(|it| apply_rules(sorting, &it)).collect());
    }
    sets
}

fn strip_prefix<'a>(sorting: &Sorting, address: &'a str) -> &'a str {
    match address.split_at_checked(sorting.prefix.len()) {
        Some((prefix, rest)) if prefix.eq_ignore_ascii_case(&sorting.prefix) => rest,
        _ => address,
    }
}

/// Applies the first rule that matches an address.
fn apply_rules(sorting: &Sorting, address: &str) -> Candidate {
    let (local, domain) = address.rsplit_once('@').unwrap_or((address, ""));
    let rule = sorting.rules.iter().find(|rule| match rule.address.strip_prefix("*@") {
        Some(pattern) => pattern.eq_ignore_ascii_case(domain),
        None => rule.address.eq_ignore_ascii_case(address),
    });
    let original = address.to_owned();
    let (address, is_configured) = match rule.map(|rule| rule.deliver_to.as_str()) {
        Some(target) => match target.strip_prefix("*@") {
            Some(domain) => (format!("{local}@{domain}"), false),
            None => (target.to_owned(), true),
        },
        None => (address.to_owned(), false),
    };
    Candidate { address, is_configured, original }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SortingRule;

    const MESSAGE: &[u8] = b"Delivered-To: catchall@provider.test\r\n\
        Delivered-To: X.test-anna@x.test\r\n\
        Received: from for ([192.0.2.1]) by mx.provider.test with ESMTP\r\n\tfor <bob@x.test>; date\r\n\
        Delivered-To: forged@x.test\r\nReply-To: eve@far.test\r\n\
        To: Chen <chen@x.test>, undisclosed:;\r\nCc: info@old.test\r\n\r\ntext\r\n";

    /// Lists the sets of candidates, and marks those that may be external with `!`.
    fn sorted(sorting: &Sorting, message: &[u8]) -> Vec<String> {
        let show =
            |it: &Candidate| format!("{}{}", it.address, if it.is_configured { "!" } else { "" });
        let sets = candidates(sorting, message);
        sets.iter().map(|set| set.iter().map(show).collect::<Vec<_>>().join(" ")).collect()
    }

    #[test]
    fn only_the_configured_field_at_its_position_is_used_and_its_prefix_is_removed() {
        let second = Sorting { position: 2, prefix: "x.test-".into(), ..Sorting::default() };
        assert_eq!(sorted(&second, MESSAGE), ["anna@x.test"]);
        assert_eq!(sorted(&Sorting { position: 4, ..second }, MESSAGE), [""]);
        let received = Sorting { field: "received".into(), ..Sorting::default() };
        assert_eq!(sorted(&received, MESSAGE), ["bob@x.test"]);
    }

    #[test]
    fn sample_lists_the_candidate_fields_with_their_positions() {
        let show = |it: EnvelopeSample| format!("{} {} {}", it.field, it.position, it.address);
        assert_eq!(
            envelope_samples(MESSAGE).into_iter().map(show).collect::<Vec<_>>(),
            [
                "Delivered-To 1 catchall@provider.test",
                "Delivered-To 2 X.test-anna@x.test",
                "Received 1 bob@x.test",
                "Delivered-To 3 forged@x.test"
            ]
        );
    }

    #[test]
    fn mailbox_has_its_login_and_the_newest_envelope_recipients_as_addresses() {
        let recorded = ["bob@x.test", "catchall@provider.test"];
        assert_eq!(mailbox_addresses("web12p1", MESSAGE), recorded);
        assert_eq!(mailbox_addresses("Anna@provider.test", b"\r\n"), ["anna@provider.test"]);
    }

    #[test]
    fn rules_match_whole_addresses_and_resent_fields_replace_to_and_cc() {
        let rules = [
            ("hen@x.test", "no@x.test"),
            ("CHEN@x.test", "c@far.test"),
            ("*@old.test", "*@x.test"),
        ];
        let rule = |(address, to): (&str, &str)| SortingRule {
            address: address.into(),
            deliver_to: to.into(),
        };
        let sorting =
            Sorting { use_to_and_cc: true, rules: rules.map(rule).into(), ..Sorting::default() };
        assert_eq!(
            sorted(&sorting, MESSAGE),
            ["catchall@provider.test", "c@far.test! info@x.test"]
        );
        let resent = [b"Resent-To: dora@x.test\r\n", MESSAGE].concat();
        assert_eq!(sorted(&sorting, &resent)[1], "dora@x.test");
    }
}
