//! The parts of the address book that an account's entry does not contain.

use posthouse_cluster::MachineError;
use posthouse_telephone::CountryCode;

use crate::{AccountEntry, AccountId, AccountView, Directory, DomainId, key, machine};

impl Directory {
    /// Returns the country of telephone numbers in national form: that of [`key::COUNTRY_CODE`], of
    /// most users, or of the primary domain's top-level domain.
    pub fn default_country(&self) -> Option<CountryCode> {
        CountryCode::new(self.integer(key::COUNTRY_CODE)).or_else(|| {
            self.read(|index| {
                let of_domain =
                    || CountryCode::of_region(index.primary()?.name.rsplit('.').next()?);
                index.people.main_country().or_else(of_domain)
            })
        })
    }

    /// Returns a person's manager if the address book lists the manager. `within` is the domain to
    /// which the viewer's address book is restricted, if any.
    pub fn manager(&self, account: AccountId, within: Option<DomainId>) -> Option<AccountEntry> {
        let entry =
            self.read(|index| index.entry(index.source_attributes(account)?.manager?).cloned())?;
        let manager = entry.view();
        let is_visible =
            manager.is_in_address_book() && within.is_none_or(|domain| domain == manager.domain);
        is_visible.then_some(entry)
    }

    /// Returns whether any person has a value for an attribute that the administrator has mapped.
    pub fn has_mapped_attribute(&self, name: &str) -> bool {
        self.read(|index| index.people.has_attribute(name))
    }

    /// Returns an account's S/MIME certificates in DER, the preferred one first. The caller must
    /// check that the viewer may see the account.
    pub async fn certificates(&self, account: AccountId) -> Result<Vec<Vec<u8>>, MachineError> {
        let has_any = |view: AccountView<'_>| view.details().certificates.digest().is_some();
        if !self.read(|index| index.view(account).is_some_and(has_any)) {
            return Ok(Vec::new());
        }
        self.inner.readers.read(move |db| machine::certificates::read(db, account)).await
    }
}
