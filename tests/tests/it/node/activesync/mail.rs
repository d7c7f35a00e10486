//! The synchronisation of mail folders, and sending.

use anyhow::{Context, Result};
use posthouse_tests::{
    activesync::{
        DRAFTS, Element, INBOX, Phone, SENT, TRASH, add, change, delete, options,
        tags::{air_sync, base, compose, email, email2, estimate},
    },
    cluster::{TIMEOUT, wait},
    node::TestNode,
};

use super::{append, commands, imap, move_item, phone_with, statuses};

fn estimate(phone: &Phone, id: &str) -> Result<usize> {
    let collection = estimate::Collection
        .of([air_sync::SyncKey.text(&phone.folders[id].key), estimate::CollectionId.text(id)]);
    let response =
        phone.send(&estimate::GetItemEstimate.of([estimate::Collections.of([collection])]))?;
    let found = response.at(&[estimate::Response, estimate::Collection]);
    found.and_then(|one| one.parse(estimate::Estimate)).with_context(|| format!("{response:?}"))
}

#[test]
fn mail_arrives_newest_first_and_follows_the_filter() -> Result<()> {
    let node = TestNode::start()?;
    let (mut imap, mut phone) = (imap(&node, "anna")?, Phone::set_up(&node, "anna", "phone")?);
    for (subject, age) in [("a", 400), ("b", 20), ("c", 5), ("d", 100), ("e", 0), ("f", 0)] {
        append(&mut imap, "INBOX", subject, age, "Hello.")?;
    }
    let inbox = phone.id(INBOX);
    // Samsung adds options for text messages, which must not replace those for mail.
    let sms = air_sync::Options.of([air_sync::Class.text("SMS"), air_sync::FilterType.text(0)]);
    phone.folder_mut(&inbox).parameters = vec![air_sync::WindowSize.text(2), sms, options(3)];
    assert!(phone.sync_once(&inbox, &[])?.has(air_sync::MoreAvailable));
    assert_eq!(phone.folders[&inbox].values(email::Subject), ["e", "f"]);
    assert_eq!(estimate(&phone, &inbox)?, 1);
    // Options that are left out stay in force.
    phone.folder_mut(&inbox).parameters = vec![air_sync::WindowSize.text(1)];
    assert_eq!(phone.sync(&inbox)?.values(email::Subject), ["c", "e", "f"]);
    for (filter, expected) in [(0, "abcdef"), (1, "ef"), (5, "bcef")] {
        phone.folder_mut(&inbox).parameters = vec![air_sync::WindowSize.text(1), options(filter)];
        assert_eq!(phone.sync(&inbox)?.values(email::Subject).concat(), expected);
    }

    // The changes of messages outside the filter are not sent, and an idle response has a body.
    imap.ok("SELECT INBOX")?;
    imap.ok("STORE 1:* +FLAGS (\\Seen)")?;
    assert_eq!(estimate(&phone, &inbox)?, 4);
    assert_eq!(phone.sync(&inbox)?.values(email::Read), ["1"; 4]);
    let key = phone.folders[&inbox].key.clone();
    let idle = phone.sync_once(&inbox, &[])?;
    assert_eq!((commands(&idle), idle.text_of(air_sync::SyncKey)), (vec![], Some(&*key)));
    assert_eq!(estimate(&phone, &inbox)?, 0);
    Ok(())
}

#[test]
fn older_keys_and_a_copied_profile_stay_valid_across_a_restart() -> Result<()> {
    let mut node = TestNode::start()?;
    let (mut imap, mut phone) = (imap(&node, "anna")?, Phone::set_up(&node, "anna", "phone")?);
    let inbox = phone.id(INBOX);
    phone.sync(&inbox)?;
    let mut copy = phone.clone();
    for subject in ["a", "b", "c", "d", "e", "f"] {
        append(&mut imap, "INBOX", subject, 0, "Hello.")?;
        phone.sync(&inbox)?;
    }
    node.kill()?;
    node.spawn()?;
    for phone in [&mut copy, &mut phone] {
        phone.connection.address = node.port("https");
        assert_eq!(phone.folder_sync()?, 0);
        assert_eq!(phone.sync(&inbox)?.values(email::Subject).concat(), "abcdef");
    }
    Ok(())
}

