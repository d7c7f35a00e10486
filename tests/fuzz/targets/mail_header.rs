//! Fuzzes the header completion of submitted messages. The result must have exactly one From field
//! and no Bcc field.
#![no_main]

use posthouse_cluster::Timestamp;
use posthouse_mime::Header;
use posthouse_mta::message::complete_submission;

const SEEDS: &[&str] = &[
    "From: \"Example, Anna\" <a@x.test> (c), b@y.test\r\nBcc: c@x.test\r\n\r\nhi\r\n",
    "From: a@x.test\r\nSender: b@x.test\r\nDate: x\r\n folded\r\nMessage-ID: <m@x.test>\r\n\r\n",
    "Received: x\r\nReturn-Path: <r@x.test>\r\nResent-From: =?utf-8?q?J?= <j@x.test>\r\n",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    let header = Header::parse(data);
    let lines = header.lines().map(|line| line.map_or_else(<[u8]>::len, |field| field.raw.len()));
    let length: usize = lines.sum();
    assert!(header.bytes().len() - length <= 2, "lines follow each other without a gap");
    let at = Timestamp(1_795_514_400_000);
    if let Ok(done) = complete_submission(data, Some("s@x.test"), "h.test", "id", at) {
        let header = Header::parse(&done.message);
        assert_eq!(header.all("From").count(), 1);
        assert_eq!(header.all("Bcc").count(), 0);
    }
});
