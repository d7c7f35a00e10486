//! One mailing list and its members. The members are those of the group, plus the addresses that
//! have a [`ListMember`] document. Such a document also overrides the status of a group member.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use posthouse_directory::{
    Account, AccountId, AccountKindView, AccountView, Change, DeliveryTarget, Directory,
    DocumentSpace, DomainId, ForwardTo, ListFunction, ListMember, MailingList, MemberStatus,
    SenderIdentity,
};
use posthouse_smtp_proto::Address;
use posthouse_store::{HeldMessage, HoldReason};
use uuid::Uuid;

use super::{ListError, Result};
use crate::notices::Catalogue;

/// Returns the postmaster address of the domain of `address`.
pub(super) fn postmaster_of(address: &str) -> String {
    Address::postmaster(address.rsplit('@').next().unwrap_or_default()).to_string()
}

/// Returns the list to which mail for a target is posted.
fn posted_to(directory: &Directory, target: &DeliveryTarget) -> Option<AccountId> {
    let DeliveryTarget::Remote(address) = target else { return None };
    let to = directory.list_address(address)?;
    (to.function == ListFunction::Post).then_some(to.group)
}

/// A mailing list with its options as they were when it was loaded.
#[derive(Clone)]
pub struct List {
    pub id: AccountId,
    pub address: String,
    /// The display name.
    pub name: String,
    pub options: MailingList,
    pub(super) domain: DomainId,
    pub(super) directory: Directory,
}

impl List {
    /// One store command spools a post for all members, and must stay within the size of a command.
    pub const MAX_MEMBERS: usize = 20_000;

    pub fn load(directory: &Directory, id: AccountId) -> Result<Self> {
        let options = directory.get::<MailingList>(id)?;
        let (group, options) = directory.account(id).zip(options).ok_or(ListError::NoList)?;
        // A list whose group has lost its addresses must remain manageable.
        let address = directory.address_of(&group).unwrap_or_default();
        let name = group.display_name_or_login().to_owned();
        Ok(Self { id, address, name, options, domain: group.domain, directory: directory.clone() })
    }

    /// Returns an address in lower case, or `None` if it is invalid.
    pub fn parse_address(text: &str) -> Option<String> {
        Address::parse(text.trim()).map(|path| path.address.to_string().to_lowercase())
    }

    /// Returns whether a held message is a post that awaits this list's moderators.
    pub fn holds(&self, held: &HeldMessage) -> bool {
        held.record.reason == HoldReason::Moderation(self.id.0)
    }

    /// Returns the address in which `suffix` follows the name of the list and a hyphen.
    pub(crate) fn service_address(&self, suffix: &str) -> String {
        self.address.replacen('@', &format!("-{suffix}@"), 1)
    }

    pub(super) fn texts(&self) -> Catalogue {
        let default = self.directory.appearance(self.domain).language;
        let own = self.options.language.as_str();
        Catalogue::for_languages(&self.directory, [own].into_iter().chain(default.as_deref()))
    }

    /// Returns the addresses that receive the moderators' mail. They include postmaster if each
    /// moderator is an unknown local address or a mailing list, which ignores requests.
    pub(super) fn moderators(&self) -> Vec<String> {
        let is_reachable = |address: &String| {
            let resolution = self.directory.resolve(address);
            !resolution.local_domain
                || resolution.targets.iter().any(|to| posted_to(&self.directory, to).is_none())
        };
        let mut moderators = self.options.moderators.clone();
        let postmaster = postmaster_of(&self.address);
        if !moderators.iter().any(is_reachable) && !moderators.contains(&postmaster) {
            moderators.push(postmaster);
        }
        moderators
    }

    /// Returns whether mail for the targets reaches a list that hides authors, directly or through
    /// other lists. This function is CPU-intensive for large lists.
    pub(crate) fn any_hides_author(
        directory: &Directory,
        mut targets: Vec<DeliveryTarget>,
    ) -> Result<bool> {
        let mut seen = HashSet::new();
        while let Some(target) = targets.pop() {
            let Some(id) = posted_to(directory, &target).filter(|id| seen.insert(*id)) else {
                continue;
            };
            let list = Self::load(directory, id)?;
            if list.options.hide_sender {
                return Ok(true);
            }
            for member in list.members()? {
                targets.extend(directory.resolve(&member.address).targets);
            }
        }
        Ok(false)
    }

    /// Returns the mailboxes that mail for the targets reaches through mailing lists. This function
    /// is CPU-intensive for large lists.
    pub(crate) fn local_members(
        directory: &Directory,
        mut targets: Vec<DeliveryTarget>,
    ) -> Vec<DeliveryTarget> {
        let (mut mailboxes, mut seen) = (Vec::new(), HashSet::new());
        while let Some(target) = targets.pop() {
            let Some(id) = posted_to(directory, &target).filter(|id| seen.insert(*id)) else {
                continue;
            };
            // An unreadable list distributes nothing.
            let all = Self::load(directory, id).and_then(|list| list.subscribers(None));
            for found in all.iter().flatten().flat_map(|to| directory.resolve(to).targets) {
                match found {
                    DeliveryTarget::Mailbox(_) => mailboxes.push(found),
                    DeliveryTarget::Remote(_) => targets.push(found),
                }
            }
        }
        mailboxes
    }

    /// Returns the addresses of the subscribed members. With a `sender`, it omits those who belong
    /// only through a group that refuses that sender.
    pub(super) fn subscribers(&self, sender: Option<SenderIdentity<'_>>) -> Result<Vec<String>> {
        let members = self.members_for(sender)?.into_iter();
        let subscribed = members.filter(|one| one.status == MemberStatus::Subscribed);
        Ok(subscribed.map(|one| one.address).collect())
    }