#[test]
fn responses_are_limited_in_size_and_broken_messages_block_nothing() -> Result<()> {
    let node = TestNode::start()?;
    let (mut imap, mut phone) = (imap(&node, "anna")?, Phone::set_up(&node, "anna", "phone")?);
    append(&mut imap, "INBOX", "old", 900, "Hello.")?;
    for subject in ["1", "2", "3", "4"] {
        append(&mut imap, "INBOX", subject, 0, &format!("{}\r\n", "x".repeat(78)).repeat(10_000))?;
    }
    append(&mut imap, "INBOX", "=?utf-8?q?bad=00=01?=\r\nContent-Type: multipart/mixed", 0, "--")?;
    let inbox = phone.id(INBOX);
    phone.folder_mut(&inbox).parameters = vec![options(0)];
    let first = phone.sync_once(&inbox, &[])?;
    assert!(first.has(air_sync::MoreAvailable) && first.size() < 3 << 20, "{}", first.size());
    let subjects = phone.sync(&inbox)?.values(email::Subject);
    assert_eq!(
        subjects.iter().map(|one| one.trim()).collect::<Vec<_>>(),
        ["1", "2", "3", "4", "bad", "old"]
    );
    Ok(())
}

#[test]
fn own_changes_are_not_echoed_and_moves_name_the_new_id() -> Result<()> {
    let node = TestNode::start()?;
    let (mut imap, mut phone) = (imap(&node, "anna")?, Phone::set_up(&node, "anna", "phone")?);
    let mut outlook = phone_with(&node, "14.0", "WindowsOutlook15")?;
    for subject in ["a", "b", "c", "d"] {
        append(&mut imap, "INBOX", subject, 0, "Hello.")?;
    }
    let (inbox, trash, archive) = (phone.id(INBOX), phone.id(TRASH), phone.id_by_name("Archive")?);
    let all = phone.sync(&inbox)?;
    let [a, b, c, d] =
        ["a", "b", "c", "d"].map(|subject| all.find(email::Subject, subject).unwrap());
    let response = phone.sync_once(&inbox, &[change(&a, [email::Read.flag(true)]), delete(&b)])?;
    assert_eq!((commands(&response), statuses(&response)), (vec![], vec![]));
    assert_eq!(phone.sync(&trash)?.values(email::Subject), ["b"]);
    assert_eq!(outlook.sync(&inbox)?.items[&a].flag_of(email::Read), Some(true));

    phone.sync(&archive)?;
    let moved = move_item(&phone, &c, &inbox, &archive)?;
    assert_eq!(move_item(&phone, &c, &inbox, &archive)?, moved, "a repeated request");
    assert_eq!(phone.sync(&archive)?.items.keys().collect::<Vec<_>>(), [&moved]);
    assert_eq!(phone.sync(&inbox)?.values(email::Subject), ["a", "d"]);

    // Outlook keeps the message under its new id, and is still told of later changes.
    let data = outlook.sync(&archive)?.items[&moved].clone();
    let moved = move_item(&outlook, &d, &inbox, &archive)?;
    outlook.folder_mut(&archive).items.insert(moved.clone(), data);
    assert!(!commands(&outlook.sync_once(&archive, &[])?).contains(&air_sync::Add));
    phone.sync(&archive)?;
    phone.sync_once(&archive, &[delete(&moved)])?;
    assert_eq!(commands(&outlook.sync_once(&archive, &[])?), [air_sync::Delete]);
    Ok(())
}

/// Sends commands, loses the response, and sends them again.
fn sync_twice(phone: &mut Phone, id: &str, commands: &[Element]) -> Result<Element> {
    phone.send(&phone.sync_request(id, commands))?;
    phone.sync_once(id, commands)
}

