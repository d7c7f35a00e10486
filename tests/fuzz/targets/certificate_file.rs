//! Fuzzes the parsers of PFX files and PKCS #7 bundles. See
//! [`posthouse_certificates::admin::fuzz_certificate_file`].
#![no_main]

/// A PFX file without contents.
const SEEDS: &[&[u8]] = &[
    b"\x30\x16\x02\x01\x03\x30\x11\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01\xa0\x04\x04\x02\x30\x00",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    posthouse_certificates::admin::fuzz_certificate_file(data)
});
