//! Tests for mailing lists, from the SMTP dialogue to the members' servers.

mod accepted_mail;
mod other_features;
mod restrictions;

use std::{collections::HashSet, sync::atomic::Ordering, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_cluster::GroupId;
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, GroupInfo, MailingList, MemberStatus,
    PostingRule, ReplyToMode, SubscriptionPolicy, User, key, new_id,
};
use posthouse_filter::dkim::DkimKeys;
use posthouse_mta::{List, MailingLists, dkim_secret_name};
use posthouse_store::{DeliveryId, Envelope, Message, RelayRecipient, Request};
use ring::{
    digest::{SHA256, digest},
    signature::{Ed25519KeyPair, KeyPair},
};

use crate::support::{NextHop, Script, TestServer, enqueue_at, next_hop::WELL_BEHAVED};

const LIST: &str = "news@example.test";
const BEN: &str = "ben@example.test";
const PAL: &str = "pal@far.test";
const DAY: Duration = Duration::from_secs(24 * 3600);

/// A server with the list `news`, whose moderator is Anna and whose group contains Ben.
struct Site {
    server: TestServer,
    hop: NextHop,
    id: AccountId,
}

fn options() -> MailingList {
    MailingList { moderators: vec!["anna@example.test".into()], ..MailingList::default() }
}

async fn add_list(server: &TestServer, name: &str, options: &MailingList) -> AccountId {
    let (id, ben) = (AccountId(new_id()), server.directory.user_by_login("ben").unwrap());
    let group = Account {
        id,
        name: name.into(),
        display_name: "News".into(),
        addresses: vec![name.into()],
        kind: AccountKind::Group(GroupInfo { members: vec![ben.id], ..GroupInfo::default() }),
        ..Account::clone(&ben)
    };
    let changes = vec![Change::PutAccount(Box::new(group)), Change::put(id, options)];
    server.change(Change::All(changes)).await;
    id
}

/// Returns the text between two markers.
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).unwrap_or_else(|| panic!("no {start} in {text}"));
    rest.split(end).next().unwrap()
}

fn field(message: &str, name: &str) -> String {
    let unfolded = format!("\r\n{message}").replace("\r\n ", " ").replace("\r\n\t", " ");
    between(&unfolded, &format!("\r\n{name}: "), "\r\n").to_owned()
}

fn reply_address(notice: &str) -> &str {
    between(notice, "Reply-To: <", ">")
}

fn message(from: &str, subject: &str, fields: &str) -> String {
    format!(
        "From: {from}\r\nTo: {LIST}\r\nSubject: {subject}\r\nMessage-ID: <{}@x.test>\r\n\
         Date: Thu, 24 Dec 2026 10:00:00 +0000\r\n{fields}\r\nHow are you?\r\n",
        new_id()
    )
}

impl Site {
    async fn new(options: MailingList, members: &[&str]) -> Self {
        Self::with_script(options, members, WELL_BEHAVED).await
    }

    async fn with_script(options: MailingList, members: &[&str], script: Script) -> Self {
        let server = TestServer::new().await;
        server.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
        let hop = NextHop::start("127.0.0.2", server.remote_port, script).await;
        for domain in ["far.test", "open.test", "sub.strict.test"] {
            server.dns.domain(domain, "127.0.0.2");
        }
        for domain in ["far.test", "sub.strict.test"] {
            server.dns.text(domain, "v=spf1 ip4:192.0.2.1 -all");
        }
        server.dns.text("_dmarc.strict.test", "v=DMARC1; p=none; sp=reject");
        let id = add_list(&server, "news", &options).await;
        let site = Self { server, hop, id };
        site.subscribe(site.id, members).await;
        site
    }

    async fn subscribe(&self, id: AccountId, members: &[&str]) {
        let list = List::load(&self.server.directory, id).unwrap();
        let add = |one: &&str| list.set_status(one, "", MemberStatus::Subscribed);
        self.server.change(Change::All(members.iter().flat_map(add).collect())).await;
    }

