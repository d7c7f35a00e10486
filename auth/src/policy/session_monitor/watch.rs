//! Revalidates the open sessions of a node after every relevant directory update, and every few
//! seconds to catch expiry.

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_directory::{AccountId, Actor, Change, DirectoryUpdate, DocumentSpace};
use tokio::sync::{
    broadcast::{self, error::RecvError},
    watch,
};

use super::SessionEndReason;
use crate::{Service, grant::SessionGrant, policy::admission::Admission};

/// The interval between checks of all sessions. Accounts can expire without a directory update.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Updates that arrive within this time trigger a single check.
const COALESCE_DELAY: Duration = Duration::from_millis(100);

struct WatchedSession {
    grant: SessionGrant,
    service: Service,
    address: IpAddr,
    ended: watch::Sender<Option<SessionEndReason>>,
}

/// A handle that reports when an open session must end. It is dropped with the session.
pub struct SessionWatch {
    watched: Arc<WatchedSession>,
    monitor: Weak<SessionMonitor>,
}

impl SessionWatch {
    /// Waits until the session must end and returns the reason. This method is cancellation safe.
    pub async fn ended(&self) -> SessionEndReason {
        let mut ended = self.watched.ended.subscribe();
        loop {
            if let Some(cause) = ended.borrow_and_update().clone() {
                return cause;
            }
            if ended.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Returns the reason if the monitor has already found that the session must end. This call is
    /// very cheap.
    pub fn end_reason(&self) -> Option<SessionEndReason> {
        self.watched.ended.borrow().clone()
    }

    /// Revalidates the session now.
    pub fn check(&self) -> Result<(), SessionEndReason> {
        if let Some(cause) = self.end_reason() {
            return Err(cause);
        }
        let Some(monitor) = self.monitor.upgrade() else { return Ok(()) };
        let access = (&*monitor.admission.rules(), self.watched.service, self.watched.address);
        monitor.admission.ctx.validate_session(&self.watched.grant, access).map(|_| ())
    }
}

/// The open sessions of a node, by account. A proxy session is listed under both accounts.
#[derive(Default)]
struct SessionRegistry(Mutex<HashMap<AccountId, Vec<Weak<WatchedSession>>>>);

impl SessionRegistry {
    fn sessions(&self, account: Option<AccountId>) -> Vec<Arc<WatchedSession>> {
        let mut watched = self.0.lock();
        match account {
            Some(account) => {
                let of = watched.get(&account);
                of.into_iter().flatten().filter_map(Weak::upgrade).collect()
            }
            None => {
                watched.retain(|_, sessions| {
                    sessions.retain(|session| session.strong_count() > 0);
                    !sessions.is_empty()
                });
                watched.values().flatten().filter_map(Weak::upgrade).collect()
            }
        }
    }
}

/// Monitors the open sessions of a node.
pub(crate) struct SessionMonitor {
    admission: Arc<Admission>,
    watchers: SessionRegistry,
}

impl SessionMonitor {
    pub(crate) fn new(admission: Arc<Admission>) -> Self {
        Self { admission, watchers: SessionRegistry::default() }
    }

    /// Starts monitoring a session.
    pub(crate) fn watch(
        self: &Arc<Self>,
        grant: SessionGrant,
        service: Service,
        address: IpAddr,
    ) -> SessionWatch {
        let ended = watch::Sender::new(None);
        let watched = Arc::new(WatchedSession { grant, service, address, ended });
        let mut watchers = self.watchers.0.lock();
        let acting = watched.grant.acting.as_ref().map(|acting| acting.account);
        for account in std::iter::once(watched.grant.account).chain(acting) {
            let sessions = watchers.entry(account).or_default();
            sessions.retain(|session| session.strong_count() > 0);
            sessions.push(Arc::downgrade(&watched));
        }
        drop(watchers);
        let handle = SessionWatch { watched, monitor: Arc::downgrade(self) };
        // The account may have changed between the login and this call.
        if let Err(cause) = handle.check() {
            handle.watched.ended.send_replace(Some(cause));
        }
        handle
    }

    /// Ends the invalid sessions of one account, or of all accounts if `account` is `None`.
    fn revalidate(&self, account: Option<AccountId>) {
        let sessions = self.watchers.sessions(account);
        if sessions.is_empty() {
            return;
        }
        let rules = self.admission.rules();
        let mut ended_sessions: HashMap<(AccountId, SessionEndReason), Vec<Service>> =
            HashMap::new();
        for session in sessions {
            if session.ended.borrow().is_some() {
                continue;
            }
            let access = (&*rules, session.service, session.address);
            if let Err(cause) = self.admission.ctx.validate_session(&session.grant, access) {
                session.ended.send_replace(Some(cause.clone()));
                ended_sessions
                    .entry((session.grant.account, cause))
                    .or_default()
                    .push(session.service);
            }
        }
        for ((account, cause), services) in ended_sessions {
            self.report_ended(account, &cause, &services);
        }
    }

    /// Reports ended sessions and the reason in the server log and the audit log.
    fn report_ended(&self, account: AccountId, cause: &SessionEndReason, services: &[Service]) {
        // Every client with a certificate would otherwise add an entry each hour.
        if *cause == SessionEndReason::CertificateCheckDue {
            return;
        }
        let name =
            self.admission.ctx.directory.account(account).map(|account| account.name.clone());
        let name = name.unwrap_or_else(|| account.0.to_string());
        let which: HashSet<_> = services.iter().map(|service| service.title()).collect();
        let mut which: Vec<_> = which.into_iter().collect();
        which.sort_unstable();
        let number = services.len() as u64;
        metrics::counter!("posthouse_auth_sessions_ended_total").increment(number);
        tracing::warn!(target: "security", ?name, number, cause = ?cause.to_string(), services = which.join(", "), "open sessions ended");
        if !self.admission.ctx.directory.is_writable()
            || *cause == SessionEndReason::StaleConfiguration
        {
            return;
        }
        let sessions = if number == 1 { "session" } else { "sessions" };
        let text = format!(
            "ended {number} open {sessions} of {name} ({}) on {}: {cause}",
            which.join(", "),
            self.admission.ctx.options.host
        );
        let change = self
            .admission
            .ctx
            .directory
            .change(Actor::System("authentication".to_owned()), Change::Audit(text));
        tokio::spawn(async move {
            if let Err(error) = change.await {
                tracing::warn!(target: "warning", %error,
                    "cannot record ended sessions in the audit log");
            }
        });
    }
}

/// The accounts whose sessions a directory update can affect.
enum UpdateScope {
    One(AccountId),
    All,
    Unaffected,
}

fn update_scope(update: Result<DirectoryUpdate, RecvError>) -> Option<UpdateScope> {
    Some(match update {
        Ok(DirectoryUpdate::Account(account)) => UpdateScope::One(account),
        Ok(DirectoryUpdate::Document(
            DocumentSpace::Credential
            | DocumentSpace::AccessRule
            | DocumentSpace::Delegate
            | DocumentSpace::DisabledServices
            | DocumentSpace::Proxy
            | DocumentSpace::SiteRules
            | DocumentSpace::Template
            | DocumentSpace::SourceAttributes,
        ))
        | Err(RecvError::Lagged(_)) => UpdateScope::All,
        Ok(_) => UpdateScope::Unaffected,
        Err(RecvError::Closed) => return None,
    })
}

/// Monitors sessions until the authenticator is dropped.
pub(crate) async fn run_monitor(
    monitor: Weak<SessionMonitor>,
    mut updates: broadcast::Receiver<DirectoryUpdate>,
) {
    let mut tick = tokio::time::interval(CHECK_INTERVAL);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let account = tokio::select! {
            _ = tick.tick() => None,
            update = updates.recv() => match update_scope(update) {
                Some(UpdateScope::One(account)) => Some(account),
                Some(UpdateScope::All) => {
                    tokio::time::sleep(COALESCE_DELAY).await;
                    updates = updates.resubscribe();
                    None
                }
                Some(UpdateScope::Unaffected) => continue,
                None => return,
            },
        };
        let Some(monitor) = monitor.upgrade() else { return };
        monitor.revalidate(account);
    }
}
