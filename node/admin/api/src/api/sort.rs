//! Sort orders for lists of accounts.

use std::{cmp::Reverse, sync::Arc};

use posthouse_accounts::sites;
use posthouse_directory::{
    Account, AccountFilter, AccountKindView, AccountOriginView, AccountView, Rights, SourceState,
    name::sort_key,
};
use serde::Deserialize;
use utoipa::ToSchema;

use crate::{HttpContext, context::UsageByAccount};

/// The share of a quota is compared in units of 0.001%.
const QUOTA_SHARE_SCALE: u64 = 100_000;

/// The sort key for a list of accounts. Ties are ordered by login name.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SortBy {
    /// Login name.
    Name,
    /// Full name, or else the login name.
    DisplayName,
    /// Primary address.
    Mail,
    /// Accounts from an external directory first, then local ones.
    Origin,
    /// Enabled accounts first, then the others by their state in the directory.
    State,
    /// Time of the last sign-in.
    #[serde(rename = "last_sign_on")]
    LastLogin,
    /// Administrative rights of a user or of a group's members.
    Rights,
    /// Number of group members.
    Members,
    /// Targets of an alias.
    Targets,
    /// The description.
    Description,
    /// Telephone number.
    Phone,
    /// Company.
    Company,
    /// Location of a room or equipment.
    Place,
    /// Size of a user's mailbox. Unknown sizes come first.
    UsedBytes,
    /// Storage quota of a user. Unlimited mailboxes come last.
    QuotaBytes,
    /// Share of the storage quota that a user has used. Unknown and unlimited mailboxes come first.
    QuotaUsed,
    /// Site of a user, a room or equipment.
    Site,
}

impl SortBy {
    /// Returns whether the order depends on mailbox usage.
    pub(super) const fn needs_usage(self) -> bool {
        matches!(self, Self::UsedBytes | Self::QuotaUsed)
    }

    /// Returns whether the role may see the key. The order would otherwise reveal it.
    pub(super) fn is_visible_to(self, rights: Rights) -> bool {
        rights != Rights::HelpDesk || !matches!(self, Self::Description)
    }

    fn key(
        self,
        context: &HttpContext,
        usage: &UsageByAccount,
        account: &AccountView<'_>,
    ) -> (u64, String) {
        let used = || usage.get(&account.id).map(|usage| usage.bytes);
        let quota = || {
            let account = context.directory.account(account.id)?;
            context.directory.quota(&account).0
        };
        let text = |text: &str| (0, sort_key(text));
        let first = |one: &str, other: &str| text(if one.is_empty() { other } else { one });
        let number = |number| (number, String::new());
        match (self, &account.kind) {
            (Self::Name, _) => text(account.name),
            (Self::DisplayName, _) => first(account.display_name, account.name),
            (Self::Mail, _) => first(account.primary_address(), account.name),
            (Self::Origin, _) => number(u64::from(account.origin == AccountOriginView::Local)),
            (Self::State, _) => {
                let source = account.state.source_state().map_or("", SourceState::reason);
                (u64::from(account.state.reason().is_some()), source.to_owned())
            }
            (Self::LastLogin, _) => {
                number(context.auth.last_login(account.id).map_or(0, |last| last.at.0))
            }
            (Self::Rights, AccountKindView::Group(group)) => number(group.rights.rank().into()),
            (Self::Rights, _) => number(context.directory.rights(account.id).rank().into()),
            (Self::Members, _) => number(account.members().len() as u64),
            (Self::Targets, AccountKindView::Alias(alias)) => text(&alias.targets.join(", ")),
            (Self::Description, _) => text(account.description),
            (Self::Phone, _) => first(account.person().phone, account.person().mobile),
            (Self::Company, _) => text(account.person().company),
            (Self::Place, AccountKindView::Resource(resource)) => text(resource.place),
            (Self::Targets | Self::Place, _) => number(0),
            (Self::Site, _) => context.directory.account(account.id).map_or(number(0), |account| {
                text(&sites::view(&context.directory, &account).effective_site)
            }),
            (Self::UsedBytes, _) => number(used().map_or(0, |bytes| bytes + 1)),
            (Self::QuotaBytes, _) => number(quota().unwrap_or(u64::MAX)),
            (Self::QuotaUsed, _) => number(used().zip(quota()).map_or(0, |(used, quota)| {
                used.saturating_mul(QUOTA_SHARE_SCALE) / quota.max(1) + 1
            })),
        }
    }

    /// Sorts the whole list and returns one page of it, with the total length.
    pub(super) fn list(
        self,
        context: &HttpContext,
        listing: &AccountFilter,
        usage: &UsageByAccount,
        descending: bool,
    ) -> (Vec<Arc<Account>>, usize) {
        if descending {
            context.directory.list_by(listing, |account| Reverse(self.key(context, usage, account)))
        } else {
            context.directory.list_by(listing, |account| self.key(context, usage, account))
        }
    }
}
