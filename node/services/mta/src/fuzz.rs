//! Fuzz targets, shared by the fuzzer and the mutation tests, with the invariants that must hold
//! for any input.

use hickory_resolver::proto::rr::rdata::tlsa::{CertUsage, Matching, Selector, TLSA};
use posthouse_directory::{LocalTime, TimeSchedule};

use crate::{
    inbound::filter::received,
    message::srs,
    queue::{dane, mta_sts},
};

/// Seed inputs for the text parsers.
pub const TEXTS: &[&[u8]] = &[
    b"version: STSv1\r\nmode: enforce\r\nmx: *.x.test\r\nmx: mx.x.test\r\nmax_age: 86400\r\n",
    b"from [192.0.2.9] (helo=[10.0.0.1]) (x [IPv6:2001:db8::1])\r\n\tby relay.test",
    b"SRS0=abcdefgh=aa=news.test=anna",
    b"anna=x@news.test",
    b"Mon-Fri 08:00-18:00, Sat, Fri 18:00 - Mon 08:00, 2026-12-24 12:00 - 2027-01-02 08:00",
    b"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: text/calendar; charset=latin1\r\n\
      Content-Transfer-Encoding: quoted-printable\r\n\r\nBEGIN:VCALENDAR=0D=0A=FC\r\n--b--\r\n",
];

/// Parses arbitrary input as an MTA-STS policy, a Received field, an SRS address, a time schedule
/// and a message with an invitation.
pub fn text(data: &[u8]) {
    if let Some(calendar) = posthouse_groupware::calendar_text(data) {
        assert!(calendar.chars().count() <= data.len());
    }
    let text = &*String::from_utf8_lossy(data);
    if let Some(policy) = mta_sts::StsPolicy::parse("1", text) {
        assert!(policy.max_age <= mta_sts::MAX_AGE && (!policy.enforce || !policy.mx.is_empty()));
        let is_named =
            policy.mx.iter().any(|one| one == "*.else.example" || one == "a.else.example");
        assert_eq!(policy.allows("A.else.example."), is_named);
    }
    if let Some((_, helo)) = received::parse_client(text) {
        assert!(text.contains(&helo) && text.contains('['));
    }
    let key = [7; 32];
    assert_eq!(srs::decode(&key, 0, text), None, "nobody guesses a seal");
    // A domain cannot contain `=`.
    let is_address = text.rsplit_once('@').is_some_and(|(_, domain)| !domain.contains('='));
    if let Some(wrapped) = srs::encode(&key, 1_023, text, "us.test").filter(|_| is_address) {
        let local = wrapped.strip_suffix("@us.test").unwrap_or_default();
        assert_eq!(srs::decode(&key, 1_025, local).as_deref(), Some(text));
    }
    if let Ok(times) = TimeSchedule::parse(text) {
        let at = LocalTime { date: (2026, 12, 25), minute: 600, weekday: 4 };
        assert_eq!(
            TimeSchedule::parse(&format!(" {text}"))
                .map_or(times.contains(at), |same| same.contains(at)),
            times.contains(at)
        );
    }
}

/// Verifies arbitrary input as a next hop's certificate with DANE. Only a TLSA record for exactly
/// these bytes may match.
pub fn certificate(data: &[u8]) {
    let record =
        |usage, selector, data: &[u8]| TLSA::new(usage, selector, Matching::Raw, data.to_vec());
    let other = [data, b"x"].concat();
    let others = [CertUsage::DaneEe, CertUsage::DaneTa]
        .map(|usage| [Selector::Full, Selector::Spki].map(|of| record(usage, of, &other)));
    assert!(!dane::verify_certificate(others.concat(), data, data));
    assert!(dane::verify_certificate(
        vec![record(CertUsage::DaneEe, Selector::Full, data)],
        data,
        b""
    ));
    // As a trust anchor the input is parsed in full, and it cannot have signed this end-entity
    // certificate.
    assert!(!dane::verify_certificate(
        vec![record(CertUsage::DaneTa, Selector::Full, data)],
        b"0",
        data
    ));
}

#[cfg(test)]
mod tests {
    use posthouse_filter::fuzz::mutated;

    use super::*;

    #[test]
    fn text_parsers_hold_their_invariants_on_mutated_input() {
        TEXTS.iter().flat_map(|seed| mutated(seed, 3_000)).for_each(|data| text(&data));
    }

    #[test]
    fn mutated_certificates_match_only_their_own_tlsa_record() {
        let generated = rcgen::generate_simple_self_signed(vec!["mx.test".to_owned()]).unwrap();
        mutated(generated.cert.der(), 1_000).for_each(|data| certificate(&data));
    }
}
