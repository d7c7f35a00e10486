//! Compares an incremental backup of 1% changes with a full backup:
//! `backup_rate FOLDER [MESSAGES]`.
//!
//! The benchmark backs up 50,000 messages of 40 KB in 20 mailboxes to a directory on the same disk.
//! It then adds 1% more messages to each mailbox and flags the same number of its newest messages.
//! FOLDER must be empty or absent. The result is printed as one line of JSON.

use std::{path::Path, sync::Arc, time::Instant};

use posthouse_auth::{AuthOptions, Authenticator};
use posthouse_backup::{BackupJob, BackupPlans, BackupRunner, NodeState, file::BackupHeader};
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions, Timestamp};
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, Directory, DirectoryOptions, Domain, DomainId,
    User, new_id,
};
use posthouse_remote_storage::StorageLocation;
use posthouse_store::{
    FlagChange, Flags, MailboxId, Message, NewItem, Quota, Request, Response, Store, StoreOptions,
    Stores, UidSet,
};
use serde_json::json;

const MAILBOXES: u32 = 20;
const MESSAGE_SIZE: usize = 40_000;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

fn actor() -> Actor {
    Actor::System("bench".into())
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let mut arguments = std::env::args().skip(1);
    let folder =
        std::path::absolute(arguments.next().ok_or("usage: backup_rate FOLDER [MESSAGES]")?)?;
    let per_mailbox = arguments.next().map_or(Ok(50_000u32), |text| text.parse())? / MAILBOXES;
    let (node, parts) = open_node(&folder).await?;
    let mailboxes = create_users(&parts).await?;
    for mailbox in &mailboxes {
        append(&parts, *mailbox, 0..per_mailbox).await?;
    }
    std::fs::create_dir_all(folder.join("place"))?;
    let plans = BackupPlans::new(parts.directory.clone(), parts.auth.clone(), parts.env.clone());
    let location = StorageLocation::folder(folder.join("place"));
    let input = json!({ "name": "bench", "location": location, "passphrase": "only for measuring", "paused": true });
    let plan = plans.save(actor(), None, serde_json::from_value(input)?).await?.id;
    let start = |at| {
        let (version, domain, host, site, vault_key, certificates) = Default::default();
        BackupHeader { version, domain, host, site, at, vault_key, certificates }
    };
    let runner =
        BackupRunner::new(parts.clone(), plans.clone(), folder.join("backups"), Arc::new(start));
    let measure = async |job| {
        plans.request_job(actor(), plan, job).await?;
        let started = Instant::now();
        runner.run_due_jobs().await;
        let (seconds, view) = (started.elapsed().as_secs_f64(), plans.view(plan)?);
        match view.last.filter(|_| view.alerts.is_empty() && view.asked.is_empty()) {
            Some(last) => Ok((seconds, last)),
            None => Err(BoxError::from(format!("it has failed: {:?}", view.alerts))),
        }
    };
    let (full, idle) = (measure(BackupJob::Backup).await?, measure(BackupJob::Backup).await?);
    for mailbox in mailboxes {
        let inbox = parts.stores.request(Request::Folder { mailbox, name: "INBOX".into() }).await?;
        let Response::Folder(inbox) = inbox else { return Err("no INBOX".into()) };
        let (folder, uids) =
            (inbox.id, UidSet(vec![(per_mailbox - per_mailbox / 100, per_mailbox)]));
        let flags = Flags { system: Flags::FLAGGED, keywords: Vec::new() };
        let (change, unchanged_since) = (FlagChange::Add, None);
        let request = Request::SetFlags { mailbox, folder, uids, change, flags, unchanged_since };
        parts.stores.request(request).await?;
        append(&parts, mailbox, per_mailbox..per_mailbox + per_mailbox / 100).await?;
    }
    let (next, restore_test) =
        (measure(BackupJob::Backup).await?, measure(BackupJob::RestoreTest).await?.0);
    let figures = json!({
        "messages": per_mailbox * MAILBOXES,
        "full": { "seconds": full.0, "read": full.1.read, "sent": full.1.sent },
        "unchanged": { "seconds": idle.0, "read": idle.1.read, "sent": idle.1.sent },
        "one_percent": { "seconds": next.0, "read": next.1.read, "sent": next.1.sent },
        "ratio_of_times": next.0 / full.0,
        "ratio_of_bytes": next.1.sent as f64 / full.1.sent as f64,
        "rehearsal_seconds": restore_test,
    });
    println!("{figures}");
    Ok(node.shutdown().await?)
}

async fn open_node(folder: &Path) -> Result<(Node, NodeState), BoxError> {
    let env = Environment::real();
    let node =
        Node::open(env.clone(), NodeOptions::standalone(NodeId(1), folder.join("log"))).await?;
    let options = DirectoryOptions { folder: folder.join("domain"), bootstrap: true };
    let directory = Directory::open(&node, options).await?;
    let options = StoreOptions {
        group: GroupId(1),
        folder: folder.join("store"),
        bootstrap: true,
        readers: 4,
    };
    let stores = Stores::single(Store::open(&node, options).await?);
    let options = AuthOptions { folder: folder.join("auth"), host: "mail.example.test".into() };
    std::fs::create_dir_all(&options.folder)?;
    let auth = Authenticator::open(directory.clone(), options).await?;
    Ok((node, NodeState { directory, auth, stores, env, node: 1 }))
}

async fn create_users(parts: &NodeState) -> Result<Vec<MailboxId>, BoxError> {
    let (name, id) = ("example.test".into(), DomainId(new_id()));
    let domain =
        Domain { id, name, aliases: Vec::new(), primary: true, description: String::new() };
    parts.directory.change(actor(), Change::PutDomain(domain)).await?;
    let mut all = Vec::new();
    for number in 0..MAILBOXES {
        let account = Account::new(
            AccountId(new_id()),
            id,
            format!("user{number}"),
            AccountKind::User(User::default()),
        );
        let mailbox = MailboxId(account.id.0);
        parts.directory.change(actor(), Change::PutAccount(Box::new(account))).await?;
        parts.stores.request(Request::BeginMailbox { mailbox, quota: Quota::default() }).await?;
        all.push(mailbox);
    }
    Ok(all)
}

async fn append(
    parts: &NodeState,
    mailbox: MailboxId,
    numbers: std::ops::Range<u32>,
) -> Result<(), BoxError> {
    let text = format!("{}\r\n", "x".repeat(78)).repeat(MESSAGE_SIZE / 80);
    let item = |number: &u32| {
        let message =
            format!("From: a@example.net\r\nSubject: {number} for {}\r\n\r\n{text}", mailbox.0);
        NewItem {
            message: Message(message.into()),
            flags: Flags::default(),
            received: Timestamp(0),
        }
    };
    for some in numbers.collect::<Vec<_>>().chunks(100) {
        let messages = some.iter().map(item).collect();
        let response =
            parts.stores.request(Request::Append { mailbox, folder: "INBOX".into(), messages });
        let Response::Appended { .. } = response.await? else { return Err("not appended".into()) };
    }
    Ok(())
}
