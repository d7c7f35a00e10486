//! Tests that restrictions, block lists, rules and journaling apply by every route, and that reports
//! do not disclose a route.

use std::net::Ipv4Addr;

use posthouse_directory::{
    AccountId, AccountKind, Change, DomainId, GroupInfo, LeaverMail, MailLimits, MailingList,
    PostingRule, ResourceInfo, SenderRestrictions, User, key, new_id,
};
use posthouse_filter::rules::{
    Condition, Decision, MailRule, MailScope, MatchType, SenderList, set_mail_rules,
    set_sender_list,
};
use posthouse_mta::{AuthenticatedUser, PostTarget};
use posthouse_smtp_proto::Reply;
use posthouse_store::MailboxId;
use posthouse_testkit::account;

use crate::{
    generated_mail::change_meeting,
    journaling::{journal_to, recipient_lines, start_archive},
    routing_rules::{ANNA, BEN, PAL, Route, recipients, rule, start},
    support::{NextHop, Script, TestServer, next_hop::WELL_BEHAVED},
};

const BOARD: &str = "board@example.test";
const STAFF: &str = "staff@example.test";
const OUT: &str = "out@example.test";
/// With PIPELINING, the mock would record an empty message for each rejected recipient.
const REFUSING: Script = Script {
    extensions: &["hop.test"],
    rcpt: &[("friend", "550 5.1.1 <friend@partner.test> is unknown")],
    ..WELL_BEHAVED
};

fn id(site: &TestServer, name: &str) -> AccountId {
    AccountId(site.mailbox(name).0)
}

fn owner(site: &TestServer, address: &str) -> AccountId {
    site.directory.address_owner(address).unwrap().id
}

async fn add_group(site: &TestServer, name: &str, members: Vec<AccountId>) -> AccountId {
    let group = AccountKind::Group(GroupInfo { members, ..GroupInfo::default() });
    site.put_account(account(site.domain, name, group)).await
}

/// Sends a message with these SMTP parameters, and waits until the queue has finished.
async fn send(site: &TestServer, from: &str, to: &str, fields: &str) {
    let mut client = site.transfer().await;
    client.expect("EHLO sender.test", 250).await;
    client.expect(&format!("MAIL FROM:{from}"), 250).await;
    client.expect(&format!("RCPT TO:{to}"), 250).await;
    client.expect("DATA", 354).await;
    client.send(format!("{fields}Subject: offer\r\n\r\nprices\r\n").as_bytes()).await;
    client.expect(".", 250).await;
    site.wait_for_spool(<[_]>::is_empty).await;
}

/// The ways in which mail can reach the group `board`, whose member Carl alone may write to it.
#[derive(Clone, Copy, Debug)]
enum Way {
    ParentGroup,
    MailingList,
    Room,
    RoleAddress,
    LeaverForward,
    RuleForward,
    Invitation,
    Bounce,
    AutomaticReply,
}

