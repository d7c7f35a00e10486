//! Tests of the notes in replies.

use super::*;

fn parse(text: &str) -> Calendar<'_> {
    Calendar::parse(text.as_bytes()).unwrap()
}

fn unfolded(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).replace("\r\n ", "")
}

/// Returns Anna's copy after Ben's reply.
fn after_reply(stored: &str, reply: &str) -> String {
    match as_user(ANNA, |owner| receive(&parse(reply), Some(&parse(stored)), BEN, owner)) {
        ReceiveResult::Store { object, .. } => unfolded(&object),
        ignored => panic!("{ignored:?}"),
    }
}

#[test]
fn note_is_sent_once_and_only_the_organizer_sees_it() {
    let invitation = object(&[event(WEEKLY, &[BEN, CARA])]);
    let answer = "ACCEPTED;X-RESPONSE-COMMENT=\"Late, sorry\":mailto:ben";
    let answered = invitation.replace("NEEDS-ACTION;RSVP=TRUE:mailto:ben", answer);
    let scheduled = store(Some(&invitation), &answered, BEN).unwrap();
    let (reply, kept) = (&scheduled.messages[0].object, scheduled.replacement.as_ref().unwrap());
    let (reply, kept) = (unfolded(reply), unfolded(kept));
    assert!(reply.contains("\nCOMMENT:Late\\, sorry\r") && !kept.contains("Late"), "{reply}{kept}");
    // A new note is sent even if the status is unchanged.
    assert_eq!(store(Some(&kept), &answered, BEN).unwrap().messages.len(), 1);

    let recorded = after_reply(&invitation, &reply);
    assert!(recorded.contains("X-RESPONSE-COMMENT=\"Late, sorry\""), "{recorded}");
    let refreshed =
        as_user(CARA, |owner| refresh_attendees(&parse(&recorded), &parse(&invitation), owner));
    let ReceiveResult::Store { object: copy, .. } = refreshed else { panic!("{refreshed:?}") };
    let renamed = store(Some(&recorded), &recorded.replace("Team", "Tea"), ANNA).unwrap();
    let moved = store(Some(&recorded), &recorded.replace("T09", "T10"), ANNA).unwrap();
    for text in [&copy, &renamed.messages[0].object, &moved.replacement.unwrap()] {
        assert!(!unfolded(text).contains("Late"), "{}", unfolded(text));
    }
}

#[test]
fn notes_of_other_servers_are_recorded_until_the_status_changes() {
    let mut stored = object(&[event(&format!("{WEEKLY}\r\nCOMMENT:Bring cups"), &[BEN])]);
    for (second, (parameters, comment, expected)) in [
        ("TENTATIVE", "COMMENT;LANGUAGE=en-US:Perhaps\\n", Some("Perhaps")),
        ("TENTATIVE", "", Some("Perhaps")),
        ("DECLINED;X-RESPONSE-COMMENT=\"On leave\"", "", Some("On leave")),
        ("ACCEPTED", "COMMENT:Bring cups", None),
    ]
    .into_iter()
    .enumerate()
    {
        let reply = format!(
            "BEGIN:VCALENDAR\nMETHOD:REPLY\nBEGIN:VEVENT\nUID:1\nDTSTAMP:20260402T00000{second}Z\n\
             ATTENDEE;PARTSTAT={parameters}:mailto:{BEN}\n{comment}\nEND:VEVENT\nEND:VCALENDAR\n"
        );
        stored = after_reply(&stored, &reply.replace("\n\n", "\n"));
        let calendar = parse(&stored);
        let ben = calendar.items().next().unwrap().properties_named("ATTENDEE").last().unwrap();
        assert_eq!(ben.parameter("X-RESPONSE-COMMENT").as_deref(), expected, "{stored}");
    }
}
