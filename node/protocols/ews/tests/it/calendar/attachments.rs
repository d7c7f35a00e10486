//! Tests the attachments of calendar items.

use posthouse_groupware::attachment::calendar_with_files;

use super::*;

/// A file with the content "agenda", as a CalDAV client stores it.
const AGENDA: &str = "ATTACH;ENCODING=BASE64;VALUE=BINARY;X-APPLE-FILENAME=a.txt:YWdlbmRh\n";

fn file(name: &str, content: &str) -> String {
    let content = STANDARD.encode(content);
    format!(
        "<t:FileAttachment><t:Name>{name}</t:Name><t:Content>{content}</t:Content></t:FileAttachment>"
    )
}

fn attach(item: &Element, file: &str) -> String {
    let id = item.find("ItemId").attribute("Id").unwrap();
    format!(
        "<CreateAttachment><ParentItemId Id='{id}'/><Attachments>{file}</Attachments></CreateAttachment>"
    )
}

/// Returns a request for the first attachment that `source` names.
fn request(operation: &str, source: &Element) -> String {
    let id = source.id("AttachmentId");
    format!("<{operation}><AttachmentIds>{id}</AttachmentIds></{operation}>")
}

async fn names(user: &TestUser, id: &str) -> String {
    let item = user.get_item(id, "").await;
    let mut all: Vec<_> = item.all("FileAttachment").iter().map(|one| one.get("Name")).collect();
    assert_eq!(item.get("HasAttachments") == "false", all.is_empty());
    all.sort();
    all.join(" ")
}

#[tokio::test]
async fn series_and_occurrence_have_attachments_that_survive_edits() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = put(anna, &format!("{SERIES}{AGENDA}")).await;
    let series = anna.get_item(&id, "").await;
    let second = anna.get_item(&nth(&id, 2), "").await;
    let added = anna.ok(&attach(&second, &file("m.pdf", "minutes"))).await;
    anna.ok(&update("", &id, &["<t:Location>Hall</t:Location>"])).await;
    assert_eq!(names(anna, &id).await, "a.txt");
    assert_eq!(names(anna, &nth(&id, 2)).await, "a.txt m.pdf");
    let agenda = anna.ok(&request("GetAttachment", &series)).await;
    assert_fields(&agenda, &[("Content", "YWdlbmRh"), ("ContentType", "text/plain")]);

    let delete = request("DeleteAttachment", &series);
    anna.ok(&delete).await;
    assert_eq!(anna.call(&delete).await.codes(), ["ErrorItemNotFound"]);
    assert_eq!(names(anna, &id).await, "");
    assert_eq!(names(anna, &nth(&id, 2)).await, "m.pdf");
    let minutes = anna.ok(&request("GetAttachment", &added)).await;
    assert_eq!(minutes.get("Content"), STANDARD.encode("minutes"));
}

#[tokio::test]
async fn attendees_receive_attachments_with_the_next_update() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let fields = format!(
        "<t:Attachments>{}</t:Attachments>{HOUR}<t:RequiredAttendees><t:Attendee><t:Mailbox>\
         <t:EmailAddress>rita@example.org</t:EmailAddress></t:Mailbox></t:Attendee></t:RequiredAttendees>",
        file("a.txt", "agenda")
    );
    let item = anna.ok(&create("SendMeetingInvitations='SendToNone'", &fields)).await;
    let send = "SendMeetingInvitationsOrCancellations='SendToAllAndSaveCopy'";
    let id = format!("<t:ItemId Id='{}'/>", item.find("ItemId").attribute("Id").unwrap());
    let changes = [
        (attach(&item, &file("b.txt", "budget")), 2),
        (attach(&item, &file("c.txt", "chart")), 3),
        (request("DeleteAttachment", &item), 2),
    ];
    for (earlier, (change, files)) in changes.into_iter().enumerate() {
        anna.ok(&change).await;
        assert_eq!(server.spool().await.len(), earlier);
        anna.ok(&update(send, &id, &[])).await;
        anna.ok(&update(send, &id, &[])).await;
        let sent = server.spool().await;
        assert_eq!(sent.len(), earlier + 1);
        let invitation = calendar_with_files(sent[earlier].1.as_bytes()).unwrap();
        assert_eq!(invitation.matches("ENCODING=BASE64").count(), files, "{invitation}");
    }
}

#[tokio::test]
async fn attachments_obey_rights_and_privacy() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    let calendar = anna.object_folder(Class::Calendar).await.view.folder.id.0;
    for (access, class, visible, code) in [
        (ShareAccess::Read, "PUBLIC", "a.txt", "NoError"),
        (ShareAccess::Write, "PRIVATE", "", "ErrorItemNotFound"),
    ] {
        let id = put(anna, &format!("{SERIES}{AGENDA}CLASS:{class}\n")).await;
        let item = anna.get_item(&id, "").await;
        server.change(Share::set(anna.id, calendar, ben.id, Some(access))).await;
        assert_eq!(names(ben, &id).await, visible);
        assert_eq!(ben.call(&request("GetAttachment", &item)).await.codes(), [code]);
        for change in [attach(&item, &file("b.txt", "b")), request("DeleteAttachment", &item)] {
            assert_eq!(ben.call(&change).await.codes(), ["ErrorAccessDenied"]);
        }
    }
}

