use proptest::{collection::vec, prelude::*};

use super::{
    TnefBodyFormat::{Html, Plain, Rtf},
    TnefMailbox,
    compressed_rtf::decompress,
    reader::*,
    testing::*,
};

/// Returns an RTF body with the header of MS-OXRTFCP.
fn rtf(method: &[u8], size: u32, data: &[u8]) -> Vec<u8> {
    [&[0; 4][..], &size.to_le_bytes(), method, &[0; 4], data].concat()
}

#[test]
fn names_are_decoded_with_the_code_page_of_the_stream() {
    let bytes = stream(&[
        attribute(ATT_OEM_CODEPAGE, &1251_u64.to_le_bytes()),
        attribute(ATT_ATTACH_REND_DATA, &[0; 14]),
        attribute(ATT_ATTACH_TITLE, b"\xd1\xf7\xb8\xf2.pdf\0"),
        attribute(ATT_ATTACH_DATA, b"one"),
        file("C:\\Temp\\Über\r\nsicht 2026.xlsx", b"two", &[text(0x370e, "Text/CSV; a=b")]),
        file("x", b"", &[text(0x370e, "a/b\r\nBcc: c"), text(0x3712, "<a>\r\nBcc: c")]),
    ]);
    let tnef = Tnef::parse(&bytes).unwrap();
    let [one, two, three] = tnef.attachments.as_slice() else { panic!("{tnef:?}") };
    assert_eq!((one.name.as_str(), one.content), ("Счёт.pdf", Some(&b"one"[..])));
    assert_eq!((two.name.as_str(), two.short_name.as_str()), ("Übersicht 2026.xlsx", "FILE~1.DAT"));
    assert_eq!(two.media_type.as_deref(), Some("text/csv"));
    assert_eq!((&three.media_type, &three.content_id), (&None, &None));
    assert!(tnef.has_only_attachments_and_body());
}

#[test]
fn richest_body_is_returned() {
    let stored = |document: &[u8]| binary(0x1009, &rtf(b"MELA", 100, document));
    let utf8 = [&[3, 0, 0xde, 0x3f][..], &65001_u32.to_le_bytes()].concat();
    for (properties, expected, format) in [
        (vec![text(0x1000, "Grüße")], "Grüße", Plain),
        (vec![text(0x1000, "x"), binary(0x1013, "<p>ü".as_bytes()), utf8], "<p>ü", Html),
        (vec![stored(br"{\rtf1\fromhtml1{\*\htmltag64 <p>}a}")], "<p>a", Html),
        (vec![stored(br"{\rtf1\ansi\fromtext a}")], "a", Plain),
        (vec![stored(br"{\rtf1 {\b a}}")], "a", Rtf),
        (vec![binary(0x1009, b"damaged")], "", Rtf),
    ] {
        let body = Tnef::parse(&stream(&[message(&properties)])).unwrap().body();
        assert_eq!(body, Some(TnefBody { text: expected.into(), format }));
    }
}

#[test]
fn compressed_rtf_is_expanded_within_its_declared_size() {
    // The tokens copy 6 bytes of the preset, add "ab", repeat it twice and mark the end.
    let data = [0b1_1001, 0x00, 0x04, b'a', b'b', 0x0d, 0x52, 0x0d, 0xb0];
    assert_eq!(decompress(&rtf(b"LZFu", 12, &data)).unwrap(), br"{\rtf1ababab");
    assert_eq!(decompress(&rtf(b"LZFu", 12, &data[..7])), None);
    assert_eq!(decompress(&rtf(b"LZFu", u32::MAX, &data)), None);
    let long = [&[0; 9].repeat(2)[..], &[1, 0x0d, 0xf0]].concat();
    assert_eq!(decompress(&rtf(b"LZFu", 16, &long)), Some(vec![0; 16]));
    assert_eq!(decompress(&rtf(b"LZFu", 4, &long)), None);
}

#[test]
fn content_other_than_files_and_a_body_is_reported() {
    let mut wrong_checksum = attribute(ATT_BODY, b"text");
    wrong_checksum[9] ^= 1;
    let voting = [&[2, 1, 0, 0x80][..], &[0; 20], &[0x20, 0x85, 0, 0], &[0; 4]].concat();
    for other in [
        attribute(ATT_MESSAGE_CLASS, b"IPM.Microsoft Schedule.MtgReq\0"),
        file("item", b"placeholder", &[property(0x000d, 0x3701, &[0; 16])]),
        attribute(ATT_ATTACH_REND_DATA, &[0; 14]),
        attribute(ATT_MSG_PROPS, &[0xff; 12]),
        message(&[voting]),
        wrong_checksum,
        vec![2],
    ] {
        let bytes = stream(&[file("a.txt", b"a", &[]), other]);
        let tnef = Tnef::parse(&bytes).unwrap();
        assert!(!tnef.has_only_attachments_and_body(), "{tnef:?}");
        assert_eq!(tnef.attachments[0].name, "a.txt");
    }
}

