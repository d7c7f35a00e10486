//! The kinds of a user's data: how each is created and found, and which operations keep it.

use anyhow::Result;
use posthouse_tests::{node::PASSWORD, wire::Smtp};
use serde_json::{Value, json};

use super::{
    Operation::{self, Export, MailboxRestore, RestoreToRecreatedUser, Transfer},
    client::Client,
};

pub(crate) struct Kind {
    /// The name of the row in `docs/reference/accounts.md`.
    pub(crate) name: &'static str,
    /// The cluster level of the oldest compatibility fixture whose program had this kind.
    pub(crate) since_level: u32,
    /// The operations that by design do not keep this kind.
    pub(super) lost_by: &'static [Operation],
    pub(crate) create: fn(&Client<'_>) -> Result<()>,
    pub(crate) exists: fn(&Client<'_>) -> Result<bool>,
}

/// These operations put the contents of a mailbox into another account, so they do not carry what
/// belongs to the original account.
const CONTENTS_ONLY: &[Operation] = &[MailboxRestore, Export, Transfer];
/// These operations end with a new account, even if it replaces the deleted owner.
const NEW_ACCOUNT: &[Operation] = &[RestoreToRecreatedUser, MailboxRestore, Export, Transfer];

const MESSAGE: &str = "From: eva@remote.example\r\nSubject: Kept\r\n\r\nFrom here on.\r\n";
const DATE: &str = "12-Mar-2025 08:15:00 +0000";

fn contains_all(text: impl ToString, parts: &[&str]) -> bool {
    let text = text.to_string();
    parts.iter().all(|part| text.contains(part))
}

/// Returns whether one JMAP record of this type contains all of `parts`.
fn has_record(user: &Client<'_>, kind: &str, parts: &[&str]) -> Result<bool> {
    Ok(user.records(kind)?.iter().any(|record| contains_all(record, parts)))
}

/// Returns whether one calendar, task list, notebook or address book contains all of `parts`.
fn has_collection(user: &Client<'_>, parts: &[&str]) -> Result<bool> {
    let all = user.cli("calendar list USER")?;
    Ok(all["items"].as_array().unwrap().iter().any(|one| contains_all(one, parts)))
}

fn set_signature(user: &Client<'_>, local: &str) -> Result<()> {
    let id = user.identity(local)?["id"].take();
    let changes = json!({
        "name": "A. Berg", "textSignature": format!("Regards from {local}"),
        "replyTo": [{ "email": "desk@remote.example" }],
    });
    user.jmap("Identity/set", json!({ "update": { id.as_str().unwrap(): changes } })).map(drop)
}

fn import_component(user: &Client<'_>, collection: &str, component: &str) -> Result<()> {
    let text = format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:{component}\r\nUID:{component}\r\n\
         DTSTAMP:20260101T000000Z\r\nDTSTART:20270301T090000Z\r\nSUMMARY:Rowing\r\n\
         END:{component}\r\nEND:VCALENDAR\r\n"
    );
    let file = user.file("import.ics", &text)?;
    user.cli(&format!("calendar import USER {collection} {file}")).map(drop)
}

/// A kind may rely on the data of the kinds before it.
pub(crate) const KINDS: &[Kind] = &[
    Kind {
        name: "Messages with flags, keywords and dates",
        since_level: 6,
        lost_by: &[],
        create: |user| {
            let literal = format!("{{{}+}}\r\n{MESSAGE}", MESSAGE.len());
            let append =
                format!("APPEND Work/Projects (\\Seen \\Flagged Blue) \"{DATE}\" {literal}");
            user.imap(&["CREATE Work/Projects", &append]).map(drop)
        },
        exists: |user| {
            let listed = user.imap(&["LIST \"\" *Work/Projects"])?;
            let Some((_, name)) = listed.lines().next().unwrap().split_once(" \"/\" ") else {
                return Ok(false);
            };
            let fetch = "FETCH 1:* (FLAGS INTERNALDATE BODY.PEEK[])";
            let fetched = user.imap(&[&format!("EXAMINE {name}"), fetch])?;
            Ok(contains_all(fetched, &["\\Seen", "\\Flagged", "Blue", DATE, MESSAGE]))
        },
    },
    Kind {
        name: "Empty folders",
        since_level: 6,
        lost_by: &[],
        create: |user| user.imap(&["CREATE Empty"]).map(drop),
        exists: |user| Ok(user.imap(&["LIST \"\" *"])?.contains("Empty")),
    },
    Kind {
        name: "Folder subscriptions",
        since_level: 6,
        lost_by: &[Export],
        create: |user| {
            user.imap(&["SUBSCRIBE Work/Projects", "SUBSCRIBE Empty", "UNSUBSCRIBE Empty"])
                .map(drop)
        },
        exists: |user| {
            let subscribed = user.imap(&["LIST (SUBSCRIBED) \"\" *"])?;
            Ok(subscribed.contains("Work/Projects") && !subscribed.contains("Empty"))
        },
    },
    Kind {
        name: "Mail folder shares",
        since_level: 12,
        lost_by: NEW_ACCOUNT,
        create: |user| user.cli("folder share USER Work/Projects bob").map(drop),
        exists: |user| {
            let listed = user.login("bob", PASSWORD)?.ok("LIST \"\" *")?;
            Ok(listed.iter().any(|line| contains_all(line, &[user.name, "Projects"])))
        },
    },
    Kind {
        name: "Access to other users' folders",
        since_level: 12,
        lost_by: NEW_ACCOUNT,
        create: |user| {
            user.login("bob", PASSWORD)?.ok("CREATE Offers")?;
            user.cli("folder share bob Offers USER").map(drop)
        },
        exists: |user| Ok(user.imap(&["LIST \"\" *"])?.contains("Offers")),
    },
    Kind {
        name: "Delegates",
        since_level: 12,
        lost_by: NEW_ACCOUNT,
        create: |user| user.cli("delegate add USER admin").map(drop),
        exists: |user| Ok(contains_all(user.cli("delegate list USER")?, &[&user.address("admin")])),
    },
    Kind {
        name: "Calendars with colour and description",
        since_level: 12,
        lost_by: &[],
        create: |user| {
            let calendar = json!({ "name": "Sport", "color": "#12ab34", "description": "Club" });
            user.create("Calendar", calendar).map(drop)
        },
        exists: |user| has_record(user, "Calendar", &["Sport", "#12ab34", "Club"]),
    },
    Kind {
        name: "Events",
        since_level: 12,
        lost_by: &[],
        create: |user| import_component(user, "Sport", "VEVENT"),
        exists: |user| has_record(user, "CalendarEvent", &["Rowing", "2027-03-01T09:00:00"]),
    },
    Kind {
        name: "Attachments of events",
        since_level: 42,
        lost_by: &[],
        create: |user| {
            let text = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:race\r\n\
                DTSTAMP:20260101T000000Z\r\nDTSTART:20270302T090000Z\r\n\
                ATTACH;ENCODING=BASE64;VALUE=BINARY;FILENAME=course.txt:YWdlbmRh\r\n\
                END:VEVENT\r\nEND:VCALENDAR\r\n";
            let file = user.file("race.ics", text)?;
            user.cli(&format!("calendar import USER Sport {file}")).map(drop)
        },
        exists: |user| has_record(user, "CalendarEvent", &["course.txt", "\"size\":6"]),
    },
    Kind {
        name: "Tasks",
        since_level: 12,
        lost_by: &[],
        create: |user| import_component(user, "Tasks", "VTODO"),
        exists: |user| has_collection(user, &["\"kind\":\"tasks\"", "\"objects\":1"]),
    },
    Kind {
        name: "Notes",
        since_level: 12,
        lost_by: &[],
        create: |user| {
            let id = user.cli("user show USER")?["id"].take();
            let request = "<mkcalendar xmlns='urn:ietf:params:xml:ns:caldav' xmlns:d='DAV:'><d:set>\
                <d:prop><d:displayname>Ideas</d:displayname><supported-calendar-component-set>\
                <comp name='VJOURNAL'/></supported-calendar-component-set></d:prop></d:set>\
                </mkcalendar>";
            let path = format!("/dav/cal/{}/ideas/", id.as_str().unwrap());
            user.http("MKCALENDAR", &path, "application/xml", request)?;
            import_component(user, "Ideas", "VJOURNAL")
        },
        exists: |user| has_collection(user, &["\"kind\":\"notes\"", "\"objects\":1"]),
    },
    Kind {
        name: "Address books and contacts",
        since_level: 12,
        lost_by: &[],
        create: |user| {
            let book = user.create("AddressBook", json!({ "name": "Suppliers" }))?;
            let card = json!({ "addressBookIds": { book: true }, "name": { "full": "Eva Lund" } });
            user.create("ContactCard", card).map(drop)
        },
        exists: |user| {
            Ok(has_collection(user, &["Suppliers", "\"objects\":1"])?
                && has_record(user, "ContactCard", &["Eva Lund"])?)
        },
    },
    Kind {
        name: "Calendar shares",
        since_level: 12,
        lost_by: &[RestoreToRecreatedUser, MailboxRestore, Export],
        create: |user| user.cli("folder share USER Sport bob --access write").map(drop),
        exists: |user| has_collection(user, &["Sport", &user.address("bob"), "write"]),
    },
    Kind {
        name: "Address book shares",
        since_level: 12,
        lost_by: &[RestoreToRecreatedUser, MailboxRestore, Export],
        create: |user| user.cli("folder share USER Suppliers bob").map(drop),
        exists: |user| has_collection(user, &["Suppliers", &user.address("bob")]),
    },
    Kind {
        name: "Calendar publication",
        since_level: 12,
        lost_by: NEW_ACCOUNT,
        create: |user| user.cli("calendar publish USER Sport --busy-only").map(drop),
        exists: |user| has_collection(user, &["Sport", "\"busy_only\":true"]),
    },
    Kind {
        name: "Mail rules and out-of-office reply",
        since_level: 12,
        lost_by: CONTENTS_ONLY,
        create: |user| {
            let rules = json!({ "rules": [{ "name": "Flag all", "actions": [{ "do": "flag" }] }] });
            user.cli(&format!("rules set USER {}", user.file("rules.json", &rules.to_string())?))?;
            user.cli("rules out-of-office USER Sailing").map(drop)
        },
        exists: |user| Ok(contains_all(user.cli("rules show USER")?, &["Flag all", "Sailing"])),
    },
    Kind {
        name: "Sieve scripts",
        since_level: 12,
        lost_by: CONTENTS_ONLY,
        create: |user| {
            let blob = user.upload("application/sieve", "keep;\r\n")?;
            user.create("SieveScript", json!({ "name": "Spare", "blobId": blob })).map(drop)
        },
        exists: |user| has_record(user, "SieveScript", &["Spare"]),
    },
    Kind {
        name: "Name and signature of the primary address",
        since_level: 12,
        lost_by: CONTENTS_ONLY,
        create: |user| set_signature(user, user.name),
        exists: |user| {
            Ok(contains_all(user.identity(user.name)?, &["A. Berg", "Regards from anna"]))
        },
    },
    Kind {
        name: "Reply-To of the primary address",
        since_level: 12,
        lost_by: NEW_ACCOUNT,
        create: |user| set_signature(user, user.name),
        exists: |user| Ok(contains_all(user.identity(user.name)?, &["desk@"])),
    },
    Kind {
        name: "Membership and signature of a shared mailbox",
        since_level: 12,
        lost_by: NEW_ACCOUNT,
        create: |user| {
            user.cli("shared-mailbox add support")?;
            user.cli("delegate add support USER")?;
            set_signature(user, "support")
        },
        exists: |user| Ok(contains_all(user.identity("support")?, &["Regards from support"])),
    },
    Kind {
        name: "Additional identities",
        since_level: 12,
        lost_by: CONTENTS_ONLY,
        create: |user| {
            let identity = json!({ "email": user.address("anna+shop"), "name": "Shopping" });
            user.create("Identity", identity).map(drop)
        },
        exists: |user| has_record(user, "Identity", &["Shopping"]),
    },
    Kind {
        name: "Scheduled messages",
        since_level: 12,
        lost_by: NEW_ACCOUNT,
        create: |user| user.schedule(user.name, "Tomorrow", 86_400),
        exists: |user| has_record(user, "EmailSubmission", &["pending", "bob@"]),
    },
    Kind {
        name: "Recoverable items",
        since_level: 12,
        lost_by: &[RestoreToRecreatedUser, MailboxRestore, Export],
        create: |user| {
            let append = "APPEND INBOX (\\Deleted) {20+}\r\nSubject: Deleted\r\n\r\n";
            user.imap(&[append, "SELECT INBOX", "EXPUNGE"]).map(drop)
        },
        exists: |user| {
            let items = user.cli("recoverable-items list USER")?["items"].take();
            Ok(items.as_array().unwrap().iter().any(|item| item["subject"] == "Deleted"))
        },
    },
    Kind {
        name: "Mail in the quarantine",
        since_level: 29,
        lost_by: &[RestoreToRecreatedUser, MailboxRestore, Export],
        create: |user| {
            user.cli("setting set smtp.trusted_networks 127.0.0.1")?;
            user.cli("setting set attachments.executables hold")?;
            let message = "Subject: Held\r\nContent-Type: application/x; name=a.exe\r\n\r\nMZ";
            let mut smtp = Smtp::connect(user.node.port("smtp"))?;
            smtp.deliver(&user.address(user.name), message).map(drop)
        },
        exists: |user| {
            let held = user.http("GET", "/api/v1/session/quarantine", "text/plain", "")?;
            Ok(contains_all(held, &["Held", "a.exe"]))
        },
    },
    Kind {
        name: "Webmail preferences",
        since_level: 12,
        lost_by: CONTENTS_ONLY,
        create: |user| {
            let update = json!({ "update": { "singleton": { "theme": "dusk" } } });
            user.jmap("Preferences/set", update).map(drop)
        },
        exists: |user| has_record(user, "Preferences", &["dusk"]),
    },
    Kind {
        name: "Working hours",
        since_level: 63,
        lost_by: CONTENTS_ONLY,
        create: |user| {
            let periods = json!([{ "days": ["mo"], "start": 540, "end": 1020 }]);
            let hours = json!({ "timeZone": "Asia/Tokyo", "periods": periods });
            let update = json!({ "update": { "singleton": { "hours": hours } } });
            user.jmap("WorkingHours/set", update).map(drop)
        },
        exists: |user| has_record(user, "WorkingHours", &["Asia/Tokyo"]),
    },
    Kind {
        name: "App passwords",
        since_level: 6,
        lost_by: NEW_ACCOUNT,
        create: |user| {
            let created: Value = user.cli("auth app-password add USER phone")?;
            user.file("app-password", created["password"].as_str().unwrap()).map(drop)
        },
        exists: |user| {
            let password = std::fs::read_to_string(user.node.scratch().join("app-password"))?;
            Ok(user.login(user.name, &password).is_ok())
        },
    },
    Kind {
        name: "Quota, personal details and group memberships",
        since_level: 6,
        lost_by: NEW_ACCOUNT,
        create: |user| user.cli("user set USER quota_bytes=123456789 person.title=Cox").map(drop),
        exists: |user| {
            Ok(contains_all(user.cli("user show USER")?, &["123456789", "Cox"])
                && contains_all(user.cli("group show team")?, &[user.name]))
        },
    },
];
