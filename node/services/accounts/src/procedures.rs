//! Secures a compromised account, or offboards a user, in one step.
//!
//! A review finds what gives access to the account or sends its mail elsewhere. A procedure first
//! shuts everybody out, and then deals with all that a review finds except the entries to keep. It
//! therefore also covers what an intruder added while the administrator was reading.

mod credentials;
mod entry;
mod forwarding;
mod mail_settings;
mod outgoing_mail;
mod remedy;
mod reset_notice;
mod rights;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use posthouse_api_types::{
    AccessEntry, AccessFailure, AccessKind, AccountStateInput, OffboardInput, Procedure,
    ProcedureResult, SecureAccountInput, UncheckedPart,
};
use posthouse_auth::NewPassword;
use posthouse_calendar::CalendarService;
use posthouse_devices::DeviceService;
use posthouse_directory::{
    Account, AccountId, AccountOrigin, AccountState, Actor, Change, Delegate, ShareeScope,
};
use posthouse_documents::MailboxDocuments;
use posthouse_mta::Mta;
use posthouse_store::Stores;
use uuid::Uuid;

pub(crate) use self::reset_notice::report_lasting_access;
use self::{entry::Found, remedy::Remedy};
use crate::{AccountError, AdminContext, account, removal, restrictions, user_state};

/// How long a store is waited for. It may be in a site that is cut off.
const STORE_TIMEOUT: Duration = Duration::from_secs(3);

/// The services that hold the data of a review.
pub struct ProcedureContext<'a> {
    pub admin: AdminContext,
    pub calendar: &'a Arc<CalendarService>,
    pub devices: &'a DeviceService,
    pub mta: &'a Arc<Mta>,
}

/// One procedure for one user.
struct Case<'a> {
    context: &'a ProcedureContext<'a>,
    admin: &'a AdminContext,
    stores: Stores,
    user: Arc<Account>,
    procedure: Procedure,
}

#[derive(Default)]
struct Review {
    found: Vec<Found>,
    unchecked: BTreeSet<UncheckedPart>,
}

impl Review {
    fn add(&mut self, part: UncheckedPart, found: Result<Vec<Found>, impl std::error::Error>) {
        match found {
            Ok(found) => self.found.extend(found),
            Err(_) => self.unchecked.extend([part]),
        }
    }
}

impl<'a> Case<'a> {
    fn open(
        context: &'a ProcedureContext<'a>,
        id: Uuid,
        procedure: Procedure,
    ) -> Result<Self, AccountError> {
        let admin = &context.admin;
        let user = account::find_modifiable(admin, "user", id)?;
        if user.is_shared_mailbox() || user.is_public() {
            return Err(AccountError::invalid("id", "nobody signs in to this mailbox"));
        }
        let stores = admin.stores.with_timeout(STORE_TIMEOUT);
        Ok(Self { context, admin, stores, user, procedure })
    }

    fn actor(&self) -> Actor {
        self.admin.caller.actor.clone()
    }

    fn name(&self) -> String {
        account::qualified_name(&self.admin.directory, &self.user)
    }

