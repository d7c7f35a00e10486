//! Partial updates of a user. Bulk edits of users are built on them.

use std::{collections::BTreeMap, sync::Arc};

use posthouse_api_types::{AccountStateInput, AdminRole, PersonView, validate};
use posthouse_directory::{
    Account, AccountId, AccountKind, Change, ChangeError, ChangeRefusedError, User,
};
use serde::Deserialize;
use serde_json::Value;
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{
    AccountError, AdminContext, account, directory_state, groups, removal, restrictions, sites,
    user_state, users,
};

/// The number of attempts when an update conflicts with a concurrent one.
const MAX_ATTEMPTS: usize = 4;

/// A partial update of a user. Omitted fields are left unchanged.
#[derive(Default, PartialEq, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct UserChange {
    /// Whether the user may sign in.
    enabled: Option<bool>,
    /// The reason for disabling the user.
    because: String,
    /// Whether the user appears in the address book.
    published: Option<bool>,
    /// Description for administrators.
    description: Option<String>,
    /// Personal details, by field name.
    person: BTreeMap<String, String>,
    /// The rights assigned directly to the user.
    rights: Option<AdminRole>,
    /// The storage quota in bytes; 0 means unlimited.
    quota_bytes: Option<u64>,
    /// The maximum number of items; 0 means unlimited.
    quota_items: Option<u64>,
    /// Whether the user must change the password at the next sign-in.
    must_change_password: Option<bool>,
    /// The local groups to add the user to.
    join: Vec<Uuid>,
    /// The local groups to remove the user from.
    leave: Vec<Uuid>,
    /// The site in which the mailbox belongs; empty for none. The mailbox is not moved.
    site: Option<String>,
    /// The protocols to turn on or off, such as `{"pop3": false}`.
    protocols: BTreeMap<String, bool>,
    /// When a local user expires, in milliseconds since the Unix epoch; 0 means never.
    expires: Option<u64>,
}

impl UserChange {
    /// Returns the new state if the update changes nothing else.
    pub fn only_state(&self) -> Option<AccountStateInput> {
        let enabled = self.enabled?;
        let because = self.because.clone();
        let plain = Self { enabled: Some(enabled), because: because.clone(), ..Self::default() };
        (*self == plain).then_some(AccountStateInput { enabled, because })
    }

    /// Returns a copy of the account with this update applied.
    fn apply(&self, context: &AdminContext, before: &Account) -> Result<Account, AccountError> {
        let mut account = before.clone();
        if let Some(enabled) = self.enabled {
            account.state = user_state::state(context, before, enabled, &self.because)?;
        }
        account.published = self.published.unwrap_or(account.published);
        if let Some(description) = &self.description {
            account.description = validate::text("description", description)?;
        }
        if let AccountKind::User(user) = &mut account.kind {
            self.apply_to(context, user)?;
        }
        restrictions::set_expiry(context, &mut account, self.expires)?;
        account::keep_details(before, &mut account);
        account::check_mapped_fields_unchanged(before, &account)?;
        Ok(account)
    }

    fn apply_to(&self, context: &AdminContext, user: &mut User) -> Result<(), AccountError> {
        if !self.person.is_empty() {
            let person = with_fields(&PersonView::from(&user.person), &self.person)?;
            user.person = account::validate_person(&person)?;
        }
        if let Some(bytes) = self.quota_bytes {
            user.quota_bytes = account::quota_bytes(context, bytes);
        }
        if let Some(items) = self.quota_items {
            user.quota_items = crate::rules::own_item_quota(context, Some(items));
        }
        user.rights = self.rights.map_or(user.rights, Into::into);
        Ok(())
    }

    /// Returns the changes that apply this update atomically to the current version of the account.
    fn changes(
        &self,
        context: &AdminContext,
        before: &Account,
    ) -> Result<Vec<Change>, AccountError> {
        if self.enabled == Some(true) {
            removal::check_not_being_removed(context, before.id)?;
            directory_state::check_can_enable(context, before)?;
        }
        let mut changes = account::guarded_changes(context, before, self.apply(context, before)?);
        changes.extend(sites::changes(context, before, self.site.as_deref())?);
        changes.extend(restrictions::protocol_changes(context, before, &self.protocols)?);
        if let Some(must_change) = self.must_change_password {
            let change = context.auth.must_change_password_change(before, must_change);
            changes.push(change.ok_or_else(user_state::external_password_error)?);
        }
        for (ids, joins) in [(&self.join, true), (&self.leave, false)] {
            for id in ids {
                let (one, none) = ([before.id], []);
                let (add, remove) =
                    if joins { (&one[..], &none[..]) } else { (&none[..], &one[..]) };
                changes.push(groups::member_change(context, *id, add, remove)?);
            }
        }
        Ok(changes)
    }
}

/// Returns a copy with the given fields replaced.
fn with_fields(
    person: &PersonView,
    fields: &BTreeMap<String, String>,
) -> Result<PersonView, AccountError> {
    let bad = |text: String| AccountError::invalid("person", text);
    let mut person = serde_json::to_value(person).map_err(|error| bad(error.to_string()))?;
    for (name, text) in fields {
        match person.get_mut(name) {
            Some(field) => *field = Value::String(text.clone()),
            None => return Err(bad(format!("the personal data has no field {name}"))),
        }
    }
    serde_json::from_value(person).map_err(|error| bad(error.to_string()))
}

/// Applies a partial update atomically, and retries it after a concurrent update.
pub async fn apply(
    context: &AdminContext,
    id: Uuid,
    input: &UserChange,
) -> Result<Arc<Account>, AccountError> {
    if let Some(rights) = input.rights {
        context.caller.check_can_grant(rights.into())?;
    }
    for attempts_left in (0..MAX_ATTEMPTS).rev() {
        let before = account::find_modifiable(context, "user", id)?;
        let changes = Change::All(input.changes(context, &before)?);
        match context.directory.change(context.caller.actor.clone(), changes).await {
            Err(ChangeError::Refused(ChangeRefusedError::ConcurrentModification))
                if attempts_left > 0 => {}
            done => {
                done?;
                break;
            }
        }
    }
    if input.enabled == Some(true) {
        user_state::lift_local_blocks(context, AccountId(id)).await?;
    }
    let account = account::find(context, "user", id)?;
    if input.quota_bytes.or(input.quota_items).is_some() {
        // If the mailbox is unreachable, the node applies the quota later.
        let _ = users::create_mailbox(context, &account).await;
    }
    Ok(account)
}
