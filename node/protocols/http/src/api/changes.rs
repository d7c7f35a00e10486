//! Single values of a user while all others stay as they are: what a change of several users at once is made of.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State};
use posthouse_directory::{Account, Change, ChangeError, ChangeRefusal, Kind, User};
use serde::Deserialize;
use serde_json::Value;
use utoipa::ToSchema;
use uuid::Uuid;

use super::{
    accounts::{self, PersonView, RightsName},
    groups,
    people::{self, password_elsewhere},
    users::{self, UserView},
};
use crate::{Caller, Context, Input, Problem, problem::At, validate};

/// How often a change is begun again because somebody else was faster.
const TRIES: usize = 4;

/// What to change of a user; what is missing stays as it is.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct UserChange {
    /// Whether the user may sign on.
    enabled: Option<bool>,
    /// Why not.
    because: String,
    /// Whether the address book shows the user.
    published: Option<bool>,
    /// Description for administrators.
    description: Option<String>,
    /// Fields of the person, by their names.
    person: BTreeMap<String, String>,
    /// Own rights.
    rights: Option<RightsName>,
    /// Largest sum of item sizes in bytes; 0 is unlimited.
    quota_bytes: Option<u64>,
    /// Largest number of items; 0 is unlimited.
    quota_items: Option<u64>,
    /// Whether another password must be chosen at the next sign-on.
    must_change_password: Option<bool>,
    /// Local groups that the user comes into.
    join: Vec<Uuid>,
    /// Local groups that the user goes out of.
    leave: Vec<Uuid>,
}

impl UserChange {
    /// The account as it will be.
    fn applied(&self, context: &Context, before: &Account) -> Result<Account, Problem> {
        let mut account = before.clone();
        if let Some(enabled) = self.enabled {
            account.state = people::state(before, enabled, &self.because)?;
        }
        account.published = self.published.unwrap_or(account.published);
        if let Some(description) = &self.description {
            account.description = validate::text("description", description)?;
        }
        if let Kind::User(user) = &mut account.kind {
            self.apply_to(context, user)?;
        }
        accounts::mapped_stays(before, &account)?;
        Ok(account)
    }

    fn apply_to(&self, context: &Context, user: &mut User) -> Result<(), Problem> {
        if !self.person.is_empty() {
            let person = PersonView::of(&user.person).with(&self.person)?;
            user.person = person.person()?;
        }
        if let Some(bytes) = self.quota_bytes {
            user.quota_bytes = accounts::quota_bytes(context, bytes);
        }
        if let Some(items) = self.quota_items {
            user.quota_items = (items > 0).then_some(items);
        }
        user.rights = self.rights.map_or(user.rights, Into::into);
        Ok(())
    }

    /// Everything as one step, for the account as it is now.
    fn changes(
        &self,
        context: &Context,
        caller: &Caller,
        before: &Account,
    ) -> Result<Vec<Change>, Problem> {
        if self.enabled == Some(true) {
            super::removal::check_staying(context, before.id)?;
        }
        let mut changes = accounts::guarded(context, before, self.applied(context, before)?);
        if let Some(must_change) = self.must_change_password {
            let asked = context.auth.asking_for_new_password(before, must_change);
            changes.push(asked.ok_or_else(password_elsewhere)?);
        }
        for (ids, joins) in [(&self.join, true), (&self.leave, false)] {
            for id in ids {
                let (one, none) = ([before.id], []);
                let (add, remove) =
                    if joins { (&one[..], &none[..]) } else { (&none[..], &one[..]) };
                changes.push(groups::member_change(context, caller, *id, add, remove)?);
            }
        }
        Ok(changes)
    }
}

impl PersonView {
    /// With other values of some fields.
    fn with(&self, fields: &BTreeMap<String, String>) -> Result<Self, Problem> {
        let bad = |text: String| Problem::invalid("person", text);
        let mut person = serde_json::to_value(self).map_err(|error| bad(error.to_string()))?;
        for (name, text) in fields {
            match person.get_mut(name) {
                Some(field) => *field = Value::String(text.clone()),
                None => return Err(bad(format!("a person has no field {name}"))),
            }
        }
        serde_json::from_value(person).map_err(|error| bad(error.to_string()))
    }
}

/// Changes some of a user, all of it or nothing; what is missing stays as it is.
#[utoipa::path(patch, path = "/users/{id}", tag = "users", params(("id" = Uuid, Path)), request_body = UserChange,
    responses((status = 200, body = UserView)))]
pub(crate) async fn change_user(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<UserChange>,
) -> Result<Json<UserView>, Problem> {
    if let Some(rights) = input.rights {
        caller.may_grant(rights.into())?;
    }
    for left in (0..TRIES).rev() {
        let before = accounts::find_to_change(&context, &caller, "user", id)?;
        let changes = Change::All(input.changes(&context, &caller, &before)?);
        match context.directory.change(caller.actor.clone(), changes).await {
            Err(ChangeError::Refused(ChangeRefusal::ChangedMeanwhile)) if left > 0 => {}
            done => {
                done?;
                break;
            }
        }
    }
    let account = accounts::find(&context, &caller, "user", id)?;
    if input.quota_bytes.or(input.quota_items).is_some() {
        // a mailbox that is out of reach gets it later: the node sees to that
        let _ = users::create_mailbox(&context, &account).await;
    }
    Ok(Json(UserView::of(&context, &account)))
}
