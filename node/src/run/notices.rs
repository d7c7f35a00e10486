//! Alerts administrators by email to expiring certificates and failing backups before users are
//! affected. Each alert is sent once per cluster.

use std::{sync::Arc, time::Duration};

use posthouse_auth::ServerTls;
use posthouse_backup::{Plans, Trouble};
use posthouse_directory::{Actor, Change};
use posthouse_http::Ending;
use posthouse_provisioning::Parts;
use tokio_util::sync::CancellationToken;

const PAUSE: Duration = Duration::from_secs(10);
/// The ephemeral space in the directory that records the alerts.
const SPACE: &str = "notice";
/// The value that marks an alert as delivered.
const DONE: &[u8] = b"told";
/// How long one node may take to send an alert before another node takes over.
const TELLING: Duration = Duration::from_secs(15 * 60);
/// How long a sent alert is remembered. This exceeds the time from the first alert to the last.
const TOLD: Duration = Duration::from_secs(60 * 24 * 3600);

/// Runs until `stop` is cancelled.
pub(super) async fn run(
    parts: Parts,
    tls: ServerTls,
    mail: Arc<posthouse_smtp::Context>,
    stop: CancellationToken,
) {
    let mut settled = Vec::new();
    let plans = Plans::new(parts.directory.clone(), parts.auth.clone(), parts.env.clone());
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = parts.env.clock.sleep(PAUSE) => {}
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = look(&parts, &tls, &mail, &mut settled) => {}
        }
        stop.run_until_cancelled(look_at_backups(&parts, &plans, &mail)).await;
    }
}

async fn look_at_backups(parts: &Parts, plans: &Plans, mail: &posthouse_smtp::Context) {
    for Trouble { key, title, message, remedy, .. } in plans.troubles() {
        let text = format!("On {}, {message}.\n\n{remedy}\n", parts.directory.cluster_name());
        tell(parts, mail, key.as_bytes(), &title, &text).await;
    }
}

/// Sends an alert if the certificate is about to expire. `last_sent` is the key of the last alert
/// that any node has sent.
async fn look(
    parts: &Parts,
    tls: &ServerTls,
    mail: &posthouse_smtp::Context,
    settled: &mut Vec<u8>,
) {
    let now = (parts.env.clock.now().0 / 1000) as i64;
    let Some(shown) = tls.presented() else { return };
    let ending = Ending::of(&shown, &parts.directory, &parts.auth, now);
    let Some(Ending { urgency, message, remedy, .. }) = ending else { return };
    let key = format!("certificate {} {urgency}", shown.fingerprint).into_bytes();
    if *settled == key {
        return;
    }
    let names = shown.names.join(", ");
    let text = format!(
        "On {}, {message}.\n\nNames: {names}\nIssued by: {}\n\n{remedy}\n",
        parts.directory.cluster_name(),
        shown.issuer
    );
    if tell(parts, mail, &key, "The mail server's certificate ends", &text).await {
        *settled = key;
    }
}

/// Sends an alert unless a node has sent it or is sending it. Returns whether the alert has been
/// sent.
async fn tell(
    parts: &Parts,
    mail: &posthouse_smtp::Context,
    key: &[u8],
    subject: &str,
    text: &str,
) -> bool {
    if let Some(value) = parts.directory.ephemeral(SPACE, key) {
        return value.as_slice() == DONE;
    }
    if !note(parts, key, TELLING, false).await {
        return false;
    }
    match mail.tell_administrators(subject, text).await {
        Ok(()) => note(parts, key, TOLD, true).await,
        Err(error) => {
            tracing::warn!(target: "warning", subject, "administrators cannot be told: {error}");
            false
        }
    }
}

/// Takes the lease on an alert or, with `done`, marks the alert as sent. Returns false if another
/// node holds the lease or the directory is not writable.
async fn note(parts: &Parts, key: &[u8], lasts: Duration, done: bool) -> bool {
    let change = Change::PutEphemeral {
        space: SPACE.to_owned(),
        key: key.to_vec(),
        value: Some(if done { DONE.to_vec() } else { Vec::new() }),
        expires: parts.env.clock.now().after(lasts),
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
    async fn inbox(parts: &Parts) -> Vec<String> {
        let mailbox = MailboxId(parts.directory.login("admin").unwrap().id.0);
        let request = Request::Folder { mailbox, name: "INBOX".into() };
        let Response::Folder(folder) = parts.stores.request(request).await.unwrap() else {
            return Vec::new();
        };
        let (folder, uids) = (folder.id, UidSet(vec![(1, u32::MAX)]));
        let parts_of = posthouse_store::Parts::default();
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
    async fn administrators_hear_once_of_a_certificate_that_ends() {
        let folder = tempfile::tempdir().unwrap();
        let (chain, key) = testing::certificate(&["mail.example.test"], 88, 2);
        let tls = ServerTls::new(chain.as_bytes(), key.as_bytes()).unwrap();
        for start in ["first", "second"] {
            let open = testing::node(folder.path()).await;
            let parts = &open.parts;
            let _ = parts.directory.group().read_barrier().await;
            let mail = posthouse_smtp::Context::new(
                parts.stores.clone(),
                parts.directory.clone(),
                parts.auth.clone(),
                tls.clone(),
                "mail.example.test".into(),
                parts.env.clone(),
            );
            let mut settled = Vec::new();
            for _ in 0..3 {
                look(parts, &tls, &mail, &mut settled).await;
            }
            let messages = inbox(parts).await;
            assert_eq!(messages.len(), 1, "{start} start: {messages:?}");
            for part in ["ends in 2 days", "custom-cert.pem", "Subject: The mail server's"] {
                assert!(messages[0].contains(part), "{part}: {}", messages[0]);
            }
            assert!(!settled.is_empty(), "{start}");
            open.node.shutdown().await.unwrap();
        }
    }
}
