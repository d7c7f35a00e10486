use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountId, Actor, Change, Domain, DomainId, Kind, Rights, Space, User,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};

use super::*;
use crate::{
    Activity, Error, NewPerson, Origin, Person, Runner, Security, Settings, SignOn, Stage, State,
    imap::Server, origin::Whose,
};

const PASSWORD: &str = "canary-1";

/// An IMAP server with only an INBOX.
#[derive(Default)]
struct Imap {
    messages: AtomicUsize,
    sign_ons: AtomicUsize,
    /// The number of fetches that will disconnect in the middle of a message.
    drops: AtomicUsize,
    is_silent: AtomicBool,
}

impl Imap {
    async fn serve(self: Arc<Self>, stream: TcpStream) -> std::io::Result<()> {
        let (mut stream, mut line) = (BufReader::new(stream), String::new());
        stream.write_all(b"* OK\r\n").await?;
        while stream.read_line(&mut line).await? > 0 {
            let (words, count): (Vec<_>, _) =
                (line.split_whitespace().collect(), self.messages.load(SeqCst));
            let (said, end) = match words[1..] {
                ["LOGIN", _, password] => {
                    self.sign_ons.fetch_add(1, SeqCst);
                    (String::new(), if password.contains(PASSWORD) { "OK" } else { "NO" })
                }
                ["LIST", ..] => ("* LIST () NIL INBOX\r\n".into(), "OK"),
                ["EXAMINE", _] => (format!("* {count} EXISTS\r\n"), "OK"),
                ["UID", _, "1:*", ..] => {
                    ((1..=count).map(|n| format!("* {n} FETCH (UID {n})\r\n")).collect(), "OK")
                }
                ["UID", ..] if self.is_silent.load(SeqCst) => std::future::pending().await,
                ["UID", ..]
                    if self.drops.fetch_update(SeqCst, SeqCst, |n| n.checked_sub(1)).is_ok() =>
                {
                    return stream.write_all(b"* 1 FETCH (UID 1 BODY[] {99}\r\nhalf").await;
                }
                ["UID", ..] => {
                    let one = |n| format!("* {n} FETCH (UID {n} BODY[] \"Subject: {n}\")\r\n");
                    ((1..=count).map(one).collect(), "OK")
                }
                _ => (String::new(), "OK"),
            };
            stream.write_all(format!("{said}{} {end}\r\n", words[0]).as_bytes()).await?;
            line.clear();
        }
        Ok(())
    }
}

fn actor() -> Actor {
    Actor::System("test".into())
}

/// Creates the account that owns the test mailbox.
async fn anna(site: &Site) -> Uuid {
    let (id, name, description) = (DomainId(Uuid::new_v4()), "example.test".into(), String::new());
    let domain = Domain { id, name, aliases: Vec::new(), primary: true, description };
    let account = Account {
        id: AccountId(site.here.mailbox.0),
        domain: id,
        name: "anna".into(),
        display_name: String::new(),
        addresses: Vec::new(),
        origin: posthouse_directory::Origin::Local,
        state: posthouse_directory::State::Enabled,
        published: true,
        description: String::new(),
        kind: Kind::User(User { rights: Rights::Full, ..User::default() }),
        created: Timestamp(0),
        changed: Timestamp(0),
    };
    let changes = vec![Change::PutDomain(domain), Change::PutAccount(Box::new(account))];
    site.all.directory.change(actor(), Change::All(changes)).await.unwrap();
    site.here.mailbox.0
}

