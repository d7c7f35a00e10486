//! The fuzz target for what a provider sends, with the invariants that must hold for any input.

use posthouse_smtp_proto::Address;

use crate::{
    Sorting, identity,
    pop3::codec::{self, Status},
    sorting,
};

/// Seed inputs: POP3 responses and a message.
pub const SEEDS: &[&[u8]] = &[
    b"+OK ready <1896.697170952@pop.test>\r\n",
    b"-ERR [AUTH] wrong password\r\n",
    b"1 whqtswO00WBw418f9t5JxYwZ\r\n2 1200\r\n..\r\n.\r\n",
    b"Received: from a ([192.0.2.1]) by b\r\n\tfor <x-anna@x.test>; date\r\nMessage-ID: <1@x>\r\n\
      Delivered-To: \"a b\"@x.test, c@[192.0.2.1]\r\nTo: g: A <a@x.test>;\r\n\r\ntext\r\n",
];

/// Parses arbitrary input as a POP3 status line, a listing and a message in a catch-all mailbox.
pub fn provider_input(data: &[u8]) {
    if let Some(status) = Status::parse(data) {
        let quoted = status.quote("password");
        assert!(!quoted.contains("password") && !quoted.contains(char::is_control));
        assert!(status.apop_digest("password").is_none_or(|digest| digest.len() == 32));
    }
    assert!(codec::unstuff(data).is_none_or(|line| data.ends_with(line)));
    for (_, id) in codec::listing(data).flatten() {
        assert!(!id.is_empty() && !id.contains(char::is_control));
    }
    let _ = (identity::content_digest(data), identity::author_digest(data));
    for field in ["Received", "Delivered-To"] {
        let sorting = Sorting { field: field.into(), use_to_and_cc: true, ..Sorting::default() };
        for candidate in sorting::candidates(&sorting, data).concat() {
            assert!(!candidate.is_configured, "a message must not obtain permission to relay");
            assert!(Address::parse(&candidate.address).is_some(), "{candidate:?}");
        }
    }
    // Choosing a sampled field must yield the address that the sample showed.
    for sample in sorting::envelope_samples(data) {
        let sorting =
            Sorting { field: sample.field, position: sample.position, ..Sorting::default() };
        let first = sorting::candidates(&sorting, data).concat().into_iter().next();
        assert_eq!(first.map(|candidate| candidate.address), Some(sample.address));
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    #[test]
    fn mutated_provider_input_keeps_the_invariants() {
        let mut random = StdRng::seed_from_u64(34);
        for seed in super::SEEDS.iter().cycle().take(8000) {
            let mut data = seed.to_vec();
            for _ in 0..random.random_range(0..6) {
                let at = random.random_range(0..data.len());
                match random.random_range(0..3) {
                    0 => data[at] = random.random(),
                    1 => data.insert(at, seed[random.random_range(0..seed.len())]),
                    _ => drop(data.remove(at)),
                }
            }
            super::provider_input(&data);
        }
    }
}
