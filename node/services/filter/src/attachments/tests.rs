use std::io::{Cursor, Write};

use ::zip::{ZipWriter, write::SimpleFileOptions};

use super::*;

fn zipped(files: &[(&str, &[u8])]) -> Vec<u8> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in files {
        writer.start_file(*name, SimpleFileOptions::default()).unwrap();
        writer.write_all(bytes).unwrap();
    }
    writer.finish().unwrap().into_inner()
}

fn encoded(bytes: &[u8]) -> String {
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

fn mail(name: &str, bytes: &[u8]) -> String {
    format!(
        "From: a@b.test\r\nMIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=x\r\n\r\n--x\r\n\r\nsee there\r\n--x\r\n\
         Content-Type: application/octet-stream\r\nContent-Disposition: attachment; filename=\"{name}\"\r\n\
         Content-Transfer-Encoding: base64\r\n\r\n{}\r\n--x--\r\n",
        encoded(bytes)
    )
}

fn found(name: &str, bytes: &[u8]) -> Vec<(String, Kind)> {
    look(mail(name, bytes).as_bytes()).into_iter().map(|file| (file.name, file.kind)).collect()
}

#[test]
fn files_are_known_by_their_content_at_any_depth() {
    let program = b"MZ\x90\0 a program";
    let inner = zipped(&[("letter.pdf", program)]);
    let deep = (0..8).fold(program.to_vec(), |bytes, _| zipped(&[("x", &bytes)]));
    let macros = zipped(&[("[Content_Types].xml", b""), ("word/vbaProject.bin", b"x")]);
    let plain = zipped(&[("[Content_Types].xml", b""), ("word/document.xml", b"x")]);
    for (name, bytes, want) in [
        ("text.txt", b"hello".to_vec(), vec![]),
        ("letter.pdf", program.to_vec(), vec![("letter.pdf", Kind::Program)]),
        ("setup.exe", b"text".to_vec(), vec![("setup.exe", Kind::Program)]),
        ("a.zip", inner.clone(), vec![("a.zip: letter.pdf", Kind::Program)]),
        ("b.zip", zipped(&[("a.zip", &inner)]), vec![("b.zip: a.zip: letter.pdf", Kind::Program)]),
        ("letter.docx", macros, vec![("letter.docx", Kind::Macros)]),
        ("letter.docx", plain, vec![]),
        (
            "letter.zip",
            zipped(&[("[Content_Types].xml", b""), ("letter.pdf", program), ("word/a.exe", b"x")]),
            vec![
                ("letter.zip: letter.pdf", Kind::Program),
                ("letter.zip: word/a.exe", Kind::Program),
            ],
        ),
        (
            "form.bin",
            b"\xef\xbb\xbf <!DOCTYPE html><form>".to_vec(),
            vec![("form.bin", Kind::Page)],
        ),
        ("a.rar", b"Rar!\x1a\x07\x01\0".to_vec(), vec![("a.rar", Kind::Unchecked)]),
        ("cut.zip", inner[..30].to_vec(), vec![("cut.zip", Kind::Unchecked)]),
    ] {
        let got = found(name, &bytes);
        let got: Vec<_> = got.iter().map(|(name, kind)| (name.as_str(), *kind)).collect();
        assert_eq!(got, want, "{name}");
    }
    let deep = found("deep.zip", &deep);
    assert_eq!(deep.last().map(|(_, kind)| *kind), Some(Kind::Unchecked), "{deep:?}");
}

#[test]
fn what_unpacks_to_too_much_is_not_unpacked() {
    let began = Instant::now();
    let zeros = vec![0; 70 << 20];
    let bomb = zipped(&[("zeros", &zeros)]);
    assert!(bomb.len() < 100_000);
    assert_eq!(found("bomb.zip", &bomb), [("bomb.zip".to_owned(), Kind::Unchecked)]);
    let many: Vec<_> = (0..3_000).map(|number| format!("{number}.txt")).collect();
    let many: Vec<(&str, &[u8])> = many.iter().map(|name| (name.as_str(), &b"x"[..])).collect();
    assert!(found("many.zip", &zipped(&many)).iter().any(|(_, kind)| *kind == Kind::Unchecked));
    assert!(began.elapsed() < MAX_TIME * 4);
}

#[test]
fn winmail_dat_is_looked_into() {
    let attribute = |id: u32, value: &[u8]| {
        let length = (value.len() as u32).to_le_bytes();
        [&[2][..], &id.to_le_bytes(), &length, value, &[0, 0]].concat()
    };
    let parts = [
        b"\x78\x9f\x3e\x22\x01\0".to_vec(),
        attribute(0x0006_9002, b"x"),
        attribute(0x0001_8010, b"letter.pdf\0"),
        attribute(0x0006_800f, b"MZ program"),
        attribute(0x0006_9002, b"x"),
        attribute(0x0001_8010, b"notes.txt\0"),
        attribute(0x0006_800f, b"text"),
    ];
    let whole = parts.concat();
    let program = ("winmail.dat: letter.pdf".to_owned(), Kind::Program);
    assert_eq!(found("winmail.dat", &whole), [program]);
    for length in 0..whole.len() {
        found("winmail.dat", &whole[..length]);
    }
}

#[test]
fn base64_is_read_as_programs_read_it() {
    for (text, want) in
        [("aGk=", "hi"), ("a G\r\nk", "hi"), ("aGk=aGk=", "hihi"), ("!!", ""), ("aGkx", "hi1")]
    {
        assert_eq!(base64(text.as_bytes()), want.as_bytes(), "{text}");
    }
}

const PROGRAM: &str = "Content-Disposition: attachment; filename=\"setup.exe\"\r\n\r\nx";

fn multipart(boundary: usize, before: &str, last: &str) -> String {
    let before = before.replace("--\r\n", &format!("--b{boundary}\r\n"));
    format!(
        "Content-Type: multipart/mixed; boundary=b{boundary}\r\n\r\n\
         {before}--b{boundary}\r\n{last}\r\n--b{boundary}--\r\n"
    )
}

#[test]
fn a_part_that_the_parser_skips_counts_as_not_checked() {
    let behind = |parts: usize| multipart(0, &"--\r\n\r\n\r\n".repeat(parts), PROGRAM);
    let below =
        |levels| (0..levels).fold(PROGRAM.to_owned(), |inner, at| multipart(at, "", &inner));
    let forwarded = |levels| "Content-Type: message/rfc822\r\n\r\n".repeat(levels) + PROGRAM;
    let padded = |padding: String| PROGRAM.replace("attachment;", &format!("attachment;{padding}"));
    let described = format!("--\r\nContent-Description: {}\r\n\r\n\r\n", "x".repeat(60_000));
    let in_base64 = |fields: &str, content: &str| {
        let content = encoded(content.as_bytes());
        format!("Content-Type: {fields}\r\nContent-Transfer-Encoding: base64\r\n\r\n{content}")
    };
    let parts = format!("--b\r\n{PROGRAM}\r\n--b--\r\n");
    let two_boundaries = format!(
        "Content-Type: multipart/mixed; boundary=a\r\nContent-Type: multipart/mixed; boundary=b\r\n\
         \r\n{parts}--a\r\n\r\nx\r\n--a--\r\n"
    );
    let uuencoded =
        "Content-Type: application/zip\r\nContent-Transfer-Encoding: x-uuencode\r\n\r\nx";
    let second = "Content-Type: text/plain\r\nContent-Type: text/plain; name=setup.exe\r\n\r\nx";
    use Kind::{Program, Unchecked};
    for (case, message, want) in [
        ("500 parts", behind(500), Some(Program)),
        ("2,100 parts", behind(2_100), Some(Unchecked)),
        ("as many parts as fit", behind(1_998).replace(".exe", ".txt"), None),
        ("40 levels", below(40), Some(Program)),
        ("70 levels", below(70), Some(Unchecked)),
        ("40 messages", forwarded(40), Some(Program)),
        // The remainder is opened like an attached file, until the depth limit for those is reached.
        ("70 messages", forwarded(70), Some(Program)),
        ("500 messages", forwarded(500), Some(Unchecked)),
        ("many parameters", padded(" a=b;".repeat(70)), Some(Unchecked)),
        ("a long field", padded("\r\n ".repeat(30_000)), Some(Unchecked)),
        ("much header text", multipart(1, &described.repeat(18), &below(1)), Some(Unchecked)),
        ("an encoded message", in_base64("message/rfc822", &below(1)), Some(Program)),
        ("a large encoded message", in_base64("message/rfc822", &below(70)), Some(Unchecked)),
        ("an encoded multipart", in_base64("multipart/mixed; boundary=b", &parts), Some(Unchecked)),
        ("an .eml file", mail("a.zip", &zipped(&[("a.eml", PROGRAM.as_bytes())])), Some(Program)),
        ("a harmless .eml file", mail("a.eml", mail("a.txt", b"x").as_bytes()), None),
        ("two boundaries", two_boundaries, Some(Unchecked)),
        ("uuencode", uuencoded.to_owned(), Some(Unchecked)),
        ("a second field", second.to_owned(), Some(Program)),
        ("a second parameter", padded(" filename=a.txt;".to_owned()), Some(Program)),
    ] {
        let worst = look(message.as_bytes()).into_iter().map(|file| file.kind).max();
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
        let files = look(text(body.clone()).as_bytes());
        assert_eq!(files.iter().map(|file| &file.name).collect::<Vec<_>>(), want, "{body}");
        assert!(files.iter().all(|file| file.kind == Kind::Program), "{body}");
    }
    for data in crate::fuzz::mutated(file("a.txt", program).as_bytes(), 2_000) {
        let decoded: usize = uuencode::files(&data).map(|(_, content)| content.len()).sum();
        assert!(decoded <= data.len(), "{data:?}");
    }
}

#[test]
fn objects_that_are_embedded_in_office_files_are_checked() {
    let compound = |stream: &str, content: &[u8]| {
        let mut file = cfb::CompoundFile::create(Cursor::new(Vec::new())).unwrap();
        file.create_stream(stream).unwrap().write_all(content).unwrap();
        file.flush().unwrap();
        file.into_inner().into_inner()
    };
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
    use Kind::{Macros, Program};
    for (case, file, want) in [
        ("a script", document("oleObject1.bin", &object("run.bat", b"x")), Some(Program)),
        ("a renamed program", document("oleObject1.bin", &object("a.pdf", b"MZ")), Some(Program)),
        ("a text file", document("oleObject1.bin", &object("a.txt", b"x")), None),
        ("a script in Word 97", object("run.bat", b"x"), Some(Program)),
        ("a bitmap", compound("/\u{1}Ole10Native", b"\x06\0\0\0BM\0\0\0\0"), None),
        ("the data of a chart", document("Sheet1.xlsx", &workbook("xl/workbook.xml")), None),
        ("binary chart data", document("Sheet1.xlsb", &workbook("xl/workbook.bin")), None),
        ("macros", document("Sheet1.xlsx", &workbook("xl/vbaProject.bin")), Some(Macros)),
        ("macros in Word 97", compound("/Package", &workbook("xl/vbaProject.bin")), Some(Macros)),
    ] {
        let worst = found("letter.docx", &file).into_iter().map(|(_, kind)| kind).max();
        assert_eq!(worst, want, "{case}");
    }
    for data in crate::fuzz::mutated(&packaged("a.txt", b"x"), 300) {
        let files = found("letter.doc", &compound("/\u{1}Ole10Native", &data));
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
    assert_eq!(found("a.msg", &message), [("a.msg: run.bat".to_owned(), Kind::Program)]);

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
        assert_eq!(found("a.tar", &archive), [("a.tar: run.bat".to_owned(), Kind::Program)]);
    }
}
