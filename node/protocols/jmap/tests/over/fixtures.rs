//! Message fixtures and mail helpers for the tests.

use posthouse_directory::{AccountId, Share, ShareAccess};
use posthouse_store::{Flags, MailboxId, Message, NewItem, Request, Response};
use serde_json::{Value, json};

use crate::support::{TestServer, TestUser};

/// A message with text and HTML bodies, an inline image, an attachment, an invitation and an
/// attached message. Its subject is Latin-1 and its lines end with LF.
pub const COMPLEX_MESSAGE: &str = "From: =?iso-8859-1?Q?J=F6rg?= <joerg@far.example>
To: Team: anna@example.test, \"Ben B.\" <ben@example.test>;, chen@example.test
Subject: =?iso-8859-1?Q?Gr=FC=DFe?= <b>
Date: Tue, 3 Nov 2026 10:00:00 +0100
Message-ID: <rich@far.example>
List-Unsubscribe: <mailto:no@far.example>, (or) <https://far.example/no>
X-Twice: one
X-Twice: two
Content-Type: multipart/mixed; boundary=m

--m
Content-Type: multipart/alternative; boundary=a

--a
Content-Type: text/plain; charset=iso-8859-1
Content-Transfer-Encoding: quoted-printable

Sch=F6ne walnuts & more
--a
Content-Type: multipart/related; boundary=r

--r
Content-Type: text/html

<p>Walnuts <img src=\"cid:logo%40far\"><img src=\"https://pictures.example/a.gif\"></p>
--r
Content-Type: image/gif
Content-ID: <logo@far>
Content-Transfer-Encoding: base64

R0lGODlh
--r--
--a--
--m
Content-Type: application/pdf
Content-ID: <unnamed@far>
Content-Disposition: attachment; filename*=utf-8''Pl%C3%A4ne.pdf
Content-Transfer-Encoding: base64

JVBE!Ri0x
--m
Content-Type: text/calendar

BEGIN:VCALENDAR
VERSION:2.0
METHOD:REQUEST
BEGIN:VEVENT
UID:lunch
DTSTART:20261104T120000Z
END:VEVENT
END:VCALENDAR
--m
Content-Type: message/rfc822

Subject: Within

inner text
--m--
";

pub fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("no text: {value}")).to_owned()
}

impl TestServer {
    /// Appends a message to a folder as IMAP would.
    pub async fn append_message(&self, owner: AccountId, folder: &str, message: &str) {
        let received = posthouse_cluster::Environment::real().clock.now();
        let item = NewItem {
            message: Message(message.to_owned().into()),
            flags: Flags::default(),
            received,
        };
        let request = Request::Append {
            mailbox: MailboxId(owner.0),
            folder: folder.into(),
            messages: vec![item],
        };
        assert!(matches!(self.stores.request(request).await.unwrap(), Response::Appended { .. }));
    }

    /// Appends a message to Anna's inbox and returns its email id.
    pub async fn deliver_to_anna(&self, message: &str) -> String {
        let state = self.anna.call("Email/get", json!({ "ids": [] })).await["state"].take();
        self.append_message(self.anna.id, "INBOX", message).await;
        text(&self.anna.call("Email/changes", json!({ "sinceState": state })).await["created"][0])
    }

    /// Shares one of Anna's folders with Ben, or removes the share.
    pub async fn share_folder(&self, folder: &str, access: Option<ShareAccess>) {
        self.change(Share::set(self.anna.id, folder[1..].parse().unwrap(), self.ben.id, access))
            .await;
    }
}

impl TestUser {
    pub async fn folder_with_role(&self, role: &str) -> String {
        text(&self.call("Mailbox/query", json!({ "filter": { "role": role } })).await["ids"][0])
    }

    pub async fn get_email(&self, id: &str, properties: &[&str]) -> Value {
        let arguments =
            json!({ "ids": [id], "properties": properties, "fetchAllBodyValues": true });
        let mut response = self.call("Email/get", arguments).await;
        assert!(response["list"][0].is_object(), "{response}");
        response["list"][0].take()
    }

    /// Uploads a blob and returns its id.
    pub async fn upload_blob(&self, bytes: impl Into<axum::body::Body>) -> String {
        text(&self.send("POST", "/jmap/upload/me", &[], bytes).await.json()["blobId"])
    }

    pub async fn download_blob(&self, blob: &Value) -> String {
        let response = self.get(&format!("/jmap/download/me/{}/x", text(blob))).await;
        assert_eq!(response.status, 200, "{response:?}");
        response.text
    }
}
