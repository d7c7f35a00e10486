//! Tests mailing lists on a real node: the command line, the links and the public folders.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    dav::DavClient,
    node::{PASSWORD, TestNode},
    wire::{Imap, Smtp},
};
use serde_json::{Value, json};

fn send(node: &TestNode, to: &str, subject: &str) -> Result<()> {
    let message = format!("From: sender@remote.example\r\nSubject: {subject}\r\n\r\nGrüße");
    let reply =
        Smtp::connect(node.port("smtp"))?.deliver(&format!("{to}@example.test"), &message)?;
    ensure!(reply.starts_with("250"), "{subject}: {reply}");
    Ok(())
}

/// Waits for the message in a user's folder that contains `text`, and returns it.
fn find(node: &TestNode, user: &str, folder: &str, text: &str) -> Result<String> {
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), user, PASSWORD)?;
    wait(TIMEOUT, || {
        imap.ok(&format!("EXAMINE {folder}"))?;
        let all = imap.ok("UID FETCH 1:* BODY.PEEK[]")?;
        all.into_iter().find(|one| one.contains(text)).with_context(|| format!("no {text}"))
    })
}

fn token_in(notice: &str) -> Result<String> {
    let (_, rest) = notice.split_once("https://web.test/list-link#").context("no link")?;
    Ok(rest.lines().next().unwrap_or_default().to_owned())
}

fn post(visitor: &DavClient, operation: &str, body: &Value) -> Result<(u16, Value)> {
    let headers = ["Content-Type: application/json", "X-Posthouse-Request: 1"];
    let path = format!("/api/v1/list-link/{operation}");
    let response = visitor.send("POST", &path, &headers, &body.to_string())?;
    Ok((response.status, serde_json::from_str(&response.text).unwrap_or_default()))
}

fn members(node: &TestNode) -> Result<String> {
    Ok(node.json(["mailing-list", "members", "news"])?["items"].to_string())
}

fn start() -> Result<(TestNode, DavClient)> {
    let node = TestNode::start()?;
    for command in [
        "setting set http.public_url https://web.test",
        "public-folder add Archive",
        r#"mailing-list add news subscription=open moderators=["anna@example.test"]"#,
        "mailing-list set news non_member_posts=moderated",
        "mailing-list archive news Archive",
    ] {
        node.json(command.split(' '))?;
    }
    let mut visitor = DavClient::new(&node, Vec::new(), "bob")?;
    visitor.user.clear();
    Ok((node, visitor))
}

#[test]
fn get_never_changes_a_subscription_and_one_click_post_needs_no_cookie() -> Result<()> {
    let (node, visitor) = start()?;
    let confirmation = |subscribe: bool, text: &str| {
        let request = json!({ "list": "news@example.test", "address": "Bob@example.test", "subscribe": subscribe });
        assert_eq!(post(&visitor, "request", &request)?.0, 204);
        token_in(&find(&node, "bob", "INBOX", text)?)
    };
    let token = confirmation(true, "asked to subscribe")?;
    let (link, one_click) =
        (json!({ "token": token, "accept": true }), format!("/unsubscribe/{token}"));
    assert_eq!(post(&visitor, "preview", &link)?.1["kind"], "subscribe");
    assert_eq!(visitor.send("POST", &one_click, &[], "")?.status, 404);
    assert_eq!(members(&node)?, "[]");
    assert_eq!(
        (post(&visitor, "confirm", &link)?.0, post(&visitor, "confirm", &link)?.0),
        (204, 404)
    );

    let token = confirmation(false, "asked to unsubscribe")?;
    let one_click = format!("/unsubscribe/{token}");
    let asked = visitor.send("GET", &one_click, &[], "")?;
    assert!(
        asked.status == 303 && asked.head.contains(&format!("/list-link#{token}")),
        "{asked:?}"
    );
    assert_eq!(visitor.send("GET", "/list-link", &[], "")?.status, 200);
    assert!(members(&node)?.contains("bob@example.test"));
    let origin = ["Origin: https://mail.other.test", "Sec-Fetch-Site: cross-site"];
    let response = visitor.send("POST", &one_click, &origin, "List-Unsubscribe=One-Click")?;
    assert_eq!((response.status, members(&node)?), (200, "[]".to_owned()));
    Ok(())
}

