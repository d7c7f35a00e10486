//! A mailing list is no route past restrictions, rules, limits or disclaimers.

use posthouse_directory::{Disclaimer, MailLimits, SenderRestrictions};
use posthouse_filter::rules::{
    Condition, Decision, MailRule, MatchType, sending_lock, set_mail_rules,
};

use super::*;

fn id(site: &Site, name: &str) -> AccountId {
    AccountId(site.server.mailbox(name).0)
}

/// Returns the changes that each close a user to external senders.
fn closures(user: AccountId) -> [Change; 2] {
    let closed = SenderRestrictions { authenticated_only: true, ..SenderRestrictions::default() };
    let limits = MailLimits { own_domain_only: true, message_bytes: None };
    [SenderRestrictions::set(user, Some(&closed)), limits.set(user)]
}

fn condition(field: &str, how: MatchType, text: &str) -> Condition {
    Condition { field: field.into(), how, text: text.into() }
}

fn reject_for_carl(further: Option<Condition>) -> Change {
    let mut conditions = vec![condition("recipient", MatchType::Is, "carl@example.test")];
    conditions.extend(further);
    let (name, decision) = ("Carl".into(), Decision::Reject);
    set_mail_rules(&[MailRule { name, conditions, decision, ..MailRule::default() }])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn command_in_the_name_of_a_restricted_user_gets_no_reply() {
    for closure in 0..2 {
        let site =
            Site::new(MailingList { subscription: SubscriptionPolicy::Open, ..options() }, &[])
                .await;
        site.server.set(key::FILTER_JUNK_SCORE, "0").await;
        let carl = site.server.add_user("carl", User::default()).await;
        for user in [id(&site, "ben"), carl] {
            site.server.change(closures(user)[closure].clone()).await;
        }
        for (name, command) in [("ben", "help"), ("ben", "unsubscribe"), ("carl", "subscribe")] {
            let forged = message(&format!("{name}@example.test"), command, "");
            let reply = site.relay(PAL, &[&format!("news-{command}@example.test")], &forged).await;
            assert!(reply.starts_with("250"), "{reply}");
            assert_eq!(site.subjects(name).await, [""; 0], "{command}");
        }
        site.submit(&["news-help@example.test"], "help", "").await;
        assert_eq!(site.subjects("ben").await.len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn owner_address_passes_no_external_mail_to_a_restricted_moderator() {
    for closure in 0..3 {
        let moderators = vec!["carl@example.test".into()];
        let site = Site::new(MailingList { moderators, ..options() }, &[]).await;
        let carl = site.server.add_user("carl", User::default()).await;
        let change = closures(carl).get(closure).cloned();
        site.server.change(change.unwrap_or_else(|| reject_for_carl(None))).await;
        site.send(PAL, "news-owner@example.test", "external", "").await;
        site.submit(&["news-owner@example.test"], "internal", "").await;
        assert_eq!(site.subjects("carl").await, ["internal"]);
        assert_eq!(site.subjects("anna").await, ["external"], "the postmaster stands in");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_for_a_member_of_an_inner_list_tests_the_original_post() {
    let open = MailingList { non_member_posts: PostingRule::Allowed, ..options() };
    let site = Site::new(open.clone(), &["middle@example.test"]).await;
    site.server.add_user("carl", User::default()).await;
    for (name, member) in [("middle", "inner@example.test"), ("inner", "carl@example.test")] {
        site.subscribe(add_list(&site.server, name, &open).await, &[member]).await;
    }
    let mut expected = Vec::new();
    for hide_sender in [false, true] {
        site.server
            .change(Change::put(site.id, &MailingList { hide_sender, ..open.clone() }))
            .await;
        for (field, how, is_rejected) in [
            ("sender", MatchType::Is, true),
            ("from", MatchType::Is, true),
            ("sender", MatchType::Lacks, false),
        ] {
            site.server.change(reject_for_carl(Some(condition(field, how, PAL)))).await;
            let subject = format!("{hide_sender} {field} {how:?}");
            site.send(PAL, LIST, &subject, "").await;
            assert!(site.subjects("ben").await.contains(&subject), "{subject}");
            expected.extend((!is_rejected).then_some(subject));
            assert_eq!(site.subjects("carl").await, expected);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn posts_beyond_the_limit_on_external_recipients_are_held() {
    let site = Site::new(options(), &[PAL, "kim@far.test"]).await;
    site.server.set(key::EXTERNAL_RECIPIENTS_DAILY, "2").await;
    for subject in ["first", "second", "third"] {
        site.submit(&[LIST], subject, "").await;
    }
    assert_eq!(site.sent().len(), 4);
    site.server.set(key::EXTERNAL_RECIPIENTS_DAILY, "0").await;
    let now = site.server.directory.clock_status().stamp();
    site.server.change(sending_lock::set_locked(id(&site, "ben"), true, now)).await;
    site.submit(&[LIST], "locked", "").await;
    assert_eq!(site.sent(), [""; 0]);
    assert_eq!(site.held(site.id).await, ["third", "locked"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn external_members_get_the_disclaimer_for_external_recipients() {
    let site = Site::new(options(), &[PAL]).await;
    let text = "Sent by {mail}".into();
    let disclaimer =
        Disclaimer { enabled: true, external_only: true, text, ..Disclaimer::default() };
    site.server.change(Change::put(site.server.domain, &disclaimer)).await;
    for (hide_sender, author) in [(false, BEN), (true, LIST)] {
        site.server.change(Change::put(site.id, &MailingList { hide_sender, ..options() })).await;
        site.submit(&[LIST], "Hello", "").await;
        let copy = site.only_sent();
        assert_eq!(copy.matches("Sent by").count(), 1, "{copy}");
        assert!(copy.contains(&format!("Sent by {author}")), "{copy}");
        let local = site.server.inbox("ben").await.pop().unwrap();
        assert!(!local.contains("Sent by"), "{local}");
        assert!(!hide_sender || !local.contains(&id(&site, "ben").0.to_string()), "{local}");
    }
}
