use std::io::{Cursor, Write};

use ::zip::{ZipWriter, write::SimpleFileOptions};

use super::*;

pub(super) fn zipped(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in files {
        writer.start_file(*name, SimpleFileOptions::default()).unwrap();
        writer.write_all(bytes).unwrap();
    }
    writer.finish().unwrap().into_inner()
}

/// Returns a compound file with one stream.
pub(super) fn compound(stream: &str, content: &[u8]) -> Vec<u8> {
    let mut file = cfb::CompoundFile::create(Cursor::new(Vec::new())).unwrap();
    file.create_stream(stream).unwrap().write_all(content).unwrap();
    file.flush().unwrap();
    file.into_inner().into_inner()
}

fn encode_base64(bytes: &[u8]) -> String {
    const LETTERS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut out = String::new();
    for three in bytes.chunks(3) {
        let value = three.iter().fold(0_u32, |value, byte| value << 8 | u32::from(*byte))
            << (8 * (3 - three.len()));
        for at in 0..=three.len() {
            out.push(LETTERS[(value >> (18 - 6 * at) & 63) as usize] as char);
        }
        (three.len()..3).for_each(|_| out.push('='));
    }
    out
}

fn message_with_attachment(name: &str, bytes: &[u8]) -> String {
    format!(
        "From: a@b.test\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=x\r\n\r\n--x\r\n\r\nsee there\r\n--x\r\n\
         Content-Type: application/octet-stream\r\nContent-Disposition: attachment; filename=\"{name}\"\r\n\
         Content-Transfer-Encoding: base64\r\n\r\n{}\r\n--x--\r\n",
        encode_base64(bytes)
    )
}

pub(super) fn classify_attachment(name: &str, bytes: &[u8]) -> Vec<(String, AttachmentKind)> {
    inspect(message_with_attachment(name, bytes).as_bytes())
        .into_iter()
        .map(|file| (file.name, file.kind))
        .collect()
}

#[test]
fn files_are_classified_by_content_in_nested_archives() {
    let program = b"MZ\x90\0 a program";
    let inner = zipped(&[("letter.pdf", program)]);
    let deep = (0..8).fold(program.to_vec(), |bytes, _| zipped(&[("x", &bytes)]));
    let macros = zipped(&[("[Content_Types].xml", b""), ("word/vbaProject.bin", b"x")]);
    let plain = zipped(&[("[Content_Types].xml", b""), ("word/document.xml", b"x")]);
    for (name, bytes, want) in [
        ("text.txt", b"hello".to_vec(), vec![]),
        ("letter.pdf", program.to_vec(), vec![("letter.pdf", AttachmentKind::Executable)]),
        ("setup.exe", b"text".to_vec(), vec![("setup.exe", AttachmentKind::Executable)]),
        ("a.zip", inner.clone(), vec![("a.zip: letter.pdf", AttachmentKind::Executable)]),
        (
            "b.zip",
            zipped(&[("a.zip", &inner)]),
            vec![("b.zip: a.zip: letter.pdf", AttachmentKind::Executable)],
        ),
        ("letter.docx", macros, vec![("letter.docx", AttachmentKind::Macros)]),
        ("letter.docx", plain, vec![]),
        (
            "letter.zip",
            zipped(&[("[Content_Types].xml", b""), ("letter.pdf", program), ("word/a.exe", b"x")]),
            vec![
                ("letter.zip: letter.pdf", AttachmentKind::Executable),
                ("letter.zip: word/a.exe", AttachmentKind::Executable),
            ],
        ),
        (
            "form.bin",
            b"\xef\xbb\xbf <!DOCTYPE html><form>".to_vec(),
            vec![("form.bin", AttachmentKind::Html)],
        ),
        ("a.rar", b"Rar!\x1a\x07\x01\0".to_vec(), vec![("a.rar", AttachmentKind::Unchecked)]),
        ("cut.zip", inner[..30].to_vec(), vec![("cut.zip", AttachmentKind::Unchecked)]),
    ] {
        let got = classify_attachment(name, &bytes);
        let got: Vec<_> = got.iter().map(|(name, kind)| (name.as_str(), *kind)).collect();
        assert_eq!(got, want, "{name}");
    }
    let deep = classify_attachment("deep.zip", &deep);
    assert_eq!(deep.last().map(|(_, kind)| *kind), Some(AttachmentKind::Unchecked), "{deep:?}");
}

