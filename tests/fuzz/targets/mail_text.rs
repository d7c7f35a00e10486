//! Fuzzes MTA-STS policies, Received fields, rewritten senders, timestamps, invitations and
//! next-hop certificates (DANE).
#![no_main]

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(posthouse_mta::fuzz::TEXTS), |data: &[u8]| {
    posthouse_mta::fuzz::text(data);
    posthouse_mta::fuzz::certificate(data);
});
