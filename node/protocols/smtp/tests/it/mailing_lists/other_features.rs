//! Mailing lists in combination with disclaimers, calendars and moderators' replies.

use posthouse_directory::{Disclaimer, GroupFolder};
use posthouse_mta::{Quarantine, Requester};
use posthouse_store::{HoldReason, MailboxId, ObjectSelector, Response};

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disclaimer_never_names_a_hidden_author() {
    let site = Site::new(MailingList { hide_sender: true, ..options() }, &[PAL]).await;
    let outer = add_list(&site.server, "all", &options()).await;
    site.subscribe(outer, &[LIST]).await;
    let enable = async |text: &str| {
        let disclaimer = Disclaimer { enabled: true, text: text.into(), ..Disclaimer::default() };
        site.server.change(Change::put(site.server.directory.domains()[0].id, &disclaimer)).await;
    };
    enable("Sent by {mail}").await;
    for to in [&[LIST][..], &["all@example.test"], &[LIST, "kim@far.test"]] {
        site.submit(to, "Hello", "").await;
        let copies = site.sent();
        assert_eq!(copies.len(), to.len());
        for copy in copies {
            match copy.contains("List-Id:") {
                true => assert!(!copy.contains(BEN), "{copy}"),
                false => assert!(copy.contains("Sent by ben@"), "{copy}"),
            }
        }
    }
    enable("Registered in England").await;
    site.submit(&[LIST], "Hello", "").await;
    assert!(site.only_sent().contains("Registered in England"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moderators_question_leaves_the_post_held() {
    let site =
        Site::new(MailingList { member_posts: PostingRule::Moderated, ..options() }, &[PAL]).await;
    site.send(PAL, LIST, "Offer", "Content-Type: text/plain; name=prices.txt\r\n").await;
    let [request] = site.server.inbox("anna").await.try_into().unwrap();
    let reply = async |request: &str, text| {
        let reply = message("anna@open.test", "Re:", "").replace("How are you?", text);
        site.relay("anna@open.test", &[reply_address(request)], &reply).await;
    };
    reply(&request, "Who is this? Let me ask the lawyer first.").await;
    assert_eq!(site.held(site.id).await, ["Offer"]);
    assert!(request.contains("Attachment: prices[.]txt"), "{request}");
    let [_, question] = site.server.inbox("anna").await.try_into().unwrap();
    reply(&question, "Yes").await;
    assert_eq!(site.subjects("ben").await, ["Offer"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invitation_reaches_the_members_calendars_unless_the_list_hides_authors() {
    const ANNA: &str = "anna@example.test";
    let site = Site::new(options(), &[PAL]).await;
    let fields = "X-Posthouse-Sender: calendar\r\nContent-Type: text/calendar; method=REQUEST\r\n";
    let event = format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:x\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:1\r\n\
         DTSTAMP:20261224T100000Z\r\nDTSTART:20400104T100000Z\r\nORGANIZER:mailto:{ANNA}\r\n\
         ATTENDEE:mailto:{LIST}\r\nEND:VEVENT\r\nEND:VCALENDAR"
    );
    let invitation = message(ANNA, "Meeting", fields).replace("How are you?", &event);
    site.spool(ANNA, LIST, &invitation).await;
    let stored = event_of(&site, "ben").await.replace("\r\n ", "");
    assert!(stored.contains("mailto:ben@example.test"), "{stored}");
    assert!(!site.only_sent().contains("X-Posthouse"));

    site.server.change(Change::put(site.id, &MailingList { hide_sender: true, ..options() })).await;
    site.spool(ANNA, LIST, &invitation).await;
    assert_eq!(site.held(site.id).await, ["Meeting"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_whose_name_has_the_suffix_of_a_command_takes_posts_and_commands() {
    let site = Site::new(options(), &[]).await;
    let id = add_list(&site.server, "it-help", &options()).await;
    site.subscribe(id, &[PAL]).await;
    site.submit(&["it-help@example.test"], "Printer", "").await;
    assert_eq!(field(&site.only_sent(), "List-Help"), "<mailto:it-help-help@example.test>");
    site.submit(&["it-help-owner@example.test"], "Question", "").await;
    assert_eq!(site.subjects("anna").await, ["Question"]);
}

/// Returns the event with the UID 1 in a user's default calendar.
async fn event_of(site: &Site, user: &str) -> String {
    let mailbox = MailboxId(site.server.directory.user_by_login(user).unwrap().id.0);
    let folders =
        site.server.stores.mailbox(mailbox).object_folders_with_defaults(None).await.unwrap();
    let folder = folders.iter().find(|folder| folder.slug == "calendar").unwrap().id;
    let selector = ObjectSelector::Uid("1".into());
    let request =
        Request::Objects { mailbox, folder, selector, after: String::new(), content: true };
    let response = site.server.stores.request(request).await.unwrap();
    let Response::Objects { objects, .. } = response else { panic!("{response:?}") };
    String::from_utf8_lossy(objects[0].content.as_deref().unwrap()).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spam_reaches_the_public_folder_of_a_group_only_by_a_release() {
    let site = Site::new(options(), &[]).await;
    let (server, ben) = (&site.server, site.server.mailbox("ben"));
    server.create_mailbox(AccountId(ben.0), None).await;
    let folder = server.stores.mailbox(ben).folder("Drafts").await.unwrap().id.0;
    let group = AccountKind::Group(GroupInfo::default());
    let orders = posthouse_testkit::account(server.domain, "orders", group);
    let orders = server.put_account(orders).await;
    server.change(Change::put(orders, &GroupFolder { owner: AccountId(ben.0), folder })).await;
    site.send(PAL, "orders@example.test", "Order", "").await;
    let macros = "Content-Type: application/octet-stream; name=prices.xlsm\r\n";
    site.send(PAL, "orders@example.test", "Prices", macros).await;
    assert_eq!(server.folder("ben", "Drafts").await.len(), 1);

    let quarantine = Quarantine::new(server.mta.clone());
    let [held] = quarantine.list(server.mailbox("anna")).await.unwrap().try_into().unwrap();
    assert_eq!(held.record.reason, HoldReason::Attachment("prices.xlsm".into()));
    quarantine.release(&held, &Requester::Administrator("anna".into()), false).await.unwrap();
    server.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(server.folder("ben", "Drafts").await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resending_does_not_authenticate_a_member() {
    let site = Site::new(options(), &[PAL]).await;
    let post = message(PAL, "Forged", &format!("Resent-From: {BEN}\r\n"));
    let reply = site.server.authenticated("ben").await.transaction(BEN, &[LIST], &post).await;
    assert!(reply.starts_with("250"), "{reply}");
    site.server.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.held(site.id).await, ["Forged"]);
}
