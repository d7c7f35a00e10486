//! Tests of emails, threads and blobs (RFC 8621 §3 to §5).

use serde_json::{Value, json};

use crate::{
    fixtures::{COMPLEX_MESSAGE, text},
    support::TestServer,
};

fn pluck(list: &Value, name: &str) -> Value {
    list.as_array().unwrap().iter().map(|one| one[name].clone()).collect()
}

#[tokio::test]
async fn email_get_returns_header_fields_and_body_parts() {
    let server = TestServer::new().await;
    let (anna, id) = (&server.anna, server.deliver_to_anna(COMPLEX_MESSAGE).await);
    let defaults = anna.call("Email/get", json!({ "ids": [id, "e999", "x"] })).await;
    assert_eq!(defaults["notFound"], json!(["e999", "x"]));
    let email = &defaults["list"][0];
    assert_eq!(email.as_object().unwrap().len(), 24, "{email}");
    assert_eq!(email["from"], json!([{ "name": "Jörg", "email": "joerg@far.example" }]));
    assert_eq!(
        json!([
            email["subject"],
            email["sentAt"],
            email["sender"],
            email["messageId"],
            email["hasAttachment"]
        ]),
        json!(["Grüße <b>", "2026-11-03T10:00:00+01:00", null, ["rich@far.example"], true])
    );
    assert_eq!(
        json!([pluck(&email["textBody"], "partId"), pluck(&email["htmlBody"], "partId")]),
        json!([["1"], ["2"]])
    );
    assert_eq!(
        pluck(&email["attachments"], "type"),
        json!(["image/gif", "application/pdf", "text/calendar", "message/rfc822"])
    );
    let file = &email["attachments"][1];
    assert_eq!(
        json!([file["name"], file["size"], anna.download_blob(&file["blobId"]).await]),
        json!(["Pläne.pdf", 6, "%PDF-1"])
    );

    let forms = [
        "header:x-twice:all",
        "header:X-Twice:asText",
        "header:To:asGroupedAddresses",
        "header:List-Unsubscribe:asURLs",
    ];
    let fields = anna.get_email(&id, &forms).await;
    assert_eq!(json!([fields[forms[0]], fields[forms[1]]]), json!([[" one", " two"], "two"]));
    assert_eq!(pluck(&fields[forms[2]], "name"), json!(["Team", null]));
    assert_eq!(pluck(&fields[forms[2]][0]["addresses"], "name"), json!([null, "Ben B."]));
    assert_eq!(fields[forms[3]], json!(["mailto:no@far.example", "https://far.example/no"]));
    for invalid in ["header:From:asDate", "header:X:all:asText", "other"] {
        assert_eq!(
            anna.call("Email/get", json!({ "ids": [id], "properties": [invalid] })).await["type"],
            "invalidArguments"
        );
    }

    let own = anna
        .get_email(
            &id,
            &[
                "bodyStructure",
                "files",
                "invitation",
                "remotePictures",
                "quotedHtml",
                "trust",
                "rating",
            ],
        )
        .await;
    assert_eq!(
        own["bodyStructure"]["subParts"][0]["subParts"][1]["subParts"][1]["cid"],
        "logo@far"
    );
    assert_eq!(pluck(&own["files"], "partId"), json!(["4", "5", "6"]));
    assert_eq!(
        json!([own["invitation"]["uid"], own["invitation"]["method"], own["remotePictures"]]),
        json!(["lunch", "REQUEST", "blocked"])
    );
    assert_eq!(json!([own["trust"]["sender"], own["rating"]]), json!(["unchecked", null]));
    assert!(text(&own["quotedHtml"]).contains("data-cid=\"logo@far\""), "{own}");

    let truncated = json!({ "ids": [id], "properties": ["bodyValues"], "fetchTextBodyValues": true, "maxBodyValueBytes": 4 });
    assert_eq!(
        anna.call("Email/get", truncated).await["list"][0]["bodyValues"],
        json!({ "1": { "value": "Sch", "isTruncated": true, "isEncodingProblem": false } })
    );
    let (inner, pdf) = (text(&email["attachments"][3]["blobId"]), &file["blobId"]);
    let parsed = anna.call("Email/parse", json!({ "blobIds": [inner, pdf, "m99"] })).await;
    assert_eq!(
        json!([parsed["parsed"][&inner]["subject"], parsed["notParsable"], parsed["notFound"]]),
        json!(["Within", [pdf], ["m99"]])
    );
    assert_eq!(
        anna.download_blob(&parsed["parsed"][&inner]["textBody"][0]["blobId"]).await,
        "inner text"
    );
}