fn origin(host: &str, port: u16) -> Origin {
    let (security, sign_on) = (Security::None, SignOn::Own);
    Origin::Imap { host: host.into(), port, security, fingerprint: None, sign_on }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_goes_from_survey_to_its_end_whoever_runs_it() {
    let (site, imap) = (Site::new().await, Arc::new(Imap::default()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (port, serving) = (listener.local_addr().unwrap().port(), imap.clone());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serving.clone().serve(stream));
        }
    });
    let (all, account) = (&site.all, anna(&site).await);
    let start = || {
        let mut runner = Runner::new(all.clone(), 1, site.node.copy_rate().clone());
        runner.unit = Duration::from_millis(5);
        tokio::spawn(runner.run())
    };
    let settings = Settings::new("Old", vec![origin("127.0.0.1", port)]);
    let plan = all.save(actor(), None, settings, &[]).await.unwrap().id;
    let enter = async |password: &str| {
        let new =
            NewPerson { account, login: String::new(), password: Some(password.to_owned().into()) };
        all.set_people(actor(), plan, vec![new]).await.unwrap();
    };
    let until = async |holds: &dyn Fn(&Person) -> bool| {
        for _ in 0..12_000 {
            let person = all.people(plan).unwrap().remove(0);
            if holds(&person) {
                return person.progress;
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        panic!("{:?}", all.people(plan));
    };
    let is = |activity| move |person: &Person| person.progress.activity == activity;
    imap.messages.store(2, SeqCst);
    enter("wrong").await;
    let runner = start();
    all.start(actor(), plan).await.unwrap();
    let failure = until(&is(Activity::Failed)).await.failure.unwrap();
    assert!(failure.contains("refuses the sign-on for anna@example.test"), "{failure}");
    assert!(all.progress(plan, account).is_stuck);
    assert_eq!(imap.sign_ons.load(SeqCst), 1, "a wrong password is tried once");
    all.stop(actor(), plan).await.unwrap();
    enter(PASSWORD).await;
    all.ask(actor(), plan, Job::Survey, None).await.unwrap();
    assert_eq!(until(&is(Activity::Done)).await.found.messages, 2);

    imap.is_silent.store(true, SeqCst);
    for is_stopped in [true, false] {
        all.ask(actor(), plan, Job::Copy, None).await.unwrap();
        until(&|it| it.progress.activity == Activity::Working && it.progress.new.messages == 2)
            .await;
        if is_stopped {
            all.stop(actor(), plan).await.unwrap();
            until(&is(Activity::Stopped)).await;
        }
    }
    runner.abort();
    imap.is_silent.store(false, SeqCst);
    imap.drops.store(2, SeqCst);
    let runner = start();
    assert_eq!(until(&is(Activity::Done)).await.problems, 0);
    assert_eq!(site.mail().await, ["INBOX: 1", "INBOX: 2"]);

    // The next periodic run is due an hour later.
    imap.messages.store(3, SeqCst);
    all.start(actor(), plan).await.unwrap();
    until(&|it| it.progress.activity == Activity::Done && it.progress.found.messages == 3).await;
    imap.messages.store(4, SeqCst);
    let mut kept = all.progress(plan, account);
    kept.tried.as_mut().unwrap().0 -= 3_600_000;
    let earlier = all.note(crate::control::PROGRESS, crate::plan::key(plan, account), Some(&kept));
    all.directory.change(actor(), earlier).await.unwrap();
    until(&|it| it.progress.activity == Activity::Done && it.progress.found.messages == 4).await;

    imap.messages.store(5, SeqCst);
    all.switch(actor(), plan, None, true).await.unwrap();
    until(&|person| person.stage == Stage::Switched).await;
    assert_eq!(site.mail().await.len(), 5);
    let documents = format!("{:?}", all.directory.documents(Space::Migration, &[]));
    assert!(documents.contains("anna@example.test") && !documents.contains(PASSWORD));

    // A password that was entered for one server is not sent to another.
    let (before, mut settings) = (imap.sign_ons.load(SeqCst), all.plan(plan).unwrap().settings);
    let first = std::mem::replace(&mut settings.origins, vec![origin("localhost", port)]);
    all.save(actor(), Some(plan), settings.clone(), &[]).await.unwrap();
    all.ask(actor(), plan, Job::Survey, None).await.unwrap();
    assert!(until(&is(Activity::Failed)).await.failure.unwrap().contains("is missing"));
    assert_eq!(
        (imap.sign_ons.load(SeqCst), all.people(plan).unwrap()[0].has_password),
        (before, false)
    );
    all.save(actor(), Some(plan), Settings { origins: first, ..settings }, &[]).await.unwrap();
    all.ask(actor(), plan, Job::Copy, None).await.unwrap();
    until(&|person| person.has_password && person.progress.activity == Activity::Done).await;

    // The migration finishes automatically two weeks after the cutover.
    let mut person = crate::plan::kept_person(&all.directory, plan, account).unwrap();
    person.since = 0;
    all.directory
        .change(actor(), crate::control::put(crate::plan::key(plan, account), Some(&person)))
        .await
        .unwrap();
    until(&|person| !person.has_password).await;
    assert_eq!(all.plan(plan).unwrap().state, State::Finished);
    assert!(matches!(all.start(actor(), plan).await, Err(Error::Conflict(_))));
    assert_eq!(all.report(plan, account).await.unwrap().folders[0].found.messages, 5);
    runner.abort();
    all.remove(actor(), plan).await.unwrap();
    assert_eq!(
        (all.directory.documents(Space::Migration, &[]).len(), site.mail().await.len()),
        (0, 5)
    );
    let mailbox = MailboxId::ledger(&crate::plan::key(plan, account));
    assert!(site.here.ask(Request::Quota { mailbox }).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_does_not_go_along_to_another_server() {
    let site = Site::new().await;
    let save = async |id, host, password: Option<&str>| {
        let (settings, password) = (
            Settings::new("Old", vec![origin(host, 993)]),
            password.map(|it| it.to_owned().into()),
        );
        site.all.save(actor(), id, settings, &[password]).await
    };
    let id = Some(save(None, "127.0.0.1", Some(PASSWORD)).await.unwrap().id);
    assert_eq!(save(id, "127.0.0.1", None).await.unwrap().has_passwords, [true]);
    assert_eq!(save(id, "localhost", None).await.unwrap().has_passwords, [false]);
    save(id, "localhost", Some(PASSWORD)).await.unwrap();
    let mut by_token = origin("localhost", 993);
    if let Origin::Imap { sign_on, .. } = &mut by_token {
        *sign_on = SignOn::Microsoft { tenant: "tenant".into(), client: "client".into() };
    }
    let plan = site.all.save(actor(), id, Settings::new("Old", vec![by_token]), &[]).await;
    assert_eq!(plan.unwrap().has_passwords, [false]);
    assert!(matches!(save(id, "a b", None).await, Err(Error::Invalid("origins", _))));
    assert!(matches!(
        save(id, "localhost", Some("a\r\nb")).await,
        Err(Error::Invalid("password", _))
    ));
}

#[test]
fn the_administrator_is_named_as_each_server_wants_it() {
    let whose = Whose {
        login: "anna",
        own: None,
        administrator: Some(PASSWORD),
        scratch: "".as_ref(),
        all: &[],
    };
    let login = |sign_on: SignOn| {
        let server = Server {
            host: "old",
            port: 993,
            security: Security::Tls,
            fingerprint: None,
            sign_on: &sign_on,
        };
        server.account(&whose).map(|account| account.login).ok()
    };
    assert_eq!(
        login(SignOn::Master { name: "root".into(), separator: "*".into() }).unwrap(),
        "anna*root"
    );
    assert_eq!(login(SignOn::Exchange { name: "CORP/root".into() }).unwrap(), "CORP/root/anna");
    assert_eq!(login(SignOn::Own), None);
}
