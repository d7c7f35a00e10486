//! The periodic work: wipe requests for leavers, and the removal of inactive devices.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, Change, ChangeError, DeletedDeviceUser, DirectoryUpdate, DocumentKey, DocumentSpace,
    LeaverExemption, LeaverStep, key,
};
use posthouse_jobs::{Job, Leadership, fail_run};
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use crate::{
    AccessState, Device, DeviceError, DeviceService, Requester, UserOptions, Wipe, WipeState,
    record::{StoredKey, device_key},
    system_actor,
};

/// An account expires without a directory update, so leavers are also looked for periodically.
const LEAVER_INTERVAL: Duration = Duration::from_secs(30);
const CLEANUP_INTERVAL: Duration = Duration::from_secs(3600);
/// The number of changed accounts that are examined one by one.
const MAX_SINGLE_ACCOUNTS: usize = 100;

/// Takes the waiting updates. Returns the accounts that have changed, or `None` if all accounts must
/// be examined.
pub(crate) fn changed_accounts(
    updates: &mut Receiver<DirectoryUpdate>,
) -> Option<BTreeSet<AccountId>> {
    let (mut accounts, mut is_complete) = (BTreeSet::new(), true);
    loop {
        match updates.try_recv() {
            Ok(DirectoryUpdate::Account(id)) => {
                accounts.insert(id);
            }
            Ok(DirectoryUpdate::Document(DocumentSpace::Departure))
            | Err(TryRecvError::Lagged(_)) => is_complete = false,
            Ok(_) => {}
            Err(TryRecvError::Empty | TryRecvError::Closed) => break,
        }
    }
    (is_complete && accounts.len() <= MAX_SINGLE_ACCOUNTS).then_some(accounts)
}

impl DeviceService {
    /// Runs the periodic jobs until the future is dropped.
    pub async fn run_maintenance(self: Arc<Self>) {
        tokio::join!(
            self.env.supervise("device-wipes", self.clone(), Self::run_leaver_job),
            self.env.supervise("device-cleanup", self.clone(), Self::run_cleanup_job),
            self.env.supervise("protocol-traces", self.clone(), Self::follow_traces),
        );
    }

    async fn run_leaver_job(self: Arc<Self>) {
        let mut updates = self.directory.updates();
        let mut next_full_run = Duration::ZERO;
        let mut job = Job::every(LEAVER_INTERVAL, &self.env)
            .wake_on(self.directory.updates(), |update| {
                matches!(update, DirectoryUpdate::Account(_))
                    || *update == DirectoryUpdate::Document(DocumentSpace::Departure)
            })
            .only_on_leader(Leadership::WithQuorum, &self.directory, self.node.0);
        while job.next_run().await {
            let now = self.env.clock.monotonic();
            let result = match changed_accounts(&mut updates).filter(|_| now < next_full_run) {
                Some(accounts) => self.process_accounts(accounts).await,
                None => {
                    // Each update restarts the job's interval, which must not postpone this.
                    next_full_run = now + LEAVER_INTERVAL / 2;
                    self.process_leavers().await
                }
            };
            if let Err(error) = result {
                tracing::warn!(target: "warning", %error, "cannot request the wipe of leavers' devices");
                fail_run(error);
            }
        }
    }

    async fn run_cleanup_job(self: Arc<Self>) {
        let mut job = Job::every(CLEANUP_INTERVAL, &self.env);
        while job.next_run().await {
            self.memory.lock().prune(self.env.clock.monotonic());
            self.prune_traces();
            if Leadership::WithQuorum.is_held(&self.directory, self.node.0)
                && let Some(now) = self.directory.clock_status().expiry_time()
                && let Err(error) = self.remove_inactive(now).await
            {
                tracing::warn!(target: "warning", %error, "cannot remove inactive devices");
                fail_run(error);
            }
        }
    }

    /// Requests the wipes of users who have left, and cancels those of users who have returned. A
    /// disabled user may return, so only deletion causes a wipe regardless of the setting.
    pub(crate) async fn process_leavers(&self) -> Result<(), ChangeError> {
        self.process_prefixed(&[]).await
    }

    /// Works like [`Self::process_leavers`] for some accounts.
    pub(crate) async fn process_accounts(
        &self,
        accounts: BTreeSet<AccountId>,
    ) -> Result<(), ChangeError> {
        for account in accounts {
            self.process_prefixed(&account.encode()).await?;
        }
        Ok(())
    }

