//! Tests on a real node that items deleted through any protocol appear in recoverable items and in
//! the mailbox audit log, and can be recovered.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    dav::{DavClient, event},
    node::{PASSWORD, TestNode},
    wire::{Imap, LineStream},
};
use serde_json::{Value, json};

const HEADERS: &[&str] =
    &["Content-Type: application/json", "User-Agent: Browser/7", "X-Posthouse-Request: 1"];

fn imap(node: &TestNode, user: &str) -> Result<Imap> {
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), user, PASSWORD)?;
    imap.ok(r#"ID ("name" "Mailer" "version" "3")"#)?;
    Ok(imap)
}

fn append(imap: &mut Imap, folder: &str, name: &str) -> Result<()> {
    let text =
        format!("From: x@y.test\r\nSubject: {name}\r\nMessage-ID: <{name}>\r\n\r\nquince\r\n");
    let head = r#"(\Flagged $Work) "03-Feb-2021 04:05:06 +0000""#;
    imap.ok(&format!("APPEND {folder} {head} {{{}+}}\r\n{text}", text.len())).map(drop)
}

/// Sends a GET request, or a POST request if there is a body. Returns the status and the parsed
/// response.
fn send_json(client: &DavClient, path: &str, body: Option<Value>) -> Result<(u16, Value)> {
    let method = if body.is_some() { "POST" } else { "GET" };
    let body = body.map(|body| body.to_string()).unwrap_or_default();
    let response = client.send(method, path, HEADERS, &body)?;
    Ok((response.status, serde_json::from_str(&response.text).unwrap_or_default()))
}

fn api(client: &DavClient, path: &str, body: Option<Value>) -> Result<Value> {
    let (status, response) = send_json(client, &format!("/api/v1/{path}"), body)?;
    ensure!(status < 300, "{path}: {status} {response}");
    Ok(response)
}

fn jmap(client: &DavClient, method: &str, mut arguments: Value) -> Result<Value> {
    let mail = "urn:ietf:params:jmap:mail";
    arguments["accountId"] =
        send_json(client, "/jmap/session", None)?.1["primaryAccounts"][mail].clone();
    let using = ["urn:ietf:params:jmap:core", mail];
    let request = json!({"using": using, "methodCalls": [[method, arguments, "0"]]});
    let mut response = send_json(client, "/jmap/api", Some(request))?.1;
    ensure!(response["methodResponses"][0][0] == method, "{response}");
    Ok(response["methodResponses"][0][1].take())
}

/// Returns one line with the given fields for each item of a list, sorted.
fn lines(list: &Value, fields: &[&str]) -> Vec<String> {
    let field = |item: &Value, field: &&str| match item.pointer(&format!("/{field}")) {
        Some(Value::String(text)) => text.clone(),
        _ => String::new(),
    };
    let line = |item| fields.iter().map(|name| field(item, name)).collect::<Vec<_>>().join("|");
    let mut lines: Vec<_> = list["items"].as_array().into_iter().flatten().map(line).collect();
    lines.sort();
    lines
}