#[tokio::test]
async fn attachment_beyond_the_quota_or_the_size_limit_is_refused() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    server.create_mailbox(anna.id, Some(2000)).await;
    let id = put(anna, &format!("{SERIES}{AGENDA}")).await;
    let item = anna.get_item(&id, "").await;
    for (size, code) in
        [(2000, "ErrorQuotaExceeded"), (14 << 20, "ErrorAttachmentSizeLimitExceeded")]
    {
        let large = file("b.txt", &"x".repeat(size));
        assert_eq!(anna.call(&attach(&item, &large)).await.codes(), [code]);
    }
    assert_eq!(names(anna, &id).await, "a.txt");
}

#[tokio::test]
async fn outdated_update_keeps_and_sends_the_current_attachments() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let people = "ORGANIZER:mailto:anna@example.test\nATTENDEE:mailto:rita@example.org\n";
    let id = put(anna, &format!("{SERIES}{AGENDA}{people}")).await;
    let item = anna.get_item(&id, "").await;
    anna.ok(&attach(&item, &file("b.txt", "budget"))).await;
    anna.ok(&request("DeleteAttachment", &item)).await;
    let mode = "ConflictResolution='AutoResolve' \
            SendMeetingInvitationsOrCancellations='SendToAllAndSaveCopy'";
    let fields = ["<t:Subject>Team</t:Subject>", "<t:Location>Hall</t:Location>"];
    anna.ok(&update(mode, &item.find("ItemId").to_xml(), &fields)).await;
    assert_eq!(names(anna, &id).await, "b.txt");
    let (_, mail) = server.spool().await.pop().unwrap();
    assert!(mail.contains("Content-ID:"));
    let invitation = calendar_with_files(mail.as_bytes()).unwrap().replace("\r\n ", "");
    assert_contains(&invitation, &["LOCATION:Hall", ":YnVkZ2V0"]);
}

#[tokio::test]
async fn accepting_an_invitation_copies_its_files() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let people = "ORGANIZER:mailto:olga@example.org\nATTENDEE:mailto:anna@example.test\n";
    let itip = object(&format!("{SERIES}{people}DTSTAMP:20200101T000000Z\nATTACH:CID:1@x\n"))
        .replace("VERSION", "METHOD:REQUEST\r\nVERSION");
    let mail = format!(
        "From: olga@example.org\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n\
         --b\r\nContent-Type: text/calendar; method=REQUEST\r\n\r\n{itip}\r\n\
         --b\r\nContent-Type: text/plain; name=a.txt\r\nContent-ID: <1@x>\r\n\r\nagenda\r\n--b--\r\n"
    );
    let invitation = anna.message_id("INBOX", anna.append("INBOX", &mail).await).await;
    let id = anna.ok(&act("SaveOnly", "AcceptItem", &invitation, "")).await.id("ItemId");
    assert_eq!(names(anna, &id).await, "a.txt");
    assert_contains(&stored(anna).await, &[":YWdlbmRh"]);
}

#[tokio::test]
async fn inline_image_keeps_its_id_for_the_organizer_and_the_attendee() {
    let server = TestServer::new().await;
    let TestServer { anna, ben, .. } = &server;
    let body = "<t:Body BodyType='HTML'>Hi &lt;img src='cid:Logo@1'></t:Body>";
    let invited = meetings::attendees("RequiredAttendees", "rita");
    let item = anna.ok(&create("", &format!("{body}{HOUR}{invited}"))).await;
    let inline = "<t:ContentId>Logo@1</t:ContentId><t:IsInline>true</t:IsInline><t:Content>";
    let added =
        anna.ok(&attach(&item, &file("l.png", "logo").replace("<t:Content>", inline))).await;
    let id = format!("<t:ItemId Id='{}'/>", item.find("ItemId").attribute("Id").unwrap());
    anna.ok(&update(meetings::ALL, &id, &[])).await;

    let own = server.spool().await.remove(0).1;
    let foreign = format!(
        "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: text/calendar\r\n\r\n{}\
         --b\r\nContent-ID: <logo@1>\r\nContent-Type: image/png\r\n\r\nlogo\r\n--b--\r\n",
        object(&format!("{SERIES}X-ALT-DESC:<img src=\"cid:Logo@1\">\nATTACH:CID:logo@1\n"))
    );
    let mut read =
        vec![anna.get_item(&id, "").await, anna.ok(&request("GetAttachment", &added)).await];
    for (name, mail) in [("own.ics", own), ("foreign.ics", foreign)] {
        let received = calendar_with_files(mail.as_bytes()).unwrap();
        ben.put_object(Class::Calendar, name, &received.replace("METHOD:REQUEST\r\n", "")).await;
        read.push(ben.get_item(&ben.object_id(Class::Calendar, name).await, "").await);
    }
    for item in read {
        assert_fields(&item, &[("ContentId", "Logo@1"), ("IsInline", "true")]);
    }
}