    /// Processes the accounts whose encoded ids start with `prefix`.
    async fn process_prefixed(&self, prefix: &[u8]) -> Result<(), ChangeError> {
        // While the clock is in doubt, an expiry date neither causes nor cancels a wipe.
        let status = self.directory.clock_status();
        let earliest =
            if status.is_paused() { status.clock.min(status.guarded_time()) } else { status.clock };
        let has_left = |id, now| self.directory.account(id).is_none_or(|user| user.has_left(now));
        for (account, options) in self.directory.get_prefixed::<UserOptions>(prefix) {
            let is_exempt = self.directory.contains::<LeaverExemption>(account);
            if options.leaver_wipe_requested && (is_exempt || !has_left(account, status.stamp())) {
                self.cancel_leaver_wipes(account).await?;
            }
        }
        let deleted = self.directory.get_prefixed::<DeletedDeviceUser>(prefix);
        let deleted = deleted.into_iter().map(|(id, _)| id);
        let mut accounts: BTreeSet<_> =
            deleted.filter(|id| self.deleted_user(*id).is_some()).collect();
        if self.directory.flag(key::ACTIVESYNC_WIPE_LEAVERS) {
            let devices = self.directory.documents(DocumentSpace::Device, prefix);
            let keys = devices.iter().filter_map(|(key, _)| StoredKey::decode(key));
            accounts.extend(keys.map(|key| device_key(key).0));
        }
        accounts.retain(|id| !self.directory.defers_leaver_actions(*id));
        let leavers = self.directory.leavers_with_step(LeaverStep::WipeDevices);
        accounts.extend(leavers.into_iter().filter(|id| id.0.as_bytes().starts_with(prefix)));
        for account in accounts {
            if has_left(account, earliest) && !self.user_options(account).leaver_wipe_requested {
                self.request_leaver_wipes(account).await?;
            }
        }
        Ok(())
    }

    async fn request_leaver_wipes(&self, account: AccountId) -> Result<(), ChangeError> {
        let _lock = self.lock_records(account).await?;
        let options = UserOptions { leaver_wipe_requested: true, ..self.user_options(account) };
        let mut changes = self.new_account_wipes(Requester::Offboarding, account);
        changes.push(Change::put(account, &options));
        let text = format!(
            "requested the account-only wipe of all devices of {}, who has left",
            self.user_name(account)
        );
        self.apply_audited(system_actor(), changes, text).await
    }

    /// Removes the wiped devices, so that they can be set up again, and cancels the other wipes. A
    /// restored user may be another person, and therefore keeps no device that was allowed.
    async fn cancel_leaver_wipes(&self, account: AccountId) -> Result<(), ChangeError> {
        let _lock = self.lock_records(account).await?;
        let options = UserOptions { leaver_wipe_requested: false, ..self.user_options(account) };
        let mut changes = vec![Change::put(account, &options)];
        let is_restored = matches!(self.directory.get::<DeletedDeviceUser>(account), Ok(Some(_)));
        if is_restored {
            changes.push(Change::remove::<DeletedDeviceUser>(account));
        }
        for (stored, wipe) in self.directory.get_prefixed::<Wipe>(account.0.as_bytes()) {
            let key = device_key(stored);
            if wipe.requester != Requester::Offboarding {
                continue;
            }
            let starts_anew = is_restored || wipe.state != WipeState::Pending;
            if starts_anew && self.access(key) == AccessState::Allowed {
                // A wiped device synchronises from the start, so state that remains is merely unused.
                if let Err(error) = self.remove_state(key).await {
                    tracing::debug!(%error, "cannot remove the sync state of a device");
                }
                changes.extend(self.removal(key));
            } else {
                changes.push(Change::remove::<Wipe>(stored));
            }
        }
        let user = self.user_name(account);
        let text = format!(
            "cancelled the automatic device wipes of {user}, who is enabled again or exempt"
        );
        self.apply_audited(system_actor(), changes, text).await
    }

    /// Removes the devices that have not connected for the configured time. A block and a wipe
    /// request must outlast any absence, so their devices stay.
    pub(crate) async fn remove_inactive(&self, now: Timestamp) -> Result<(), DeviceError> {
        self.forget_deleted_users(now).await?;
        let days = self.directory.integer(key::ACTIVESYNC_INACTIVE_DAYS);
        let limit = Duration::from_secs(days * 24 * 3600);
        let now = self.directory.clock_status().adjust_for(now, limit);
        let activity = self.activity(None).await;
        for (stored, mut device) in self.directory.get_all::<Device>() {
            activity.apply(stored, &mut device);
            let key = device_key(stored);
            let is_known = !activity.unknown.contains(&self.store_of(key.0));
            if days == 0 || !is_known || now.since(device.last_sync) < limit {
                continue;
            }
            let _lock = self.lock_records(key.0).await?;
            if self.access(key) != AccessState::Blocked && !self.has_wipe(key) {
                self.remove_state(key).await?;
                let device = self.describe(key.0, &device);
                let text = format!("removed {device}, which has not connected for {days} days");
                self.apply_audited(system_actor(), self.removal(key), text).await?;
            }
        }
        Ok(())
    }
}
