//! Fuzzes attachment inspection, including archives, Office files and winmail.dat.
#![no_main]

const SEEDS: &[&str] = &[
    "Content-Type: application/ms-tnef\r\nContent-Transfer-Encoding: base64\r\n\r\neJ8+IgAA",
    "Content-Type: multipart/mixed; boundary=o\r\n\r\n--o\r\nContent-Type: application/zip; name=\"a.zip\"\r\nContent-Transfer-Encoding: base64\r\n\r\nUEsDBAoAAAAAAA==\r\n--o--",
    "Content-Type: application/gzip\r\nContent-Disposition: attachment; filename=a.tar.gz\r\n\r\n\x1f",
    "Subject: x\r\n\r\nbegin 644 a.txt\r\n#86)C\r\n`\r\nend\r\n",
    "Content-Type: multipart/mixed; boundary=o\r\n\r\n--o\r\n\r\nx\r\n--o x\r\nContent-Type: a/b; name=a.exe\r\n\r\nx",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    for file in posthouse_filter::attachments::inspect(data) {
        assert!(file.name.chars().count() <= 255 && !file.name.contains(char::is_control));
    }
});
