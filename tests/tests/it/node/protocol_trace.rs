//! Tests that a user's trace covers every protocol, but contains no credentials and no content.

use anyhow::Result;
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    activesync::{Connection, tags::folders, wbxml},
    dav::{DavClient, event},
    node::{PASSWORD, TestNode},
    wire::{Imap, LineStream, Smtp},
};

use super::diagnostics::unpack;

const USER: &str = "anna@example.test";
/// A secret that looks like a message number. All other secrets contain the word "canary".
const PIN: &str = "4070809011";
const MESSAGE: &str = "From: anna@example.test\r\nSubject: canary\r\n\r\ncanary\r\n";

#[derive(Clone, Copy, Debug)]
enum Via<'a> {
    Imap,
    ImapLogin,
    /// POP3, with the beginning of the last line of the response.
    Pop3(&'a str),
    Smtp,
    /// HTTP, with the method, the path and the media type.
    Http(&'a str, &'a str, &'a str),
    ActiveSync,
}

/// The clients of one user, which have all logged in.
struct Clients<'a> {
    node: &'a TestNode,
    imap: Imap,
    pop3: LineStream,
    smtp: Smtp,
    http: DavClient,
}

fn sasl_plain() -> String {
    STANDARD.encode(format!("\0{USER}\0{PASSWORD}"))
}

impl<'a> Clients<'a> {
    fn connect(node: &'a TestNode) -> Result<Self> {
        let mut imap = Imap::login(node.port("imaps"), &node.ca(), USER, PASSWORD)?;
        imap.ok(&format!("APPEND INBOX (canary) {{{}+}}\r\n{MESSAGE}", MESSAGE.len()))?;
        let mut pop3 = LineStream::tls(node.port("pop3s"), &node.ca())?;
        pop3.line()?;
        pop3.send(format!("AUTH PLAIN {}\r\n", sasl_plain()).as_bytes())?;
        assert!(pop3.line()?.starts_with("+OK"));
        let mut smtp = Smtp::greet(LineStream::tls(node.port("submissions"), &node.ca())?)?;
        assert!(smtp.command(&format!("AUTH PLAIN {}", sasl_plain()))?.starts_with("235"));
        Ok(Self { node, imap, pop3, smtp, http: DavClient::new(node, Vec::new(), "anna")? })
    }

    fn send(&mut self, via: Via<'_>, input: &str) -> Result<()> {
        match via {
            Via::Imap => self.imap.command(input).map(drop),
            Via::ImapLogin => {
                let login = Imap::login(self.node.port("imaps"), &self.node.ca(), USER, input);
                assert_eq!(login.is_ok(), input == PASSWORD);
                Ok(())
            }
            Via::Pop3(last) => {
                self.pop3.send(format!("{input}\r\n").as_bytes())?;
                while !self.pop3.line()?.starts_with(last) {}
                Ok(())
            }
            Via::Smtp => self.smtp.command(input).map(drop),
            Via::Http(method, path, kind) => {
                let kind = format!("Content-Type: {kind}");
                let headers = [kind.as_str(), "Cookie: canary=canary", "Prefer: canary"];
                self.http.send(method, path, &headers, input).map(drop)
            }
            Via::ActiveSync => {
                let request = folders::FolderCreate.of([folders::DisplayName.text(input)]);
                let phone = Connection::new(self.node, "anna", "Phone1")?;
                phone.post("FolderCreate", &wbxml::encode(&request)).map(drop)
            }
        }
    }
}

fn jmap_request(method: &str, arguments: &str) -> String {
    format!(
        r#"{{"using": ["urn:ietf:params:jmap:core", "urn:ietf:params:jmap:mail"],
            "methodCalls": [["{method}", {{"accountId": "me", {arguments}}}, "canary"]]}}"#
    )
}

