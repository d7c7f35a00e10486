//! Revalidates the open sessions of a node after every relevant directory update, and every few
//! seconds to catch expiry.

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_directory::{AccountId, Actor, Change, Space, Update};
use tokio::sync::{
    broadcast::{self, error::RecvError},
    watch,
};

use super::Ended;
use crate::{Service, decide::admission::Admission, grant::Grant};

/// The interval between checks of all sessions. Accounts can expire without a directory update.
const LOOK: Duration = Duration::from_secs(5);
/// Updates that arrive within this time trigger a single check.
const COALESCE: Duration = Duration::from_millis(100);

struct Watched {
    grant: Grant,
    service: Service,
    address: IpAddr,
    ended: watch::Sender<Option<Ended>>,
}

/// A handle that reports when an open session must end. It is dropped with the session.
pub struct Standing {
    watched: Arc<Watched>,
    leavers: Weak<Leavers>,
}

impl Standing {
    /// Waits until the session must end and returns the reason. This method is cancellation safe.
    pub async fn ended(&self) -> Ended {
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
    pub fn over(&self) -> Option<Ended> {
        self.watched.ended.borrow().clone()
    }

    /// Revalidates the session now.
    pub fn check(&self) -> Result<(), Ended> {
        if let Some(cause) = self.over() {
            return Err(cause);
        }
        let Some(leavers) = self.leavers.upgrade() else { return Ok(()) };
        let place = (&*leavers.admission.rules(), self.watched.service, self.watched.address);
        leavers.admission.ground.judge(&self.watched.grant, place).map(|_| ())
    }
}

/// The open sessions of a node, by account. A proxy session is listed under both accounts.
#[derive(Default)]
struct Watchers(Mutex<HashMap<AccountId, Vec<Weak<Watched>>>>);

impl Watchers {
    fn of(&self, account: Option<AccountId>) -> Vec<Arc<Watched>> {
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
pub(crate) struct Leavers {
    admission: Arc<Admission>,
    watchers: Watchers,
}

impl Leavers {
    pub(crate) fn new(admission: Arc<Admission>) -> Self {
        Self { admission, watchers: Watchers::default() }
    }

    /// Starts monitoring a session.
    pub(crate) fn watch(
        self: &Arc<Self>,
        grant: Grant,
        service: Service,
        address: IpAddr,
    ) -> Standing {
        let ended = watch::Sender::new(None);
        let watched = Arc::new(Watched { grant, service, address, ended });
        let mut watchers = self.watchers.0.lock();
        let acting = watched.grant.acting.as_ref().map(|acting| acting.account);
        for account in std::iter::once(watched.grant.account).chain(acting) {
            let sessions = watchers.entry(account).or_default();
            sessions.retain(|session| session.strong_count() > 0);
            sessions.push(Arc::downgrade(&watched));
        }
        drop(watchers);
        let standing = Standing { watched, leavers: Arc::downgrade(self) };
        // The account may have changed between the login and this call.
        if let Err(cause) = standing.check() {
            standing.watched.ended.send_replace(Some(cause));
        }
        standing
    }

    /// Ends the invalid sessions of one account, or of all accounts if `account` is `None`.
    fn look(&self, account: Option<AccountId>) {
        let sessions = self.watchers.of(account);
        if sessions.is_empty() {
            return;
        }
        let rules = self.admission.rules();
        let mut over: HashMap<(AccountId, Ended), Vec<Service>> = HashMap::new();
        for session in sessions {
            if session.ended.borrow().is_some() {
                continue;
            }
            let place = (&*rules, session.service, session.address);
            if let Err(cause) = self.admission.ground.judge(&session.grant, place) {
                session.ended.send_replace(Some(cause.clone()));
                over.entry((session.grant.account, cause)).or_default().push(session.service);
            }
        }
        for ((account, cause), services) in over {
            self.tell(account, &cause, &services);
        }
    }

    /// Reports ended sessions and the reason in the server log and the audit log.
    fn tell(&self, account: AccountId, cause: &Ended, services: &[Service]) {
        let name =
            self.admission.ground.people.account(account).map(|account| account.name.clone());
        let name = name.unwrap_or_else(|| account.0.to_string());
        let which: HashSet<_> = services.iter().map(|service| service.title()).collect();
        let mut which: Vec<_> = which.into_iter().collect();
        which.sort_unstable();
        let number = services.len() as u64;
        metrics::counter!("posthouse_auth_sessions_ended_total").increment(number);
        tracing::warn!(target: "security", ?name, number, cause = ?cause.to_string(), services = which.join(", "), "open sessions ended");
        if !self.admission.ground.people.can_change() {
            return;
        }
        let sessions = if number == 1 { "session" } else { "sessions" };
        let text = format!(
            "ended {number} open {sessions} of {name} ({}) on {}: {cause}",
            which.join(", "),
            self.admission.ground.options.host
        );
        let change = self
            .admission
            .ground
            .people
            .change(Actor::System("sign-on".to_owned()), Change::Audit(text));
        tokio::spawn(async move {
            if let Err(error) = change.await {
                tracing::warn!(target: "warning", %error, "ended sessions are not in the audit log");
            }
        });
    }
}

/// The accounts whose sessions a directory update can affect.
enum Concern {
    One(AccountId),
    All,
    Nobody,
}

fn concern(update: Result<Update, RecvError>) -> Option<Concern> {
    Some(match update {
        Ok(Update::Account(account)) => Concern::One(account),
        Ok(Update::Document(Space::Credential | Space::AccessRule | Space::Proxy))
        | Err(RecvError::Lagged(_)) => Concern::All,
        Ok(_) => Concern::Nobody,
        Err(RecvError::Closed) => return None,
    })
}

/// Monitors sessions until the authenticator is dropped.
pub(crate) async fn follow(leavers: Weak<Leavers>, mut updates: broadcast::Receiver<Update>) {
    let mut tick = tokio::time::interval(LOOK);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let account = tokio::select! {
            _ = tick.tick() => None,
            update = updates.recv() => match concern(update) {
                Some(Concern::One(account)) => Some(account),
                Some(Concern::All) => {
                    tokio::time::sleep(COALESCE).await;
                    updates = updates.resubscribe();
                    None
                }
                Some(Concern::Nobody) => continue,
                None => return,
            },
        };
        let Some(leavers) = leavers.upgrade() else { return };
        leavers.look(account);
    }
}