    fn documents(&self) -> MailboxDocuments<'_> {
        self.documents_of(self.user.id)
    }

    fn documents_of(&self, owner: AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.admin.directory, &self.stores, owner)
    }

    async fn review(&self) -> Review {
        let mut review = Review { found: self.credentials(), ..Review::default() };
        review.found.extend(self.devices().await);
        review.found.extend(self.granted_rights().await);
        review.add(UncheckedPart::Mailbox, self.mail_settings().await);
        review.found.extend(self.user_forwarding());
        self.review_rules_elsewhere(&mut review).await;
        self.review_outgoing_mail(&mut review).await;
        if self.procedure == Procedure::Offboard {
            review.found.extend(self.held_rights());
            review.found.extend(self.configured_forwards());
            // The calendar service would wait much longer for an unreachable mailbox.
            if !review.unchecked.contains(&UncheckedPart::Mailbox) {
                let count = self.context.calendar.count_future_meetings(self.user.id).await;
                review.add(UncheckedPart::Mailbox, count.map(meetings));
            }
        }
        review.found.sort_by_key(|found| found.entry.kind);
        review
    }

    fn check_not_caller(&self) -> Result<(), AccountError> {
        if self.actor().account() == Some(self.user.id) {
            return Err(AccountError::forbidden("this would sign you out of your own account"));
        }
        Ok(())
    }

    /// Records the procedure before its first step, so that an interrupted one is on record too.
    async fn begin(&self, verb: &str) -> Result<(), AccountError> {
        let entry = Change::Audit(format!("started {verb} {}", self.name()));
        Ok(self.admin.directory.change(self.actor(), entry).await?)
    }

    async fn disable(&self, because: &str) -> Result<(), AccountError> {
        // A user who is disabled only in the external directory could be enabled there again.
        let is_synchronised = self.user.origin != AccountOrigin::Local;
        if self.user.state == AccountState::Enabled || is_synchronised {
            let state = AccountStateInput { enabled: false, because: because.to_owned() };
            user_state::set_state(self.admin, self.user.id.0, &state).await?;
        }
        Ok(())
    }

    /// Deals with all entries except those in `keep`. It makes two passes, because an intruder can
    /// use a credential to create another one until the first pass has revoked it.
    async fn clear(&self, keep: &[String]) -> Result<ProcedureResult, AccountError> {
        let mut result = ProcedureResult::default();
        for _ in 0..2 {
            user_state::sign_out(self.admin, self.user.id.0).await?;
            let review = self.review().await;
            result.unchecked = review.unchecked.into_iter().collect();
            // A failure that cannot be retried, such as a message that was sent, stays reported.
            let is_retried = |id: &String| review.found.iter().any(|one| one.entry.id == *id);
            result.failed.retain(|failure| !is_retried(&failure.entry.id));
            for Found { entry, remedy } in review.found {
                if keep.contains(&entry.id) {
                    continue;
                }
                match self.apply(&entry, remedy).await {
                    Ok(()) if result.done.iter().any(|done| done.id == entry.id) => {}
                    Ok(()) => result.done.push(entry),
                    Err(error) => {
                        result.failed.push(AccessFailure { entry, error: error.to_string() })
                    }
                }
            }
        }
        let current = self.admin.directory.account(self.user.id);
        result.disabled = current.is_none_or(|user| user.state != AccountState::Enabled);
        Ok(result)
    }

    /// Resolves the members of the shared mailbox that the user's mailbox is to become.
    fn resolve_members(&self, names: &[String]) -> Result<Vec<AccountId>, AccountError> {
        let invalid = |text: String| AccountError::invalid("shared_with", text);
        if self.user.origin != AccountOrigin::Local {
            return Err(account::mapped_error("the mailbox type"));
        }
        removal::check_not_being_removed(self.admin, self.user.id)?;
        let directory = &self.admin.directory;
        if names.len() > Delegate::MAX {
            return Err(invalid(format!(
                "at most {} members are allowed: use a group",
                Delegate::MAX
            )));
        }
        let scope = directory.sharee_scope(self.user.domain);
        let only_domain = scope.only_domain.or(self.admin.caller.domain_scope);
        let scope = ShareeScope { only_domain, include_hidden: true, ..scope };
        let resolve = |name: &String| match directory.resolve_sharee(name, scope) {
            Ok(id) if id != self.user.id && directory.account(id).is_some() => Ok(id),
            Ok(_) => Err(invalid(format!("{name:?} is not another user or a group"))),
            Err(error) => Err(invalid(error.to_string())),
        };
        names.iter().map(resolve).collect()
    }

    /// Returns the changes that remove the expiry date. An expired shared mailbox would count as a
    /// leaver's, for which nobody may send.
    fn remove_expiry(&self) -> Result<Vec<Change>, AccountError> {
        let before = account::find(self.admin, "user", self.user.id.0)?;
        let mut after = (*before).clone();
        restrictions::set_expiry(self.admin, &mut after, Some(0))?;
        if after == *before {
            return Ok(Vec::new());
        }
        Ok(account::guarded_changes(self.admin, &before, after))
    }

    async fn convert(&self, members: Vec<AccountId>) -> Result<(), AccountError> {
        let owner = self.user.id;
        let state = AccountState::SharedMailbox;
        let mut changes = self.remove_expiry()?;
        changes.push(Change::SetState { account: owner, state });
        changes.push(Change::Audit(format!("converted {} to a shared mailbox", self.name())));
        changes.extend(members.into_iter().map(|delegate| Delegate { owner, delegate }.set(true)));
        Ok(self.admin.directory.change(self.actor(), Change::All(changes)).await?)
    }
}