    fn status(&self, address: &str) -> Option<MemberStatus> {
        List::load(&self.server.directory, self.id).unwrap().status(address)
    }

    /// Sends through a trusted relay, so that SPF sees the client 192.0.2.1. Returns the reply when
    /// the queue is empty again.
    async fn relay(&self, sender: &str, to: &[&str], message: &str) -> String {
        let received = "Received: from mx.far.test (mx.far.test [192.0.2.1]) by relay.test\r\n";
        let mut client = self.server.transfer().await;
        let reply = client.mail(sender, to, &format!("{received}{message}")).await;
        self.server.wait_for_spool(<[_]>::is_empty).await;
        reply
    }

    async fn send(&self, from: &str, to: &str, subject: &str, fields: &str) {
        let reply = self.relay(from, &[to], &message(from, subject, fields)).await;
        assert!(reply.starts_with("250"), "{subject}: {reply}");
    }

    /// Answers a request with a word of approval.
    async fn approve(&self, from: &str, to: &str) {
        let message = message(from, "Re:", "").replace("How are you?", "Yes");
        let reply = self.relay(from, &[to], &message).await;
        assert!(reply.starts_with("250"), "{reply}");
    }

    /// Submits a message as Ben, and waits until the queue is empty again.
    async fn submit(&self, to: &[&str], subject: &str, fields: &str) {
        let mut client = self.server.authenticated("ben").await;
        let reply = client.transaction(BEN, to, &message(BEN, subject, fields)).await;
        assert!(reply.starts_with("250"), "{subject}: {reply}");
        self.server.wait_for_spool(<[_]>::is_empty).await;
    }

    /// Spools a message that requests no bounce, as collection does, and waits for its delivery.
    async fn spool(&self, sender: &str, to: &str, message: &str) {
        let request = Request::DeliverOnce {
            delivery: DeliveryId(new_id().as_u128()),
            envelope: Envelope {
                sender: sender.into(),
                envelope_id: None,
                return_full: false,
                eight_bit: false,
                utf8: false,
            },
            local: Vec::new(),
            relay: vec![RelayRecipient::new(to.into(), None, 0)],
            message: Message(message.to_owned().into()),
        };
        self.server.stores.request_in(GroupId(1), request).await.unwrap();
        self.server.wait_for_spool(<[_]>::is_empty).await;
    }

    /// Returns the subjects of the held posts of a list.
    async fn held(&self, id: AccountId) -> Vec<String> {
        let lists = MailingLists::new(self.server.mta.clone(), String::new);
        let held = lists.held_posts(&lists.list(id).unwrap()).await.unwrap();
        held.into_iter().map(|post| post.summary.subject).collect()
    }

    /// Returns and forgets the messages that have reached the next hop.
    fn sent(&self) -> Vec<String> {
        let mut messages = std::mem::take(&mut self.hop.seen.lock().unwrap().messages);
        // The mock accepts pipelined DATA without a recipient, which yields an empty message.
        messages.retain(|message| !message.is_empty());
        messages.into_iter().map(|bytes| String::from_utf8(bytes).unwrap()).collect()
    }

    fn only_sent(&self) -> String {
        let [message] = self.sent().try_into().unwrap();
        message
    }

    async fn subjects(&self, user: &str) -> Vec<String> {
        self.server.inbox(user).await.iter().map(|one| field(one, "Subject")).collect()
    }

    /// Signs From and the body (RFC 8463). The server's own signer also covers the `List-*` fields,
    /// so its signatures never survive a list.
    fn sign(&self, domain: &str, message: &str) -> String {
        let key = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
        let (name, public) = (format!("s._domainkey.{domain}"), STANDARD.encode(key.public_key()));
        self.server.dns.remove(&name);
        self.server.dns.text(&name, &format!("v=DKIM1; k=ed25519; p={public}"));
        let body = message.split_once("\r\n\r\n").unwrap().1;
        let hash = STANDARD.encode(digest(&SHA256, body.as_bytes()));
        let tags = format!(
            "v=1; a=ed25519-sha256; c=relaxed/simple; d={domain}; s=s; h=From; bh={hash}; b="
        );
        let signed = format!("from:{}\r\ndkim-signature:{tags}", field(message, "From"));
        let signature = STANDARD.encode(key.sign(digest(&SHA256, signed.as_bytes()).as_ref()));
        format!("DKIM-Signature: {tags}{signature}\r\n")
    }