#[test]
fn line_break_after_the_last_attribute_is_not_damage() {
    for (end, is_truncated) in [("\r\n", false), ("\n", false), ("\r\nmore", true)] {
        let bytes = stream(&[file("a.txt", b"a", &[]), end.into()]);
        assert_eq!(Tnef::parse(&bytes).unwrap().is_truncated, is_truncated, "{end:?}");
    }
}

#[test]
fn attachments_that_are_not_files_are_distinguished() {
    let inner = stream(&[]);
    let method = |value| integer(0x3705, value);
    for (properties, expected) in [
        (vec![method(1)], None),
        (vec![method(5), object_data(&inner)], Some(TnefObject::Item(&inner))),
        (vec![object_data(&inner), object_data(&inner)], Some(TnefObject::Item(&inner))),
        (vec![object_data(b"data"), method(6)], Some(TnefObject::Ole(b"data"))),
        (vec![method(7)], Some(TnefObject::WebLink)),
        (vec![method(2)], Some(TnefObject::Unreadable)),
        (vec![method(5)], Some(TnefObject::Unreadable)),
        (vec![object_data(&inner), object_data(b"other")], Some(TnefObject::Unreadable)),
    ] {
        let bytes = stream(&[object("title", &properties)]);
        assert_eq!(Tnef::parse(&bytes).unwrap().attachments[0].object, expected);
    }
}

#[test]
fn envelope_has_only_safe_smtp_addresses_and_no_blind_copies() {
    let sent = [&[0x40, 0, 0x39, 0][..], &116_444_736_600_000_000_u64.to_le_bytes()].concat();
    let author = [text(0x0042, "Anna"), text(0x0065, "/O=X/CN=ANNA"), text(0x5d02, "anna@x.test")];
    let bytes = stream(&[
        attribute(ATT_SUBJECT, b"Gr\xfc\xdfe\0"),
        message(&[&author[..], &[sent]].concat()),
        recipients(&[
            (1, "Ben", "ben@x.test"),
            (0x1000_0002, "Carla", "/O=X/CN=CARLA"),
            (2, "Dan", "dan@x.test>\r\nBcc: <y"),
            (3, "Eve", "eve@x.test"),
        ]),
    ]);
    let envelope = Tnef::parse(&bytes).unwrap().envelope();
    let mailbox = |name: &str, address: Option<&str>| TnefMailbox {
        name: name.into(),
        address: address.map(Into::into),
    };
    assert_eq!((envelope.subject.as_str(), envelope.date), ("Grüße", Some(60)));
    assert_eq!(envelope.from, Some(mailbox("Anna", Some("anna@x.test"))));
    assert_eq!(envelope.to, [mailbox("Ben", Some("ben@x.test"))]);
    assert_eq!(envelope.cc, [mailbox("Carla", None), mailbox("Dan", None)]);
}

#[test]
fn number_of_attachments_is_limited() {
    let bytes = stream(&vec![file("a", b"a", &[]); MAX_ATTACHMENTS + 1]);
    let tnef = Tnef::parse(&bytes).unwrap();
    assert!(tnef.is_truncated && tnef.attachments.len() == MAX_ATTACHMENTS);
}

proptest! {
    #[test]
    fn files_survive_encoding(files in vec(("[a-zäж日]{1,40}", vec(any::<u8>(), 0..50)), 0..5)) {
        let encoded: Vec<_> = files.iter().map(|(name, data)| file(name, data, &[])).collect();
        let bytes = stream(&encoded);
        let tnef = Tnef::parse(&bytes).unwrap();
        prop_assert!(tnef.has_only_attachments_and_body());
        let read = tnef.attachments.into_iter().map(|one| (one.name, one.content.unwrap().to_vec()));
        prop_assert_eq!(read.collect::<Vec<_>>(), files);
    }

    #[test]
    fn arbitrary_recipient_table_yields_no_more_than_it_holds(table in vec(0..4_u8, 0..200)) {
        let bytes = stream(&[attribute(ATT_RECIP_TABLE, &table)]);
        let envelope = Tnef::parse(&bytes).unwrap().envelope();
        prop_assert!(envelope.to.len() + envelope.cc.len() <= table.len() / 12);
    }

    #[test]
    fn arbitrary_compressed_rtf_stays_bounded(data in vec(any::<u8>(), 0..200), size in 0..300_u32) {
        // One more run of eight references may be expanded before the size is checked.
        let limit = size as usize + 8 * 17;
        prop_assert!(decompress(&rtf(b"LZFu", size, &data)).is_none_or(|out| out.len() <= limit));
    }
}