/// Returns a random password to replace that of a local user. A user without a password signs in by
/// other means, and must not gain one.
async fn random_password(context: &AdminContext, user: &Account) -> Option<(String, NewPassword)> {
    if user.origin != AccountOrigin::Local || user.user().is_none_or(|one| one.password.is_none()) {
        return None;
    }
    let password = posthouse_auth::generate_password();
    let stored = context.auth.new_password(&password).await.must_change(true);
    Some((password, stored))
}

fn meetings(count: usize) -> Vec<Found> {
    let found = Found::new(AccessKind::FutureMeetings, "", Remedy::CancelMeetings).count(count);
    Vec::from_iter((count > 0).then_some(found))
}

/// Returns what `procedure` would deal with, and the parts that could not be read.
pub async fn review(
    context: &ProcedureContext<'_>,
    id: Uuid,
    procedure: Procedure,
) -> Result<(Vec<AccessEntry>, Vec<UncheckedPart>), AccountError> {
    let review = Case::open(context, id, procedure)?.review().await;
    let entries = review.found.into_iter().map(|found| found.entry).collect();
    Ok((entries, review.unchecked.into_iter().collect()))
}

/// Resets a local user's password or reports a mapped user's as stolen, ends all sessions, and deals
/// with the entries of a review. If that is complete, the account is unlocked.
pub async fn secure(
    context: &ProcedureContext<'_>,
    id: Uuid,
    input: &SecureAccountInput,
) -> Result<ProcedureResult, AccountError> {
    let case = Case::open(context, id, Procedure::Secure)?;
    case.check_not_caller()?;
    case.begin("securing the account").await?;
    let is_local = case.user.origin == AccountOrigin::Local;
    let (password, stored) = random_password(case.admin, &case.user).await.unzip();
    if let Some(stored) = stored {
        // The review deals with the other credentials, some of which may be kept.
        case.admin.auth.put_password(case.actor(), &case.user, &stored).await?;
    }
    if !is_local {
        case.admin.auth.report_password(case.actor(), case.user.id).await?;
    }
    if input.disable.unwrap_or(!is_local) {
        case.disable("possibly compromised").await?;
    }
    let result = case.clear(&input.keep).await?;
    if result.is_complete() {
        user_state::unlock_user(case.admin, id).await?;
    }
    Ok(ProcedureResult { password, ..result })
}

/// Disables a user, ends all sessions, and deals with the entries of a review.
pub async fn offboard(
    context: &ProcedureContext<'_>,
    id: Uuid,
    input: &OffboardInput,
) -> Result<ProcedureResult, AccountError> {
    let case = Case::open(context, id, Procedure::Offboard)?;
    let members =
        input.shared_with.as_deref().map(|names| case.resolve_members(names)).transpose()?;
    case.check_not_caller()?;
    if input.dry_run {
        return Ok(ProcedureResult::default());
    }
    case.begin("offboarding").await?;
    case.disable("offboarded").await?;
    let mut result = case.clear(&input.keep).await?;
    // The rules of a shared mailbox may forward mail anywhere, so none must have been missed.
    if let Some(members) = members.filter(|_| result.is_complete()) {
        case.convert(members).await?;
        result.converted = true;
    }
    Ok(result)
}

/// Converts a local shared mailbox to a disabled user. Its members lose their access, and a
/// password from an earlier time as a user stops working.
pub async fn convert_to_user(context: &AdminContext, id: Uuid) -> Result<(), AccountError> {
    let mailbox = account::find_modifiable(context, "user", id)?;
    if !mailbox.is_shared_mailbox() {
        return Err(AccountError::not_found("shared mailbox"));
    }
    if mailbox.origin != AccountOrigin::Local {
        return Err(account::mapped_error("the mailbox type"));
    }
    if let Some((_, password)) = random_password(context, &mailbox).await {
        context.auth.reset_password(context.caller.actor.clone(), &mailbox, &password).await?;
    }
    let state = AccountState::Disabled("converted from a shared mailbox".to_owned());
    let name = account::qualified_name(&context.directory, &mailbox);
    let changes = vec![
        Change::SetState { account: mailbox.id, state },
        Change::Audit(format!("converted the shared mailbox {name} to a user")),
    ];
    Ok(context.directory.change(context.caller.actor.clone(), Change::All(changes)).await?)
}
