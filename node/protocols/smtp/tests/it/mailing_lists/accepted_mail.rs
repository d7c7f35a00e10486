//! Mail that a list has accepted is distributed, held, forwarded or returned.

use posthouse_directory::GroupFolder;
use posthouse_store::{HeldMessage, QuarantineChange, Response};

use super::*;

const KIM: &str = "kim@far.test";
const GENERATED: &str = "Auto-Submitted: auto-generated\r\n";
const SPAM: &str = "X-Posthouse-Rating: junk, 9.0\r\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn denied_post_that_cannot_be_returned_is_held_and_can_be_approved() {
    let site = Site::new(options(), &[]).await;
    site.spool(KIM, LIST, &message(KIM, "collected", "")).await;
    site.spool("", LIST, &message(KIM, "null", "")).await;
    site.spool(KIM, LIST, &message(KIM, "spam", SPAM)).await;
    let requests = site.server.inbox("anna").await;
    assert_eq!(requests.len(), 2, "spam causes no request");
    for (from, subject, fields) in
        [("kim@open.test", "forged", ""), (KIM, "bulk", "Precedence: bulk\r\n")]
    {
        site.relay(from, &[LIST, "anna@example.test"], &message(from, subject, fields)).await;
    }
    assert_eq!(site.sent().len(), 0, "no backscatter");
    site.spool(KIM, LIST, &message(KIM, "proven", "X-Posthouse-Proven: far.test\r\n")).await;
    assert_eq!(site.held(site.id).await, ["collected", "null", "spam", "forged", "bulk", "proven"]);
    site.approve("anna@open.test", reply_address(&requests[0])).await;
    assert_eq!(site.subjects("ben").await, ["collected"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accepted_posts_beyond_the_daily_limit_are_held_with_one_notice() {
    let site = Site::new(options(), &[]).await;
    for _ in 0..13 {
        site.spool(KIM, LIST, &message(KIM, "Offer", "")).await;
    }
    assert_eq!(site.held(site.id).await.len(), 13);
    let notices = site.server.inbox("anna").await;
    assert_eq!(notices.len(), 11);
    assert!(notices[10].contains("More posts"), "{}", notices[10]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inner_list_distributes_what_the_outer_list_has_checked_and_holds_the_rest() {
    use PostingRule::{Allowed, Denied, Moderated};
    let site = Site::new(options(), &[PAL]).await;
    let inner = add_list(&site.server, "sales", &options()).await;
    site.subscribe(site.id, &["sales@example.test"]).await;
    site.subscribe(inner, &[KIM, LIST]).await;
    let rules = |member_posts, non_member_posts| MailingList {
        member_posts,
        non_member_posts,
        ..options()
    };
    for (subject, of_outer, of_inner, copies) in [
        ("default", options(), options(), 2),
        ("open", rules(Allowed, Allowed), options(), 1),
        ("moderated", options(), rules(Allowed, Moderated), 1),
        ("newsletter", options(), rules(Denied, Denied), 1),
    ] {
        site.server.change(Change::put(site.id, &of_outer)).await;
        site.server.change(Change::put(inner, &of_inner)).await;
        site.send(PAL, LIST, subject, "").await;
        assert_eq!(site.sent().len(), copies, "{subject}");
    }
    assert_eq!(site.held(inner).await, ["open", "moderated", "newsletter"]);

    site.server.change(Change::put(inner, &options())).await;
    let forged = message(PAL, "forged", &format!("X-Posthouse-List: {}\r\n", site.id.0));
    let reply = site.relay("news-bounces@example.test", &["sales@example.test"], &forged).await;
    assert!(reply.starts_with("550 5.7.2"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn applications_can_post_and_possible_replies_are_held() {
    let site = Site::new(options(), &[PAL]).await;
    let threaded = format!("{GENERATED}In-Reply-To: <1@x.test>\r\n");
    site.submit(&[LIST], "cron", GENERATED).await;
    site.submit(&[LIST], "ticket", &threaded).await;
    site.submit(&[LIST], "away", "Auto-Submitted: auto-replied\r\n").await;
    site.send(PAL, LIST, "monitor", GENERATED).await;
    site.send(PAL, LIST, "receipt", &threaded).await;
    site.relay("", &[LIST], &message(PAL, "null", "")).await;
    assert_eq!(site.subjects("ben").await, ["cron", "ticket"]);
    assert_eq!(site.held(site.id).await, ["monitor", "receipt", "null"]);
    let reply = site.relay(KIM, &[LIST], &message(KIM, "denied", GENERATED)).await;
    assert!(reply.starts_with("550 5.7.2"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn daily_limit_ends_a_loop_with_an_application() {
    let open = MailingList { non_member_posts: PostingRule::Allowed, ..options() };
    let site = Site::new(open, &[]).await;
    let fields = format!("X-Posthouse-Sender: device\r\n{GENERATED}");
    for number in 1..=201 {
        site.spool(KIM, LIST, &message(KIM, &number.to_string(), &fields)).await;
    }
    assert_eq!(site.held(site.id).await, ["201"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsubscribe_button_is_answered_but_an_automatic_reply_does_not_confirm() {
    let site = Site::new(options(), &[]).await;
    let fields = "Auto-Submitted: auto-replied\r\nX-Apple-Unsubscribe: true\r\n";
    site.submit(&["news-unsubscribe@example.test"], "Unsubscribe", fields).await;
    let [request] = site.server.inbox("ben").await.try_into().unwrap();
    for (fields, status) in [
        (fields, MemberStatus::Subscribed),
        (GENERATED, MemberStatus::Subscribed),
        ("", MemberStatus::Unsubscribed),
    ] {
        site.submit(&[reply_address(&request)], "Re:", fields).await;
        assert_eq!(site.status(BEN), Some(status), "{fields}");
    }
    site.send(KIM, "news-unsubscribe@example.test", "Unsubscribe", fields).await;
    assert_eq!(site.sent().len(), 0, "only members are answered");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_that_fail_reach_the_moderators_unless_they_are_automatic_or_spam() {
    let site = Site::new(options(), &[]).await;
    let commands = ["subscribe", "unsubscribe", "confirm+expired", "reject+expired", "bounces"];
    for command in commands {
        for fields in ["", GENERATED, SPAM] {
            site.spool(
                KIM,
                &format!("news-{command}@example.test"),
                &message(KIM, command, fields),
            )
            .await;
        }
    }
    assert_eq!(site.subjects("anna").await, commands);
    assert_eq!(site.sent().len(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spam_reaches_neither_external_members_nor_external_moderators() {
    let open = MailingList { non_member_posts: PostingRule::Allowed, ..options() };
    let site = Site::new(open, &[PAL]).await;
    let in_domain = format!("X-Posthouse-Junk-In: {}\r\n", site.server.directory.domains()[0].id.0);
    site.spool(KIM, LIST, &message(KIM, "everywhere", SPAM)).await;
    site.spool(KIM, LIST, &message(KIM, "in the domain", &in_domain)).await;
    assert_eq!(site.held(site.id).await, ["everywhere", "in the domain"]);
    let external = MailingList { moderators: vec![PAL.into()], ..options() };
    site.server.change(Change::put(site.id, &external)).await;
    site.spool(KIM, "news-owner@example.test", &message(KIM, "owner", SPAM)).await;
    assert_eq!(site.sent().len(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postmaster_stands_in_for_missing_moderators_members_and_folders() {
    let moderators = vec!["gone@example.test".into(), LIST.into()];
    let site = Site::new(
        MailingList { moderators, non_member_posts: PostingRule::Allowed, ..options() },
        &[],
    )
    .await;
    let list = List::load(&site.server.directory, site.id).unwrap();
    site.server.change(Change::All(list.set_status(BEN, "", MemberStatus::Unsubscribed))).await;
    site.send(PAL, LIST, "for nobody", "").await;
    assert_eq!(site.held(site.id).await, ["for nobody"]);

    let folder = GroupFolder { owner: AccountId(new_id()), folder: 1 };
    site.server.change(Change::put(site.id, &folder)).await;
    let address = format!("{}-folder@example.test", site.id.0.simple());
    site.spool(KIM, &address, &message(KIM, "for the folder", "")).await;
    assert_eq!(
        site.subjects("anna").await,
        ["Approval required for news@example.test: for nobody", "for the folder"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moderators_receive_the_post_if_the_quarantine_is_full() {
    let site = Site::new(options(), &[]).await;
    site.spool(KIM, LIST, &message(KIM, "first", SPAM)).await;
    let lists = MailingLists::new(site.server.mta.clone(), String::new);
    let held = lists.held_posts(&lists.list(site.id).unwrap()).await.unwrap().remove(0);
    let fill = QuarantineChange::Hold {
        delivery: DeliveryId(7),
        copies: vec![(held.mailbox, held.record); HeldMessage::MAX_PER_MAILBOX as usize - 1],
        message: Message(message(KIM, "filler", "").into()),
    };
    let response = site.server.stores.request(Request::ChangeQuarantine(fill)).await.unwrap();
    assert!(matches!(response, Response::Done), "{response:?}");
    site.spool(KIM, LIST, &message(KIM, "last", "")).await;
    assert_eq!(site.subjects("anna").await, ["last"]);
}
