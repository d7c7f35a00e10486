//! Tests the extraction with documents that the tests build.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use lopdf::{
    Dictionary, Document, EncryptionState, EncryptionVersion, Object, Permissions, Stream,
    dictionary, text_string,
};
use posthouse_mime::{
    compose::{MimeWriter, TransferEncoding},
    tnef,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::{MAX_TEXT_BYTES, extract, is_supported, office::MAX_XML_BYTES, testing};

const WORD: &str = "<w:document><w:p><w:r><w:t>Ange</w:t></w:r><w:proofErr/><w:r><w:t>bot</w:t>\
    <w:tab/><w:t>R&amp;D</w:t><w:delText>old</w:delText></w:r></w:p>\
    <w:p><w:r><w:t>M&#xFC;ller</w:t></w:r></w:p></w:document>";
const PAGE: &[u8] = b"BT /F1 10 Tf [(W)80(al)-20.5(nut)-250(pie)] TJ /F2 10 Tf <0001> Tj ET /X1 Do";

fn words(file: &[u8]) -> String {
    assert!(is_supported("application", file));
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
}

#[test]
fn embedded_items_and_undeclared_messages_are_read_to_a_limited_depth() {
    use tnef::testing::{file, item, message, stream, text};

    let properties = message(&[text(0x0037, "Harvest"), text(0x1000, "pecan")]);
    let embedded = item("title", &[properties, file("a.csv", b"1;walnut", &[])]);
    assert_eq!(words(&stream(&[embedded])), "title Harvest pecan a.csv 1;walnut");
    let nested = |levels| (0..levels).fold(file("a", b"b", &[]), |inner, _| item("", &[inner]));
    assert_eq!([3, 4].map(|levels| words(&stream(&[nested(levels)]))), ["a b", ""]);

    let attached = MimeWriter::new().field("Content-Type", "application/pdf; name=a.pdf");
    let attached = attached.body(TransferEncoding::Base64, &pdf(b"BT /F1 10 Tf (almond) Tj ET"));
    let header = MimeWriter::new().field("From", "a@x.test").field("MIME-Version", "1.0");
    let parts = [b"\r\nnote".to_vec(), attached];
    let saved = header.text_field("Subject", "Grüße").multipart("multipart/mixed", "b", parts);
    assert_eq!(words(&saved), "Grüße note a.pdf almond");
}

#[test]
fn text_files_are_read_in_their_own_charset_and_without_markup() {
    let utf16 =
        "\u{feff}Name\tMüller".encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let russian = "Счёт на оплату;Общество с ограниченной ответственностью";
    let invoice = format!(
        "\u{feff}<?xml version=\"1.0\"?><i:Invoice xmlns:i=\"urn:x\"><File name=\"R&amp;D\">{}</File>\
         <Name>M&#xFC;ller</Name><Item><![CDATA[walnut]]></Item></i:Invoice>",
        format!("{}\r\n", "QUJD".repeat(19)).repeat(MAX_TEXT_BYTES / 50)
    );
    for (file, expected) in [
        (&b"Name;City\r\nM\xfcller;York\r\n\x1a"[..], "Name;City Müller;York \x1a"),
        (&utf16, "Name Müller"),
        (&encoding_rs::WINDOWS_1251.encode(russian).0, russian),
        (invoice.as_bytes(), "R&D Müller walnut"),
        (b"<?xml version='1.0' encoding='ISO-8859-2'?><a>\xa3\xf3d\xbc</a>", "Łódź"),
        (b"<a>Smith & Sons</b><c>rest", "Smith & Sons rest"),
        (b"<html><style>x</style><td>Wal<b>nut</b><td>pie", "Walnut pie"),
    ] {
        assert_eq!(words(file), expected);
    }
}

#[test]
fn parts_that_are_indexed_with_the_message_or_have_no_words_are_skipped() {
    for (kind, file, expected) in [
        ("application", &b"a,b"[..], true),
        ("text", b"a,b", false),
        ("text", b"\xff\xfea\0", true),
        ("text", b"%PDF-1.4", true),
        ("message", b"Action: failed", false),
        ("image", b"<svg/>", false),
        ("application", b"\x89PNG\r\n\x1a\n\0", false),
        ("application", b"-----BEGIN PGP SIGNATURE-----", false),
        ("application", b"\r\n", false),
    ] {
        assert_eq!(is_supported(kind, file), expected, "{kind}: {}", file.escape_ascii());
    }
}

fn saved(mut document: Document) -> Vec<u8> {
    let mut file = Vec::new();
    document.save_to(&mut file).unwrap();
    file
}

/// Returns a form with one field, which is its own child, and with one annotation.
fn form(mut field: Dictionary, annotation: Dictionary) -> Vec<u8> {
    let mut document = testing::pdf_document(b"BT /F1 10 Tf (page) Tj ET");
    let id = document.new_object_id();
    field.set("Kids", vec![Object::Reference(id)]);
    document.set_object(id, field);
    let form = dictionary! { "Fields" => vec![Object::Reference(id)] };
    document.catalog_mut().unwrap().set("AcroForm", form);
    let page = document.page_iter().next().unwrap();
    document.get_dictionary_mut(page).unwrap().set("Annots", vec![Object::Dictionary(annotation)]);
    saved(document)
}

#[test]
fn pdf_form_values_and_annotations_are_read() {
    let string = |text: &str| Object::string_literal(text);
    let option = |code, label| Object::Array(vec![string(code), string(label)]);
    let options = vec![option("DE", "Germany"), option("FR", "France")];
    for (field, expected) in [
        (dictionary! { "V" => text_string("Łódź") }, "Łódź page"),
        (dictionary! { "V" => Object::string_literal(*b"Gr\xfcn\rTee") }, "Grün Tee page"),
        (dictionary! { "V" => vec![string("one"), string("two")] }, "one two page"),
        (dictionary! { "V" => string("FR"), "Opt" => options }, "FR France page"),
        (dictionary! { "V" => "Off" }, "page"),
        (dictionary! { "V" => string("secret"), "Ff" => 1 << 13 }, "page"),
    ] {
        assert_eq!(words(&form(field, dictionary! {})), expected);
    }
    for annotation in [
        dictionary! { "Subtype" => "FreeText", "Contents" => string("typed") },
        dictionary! { "Subtype" => "Widget", "Parent" => dictionary! { "V" => string("typed") } },
    ] {
        assert_eq!(words(&form(dictionary! {}, annotation)), "typed page");
    }

    let mut document = testing::pdf_document(b"");
    let mut packet = |name, xml: &[u8]| {
        [string(name), document.add_object(Stream::new(dictionary! {}, xml.to_vec())).into()]
    };
    let xfa = [packet("template", b"<a>layout</a>"), packet("datasets", b"<a>typed</a>")].concat();
    document.catalog_mut().unwrap().set("AcroForm", dictionary! { "XFA" => xfa });
    assert_eq!(words(&saved(document)), "typed");
}

#[test]
fn pdf_is_read_if_it_opens_without_a_password() {
    for (user_password, expected) in [("", "walnut"), ("secret", "")] {
        let mut document = testing::pdf_document(b"BT /F1 10 Tf (walnut) Tj ET");
        document.trailer.set("ID", vec![Object::string_literal("0123456789abcdef"); 2]);
        let state = EncryptionState::try_from(EncryptionVersion::V2 {
            document: &document,
            owner_password: "owner",
            user_password,
            key_length: 128,
            permissions: Permissions::empty(),
        });
        document.encrypt(&state.unwrap()).unwrap();
        assert_eq!(words(&saved(document)), expected);
    }
}

#[test]
fn pdf_fonts_that_viewers_accept_are_read() {
    let spaced = "1 beginbfchar\n<0020>< 0020 00a0 >\nendbfchar\n1 beginbfrange";
    let map = testing::TO_UNICODE.replace("1 beginbfrange", spaced);
    for (string, has_map) in [("(a b)", false), ("<000100200002>", true)] {
        let mut document = testing::pdf_document(format!("BT /F1 10 Tf {string} Tj ET").as_bytes());
        let map = document.add_object(Stream::new(dictionary! {}, map.clone().into()));
        let font = match has_map {
            true => dictionary! { "Type" => "Font", "Subtype" => "Type0", "ToUnicode" => map },
            false => dictionary! { "Subtype" => "Type1", "BaseFont" => "Helvetica" },
        };
        let resources = dictionary! { "Font" => dictionary! { "F1" => font } };
        let page = document.page_iter().next().unwrap();
        document.get_dictionary_mut(page).unwrap().set("Resources", resources);
        assert_eq!(words(&saved(document)), "a b", "{string}");
    }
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
    let form = form(dictionary! { "V" => text_string("Müller") }, dictionary! {});
    let files = [pdf(PAGE), winmail(&docx), docx, form, WORD.into()];
    for _ in 0..200 {
        // Compression and checksums hide most damage from the inner parsers, so their input is
        // damaged separately.
        let xml = String::from_utf8(damage(WORD.as_bytes())).unwrap();
        let mut damaged = vec![pdf(&damage(PAGE)), archive(&[("word/document.xml", xml.as_str())])];
        damaged.extend(files.iter().map(|file| damage(file)));
        assert!(damaged.iter().all(|file| extract(file).len() <= MAX_TEXT_BYTES));
    }
}
