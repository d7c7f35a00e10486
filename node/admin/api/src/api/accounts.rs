//! Lookup, lists and views of users, groups, aliases and contacts.

use std::sync::Arc;

use posthouse_accounts::{account, address_edits};
use posthouse_api_types::AccountView;
use posthouse_directory::{
    Account, AccountFilter, AccountKind, AccountOrigin, AccountState, DomainId, name,
};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{Caller, HttpContext, Problem, context::UsageByAccount, validate};

/// Paging, filtering and sorting of a list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Page {
    /// Matches names, display names and addresses that contain this text, ignoring case.
    #[serde(default)]
    search: String,
    /// Restricts the list to this domain.
    domain: Option<Uuid>,
    /// The number of items to skip.
    #[serde(default)]
    offset: usize,
    /// The maximum number of items, up to 1,000.
    #[serde(default = "Page::default_limit")]
    limit: usize,
    /// The sort key for the whole list. The default is the login name.
    #[param(inline)]
    sort: Option<super::sort::SortBy>,
    /// Reverses the order given by `sort`.
    #[serde(default)]
    descending: bool,
}

impl Page {
    const MAX: usize = 1000;

    const fn default_limit() -> usize {
        50
    }

    pub(super) fn is_sorted_by_usage(&self) -> bool {
        self.sort.is_some_and(super::sort::SortBy::needs_usage)
    }
}

pub(crate) fn account_view(context: &HttpContext, account: &Account) -> AccountView {
    let domain_name = domain_name(context, account.domain);
    let mail = match account.kind {
        AccountKind::Alias(_) => format!("{}@{domain_name}", account.name),
        _ => context.directory.address_of(account).unwrap_or_default(),
    };
    let (mapped, dn) = match &account.origin {
        AccountOrigin::Local => (false, String::new()),
        AccountOrigin::Mapped { dn, .. } => (true, dn.clone()),
    };
    let state = context.directory.effective_state(account);
    AccountView {
        id: account.id.0,
        domain: account.domain.0,
        domain_name,
        name: account.name.clone(),
        display_name: account.display_name.clone(),
        mail,
        primary_address: address_edits::chosen_primary(&context.directory, account),
        addresses: address_edits::listed(account).to_vec(),
        added_addresses: context.directory.extra_addresses(account.id),
        mapped,
        dn,
        enabled: state == AccountState::Enabled,
        disabled_because: state.reason().unwrap_or_default().to_owned(),
        published: account.published,
        hidden_by_directory: mapped && context.directory.source_attributes(account.id).hidden,
        description: account.description.clone(),
        created: account.created.0,
        changed: account.changed.0,
    }
}

/// Returns one page of the accounts of `kind` that are visible to the caller, and their total
/// number.
pub(crate) fn list(
    context: &HttpContext,
    caller: &Caller,
    kind: &'static str,
    page: &Page,
) -> (Vec<Arc<Account>>, usize) {
    list_filtered(context, caller, kind, page, AccountFilter::default())
}

/// Works like [`list`], but also applies the criteria in `filter` that `page` does not set.
pub(crate) fn list_filtered(
    context: &HttpContext,
    caller: &Caller,
    kind: &'static str,
    page: &Page,
    filter: AccountFilter,
) -> (Vec<Arc<Account>>, usize) {
    list_with_usage(context, caller, kind, page, filter, &UsageByAccount::new())
}

/// Works like [`list_filtered`], and can sort by the given mailbox usage.
pub(super) fn list_with_usage(
    context: &HttpContext,
    caller: &Caller,
    kind: &'static str,
    page: &Page,
    filter: AccountFilter,
    usage: &UsageByAccount,
) -> (Vec<Arc<Account>>, usize) {
    let wanted = page.domain.map(DomainId);
    if let (Some(own), Some(wanted)) = (caller.domain_scope(), wanted)
        && own != wanted
    {
        return (Vec::new(), 0);
    }
    let search: String = page.search.chars().take(validate::MAX_LINE_BYTES).collect();
    let listing = AccountFilter {
        domain: caller.domain_scope().or(wanted),
        contains: name::search_text(&search),
        kind: Some(kind),
        offset: page.offset,
        limit: page.limit.min(Page::MAX),
        ..filter
    };
    match page.sort.filter(|sort| sort.is_visible_to(caller.rights)) {
        Some(sort) => sort.list(context, &listing, usage, page.descending),
        None => context.directory.list(&listing),
    }
}

/// Returns the name of a domain, or an empty string if the domain was removed.
pub(super) fn domain_name(context: &HttpContext, id: DomainId) -> String {
    account::domain_name(&context.directory, id)
}

/// Returns `name@domain`, for the audit log.
pub(super) fn qualified_name(context: &HttpContext, account: &Account) -> String {
    account::qualified_name(&context.directory, account)
}

/// Returns an account of `kind` if it is visible to the caller.
pub(crate) fn find(
    context: &HttpContext,
    caller: &Caller,
    kind: &str,
    id: Uuid,
) -> Result<Arc<Account>, Problem> {
    Ok(account::find(&context.admin(caller), kind, id)?)
}

/// Works like [`find`], but fails if the account has higher rights than the caller.
pub(crate) fn find_modifiable(
    context: &HttpContext,
    caller: &Caller,
    kind: &str,
    id: Uuid,
) -> Result<Arc<Account>, Problem> {
    Ok(account::find_modifiable(&context.admin(caller), kind, id)?)
}