#[test]
fn posts_are_moderated_and_archived_and_members_survive_an_export() -> Result<()> {
    let (node, visitor) = start()?;
    for name in ["anna", "a.b", "news-owner", "postmaster"] {
        assert!(node.json(["mailing-list", "add", name]).is_err(), "{name}");
    }
    assert!(node.json(["mailing-list", "add", "news", "description=Other"]).is_err());
    node.json("mailing-list members news --add bob@example.test".split(' '))?;
    assert_eq!(node.json(["group", "show", "news"])?["member_count"], 1);
    for subject in ["by-link", "by-command", "unwanted"] {
        send(&node, "news", subject)?;
        find(&node, "anna", "INBOX", subject)?;
    }
    let link =
        json!({ "token": token_in(&find(&node, "anna", "INBOX", "by-link")?)?, "accept": true });
    assert_eq!(post(&visitor, "preview", &link)?.1["post"]["message"]["subject"], "by-link");
    assert_eq!(post(&visitor, "confirm", &link)?.0, 204);
    for verb in ["approve", "reject"] {
        let held = node.json(["mailing-list", "posts", "news"])?;
        node.json([
            "mailing-list",
            verb,
            "news",
            held["items"][0]["id"].as_str().context("no id")?,
        ])?;
    }
    assert_eq!(node.json(["mailing-list", "posts", "news"])?["total"], 0);
    for subject in ["by-link", "by-command"] {
        find(&node, "bob", "INBOX", subject)?;
        find(&node, "bob", "Public/Archive", subject)?;
    }
    wait(TIMEOUT, || {
        let events = node.json(["message", "by-command"])?.to_string();
        ensure!(events.contains("held it for moderation") && events.contains("queued it for 1"));
        Ok(())
    })?;

    for command in
        ["group add desk --address desk", "group public-folder desk Archive", "alias add info desk"]
    {
        node.json(command.split(' '))?;
    }
    send(&node, "info", "for-the-folder")?;
    find(&node, "bob", "Public/Archive", "for-the-folder")?;

    let file = node.scratch().join("members.csv").display().to_string();
    std::fs::write(&file, "Address,Name,Status\nkim@far.test,=1+1,suspended\n")?;
    node.json(["mailing-list", "members", "news", "--import", &file])?;
    let before = members(&node)?;
    node.json(["mailing-list", "export", "news", &file])?;
    assert!(std::fs::read_to_string(&file)?.contains("\"'=1+1\";\"suspended\""));
    node.json(["mailing-list", "remove", "news"])?;
    node.json(["mailing-list", "add", "news"])?;
    assert_eq!(members(&node)?, "[]");
    node.json(["mailing-list", "members", "news", "--import", &file])?;
    assert_eq!(members(&node)?, before);
    Ok(())
}

#[test]
fn import_subscribes_nobody_who_has_opted_out_and_names_invalid_lines() -> Result<()> {
    let (node, _) = start()?;
    let file = node.scratch().join("members.csv").display().to_string();
    let import = |options: &[&str]| {
        node.json([&["mailing-list", "members", "news", "--import", &file], options].concat())
    };
    std::fs::write(&file, "Address,Status\na@far.test,abgemeldet\nA@far.test,active\n")?;
    import(&[])?;
    assert_eq!(members(&node)?, "[]");

    let table =
        b"Kunden\nE-Mail;Name;Status\nb@far.test;J\xfcrgen M\xfcller;aktiv\n;Kim;\nc@far.test;;?\n";
    std::fs::write(&file, table)?;
    assert!(import(&[]).is_err());
    let preview = import(&["--dry-run", "--skip-invalid"])?;
    assert_eq!([0, 1, 2].map(|row| preview["rows"][row]["state"].clone()), ["new", "bad", "bad"]);
    assert_eq!(members(&node)?, "[]");
    assert_eq!(import(&["--skip-invalid"])?["member_count"], 1);
    assert!(members(&node)?.contains("Jürgen Müller"));
    Ok(())
}
