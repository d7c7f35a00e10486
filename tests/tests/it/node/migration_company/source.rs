//! The company's data on the old node.

use std::fs;

use anyhow::Result;
use posthouse_tests::node::TestNode;
use serde_json::json;

use super::cli;

/// The number of messages in Anna's inbox.
pub(super) const MESSAGES: usize = 40;
pub(super) const COUNTS_OF_USERS: &str = "messages 44/44, events 5/5, contacts 2/2, tasks 1/1, notes 1/1, \
    permissions 6/6, delegates 1/1, rules 1/1, out_of_office 1/1";
pub(super) const COUNTS_OF_OTHERS: &str = "messages 2/2, events 3/3, permissions 4/4";

const SERIES: &str = "BEGIN:VEVENT\nUID:series\nDTSTART;TZID=Europe/Berlin:20300318T090000\n\
    DURATION:PT1H\nRRULE:FREQ=WEEKLY;BYDAY=MO;COUNT=6;WKST=MO\n\
    EXDATE;TZID=Europe/Berlin:20300408T090000\nSUMMARY:Planning\nCLASS:PRIVATE\n\
    DESCRIPTION:Bring figures\nCATEGORIES:Work\nORGANIZER;CN=Anna Example:mailto:anna@example.test\n\
    ATTENDEE;PARTSTAT=ACCEPTED;CN=Guest;RSVP=TRUE:mailto:guest@example.org\nEND:VEVENT\n\
    BEGIN:VEVENT\nUID:series\nRECURRENCE-ID;TZID=Europe/Berlin:20300401T090000\n\
    DTSTART;TZID=Europe/Berlin:20300402T140000\nDURATION:PT2H\nSUMMARY:Later\nCLASS:PRIVATE\n\
    ORGANIZER;CN=Anna Example:mailto:anna@example.test\n\
    ATTENDEE;PARTSTAT=DECLINED;CN=Guest;RSVP=TRUE:mailto:guest@example.org\nEND:VEVENT\n";
const INVITATION: &str = "BEGIN:VEVENT\nUID:invitation\nDTSTART:20300101T100000Z\n\
    DTEND:20300101T110000Z\nSUMMARY:Review\nLOCATION:Lund\nSEQUENCE:2\n\
    ORGANIZER;CN=Guest:mailto:guest@example.org\n\
    ATTENDEE;PARTSTAT=TENTATIVE;CN=Anna Example;RSVP=TRUE:mailto:anna@example.test\n\
    ATTACH;FMTTYPE=text/plain;ENCODING=BASE64;VALUE=BINARY;X-FILENAME=a.txt:aGVsbG8=\n\
    BEGIN:VALARM\nACTION:DISPLAY\nDESCRIPTION:Soon\nTRIGGER:-PT10M\nEND:VALARM\nEND:VEVENT\n";
const TASK: &str = "BEGIN:VTODO\nUID:task\nSUMMARY:Taxes\nDUE;VALUE=DATE:20300531\n\
    PRIORITY:1\nSTATUS:IN-PROCESS\nPERCENT-COMPLETE:40\nEND:VTODO\n";
const NOTE: &str =
    "BEGIN:VJOURNAL\nUID:note\nSUMMARY:Gate\nDESCRIPTION:Left\\nthen up\nEND:VJOURNAL\n";
const CARDS: &str = "BEGIN:VCARD\nVERSION:3.0\nUID:ida\nFN:Ida Holm\nN:Holm;Ida;;;\n\
    EMAIL:ida@example.org\nTEL;TYPE=CELL:+46 1\nBDAY:1990-01-01\nNOTE:Tea\n\
    PHOTO;ENCODING=b;TYPE=JPEG:/9j/4AAQ\nEND:VCARD\n\
    BEGIN:VCARD\nVERSION:3.0\nUID:choir\nFN:Choir\nN:Choir;;;;\nX-ADDRESSBOOKSERVER-KIND:group\n\
    X-ADDRESSBOOKSERVER-MEMBER:urn:uuid:ida\nEND:VCARD\n";