#[test]
fn a_draft_that_is_edited_after_a_lost_response_keeps_its_last_version() -> Result<()> {
    let node = TestNode::start()?;
    let (mut phone, mut other) =
        (Phone::set_up(&node, "anna", "one")?, Phone::set_up(&node, "anna", "two")?);
    let (drafts, subject) = (phone.id(DRAFTS), |text| [email::Subject.text(text)]);
    phone.sync(&drafts)?;
    phone.send(&phone.sync_request(&drafts, &[add("1", subject("a"))]))?;
    let id = phone.add(&drafts, subject("b"))?;
    assert_eq!(other.sync(&drafts)?.values(email::Subject), ["b"]);
    for text in ["c", "d"] {
        phone.send(&phone.sync_request(&drafts, &[change(&id, subject(text))]))?;
        assert_eq!(other.sync(&drafts)?.values(email::Subject), [text]);
    }
    let send = change(&id, [email::To.text("bob@example.test")]).with(email2::Send.empty());
    assert_eq!(statuses(&phone.sync_once(&drafts, &[send])?), [0; 0]);
    assert!(phone.sync(&drafts)?.items.is_empty() && other.sync(&drafts)?.items.is_empty());
    assert_eq!(other.sync(&other.id(SENT))?.values(email::Subject), ["d"]);
    Ok(())
}

#[test]
fn repeated_requests_store_and_send_a_message_once() -> Result<()> {
    let node = TestNode::start()?;
    let (mut anna, mut bob) =
        (Phone::set_up(&node, "anna", "phone")?, Phone::set_up(&node, "bob", "phone")?);
    let (drafts, sent, inbox) = (anna.id(DRAFTS), anna.id(SENT), bob.id(INBOX));
    anna.sync(&drafts)?;
    let body = base::Body.of([base::Type.text(1), base::Data.text("Grüße")]);
    let draft = add("1", [email::To.text("bob@example.test"), email::Subject.text("First"), body]);
    assert_eq!(statuses(&sync_twice(&mut anna, &drafts, &[draft])?), [1]);
    let id = anna.sync(&drafts)?.find(email::Subject, "First")?;
    assert_eq!(
        statuses(&sync_twice(&mut anna, &drafts, &[change(&id, [email::Subject.text("Offer")])])?),
        [0; 0]
    );
    assert_eq!(anna.sync(&drafts)?.values(email::Subject), ["Offer"]);
    let send = change(&anna.folders[&drafts].find(email::Subject, "Offer")?, [])
        .with(email2::Send.empty());
    assert_eq!(statuses(&sync_twice(&mut anna, &drafts, &[send])?), [0; 0]);
    assert!(anna.sync(&drafts)?.items.is_empty());

    bob.folder_mut(&inbox).parameters = vec![options(0)];
    let original = wait(TIMEOUT, || bob.sync(&inbox)?.find(email::Subject, "Offer"))?;
    let reply = compose::SmartReply.of([
        compose::ClientId.text("1"),
        compose::SaveInSentItems.empty(),
        compose::Source.of([compose::FolderId.text(&inbox), compose::ItemId.text(&original)]),
        compose::Mime.opaque("To: anna@example.test\r\nSubject: Re: Offer\r\n\r\nThanks.\r\n"),
    ]);
    assert_eq!([bob.connection.send(&reply)?, bob.connection.send(&reply)?], [None, None]);
    let own_inbox = anna.id(INBOX);
    let id = wait(TIMEOUT, || anna.sync(&own_inbox)?.find(email::Subject, "Re: Offer"))?;
    let text = anna.folders[&own_inbox].items[&id].at(&[base::Body, base::Data]).unwrap().as_text();
    assert!(text.contains("Thanks.") && text.contains("Grüße"), "{text}");
    assert_eq!(bob.sync(&inbox)?.values(email2::LastVerbExecuted), ["1"]);
    assert_eq!(anna.sync(&own_inbox)?.items.len(), 1);
    assert_eq!(anna.sync(&sent)?.values(email::Subject), ["Offer"]);
    assert_eq!(bob.sync(&bob.id(SENT))?.values(email::Subject), ["Re: Offer"]);
    Ok(())
}