#[tokio::test]
async fn mislabelled_charsets_and_structure_are_tolerated() {
    let server = TestServer::new().await;
    for (kind, body, value, has_encoding_problem) in [
        ("text/plain; charset=us-ascii", "Gr=C3=BC=C3=9Fe", "Grüße", false),
        ("text/plain; charset=utf-8", "Gr=FC=DFe", "Grüße", true),
        ("text/plain; charset=unheard-of", "Gr=C3=BC=C3=9Fe", "Grüße", true),
        ("text/plain; charset=koi8-r", "=E4=C1", "Да", false),
        ("multipart/mixed; boundary=never", "1 = 1\r\n", "1 = 1\n", false),
    ] {
        let id = server
            .deliver_to_anna(&format!(
                "Content-Type: {kind}\r\nContent-Transfer-Encoding: Quoted-Printable\r\n\r\n{body}"
            ))
            .await;
        let body_value = &server.anna.get_email(&id, &["bodyValues"]).await["bodyValues"]["1"];
        assert_eq!(
            json!([body_value["value"], body_value["isEncodingProblem"]]),
            json!([value, has_encoding_problem]),
            "{kind}"
        );
    }
}

#[tokio::test]
async fn spam_verdict_and_sender_trust_are_reported() {
    use posthouse_filter::{
        spam_score::RuleHit,
        verdict::{DecidedBy, FilterAction, Verdict},
    };
    let server = TestServer::new().await;
    let reasons = vec![
        RuleHit::custom("named-like-colleague", 30, ""),
        RuleHit::custom("words-good", -5, ""),
    ];
    let verdict = Verdict {
        action: FilterAction::Junk,
        points: 25,
        reasons,
        decided_by: DecidedBy::DmarcPolicy("bank.example".into()),
    }
    .header_field();
    for (results, sender) in [
        ("Authentication-Results: here;\r\n\tdmarc=fail header.from=bank.example\r\n", "failed"),
        ("Authentication-Results: here; dmarc=none\r\n", "unproven"),
        ("X-Posthouse-Proven: bank.example\r\nX-Posthouse-External: yes\r\n", "proven"),
    ] {
        let id = server.deliver_to_anna(&format!("{results}{verdict}Subject: x\r\n\r\nx")).await;
        let email = server.anna.get_email(&id, &["trust", "rating"]).await;
        let (trust, spam_score) = (&email["trust"], &email["rating"]);
        assert_eq!(json!([trust["sender"], trust["isNamedLikeColleague"]]), json!([sender, true]));
        assert_eq!(trust["isExternal"], sender == "proven");
        assert_eq!(
            json!([
                spam_score["isJunk"],
                spam_score["points"],
                spam_score["by"],
                spam_score["name"]
            ]),
            json!([true, 2.5, "policy", "bank.example"])
        );
        assert_eq!(pluck(&spam_score["reasons"], "points"), json!([3.0, -0.5]));
        assert_eq!(
            spam_score["reasons"][0]["text"],
            "The display name is that of a local user, but the address is external."
        );
    }
}

