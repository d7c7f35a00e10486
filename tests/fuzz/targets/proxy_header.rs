//! Fuzzes the PROXY protocol header. See [`posthouse_net::fuzz_proxy_header`].
#![no_main]

const SEEDS: &[&[u8]] = &[
    b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0",
    b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x13\xc0\0\x02\x07\xcb\0\x71\x0a\xc3\x50\0\x19\x03\0\x04crc!EHLO",
    b"\r\n\r\n\0\r\nQUIT\n\x21\x21\0\x24source..address.destination.addr\xc3\x50\0\x19",
    b"PROXY TCP4 192.0.2.7 203.0.113.10 50000 25\r\n",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_net::fuzz_proxy_header(data));