    fn publish_keys(&self, domain: &str) -> DkimKeys {
        let keys = DkimKeys::generate("s").unwrap();
        for record in keys.records().unwrap() {
            self.server.dns.text(&format!("{}.{domain}", record.name), &record.value);
        }
        keys
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_copy_has_its_own_one_click_link_and_the_signature_of_the_list() {
    let options = MailingList { subject_prefix: "News".into(), footer: "Bye".into(), ..options() };
    let site = Site::new(options, &[PAL, "kim@far.test"]).await;
    let name = dkim_secret_name(site.server.directory.domains()[0].id);
    let keys = serde_json::to_vec(&site.publish_keys("example.test")).unwrap();
    site.server.auth.put_secret(Actor::System("test".into()), &name, &keys).await.unwrap();
    site.send(PAL, LIST, "Re: Hello", "List-Unsubscribe: <https://evil.test>\r\n").await;

    let copies = site.sent();
    let links: HashSet<_> = copies.iter().map(|one| field(one, "List-Unsubscribe")).collect();
    assert_eq!((copies.len(), links.len()), (2, 2));
    for copy in &copies {
        assert!(field(copy, "List-Unsubscribe").starts_with("<https://web.test/unsubscribe/"));
        assert_eq!(field(copy, "List-Unsubscribe-Post"), "List-Unsubscribe=One-Click");
        assert_eq!(field(copy, "List-Id"), "News <news.example.test>");
        assert_eq!((&*field(copy, "Subject"), &*field(copy, "From")), ("Re: [News] Hello", PAL));
        assert!(field(copy, "DKIM-Signature").to_lowercase().contains("list-unsubscribe-post"));
        assert!(copy.ends_with("\r\n\r\nBye\r\n"), "{copy}");
        assert!(!copy.contains("evil.test") && !copy.contains("X-Posthouse"), "{copy}");
    }
    assert_eq!(site.subjects("ben").await, ["Re: [News] Hello"]);
    site.relay(PAL, &["anna@example.test"], &copies[0]).await;
    let [verified] = site.server.inbox("anna").await.try_into().unwrap();
    assert!(verified.contains("dkim=pass header.d=example.test"), "{verified}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subdomain_policy_rewrites_from_unless_a_signature_survives_and_the_author_stays_reachable()
{
    const AUTHOR: &str = "ida@sub.strict.test";
    let site = Site::new(options(), &[AUTHOR]).await;
    let post = async |options: MailingList, is_signed: bool| {
        site.server.change(Change::put(site.id, &options)).await;
        let text = message(&format!("Ida <{AUTHOR}>"), "Hello", "");
        let signature = if is_signed { site.sign("sub.strict.test", &text) } else { String::new() };
        site.relay(AUTHOR, &[LIST], &format!("{signature}{text}")).await;
        site.only_sent()
    };
    let (author, via) = (format!("Ida <{AUTHOR}>"), format!("Ida via News <{LIST}>"));
    let from = |copy: &str| field(copy, "From").replace('"', "");
    assert_eq!(from(&post(options(), true).await), author);

    let copy = post(options(), false).await;
    assert_eq!((from(&copy), field(&copy, "Reply-To")), (via.clone(), author.clone()));

    let changing = MailingList { footer: "Bye".into(), reply_to: ReplyToMode::List, ..options() };
    let copy = post(changing, true).await;
    assert!(copy.ends_with("\r\nBye\r\n"), "{copy}");
    assert_eq!((from(&copy), field(&copy, "Cc")), (via, author));
    assert_eq!(field(&copy, "Reply-To"), format!("News <{LIST}>"));

    let hiding =
        MailingList { hide_sender: true, reply_to: ReplyToMode::SenderAndList, ..options() };
    let copy = post(hiding, true).await;
    assert!(
        ["strict.test", "Ida", "192.0.2.1"].iter().all(|trace| !copy.contains(trace)),
        "{copy}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forged_from_is_held_and_a_moderator_decides_once_by_replying() {
    const MEMBER: &str = "max@open.test";
    let site = Site::new(options(), &[MEMBER]).await;
    site.send(MEMBER, LIST, "first", "").await;
    site.send(MEMBER, LIST, "second", "").await;
    assert_eq!((site.sent().len(), site.subjects("ben").await.len()), (0, 0));
    let requests = site.server.inbox("anna").await;
    assert!(requests[0].contains("may be forged") && requests[0].contains("| How are you?"));
    let subjects = ["first", "second"].map(|post| format!("Approval required for {LIST}: {post}"));
    assert_eq!(site.subjects("anna").await, subjects);

    let approve = reply_address(&requests[0]);
    site.send(PAL, approve, "Out of office", "Auto-Submitted: auto-replied\r\n").await;
    assert_eq!(site.subjects("ben").await.len(), 0);
    let reject = between(&requests[1], "send any message to ", "\r\n");
    for to in [approve, reject, approve, reply_address(&requests[1])] {
        site.approve("anna@open.test", to).await;
    }
    assert_eq!(site.subjects("ben").await, ["first"]);
    assert_eq!(field(&site.only_sent(), "Subject"), "first");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn denied_posts_are_refused_in_the_dialogue_and_never_bounced_to_a_forged_sender() {
    let site = Site::new(MailingList { allow_empty_subject: false, ..options() }, &[PAL]).await;
    for (from, to, subject, expected) in [
        ("kim@far.test", LIST, "Hello", "550 5.7.2 you are not allowed to post"),
        (PAL, LIST, " ", "550 5.6.0 posts to this mailing list must have a subject"),
        ("kim@far.test", "news-subscribe@example.test", "x", "550 5.7.2 this mailing list does"),
    ] {
        let reply = site.relay(from, &[to], &message(from, subject, "")).await;
        assert!(reply.starts_with(expected), "{reply}");
    }
    let mut client = site.server.transfer().await;
    client.expect("EHLO client.test", 250).await;
    client.expect(&format!("MAIL FROM:<{PAL}>"), 250).await;
    client.expect(&format!("RCPT TO:<{}-post@example.test>", site.id.0.simple()), 550).await;
    for (from, bounces) in [("kim@far.test", 1), ("kim@open.test", 0)] {
        site.relay(from, &[LIST, "anna@example.test"], &message(from, "Hello", "")).await;
        assert_eq!(site.sent().iter().filter(|one| one.contains("5.7.2")).count(), bounces);
    }
    assert_eq!(site.subjects("ben").await.len(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn automatic_replies_and_lists_that_contain_each_other_cause_no_loop() {
    let open = MailingList { non_member_posts: PostingRule::Allowed, ..options() };
    let open = MailingList { moderators: vec!["news-owner@example.test".into()], ..open };
    let site = Site::new(open.clone(), &[PAL, "other@example.test"]).await;
    let other = add_list(&site.server, "other", &open).await;
    site.subscribe(other, &[LIST]).await;
    for to in [LIST, "news-help@example.test"] {
        site.send(PAL, to, "away", "Auto-Submitted: auto-replied\r\n").await;
        site.send(PAL, to, "own", "List-Id: <news.example.test>\r\n").await;
        site.relay("", &[to], &message(PAL, "null", "")).await;
    }
    site.send(PAL, "news-owners@example.test", "owner", "").await;
    assert_eq!((site.sent().len(), site.subjects("ben").await.len()), (0, 0));

    site.send(PAL, LIST, "once", "").await;
    site.relay(PAL, &[LIST], &site.only_sent()).await;
    assert_eq!((site.sent().len(), site.subjects("ben").await.len()), (0, 2), "once per list");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals_and_late_bounces_suspend_after_three_days_but_policy_refusals_never_do() {
    let rcpt = &[("gone@", "550 5.1.1 unknown"), ("strict@", "550 5.7.26 DMARC")];
    let members = [PAL, "gone@far.test", "strict@far.test", "late@far.test"];
    let site = Site::with_script(options(), &members, Script { rcpt, ..WELL_BEHAVED }).await;
    let dsn = format!(
        "From: mailer-daemon@far.test\r\nContent-Type: multipart/report; boundary=b\r\n\r\n--b\r\n\
         Content-Type: message/delivery-status\r\n\r\nReporting-MTA: dns; far.test\r\n\r\n\
         Final-Recipient: rfc822; {PAL}\r\nAction: failed\r\nStatus: 5.1.1\r\n--b--\r\n"
    );
    for _ in 0..3 {
        assert!(members.iter().all(|one| site.status(one) == Some(MemberStatus::Subscribed)));
        site.send(PAL, LIST, "Hello", "").await;
        let commands = site.hop.commands();
        let mail = commands.iter().rfind(|line| line.contains("=far.test=late@")).unwrap();
        let verp = between(mail, "<", ">");
        for to in [verp, verp, &verp.replace("=late@", "=pal@"), "news-bounces@example.test"] {
            site.relay("", &[to], &dsn).await;
        }
        site.server.advance_clock(DAY);
    }
    let is_suspended = members.map(|one| site.status(one) == Some(MemberStatus::Suspended));
    assert_eq!(is_suspended, [false, true, false, true]);
    assert_eq!(site.server.inbox("anna").await.len(), 2, "one notice for each suspension");
    site.sent();
    site.send(PAL, LIST, "Hello", "").await;
    assert_eq!(site.sent().len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subscription_needs_confirmation_and_repeated_requests_flood_nobody() {
    let (subscription, language) = (SubscriptionPolicy::Moderated, "de".into());
    let options =
        MailingList { subscription, language, welcome_text: "Hallo!".into(), ..options() };
    let site = Site::new(options, &[]).await;
    for _ in 0..6 {
        site.send(PAL, "news-subscribe@example.test", "x", "").await;
    }
    let confirmations = site.sent();
    assert_eq!((confirmations.len(), site.status(PAL)), (3, None));
    for confirmation in &confirmations {
        site.approve(PAL, reply_address(confirmation)).await;
    }
    assert_eq!(site.status(PAL), Some(MemberStatus::Pending));
    assert!(site.only_sent().contains("wartet auf die Freigabe"));
    let [request] = site.server.inbox("anna").await.try_into().unwrap();
    site.approve("anna@open.test", reply_address(&request)).await;
    assert!(site.only_sent().contains("Hallo!"));

    site.server.advance_clock(DAY);
    site.send(PAL, "news-unsubscribe@example.test", "x", "").await;
    assert_eq!(site.status(PAL), Some(MemberStatus::Subscribed));
    site.approve(PAL, reply_address(&site.only_sent())).await;
    assert_eq!(site.status(PAL), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn help_address_replies_and_owner_address_reaches_only_the_moderators() {
    let site = Site::new(options(), &[]).await;
    site.send(PAL, "news-help@example.test", "x", "").await;
    assert!(site.only_sent().contains("news-unsubscribe@example.test"));
    site.send(PAL, "news-owner@example.test", "Question", "").await;
    assert_eq!(site.subjects("anna").await, ["Question"]);
    assert_eq!((site.sent().len(), site.subjects("ben").await.len()), (0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_author_cannot_flood_the_moderators_with_posts() {
    let options = MailingList { non_member_posts: PostingRule::Moderated, ..options() };
    let site = Site::new(options, &[]).await;
    for _ in 0..10 {
        site.send("kim@open.test", LIST, "Offer", "").await;
    }
    let reply = site.relay("kim@open.test", &[LIST], &message("kim@open.test", "Offer", "")).await;
    assert!(reply.starts_with("451 4.7.1"), "{reply}");
    site.send(PAL, LIST, "Question", "").await;
    assert_eq!(site.server.inbox("anna").await.len(), 11);
    assert!(site.only_sent().contains("awaits the approval"), "only PAL is authenticated");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn post_that_the_client_or_the_queue_repeats_reaches_each_member_once() {
    let options = MailingList { non_member_posts: PostingRule::Allowed, ..options() };
    let site = Site::new(options, &[PAL]).await;
    let text = message(PAL, "retried", "");
    site.relay(PAL, &[LIST], &text).await;
    site.relay(PAL, &[LIST], &text).await;
    assert_eq!(site.sent().len(), 1);

    // Two entries with one delivery id are what the queue sees after a crash: the first attempt
    // has distributed the post, but has not removed it from the spool.
    let to = RelayRecipient::new(LIST.into(), None, 0);
    let unused = RelayRecipient::new("anna@example.test".into(), None, 0);
    let relay = [vec![to.clone()], vec![unused; Request::SPOOL_BATCH - 1], vec![to]].concat();
    let (sender, envelope_id) = (PAL.to_owned(), None);
    let request = Request::SpoolBatches {
        delivery: DeliveryId(7),
        envelope: Envelope {
            sender,
            envelope_id,
            return_full: false,
            eight_bit: false,
            utf8: false,
        },
        relay,
        message: Message(message(PAL, "crashed", "").into()),
    };
    site.server.stores.request_in(GroupId(1), request).await.unwrap();
    site.server.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.sent().len(), 1);
    assert_eq!(site.subjects("ben").await, ["retried", "crashed"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn post_to_10000_members_is_stored_once_and_other_mail_passes_it() {
    let members: Vec<String> = (0..10_000).map(|n| format!("m{n}@far.test")).collect();
    let site = Site::new(options(), &members.iter().map(String::as_str).collect::<Vec<_>>()).await;
    site.hop.stall.store(true, Ordering::SeqCst);
    let mut anna = site.server.authenticated("anna").await;
    let from = "anna@example.test";
    anna.transaction(from, &[LIST], &message(from, "large", "")).await;
    site.server.wait_for_inbox("ben", 1).await;
    let is_batch = |sender: &str| sender == "news-bounces@example.test";
    let spool =
        site.server.wait_for_spool(|all| all.iter().all(|e| is_batch(&e.envelope.sender))).await;
    assert_eq!(spool.iter().map(|entry| entry.body).collect::<HashSet<_>>().len(), 1);
    assert!(spool.iter().all(|entry| entry.recipients.len() <= Request::SPOOL_BATCH));
    let queued = spool.iter().flat_map(|entry| &entry.recipients);
    assert_eq!(queued.filter(|to| to.recipient.address.ends_with("@far.test")).count(), 10_000);

    // The next hop withholds every reply, so the post never releases a connection.
    site.hop.wait(2).await;
    anna.transaction(from, &[PAL], &message(from, "personal", "")).await;
    let subjects: Vec<_> = site.hop.wait(3).await.iter().map(|one| field(one, "Subject")).collect();
    assert_eq!(subjects, ["large", "large", "personal"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_list_inherits_no_queued_mail() {
    let server = TestServer::new().await;
    let former = server.add_user("news", User::default()).await;
    let accepted = server.env.clock.now();
    server.advance_clock(Duration::from_secs(1));
    let account = server.directory.account(former).unwrap();
    let renamed = Account { name: "maria".into(), ..Account::clone(&account) };
    // The first change keeps the old address, and the second removes it.
    server.put_account(renamed.clone()).await;
    server.put_account(renamed).await;
    add_list(&server, "news", &MailingList { moderators: vec![BEN.into()], ..options() }).await;

    for address in [LIST, "news-owner@example.test"] {
        enqueue_at(&server.stores, address.into(), accepted).await;
    }
    server.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!((server.inbox("maria").await.len(), server.inbox("ben").await.len()), (1, 0));
}