fn put(old: &TestNode, path: &str, text: &str) -> Result<()> {
    let path = old.scratch().join("files").join(path);
    fs::create_dir_all(path.parent().unwrap())?;
    Ok(fs::write(path, text)?)
}

fn messages(subjects: impl IntoIterator<Item = impl ToString>, flags: &str) -> String {
    let message = |subject: String| {
        format!(
            "From a@example.org Mon Nov  2 10:00:00 2026\n{flags}From: a@example.org\n\
             Subject: {subject}\n\nText\n\n"
        )
    };
    subjects.into_iter().map(|subject| message(subject.to_string())).collect()
}

fn calendar(name: &str, components: &str) -> String {
    format!("BEGIN:VCALENDAR\nVERSION:2.0\nX-WR-CALNAME:{name}\n{components}END:VCALENDAR\n")
}

fn all_day(subject: &str) -> String {
    format!(
        "BEGIN:VEVENT\nUID:{subject}\nDTSTART;VALUE=DATE:20300701\nDTEND;VALUE=DATE:20300715\n\
         SUMMARY:{subject}\nTRANSP:TRANSPARENT\nEND:VEVENT\n"
    )
}

pub(super) fn fill(old: &TestNode) -> Result<()> {
    cli(old, "public-folder add Holidays --kind calendar")?;
    cli(old, "public-folder add News")?;
    let answered = "Status: RO\nX-Status: AF\nX-Keywords: Urgent\n";
    for (path, text) in [
        ("anna/Inbox.mbox", messages(0..MESSAGES, "Status: RO\n")),
        ("anna/Projects/Büro.mbox", messages(["Offer", "Order"], answered)),
        ("anna/Sent.mbox", messages(["Reply"], "Status: RO\n")),
        ("anna/main.ics", calendar("Calendar", &[SERIES, INVITATION, TASK].concat())),
        ("anna/notes.ics", calendar("Notes", NOTE)),
        ("anna/trips.ics", calendar("Trips", &all_day("Away"))),
        ("anna.vcf", CARDS.to_owned()),
        ("bob/Inbox.mbox", messages(["Old"], "")),
        ("bob/main.ics", calendar("Calendar", &all_day("Course"))),
        ("support/Inbox.mbox", messages(["Ticket"], "")),
        ("support/main.ics", calendar("Calendar", &all_day("Shift"))),
        ("room12@example.test.ics", calendar("Calendar", &all_day("Painting"))),
        ("public-folders/News.mbox", messages(["Welcome"], "")),
        ("public-folders/holidays.ics", calendar("Holidays", &all_day("Closed"))),
    ] {
        put(old, path, &text)?;
    }
    cli(old, &format!("migration add fill --files {}", old.scratch().join("files").display()))?;
    cli(old, "migration users fill anna bob support room12@example.test public-folders")?;
    cli(old, "migration run fill")?;
    for share in [
        "anna INBOX bob --access write",
        "anna Calendar bob --access write",
        "anna Trips chen --access busy",
        "anna Contacts chen --access read",
        "public-folders Holidays chen --access own",
        "public-folders News chen --access own",
    ] {
        cli(old, &format!("folder share {share}"))?;
    }
    cli(old, "delegate add anna bob --private-items true")?;
    let rule = json!({
        "name": "Offers",
        "conditions": [{ "field": "subject", "how": "contains", "text": "offer" }],
        "actions": [{ "do": "move", "with": "Projects/Büro" }],
    });
    put(old, "rules.json", &json!({ "rules": [rule] }).to_string())?;
    cli(old, &format!("rules set anna {}", old.scratch().join("files/rules.json").display()))?;
    let period = "--start 2030-07-01T00:00Z --end 2030-07-15T00:00Z";
    cli(old, &format!("rules out-of-office anna Away {period}")).map(drop)
}

/// Changes what users change between the first copy and the cutover.
pub(super) fn change(old: &TestNode) -> Result<()> {
    put(old, "bob/Inbox.mbox", &messages(["New"], ""))?;
    put(old, "bob/main.ics", &calendar("Calendar", &(all_day("Course") + &all_day("Exam"))))?;
    cli(old, "migration run fill bob")?;
    cli(old, "folder share bob Calendar anna --access read").map(drop)
}
