//! Tests the extraction with documents that the tests build.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use posthouse_mime::tnef;
use rand::{Rng, SeedableRng, rngs::StdRng};

use crate::{MAX_TEXT_BYTES, extract, is_supported, office::MAX_XML_BYTES, testing};

const WORD: &str = "<w:document><w:p><w:r><w:t>Ange</w:t></w:r><w:proofErr/><w:r><w:t>bot</w:t>\
    <w:tab/><w:t>R&amp;D</w:t><w:delText>old</w:delText></w:r></w:p>\
    <w:p><w:r><w:t>M&#xFC;ller</w:t></w:r></w:p></w:document>";
const PAGE: &[u8] = b"BT /F1 10 Tf [(W)80(al)-20.5(nut)-250(pie)] TJ /F2 10 Tf <0001> Tj ET /X1 Do";

fn words(file: &[u8]) -> String {
    assert!(is_supported(file));
    extract(file).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn archive(parts: &[(&str, &str)]) -> Vec<u8> {
    testing::archive(parts).unwrap()
}

fn pdf(content: &[u8]) -> Vec<u8> {
    testing::pdf(content).unwrap()
}

fn winmail(content: &[u8]) -> Vec<u8> {
    tnef::testing::stream(&[tnef::testing::file("offer.docx", content, &[])])
}

#[test]
fn pdf_words_are_delimited_by_their_positions() {
    for (content, expected) in [
        // Kerning does not separate words, but a wider gap does.
        ("[(W)80(al)-20.5(nut)-250(pie)] TJ [(s)] TJ", "Walnut pies"),
        // A word may continue in another text object.
        ("(Gr\\374) Tj ET BT 1 0 0 1 15 0 Tm (n) Tj ET BT 1 0 0 1 60 0 Tm (cell) Tj", "Grün cell"),
        // Each glyph may be positioned individually.
        ("/F2 10 Tf <0003> Tj 4 0 Td <0001> Tj 8 0 Td <0002> Tj 11 0 Td <0009> Tj", "cab i"),
        ("(one) Tj 15 -12 TD (two) Tj T* (three) Tj (four) '", "one two three four"),
        ("2 Tc (ab) Tj ET q 2 0 0 2 14 0 cm BT (c) Tj ET Q BT 28 0 Td (d) Tj", "abcd"),
        ("(ac) Tj /Span <</ActualText (ti)>> BDC (?) Tj EMC (on) Tj", "action"),
        ("ET /X1 Do BT", "stamp stamp stamp stamp"),
    ] {
        assert_eq!(words(&pdf(format!("BT /F1 10 Tf {content} ET").as_bytes())), expected);
    }
}

#[test]
fn office_runs_are_joined_and_cells_and_paragraphs_are_separated() {
    let footer = ("word/footer1.xml", "<w:ftr><w:p><w:t>Page</w:t></w:p></w:ftr>");
    let docx = archive(&[footer, ("word/document.xml", WORD), ("word/fonts.xml", "<t>no</t>")]);
    assert_eq!(words(&docx), "Angebot R&D Müller Page");

    let strings = "<sst><si><r><t>To</t></r><r><t>tal</t></r></si><si><t>Net</t></si></sst>";
    let sheet = r#"<row><c t="s"><v>1</v></c><c><f>SUM(A1)</f><v>4711</v></c>
        <c t="inlineStr"><is><t>inline</t></is></c></row>"#;
    let xlsx = archive(&[("xl/sharedStrings.xml", strings), ("xl/worksheets/sheet1.xml", sheet)]);
    assert_eq!(words(&xlsx), "Total Net 4711 inline");

    let slide = "<a:p><a:r><a:t>Road</a:t></a:r><a:br/><a:r><a:t>map</a:t></a:r></a:p>";
    assert_eq!(words(&archive(&[("ppt/slides/slide1.xml", slide)])), "Road map");

    let content = "<office:text><text:h>Ti<text:span>tle</text:span></text:h>\
        <text:p>a<text:s/>b</text:p></office:text>";
    assert_eq!(words(&archive(&[("content.xml", content)])), "Title a b");
}

#[test]
fn rtf_and_the_files_in_winmail_dat_are_read() {
    assert_eq!(words(br"{\rtf1\ansi Gr\'fcn\par Tee}"), "Grün Tee");
    let docx = archive(&[("word/document.xml", WORD)]);
    assert_eq!(words(&winmail(&docx)), "offer.docx Angebot R&D Müller");
    assert!(!is_supported(b"\x89PNG\r\n"));
}

#[test]
fn decompression_and_text_are_limited() {
    let bomb = format!("<p><t>before</t>{}<t>after</t></p>", " ".repeat(MAX_XML_BYTES as usize));
    let parts = [("word/document.xml", bomb.as_str()), ("word/footer1.xml", "<t>footer</t>")];
    assert_eq!(words(&archive(&parts)), "before");

    let long = format!("<t>a{}</t>", "é".repeat(MAX_TEXT_BYTES));
    let text = extract(&archive(&[("word/document.xml", long.as_str())]));
    assert_eq!(text.trim_end().len(), MAX_TEXT_BYTES - 1);
}

#[test]
fn truncated_and_mutated_files_do_not_panic() {
    let mut random = StdRng::seed_from_u64(37);
    let mut damage = |original: &[u8]| {
        let (mut bytes, at) = (original.to_vec(), random.random_range(0..original.len()));
        if random.random_bool(0.25) {
            bytes.truncate(at);
        } else {
            bytes[at] = original[random.random_range(0..original.len())];
        }
        bytes
    };
    let docx = archive(&[("word/document.xml", WORD)]);
    let files = [pdf(PAGE), winmail(&docx), docx];
    for _ in 0..200 {
        // Compression and checksums hide most damage from the inner parsers, so their input is
        // damaged separately.
        let xml = String::from_utf8(damage(WORD.as_bytes())).unwrap();
        let mut damaged = vec![pdf(&damage(PAGE)), archive(&[("word/document.xml", xml.as_str())])];
        damaged.extend(files.iter().map(|file| damage(file)));
        assert!(damaged.iter().all(|file| extract(file).len() <= MAX_TEXT_BYTES));
    }
}
