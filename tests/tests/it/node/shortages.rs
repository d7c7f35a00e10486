//! Tests a node whose clients ask for more memory or connections than it has.

use std::{fs, net::TcpStream, process::Command, thread, time::Duration};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    activesync::{
        Element, INBOX, Phone,
        tags::{base, item_operations},
    },
    cluster::{TIMEOUT, wait},
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Imap, LineStream, Smtp, tls_config},
};
use ring::rand::{SecureRandom, SystemRandom};
use serde_json::json;

use crate::cluster::user_data::client::Client;

const ATTACHMENT_BYTES: usize = 25_000_000;
const PIECE_BYTES: usize = 500_000;
/// A client waits for its turn.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);

fn connect(node: &TestNode, service: &str) -> Result<LineStream> {
    LineStream::tls_with_timeout(node.port(service), &tls_config(&node.ca())?, TRANSFER_TIMEOUT)
}

/// Reads as many bytes as the attachment has, at 10 MB per second.
fn read_slowly(mut stream: LineStream) -> Result<()> {
    for _ in 0..ATTACHMENT_BYTES / PIECE_BYTES {
        stream.bytes(PIECE_BYTES)?;
        thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

fn http(
    node: &TestNode,
    user: &str,
    request: &str,
    (kind, body): (&str, &[u8]),
) -> Result<LineStream> {
    let (mut stream, length) = (connect(node, "https")?, body.len());
    let login = STANDARD.encode(format!("{user}:{PASSWORD}"));
    let head = format!(
        "{request} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {login}\r\n\
         Content-Type: {kind}\r\nContent-Length: {length}\r\n\r\n"
    );
    stream.send(head.as_bytes())?;
    body.chunks(PIECE_BYTES).try_for_each(|piece| stream.send(piece))?;
    let status = stream.line()?;
    ensure!(status.starts_with("HTTP/1.1 20"), "{request}: {status}");
    Ok(stream)
}

fn soap(body: &str) -> String {
    let namespace = "http://schemas.microsoft.com/exchange/services/2006";
    format!(
        "<s:Envelope xmlns:s='http://schemas.xmlsoap.org/soap/envelope/' \
         xmlns='{namespace}/messages' xmlns:t='{namespace}/types'><s:Body>{body}</s:Body></s:Envelope>"
    )
}

/// Returns the EWS request for the attachment of the user's only message.
fn ews_request(client: &Client<'_>) -> Result<String> {
    let call = |body: &str| client.http("POST", "/EWS/Exchange.asmx", "text/xml", &soap(body));
    let id = |text: String, element: &str| {
        let rest = text.split_once(&format!("{element} Id=\"")).context(text.clone())?.1;
        anyhow::Ok(rest.split('"').next().unwrap().to_owned())
    };
    let shape = "<ItemShape><t:BaseShape>AllProperties</t:BaseShape></ItemShape>";
    let inbox = "<ParentFolderIds><t:DistinguishedFolderId Id='inbox'/></ParentFolderIds>";
    let item =
        id(call(&format!("<FindItem Traversal='Shallow'>{shape}{inbox}</FindItem>"))?, "ItemId")?;
    let item =
        call(&format!("<GetItem>{shape}<ItemIds><t:ItemId Id='{item}'/></ItemIds></GetItem>"))?;
    let ids = format!("<t:AttachmentId Id='{}'/>", id(item, "AttachmentId")?);
    Ok(soap(&format!("<GetAttachment><AttachmentIds>{ids}</AttachmentIds></GetAttachment>")))
}

/// Returns the ActiveSync request for the attachment of the user's only message.
fn activesync_request(phone: &mut Phone) -> Result<Element> {
    let inbox = phone.id(INBOX);
    let item = phone.sync(&inbox)?.items.values().next().context("no message")?.clone();
    let path = [base::Attachments, base::Attachment, base::FileReference];
    let reference = item.at(&path).context("no attachment")?.clone();
    let fetch = item_operations::Fetch.of([item_operations::Store.text("Mailbox"), reference]);
    Ok(item_operations::ItemOperations.of([fetch]))
}

/// Downloads the attachment by each protocol and uploads it, all at the same time.
fn use_all_protocols(node: &TestNode, user: &str, attachment: &[u8]) -> Result<()> {
    let client = wait(TIMEOUT, || Client::new(node, user, "example.test"))?;
    let email = client.jmap("Email/query", json!({}))?;
    let get = json!({"ids": email["ids"], "properties": ["attachments"]});
    let blob = client.jmap("Email/get", get)?["list"][0]["attachments"][0]["blobId"].take();
    let (account, blob) = (email["accountId"].as_str().unwrap(), blob.as_str().unwrap());
    let ews = ews_request(&client)?;
    let mut phone = wait(TIMEOUT, || Phone::set_up(node, user, "phone"))?;
    phone.connection.timeout = TRANSFER_TIMEOUT;
    let fetch = activesync_request(&mut phone)?;
    let line_based = |service, commands: String| {
        let mut stream = connect(node, service)?;
        stream.send(commands.as_bytes())?;
        read_slowly(stream)
    };
    let imap = format!("a LOGIN {user} \"{PASSWORD}\"\r\nb EXAMINE INBOX\r\nc FETCH 1 BODY[]\r\n");
    let download = format!("GET /jmap/download/{account}/{blob}/a.bin");
    let upload = format!("POST /jmap/upload/{account}/");
    thread::scope(|scope| {
        let transfers = [
            scope.spawn(|| line_based("imaps", imap).context("IMAP")),
            scope.spawn(|| {
                line_based("pop3s", format!("USER {user}\r\nPASS {PASSWORD}\r\nRETR 1\r\n"))
                    .context("POP3")
            }),
            scope.spawn(|| {
                read_slowly(http(node, user, &download, ("text/plain", b""))?).context("JMAP")
            }),
            scope.spawn(|| {
                read_slowly(http(
                    node,
                    user,
                    "POST /EWS/Exchange.asmx",
                    ("text/xml", ews.as_bytes()),
                )?)
                .context("EWS")
            }),
            scope.spawn(|| {
                read_slowly(phone.connection.start_command(&fetch)?).context("ActiveSync")
            }),
            scope.spawn(|| {
                http(node, user, &upload, ("application/octet-stream", attachment)).map(drop)
            }),
        ];
        transfers.into_iter().try_for_each(|transfer| transfer.join().unwrap())
    })
}

/// `POSTHOUSE_TEST_USERS` changes the number of users. Each makes six transfers.
#[test]
fn slow_downloads_and_uploads_share_the_memory_budget() -> Result<()> {
    let count = std::env::var("POSTHOUSE_TEST_USERS").map_or(Ok(20), |text| text.parse())?;
    let users: Vec<_> = (0..count).map(|number| format!("user{number}")).collect();
    let answers =
        users.iter().map(|name| format!("[[users]]\nname = '{name}'\npassword = '{PASSWORD}'\n"));
    let node =
        TestNode::with(NodeOptions { extra_answers: answers.collect(), ..NodeOptions::default() })?;
    node.json(["setting", "set", "sessions.per_address", "5000"])?;
    node.json(["alias", "add", "all"].into_iter().chain(users.iter().map(String::as_str)))?;
    let mut attachment = vec![0; ATTACHMENT_BYTES];
    SystemRandom::new().fill(&mut attachment).unwrap();
    let lines: Vec<_> = attachment.chunks(57).map(|line| STANDARD.encode(line)).collect();
    let message = format!(
        "Subject: Film\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nHi\r\n--b\r\n\
         Content-Disposition: attachment; filename=a.mp4\r\nContent-Type: video/mp4\r\n\
         Content-Transfer-Encoding: base64\r\n\r\n{}\r\n--b--\r\n",
        lines.join("\r\n")
    );
    let reply = Smtp::connect(node.port("smtp"))?.deliver("all@example.test", &message)?;
    ensure!(reply.starts_with("250"), "{reply}");
    wait(TRANSFER_TIMEOUT, || {
        ensure!(node.json(["queue", "list"])? == json!([]), "the message is still queued");
        Ok(())
    })?;

    thread::scope(|scope| {
        let (node, attachment) = (&node, &attachment);
        let start = |user| scope.spawn(move || use_all_protocols(node, user, attachment));
        let all: Vec<_> = users.iter().map(String::as_str).map(start).collect();
        all.into_iter().try_for_each(|user| user.join().unwrap())
    })?;
    let status = fs::read_to_string(format!("/proc/{}/status", node.pid()))?;
    let peak = status.split_once("VmHWM:").unwrap().1.split_whitespace().next().unwrap();
    let mebibytes = peak.parse::<u64>()? >> 10;
    println!("peak memory: {mebibytes} MiB");
    ensure!(mebibytes < 1536, "the node used {mebibytes} MiB");
    Ok(())
}

#[test]
fn unfinished_uploads_exceed_the_budget_and_all_arrive_whole() -> Result<()> {
    let node = TestNode::start()?;
    let body = String::from_iter((0..ATTACHMENT_BYTES / 100).map(|line| format!("{line:098}\r\n")));
    let message = |number| format!("Message-ID: <{number}@client.test>\r\n\r\n{body}");
    let mut uploads = Vec::new();
    for number in 0..14 {
        let (message, by_imap) = (message(number), number < 2);
        let (mut stream, start) = if by_imap {
            let append = format!("b APPEND INBOX {{{}}}", message.len());
            (connect(&node, "imaps")?, [format!("a LOGIN anna \"{PASSWORD}\""), append].to_vec())
        } else {
            let login = format!("AUTH PLAIN {}", STANDARD.encode(format!("\0anna\0{PASSWORD}")));
            let envelope = ["MAIL FROM:<anna@example.test>", "RCPT TO:<anna@example.test>", "DATA"];
            (
                connect(&node, "submissions")?,
                [&["EHLO client.test", &login][..], &envelope]
                    .concat()
                    .into_iter()
                    .map(String::from)
                    .collect(),
            )
        };
        stream.send(format!("{}\r\n", start.join("\r\n")).as_bytes())?;
        while !["+ ", "354 "]
            .contains(&stream.line()?.split_inclusive(' ').next().unwrap_or_default())
        {}
        message.as_bytes().chunks(PIECE_BYTES).try_for_each(|piece| stream.send(piece))?;
        uploads.push((stream, if by_imap { ("\r\n", "b OK") } else { (".\r\n", "250") }));
    }
    for (stream, (end, _)) in &mut uploads {
        stream.send(end.as_bytes())?;
    }
    for (mut stream, (_, success)) in uploads {
        let reply = stream.line()?;
        ensure!(reply.starts_with(success), "{reply}");
    }
    let mut imap = connect(&node, "imaps")?;
    imap.send(
        format!("a LOGIN anna \"{PASSWORD}\"\r\nb EXAMINE INBOX\r\nc FETCH 1:* BODY[TEXT]\r\n")
            .as_bytes(),
    )?;
    let mut whole = 0;
    loop {
        match imap.line()? {
            line if line.starts_with("c ") => break,
            line if line.contains("BODY[TEXT] {") => {
                whole += usize::from(imap.bytes(body.len())? == body.as_bytes())
            }
            _ => {}
        }
    }
    assert_eq!(whole, 14);
    Ok(())
}

#[test]
fn connections_cannot_take_the_descriptors_that_the_node_needs() -> Result<()> {
    let node = TestNode::start()?;
    let mut smtp = Smtp::connect(node.port("smtp"))?;
    node.json(["setting", "set", "sessions.per_address", "5000"])?;
    let limit = fs::read_dir(format!("/proc/{}/fd", node.pid()))?.count() + 100;
    let arguments = [format!("--pid={}", node.pid()), format!("--nofile={limit}")];
    ensure!(Command::new("prlimit").args(arguments).status()?.success());
    let idle = (0..150).map(|_| TcpStream::connect(node.port("imap")));
    let idle = idle.collect::<Result<Vec<_>, _>>()?;
    node.wait_for_log(&["connections are refused: too many open files"])?;
    let reply = smtp.deliver("anna@example.test", "Message-ID: <during>\r\n\r\nx")?;
    ensure!(reply.starts_with("250"), "{reply}");

    drop(idle);
    let mut imap = wait(TIMEOUT, || Imap::login(node.port("imaps"), &node.ca(), "anna", PASSWORD))?;
    assert_eq!(imap.message_ids("INBOX")?, ["during"]);
    ensure!(!node.log().contains("Too many open files"), "{}", node.log());
    Ok(())
}