#[test]
fn archive_bombs_are_reported_as_unchecked() {
    let began = cpu_time::ThreadTime::now();
    let zeros = vec![0; 70 << 20];
    let bomb = zipped(&[("zeros", &zeros)]);
    assert!(bomb.len() < 100_000);
    assert_eq!(
        classify_attachment("bomb.zip", &bomb),
        [("bomb.zip".to_owned(), AttachmentKind::Unchecked)]
    );
    let many: Vec<_> = (0..3_000).map(|number| format!("{number}.txt")).collect();
    let many: Vec<(&str, &[u8])> = many.iter().map(|name| (name.as_str(), &b"x"[..])).collect();
    assert!(
        classify_attachment("many.zip", &zipped(&many))
            .iter()
            .any(|(_, kind)| *kind == AttachmentKind::Unchecked)
    );
    assert!(began.elapsed() < MAX_TIME * 4);
}

#[test]
fn items_and_objects_in_winmail_dat_are_checked() {
    use AttachmentKind::{Executable, Macros, Unchecked};
    use posthouse_mime::tnef::testing::{
        file, integer, item, message, object, object_data, stream, text,
    };

    let ole = |storage: &str| {
        let mut compound = cfb::CompoundFile::create(Cursor::new(Vec::new())).unwrap();
        compound.create_storage_all(storage).unwrap();
        object("Sheet", &[object_data(compound.into_inner().get_ref())])
    };
    let program = || file("a.pdf", b"MZ\x90\0", &[]);
    let behind_placeholder = file("x", b"placeholder", &[object_data(&stream(&[program()]))]);
    let uuencoded = message(&[text(0x1000, "begin 644 a.exe\r\n#86)C\r\n`\r\nend\r\n")]);
    let deep = (0..MAX_DEPTH).fold(program(), |inner, _| item("x", &[inner]));
    for (attributes, expected) in [
        (item("Offer", &[file("a.txt", b"a", &[])]), None),
        (item("Your order at example.com", &[]), None),
        (ole("/Pictures"), None),
        (object("Plan.docx", &[integer(0x3705, 7)]), None),
        (item("Offer", &[program()]), Some(("Offer: a.pdf", Executable))),
        (item("Offer", &[uuencoded]), Some(("Offer: a.exe", Executable))),
        (behind_placeholder, Some(("x: a.pdf", Executable))),
        (ole("/Macros/VBA"), Some(("Sheet", Macros))),
        (item("Offer", &[b"truncated".to_vec()]), Some(("Offer.eml", Unchecked))),
        (object("Sheet", &[object_data(b"unknown")]), Some(("Sheet", Unchecked))),
        (object("Plan.docx", &[integer(0x3705, 2)]), Some(("Plan.docx", Unchecked))),
        (deep, Some(("x: x: x: x: x.eml", Unchecked))),
    ] {
        let expected = expected.map(|(name, kind)| (format!("winmail.dat: {name}"), kind));
        assert_eq!(classify_attachment("winmail.dat", &stream(&[attributes])), expected.as_slice());
    }
}

#[test]
fn files_in_winmail_dat_are_checked() {
    let attribute = |id: u32, value: &[u8]| {
        let length = (value.len() as u32).to_le_bytes();
        [&[2][..], &id.to_le_bytes(), &length, value, &[0, 0]].concat()
    };
    let parts = [
        b"\x78\x9f\x3e\x22\x01\0".to_vec(),
        attribute(0x0006_9002, b"x"),
        attribute(0x0001_8010, b"letter.pdf\0"),
        attribute(0x0006_800f, b"MZ\x90\0 program"),
        attribute(0x0006_9002, b"x"),
        attribute(0x0001_8010, b"notes.txt\0"),
        attribute(0x0006_800f, b"text"),
    ];
    let whole = parts.concat();
    let program = ("winmail.dat: letter.pdf".to_owned(), AttachmentKind::Executable);
    assert_eq!(classify_attachment("winmail.dat", &whole), [program]);
    for length in 0..whole.len() {
        classify_attachment("winmail.dat", &whole[..length]);
    }
}

#[test]
fn base64_is_decoded_leniently() {
    for (text, want) in
        [("aGk=", "hi"), ("a G\r\nk", "hi"), ("aGk=aGk=", "hihi"), ("!!", ""), ("aGkx", "hi1")]
    {
        assert_eq!(base64(text.as_bytes()), want.as_bytes(), "{text}");
    }
}

const EXECUTABLE_PART: &str = "Content-Disposition: attachment; filename=\"setup.exe\"\r\n\r\nx";

fn multipart(boundary: usize, before: &str, last: &str) -> String {
    let before = before.replace("--\r\n", &format!("--b{boundary}\r\n"));
    format!(
        "Content-Type: multipart/mixed; boundary=b{boundary}\r\n\r\n\
         {before}--b{boundary}\r\n{last}\r\n--b{boundary}--\r\n"
    )
}