#[test]
fn trace_covers_all_protocols_without_credentials_or_content() -> Result<()> {
    let node = TestNode::start()?;
    let mut clients = Clients::connect(&node)?;
    let mut other_user = Imap::login(node.port("imaps"), &node.ca(), "bob", PASSWORD)?;
    let object = clients.http.event_path("canary");
    let calendar = format!("/dav/cal/{}/calendar/", clients.http.id);
    let multiget = format!(
        "<calendar-multiget xmlns='urn:ietf:params:xml:ns:caldav' xmlns:d='DAV:'>\
         <d:prop><calendar-data/><canary xmlns='urn:canary'/></d:prop>\
         <d:href>{object}</d:href></calendar-multiget>"
    );
    let soap = "<Envelope xmlns='http://schemas.xmlsoap.org/soap/envelope/'><Body>\
        <ResolveNames><UnresolvedEntry>canary</UnresolvedEntry></ResolveNames></Body></Envelope>";
    let put = Via::Http("PUT", &object, "text/calendar");
    let report = Via::Http("REPORT", &calendar, "text/xml");
    let jmap = Via::Http("POST", "/jmap/api?canary", "application/json");
    let ews = Via::Http("POST", "/EWS/Exchange.asmx", "text/xml");
    let literal = format!("{{{}+}}\r\n{MESSAGE}", MESSAGE.len());
    // Each row has an input and the texts that it adds to the trace, in order.
    #[rustfmt::skip]
    let table: &[(Via<'_>, &str, &[&str])] = &[
        (Via::Imap, "CREATE canary", &["IMAP ", "> CREATE #", "< OK"]),
        (Via::Imap, &format!("APPEND canary (canary) {literal}"), &["> APPEND #", "[APPENDUID "]),
        (Via::Imap, "SELECT INBOX", &["> SELECT \"INBOX\"", " EXISTS\n", "< OK [READ-WRITE]"]),
        (Via::Imap, "UID FETCH 1:* (ENVELOPE BODY[] BODY[HEADER.FIELDS (canary)])", &["> UID FETCH 1:* ("]),
        (Via::Imap, r"STORE 1 +FLAGS (\Seen canary2)", &[r"> STORE 1 Add (\Seen ?)"]),
        (Via::Imap, &format!("SEARCH SUBJECT canary TEXT {PIN}"), &["> SEARCH ", "Text(?)"]),
        (Via::Imap, &format!("LOGIN canary {PIN}"), &["> LOGIN\n", "< BAD\n"]),
        (Via::Imap, "FETCH 1 canary", &["> FETCH (invalid: ", "< BAD\n"]),
        (Via::Imap, "canary canary", &["> ? (invalid: unknown command)"]),
        (Via::ImapLogin, "canary", &["IMAP login from ", ": wrong_password"]),
        (Via::ImapLogin, PASSWORD, &["IMAP login from ", ": succeeded"]),
        (Via::Pop3("."), "RETR 1", &["POP3 ", "> RETR 1\n", "< +OK\n"]),
        (Via::Pop3("-ERR"), &format!("PASS {PIN}"), &["> PASS\n", "< -ERR\n"]),
        (Via::Pop3("-ERR"), "TOP canary", &["> TOP (invalid: "]),
        (Via::Pop3("-ERR"), "canary", &["> ? (invalid: "]),
        (Via::Smtp, &format!("AUTH PLAIN {}", sasl_plain()), &["SMTP ", "> AUTH\n", "< 503 "]),
        (Via::Smtp, &sasl_plain(), &["> ? (invalid)"]),
        (Via::Smtp, "MAIL FROM:<anna@example.test> canary=1", &["> MAIL (invalid)"]),
        (Via::Smtp, "MAIL FROM:<anna@example.test> SIZE=9 ENVID=canary", &["> MAIL SIZE=9", "< 250 "]),
        (Via::Smtp, "RCPT TO:<bob+canary@example.test>", &["> RCPT\n", "< 250 "]),
        (Via::Smtp, "DATA", &["> DATA\n", "< 354 "]),
        (Via::Smtp, &format!("{MESSAGE}."), &[" bytes)", "message accepted"]),
        (put, &event("canary", "DTSTART:20270104T090000Z\r\nSUMMARY:canary"), &["DAV PUT /dav/cal/#", ": 201 "]),
        (put, "<canary xmlns='DAV:'/>", &["DAV PUT ", "> (22 bytes)"]),
        (Via::Http("GET", &object, "canary/canary"), "", &["DAV GET ", ": 200 "]),
        (report, &multiget, &[": 207 ", "> calendar-multiget", "calendar-data (", "status 200"]),
        (report, "<canary", &["DAV REPORT ", "> (not XML)"]),
        (Via::Http("CANARY", &object, "text/xml"), "", &["DAV ? ", ": 405 "]),
        (jmap, &jmap_request("Mailbox/get", r#""ids": null"#), &["JMAP POST /jmap/api ", "< Mailbox/get"]),
        (jmap, &jmap_request("Core/echo", &format!(r#""canary": [{PIN}, "canary"], "type": "canary""#)), &["< Core/echo"]),
        (jmap, &jmap_request("canary/get", r#""ids": ["canary"]"#), &["type unknownMethod"]),
        (jmap, r#"{"canary"#, &["> (not JSON)", "type notJSON"]),
        (Via::Http("GET", "/jmap/download/me/canary/canary", "text/plain"), "", &["JMAP GET /jmap/download/#"]),
        (ews, soap, &["EWS ResolveNames ", "UnresolvedEntry (6 bytes)"]),
        (ews, "<canary", &["EWS request ", "ErrorSchemaValidation"]),
        (Via::ActiveSync, "canary", &["FolderCreate from ", "DisplayName (6 bytes)"]),
    ];

    clients.imap.ok("NAMESPACE")?;
    node.json(["device", "trace", "start", "anna"])?;
    other_user.ok("NAMESPACE")?;
    for (via, input, _) in table {
        clients.send(*via, input)?;
    }
    node.json(["device", "trace", "stop", "anna"])?;
    clients.imap.ok("NAMESPACE")?;

    let file = node.scratch().join("trace.txt");
    node.json(["device", "trace", "save", "anna", &file.display().to_string()])?;
    let trace = std::fs::read_to_string(file)?;
    let mut rest = trace.as_str();
    for (via, input, expected) in table {
        for text in *expected {
            let found = rest.split_once(*text);
            rest = found.unwrap_or_else(|| panic!("{via:?} {input}: no {text:?} in\n{trace}")).1;
        }
    }
    let basic = STANDARD.encode(format!("{USER}:{PASSWORD}"));
    for hidden in ["canary", PIN, PASSWORD, &sasl_plain(), &basic, "> NAMESPACE"] {
        assert!(!trace.to_lowercase().contains(&hidden.to_lowercase()), "{hidden} in\n{trace}");
    }
    let bundle = node.scratch().join("support.zip");
    node.json(["support-bundle", &bundle.display().to_string()])?;
    assert!(unpack(&bundle)?.contains(&trace));
    Ok(())
}
