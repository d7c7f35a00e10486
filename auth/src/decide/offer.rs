//! Decides whether SCRAM is advertised. Clients choose the strongest advertised mechanism and do
//! not fall back if it fails. Unless the settings say otherwise, SCRAM is therefore advertised only
//! if it works for every user who can log in with a password.

use std::{
    collections::HashSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use posthouse_directory::{Account, AccountId, Origin as AccountOrigin, Space, State, key};

use crate::{
    credential,
    ground::Ground,
    prove::{
        certificates,
        scram::{keys, wanted::Wanted},
    },
};

/// The minimum interval between checks while accounts change.
const PAUSE: Duration = if cfg!(test) { Duration::from_millis(5) } else { Duration::from_secs(2) };

/// The cached result of checking whether every user can use SCRAM.
pub(crate) struct Everybody {
    ground: Arc<Ground>,
    can: AtomicBool,
    looking: AtomicBool,
    stale: AtomicBool,
}

impl Everybody {
    pub(crate) fn new(ground: Arc<Ground>) -> Self {
        let [can, looking, stale] = [const { AtomicBool::new(false) }; 3];
        Self { ground, can, looking, stale }
    }

    pub(crate) fn is_offered(&self) -> bool {
        match Wanted::of(&self.ground) {
            Wanted::Auto => self.can.load(Ordering::Relaxed),
            Wanted::Always => true,
            Wanted::Never => false,
        }
    }

    /// Returns whether SCRAM-SHA-256-PLUS is advertised. Some clients, such as mutt and neomutt
    /// with GNU SASL, choose it whenever it is advertised and then fail because they cannot do
    /// channel binding. Clients that are configured to use it can do so even if it is not
    /// advertised.
    pub(crate) fn lists_plus(&self) -> bool {
        self.ground.people.flag(key::SCRAM_PLUS)
    }

    /// Schedules a rate-limited background check after a directory change.
    pub(crate) fn look(self: &Arc<Self>) {
        self.stale.store(true, Ordering::SeqCst);
        if self.looking.swap(true, Ordering::SeqCst) {
            return;
        }
        let everybody = Arc::downgrade(self);
        tokio::spawn(async move {
            while let Some(everybody) = everybody.upgrade() {
                if !everybody.stale.swap(false, Ordering::SeqCst) {
                    everybody.looking.store(false, Ordering::SeqCst);
                    // A concurrent caller may have set `stale` without starting a task.
                    if everybody.stale.load(Ordering::SeqCst) {
                        everybody.look();
                    }
                    return;
                }
                let _ = tokio::task::spawn_blocking(move || {
                    everybody.can.store(everybody_can(&everybody.ground), Ordering::Relaxed);
                })
                .await;
                tokio::time::sleep(PAUSE).await;
            }
        });
    }
}

/// Returns whether at least one user can log in with a password, and every such user is local, has
/// SCRAM keys and has no app password.
fn everybody_can(ground: &Ground) -> bool {
    let with_password = |account: &Account| {
        let local = account.origin == AccountOrigin::Local;
        let password = account.user().is_some_and(|user| user.password.is_some());
        account.state == State::Enabled && (password || !local)
    };
    let mut users = ground.people.users().filter(with_password).peekable();
    if users.peek().is_none() {
        return false;
    }
    let others: HashSet<AccountId> = application_passwords(ground);
    users.all(|account| {
        account.origin == AccountOrigin::Local
            && !others.contains(&account.id)
            && keys::has_keys(ground, &account)
    })
}

/// Returns the accounts that have app passwords.
fn application_passwords(ground: &Ground) -> HashSet<AccountId> {
    let documents = ground.people.documents(Space::Credential, &[]);
    let others = documents.iter().filter(|(_, text)| !certificates::is_certificate(text));
    others.filter_map(|(key, _)| credential::free(key)).map(|(account, _)| account).collect()
}
