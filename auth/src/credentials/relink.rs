//! Carries a user's credentials over to another directory entry, or to a local account.
//!
//! Whatever proves the former password or the former identity ends. The credentials that the user
//! has created stay valid, although each entry counts its password changes by itself.

use posthouse_directory::{AccountId, Change, DocumentSpace};
use serde_json::{Map, Value};

use crate::{
    Authenticator, OidcLink,
    context::AuthContext,
    credential::{document_key, fixed, parse_random_key, put_credential},
    policy::source_access::{ReportedPassword, StolenPassword},
    state::verifier_cache,
    verify::certificates::is_registered_by_administrator,
};

/// The field in which a stored credential has its [`crate::credential::PasswordGeneration`].
const GENERATION: &str = "password_generation";

impl Authenticator {
    /// Returns the changes that follow the link of `user` to the directory entry of `twin`, in the
    /// same atomic change. `is_same_entry` says that only the connection to the entry is new.
    pub fn link_changes(
        &self,
        user: AccountId,
        twin: AccountId,
        is_same_entry: bool,
    ) -> Vec<Change> {
        let context: &AuthContext = &self.inner.ctx;
        let [old, new] = [user, twin].map(|id| context.directory.source_access(id).password);
        let changes = new.map_or(0, |password| password.changes);
        let has_changed =
            is_same_entry && old.zip(new).is_some_and(|(old, new)| old.set != new.set);
        let valid_from = context.password_changes(user) + u64::from(has_changed);
        let mut all = context.end_password(user);
        all.extend(context.renumber_credentials(user, valid_from, changes));

        let is_stolen = |id| context.stolen_password(id) == Some(StolenPassword::Current);
        if is_stolen(twin) || (is_same_entry && !has_changed && is_stolen(user)) {
            let report = ReportedPassword { changes, at: context.now() };
            all.extend(put_credential(user, fixed::REPORTED, Some(&report)));
        }
        let link_of = |id| context.directory.get::<OidcLink>(id);
        match link_of(twin) {
            Ok(Some(link)) => all.push(Change::put(user, &link)),
            _ if is_same_entry || matches!(link_of(user), Ok(None)) => {}
            _ => all.push(Change::remove::<OidcLink>(user)),
        }
        all
    }

    /// Returns the changes that follow [`Change::MakeLocal`] and precede the new password.
    pub fn unlink_changes(&self, user: AccountId) -> Vec<Change> {
        let context: &AuthContext = &self.inner.ctx;
        let mut all = context.end_password(user);
        all.extend(context.renumber_credentials(user, context.password_changes(user), 0));
        all
    }
}

impl AuthContext {
    /// Ends the user's sessions, and removes everything that was derived from the password.
    fn end_password(&self, user: AccountId) -> Vec<Change> {
        let space = DocumentSpace::Credential;
        let derived = [
            fixed::NT_HASH,
            fixed::SCRAM_SHA_256,
            fixed::PASSWORD,
            fixed::REPORTED,
            fixed::OBSERVED,
        ];
        let keys = derived.into_iter().map(|id| document_key(user, id));
        let stored = keys.filter(|key| self.directory.document(space, key).is_some());
        let removals = stored.map(|key| Change::PutDocument { space, key, value: None });
        let cached = verifier_cache::removal(user, self.now());
        removals.chain([cached]).chain(self.next_epoch_change(user)).collect()
    }

    /// Gives the credentials of generation `valid_from` and later the generation `new`. Earlier
    /// ones are removed, because the new count would make them valid again.
    fn renumber_credentials(&self, user: AccountId, valid_from: u64, new: u64) -> Vec<Change> {
        let mut changes = Vec::new();
        for space in [DocumentSpace::Credential, DocumentSpace::ApiToken, DocumentSpace::Passkey] {
            for (key, text) in self.directory.documents(space, user.0.as_bytes()) {
                let has_generation = space != DocumentSpace::Credential
                    || (parse_random_key(&key).is_some() && !is_registered_by_administrator(&text));
                let fields = serde_json::from_str::<Map<String, Value>>(&text).ok();
                let Some(mut fields) = fields.filter(|_| has_generation) else { continue };
                let old = fields.insert(GENERATION.to_owned(), new.into());
                let old = old.and_then(|old| old.as_u64()).unwrap_or_default();
                let is_valid = old >= valid_from;
                if is_valid && old == new {
                    continue;
                }
                // An outdated passkey remains a second factor.
                let is_suspended = !is_valid && space == DocumentSpace::Passkey;
                if is_suspended {
                    fields.insert("needs_password".to_owned(), true.into());
                }
                let value = (is_valid || is_suspended).then(|| Value::Object(fields).to_string());
                changes.push(Change::PutDocument { space, key, value });
            }
        }
        changes
    }
}
