//! Determines the account for which a delegate has received a scheduling message.
//!
//! No header field takes part, because any sender can add one. The decision rests on the
//! delegations in the directory and on the participants of the meeting. It grants no access.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use posthouse_directory::{
    Account, AccountId, AccountKind, DeliveryTarget, Directory, ShareAccess,
};
use posthouse_groupware::{Calendar, booking::Room, itip, sharing};
use posthouse_store::{FolderUse, Object, ObjectSelector};

use crate::{CalendarError, CalendarService, CollectionView, is_cheap_data};

/// The maximum number of invited groups and aliases that are expanded to find a member.
pub(crate) const MAX_GROUP_LOOKUPS: usize = 50;

/// The side of a meeting to which an iTIP message is sent (RFC 5546 §1.4).
#[derive(Clone, Copy)]
pub(crate) enum Audience {
    Organizer,
    Attendees,
}

impl Audience {
    /// Returns `None` for a published event or a plain calendar file.
    pub(crate) fn of(message: &Calendar<'_>) -> Option<Self> {
        match message.root().text("METHOD")?.trim().to_ascii_uppercase().as_str() {
            "REPLY" | "COUNTER" | "REFRESH" => Some(Self::Organizer),
            "REQUEST" | "ADD" | "CANCEL" | "DECLINECOUNTER" => Some(Self::Attendees),
            _ => None,
        }
    }
}

/// The local accounts that a scheduling message concerns.
struct Parties {
    uid: String,
    is_private: bool,
    author: Option<AccountId>,
    /// Excludes the author, because many organizers list themselves as attendees.
    addressees: BTreeSet<AccountId>,
}

impl Parties {
    fn read(directory: &Directory, text: &[u8]) -> Option<Self> {
        let message = Calendar::parse(text).ok()?;
        let organizer = itip::organizer(&message);
        let (author, addresses) = match Audience::of(&message)? {
            Audience::Attendees => (organizer, itip::attendees(&message)),
            Audience::Organizer => {
                let author = itip::author(&message).filter(|one| Some(one) != organizer.as_ref());
                (author, Vec::from_iter(organizer))
            }
        };
        let author = author.and_then(|one| directory.address_owner(&one)).map(|holder| holder.id);
        let mut addressees = accounts_at(directory, &addresses);
        addressees.retain(|one| Some(*one) != author);
        Some(Self {
            uid: message.uid()?,
            is_private: sharing::is_private(&message),
            author,
            addressees,
        })
    }
}

/// Expands groups and aliases. The forwarding of a user who is named directly is not followed,
/// because it invites nobody else.
pub(crate) fn accounts_at(directory: &Directory, addresses: &[String]) -> BTreeSet<AccountId> {
    let mut accounts = BTreeSet::new();
    let mut expanded = 0;
    for address in addresses {
        match directory.address_owner(address) {
            Some(holder)
                if matches!(holder.kind, AccountKind::User(_) | AccountKind::Resource(_)) =>
            {
                accounts.insert(holder.id);
            }
            _ if expanded < MAX_GROUP_LOOKUPS => {
                let resolution = directory.resolve(address);
                expanded += usize::from(resolution.local_domain);
                accounts.extend(resolution.targets.iter().filter_map(|target| match target {
                    DeliveryTarget::Mailbox(account) => Some(*account),
                    DeliveryTarget::Remote(_) => None,
                }));
            }
            _ => {}
        }
    }
    accounts
}

impl CalendarService {
    /// Returns the account for which `viewer` handles an iTIP message in the mailbox of `recipient`,
    /// or `None` if no delegation applies.
    pub async fn received_for(
        self: &Arc<Self>,
        viewer: AccountId,
        recipient: &Arc<Account>,
        message: &[u8],
    ) -> Result<Option<Arc<Account>>, CalendarError> {
        let owners = self.directory.delegators_of(recipient.id);
        let is_delegated_mailbox =
            viewer != recipient.id && self.directory.delegators_of(viewer).contains(&recipient.id);
        if owners.is_empty() && !is_delegated_mailbox {
            return Ok(None);
        }
        let text = Bytes::copy_from_slice(message);
        let read =
            move |service: &Self| Ok::<_, CalendarError>(Parties::read(&service.directory, &text));
        let Some(parties) = self.compute(is_cheap_data(message), read).await? else {
            return Ok(None);
        };
        Ok(match self.represented_owner(recipient, owners, &parties).await? {
            Some(owner) => self.directory.account(owner),
            None => is_delegated_mailbox.then(|| recipient.clone()),
        })
    }