#[test]
fn parts_that_the_parser_skips_are_reported_as_unchecked() {
    let behind = |parts: usize| multipart(0, &"--\r\n\r\n\r\n".repeat(parts), EXECUTABLE_PART);
    let below = |levels| {
        (0..levels).fold(EXECUTABLE_PART.to_owned(), |inner, at| multipart(at, "", &inner))
    };
    let forwarded =
        |levels| "Content-Type: message/rfc822\r\n\r\n".repeat(levels) + EXECUTABLE_PART;
    let padded =
        |padding: String| EXECUTABLE_PART.replace("attachment;", &format!("attachment;{padding}"));
    let described = format!("--\r\nContent-Description: {}\r\n\r\n\r\n", "x".repeat(60_000));
    let in_base64 = |fields: &str, content: &str| {
        let content = encode_base64(content.as_bytes());
        format!("Content-Type: {fields}\r\nContent-Transfer-Encoding: base64\r\n\r\n{content}")
    };
    let parts = format!("--b\r\n{EXECUTABLE_PART}\r\n--b--\r\n");
    let two_boundaries = format!(
        "Content-Type: multipart/mixed; boundary=a\r\nContent-Type: multipart/mixed; boundary=b\r\n\
         \r\n{parts}--a\r\n\r\nx\r\n--a--\r\n"
    );
    let uuencoded =
        "Content-Type: application/zip\r\nContent-Transfer-Encoding: x-uuencode\r\n\r\nx";
    let second = "Content-Type: text/plain\r\nContent-Type: text/plain; name=setup.exe\r\n\r\nx";
    let much_header_text = multipart(1, &described.repeat(18), &below(1));
    let harmless = |message: String| message.replace(".exe", ".txt");
    let encoded = |message: String| in_base64("message/rfc822", &message);
    use AttachmentKind::{Executable, Unchecked};
    for (case, message, want) in [
        ("500 parts", behind(500), Some(Executable)),
        ("2,100 parts", behind(2_100), Some(Executable)),
        ("2,100 harmless parts", harmless(behind(2_100)), Some(Unchecked)),
        ("as many parts as fit", harmless(behind(1_998)), None),
        ("40 levels", below(40), Some(Executable)),
        ("70 levels", below(70), Some(Executable)),
        ("70 harmless levels", harmless(below(70)), Some(Unchecked)),
        ("40 messages", forwarded(40), Some(Executable)),
        // The remainder is opened like an attached file, until the depth limit for those is reached.
        ("70 messages", forwarded(70), Some(Executable)),
        ("500 messages", forwarded(500), Some(Unchecked)),
        ("many parameters", padded(" a=b;".repeat(70)), Some(Unchecked)),
        ("a long field", padded("\r\n ".repeat(30_000)), Some(Unchecked)),
        ("much header text", much_header_text.clone(), Some(Executable)),
        ("much harmless header text", harmless(much_header_text), Some(Unchecked)),
        ("an encoded message", encoded(below(1)), Some(Executable)),
        ("a large encoded message", encoded(below(70)), Some(Executable)),
        ("a large harmless message", encoded(harmless(below(70))), Some(Unchecked)),
        ("an encoded multipart", in_base64("multipart/mixed; boundary=b", &parts), Some(Unchecked)),
        (
            "an .eml file",
            message_with_attachment("a.zip", &zipped(&[("a.eml", EXECUTABLE_PART.as_bytes())])),
            Some(Executable),
        ),
        (
            "a harmless .eml file",
            message_with_attachment("a.eml", message_with_attachment("a.txt", b"x").as_bytes()),
            None,
        ),
        ("two boundaries", two_boundaries, Some(Unchecked)),
        ("uuencode", uuencoded.to_owned(), Some(Unchecked)),
        ("a second field", second.to_owned(), Some(Executable)),
        ("a second parameter", padded(" filename=a.txt;".to_owned()), Some(Executable)),
    ] {
        let worst = inspect(message.as_bytes()).into_iter().map(|file| file.kind).max();
        assert_eq!(worst, want, "{case}");
    }
}

#[test]
fn files_that_are_uuencoded_in_plain_text_are_checked() {
    // Python's `binascii.b2a_uu` of "MZ\x90\0 a program" and of "hello".
    let (program, hello) = (".35J0`\"!A('!R;V=R86T`", "%:&5L;&\\ ");
    let file = |name: &str, data: &str| format!("begin 644 {name}\r\n{data}\r\n`\r\nend\r\n");
    let text = |body: String| format!("From: a@b.test\r\n\r\nHere it is.\r\n\r\n{body}");
    for (body, want) in [
        (file("letter.pdf", program), vec!["letter.pdf"]),
        (file("letter.pdf", program.replace('`', " ").trim_end()), vec!["letter.pdf"]),
        (file("a.txt", hello) + &file("my setup.exe", hello), vec!["my setup.exe"]),
        (file("a.txt", hello), vec![]),
        (format!("begin 644 truncated.pdf\r\n{program}\r\n"), vec!["truncated.pdf"]),
        ("begin 100 days at example.com\r\nBEST REGARDS\r\nBob\r\n".to_owned(), vec![]),
        ("begin 100 days at example.com\r\nand tell us about them.\r\n".to_owned(), vec![]),
    ] {
        let files = inspect(text(body.clone()).as_bytes());
        assert_eq!(files.iter().map(|file| &file.name).collect::<Vec<_>>(), want, "{body}");
        assert!(files.iter().all(|file| file.kind == AttachmentKind::Executable), "{body}");
    }
    for data in crate::fuzz::mutated(file("a.txt", program).as_bytes(), 2_000) {
        let decoded: usize = uuencode::files(&data).map(|file| file.content.len()).sum();
        assert!(decoded <= data.len(), "{data:?}");
    }
}

