use encoding_rs::{MACINTOSH, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252, WINDOWS_1254};

use super::{lines::LineDecoder, *};

const TABLE: &str = "Name;FullName\r\nj;Jürgen Müller\r\nk;Käthe Weiß\r\n";

/// Returns the text in UTF-8, and in UTF-8 and both forms of UTF-16 with a byte order mark.
fn unicode_forms(text: &str) -> [Vec<u8>; 4] {
    let marked = format!("\u{feff}{text}");
    [
        text.into(),
        marked.as_bytes().to_vec(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ]
}

#[test]
fn unicode_is_not_a_guess_and_its_mark_overrides_the_declaration() {
    for (form, bytes) in unicode_forms(TABLE).iter().enumerate() {
        let decoded = decode(bytes, None, "");
        assert_eq!((&*decoded.text, decoded.guess()), (TABLE, None));
        assert_eq!(decode_unicode(bytes).unwrap(), TABLE);
        assert_eq!(decode(bytes, Some(MACINTOSH), "").text == TABLE, form > 0);
    }
}

#[test]
fn code_pages_are_guessed() {
    for (text, charset, domain) in [
        (TABLE, WINDOWS_1252, ""),
        (TABLE, WINDOWS_1252, "Example.DE"),
        (TABLE, WINDOWS_1252, "anna@пример.рф"),
        ("d;Antonín Dvořák\nc;Božena Černá\np;Jiří Příhoda\n", WINDOWS_1250, "example.cz"),
        ("i;Иван Петров\na;Анна Смирнова\n", WINDOWS_1251, "example.test"),
        ("a;Ayşe Yılmaz\n", WINDOWS_1254, "example.com.tr"),
    ] {
        let bytes = charset.encode(text).0;
        let decoded = decode(&bytes, None, domain);
        assert_eq!((&*decoded.text, decoded.is_guessed), (text, true), "{domain}");
    }
}

#[test]
fn guess_is_named_with_the_values_that_depend_on_it() {
    let bytes = WINDOWS_1252.encode(&TABLE.repeat(2)).0.into_owned();
    assert_eq!(
        decode(&bytes, None, "").guess().unwrap().to_string(),
        "The character encoding of the file was guessed as windows-1252, which gives: \
         Jürgen Müller, Käthe Weiß"
    );
}

#[test]
fn declared_charset_replaces_the_guess() {
    let bytes = MACINTOSH.encode(TABLE).0;
    let decoded = decode(&bytes, charset("Macintosh").ok(), "");
    assert_eq!((&*decoded.text, decoded.is_guessed), (TABLE, false));
    for name in ["ibm850", "iso-2022-kr", ""] {
        assert_eq!(charset(name), Err(TextError::UnknownCharset(name.into())));
    }
}

#[test]
fn lost_characters_and_binary_data_are_refused() {
    let malformed = TextError::Malformed { charset: "UTF-8", line: 2 };
    assert_eq!(decode_unicode(&WINDOWS_1252.encode(TABLE).0), Err(malformed));
    assert_eq!(decode(b"a\0;\0b\0", None, "").into_text(), Err(TextError::Binary));
}

#[test]
fn lines_are_read_one_at_a_time() {
    // In UTF-16, one byte of Ċ is that of a line feed.
    for bytes in unicode_forms("Grüße Ċ\r\n\nlast") {
        let (mut decoder, mut input) = (LineDecoder::new(), bytes.as_slice());
        for expected in ["Grüße Ċ\r\n", "\n", "last", "", ""] {
            assert_eq!(*decoder.read(&mut input).unwrap(), expected);
        }
    }
}

#[test]
fn line_in_a_code_page_is_refused() {
    for bytes in [&b"Gr\xfc\xdfe\n"[..], b"pass\xe9"] {
        let error = LineDecoder::new().read(bytes).unwrap_err();
        assert_eq!(error.to_string(), "the text is not UTF-8 in line 1: save it as UTF-8");
    }
}