fn delete_through_every_protocol(node: &TestNode, anna: &DavClient) -> Result<()> {
    let mut mail = imap(node, "anna")?;
    mail.ok("CREATE Projects")?;
    mail.ok("CREATE Orders")?;
    for (folder, name) in [
        ("INBOX", "popped"),
        ("Trash", "expunged"),
        ("Junk", "closed"),
        ("Projects", "filed"),
        ("Archive", "destroyed"),
        ("Orders", "taken"),
    ] {
        append(&mut mail, folder, name)?;
    }
    let found = jmap(anna, "Email/query", json!({"filter": {"subject": "destroyed"}}))?;
    jmap(anna, "Email/set", json!({"destroy": found["ids"]}))?;
    for (folder, how) in [("Trash", "EXPUNGE"), ("Junk", "CLOSE")] {
        mail.ok(&format!("SELECT {folder}"))?;
        mail.ok(r"STORE 1 +FLAGS (\Deleted)")?;
        mail.ok(how)?;
    }
    mail.ok("DELETE Projects")?;

    let mut pop = LineStream::tls(node.port("pop3s"), &node.ca())?;
    pop.line()?;
    for command in ["USER anna", &format!("PASS {PASSWORD}"), "DELE 1", "QUIT"] {
        pop.send(format!("{command}\r\n").as_bytes())?;
        ensure!(pop.line()?.starts_with("+OK"), "{command}");
    }

    mail.ok("SETACL Orders bob lrswite")?;
    let mut bob = imap(node, "bob")?;
    let listed = bob.ok(r#"LIST "" "*Orders""#)?;
    let (_, shared) = listed[0].split_once(r#" "/" "#).context("not shared")?;
    bob.ok(&format!("SELECT {shared}"))?;
    bob.ok("MOVE 1 INBOX")?;

    anna.put("talk", &event("talk", "DTSTART:20300101T090000Z\r\nSUMMARY:Talk"))?;
    let book = format!("/dav/card/{}/friends/", anna.id);
    let make = "<mkcol xmlns='DAV:'><set><prop><resourcetype><collection/>\
        <addressbook xmlns='urn:ietf:params:xml:ns:carddav'/></resourcetype>\
        <displayname>Friends</displayname></prop></set></mkcol>";
    let card = "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:eve\r\nFN:Eve\r\nN:Eve;;;;\r\nEND:VCARD\r\n";
    for (method, path, kind, body) in [
        ("MKCOL", book.clone(), "application/xml", make),
        ("PUT", format!("{book}eve.vcf"), "text/vcard", card),
        ("DELETE", book, "text/plain", ""),
        ("DELETE", anna.event_path("talk"), "text/plain", ""),
    ] {
        let headers = [&format!("Content-Type: {kind}"), "User-Agent: Phone/2"];
        let response = anna.send(method, &path, &headers, body)?;
        ensure!(response.status < 300, "{method} {path}: {response:?}");
    }
    Ok(())
}

/// Checks that only the domain's administrators can access another user's recoverable items.
fn check_other_users_are_denied(
    node: &TestNode,
    admin: &DavClient,
    anna: &DavClient,
) -> Result<()> {
    let domain = api(admin, "domains", Some(json!({"name": "branch.test"})))?["id"].clone();
    let clerk =
        json!({"name": "clerk", "domain": domain, "rights": "own_domain", "password": PASSWORD});
    api(admin, "users", Some(clerk))?;
    let mut other = DavClient::new(node, Vec::new(), "bob")?;
    assert!(lines(&api(&other, "session/recoverable-items", None)?, &["id"]).is_empty());
    for (user, refusal) in [("bob@example.test", 403), ("clerk@branch.test", 404)] {
        other.user = user.into();
        let all = || Some(json!({"all": true}));
        for (path, body) in [
            ("recoverable-items", None),
            ("recoverable-items/folders", None),
            ("mailbox-audit", None),
            ("recoverable-items/recover", all()),
            ("recoverable-items/purge/preview", all()),
            ("recoverable-items/purge", all()),
        ] {
            let (status, _) =
                send_json(&other, &format!("/api/v1/users/{}/{path}", anna.id), body)?;
            assert_eq!(status, refusal, "{user} {path}");
        }
    }
    Ok(())
}

#[test]
fn deletions_by_any_protocol_are_audited_and_recoverable() -> Result<()> {
    let node = TestNode::start()?;
    let (anna, admin) =
        (DavClient::new(&node, Vec::new(), "anna")?, DavClient::new(&node, Vec::new(), "admin")?);
    delete_through_every_protocol(&node, &anna)?;

    let mut mail = imap(&node, "anna")?;
    let found = jmap(&anna, "Email/query", json!({"filter": {"text": "quince"}}))?;
    assert_eq!(found["ids"], json!([]));
    assert_eq!(mail.ok(r#"LIST "" "*""#)?.len(), 7 + 1, "the usual folders and Orders");
    let recoverable = api(&anna, "session/recoverable-items", None)?;
    assert_eq!(
        lines(&recoverable, &["subject", "folder/title", "folder/kind", "deleted_by"]),
        [
            "Eve|Friends|contacts|anna@example.test",
            "Talk|Calendar|calendar|anna@example.test",
            "closed|Junk|mail|anna@example.test",
            "destroyed|Archive|mail|anna@example.test",
            "expunged|Trash|mail|anna@example.test",
            "filed|Projects|mail|anna@example.test",
            "popped|INBOX|mail|anna@example.test",
            "taken|Orders|mail|bob@example.test",
        ]
    );
    assert_eq!(recoverable["days"], 30);
    let audit_log = api(&anna, "session/mailbox-audit?search=127.0.0.1", None)?;
    assert_eq!(
        lines(&audit_log, &["from", "action", "to", "message_id", "protocol", "program"]),
        [
            "Archive|deleted||<destroyed>|JMAP|Browser/7",
            "Friends|folder_deleted|||DAV|Phone/2",
            "INBOX|deleted||<popped>|POP3|",
            "Junk|deleted||<closed>|IMAP|Mailer 3",
            "Orders|moved|INBOX (bob@example.test)|<taken>|IMAP|Mailer 3",
            "Projects|folder_deleted|||IMAP|Mailer 3",
            "Trash|deleted||<expunged>|IMAP|Mailer 3",
        ]
    );
    assert_eq!(
        lines(&node.json(["recoverable-items", "audit", "anna", "taken"])?, &["who"]),
        ["bob@example.test"]
    );
    check_other_users_are_denied(&node, &admin, &anna)?;

    // The owner recovers one item.
    let one =
        api(&anna, "session/recoverable-items?search=EXPUNGED", None)?["items"][0]["id"].clone();
    for expected in [1, 0] {
        let recovered =
            api(&anna, "session/recoverable-items/recover", Some(json!({"items": [one]})))?;
        assert_eq!(recovered["items"], expected);
    }
    mail.ok("EXAMINE Trash")?;
    let recovered = mail.ok("FETCH 1:* (FLAGS INTERNALDATE)")?.join("\n");
    assert!(
        recovered.contains(r"(\Flagged $Work)") && recovered.contains("3-Feb-2021 04:05:06"),
        "{recovered}"
    );
    for bad in [json!({}), json!({"items": ["x"]}), json!({"all": true, "to": "a//b"})] {
        assert_eq!(
            send_json(&anna, "/api/v1/session/recoverable-items/recover", Some(bad))?.0,
            422
        );
    }

    // Items can be erased permanently, except under a hold.
    let erase = ["recoverable-items", "purge", "anna", "--folder", "Junk", "--yes"];
    let refusal = |args: &[&str]| -> Result<String> {
        let output = node.command(args)?;
        ensure!(!output.status.success(), "{args:?}");
        Ok(String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let hold = json!({"address": "anna@example.test", "reason": "a dispute"});
    let hold = api(&admin, "archive/holds", Some(hold))?["id"].clone();
    assert!(refusal(&erase)?.contains("is on legal hold"));
    let path = format!("/api/v1/archive/holds/{}", hold.as_str().context("no id")?);
    ensure!(admin.send("DELETE", &path, HEADERS, "")?.status < 300);
    assert!(refusal(&erase[..5])?.contains("--yes"));
    assert_eq!(node.json(erase)?["items"], 1);

    // The CLI recovers one folder, and then all remaining items.
    let printed = node.command(["recoverable-items", "folders", "anna"])?.stdout;
    assert!(String::from_utf8_lossy(&printed).contains("Projects"));
    assert_eq!(
        node.json(["recoverable-items", "recover", "anna", "--folder", "Projects"])?["items"],
        1
    );
    assert_eq!(mail.message_ids("Projects")?, ["filed"]);
    let listed =
        node.json(["recoverable-items", "list", "anna", "--since", "1h", "--limit", "2"])?;
    assert_eq!(lines(&listed, &["subject"]), ["Eve", "Talk"]);
    assert_eq!(node.json(["recoverable-items", "recover", "anna", "--since", "1h"])?["items"], 5);
    assert_eq!(mail.message_ids("INBOX")?, ["popped"]);
    for path in [anna.event_path("talk"), format!("/dav/card/{}/friends/eve.vcf", anna.id)] {
        assert_eq!(anna.send("GET", &path, &[], "")?.status, 200, "{path}");
    }
    let found = jmap(&anna, "Email/query", json!({"filter": {"text": "quince"}}))?;
    assert_eq!(found["ids"].as_array().map(Vec::len), Some(5));
    let audit = api(&admin, "audit?search=mailbox%20of%20anna", None)?.to_string();
    for line in [
        "viewed the recoverable items",
        "viewed the mailbox audit log",
        "requested the recovery",
        "requested the purge",
    ] {
        assert!(audit.contains(line), "{line}: {audit}");
    }
    Ok(())
}