    pub(super) fn is_moderator(&self, address: &str) -> bool {
        let owner = self.directory.address_owner(address);
        let groups =
            owner.as_ref().map(|owner| self.directory.groups(owner.id)).unwrap_or_default();
        let is_owner_or_group = |named: Arc<Account>| {
            owner.as_ref().is_some_and(|owner| owner.id == named.id) || groups.contains(&named.id)
        };
        self.options.moderators.iter().any(|moderator| {
            moderator.eq_ignore_ascii_case(address)
                || self.directory.address_owner(moderator).is_some_and(is_owner_or_group)
        })
    }

    /// Returns all addresses of the same person in lower case, with the primary one first.
    fn spellings(&self, address: &str) -> Vec<String> {
        let owner = self.directory.address_owner(address);
        let own = owner.map(|owner| self.directory.addresses_of(owner.id)).unwrap_or_default();
        own.iter().map(String::as_str).chain([address]).map(str::to_lowercase).collect()
    }

    /// Returns the address by which the list knows a person.
    pub fn canonical(&self, address: &str) -> String {
        self.spellings(address).into_iter().next().unwrap_or_default()
    }

    fn key(&self, address: &str) -> (Uuid, Uuid) {
        ListMember::key(self.id, address)
    }

    /// Returns whether the owner of the address is a direct or nested member of the group, even a
    /// disabled one.
    pub fn is_in_group(&self, address: &str) -> bool {
        let owner = self.directory.address_owner(address);
        owner.is_some_and(|owner| self.directory.memberships(owner.id).contains(&self.id))
    }

    /// Returns the status of an address. An unreadable document counts as a suspension.
    pub fn status(&self, address: &str) -> Option<MemberStatus> {
        let stored = |one: &String| match self.directory.get::<ListMember>(self.key(one)) {
            Ok(member) => member.map(|member| member.status),
            Err(_) => Some(MemberStatus::Suspended),
        };
        let status = self.spellings(address).iter().find_map(stored);
        status.or_else(|| {
            let is_in_use = self.directory.address_owner(address)?.state.is_in_use();
            (is_in_use && self.is_in_group(address)).then_some(MemberStatus::Subscribed)
        })
    }

    /// Returns the changes that remove all documents of an address.
    pub fn forget(&self, address: &str) -> Vec<Change> {
        let keys = self.spellings(address).into_iter().map(|one| self.key(&one));
        let stored = keys.filter(|key| self.directory.contains::<ListMember>(*key));
        stored.map(Change::remove::<ListMember>).collect()
    }

    /// Returns the changes that set the status of an address. An empty name keeps the stored one.
    pub fn set_status(&self, address: &str, name: &str, status: MemberStatus) -> Vec<Change> {
        let mut changes = self.forget(address);
        let implicit = match self.is_in_group(address) {
            true => MemberStatus::Subscribed,
            false => MemberStatus::Unsubscribed,
        };
        if status != implicit {
            let address = self.canonical(address);
            let key = self.key(&address);
            let old = self.directory.get::<ListMember>(key).ok().flatten();
            let name = old.filter(|_| name.is_empty()).map_or(name.to_owned(), |old| old.name);
            changes.push(Change::put(key, &ListMember { address, name, status }));
        }
        changes
    }

    /// Returns all addresses that the list knows, in any status, sorted by address.
    pub fn members(&self) -> Result<Vec<ListMember>> {
        self.members_for(None)
    }

    fn members_for(&self, sender: Option<SenderIdentity<'_>>) -> Result<Vec<ListMember>> {
        let mut members = self.group_members(sender)?;
        for (_, member) in self.directory.scan::<ListMember>(self.id.0.as_bytes()) {
            let mut member = member?;
            member.address = self.canonical(&member.address);
            if let Some(known) = members.get(&member.address) {
                member.name.clone_from(&known.name);
            }
            members.insert(member.address.clone(), member);
        }
        Ok(members.into_values().collect())
    }

    pub(super) fn is_full(&self) -> bool {
        let stored = self.directory.documents(DocumentSpace::ListMember, self.id.0.as_bytes());
        stored.len() >= Self::MAX_MEMBERS
    }

    /// Expands nested groups. A nested mailing list stays one member, so that its rules apply.
    fn group_members(
        &self,
        sender: Option<SenderIdentity<'_>>,
    ) -> Result<BTreeMap<String, ListMember>> {
        let (mut members, mut seen) = (BTreeMap::new(), HashSet::new());
        let mut pending = vec![self.id];
        while let Some(id) = pending.pop() {
            let Some(entry) = self.directory.entry(id).filter(|_| seen.insert(id)) else {
                continue;
            };
            let account = entry.view();
            let is_other_list = || id != self.id && self.directory.contains::<MailingList>(id);
            if matches!(account.kind, AccountKindView::Group(_)) && !is_other_list() {
                if let Some(sender) = sender.filter(|_| id != self.id)
                    && !self.directory.accepts_sender(id, sender)?
                {
                    continue;
                }
                pending.extend(self.directory.current_members(&account));
            } else if account.state.is_in_use()
                && let Some(address) = self.member_address(&account)
            {
                let (name, status) = (account.display_name.to_owned(), MemberStatus::Subscribed);
                members.insert(address.clone(), ListMember { address, name, status });
            }
        }
        Ok(members)
    }

    /// A contact that stands for a local account has left its address to that account.
    fn member_address(&self, member: &AccountView<'_>) -> Option<String> {
        if !member.primary_address().is_empty() {
            return Some(member.primary_address().to_lowercase());
        }
        match (&member.kind, self.directory.source_attributes(member.id).forward?.to) {
            (AccountKindView::Contact(_), ForwardTo::Address(address)) => Some(address),
            _ => None,
        }
    }
}