#[test]
fn redirected_message_goes_only_to_its_resent_recipients() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["queue", "hold"])?;
    let message = "Resent-From: anna@example.test\r\nResent-To: new@remote.example\r\n\
        From: carla@paper.example\r\nTo: first@remote.example\r\nSubject: Offer\r\n\r\nHello.\r\n";
    let send = compose::SendMail.of([compose::ClientId.text("1"), compose::Mime.opaque(message)]);
    assert_eq!(Phone::set_up(&node, "anna", "phone")?.connection.send(&send)?, None);
    let entry =
        wait(TIMEOUT, || node.json(["queue", "list"])?.get(0).cloned().context("not queued"))?;
    assert_eq!(entry["sender"], "anna@example.test");
    let recipients = entry["recipients"].as_array().context("no recipients")?;
    assert_eq!(recipients.len(), 1, "{entry}");
    assert_eq!(recipients[0]["address"], "new@remote.example");
    Ok(())
}

#[test]
fn a_draft_and_its_attachments_keep_their_ids_on_every_device() -> Result<()> {
    let node = TestNode::start()?;
    let mut phone = Phone::set_up(&node, "anna", "one")?;
    let mut other = Phone::set_up(&node, "anna", "two")?;
    let drafts = phone.id(DRAFTS);
    phone.sync(&drafts)?;
    let id = phone.add(&drafts, [email::Subject.text("Offer")])?;
    other.sync(&drafts)?;
    let mut references = Vec::new();
    for name in ["a", "b", "c"] {
        let file = base::Add.of([
            base::ClientId.text(name),
            base::DisplayName.text(name),
            base::Content.opaque("PDF"),
        ]);
        let response = phone.sync_once(&drafts, &[change(&id, [base::Attachments.of([file])])])?;
        let data = response.at(&[air_sync::Responses, air_sync::Change, air_sync::ApplicationData]);
        let path = [base::Attachments, base::Attachment, base::FileReference];
        references.push(data.and_then(|data| data.at(&path)).context("no reference")?.clone());
        assert_eq!(commands(&other.sync_once(&drafts, &[])?), [air_sync::Change]);
    }
    let kept = references.pop();
    for reference in references {
        let removal = change(&id, [base::Attachments.of([base::Delete.of([reference])])]);
        assert_eq!(statuses(&phone.sync_once(&drafts, &[removal])?), [0; 0]);
    }
    let files = other.sync(&drafts)?.items[&id].child(base::Attachments).context("no files")?;
    let files: Vec<_> = files.children().iter().map(|one| one.child(base::FileReference)).collect();
    assert_eq!(files, [kept.as_ref()]);
    move_item(&phone, &id, &drafts, &phone.id(TRASH))?;
    assert!(other.sync(&drafts)?.items.is_empty());
    Ok(())
}

#[test]
fn a_draft_that_cannot_be_sent_keeps_its_final_text() -> Result<()> {
    let node = TestNode::start()?;
    let mut phone = Phone::set_up(&node, "anna", "one")?;
    let drafts = phone.id(DRAFTS);
    phone.sync(&drafts)?;
    let id = phone.add(&drafts, [email::Subject.text("First")])?;
    // The draft has no recipient.
    let send = change(&id, [email::Subject.text("Final")]).with(email2::Send.empty());
    assert_eq!(statuses(&phone.sync_once(&drafts, &[send])?), [6]);
    let mut other = Phone::set_up(&node, "anna", "two")?;
    assert_eq!(other.sync(&drafts)?.find(email::Subject, "Final")?, id);
    phone.sync_once(&drafts, &[delete(&id)])?;
    assert!(other.sync(&drafts)?.items.is_empty());
    Ok(())
}