#[tokio::test]
async fn draft_round_trips_and_can_be_replaced() {
    let server = TestServer::new().await;
    let (anna, drafts) = (&server.anna, server.anna.folder_with_role("drafts").await);
    let table = "a;b\nbare\rends\0";
    let (file, image) = (anna.upload_blob(table).await, anna.upload_blob("GIF89a").await);
    let body_text = format!("Grüße \n.\n--\n{}", "long ".repeat(400));
    let mut draft = json!({
        "mailboxIds": { &drafts: true }, "keywords": { "$draft": true, "$Own": true },
        "subject": "A subject that is so long that it cannot stay on one line of the header, not by far",
        "to": [{ "name": "Bär, Ben", "email": "ben@example.test" }, { "name": null, "email": "unfinished" }],
        "bcc": [{ "name": null, "email": "chen@example.test" }], "cc": [], "references": ["a@b", "c@d"],
        "sentAt": "2026-11-03T10:00:00+01:00",
        "textBody": [{ "partId": "t" }], "htmlBody": [{ "partId": "h", "type": "text/html" }],
        "bodyValues": { "t": { "value": body_text }, "h": { "value": "<img src=\"cid:p@x\">" } },
        "attachments": [{ "blobId": file, "type": "text/csv", "name": "Größe \"1\".csv" }, { "blobId": image, "type": "image/gif", "cid": "p@x" }],
    });
    let mut old = Vec::new();
    for _ in 0..2 {
        let response =
            anna.call("Email/set", json!({ "create": { "d": draft }, "destroy": old })).await;
        let created = &response["created"]["d"];
        assert!(created.is_object() && response["notDestroyed"].is_null(), "{response}");
        let same = ["subject", "to", "bcc", "references", "sentAt", "mailboxIds"];
        let email = anna
            .get_email(
                &text(&created["id"]),
                &[&same[..], &["keywords", "bodyValues", "files", "messageId"]].concat(),
            )
            .await;
        same.iter().for_each(|name| assert_eq!(email[name], draft[name]));
        assert_eq!(email["keywords"], json!({ "$draft": true, "$own": true }));
        assert_eq!(email["bodyValues"]["1"]["value"], body_text);
        assert!(text(&email["messageId"][0]).ends_with("@example.test"));
        assert_eq!(pluck(&email["files"], "name"), json!(["Größe \"1\".csv"]));
        assert_eq!(anna.download_blob(&email["files"][0]["blobId"]).await, table);
        let raw = anna.download_blob(&created["blobId"]).await;
        assert!(
            raw.is_ascii()
                && raw.split("\r\n").all(|line| line.len() <= 100 && !line.contains(['\r', '\n'])),
            "{raw}"
        );
        (old, draft["attachments"]) = (vec![created["id"].clone()], created["attachments"].clone());
    }
    assert_eq!(
        anna.call("Email/query", json!({ "filter": { "inMailbox": drafts } })).await["ids"],
        json!(old)
    );

    for (name, value, kind) in [
        ("attachments", json!([{ "blobId": "m99-1" }]), "blobNotFound"),
        ("mailboxIds", json!({}), "invalidProperties"),
        ("mailboxIds", json!({ "f999": true }), "invalidProperties"),
        ("mailboxIds", json!({ &drafts: true, "f999": true }), "tooManyMailboxes"),
        ("header:Subject:asText", json!("twice"), "invalidProperties"),
        ("header:Content-Type", json!(" text/html"), "invalidProperties"),
        ("bodyStructure", json!({ "partId": "t" }), "invalidProperties"),
        ("id", json!("e1"), "invalidProperties"),
    ] {
        let mut invalid = draft.clone();
        invalid[name] = value;
        assert_eq!(
            anna.call("Email/set", json!({ "create": { "d": invalid } })).await["notCreated"]["d"]
                ["type"],
            kind,
            "{name}"
        );
    }
}