#[test]
fn objects_that_are_embedded_in_office_files_are_checked() {
    let packaged = |name: &str, content: &[u8]| {
        let path = format!("C:\\Temp\\{name}\0");
        let length = |bytes: &[u8]| (bytes.len() as u32).to_le_bytes();
        let head = b"\0\0\0\0\x02\0Invoice\0C:\\Invoice\0\0\0\x03\0";
        let path = path.as_bytes();
        [head, &length(path)[..], path, &length(content), content].concat()
    };
    let object = |name, content| compound("/\u{1}Ole10Native", &packaged(name, content));
    let document = |name: &str, content: &[u8]| {
        zipped(&[("[Content_Types].xml", b""), (&format!("word/embeddings/{name}"), content)])
    };
    let workbook = |part| zipped(&[("[Content_Types].xml", b""), (part, b"x")]);
    use AttachmentKind::{Executable, Macros};
    for (case, file, want) in [
        ("a script", document("oleObject1.bin", &object("run.bat", b"x")), Some(Executable)),
        (
            "a renamed program",
            document("oleObject1.bin", &object("a.pdf", b"MZ\x90\0")),
            Some(Executable),
        ),
        ("a text file", document("oleObject1.bin", &object("a.txt", b"x")), None),
        ("a script in Word 97", object("run.bat", b"x"), Some(Executable)),
        ("a bitmap", compound("/\u{1}Ole10Native", b"\x06\0\0\0BM\0\0\0\0"), None),
        ("the data of a chart", document("Sheet1.xlsx", &workbook("xl/workbook.xml")), None),
        ("binary chart data", document("Sheet1.xlsb", &workbook("xl/workbook.bin")), None),
        ("binary macros", document("Sheet1.xlsb", &workbook("xl/vbaProject.bin")), Some(Macros)),
        ("a program as chart data", document("Sheet1.xlsb", b"MZ\x90\0"), Some(Executable)),
        ("macros", document("Sheet1.xlsx", &workbook("xl/vbaProject.bin")), Some(Macros)),
        ("macros in Word 97", compound("/Package", &workbook("xl/vbaProject.bin")), Some(Macros)),
    ] {
        let worst =
            classify_attachment("letter.docx", &file).into_iter().map(|(_, kind)| kind).max();
        assert_eq!(worst, want, "{case}");
    }
    for data in crate::fuzz::mutated(&packaged("a.txt", b"x"), 300) {
        let files = classify_attachment("letter.doc", &compound("/\u{1}Ole10Native", &data));
        assert!(files.iter().all(|(name, _)| name.starts_with("letter.doc: ")), "{files:?}");
    }
}

#[test]
fn outlook_messages_and_long_names_in_tar_are_checked() {
    let mut message = cfb::CompoundFile::create(Cursor::new(Vec::new())).unwrap();
    let storage = "/__attach_version1.0_#00000000";
    message.create_storage(storage).unwrap();
    let name: Vec<u8> = "run.bat".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (property, content) in [("37010102", &b"x"[..]), ("3707001F", &name)] {
        let path = format!("{storage}/__substg1.0_{property}");
        message.create_stream(path).unwrap().write_all(content).unwrap();
    }
    let message = message.into_inner().into_inner();
    assert_eq!(
        classify_attachment("a.msg", &message),
        [("a.msg: run.bat".to_owned(), AttachmentKind::Executable)]
    );

    let entry = |kind: u8, content: &[u8]| {
        let mut blocks = vec![0; 1024];
        blocks[0] = b'a';
        blocks[124..135].copy_from_slice(format!("{:011o}", content.len()).as_bytes());
        blocks[156] = kind;
        blocks[257..262].copy_from_slice(b"ustar");
        blocks[512..512 + content.len()].copy_from_slice(content);
        blocks
    };
    for long_name in [entry(b'L', b"run.bat\0"), entry(b'x', b"16 path=run.bat\n")] {
        let archive = [long_name, entry(b'0', b"x")].concat();
        assert_eq!(
            classify_attachment("a.tar", &archive),
            [("a.tar: run.bat".to_owned(), AttachmentKind::Executable)]
        );
    }
}
