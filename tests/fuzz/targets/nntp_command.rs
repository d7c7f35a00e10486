//! Fuzzes the NNTP command parser and wildmat.
#![no_main]

const SEEDS: &[&str] = &[
    "XPAT Subject 1- *[Hh]i\\?*",
    "LIST ACTIVE a.*,!a.b?",
    "NEWGROUPS 20260101 000000 GMT",
    "ARTICLE <a@b>",
    "AUTHINFO PASS two words",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    posthouse_nntp::fuzz::command(data);
});
