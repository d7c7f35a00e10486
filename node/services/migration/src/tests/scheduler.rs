use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, DocumentSpace, Domain, DomainId, Rights, User,
};
use posthouse_remote_storage::net::OlderCiphers;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};

use super::*;
use crate::{
    MigrationActivity, MigrationError, MigrationLogin, MigrationScheduler, MigrationSettings,
    MigrationSource, MigrationStage, MigrationState, MigrationUser, NewMigrationUser, Security,
    credentials::SourceCredentials, imap::ImapSettings,
};

const PASSWORD: &str = "canary-1";

/// An IMAP server with only an INBOX.
#[derive(Default)]
struct MockImapServer {
    messages: AtomicUsize,
    logins: AtomicUsize,
    /// The number of fetches that will disconnect in the middle of a message.
    drops: AtomicUsize,
    is_unresponsive: AtomicBool,
}

impl MockImapServer {
    async fn serve(self: Arc<Self>, stream: TcpStream) -> std::io::Result<()> {
        let (mut stream, mut line) = (BufReader::new(stream), String::new());
        stream.write_all(b"* OK\r\n").await?;
        while stream.read_line(&mut line).await? > 0 {
            let (words, count): (Vec<_>, _) =
                (line.split_whitespace().collect(), self.messages.load(SeqCst));
            let (data, end) = match words[1..] {
                ["LOGIN", _, password] => {
                    self.logins.fetch_add(1, SeqCst);
                    (String::new(), if password.contains(PASSWORD) { "OK" } else { "NO" })
                }
                ["LIST", ..] => ("* LIST () NIL INBOX\r\n".into(), "OK"),
                ["EXAMINE", _] => (format!("* {count} EXISTS\r\n"), "OK"),
                ["UID", _, "1:*", ..] => {
                    ((1..=count).map(|n| format!("* {n} FETCH (UID {n})\r\n")).collect(), "OK")
                }
                ["UID", ..] if self.is_unresponsive.load(SeqCst) => std::future::pending().await,
                ["UID", ..]
                    if self.drops.try_update(SeqCst, SeqCst, |n| n.checked_sub(1)).is_ok() =>
                {
                    return stream.write_all(b"* 1 FETCH (UID 1 BODY[] {99}\r\nhalf").await;
                }
                ["UID", ..] => {
                    let one = |n| format!("* {n} FETCH (UID {n} BODY[] \"Subject: {n}\")\r\n");
                    ((1..=count).map(one).collect(), "OK")
                }
                _ => (String::new(), "OK"),
            };
            stream.write_all(format!("{data}{} {end}\r\n", words[0]).as_bytes()).await?;
            line.clear();
        }
        Ok(())
    }
}

fn actor() -> Actor {
    Actor::System("test".into())
}

/// Creates the account that owns the test mailbox.
pub(super) async fn create_anna(site: &TestNode) -> Uuid {
    let (id, name, description) = (DomainId(Uuid::new_v4()), "example.test".into(), String::new());
    let domain = Domain { id, name, aliases: Vec::new(), primary: true, description };
    let account = Account::new(
        AccountId(site.target.mailbox.0),
        id,
        "anna",
        AccountKind::User(User { rights: Rights::Full, ..User::default() }),
    );
    let changes = vec![Change::PutDomain(domain), Change::PutAccount(Box::new(account))];
    site.migrations.directory.change(actor(), Change::All(changes)).await.unwrap();
    site.target.mailbox.0
}

