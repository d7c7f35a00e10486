//! Fuzzes the decoding of a quoted-printable HTML body and its conversion to text.
#![no_main]

use posthouse_mime::{decode_quoted_printable, html};

const SEEDS: &[&str] = &[
    "<p>Gr=C3=BC= \r\n&szlig;e <a href=3D\"https://x.test/a b\"><img src=x></a></p>",
    "<pre>a\r\n<a href='tel:+1'>1<a href=www.x.test><td>b&#13;<svg><title>c</title>",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    let decoded = decode_quoted_printable(data);
    assert!(decoded.len() <= data.len());
    let source = String::from_utf8_lossy(&decoded);
    assert!(!html::to_text(&source).replace("\r\n", "").contains(['\r', '\n']));
    let line = html::to_single_line(&source);
    assert!(!line.contains(['\r', '\n']) && !line.contains("  "));
});
