//! Fuzzes archive exports and the records in them. See [`posthouse_archive::verify_export`].
#![no_main]

use std::io::Cursor;

const SEEDS: &[&[u8]] = &[
    b"PK\x05\x06\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0",
    b"Content-Type: application/octet-stream\r\n\r\n0123456789abcdef0123456789abcdef\x01\x01\x02",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    drop(posthouse_store::ArchiveRecord::decode(data));
    drop(posthouse_archive::verify_export(Cursor::new(data)));
});
