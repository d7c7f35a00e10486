//! Many slow clients download one large attachment while others upload.

use std::{thread, time::Duration};

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_tests::{
    activesync::{
        Element, INBOX, Phone,
        tags::{base, item_operations},
    },
    cluster::{TIMEOUT, wait},
    dav::{DavClient, event},
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Imap, LineStream, Smtp},
};
use ring::rand::{SecureRandom, SystemRandom};
use serde_json::json;

use super::{
    ATTACHMENT_BYTES, TRANSFER_TIMEOUT, connect, http, measure, slow_reader::SlowReader, soap,
    succeeded,
};
use crate::cluster::user_data::client::Client;

/// The files of an event are limited to this size.
const EVENT_FILE_BYTES: usize = 14_000_000;
/// One user in so many uploads too, by each protocol.
const UPLOADERS: usize = 10;
/// The time between two users' arrivals. A node refuses the passwords that it cannot check within ten
/// seconds. 200 users still arrive before the first download ends.
const ARRIVAL_INTERVAL: Duration = Duration::from_millis(60);

#[derive(Clone, Copy, Debug)]
enum Protocol {
    Imap,
    Pop3,
    Jmap,
    Ews,
    ActiveSync,
    CalDav,
}

const PROTOCOLS: [Protocol; 6] = {
    use Protocol::*;
    [Imap, Pop3, Jmap, Ews, ActiveSync, CalDav]
};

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

/// A user whose clients have found the attachment.
struct User {
    name: String,
    jmap_account: String,
    blob: String,
    ews: String,
    phone: (Phone, Element),
}

impl User {
    fn new(node: &TestNode, name: &str) -> Result<Self> {
        let client = wait(TIMEOUT, || Client::new(node, name, "example.test"))?;
        let email = client.jmap("Email/query", json!({}))?;
        let get = json!({"ids": email["ids"], "properties": ["attachments"]});
        let blob = client.jmap("Email/get", get)?["list"][0]["attachments"][0]["blobId"].take();
        let mut phone = Phone::set_up(node, name, "phone")?;
        phone.connection.timeout = TRANSFER_TIMEOUT;
        let fetch = activesync_request(&mut phone)?;
        Ok(Self {
            name: name.into(),
            jmap_account: email["accountId"].as_str().context("no account")?.into(),
            blob: blob.as_str().context("no blob")?.into(),
            ews: ews_request(&client)?,
            phone: (phone, fetch),
        })
    }
}

struct Site {
    node: TestNode,
    users: Vec<User>,
    message: String,
    /// The attachment, and its forms in MIME, in XML and in the event.
    file: Vec<u8>,
    mime: String,
    base64: String,
    folded: String,
    /// The path of Anna's event with a file. All CalDAV clients are hers.
    event: String,
}

impl Site {
    fn new(count: usize) -> Result<Self> {
        let names = Vec::from_iter((0..count).map(|number| format!("user{number}")));
        let answers = names
            .iter()
            .map(|name| format!("[[users]]\nname = '{name}'\npassword = '{PASSWORD}'\n"));
        let node = TestNode::with(NodeOptions {
            extra_answers: answers.collect(),
            ..NodeOptions::default()
        })?;
        node.json(["setting", "set", "sessions.per_address", "5000"])?;
        node.json(["alias", "add", "all"].into_iter().chain(names.iter().map(String::as_str)))?;
        let mut file = vec![0; ATTACHMENT_BYTES];
        SystemRandom::new().fill(&mut file).unwrap();
        let lines = Vec::from_iter(file.chunks(57).map(|line| STANDARD.encode(line)));
        let (mime, base64) = (lines.join("\r\n"), lines.concat());
        let message = format!(
            "Subject: Film\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nHi\r\n--b\r\n\
             Content-Disposition: attachment; filename=a.mp4\r\nContent-Type: video/mp4\r\n\
             Content-Transfer-Encoding: base64\r\n\r\n{mime}\r\n--b--\r\n"
        );
        let reply = Smtp::connect(node.port("smtp"))?.deliver("all@example.test", &message)?;
        ensure!(reply.starts_with("250"), "{reply}");
        wait(TRANSFER_TIMEOUT, || {
            ensure!(node.json(["queue", "list"])? == json!([]), "the message is still queued");
            Ok(())
        })?;
        let folded = lines[..EVENT_FILE_BYTES / 57].join("\r\n ");
        let dav = DavClient::new(&node, Vec::new(), "anna")?;
        let lines =
            format!("DTSTART:20900101T090000Z\r\nATTACH;ENCODING=BASE64;VALUE=BINARY:{folded}");
        dav.put("film", &event("film", &lines))?;
        let users = names.iter().map(|name| User::new(&node, name)).collect::<Result<_>>()?;
        Ok(Self { node, users, message, file, mime, base64, folded, event: dav.event_path("film") })
    }