#[tokio::test]
async fn emails_can_be_queried_updated_and_synchronised() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let (inbox, archive) =
        (anna.folder_with_role("inbox").await, anna.folder_with_role("archive").await);
    let first = server.deliver_to_anna(COMPLEX_MESSAGE).await;
    let reply =
        "Subject: Re: Grüße <b>\r\nReferences: <rich@far.example>\r\nMessage-ID: <2@x>\r\n\r\nyes";
    let (second, other) = (
        server.deliver_to_anna(reply).await,
        server.deliver_to_anna("Subject: other\r\n\r\nno").await,
    );
    let list = async |arguments: Value| anna.call("Email/query", arguments).await["ids"].take();
    assert_eq!(
        list(json!({ "filter": { "inMailbox": inbox }, "collapseThreads": true })).await,
        json!([other, second])
    );
    assert_eq!(list(json!({ "anchor": second, "anchorOffset": 1 })).await, json!([first]));
    assert_eq!(
        list(json!({ "sort": [{ "property": "size" }], "position": -1 })).await,
        json!([first])
    );
    assert_eq!(list(json!({ "filter": { "inMailbox": "f999" } })).await, json!([]));
    let neither = json!({ "operator": "NOT", "conditions": [{ "hasAttachment": true }, { "header": ["References"] }] });
    assert_eq!(list(json!({ "filter": neither })).await, json!([other]));
    for filter in [
        json!({ "text": "walnut" }),
        json!({ "attachmentName": "plane" }),
        json!({ "from": "jörg" }),
    ] {
        assert_eq!(list(json!({ "filter": filter })).await, json!([first]), "{filter}");
    }
    for (arguments, kind) in [
        (json!({ "anchor": "e99" }), "anchorNotFound"),
        (json!({ "filter": { "colour": "red" } }), "unsupportedFilter"),
        (json!({ "sort": [{ "property": "colour" }] }), "unsupportedSort"),
    ] {
        assert_eq!(anna.call("Email/query", arguments).await["type"], kind);
    }
    let snippets = anna
        .call(
            "SearchSnippet/get",
            json!({ "filter": { "text": "walnuts grüße" }, "emailIds": [first, other] }),
        )
        .await;
    assert_eq!(pluck(&snippets["list"], "subject"), json!(["<mark>Grüße</mark> &lt;b&gt;", null]));
    assert_eq!(
        pluck(&snippets["list"], "preview"),
        json!(["Schöne <mark>walnuts</mark> &amp; more", null])
    );
    let thread = anna.get_email(&first, &["threadId"]).await["threadId"].take();
    let threads = anna.call("Thread/get", json!({ "ids": [thread] })).await;
    assert_eq!(threads["list"][0]["emailIds"], json!([first, second]));

    let (state, folders) =
        (&threads["state"], anna.call("Mailbox/get", json!({})).await["state"].take());
    let moved = json!({ format!("mailboxIds/{inbox}"): null, format!("mailboxIds/{archive}"): true, "keywords/$seen": true });
    let update =
        json!({ &first: moved, &other: { format!("mailboxIds/{archive}"): true }, "e99": {} });
    let set = json!({ "ifInState": state, "update": update, "destroy": [second] });
    let response = anna.call("Email/set", set.clone()).await;
    assert_eq!(
        json!([response["updated"], response["destroyed"]]),
        json!([{ &first: null }, [second]]),
        "{response}"
    );
    assert_eq!(
        json!([response["notUpdated"][&other]["type"], response["notUpdated"]["e99"]["type"]]),
        json!(["tooManyMailboxes", "notFound"])
    );
    assert_eq!(anna.call("Email/set", set).await["type"], "stateMismatch");
    assert_eq!(
        anna.get_email(&first, &["mailboxIds", "keywords"]).await,
        json!({ "id": first, "mailboxIds": { &archive: true }, "keywords": { "$seen": true } })
    );
    let one = anna.call("Email/changes", json!({ "sinceState": state, "maxChanges": 1 })).await;
    let two = anna.call("Email/changes", json!({ "sinceState": one["newState"] })).await;
    assert_eq!(
        json!([one["hasMoreChanges"], two["hasMoreChanges"], two["newState"]]),
        json!([true, false, response["newState"]])
    );
    assert_eq!(
        json!([one["updated"], two["destroyed"]]),
        json!([[first], [second]]),
        "{one} {two}"
    );
    assert_eq!(
        anna.call("Thread/changes", json!({ "sinceState": state })).await["updated"],
        json!([thread])
    );
    let counted = anna.call("Mailbox/changes", json!({ "sinceState": folders })).await;
    assert_eq!(
        (counted["updated"].as_array().unwrap().len(), &counted["updatedProperties"][0]),
        (2, &json!("totalEmails"))
    );

    let raw = "Received: by x; Tue, 3 Nov 2026 10:00:00 +0100\r\nSubject: old\r\n\r\nx\r\n";
    let import = |blob: String| json!({ "blobId": blob, "mailboxIds": { &inbox: true } });
    let emails = json!({ "a": import(anna.upload_blob(raw).await), "b": import(anna.upload_blob("no mail").await) });
    let imported = anna.call("Email/import", json!({ "emails": emails })).await;
    assert_eq!(imported["notCreated"]["b"]["type"], "invalidEmail");
    assert_eq!(
        anna.get_email(&text(&imported["created"]["a"]["id"]), &["receivedAt"]).await["receivedAt"],
        "2026-11-03T09:00:00Z"
    );
    assert_eq!(anna.download_blob(&anna.upload_blob("").await.into()).await, "");

    server.deliver_to_anna("From: Ben <ben@example.test>\r\nSubject: Re: Grüße <b>\r\nReferences: <rich@far.example>\r\n\r\nlater").await;
    let printed = anna.get(&format!("/jmap/view/me/{first}?print=1&thread=1&lang=de")).await.text;
    let expected_parts = [
        "Von:</b> <bdi>Jörg &lt;joerg@far.example&gt;",
        "2026-11-03 10:00:00 +01:00",
        "Pläne.pdf",
        "Walnuts",
        "Re: Grüße &lt;b&gt;",
        "later",
    ];
    assert!(
        expected_parts
            .map(|part| printed.find(part).unwrap_or_else(|| panic!("{part}: {printed}")))
            .is_sorted()
    );
}
