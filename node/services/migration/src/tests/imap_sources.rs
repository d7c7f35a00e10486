//! Tests that migrate from simulated Exchange, Gmail, Zimbra and Dovecot servers.

use posthouse_import::imap::{ImapAccount, ImapSecurity, ImapSource, LoginMethod};
use posthouse_remote_storage::net::OlderCiphers;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};

use super::{
    file_sources::{import, in_uid_order},
    *,
};
use crate::target::RunError;

/// The beginning of a command, and the response to it, in which `$` stands for the tag.
type Responses = Vec<(String, String)>;

/// The contents of every folder, unless a test overrides the response.
const DEFAULT_RESPONSES: [(&str, &str); 4] = [
    ("EXAMINE", "* 2 EXISTS\n$ OK"),
    (
        "UID FETCH 1:*",
        "* 2 FETCH (UID 10 INTERNALDATE \"09-Sep-2001 01:46:40 +0000\")\n\
         * 1 FETCH (UID 9 INTERNALDATE \"09-Sep-2001 03:46:45 +0200\")\n$ OK",
    ),
    (
        "UID FETCH",
        "* 2 FETCH (UID 10 BODY[] \"Subject: b\")\n* 1 FETCH (UID 9 BODY[] \"Subject: a\")\n$ OK",
    ),
    ("", "$ OK"),
];

async fn serve(stream: TcpStream, greeting: String, responses: Responses) -> std::io::Result<()> {
    let (mut stream, mut line) = (BufReader::new(stream), String::new());
    stream.write_all(greeting.as_bytes()).await?;
    let mut last_tag = String::new();
    while stream.read_line(&mut line).await? > 0 {
        // A line without a tag answers a challenge.
        let (tag, command) = line.split_once(' ').unwrap_or((&last_tag, ""));
        let (_, response) = responses.iter().find(|(start, _)| command.starts_with(start)).unwrap();
        let response = format!("{response}\n").replace("$ ", &format!("{tag} "));
        stream.write_all(response.replace('\n', "\r\n").as_bytes()).await?;
        last_tag = tag.to_owned();
        line.clear();
    }
    Ok(())
}

/// Starts a server with these folders, each given as `(attributes) name`. Returns its port.
pub(super) async fn listen(
    (product, capabilities): (&str, &str),
    folders: &[&str],
    overrides: &[(&str, &str)],
) -> u16 {
    let listed = |folder: &&str| format!("* LIST {}\"\n", folder.replacen(") ", ") \"/\" \"", 1));
    let list = folders.iter().map(listed).collect::<String>() + "$ OK";
    let capabilities = format!("* CAPABILITY IMAP4rev1 {capabilities}\n$ OK");
    let own = [("LIST", list.as_str()), ("CAPABILITY", capabilities.as_str())];
    let all = overrides.iter().chain(&own).chain(&DEFAULT_RESPONSES);
    let responses: Responses = all.map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (port, greeting) = (listener.local_addr().unwrap().port(), format!("* OK {product}\r\n"));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, greeting.clone(), responses.clone()));
        }
    });
    port
}

/// Starts a server as [`listen`] does, and returns the source for it.
pub(super) async fn server(
    product: (&str, &str),
    folders: &[&str],
    overrides: &[(&str, &str)],
) -> ImapSource {
    let port = listen(product, folders, overrides).await;
    ImapSource::new(ImapAccount {
        host: "127.0.0.1".into(),
        port,
        security: ImapSecurity::None,
        fingerprint: None,
        older_ciphers: OlderCiphers::NotAllowed,
        login: "anna".into(),
        method: LoginMethod::Password,
        password: "canary-1".to_owned().into(),
    })
}

pub(super) async fn copy(site: &TestNode, source: ImapSource) -> Result<String, RunError> {
    import(site, site.run(MigrationJob::Copy, true), source).await
}

/// Returns the names of the local folders that contain messages.
pub(super) async fn filled_folders(site: &TestNode) -> Vec<String> {
    let all = site.target.mail_folders().await.unwrap().into_iter();
    let mut names: Vec<_> = all.filter(|it| it.exists > 0).map(|it| it.name).collect();
    names.sort();
    names
}

pub(super) const EXCHANGE: (&str, &str) = ("The Microsoft Exchange IMAP4 service is ready.", "");
const GMAIL: (&str, &str) = ("Gimap ready", "X-GM-EXT-1");

