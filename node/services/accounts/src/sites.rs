//! The sites of users and rooms.

pub mod placement;
pub mod rules;
pub mod schedule;

use posthouse_api_types::{AccountSiteView, InvalidField};
use posthouse_directory::{
    Account, AccountId, AccountSite, Change, Directory, MailboxPlacer, StoreId,
};

use crate::{AccountError, AdminContext, account, users};

pub fn view(directory: &Directory, account: &Account) -> AccountSiteView {
    let mailbox_site = directory.mailbox_site(account.id).unwrap_or_default();
    let assigned = directory.assigned_site(account);
    AccountSiteView {
        site: own_site(directory, account.id).unwrap_or_default(),
        effective_site: assigned.map_or_else(|| mailbox_site.clone(), |assigned| assigned.site),
        mailbox_site,
    }
}

/// Returns the site assigned directly to an account, which is empty if there is none, or `None` if
/// it is unreadable.
fn own_site(directory: &Directory, account: AccountId) -> Option<String> {
    let own = directory.get::<AccountSite>(account).ok()?;
    Some(own.map(|own| own.site).unwrap_or_default())
}

/// Returns the changes that assign a site to an account and write an audit entry. `None` keeps the
/// current site, and an empty name removes it. The mailbox is not moved.
pub fn changes(
    context: &AdminContext,
    account: &Account,
    site: Option<&str>,
) -> Result<Vec<Change>, AccountError> {
    let directory = &context.directory;
    // An unchanged site is not checked, so that a site without a store blocks no other edit.
    let current = own_site(directory, account.id);
    let Some(site) = site.map(str::trim).filter(|site| current.as_deref() != Some(*site)) else {
        return Ok(Vec::new());
    };
    let name = account::qualified_name(directory, account);
    if site.is_empty() {
        let audit = Change::Audit(format!("removed the site of {name}"));
        return Ok(vec![Change::remove::<AccountSite>(account.id), audit]);
    }
    check_site(&directory.mailbox_placer(), "site", site)?;
    let audit = Change::Audit(format!("assigned {name} to site {site}"));
    Ok(vec![Change::put(account.id, &AccountSite { site: site.to_owned() }), audit])
}

/// Returns the store for the mailbox of a new local account: one in `site` if that is given, and
/// otherwise one near the administrator.
pub fn new_store(context: &AdminContext, site: Option<&str>) -> Result<StoreId, AccountError> {
    let Some(site) = site.map(str::trim).filter(|site| !site.is_empty()) else {
        return Ok(users::new_store(context));
    };
    let mut placer = context.directory.mailbox_placer();
    placer.place_in(site).ok_or_else(|| no_store(&placer, "site", site))
}

/// Fails unless the site has a store that accepts mailboxes.
pub(crate) fn check_site(
    placer: &MailboxPlacer,
    field: &str,
    site: &str,
) -> Result<(), AccountError> {
    if placer.has_store_in(site) { Ok(()) } else { Err(no_store(placer, field, site)) }
}

fn no_store(placer: &MailboxPlacer, field: &str, site: &str) -> AccountError {
    let sites = Vec::from_iter(placer.sites()).join(", ");
    let remedy = format!("Add a node in that site, or choose one of these sites: {sites}.");
    InvalidField::new(field, no_store_message(site)).remedy(remedy).into()
}

pub(crate) fn no_store_message(site: &str) -> String {
    format!("the site {site:?} has no store that accepts mailboxes")
}
