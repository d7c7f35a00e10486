//! Fuzzes the extraction of text from a PDF content stream, the XML of Office files and text files.
#![no_main]

use posthouse_document_text::{MAX_TEXT_BYTES, extract, testing};

const SEEDS: &[&str] = &[
    "q 2 0 0 2 9 9 cm BT /F1 10 Tf [(W)80(al)-250(nut)] TJ 0 -12 TD /F2 9 Tf <0001> ' ET Q",
    "BT /F1 10 Tf /Span <</ActualText (ti)>> BDC (?) Tj EMC ET /X1 Do",
    "<w:p><w:r><w:t>R&amp;D&#xFC;</w:t><w:tab/></w:r><c t=\"s\"><v>1</v></c></w:p>",
];

libfuzzer_sys::fuzz_target!(init: posthouse_fuzz::seed(SEEDS), |data: &[u8]| {
    let xml = String::from_utf8_lossy(data);
    let parts = [("word/document.xml", &*xml), ("content.xml", &*xml)];
    for file in [testing::pdf(data), testing::archive(&parts), Ok(data.to_vec())] {
        assert!(extract(&file.expect("the file is built in memory")).len() <= MAX_TEXT_BYTES);
    }
});