fn origin(host: &str, port: u16) -> MigrationSource {
    let (security, login_method) = (Security::None, MigrationLogin::Own);
    MigrationSource::Imap {
        host: host.into(),
        port,
        security,
        fingerprint: None,
        allow_older_ciphers: false,
        login_method,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn migration_lifecycle_survives_scheduler_restart() {
    let (site, imap) = (TestNode::new().await, Arc::new(MockImapServer::default()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (port, serving) = (listener.local_addr().unwrap().port(), imap.clone());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serving.clone().serve(stream));
        }
    });
    let (all, account) = (&site.migrations, create_anna(&site).await);
    let start = || {
        let mut runner = MigrationScheduler::new(all.clone(), 1, site.node.copy_rate().clone());
        runner.time_unit = Duration::from_millis(5);
        tokio::spawn(runner.run())
    };
    let settings = MigrationSettings::new("Old", vec![origin("127.0.0.1", port)]);
    let plan = all.save(actor(), None, settings, &[]).await.unwrap().id;
    let set_password = async |password: &str| {
        let new = NewMigrationUser {
            account,
            login: String::new(),
            password: Some(password.to_owned().into()),
        };
        all.set_users(actor(), plan, vec![new]).await.unwrap();
    };
    let wait_until = async |condition: &dyn Fn(&MigrationUser) -> bool| {
        for _ in 0..12_000 {
            let user = all.users(plan).unwrap().remove(0);
            if condition(&user) {
                return user.progress;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        panic!("{:?}", all.users(plan));
    };
    let is = |activity| move |user: &MigrationUser| user.progress.activity == activity;
    imap.messages.store(2, SeqCst);
    set_password("wrong").await;
    let runner = start();
    all.start(actor(), plan).await.unwrap();
    let failure = wait_until(&is(MigrationActivity::Failed)).await.failure.unwrap();
    assert!(failure.contains("rejected the login of anna@example.test"), "{failure}");
    assert!(all.progress(plan, account).is_stuck);
    assert_eq!(imap.logins.load(SeqCst), 1, "a wrong password is tried once");
    all.stop(actor(), plan).await.unwrap();
    set_password(PASSWORD).await;
    all.request_run(actor(), plan, MigrationJob::Survey, None).await.unwrap();
    assert_eq!(wait_until(&is(MigrationActivity::Done)).await.found.messages, 2);

    imap.is_unresponsive.store(true, SeqCst);
    for is_stopped in [true, false] {
        all.request_run(actor(), plan, MigrationJob::Copy, None).await.unwrap();
        wait_until(&|it| {
            it.progress.activity == MigrationActivity::Working && it.progress.new.messages == 2
        })
        .await;
        if is_stopped {
            all.stop(actor(), plan).await.unwrap();
            wait_until(&is(MigrationActivity::Stopped)).await;
        }
    }
    runner.abort();
    imap.is_unresponsive.store(false, SeqCst);
    imap.drops.store(2, SeqCst);
    let runner = start();
    assert_eq!(wait_until(&is(MigrationActivity::Done)).await.problems, 0);
    assert_eq!(site.mail().await, ["INBOX: 1", "INBOX: 2"]);

    // The next periodic run is due an hour later.
    imap.messages.store(3, SeqCst);
    all.start(actor(), plan).await.unwrap();
    wait_until(&|it| {
        it.progress.activity == MigrationActivity::Done && it.progress.found.messages == 3
    })
    .await;
    imap.messages.store(4, SeqCst);
    let mut stored = all.progress(plan, account);
    stored.tried.as_mut().unwrap().0 -= 3_600_000;
    let earlier = all.put_ephemeral(
        crate::control::PROGRESS_SPACE,
        crate::plan::key(plan, account),
        Some(&stored),
    );
    all.directory.change(actor(), earlier).await.unwrap();
    wait_until(&|it| {
        it.progress.activity == MigrationActivity::Done && it.progress.found.messages == 4
    })
    .await;

    imap.messages.store(5, SeqCst);
    all.set_cutover(actor(), plan, None, true).await.unwrap();
    wait_until(&|user| user.stage == MigrationStage::Switched).await;
    assert_eq!(site.mail().await.len(), 5);
    let documents = format!("{:?}", all.directory.documents(DocumentSpace::Migration, &[]));
    assert!(documents.contains("anna@example.test") && !documents.contains(PASSWORD));

    // A password that was entered for one server is not sent to another.
    let (before, mut settings) = (imap.logins.load(SeqCst), all.plan(plan).unwrap().settings);
    let first = std::mem::replace(&mut settings.origins, vec![origin("localhost", port)]);
    all.save(actor(), Some(plan), settings.clone(), &[]).await.unwrap();
    all.request_run(actor(), plan, MigrationJob::Survey, None).await.unwrap();
    assert!(
        wait_until(&is(MigrationActivity::Failed)).await.failure.unwrap().contains("is missing")
    );
    assert_eq!(
        (imap.logins.load(SeqCst), all.users(plan).unwrap()[0].has_password),
        (before, false)
    );
    all.save(actor(), Some(plan), MigrationSettings { origins: first, ..settings }, &[])
        .await
        .unwrap();
    all.request_run(actor(), plan, MigrationJob::Copy, None).await.unwrap();
    wait_until(&|user| user.has_password && user.progress.activity == MigrationActivity::Done)
        .await;

    // The migration finishes automatically two weeks after the cutover.
    let mut user = crate::plan::stored_user(&all.directory, plan, account).unwrap();
    user.since = 0;
    all.directory
        .change(actor(), crate::control::put_document(crate::plan::key(plan, account), Some(&user)))
        .await
        .unwrap();
    wait_until(&|user| !user.has_password).await;
    assert_eq!(all.plan(plan).unwrap().state, MigrationState::Finished);
    assert!(matches!(all.start(actor(), plan).await, Err(MigrationError::Conflict(_))));
    assert_eq!(all.report(plan, account).await.unwrap().folders[0].found.messages, 5);
    runner.abort();
    all.remove(actor(), plan).await.unwrap();
    assert_eq!(
        (all.directory.documents(DocumentSpace::Migration, &[]).len(), site.mail().await.len()),
        (0, 5)
    );
    let mailbox = MailboxId::migration_state(&crate::plan::key(plan, account));
    assert!(site.target.stores.mailbox(mailbox).quota().await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_password_is_dropped_when_the_server_changes() {
    let site = TestNode::new().await;
    let save = async |id, host, password: Option<&str>| {
        let (settings, password) = (
            MigrationSettings::new("Old", vec![origin(host, 993)]),
            password.map(|it| it.to_owned().into()),
        );
        site.migrations.save(actor(), id, settings, &[password]).await
    };
    let id = Some(save(None, "127.0.0.1", Some(PASSWORD)).await.unwrap().id);
    assert_eq!(save(id, "127.0.0.1", None).await.unwrap().has_passwords, [true]);
    assert_eq!(save(id, "localhost", None).await.unwrap().has_passwords, [false]);
    save(id, "localhost", Some(PASSWORD)).await.unwrap();
    let mut by_token = origin("localhost", 993);
    if let MigrationSource::Imap { login_method, .. } = &mut by_token {
        *login_method =
            MigrationLogin::Microsoft { tenant: "tenant".into(), client: "client".into() };
    }
    let plan =
        site.migrations.save(actor(), id, MigrationSettings::new("Old", vec![by_token]), &[]).await;
    assert_eq!(plan.unwrap().has_passwords, [false]);
    assert!(matches!(save(id, "a b", None).await, Err(MigrationError::Invalid("origins", _))));
    assert!(matches!(
        save(id, "localhost", Some("a\r\nb")).await,
        Err(MigrationError::Invalid("password", _))
    ));
}

#[test]
fn administrator_login_uses_each_servers_syntax() {
    let credentials = SourceCredentials {
        login: "anna",
        user_password: None,
        administrator_password: Some(PASSWORD),
        scratch: "".as_ref(),
        all_logins: &[],
        kerio_route: None,
    };
    let login = |login_method: MigrationLogin| {
        let server = ImapSettings {
            host: "old",
            port: 993,
            security: Security::Tls,
            fingerprint: None,
            older_ciphers: OlderCiphers::NotAllowed,
            login_method: &login_method,
        };
        server.account(&credentials).map(|account| account.login).ok()
    };
    assert_eq!(
        login(MigrationLogin::Master { name: "root".into(), separator: "*".into() }).unwrap(),
        "anna*root"
    );
    assert_eq!(
        login(MigrationLogin::Exchange { name: "CORP/root".into() }).unwrap(),
        "CORP/root/anna"
    );
    assert_eq!(login(MigrationLogin::Own), None);
}
