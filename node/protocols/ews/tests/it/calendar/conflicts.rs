//! Tests updates with an outdated change key.

use super::*;

/// Stores an event, and returns its id with the current change key.
async fn put_with_key(user: &TestUser, lines: &str) -> String {
    let id = put(user, lines).await;
    let folder = user.object_folder(Class::Calendar).await;
    let key = STANDARD.encode(postcard::to_vec(&(3_u8, folder.view.folder.modseq)).unwrap());
    id.replace("/>", &format!(" ChangeKey='{key}'/>"))
}

#[tokio::test]
async fn conflict_resolution_decides_about_an_outdated_update() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    for (mode, subject, code, expected) in [
        ("AutoResolve", "Team", "NoError", "SUMMARY:Other"),
        ("AutoResolve", "Mine", "NoError", "SUMMARY:Mine"),
        ("AlwaysOverwrite", "Team", "NoError", "SUMMARY:Team"),
        ("NeverOverwrite", "Team", "ErrorIrresolvableConflict", "SUMMARY:Other"),
    ] {
        let id = put_with_key(anna, SERIES).await;
        put(anna, &SERIES.replace("Team", "Other")).await;
        let subject = format!("<t:Subject>{subject}</t:Subject>");
        let fields = [subject.as_str(), "<t:Location>Hall</t:Location>"];
        let request = update(&format!("ConflictResolution='{mode}'"), &id, &fields);
        assert_eq!(anna.call(&request).await.codes(), [code], "{mode}");
        let text = stored(anna).await;
        assert_contains(&text, &[expected]);
        assert_eq!(text.contains("LOCATION:Hall"), code == "NoError", "{mode}");
    }
}

#[tokio::test]
async fn reply_is_no_conflict_for_never_overwrite() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let invitation = format!(
        "{SERIES}ORGANIZER:mailto:ben@example.test\n\
         ATTENDEE;PARTSTAT=NEEDS-ACTION:mailto:anna@example.test\n"
    );
    let id = put_with_key(anna, &invitation).await;
    put(anna, &invitation.replace("NEEDS-ACTION", "ACCEPTED")).await;
    let category = "<t:Categories><t:String>Red</t:String></t:Categories>";
    anna.ok(&update("ConflictResolution='NeverOverwrite'", &id, &[category])).await;
    assert_contains(&stored(anna).await, &["PARTSTAT=ACCEPTED", "CATEGORIES:Red"]);
}

#[tokio::test]
async fn outdated_update_is_merged() {
    let TestServer { anna, .. } = &TestServer::new().await;
    let id = put_with_key(anna, SERIES).await;
    put(anna, &SERIES.replace("Team", "Other")).await;
    let fields = ["<t:Subject>Team</t:Subject>", "<t:Location>Hall</t:Location>"];
    anna.ok(&update("ConflictResolution='AutoResolve'", &id, &fields)).await;
    assert_contains(&stored(anna).await, &["SUMMARY:Other", "LOCATION:Hall"]);
}
