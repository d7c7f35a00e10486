//! Finds the entries that the accounts filter leaves out, so that they can be named.

use ldap3::Scope;
use posthouse_directory::{ExchangeDynamicGroup, SkipReason, SkippedAccount};

use super::{AdReader, LdapEntry, query::NORMAL_USER, reader::PAGE_SIZE};
use crate::{SourceError, attributes, connection::SearchParams, dn};

const DYNAMIC_GROUP_CLASS: &str = "msExchDynamicDistributionList";
const MANAGED_SERVICE_ACCOUNTS: &str =
    "(objectClass=msDS-ManagedServiceAccount)(objectClass=msDS-GroupManagedServiceAccount)";

impl AdReader {
    /// Reads the dynamic distribution groups of the whole domain. Exchange creates them in
    /// `CN=Users`, which a search base usually excludes.
    pub(crate) async fn read_dynamic_groups(
        &mut self,
    ) -> Result<Vec<ExchangeDynamicGroup>, SourceError> {
        let base = self.naming_context().to_owned();
        let search = SearchParams {
            base: &base,
            scope: Scope::Subtree,
            filter: &format!("(objectClass={DYNAMIC_GROUP_CLASS})"),
            attributes: &["objectClass", "cn", "mail", "proxyAddresses"],
            controls: &[],
        };
        let mut groups = Vec::new();
        let record = |entry: LdapEntry| {
            let mut addresses = attributes::addresses(&entry, &self.options).into_iter();
            if let Some(address) = addresses.next().filter(|_| entry.has_class(DYNAMIC_GROUP_CLASS))
            {
                groups.push(ExchangeDynamicGroup { name: entry.text("cn").to_owned(), address });
            }
        };
        self.connection.search(search, PAGE_SIZE, record).await?;
        Ok(groups)
    }

    /// Returns the addresses of the groups that the search base leaves out.
    pub(crate) async fn read_groups_outside_base(&mut self) -> Result<Vec<String>, SourceError> {
        let (domain, base) = (self.naming_context().to_owned(), self.base().to_owned());
        let search = SearchParams {
            base: &domain,
            scope: Scope::Subtree,
            filter: "(&(objectClass=group)(|(mail=*)(proxyAddresses=*)))",
            attributes: &["mail", "proxyAddresses"],
            controls: &[],
        };
        let mut addresses = Vec::new();
        let record = |entry: LdapEntry| {
            if !dn::is_in_subtree(&entry.dn, &base) {
                addresses.extend(attributes::addresses(&entry, &self.options).into_iter().next());
            }
        };
        self.connection.search(search, PAGE_SIZE, record).await?;
        Ok(addresses)
    }

    /// Reads the built-in and managed service accounts below the search base.
    pub(crate) async fn read_system_accounts(
        &mut self,
    ) -> Result<Vec<SkippedAccount>, SourceError> {
        let base = self.base().to_owned();
        let search = SearchParams {
            base: &base,
            scope: Scope::Subtree,
            filter: &format!(
                "(|(&{NORMAL_USER}(isCriticalSystemObject=TRUE)){MANAGED_SERVICE_ACCOUNTS})"
            ),
            attributes: &["objectClass", "sAMAccountName"],
            controls: &[],
        };
        let mut accounts = Vec::new();
        let record = |entry: LdapEntry| {
            let is_managed = entry.has_class("computer");
            let reason = if is_managed { SkipReason::Service } else { SkipReason::BuiltIn };
            accounts
                .push(SkippedAccount { reason, name: entry.text("samaccountname").to_lowercase() });
        };
        self.connection.search(search, PAGE_SIZE, record).await?;
        Ok(accounts)
    }
}
