//! Deals with one entry of a review, and records that in the audit log.

use posthouse_api_types::{AccessEntry, AccessKind};
use posthouse_auth::CredentialId;
use posthouse_calendar::CalendarError;
use posthouse_cluster::GroupId;
use posthouse_devices::{AccessState, DeviceError, DeviceKey, Requester, WipeKind};
use posthouse_directory::{AccountId, AccountKind, Change, ChangeError, Rights};
use posthouse_filter::rules::{UserRule, UserRules};
use posthouse_mta::{QuarantineError, ScheduledMail};
use posthouse_store::{CallError, HeldMessage, SpoolEntry, Submission};

use super::Case;
use crate::{AccountError, account};

pub(super) enum Remedy {
    /// Applies these changes to the directory.
    Directory(Vec<Change>),
    AppPassword(CredentialId),
    ApiToken(CredentialId),
    AuthenticatorApp,
    Certificate(CredentialId),
    BlockDevice(DeviceKey),
    WipeDevice(DeviceKey),
    /// Disables a rule in the mailbox of this account.
    MailRule(AccountId, UserRule),
    AutomaticReply,
    /// Deactivates the scripts in the mailbox of this account.
    SieveScript(AccountId),
    BlockedSenders,
    AllowedSenders,
    /// Removes properties from the sender identity with this key.
    IdentityProperties(Vec<u8>, Vec<&'static str>),
    ScheduledMessage(GroupId, Box<Submission>),
    QueuedMail(Vec<SpoolEntry>),
    HeldMessage(Box<HeldMessage>),
    AdministrativeRights,
    Group(AccountId),
    CancelMeetings,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum RemedyError {
    #[error("it was changed in the meantime")]
    Changed,
    #[error("the message has already been sent")]
    AlreadySent,
    #[error("the rules cannot be stored: {0}")]
    InvalidRules(String),
    #[error(transparent)]
    Account(#[from] AccountError),
    #[error(transparent)]
    Calendar(#[from] CalendarError),
    #[error(transparent)]
    Device(#[from] DeviceError),
    #[error(transparent)]
    Directory(#[from] ChangeError),
    #[error(transparent)]
    Store(#[from] CallError),
    #[error(transparent)]
    Quarantine(#[from] QuarantineError),
}

/// Returns the audit entry, with enough detail to set the entry up again. The services of the
/// other kinds write their own.
fn audit_text(entry: &AccessEntry, user: &str) -> Option<String> {
    let name = &entry.name;
    let count = entry.count.unwrap_or_default();
    let action = match entry.kind {
        AccessKind::Passkey => format!("removed the passkey {name:?} of"),
        AccessKind::Delegate => "removed a delegate of".to_owned(),
        AccessKind::Share if name.is_empty() => "revoked a share of all folders of".to_owned(),
        AccessKind::Share => format!("revoked a share of the folder {name:?} of"),
        AccessKind::PublishedCalendar => format!("unpublished the calendar {name:?} of"),
        AccessKind::MailRule => format!("disabled the mail rule {name:?} of"),
        AccessKind::SieveScript => format!("deactivated the Sieve script {name:?} of"),
        AccessKind::Forwarding => "turned off the forwarding of".to_owned(),
        AccessKind::ForwardingAlias => {
            format!("removed the alias {name}, which forwarded the mail of")
        }
        AccessKind::DirectoryForward => "stopped the directory's forward of".to_owned(),
        AccessKind::AutomaticReply => "turned off the out-of-office reply of".to_owned(),
        AccessKind::BlockedSenders => "cleared the blocked senders of".to_owned(),
        AccessKind::AllowedSenders => "cleared the allowed senders of".to_owned(),
        AccessKind::Signature => format!("removed the signature {name:?} of"),
        AccessKind::HeldMessage => "requested the deletion of a held message of".to_owned(),
        AccessKind::ReplyTo => "removed a Reply-To address of".to_owned(),
        AccessKind::AutomaticBcc => "removed an automatic Bcc of".to_owned(),
        AccessKind::ScheduledMessage => {
            "requested the cancellation of a scheduled message of".to_owned()
        }
        AccessKind::QueuedMail => format!("requested the deletion of {count} queued messages of"),
        AccessKind::Group => format!("ended the membership in the group {name:?} of"),
        AccessKind::OtherMailbox => format!("revoked all access to {name} of"),
        AccessKind::FutureMeetings => format!("requested the cancellation of {count} meetings of"),
        AccessKind::AppPassword
        | AccessKind::ApiToken
        | AccessKind::AuthenticatorApp
        | AccessKind::Certificate
        | AccessKind::MobileDevice
        | AccessKind::AdministrativeRights => return None,
    };
    Some(match entry.addresses.as_slice() {
        [] => format!("{action} {user}"),
        addresses => format!("{action} {user}: {}", addresses.join(", ").escape_debug()),
    })
}

impl Case<'_> {
    pub(super) async fn apply(
        &self,
        entry: &AccessEntry,
        remedy: Remedy,
    ) -> Result<(), RemedyError> {
        let auth = &self.admin.auth;
        let devices = self.context.devices;
        let user = self.user.id;
        let audit = Vec::from_iter(audit_text(entry, &self.name()).map(Change::Audit));
        match remedy {
            Remedy::Directory(changes) => self.change_directory([changes, audit].concat()).await?,
            Remedy::AppPassword(id) => {
                auth.revoke_app_password(self.actor(), user, id).await?;
            }
            Remedy::ApiToken(id) => {
                auth.revoke_api_token(self.actor(), user, id).await?;
            }
            Remedy::AuthenticatorApp => {
                auth.remove_totp(self.actor(), user).await?;
            }
            Remedy::Certificate(id) => {
                auth.remove_certificate(self.actor(), user, id).await?;
            }
            Remedy::BlockDevice(key) => {
                devices.set_access(self.actor(), key, AccessState::Blocked).await?;
            }
            Remedy::WipeDevice(key) => {
                let requester = Requester::Administrator;
                devices.request_wipe(self.actor(), requester, key, WipeKind::Account).await?;
            }
            Remedy::MailRule(owner, rule) => {
                let disable = |all: &mut UserRules| {
                    all.rules.iter_mut().for_each(|one| one.disabled |= *one == rule);
                };
                self.change_mailbox_of(owner, self.edit_rules(owner, disable).await?, audit)
                    .await?;
            }
            Remedy::AutomaticReply => {
                let change = self.edit_rules(user, |all| all.away.enabled = false).await?;
                self.change_mailbox(change, audit).await?;
            }
            Remedy::SieveScript(owner) => {
                self.change_mailbox_of(owner, self.deactivate_scripts(owner).await?, audit).await?
            }
            Remedy::BlockedSenders => {
                let change = self.edit_senders(|list| list.block.clear()).await?;
                self.change_mailbox(change, audit).await?;
            }
            Remedy::AllowedSenders => {
                let change = self.edit_senders(|list| list.allow.clear()).await?;
                self.change_mailbox(change, audit).await?;
            }
            Remedy::IdentityProperties(key, properties) => {
                let change = self.remove_identity_properties(key, &properties).await?;
                self.change_mailbox(change, audit).await?;
            }
            Remedy::ScheduledMessage(store, held) => {
                self.change_directory(audit).await?;
                self.cancel_scheduled(store, &held).await?;
            }
            Remedy::QueuedMail(entries) => {
                self.change_directory(audit).await?;
                self.delete_queued(entries).await?;
            }
            Remedy::HeldMessage(held) => {
                self.change_directory(audit).await?;
                self.delete_held(&held).await?;
            }
            Remedy::AdministrativeRights => self.remove_rights().await?,
            Remedy::Group(id) => {
                let group = account::find_modifiable(self.admin, "group", id.0)?;
                let change =
                    Change::EditMembers { group: group.id, add: Vec::new(), remove: vec![user] };
                self.change_directory([vec![change], audit].concat()).await?;
            }
            Remedy::CancelMeetings => {
                self.change_directory(audit).await?;
                self.context.calendar.cancel_future_meetings(&self.user).await?;
            }
        }
        Ok(())
    }

    async fn change_directory(&self, changes: Vec<Change>) -> Result<(), ChangeError> {
        self.admin.directory.change(self.actor(), Change::All(changes)).await
    }

    async fn change_mailbox(&self, change: Change, audit: Vec<Change>) -> Result<(), CallError> {
        self.change_mailbox_of(self.user.id, change, audit).await
    }

    async fn change_mailbox_of(
        &self,
        owner: AccountId,
        change: Change,
        audit: Vec<Change>,
    ) -> Result<(), CallError> {
        let changes = Change::All([vec![change], audit].concat());
        self.documents_of(owner).change(self.actor(), changes).await
    }

    async fn cancel_scheduled(&self, store: GroupId, held: &Submission) -> Result<(), RemedyError> {
        let service = ScheduledMail::new(self.context.mta.clone());
        service.cancel(store, held).await?.then_some(()).ok_or(RemedyError::AlreadySent)
    }

    async fn remove_rights(&self) -> Result<(), AccountError> {
        let before = account::find(self.admin, "user", self.user.id.0)?;
        let mut after = (*before).clone();
        if let AccountKind::User(user) = &mut after.kind {
            user.rights = Rights::None;
        }
        after.changed = self.admin.env.clock.now();
        account::replace(self.admin, &before, after).await.map(drop)
    }
}