#[tokio::test(flavor = "multi_thread")]
async fn imap_messages_keep_their_uid_order_and_internal_dates() {
    let site = TestNode::new().await;
    assert_eq!(copy(&site, server(("Dovecot", ""), &["() INBOX"], &[]).await).await.unwrap(), "");
    let expected = ("ab".into(), vec![1_000_000_005, 1_000_000_000]);
    assert_eq!(in_uid_order(&site, "INBOX").await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn exchange_survey_warns_of_the_archive_mailbox() {
    let (site, source) = (TestNode::new().await, server(EXCHANGE, &["() INBOX"], &[]).await);
    let remarks = import(&site, site.run(MigrationJob::Survey, true), source).await.unwrap();
    assert!(remarks.contains("Online Archive") && remarks.contains("PST"), "{remarks}");
}

#[tokio::test(flavor = "multi_thread")]
async fn exchange_folders_without_mail_are_skipped_with_one_remark_each() {
    for (product, skipped, imported) in [
        (EXCHANGE, &["Calendar", "Calendar/Birthdays", "Contacts", "Tasks"][..], &["Agenda"][..]),
        (EXCHANGE, &["Kalender", "Kontakte", "Aufgaben", "Journal"], &["Tasks", "Work/Kalender"]),
        (EXCHANGE, &["Calendrier", "Contacts", "Tâches", "Journal"], &["Calendar"]),
        (EXCHANGE, &["Contacts", "Journal"], &["Calendar", "Calendrier"]),
        (("Dovecot", ""), &[], &["Agenda", "Contactpersonen", "Taken"]),
    ] {
        let names = skipped.iter().chain(imported).chain(&["INBOX"]);
        let folders: Vec<_> = names.map(|name| format!("() {name}")).collect();
        let folders: Vec<_> = folders.iter().map(String::as_str).collect();
        let site = TestNode::new().await;
        let remarks = copy(&site, server(product, &folders, &[]).await).await.unwrap();
        assert_eq!(site.mail().await.len(), 2 * (imported.len() + 1), "{skipped:?} {remarks}");
        for name in skipped {
            assert_eq!(remarks.matches(&format!(": {name}: ")).count(), 1, "{name}: {remarks}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn mail_that_gmail_hides_is_reported_and_not_deleted() {
    let folders = ["() INBOX", "(\\All) [Gmail]/All Mail"];
    let empty_all_mail = ("EXAMINE \"[Gmail]", "* 0 EXISTS\n$ OK");
    let site = TestNode::new().await;
    copy(&site, server(GMAIL, &folders, &[empty_all_mail]).await).await.unwrap();

    let archived = [("EXAMINE", "* 0 EXISTS\n$ OK")];
    let remarks = copy(&site, server(GMAIL, &folders[..1], &archived).await).await.unwrap();
    assert!(remarks.contains("All Mail"), "{remarks}");
    assert_eq!(site.mail().await.len(), 2);

    let window: String = (11..1011).map(|uid| format!("* 1 FETCH (UID {uid})\n")).collect();
    let capped =
        [empty_all_mail, ("EXAMINE", "* 1000 EXISTS\n$ OK"), ("UID FETCH 1:*", &(window + "$ OK"))];
    let source = server(GMAIL, &folders, &capped).await;
    let remarks = import(&site, site.run(MigrationJob::Survey, true), source).await.unwrap();
    assert!(remarks.contains("INBOX") && remarks.contains("exactly 1000"), "{remarks}");
}

#[tokio::test(flavor = "multi_thread")]
async fn gmail_bandwidth_limit_ends_the_run_without_a_permanent_error() {
    let alert = "$ NO [ALERT] Account exceeded command or bandwidth limits. (Failure)";
    let site = TestNode::new().await;
    for (command, response) in [
        ("LOGIN", alert),
        ("EXAMINE", alert),
        ("UID FETCH 9", alert),
        ("UID FETCH 9", "* BYE [OVERQUOTA] Account exceeded command or bandwidth limits."),
    ] {
        let source = server(GMAIL, &["() INBOX"], &[(command, response)]).await;
        let error = copy(&site, source).await.unwrap_err();
        assert!(error.to_string().contains("bandwidth limits"), "{command}: {error}");
        assert!(!matches!(error, RunError::Source(SourceError::Permanent(_))), "{command}");
    }
}

pub(super) const NAMESPACES: (&str, &str) =
    ("NAMESPACE", "* NAMESPACE ((\"\" \"/\")) ((\"Users/\" \"/\")) ((\"Common/\" \"/\"))\n$ OK");

#[tokio::test(flavor = "multi_thread")]
async fn shared_public_and_virtual_folders_are_named_in_the_report() {
    let folders = ["() INBOX", "() Users/bob/Team", "() Common/News", "(\\Flagged) Starred"];
    let source = server(("Zimbra IMAP4rev1 server ready", "NAMESPACE"), &folders, &[NAMESPACES]);
    let site = TestNode::new().await;
    let remarks = copy(&site, source.await).await.unwrap();
    assert_eq!(filled_folders(&site).await, ["INBOX"]);
    for part in ["Users/bob/Team", "Common/News", "Starred", "--exclude"] {
        assert!(remarks.contains(part), "{part}: {remarks}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn excluded_folders_are_skipped_with_their_subfolders() {
    let folders = ["() INBOX", "() info's Inbox/2026", "() Team", "() Team/A", "() Teams"];
    let site = TestNode::new().await;
    let excluded_folders = vec!["*'s *".to_owned(), "team".to_owned()];
    let run = MigrationRun { excluded_folders, ..site.run(MigrationJob::Copy, true) };
    let remarks = import(&site, run, server(("Dovecot", ""), &folders, &[]).await).await.unwrap();
    assert_eq!(filled_folders(&site).await, ["INBOX", "Teams"]);
    assert_eq!(remarks.matches("it is excluded").count(), 3, "{remarks}");
}
