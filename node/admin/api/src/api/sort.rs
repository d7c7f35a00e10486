//! Sort orders for lists of accounts.

use std::{cmp::Reverse, sync::Arc};

use posthouse_directory::{
    Account, AccountFilter, AccountKindView, AccountOriginView, AccountStateView, AccountView,
    name::sort_key,
};
use serde::Deserialize;
use utoipa::ToSchema;

use crate::HttpContext;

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
    /// Enabled accounts first, then disabled ones by reason.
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
}

impl SortBy {
    fn key(self, context: &HttpContext, account: &AccountView<'_>) -> (u64, String) {
        let text = |text: &str| (0, sort_key(text));
        let first = |one: &str, other: &str| text(if one.is_empty() { other } else { one });
        let number = |number| (number, String::new());
        match (self, &account.kind) {
            (Self::Name, _) => text(account.name),
            (Self::DisplayName, _) => first(account.display_name, account.name),
            (Self::Mail, _) => first(account.primary_address(), account.name),
            (Self::Origin, _) => number(u64::from(account.origin == AccountOriginView::Local)),
            (Self::State, _) => match account.state {
                AccountStateView::Enabled => number(0),
                AccountStateView::Disabled(cause) => (1, cause.to_owned()),
            },
            (Self::LastLogin, _) => {
                number(context.auth.last_login(account.id).map_or(0, |last| last.at.0))
            }
            (Self::Rights, AccountKindView::Group(group)) => number(group.rights as u64),
            (Self::Rights, _) => number(context.directory.rights(account.id) as u64),
            (Self::Members, _) => number(account.members().len() as u64),
            (Self::Targets, AccountKindView::Alias(alias)) => text(&alias.targets.join(", ")),
            (Self::Description, _) => text(account.description),
            (Self::Phone, _) => first(account.person().phone, account.person().mobile),
            (Self::Company, _) => text(account.person().company),
            (Self::Place, AccountKindView::Resource(resource)) => text(resource.place),
            (Self::Targets | Self::Place, _) => number(0),
        }
    }

    /// Sorts the whole list and returns one page of it, with the total length.
    pub(super) fn list(
        self,
        context: &HttpContext,
        listing: &AccountFilter,
        descending: bool,
    ) -> (Vec<Arc<Account>>, usize) {
        if descending {
            context.directory.list_by(listing, |account| Reverse(self.key(context, account)))
        } else {
            context.directory.list_by(listing, |account| self.key(context, account))
        }
    }
}
