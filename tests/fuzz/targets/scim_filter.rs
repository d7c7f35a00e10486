//! Fuzzes SCIM filters and attribute paths. See [`posthouse_scim::fuzz_filter`].
#![no_main]

const SEEDS: &[&str] = &[
    r#"userName eq "anna@example.test" and active eq true"#,
    r#"emails[type eq "work"].value"#,
    "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User:manager.value",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_scim::fuzz_filter(data));
