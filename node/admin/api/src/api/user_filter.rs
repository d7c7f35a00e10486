//! The filters of the user list and its export. They read only this node's memory.

use std::collections::HashSet;

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountOrigin, AccountState, SourceId,
};
use posthouse_filter::rules::sending_lock;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::accounts;
use crate::{Caller, HttpContext, Problem};

const MILLISECONDS_PER_DAY: u64 = 86_400_000;

/// The status of a user.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum UserStatus {
    /// Enabled, and neither locked nor expired.
    Enabled,
    Disabled,
    /// Locked out after failed sign-ins, or blocked from sending.
    Locked,
    Expired,
    /// A shared mailbox, or the owner of public folders.
    Shared,
}

impl UserStatus {
    fn of(context: &HttpContext, user: &Account, now: Timestamp) -> Self {
        if user.is_shared_mailbox() || user.is_public() {
            Self::Shared
        } else if context.directory.effective_state(user) != AccountState::Enabled {
            Self::Disabled
        } else if user.has_left(now) {
            Self::Expired
        } else if context.auth.locked_until(user.id).is_some()
            || sending_lock::is_locked(&context.directory, user.id)
        {
            Self::Locked
        } else {
            Self::Enabled
        }
    }
}

#[derive(Clone, Copy)]
enum Origin {
    Local,
    AnySource,
    Source(SourceId),
}

impl Origin {
    fn parse(text: &str) -> Result<Self, Problem> {
        match text {
            "local" => Ok(Self::Local),
            "directory" => Ok(Self::AnySource),
            id => id.parse().map(|id| Self::Source(SourceId(id))).map_err(|_| {
                Problem::invalid(
                    "source",
                    "use local, directory or the ID of a directory connection",
                )
            }),
        }
    }

    fn matches(self, origin: &AccountOrigin) -> bool {
        match (self, origin) {
            (Self::Local, AccountOrigin::Local)
            | (Self::AnySource, AccountOrigin::Mapped { .. }) => true,
            (Self::Source(wanted), AccountOrigin::Mapped { source, .. }) => wanted == *source,
            _ => false,
        }
    }
}

/// Selects users. A user must match all parameters.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct UserFilter {
    /// Matches users who have existed, and have not signed in, for at least this many days.
    idle_days: Option<u32>,
    /// Matches users with this status.
    #[param(inline)]
    status: Option<UserStatus>,
    /// Matches the direct and nested members of this group.
    group: Option<Uuid>,
    /// `local`, `directory` for all synchronised users, or the ID of a directory connection.
    source: Option<String>,
    /// Matches the users of this site.
    site: Option<String>,
    /// Lets `search` also match the department and the job title.
    #[serde(default)]
    search_job: bool,
}

impl UserFilter {
    pub(super) fn to_account_filter(
        &self,
        context: &HttpContext,
        caller: &Caller,
    ) -> Result<AccountFilter, Problem> {
        let idle_since = self.idle_days.map(|days| {
            let ago = u64::from(days) * MILLISECONDS_PER_DAY;
            Timestamp(context.env.clock.now().0.saturating_sub(ago))
        });
        Ok(AccountFilter {
            kind: Some("user"),
            searches_job: self.search_job,
            among: self.candidates(context, caller)?,
            created_before: idle_since,
            excluded: idle_since
                .map(|since| context.auth.logged_in_since(since))
                .unwrap_or_default(),
            ..AccountFilter::default()
        })
    }

    /// Returns the accounts that match the status, source, group and site, if any of them is set.
    fn candidates(
        &self,
        context: &HttpContext,
        caller: &Caller,
    ) -> Result<Option<HashSet<AccountId>>, Problem> {
        let directory = &context.directory;
        let mut sets =
            Vec::from_iter(self.site.as_deref().map(|site| directory.users_in_site(site)));
        if let Some(id) = self.group {
            let group = accounts::find(context, caller, "group", id)?;
            sets.push(directory.with_nested_members(&[group.id]));
        }
        let origin = self.source.as_deref().map(Origin::parse).transpose()?;
        if origin.is_some() || self.status.is_some() {
            let now = context.env.clock.now();
            let users = directory.users().filter(|user| {
                origin.is_none_or(|origin| origin.matches(&user.origin))
                    && self.status.is_none_or(|status| status == UserStatus::of(context, user, now))
            });
            sets.push(users.map(|user| user.id).collect());
        }
        Ok(sets.into_iter().reduce(|all, next| &all & &next))
    }
}