impl Way {
    async fn send(self, site: &TestServer) {
        let (pal, board) = (format!("<{PAL}>"), format!("<{BOARD}>"));
        match self {
            Self::ParentGroup => send(site, &pal, &format!("<{STAFF}>"), "").await,
            Self::MailingList => {
                let open = MailingList {
                    non_member_posts: PostingRule::Allowed,
                    ..MailingList::default()
                };
                site.change(Change::put(owner(site, STAFF), &open)).await;
                send(site, &pal, &format!("<{STAFF}>"), &format!("From: {PAL}\r\n")).await;
            }
            Self::Room => {
                let room =
                    ResourceInfo { managers: vec![owner(site, STAFF)], ..ResourceInfo::default() };
                site.put_account(account(site.domain, "room", AccountKind::Resource(room))).await;
                send(site, &pal, "<room@example.test>", "").await;
            }
            Self::RoleAddress => {
                site.add_alias("abuse", &["board"]).await;
                send(site, &pal, "<abuse@example.test>", "").await;
            }
            Self::LeaverForward => {
                let forward = LeaverMail::Forward { to: "board".into(), copy: false };
                site.change(LeaverMail::set(id(site, "eve"), Some(&forward))).await;
                send(site, &pal, "<eve@example.test>", "").await;
            }
            Self::RuleForward => {
                site.set_script("ben", &format!("redirect \"{STAFF}\";")).await;
                send(site, &pal, &format!("<{BEN}>"), "").await;
            }
            Self::Invitation => {
                change_meeting(site, STAFF, true).await;
                site.wait_for_spool(<[_]>::is_empty).await;
            }
            Self::Bounce => send(site, &board, &format!("<{OUT}>"), "").await,
            Self::AutomaticReply => {
                site.set_script("ben", "require \"vacation\"; vacation \"Away\";").await;
                send(site, &board, &format!("<{BEN}>"), &format!("To: {BEN}\r\n")).await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restricted_group_is_closed_by_every_route() {
    // The second column is the user who gets the message in either case, or instead.
    for (way, other) in [
        (Way::ParentGroup, Some("dora")),
        (Way::MailingList, Some("dora")),
        (Way::Room, Some("dora")),
        (Way::RoleAddress, Some("anna")),
        (Way::LeaverForward, Some("eve")),
        (Way::RuleForward, Some("dora")),
        (Way::Invitation, Some("dora")),
        (Way::Bounce, None),
        (Way::AutomaticReply, None),
    ] {
        for is_closed in [false, true] {
            let (site, _partner) = start(&[], REFUSING).await;
            let carl = site.add_user("carl", User::default()).await;
            let dora = site.add_user("dora", User::default()).await;
            let board = add_group(&site, "board", vec![carl]).await;
            add_group(&site, "staff", vec![board, dora]).await;
            let only = is_closed.then(|| vec![board]);
            let restrictions = SenderRestrictions { only, ..SenderRestrictions::default() };
            site.change(SenderRestrictions::set(board, Some(&restrictions))).await;
            way.send(&site).await;
            assert_eq!(site.inbox("carl").await.len(), usize::from(!is_closed), "{way:?}");
            if let Some(other) = other.filter(|_| is_closed) {
                assert_eq!(site.inbox(other).await.len(), 1, "{way:?}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restricted_user_gets_answers_only_to_own_mail() {
    for is_limited in [false, true] {
        let (site, _partner) = start(&[], REFUSING).await;
        let ben = id(&site, "ben");
        let closed =
            SenderRestrictions { authenticated_only: true, ..SenderRestrictions::default() };
        let change = match is_limited {
            true => MailLimits { own_domain_only: true, message_bytes: None }.set(ben),
            false => SenderRestrictions::set(ben, Some(&closed)),
        };
        site.change(change).await;
        site.add_user("carl", User::default()).await;
        for name in ["anna", "carl"] {
            site.set_script(name, "require \"vacation\"; vacation \"Away\";").await;
        }
        for to in [OUT, "carl@example.test"] {
            send(&site, &format!("<{BEN}>"), &format!("<{to}>"), &format!("To: {to}\r\n")).await;
            assert!(site.inbox("ben").await.is_empty(), "{to}");
        }
        let own = format!("From: {BEN}\r\nTo: {ANNA}\r\nSubject: own\r\n\r\ntext\r\n");
        site.authenticated("ben").await.mail(BEN, &[ANNA], &own).await;
        assert!(site.wait_for_inbox("ben", 1).await[0].contains("Away"));
    }
}

async fn start_sender(site: &TestServer) -> NextHop {
    site.dns.domain("sender.test", "127.0.0.4");
    NextHop::start("127.0.0.4", site.remote_port, WELL_BEHAVED).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_name_only_the_address_that_the_sender_used() {
    for (script, parameters, action) in [
        (WELL_BEHAVED, "NOTIFY=SUCCESS", "relayed"),
        (REFUSING, "NOTIFY=FAILURE", "failed"),
        (REFUSING, "ORCPT=rfc822;friend@partner.test", "failed"),
    ] {
        let (site, partner) = start(&[], script).await;
        let sender = start_sender(&site).await;
        send(&site, "<bob@sender.test>", &format!("<{OUT}> {parameters}"), "").await;
        let report = sender.wait(1).await.remove(0);
        let named = format!("Final-Recipient: rfc822; {OUT}\r\nAction: {action}\r\n");
        assert!(report.contains(&named), "{report}");
        assert!(!report.contains("friend") && !report.contains("partner.test"), "{report}");
        // The next hop would name the target in a receipt of its own.
        assert!(!partner.commands().iter().any(|line| line.contains("SUCCESS")));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bounce_that_returns_the_message_is_journaled_and_screened() {
    const FULL: &str = "<bob@sender.test> RET=FULL";
    let (site, _partner) = start(&[], REFUSING).await;
    let (sender, archive) = (start_sender(&site).await, start_archive(&site).await);
    journal_to(&site, "journal", &[MailScope::Outbound]).await;
    send(&site, FULL, &format!("<{OUT}>"), "").await;
    assert!(sender.wait(1).await[0].contains("prices"));
    let reports = archive.wait(2).await;
    let is_of_bounce = |report: &String| recipient_lines(report) == ["Recipient: bob@sender.test"];
    assert!(reports.iter().any(is_of_bounce), "{reports:?}");

    let text = "@sender.test".into();
    let condition = Condition { field: "recipient".into(), how: MatchType::Contains, text };
    let reject = rule(MailScope::Outbound, Decision::Reject, "");
    site.change(set_mail_rules(&[MailRule { conditions: vec![condition], ..reject }])).await;
    send(&site, FULL, &format!("<{OUT}>"), "X-Attempt: 2\r\n").await;
    assert_eq!(recipients(&sender).len(), 1);
    assert!(site.wait_for_inbox("anna", 1).await[0].contains("prices"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copy_of_a_rule_is_journaled() {
    let (site, _partner) =
        start(&[rule(MailScope::Internal, Decision::Copy, PAL)], WELL_BEHAVED).await;
    let archive = start_archive(&site).await;
    journal_to(&site, "journal", &[MailScope::Outbound]).await;
    Route::SmtpSubmission.send(&site, &[BEN], "").await.unwrap();
    assert_eq!(recipient_lines(&archive.wait(1).await[0]), [format!("Recipient: {PAL}")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn article_is_journaled_and_subject_to_internal_rules() {
    let (site, _partner) = start(&[], WELL_BEHAVED).await;
    let archive = start_archive(&site).await;
    journal_to(&site, "journal", &[MailScope::Internal]).await;
    let mailbox = MailboxId(site.add_user("board", User::default()).await.0);
    let folder = site.stores.mailbox(mailbox).folder("INBOX").await.unwrap();
    let groups = [PostTarget { name: "example.news", mailbox, folder: &folder }];
    let user = AuthenticatedUser {
        account: id(&site, "anna"),
        acting: None,
        name: "anna".into(),
        max_message_size: None,
        default_domain: "example.test".into(),
    };
    let article = format!("From: {ANNA}\r\nSubject: offer\r\n\r\nprices\r\n").into_bytes();
    let post =
        || site.mta.post_article(Ipv4Addr::LOCALHOST.into(), &user, &groups, article.clone());
    post().await.unwrap();
    assert_eq!(recipient_lines(&archive.wait(1).await[0]), ["To: example.news@nntp.invalid"]);
    for decision in [Decision::Reject, Decision::Hold] {
        site.change(set_mail_rules(&[rule(MailScope::Internal, decision, "")])).await;
        assert_eq!(post().await.unwrap_err().reply, Reply::RuleRejected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn route_into_another_domain_obeys_the_block_lists_of_both() {
    for (is_blocked_in_branch, to) in [
        (true, &["desk@example.test"][..]),
        (true, &["news@example.test"][..]),
        (false, &["desk@example.test", "yan@branch.test"][..]),
    ] {
        let (site, _partner) = start(&[], WELL_BEHAVED).await;
        let branch = DomainId(new_id());
        site.put_domain(branch, "branch.test", &[]).await;
        for name in ["yan", "zoe"] {
            site.put_account(account(branch, name, AccountKind::User(User::default()))).await;
        }
        site.add_alias("desk", &["zoe@branch.test"]).await;
        let news = add_group(&site, "news", vec![owner(&site, "zoe@branch.test")]).await;
        let open = MailingList { non_member_posts: PostingRule::Allowed, ..MailingList::default() };
        site.change(Change::put(news, &open)).await;
        let list = SenderList { allow: Vec::new(), block: vec!["good.test".into()] };
        let domain = if is_blocked_in_branch { branch } else { site.domain };
        site.change(set_sender_list(domain.0, &list)).await;
        Route::External.send(&site, to, "").await.unwrap();
        site.wait_for_spool(<[_]>::is_empty).await;
        assert_eq!(site.folder("zoe@branch.test", "Junk").await.len(), 1, "{to:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inbound_rule_for_a_recipient_holds_through_aliases_groups_and_lists() {
    let condition = Condition { field: "recipient".into(), how: MatchType::Is, text: ANNA.into() };
    let reject = rule(MailScope::Inbound, Decision::Reject, "");
    let reject = MailRule { conditions: vec![condition.clone()], ..reject };
    let (site, partner) = start(std::slice::from_ref(&reject), WELL_BEHAVED).await;
    add_group(&site, "staff", vec![id(&site, "anna"), id(&site, "ben")]).await;
    for to in [ANNA, "anna+x@example.test", "anna@example.org", "info@example.test"] {
        assert!(Route::External.send(&site, &[to], "").await.is_err(), "{to}");
    }
    let redirect = MailRule { decision: Decision::Redirect, address: PAL.into(), ..reject.clone() };
    let rules = [reject.clone(), redirect];
    for (index, rule) in rules.clone().into_iter().enumerate() {
        site.change(set_mail_rules(&[rule])).await;
        Route::External.send(&site, &[STAFF], &format!("X-Attempt: {index}\r\n")).await.unwrap();
        site.wait_for_inbox("ben", index + 1).await;
        site.wait_for_spool(<[_]>::is_empty).await;
        assert!(site.inbox("anna").await.is_empty());
        assert_eq!(recipients(&partner), [PAL][..index]);
    }
    let news = add_group(&site, "news", vec![id(&site, "anna"), id(&site, "ben")]).await;
    let open = MailingList {
        member_posts: PostingRule::Allowed,
        non_member_posts: PostingRule::Allowed,
        ..MailingList::default()
    };
    site.change(Change::put(news, &open)).await;
    for (index, rule) in rules.into_iter().enumerate() {
        site.change(set_mail_rules(&[rule])).await;
        let fields = format!("X-Post: {index}\r\n");
        Route::External.send(&site, &["news@example.test"], &fields).await.unwrap();
        site.wait_for_inbox("ben", index + 3).await;
        site.wait_for_spool(<[_]>::is_empty).await;
        assert!(site.inbox("anna").await.is_empty());
        assert_eq!(recipients(&partner), [PAL, PAL][..=index]);
    }
    let for_ben = vec![Condition { text: BEN.into(), ..condition }];
    let rules = [MailRule { conditions: for_ben, ..reject.clone() }, reject];
    site.change(set_mail_rules(&rules)).await;
    assert!(Route::External.send(&site, &[STAFF], "").await.unwrap_err().contains("Offers"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attached_message_shows_its_bcc_to_no_recipient() {
    let (site, partner) = start(&[], WELL_BEHAVED).await;
    let forward = format!(
        "From: {ANNA}\r\nSubject: Fwd\r\nContent-Type: message/rfc822\r\n\r\n\
         Bcc: lawyer@firm.test\r\nSubject: offer\r\n\r\nprices\r\n"
    );
    site.authenticated("anna").await.mail(ANNA, &[BEN, PAL], &forward).await;
    for copy in [site.wait_for_inbox("ben", 1).await.remove(0), partner.wait(1).await.remove(0)] {
        assert!(copy.contains("prices") && !copy.contains("lawyer"), "{copy}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postmaster_gets_the_bounce_of_a_device_that_sends_as_a_restricted_group() {
    let (site, _partner) = start(&[], REFUSING).await;
    site.set(key::SMTP_SENDING_NETWORKS, "\"127.0.0.1\"").await;
    let board = add_group(&site, "board", vec![id(&site, "ben")]).await;
    let closed = SenderRestrictions { authenticated_only: true, ..SenderRestrictions::default() };
    site.change(SenderRestrictions::set(board, Some(&closed))).await;
    send(&site, &format!("<{BOARD}>"), "<friend@partner.test>", "").await;
    assert!(site.wait_for_inbox("anna", 1).await[0].contains("Action: failed"));
    assert!(site.inbox("ben").await.is_empty());
}
