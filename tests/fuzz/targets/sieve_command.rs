//! Fuzzes the ManageSieve command parser. Bytes after a complete command must not change the
//! result.
#![no_main]

use posthouse_managesieve::codec::parse;

const SEEDS: &[&str] =
    &["LISTSCRIPTS\r\n", "PUTSCRIPT \"a\\\"b\" {5+}\r\nkeep;\r\n", "HAVESPACE \"x\" 9\r\n"];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    if let Ok(Some((parts, length))) = parse(data, 4096) {
        assert!(length > 0 && length <= data.len() && parts.len() <= 8);
        assert_eq!(parse(&data[..length], 4096), Ok(Some((parts, length))), "what follows changes nothing");
    }
});
