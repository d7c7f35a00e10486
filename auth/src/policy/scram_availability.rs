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

use posthouse_directory::{Account, AccountId, AccountOrigin, AccountState, DocumentSpace, key};

use crate::{
    context::AuthContext,
    credential,
    verify::{
        certificates,
        scram::{keys, mode::ScramMode},
    },
};

/// The minimum interval between checks while accounts change.
const REFRESH_INTERVAL: Duration =
    if cfg!(test) { Duration::from_millis(5) } else { Duration::from_secs(2) };

/// The cached result of checking whether every user can use SCRAM.
pub(crate) struct ScramAvailability {
    ctx: Arc<AuthContext>,
    available: AtomicBool,
    refreshing: AtomicBool,
    stale: AtomicBool,
}

impl ScramAvailability {
    pub(crate) fn new(ctx: Arc<AuthContext>) -> Self {
        let [available, refreshing, stale] = [const { AtomicBool::new(false) }; 3];
        Self { ctx, available, refreshing, stale }
    }

    pub(crate) fn is_offered(&self) -> bool {
        match ScramMode::from_settings(&self.ctx) {
            ScramMode::Auto => self.available.load(Ordering::Relaxed),
            ScramMode::Always => true,
            ScramMode::Never => false,
        }
    }

    /// Returns whether SCRAM-SHA-256-PLUS is advertised. Some clients, such as mutt and neomutt
    /// with GNU SASL, choose it whenever it is advertised and then fail because they cannot do
    /// channel binding. Clients that are configured to use it can do so even if it is not
    /// advertised.
    pub(crate) fn advertises_plus(&self) -> bool {
        self.ctx.directory.flag(key::SCRAM_PLUS)
    }

    /// Schedules a rate-limited background check after a directory change.
    pub(crate) fn refresh(self: &Arc<Self>) {
        self.stale.store(true, Ordering::SeqCst);
        if self.refreshing.swap(true, Ordering::SeqCst) {
            return;
        }
        let this = Arc::downgrade(self);
        tokio::spawn(async move {
            while let Some(this) = this.upgrade() {
                if !this.stale.swap(false, Ordering::SeqCst) {
                    this.refreshing.store(false, Ordering::SeqCst);
                    // A concurrent caller may have set `stale` while `refreshing` was still set,
                    // and so started no task. The flag is therefore checked again.
                    if this.stale.load(Ordering::SeqCst) {
                        this.refresh();
                    }
                    return;
                }
                let _ = tokio::task::spawn_blocking(move || {
                    this.available.store(all_users_have_keys(&this.ctx), Ordering::Relaxed);
                })
                .await;
                tokio::time::sleep(REFRESH_INTERVAL).await;
            }
        });
    }
}

/// Returns whether at least one user can log in with a password, and every such user is local, has
/// SCRAM keys and has no app password.
fn all_users_have_keys(ctx: &AuthContext) -> bool {
    let with_password = |account: &Account| {
        let local = account.origin == AccountOrigin::Local;
        let password = account.user().is_some_and(|user| user.password.is_some());
        account.state == AccountState::Enabled && (password || !local)
    };
    let mut users = ctx.directory.users().filter(with_password).peekable();
    if users.peek().is_none() {
        return false;
    }
    let others: HashSet<AccountId> = accounts_with_app_passwords(ctx);
    users.all(|account| {
        account.origin == AccountOrigin::Local
            && !others.contains(&account.id)
            && keys::has_keys(ctx, &account)
    })
}

/// Returns the accounts that have app passwords.
fn accounts_with_app_passwords(ctx: &AuthContext) -> HashSet<AccountId> {
    let documents = ctx.directory.documents(DocumentSpace::Credential, &[]);
    let others = documents.iter().filter(|(_, text)| !certificates::is_certificate(text));
    others
        .filter_map(|(key, _)| credential::parse_random_key(key))
        .map(|(account, _)| account)
        .collect()
}