    fn request(&self, user: &User, protocol: Protocol) -> Result<LineStream> {
        let (node, User { name, jmap_account, blob, .. }) = (&self.node, user);
        let line_based = |service, commands: String| {
            let mut stream = connect(node, service)?;
            stream.send(commands.as_bytes()).map(|()| stream)
        };
        let get = |name, path: &str| http(node, name, &format!("GET {path}"), ("text/plain", b""));
        match protocol {
            Protocol::Imap => line_based(
                "imaps",
                format!("a LOGIN {name} \"{PASSWORD}\"\r\nb EXAMINE INBOX\r\nc FETCH 1 BODY[]\r\n"),
            ),
            Protocol::Pop3 => {
                line_based("pop3s", format!("USER {name}\r\nPASS {PASSWORD}\r\nRETR 1\r\n"))
            }
            Protocol::Jmap => get(name, &format!("/jmap/download/{jmap_account}/{blob}/a.bin")),
            Protocol::Ews => {
                http(node, name, "POST /EWS/Exchange.asmx", ("text/xml", user.ews.as_bytes()))
            }
            Protocol::ActiveSync => {
                succeeded(user.phone.0.connection.start_command(&user.phone.1)?)
            }
            Protocol::CalDav => get("anna", &self.event),
        }
    }

    /// Reads the response to its end, and compares the attachment.
    fn download(&self, user: &User, protocol: Protocol, pause: Duration) -> Result<()> {
        let reader = SlowReader { stream: self.request(user, protocol)?, pause };
        match protocol {
            Protocol::Imap => reader.read_message(&self.mime, "c OK"),
            Protocol::Pop3 => reader.read_message(&self.mime, "."),
            Protocol::Jmap => reader.read_http(&self.file),
            Protocol::Ews | Protocol::ActiveSync => reader.read_http(self.base64.as_bytes()),
            Protocol::CalDav => reader.read_http(self.folded.as_bytes()),
        }
    }

    /// Uploads the message by JMAP, SMTP and IMAP in turn.
    fn upload(&self, user: &User) -> Result<()> {
        let (node, message) = (&self.node, &self.message);
        let request = format!("POST /jmap/upload/{}/", user.jmap_account);
        http(node, &user.name, &request, ("message/rfc822", message.as_bytes())).context("JMAP")?;
        let mut smtp =
            Smtp::greet(LineStream::plain_with_timeout(node.port("smtp"), TRANSFER_TIMEOUT)?)?;
        let reply = smtp.deliver("bob@example.test", message).context("SMTP")?;
        ensure!(reply.starts_with("250"), "{reply}");
        let mut imap = Imap::login_over(connect(node, "imaps")?, &user.name, PASSWORD)?;
        imap.ok(&format!("APPEND Drafts {{{}+}}\r\n{message}", message.len()))
            .map(drop)
            .context("IMAP")
    }

    /// Makes all transfers of the first `count` users at the same time.
    fn load(&self, count: usize, protocols: &[Protocol], pause: Duration) -> Result<()> {
        thread::scope(|scope| {
            let mut transfers = Vec::new();
            for (number, user) in self.users[..count].iter().enumerate() {
                for &protocol in protocols {
                    let download = move || {
                        self.download(user, protocol, pause).context(format!("{protocol:?}"))
                    };
                    transfers.push(scope.spawn(download));
                }
                if number % UPLOADERS == 0 {
                    transfers.push(scope.spawn(|| self.upload(user).context("upload")));
                }
                thread::sleep(ARRIVAL_INTERVAL);
            }
            transfers.into_iter().try_for_each(|transfer| transfer.join().unwrap())
        })
    }
}

#[test]
fn slow_downloads_and_uploads_share_the_memory_budget() -> Result<()> {
    let site = Site::new(12)?;
    let load = || site.load(12, &PROTOCOLS, Duration::from_millis(100));
    let peak = measure(&site.node, "all protocols", load)?;
    ensure!(peak < 1024, "the node used {peak} MiB");
    Ok(())
}

/// Each client reads 1 MB per second.
#[test]
#[ignore = "run by `tests/tools/bench load`"]
fn slow_clients_of_each_protocol() -> Result<()> {
    let (site, pause) = (Site::new(200)?, Duration::from_secs(1));
    for count in [200, 20] {
        for protocol in PROTOCOLS {
            let load = || site.load(count, &[protocol], pause);
            measure(&site.node, &format!("{protocol:?}, {count} slow clients"), load)?;
        }
    }
    measure(&site.node, "all six, 240 slow clients", || site.load(40, &PROTOCOLS, pause)).map(drop)
}
