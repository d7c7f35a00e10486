//! Fuzzes the parser of user import files. See [`posthouse_table_import::fuzz_table`].
#![no_main]

const SEEDS: &[&[u8]] = &[
    b"Name;FullName;Groups\r\nanna;\"Anna \"\"Ann\"\" Berg\";staff\r\n",
    b"sep=,\rLogin,Vorname,Nachname,E-Mail\rj,J\x9frgen,M\x9fller,\x93j@example.test\x94\r",
    b"\xff\xfeN\0a\0m\0e\0\t\0M\0a\0i\0l\0\n\0a\0\t\0a\0",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    posthouse_table_import::fuzz_table(data)
});
