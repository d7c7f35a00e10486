//! Alerts administrators by email to expiring certificates, failing backups and low disk space
//! before users are affected. Each alert is sent once per cluster.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use posthouse_api::{ExpiryWarning, LOW_DISK_BYTES};
use posthouse_auth::ServerTls;
use posthouse_backup::{BackupAlert, BackupPlans};
use posthouse_directory::{Actor, Change};
use posthouse_jobs::Job;
use posthouse_provisioning::NodeState;

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The ephemeral space in the directory that records the alerts.
const ALERT_SPACE: &str = "notice";
/// The value that marks an alert as delivered.
const SENT_VALUE: &[u8] = b"told";
/// How long one node may take to send an alert before another node takes over.
const SEND_LEASE: Duration = Duration::from_secs(15 * 60);
/// How long a sent alert is remembered, so that it is not sent again. This is longer than the
/// period from the first alert about a problem to the last.
const SENT_TTL: Duration = Duration::from_secs(60 * 24 * 3600);
/// The interval at which the alert about low disk space is repeated.
const DISK_ALERT_INTERVAL: Duration = Duration::from_secs(7 * 24 * 3600);

/// Runs until the future is dropped. `data` is the data directory of the node `host`.
pub(super) async fn run(
    parts: NodeState,
    tls: ServerTls,
    mail: Arc<posthouse_mta::Mta>,
    (host, data): (String, PathBuf),
) {
    let mut last_sent = Vec::new();
    let plans = BackupPlans::new(parts.directory.clone(), parts.auth.clone(), parts.env.clone());
    let mut job = Job::every(CHECK_INTERVAL, &parts.env);
    while job.next_run().await {
        check_certificate(&parts, &tls, &mail, &mut last_sent).await;
        check_backups(&parts, &plans, &mail).await;
        check_disk(&parts, &mail, &host, &data).await;
    }
}

/// Sends an alert while the disk still has room for it.
async fn check_disk(parts: &NodeState, mail: &posthouse_mta::Mta, host: &str, data: &Path) {
    let (disk, data) = (parts.env.disk.clone(), data.to_owned());
    let Ok(Ok(free)) = parts.env.blocking(move || disk.free_space(&data)).await else { return };
    if free >= LOW_DISK_BYTES {
        return;
    }
    let period = parts.env.clock.now().0 / 1000 / DISK_ALERT_INTERVAL.as_secs();
    let key = format!("disk {} {period}", parts.node);
    let text = format!(
        "The data disk of {host} has {} MiB of free space.\n\nFree up space or enlarge the disk. \
         When the disk is full, the node stops accepting mail.\n",
        free >> 20
    );
    send_once(parts, mail, key.as_bytes(), "Mail server disk nearly full", &text).await;
}

async fn check_backups(parts: &NodeState, plans: &BackupPlans, mail: &posthouse_mta::Mta) {
    for BackupAlert { key, title, message, remedy, .. } in plans.alerts() {
        let text = format!("On {}, {message}.\n\n{remedy}\n", parts.directory.cluster_name());
        send_once(parts, mail, key.as_bytes(), &title, &text).await;
    }
}

/// Sends an alert if the certificate is about to expire. `last_sent` is the key of the last alert
/// that any node has sent.
async fn check_certificate(
    parts: &NodeState,
    tls: &ServerTls,
    mail: &posthouse_mta::Mta,
    last_sent: &mut Vec<u8>,
) {
    let now = (parts.env.clock.now().0 / 1000) as i64;
    let Some(certificate) = tls.certificate_info() else { return };
    let expiry = ExpiryWarning::for_certificate(&certificate, &parts.directory, &parts.auth, now);
    let Some(ExpiryWarning { urgency, message, remedy, .. }) = expiry else { return };
    let key = format!("certificate {} {urgency}", certificate.fingerprint).into_bytes();
    if *last_sent == key {
        return;
    }
    let names = certificate.names.join(", ");
    let text = format!(
        "On {}, {message}.\n\nNames: {names}\nIssued by: {}\n\n{remedy}\n",
        parts.directory.cluster_name(),
        certificate.issuer
    );
    if send_once(parts, mail, &key, "Mail server certificate expiry", &text).await {
        *last_sent = key;
    }
}