    /// Returns the resource for which `manager` has received an iTIP message, unless the message is
    /// addressed to the manager as well. Of several, one whose booking awaits approval is preferred.
    pub async fn received_for_resource(
        self: &Arc<Self>,
        manager: &Arc<Account>,
        message: &[u8],
    ) -> Result<Option<Arc<Account>>, CalendarError> {
        let text = Bytes::copy_from_slice(message);
        let read =
            move |service: &Self| Ok::<_, CalendarError>(Parties::read(&service.directory, &text));
        let parties = self.compute(is_cheap_data(message), read).await?;
        let Some(parties) = parties.filter(|found| !found.addressees.contains(&manager.id)) else {
            return Ok(None);
        };
        let is_managed = |account: &Arc<Account>| match &account.kind {
            AccountKind::Resource(info) => self.directory.is_listed(manager.id, &info.managers),
            _ => false,
        };
        let addressees = parties.addressees.iter().filter_map(|id| self.directory.account(*id));
        let resources: Vec<_> = addressees.filter(is_managed).collect();
        for resource in resources.iter().skip(1) {
            if self.awaits_approval(manager, resource.id, &parties.uid).await? {
                return Ok(Some(resource.clone()));
            }
        }
        Ok(resources.into_iter().next())
    }

    async fn awaits_approval(
        self: &Arc<Self>,
        manager: &Arc<Account>,
        resource: AccountId,
        uid: &str,
    ) -> Result<bool, CalendarError> {
        for view in self.delegated_views(manager, resource).await? {
            let found = self.object_with_uid(&view, uid).await?;
            let Some(text) = found.and_then(|object| object.content) else { continue };
            let is_cheap = is_cheap_data(&text);
            let check = move |service: &Self| {
                let booking = Calendar::parse(&text)?;
                let addresses = service.addresses_in(resource, &[&booking]);
                let room = Room {
                    name: "",
                    addresses: &addresses,
                    zones: &service.zones,
                    now: service.now(),
                };
                Ok::<_, CalendarError>(room.is_pending(&booking))
            };
            return self.compute(is_cheap, check).await;
        }
        Ok(false)
    }

    /// Selects one of `owners`, unless the message is addressed to their delegate as well.
    async fn represented_owner(
        &self,
        delegate: &Arc<Account>,
        mut owners: Vec<AccountId>,
        parties: &Parties,
    ) -> Result<Option<AccountId>, CalendarError> {
        owners.retain(|owner| Some(*owner) != parties.author);
        if owners.is_empty() || parties.addressees.contains(&delegate.id) {
            return Ok(None);
        }
        // The copy of a private invitation has come through an owner who permits that.
        if parties.is_private {
            owners.sort_by_key(|owner| !self.directory.sees_private_items(delegate.id, *owner));
        }
        if let Some(owner) = owners.iter().find(|owner| parties.addressees.contains(*owner)) {
            return Ok(Some(*owner));
        }
        // The message need not name its addressee: Exchange omits ORGANIZER from replies, and an
        // invitation can arrive through a mailing list.
        if self.has_meeting(self.own_views(delegate.id).await?, &parties.uid).await? {
            return Ok(None);
        }
        for owner in owners {
            let views = self.delegated_views(delegate, owner).await?;
            if self.has_meeting(views, &parties.uid).await? {
                return Ok(Some(owner));
            }
        }
        Ok(None)
    }

    /// Returns the meeting of an iTIP message that `sender` mails. If `author` is the address of a
    /// user whose delegate the sender is, the meeting may be in a calendar of that user.
    pub(crate) async fn find_mailed_event(
        &self,
        sender: &Arc<Account>,
        author: Option<&str>,
        uid: &str,
    ) -> Result<Option<(CollectionView, Object)>, CalendarError> {
        let holder = author.and_then(|address| self.directory.address_owner(address));
        let owner = holder.filter(|one| self.directory.delegators_of(sender.id).contains(&one.id));
        let Some(owner) = owner else { return self.find_own_event(sender, uid).await };
        for view in self.delegated_views(sender, owner.id).await? {
            if view.folder.purpose == FolderUse::Calendar
                && view.allows(ShareAccess::Write)
                && let Some(object) = self.object_with_uid(&view, uid).await?
            {
                return Ok((!view.is_redacted(&object)).then_some((view, object)));
            }
        }
        Ok(None)
    }

    async fn delegated_views(
        &self,
        delegate: &Arc<Account>,
        owner: AccountId,
    ) -> Result<Vec<CollectionView>, CalendarError> {
        let access = self.directory.mailbox_access(delegate.id, owner);
        let Some((owner, access)) = self.directory.account(owner).zip(access) else {
            return Ok(Vec::new());
        };
        let all = self.shared_folders(&owner, delegate).await?;
        Ok(all
            .iter()
            .filter_map(|one| self.mount_view(delegate, (&*owner, &access), one, &all))
            .collect())
    }

    async fn has_meeting(
        &self,
        views: Vec<CollectionView>,
        uid: &str,
    ) -> Result<bool, CalendarError> {
        for view in views {
            // Free/busy access does not disclose UIDs.
            if !view.folder.is_ordinary_calendar() || view.masking_key.is_some() {
                continue;
            }
            let which = (ObjectSelector::Uid(uid.to_owned()), false);
            if !self.fetch_batch(&view, which, String::new()).await?.0.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
