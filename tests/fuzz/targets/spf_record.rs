//! Fuzzes the SPF record parser.
#![no_main]

use posthouse_filter::sender_auth::SpfRecord;

const SEEDS: &[&str] =
    &["mx a:%{d2r}.x.test/24//64 ip4:192.0.2.0/24 -all", "exists:%{ir}.%{v}.x.test redirect=%{o}"];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    // The parser is only called for records that start with the version.
    let record = [b"v=spf1 ", data].concat();
    let spaced = [&record[..], b"  "].concat();
    assert_eq!(SpfRecord::parse(&record), SpfRecord::parse(&spaced), "spaces at the end say nothing");
});
