//! Evaluates this node's findings periodically, and connects the alert service to the mail service.

use std::{path::Path, sync::Arc, time::Duration};

use posthouse_alerts::{AlertMail, Alerts, AlertsContext, Dispatcher, Observation};
use posthouse_directory::Directory;
use posthouse_health::{
    Health,
    findings::{check_clock, findings, queue_summary, scan_mailboxes},
};
use posthouse_jobs::{Job, Leadership, NodeState, ServiceTasks};
use posthouse_mta::{Mta, QueueContext};

use super::services::PublicUrl;

const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// The queue is scanned less often and in its own task, because a scan waits for other nodes.
const QUEUE_SCAN_INTERVAL: Duration = Duration::from_secs(60);
const SLOW_CHECK_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Creates the alert service. `data_dir` is the data directory of the node `host`.
pub(super) fn service(
    parts: &NodeState,
    host: &str,
    data_dir: &Path,
    mta: &Arc<Mta>,
    queue: &Arc<QueueContext>,
) -> Alerts {
    let senders = (parts.directory.clone(), mta.clone(), queue.clone());
    Alerts::new(AlertsContext {
        directory: parts.directory.clone(),
        auth: parts.auth.clone(),
        node: parts.node,
        host: host.to_owned(),
        data_dir: data_dir.to_owned(),
        mailer: Arc::new(move |mail| {
            let (directory, mta, queue) = senders.clone();
            Box::pin(async move { send_mail(&directory, &mta, &queue, mail).await })
        }),
    })
}

/// Sends mail for an outside address directly, and delivers other mail to the local mailboxes.
async fn send_mail(
    directory: &Directory,
    mta: &Mta,
    queue: &QueueContext,
    AlertMail { to, subject, text }: AlertMail,
) -> Result<(), String> {
    let is_outside = |address: &&str| {
        address
            .rsplit_once('@')
            .is_some_and(|(_, domain)| directory.domain_by_name(domain).is_none())
    };
    if let Some(address) = to.as_deref().filter(is_outside) {
        return queue.send_notification(address, &subject, &text).await;
    }
    // Without a quorum, each attempt could time out and still be committed later.
    if let Some(reason) = directory.read_only_reason() {
        return Err(format!("local mailboxes cannot receive the alert: {reason}"));
    }
    mta.notify(to.as_deref(), &subject, &text).await
}

pub(super) fn start(
    health: &Arc<Health>,
    alerts: Alerts,
    public_url: PublicUrl,
    tasks: &mut ServiceTasks,
) {
    tasks.spawn_job("queue-scan", health, scan_queue);
    tasks.spawn_job("clock-check", health, |health| async move {
        let mut job = Job::every(SLOW_CHECK_INTERVAL, &health.env).start_immediately();
        while job.next_run().await {
            check_clock(&health).await;
        }
    });
    tasks.spawn_job("mailbox-check", health, |health| async move {
        let mut job = Job::every(SLOW_CHECK_INTERVAL, &health.env);
        while job.next_run().await {
            scan_mailboxes(&health).await;
        }
    });
    tasks.spawn_job("alerts", health, move |health| {
        dispatch(health, alerts.clone(), public_url.clone())
    });
}

async fn scan_queue(health: Arc<Health>) {
    let mut job = Job::every(QUEUE_SCAN_INTERVAL, &health.env);
    while job.next_run().await {
        queue_summary(&health).await;
    }
}

async fn dispatch(health: Arc<Health>, alerts: Alerts, public_url: PublicUrl) {
    let Health { cluster, directory, env, node, .. } = &*health;
    let mut dispatcher = Dispatcher::new(alerts);
    let started = env.clock.monotonic();
    let mut job = Job::every(CHECK_INTERVAL, env);
    while job.next_run().await {
        let findings = findings(&health).await;
        health.nodes.publish_findings(&findings);
        // The channels are those of the original, whose missing heartbeat must be noticed.
        if directory.is_on_standby() {
            continue;
        }
        let reachable = cluster.peers().into_iter().filter(|peer| peer.reachable);
        let observation = Observation {
            uptime: env.clock.monotonic().saturating_sub(started),
            findings,
            has_quorum: directory.has_quorum(),
            is_leader: Leadership::Elected.is_held(directory, *node),
            reachable: reachable.map(|peer| peer.id).collect(),
        };
        dispatcher.dispatch(observation, &public_url()).await;
    }
}

#[cfg(test)]
mod tests {
    use posthouse_auth::ServerTls;
    use posthouse_certificates::ExpiryWarning;
    use posthouse_net::dns::Resolver;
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
        let (chain, key) = posthouse_testkit::dated_certificate(&["mail.example.test"], 88, 2);
        let tls = ServerTls::new(chain.as_bytes(), key.as_bytes()).unwrap();
        for start in ["first", "second"] {
            let open = testing::node(folder.path()).await;
            let parts = &open.parts;
            let _ = parts.directory.group().read_barrier().await;
            let NodeState { directory, auth, stores, env, .. } = parts.clone();
            let now = env.clock.now().seconds() as i64;
            let info = tls.certificate_info().unwrap();
            let expiry = ExpiryWarning::for_certificate(&info, &directory, &auth, now).unwrap();
            let host = "mail.example.test";
            // Local delivery makes no DNS query.
            let name_server = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
            let resolver = Resolver::with_server(name_server.local_addr().unwrap()).unwrap();
            let queue = QueueContext::new(
                stores.clone(),
                directory.clone(),
                resolver,
                host.into(),
                env.clone(),
            );
            let mta = Mta::new(stores, directory, auth, tls.clone(), host.into(), env);
            let alerts = service(parts, host, folder.path(), &mta.into(), &queue.unwrap().into());
            let mut dispatcher = Dispatcher::new(alerts);
            for minute in 1..=3 {
                let observation = Observation {
                    uptime: Duration::from_secs(60 * minute),
                    findings: vec![expiry.clone().into_finding()],
                    has_quorum: true,
                    is_leader: true,
                    reachable: Vec::new(),
                };
                dispatcher.dispatch(observation, "https://mail.example.test").await;
            }
            dispatcher.finish().await;
            let messages = inbox(parts).await;
            assert_eq!(messages.len(), 1, "{start} start: {messages:?}");
            for part in ["expires in 2 days", "custom-cert.pem", "Subject: Mail server certificate"]
            {
                assert!(messages[0].contains(part), "{part}: {}", messages[0]);
            }
            open.node.shutdown().await.unwrap();
        }
    }
}
