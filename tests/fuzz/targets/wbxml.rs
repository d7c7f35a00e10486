//! Fuzzes the WBXML codec of ActiveSync: whatever it decodes must survive encoding.
#![no_main]

use posthouse_activesync::wbxml::{decode, encode};

const SEEDS: &[&[u8]] = &[
    b"\x03\x01\x6a\x00\x00\x07\x56\x52\x030\x00\x01\x01",
    b"\x03\x01\x6a\x00\x00\x15\x45\x51\x03a\x00\x01\x08\x50\xc3\x04To:x\x01\x01",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    if let Ok(root) = decode(data.to_vec().into()) {
        let again = decode(encode(&root).into()).expect("an encoded document can be decoded");
        assert_eq!((again.tag, again.children().len()), (root.tag, root.children().len()));
    }
});