/// Sends an alert unless a node has sent it or is sending it. Returns whether the alert has been
/// sent.
async fn send_once(
    parts: &NodeState,
    mail: &posthouse_mta::Mta,
    key: &[u8],
    subject: &str,
    text: &str,
) -> bool {
    if let Some(value) = parts.directory.ephemeral(ALERT_SPACE, key) {
        return value.as_slice() == SENT_VALUE;
    }
    if !record_alert(parts, key, SEND_LEASE, false).await {
        return false;
    }
    match mail.notify_administrators(subject, text).await {
        Ok(()) => record_alert(parts, key, SENT_TTL, true).await,
        Err(error) => {
            tracing::warn!(target: "warning", subject, "cannot notify the administrators: {error}");
            false
        }
    }
}

/// Takes the lease on an alert or, with `done`, marks the alert as sent. Returns false if another
/// node holds the lease or the directory is not writable.
async fn record_alert(parts: &NodeState, key: &[u8], ttl: Duration, done: bool) -> bool {
    let change = Change::PutEphemeral {
        space: ALERT_SPACE.to_owned(),
        key: key.to_vec(),
        value: Some(if done { SENT_VALUE.to_vec() } else { Vec::new() }),
        expires: parts.env.clock.now().after(ttl),
        only_new: !done,
    };
    let actor = Actor::System("notices".into());
    parts.directory.change(actor, change).await.is_ok()
}

#[cfg(test)]
mod tests {
    use posthouse_store::{MailboxId, Request, Response, UidSet};

    use super::*;
    use crate::run::testing;

    /// Returns the messages in the administrator's inbox.
    async fn inbox(parts: &NodeState) -> Vec<String> {
        let mailbox = MailboxId(parts.directory.user_by_login("admin").unwrap().id.0);
        let request = Request::Folder { mailbox, name: "INBOX".into() };
        let Response::Folder(folder) = parts.stores.request(request).await.unwrap() else {
            return Vec::new();
        };
        let (folder, uids) = (folder.id, UidSet(vec![(1, u32::MAX)]));
        let parts_of = posthouse_store::ItemParts::default();
        let request = Request::Items { mailbox, folder, uids, parts: parts_of, changed_since: 0 };
        let Response::Items { items, .. } = parts.stores.request(request).await.unwrap() else {
            panic!("no items")
        };
        let mut messages = Vec::new();
        for item in items {
            let request = Request::Body { mailbox, body: item.body };
            let Response::Body(body) = parts.stores.request(request).await.unwrap() else {
                panic!("no body")
            };
            messages.push(String::from_utf8_lossy(&body).into_owned());
        }
        messages
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn certificate_expiry_alert_is_sent_once() {
        let folder = tempfile::tempdir().unwrap();
        let (chain, key) = testing::certificate(&["mail.example.test"], 88, 2);
        let tls = ServerTls::new(chain.as_bytes(), key.as_bytes()).unwrap();
        for start in ["first", "second"] {
            let open = testing::node(folder.path()).await;
            let parts = &open.parts;
            let _ = parts.directory.group().read_barrier().await;
            let mail = posthouse_mta::Mta::new(
                parts.stores.clone(),
                parts.directory.clone(),
                parts.auth.clone(),
                tls.clone(),
                "mail.example.test".into(),
                parts.env.clone(),
            );
            let mut last_sent = Vec::new();
            for _ in 0..3 {
                check_certificate(parts, &tls, &mail, &mut last_sent).await;
            }
            let messages = inbox(parts).await;
            assert_eq!(messages.len(), 1, "{start} start: {messages:?}");
            for part in ["expires in 2 days", "custom-cert.pem", "Subject: Mail server certificate"]
            {
                assert!(messages[0].contains(part), "{part}: {}", messages[0]);
            }
            assert!(!last_sent.is_empty(), "{start}");
            open.node.shutdown().await.unwrap();
        }
    }
}
