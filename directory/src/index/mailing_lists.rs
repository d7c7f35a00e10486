//! Recognises the addresses of mailing lists and of the public folders of groups.

use uuid::Uuid;

use super::Index;
use crate::{
    AccountId, AccountView, DocumentSpace, DomainId, ListAddress, ListFunction,
    claim::DomainLookup, name,
};

/// The suffixes of the internal addresses, which name a group by its id.
const POST_SUFFIX: &str = "post";
const FOLDER_SUFFIX: &str = "folder";

impl Index {
    pub(super) fn is_mailing_list(&self, group: AccountId) -> bool {
        self.document(DocumentSpace::MailingList, group.0.as_bytes()).is_some()
    }

    fn has_folder(&self, group: AccountId) -> bool {
        self.document(DocumentSpace::GroupFolder, group.0.as_bytes()).is_some()
    }

    /// See [`crate::Directory::list_address`].
    pub(crate) fn list_address(&self, address: &str) -> Option<ListAddress> {
        let is_used = |space| self.documents.get(&space).is_some_and(|all| !all.is_empty());
        if !is_used(DocumentSpace::MailingList) && !is_used(DocumentSpace::GroupFolder) {
            return None;
        }
        let (local, host) = name::split(address)?;
        self.list_local_part(self.domain_by_name(&host)?, &local)
    }

    /// Aliases and other accounts take precedence over the addresses of a list.
    pub(super) fn list_local_part(&self, domain: DomainId, local: &str) -> Option<ListAddress> {
        let aliases = self.aliases.get((domain, local));
        if aliases.iter().any(|id| self.enabled_alias(*id).is_some()) {
            return None;
        }
        let mut owners = self.recipients(domain, local);
        let (base, detail) = local.split_once('+').unwrap_or((local, ""));
        let (group, function) = match (owners.next(), ListFunction::split(base)) {
            (Some(only), _) if self.is_mailing_list(only) && owners.next().is_none() => {
                (only, ListFunction::Post)
            }
            (Some(_), _) => return None,
            (None, Some((name, function))) => {
                (self.recipients(domain, name).find(|id| self.is_mailing_list(*id))?, function)
            }
            (None, None) => self.internal_address(domain, local)?,
        };
        Some(ListAddress { group, function, detail: detail.to_owned() })
    }

    fn internal_address(&self, domain: DomainId, local: &str) -> Option<(AccountId, ListFunction)> {
        let (id, suffix) = local.rsplit_once('-')?;
        let group = AccountId(Uuid::try_parse(id).ok()?);
        self.view(group).filter(|account| account.domain == domain)?;
        match suffix {
            POST_SUFFIX if self.is_mailing_list(group) => Some((group, ListFunction::Post)),
            FOLDER_SUFFIX if self.has_folder(group) => Some((group, ListFunction::Folder)),
            _ => None,
        }
    }

    /// Returns the address under which mail for the group's list or public folder is spooled. A
    /// list uses its internal address if an alias or a user shares its primary address.
    pub(super) fn spool_address(&self, group: &AccountView<'_>) -> Option<String> {
        let suffix = match self.is_mailing_list(group.id) {
            true if self.list_address(group.primary_address()).is_some() => {
                return Some(group.primary_address().to_owned());
            }
            true => POST_SUFFIX,
            false if self.has_folder(group.id) => FOLDER_SUFFIX,
            false => return None,
        };
        Some(format!("{}-{suffix}@{}", group.id.0.simple(), self.domain(group.domain)?.name))
    }
}
