//! Harmless files that resemble dangerous ones, each beside the dangerous file that it resembles.

use super::{
    AttachmentKind::{self, Encrypted, Executable, Html, Other},
    inspect,
    tests::{classify_attachment, zipped},
};

const PDF: &[u8] = b"%PDF-1.7\n1 0 obj\n<< /Type /Catalog >>\nendobj\n%%EOF\n";
const PROGRAM: &[u8] = b"MZ\x90\0\x03\0\0\0";
const LINKED_SVG: &[u8] = b"<svg><a href=\"https://x.test/\"><text>x</text></a></svg>";

fn assert_kinds(cases: &[(&str, &[u8], AttachmentKind)]) {
    let wrong = cases.iter().filter_map(|(name, content, want)| {
        let kinds = classify_attachment(name, content).into_iter().map(|(_, kind)| kind);
        let got = kinds.max().unwrap_or(Other);
        let start = content[..content.len().min(80)].escape_ascii();
        (got != *want).then(|| format!("{name} ({start}): {got:?}, not {want:?}"))
    });
    let wrong: Vec<_> = wrong.collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn sample_pdf(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/tests/pdf/{name}.pdf", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

#[test]
fn inner_extension_is_ignored_if_last_extension_and_content_agree() {
    let docx = zipped(&[("[Content_Types].xml", b""), ("word/document.xml", b"x")]);
    let from_mac = zipped(&[("Vue.js.pdf", PDF), ("__MACOSX/._Vue.js.pdf", b"\0\x05\x16\x07\0")]);
    assert_kinds(&[
        ("CV Dora Lind Node.js.pdf", PDF, Other),
        ("Minutes 12.03.JS.docx", &docx, Other),
        ("Logo Vue.js.PNG", b"\x89PNG\r\n\x1a\n", Other),
        ("setup.exe.log", b"Installation failed.\r\n", Other),
        ("Course Node.js.zip", &zipped(&[("data.bin", b"\0\x01")]), Other),
        ("offers.zip", &from_mac, Other),
        ("prices.htm_copy.zip", &zipped(&[("prices.2026.csv", b"a;b\r\n")]), Other),
        ("invoice.exe.pdf", PROGRAM, Executable),
        ("invoice.js.pdf", b"eval(x)", Executable),
        ("invoice.pdf.js", PDF, Executable),
        ("setup.exe.txt", PROGRAM, Executable),
        ("Course Node.js.zip", &zipped(&[("run.js", b"x")]), Executable),
    ]);
}

#[test]
fn text_and_audio_that_begin_like_an_executable_are_harmless() {
    assert_kinds(&[
        ("vehicles.csv", b"MZ-AB 123;Transporter;2021\r\n", Other),
        ("vehicles", b"MZ\tM\xfcller\r\n", Other),
        ("voicemail.amr", b"#!AMR\n\x3c\x91\x17", Other),
        ("notes.txt", b"#!!! Read this first\r\n", Other),
        ("funds.csv", b"MSCF;12.5\r\n", Other),
        ("vehicles.csv", PROGRAM, Executable),
        ("notes.txt", &[b"MZ", &[b'x'; 58][..], b"\x80\0\0\0"].concat(), Executable),
        ("notes.txt", b"#! /bin/sh\n", Executable),
    ]);
}

#[test]
fn pdf_is_encrypted_only_if_it_needs_a_password() {
    let variants = ["r2", "r3", "r4-rc4", "r4-aes", "r5", "r6", "linearized"];
    let files = variants.iter().flat_map(|variant| {
        [("restricted", Other), ("locked", Encrypted)].map(|(access, kind)| {
            let name = format!("{variant}-{access}");
            (sample_pdf(&name), name, kind)
        })
    });
    let files: Vec<_> = files.collect();
    let cases = files.iter().map(|(content, name, kind)| (name.as_str(), &content[..], *kind));
    assert_kinds(&cases.collect::<Vec<_>>());

    let manual = b"%PDF-1.4\n1 0 obj\n<< /Length 22 >>\nstream\n(/Encrypt 5 0 R) Tj\nendstream\n";
    let for_certificate = b"%PDF-1.7\ntrailer\n<< /Encrypt << /Filter /Adobe.PubSec >> >>";
    assert_kinds(&[
        ("manual.pdf", manual, Other),
        ("certificate.pdf", for_certificate, Encrypted),
        ("damaged.pdf", b"%PDF-1.7\ntrailer\n<< /Encrypt 5 0 R >>", Encrypted),
        ("cut.pdf", b"%PDF-1.7\ntrailer\n<< /Encrypt 5 0 R /ID [<00", Encrypted),
    ]);
}

#[test]
fn html_and_svg_count_only_with_a_script_form_or_link() {
    let exchange = "<html><head><meta http-equiv=\"Content-Type\" content=\"text/html; \
        charset=us-ascii\"></head><body dir=\"auto\"><div>Sent from my phone</div></body></html>";
    let logo = "<?xml version=\"1.0\"?>\n<!DOCTYPE svg PUBLIC \"-//W3C//DTD SVG 1.1//EN\" \
        \"http://www.w3.org/Graphics/SVG/1.1/DTD/svg11.dtd\"><!-- logo -->\
        <svg xmlns=\"http://www.w3.org/2000/svg\" version=\"1.1\"><path fill=\"url(#a)\"/>\
        <use xlink:href=\"#b\"/><image href=\"data:image/png;base64,AAAA\"/></svg>";
    assert_kinds(&[
        ("ATT00001.htm", b"<html><body><div><br></div></body></html>", Other),
        ("ATT00002.htm", exchange.as_bytes(), Other),
        ("ATT00003.htm", b"\r\n", Other),
        ("logo.svg", logo.as_bytes(), Other),
    ]);
    let active = [
        "<html><SCRIPT>x()</SCRIPT>",
        "<html><form><input name=password>",
        "<html><a href = 'https://x.test/'>Sign in</a>",
        "<html><a href=&#104;ttps://x.test/>Sign in</a>",
        "<html><a download=a.exe href=\"data:image/png;base64,TVo\">Open</a>",
        "<html><body/onload\n=x()>",
        "<html><img alt=\">\"onerror=x()>",
        "<html><meta http-equiv=\"&#114;efresh\" content=\"0;https://x.test/\">",
        "<html><iframe srcdoc=\"&lt;script>\">",
        "<html><p style=\"background:url( 'https://x.test/')\">",
        "<svg xmlns:s=\"http://www.w3.org/2000/svg\"><s:script>x()</s:script></svg>",
        "<svg><a><set attributeName=\"href\" to=\"javascript:x()\"/></a></svg>",
        "<svg><use href=\"data:image/svg+xml;base64,AAAA\"/></svg>",
        "<!DOCTYPE svg [<!ENTITY a \"&#60;script>x()&#60;/script>\">]><svg>&a;</svg>",
        "<?xml-stylesheet href=\"#a\"?><svg/>",
        "<\0s\0c\0r\0i\0p\0t\0>\0",
        "<html><scr\x1b(Bipt>x()",
        "<a>: b\r\nContent-Transfer-Encoding: base64\r\n\r\nPHNjcmlwdD4=",
    ];
    assert_kinds(&active.map(|page| ("page.html", page.as_bytes(), Html)));
}

#[test]
fn pictures_and_chapters_of_documents_are_not_html_attachments() {
    let package = |name, content| {
        zipped(&[("mimetype", b"application/vnd.oasis.opendocument.text"), (name, content)])
    };
    assert_kinds(&[
        ("letter.odt", &package("Pictures/10000001000000C8.svg", LINKED_SVG), Other),
        ("book.epub", &package("OEBPS/toc.xhtml", b"<html><a href=\"1.xhtml\">1</a>"), Other),
        ("letter.zip", &package("Pictures/1.svg", LINKED_SVG), Html),
        ("letter.odt", &package("Pictures/1.svg", PROGRAM), Executable),
    ]);
}

#[test]
fn returned_header_in_a_bounce_is_harmless() {
    let bounce = "Content-Type: multipart/report; boundary=r\r\n\r\n--r\r\n\r\nUser unknown\r\n\
        --r\r\nContent-Type: text/rfc822-headers\r\n\r\n\
        Subject: Offer\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--r--\r\n";
    assert_eq!(inspect(bounce.as_bytes()), []);
}
