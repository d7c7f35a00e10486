//! Tests that commands read files and standard input as Windows programs save them.

use std::{fs::File, process::Command};

use anyhow::{Result, ensure};
use posthouse_tests::node::{TestNode, server_binary};

const NAME: &str = "Jürgen Müller";
const GUESSED: &str = "guessed as windows-1252, which gives: Jürgen Müller";
const REFUSED: &str = "save it as UTF-8";

/// What a command does with a file in Windows-1252.
#[derive(Clone, Copy, PartialEq)]
enum CodePage {
    Read,
    Guessed,
    Refused,
}

/// A command in which `FILE` is the file, and another whose output then contains the name. The file
/// is also the standard input. `#` in any text is replaced with the number of the encoding.
struct Case {
    command: &'static str,
    content: String,
    check: Option<&'static str>,
    code_page: CodePage,
}

fn cases(pem: &str) -> Vec<Case> {
    use CodePage::{Guessed, Read, Refused};
    let script = format!("if header :is \"x-#\" \"{NAME}\" {{ keep; }}\r\n");
    let card = format!("BEGIN:VCARD\r\nVERSION:3.0\r\nUID:#\r\nFN:{NAME}\r\nEND:VCARD\r\n");
    let event = format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VEVENT\r\nUID:#\r\nDTSTART:20300101T100000Z\r\n\
         SUMMARY:{NAME}\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
    );
    let answers = format!(
        "host = 'mail.example.test'\r\ndomain = 'example.test'\r\n[administrator]\r\n\
         name = 'admin'\r\ndisplay_name = '{NAME}'\r\n"
    );
    let users = format!("Name;FullName\r\nj#;{NAME}\r\n");
    let template = format!(r##"{{"name": "t#", "description": "{NAME}"}}"##);
    let secret = "Grüße aus Köln 26\r\n";
    [
        ("setup --dry-run --answers FILE", answers, None, Guessed),
        ("user import FILE", users.clone(), Some("user show j#"), Guessed),
        ("user import - --dry-run", users, None, Guessed),
        ("script set FILE", script.clone(), Some("script show"), Guessed),
        ("script set -", script, Some("script show"), Guessed),
        (
            "calendar import anna Contacts FILE",
            card,
            Some("calendar export anna Contacts"),
            Guessed,
        ),
        (
            "calendar import anna Calendar FILE",
            event,
            Some("calendar export anna Calendar"),
            Guessed,
        ),
        ("tls-policy set b#.example --verify --ca FILE", format!("{NAME}\r\n{pem}"), None, Read),
        ("template put FILE", template, Some("template list --json"), Refused),
        ("disclaimer set example.test --text-file FILE", NAME.to_owned(), None, Refused),
        ("user add p# --password-stdin", secret.to_owned(), None, Refused),
    ]
    .map(|(command, content, check, code_page)| Case { command, content, check, code_page })
    .into()
}

/// Returns the text in UTF-8 and in UTF-16, each with a byte order mark, and in Windows-1252.
fn encodings(text: &str) -> [Vec<u8>; 3] {
    let marked = format!("\u{feff}{text}");
    [
        marked.as_bytes().to_vec(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        text.chars().map(|letter| u8::try_from(letter).unwrap()).collect(),
    ]
}

/// Returns whether a command succeeded, and all that it printed.
fn run(node: &TestNode, command: &str, content: &[u8]) -> Result<(bool, String)> {
    let file = node.scratch().join("input");
    std::fs::write(&file, content)?;
    let output = Command::new(server_binary())
        .args(command.replace("FILE", &file.to_string_lossy()).split(' '))
        .arg("--data")
        .arg(node.data())
        .stdin(File::open(&file)?)
        .output()?;
    Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

#[test]
fn every_kind_of_file_is_read_or_refused_with_the_remedy() -> Result<()> {
    let node = TestNode::start()?;
    for case in cases(&std::fs::read_to_string(node.ca())?) {
        for number in 0..3 {
            let numbered = |text: &str| text.replace('#', &number.to_string());
            let content = &encodings(&numbered(&case.content))[number];
            let (succeeded, output) = run(&node, &numbered(case.command), content)?;
            let expected = if number == 2 { case.code_page } else { CodePage::Read };
            let context = format!("{} in encoding {number}: {output}", case.command);
            ensure!(succeeded == (expected != CodePage::Refused), "{context}");
            ensure!(succeeded || output.contains(REFUSED), "{context}");
            ensure!(output.contains(GUESSED) == (expected == CodePage::Guessed), "{context}");
            if let Some(check) = case.check.filter(|_| succeeded) {
                let (_, stored) = run(&node, &numbered(check), b"")?;
                ensure!(stored.contains(NAME), "{context}{stored}");
                ensure!(!stored.contains(['\u{feff}', '\u{fffd}']), "{context}{stored}");
            }
        }
    }
    let mac = b"Name;FullName\rmac;J\x9frgen M\x9fller\r";
    let dos = b"Name;FullName\r\nmac;J\x81rgen M\x81ller\r\n";
    let card = b"BEGIN:VCARD\r\nVERSION:3.0\r\nUID:mac\r\nFN:Ren\x8ee\r\nEND:VCARD\r\n";
    let wrongly_guessed: [(_, &[u8]); 3] = [
        ("user import FILE", mac),
        ("user import FILE", dos),
        ("calendar import anna Contacts FILE", card),
    ];
    for (command, content) in wrongly_guessed {
        let (succeeded, output) = run(&node, command, content)?;
        ensure!(!succeeded && output.contains("nothing was changed: add --charset"), "{output}");
    }
    ensure!(!run(&node, "user show mac", b"")?.0, "the user was created");
    let (_, output) = run(&node, "user import FILE --charset macintosh", mac)?;
    ensure!(output.contains(NAME) && !output.contains("guessed"), "{output}");
    let (succeeded, output) = run(&node, "user import FILE --charset ibm850", mac)?;
    ensure!(!succeeded && output.contains("save the file as UTF-8"), "{output}");
    Ok(())
}

#[test]
fn backup_opens_with_its_passphrase_in_any_form_of_unicode() -> Result<()> {
    let node = TestNode::start()?;
    let backup = node.scratch().join("backup");
    let command = |verb: &str| format!("backup {verb} {} --passphrase-file FILE", backup.display());
    let passphrase = "Grüße aus Köln 26\r\n";
    let [marked, wide, code_page] = encodings(passphrase);
    let (succeeded, output) = run(&node, &command("create"), &code_page)?;
    ensure!(!succeeded && output.contains(REFUSED), "{output}");
    for (verb, content) in [("create", wide), ("check", passphrase.into()), ("check", marked)] {
        let (succeeded, output) = run(&node, &command(verb), &content)?;
        ensure!(succeeded, "{verb}: {output}");
    }
    Ok(())
}
