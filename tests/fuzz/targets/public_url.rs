//! Fuzzes the parser of the public URL, which includes that of the client host name.
#![no_main]

use posthouse_directory::parse_https_origin;

const SEEDS: &[&[u8]] = &[b"https://mail.example.test", b"HTTPS://Mail.example.test:8443/"];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    if let Ok((host, port)) = parse_https_origin(&String::from_utf8_lossy(data)) {
        assert_eq!(parse_https_origin(&format!("https://{host}:{port}")), Ok((host, port)));
    }
});
