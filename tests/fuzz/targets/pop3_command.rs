//! Fuzzes the command stream of a POP3 client. See [`posthouse_pop3::codec::fuzz_command`].
#![no_main]

const SEEDS: &[&str] = &[
    "CAPA\r\nUTF8\r\nUSER anna\r\nPASS two words\r\n",
    "AUTH PLAIN AGEAYg==\r\nauth\r\n*\r\n",
    "STAT\r\nLIST\r\nLIST 3\r\nUIDL 4294967296\r\n",
    "RETR 1\nTOP 1 10\r\nDELE 2\r\nRSET\r\nNOOP\r\nQUIT\r\n",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| posthouse_pop3::codec::fuzz_command(data));
