//! Application passwords: made here, shown once, for programs that cannot ask for a second factor or should not know the
//! password. Long and random, so that a fast keyed hash is verifier enough.

use std::{net::IpAddr, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, Change, ChangeError, ChangeRefusal, Space};
use rand::RngCore;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{
    Service,
    credential::{CredentialId, document_key, fixed, id_of, put},
    ground::Ground,
    hourly::Hourly,
};

/// Most of one account.
const MAX_PER_ACCOUNT: usize = 50;
/// Longest name in bytes.
const MAX_NAME: usize = 100;
/// Five bits each; none looks like another.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";
/// Characters that are random: 130 bits.
const RANDOM: usize = 26;
/// Characters that are computed from the others, so that a mistyped or a strange password is not taken for one of ours.
const CHECK: usize = 2;
const PURPOSE: &str = "application password";
/// Space of the last uses.
const USED: &str = "app-password-used";
/// And forgotten after this time.
const USED_KEPT: Duration = Duration::from_secs(400 * 24 * 3_600);

/// Services that an application password can be for. [`Service::Http`] is single requests of programs, never the pages.
pub const APP_PASSWORD_SERVICES: &[Service] = &[
    Service::Imap,
    Service::Pop3,
    Service::Submission,
    Service::Ldap,
    Service::Http,
    Service::Dav,
    Service::Jmap,
];

/// The stored form of an app password.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Document {
    kind: Kind,
    name: String,
    verifier: String,
    #[serde(default)]
    services: Vec<String>,
    #[serde(default)]
    created: u64,
}

/// So that no other credential is taken for one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Kind {
    #[serde(rename = "application password")]
    AppPassword,
}

/// The last use of an application password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastUse {
    /// When; up to an hour late.
    pub at: Timestamp,
    /// From where.
    pub address: IpAddr,
    /// For which service, by [`Service::word`].
    pub service: String,
}

/// An application password as it is listed.
#[derive(Clone, Debug)]
pub struct AppPassword {
    /// Its id.
    pub id: CredentialId,
    /// What its owner calls it.
    pub name: String,
    /// What it is for, by [`Service::word`]; empty: all of [`APP_PASSWORD_SERVICES`] but [`Service::Http`], which is named or not meant.
    pub services: Vec<String>,
    /// When it was made.
    pub created: Timestamp,
    /// When it was used last.
    pub last_use: Option<LastUse>,
}

/// What came of looking for an application password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// It is this one, and it is for the service.
    Proven(CredentialId),
    /// It is one of the account, for other services.
    OtherService,
    /// It has the shape of one, and is none of the account.
    Unknown,
    /// It is something else.
    NotOne,
}

fn check_of(random: &str) -> [char; CHECK] {
    let hash = digest(&SHA256, random.as_bytes());
    let mut bytes = hash.as_ref().iter();
    let mut next = || {
        let byte = bytes.next().copied().unwrap_or_default();
        char::from(*ALPHABET.get(usize::from(byte % 32)).unwrap_or(&b'a'))
    };
    [next(), next()]
}

/// A fresh one, as it is kept and hashed.
fn generate() -> Zeroizing<String> {
    let mut bytes = Zeroizing::new([0_u8; RANDOM]);
    rand::rng().fill_bytes(&mut bytes[..]);
    let letter = |byte: &u8| char::from(*ALPHABET.get(usize::from(byte % 32)).unwrap_or(&b'a'));
    let mut text: String = bytes.iter().map(letter).collect();
    text.extend(check_of(&text));
    Zeroizing::new(text)
}

/// As it is shown: in groups of four.
fn shown(text: &str) -> Zeroizing<String> {
    let mut out = String::new();
    for (at, letter) in text.chars().enumerate() {
        if at > 0 && at % 4 == 0 {
            out.push('-');
        }
        out.push(letter);
    }
    Zeroizing::new(out)
}

/// As it is hashed, if it has the shape of one: however it was typed.
fn normal(typed: &str) -> Option<Zeroizing<String>> {
    if typed.len() > 64 {
        return None;
    }
    let letters = typed.chars().filter(|c| !matches!(c, '-' | ' '));
    let text: Zeroizing<String> = Zeroizing::new(letters.map(|c| c.to_ascii_lowercase()).collect());
    let ours = text.len() == RANDOM + CHECK && text.bytes().all(|b| ALPHABET.contains(&b));
    let (random, check) = text.split_at_checked(RANDOM)?;
    (ours && check.chars().eq(check_of(random))).then_some(text)
}

impl Ground {
    fn app_verifier(&self, account: AccountId, text: &str) -> String {
        let hash = self.keyed_hash(PURPOSE, &[account.0.as_bytes(), text.as_bytes()]);
        STANDARD.encode(hash)
    }

    fn app_documents(&self, account: AccountId) -> Vec<(CredentialId, Document)> {
        let documents = self.people.documents(Space::Credential, account.0.as_bytes());
        let read = |(key, text): (Vec<u8>, std::sync::Arc<str>)| {
            let id = id_of(&key).filter(|id| id.0.as_u128() > fixed::LAST)?;
            Some((id, serde_json::from_str(&text).ok()?))
        };
        documents.into_iter().filter_map(read).collect()
    }

    /// Application passwords of an account, newest first.
    pub(crate) fn app_passwords(&self, account: AccountId) -> Vec<AppPassword> {
        let mut list: Vec<_> = self
            .app_documents(account)
            .into_iter()
            .map(|(id, document)| AppPassword {
                id,
                name: document.name,
                services: document.services,
                created: Timestamp(document.created),
                last_use: self
                    .people
                    .ephemeral(USED, id.0.as_bytes())
                    .and_then(|value| serde_json::from_slice(&value).ok()),
            })
            .collect();
        list.sort_by_key(|one| std::cmp::Reverse((one.created, one.id)));
        list
    }

    /// Makes one; the text is shown once and kept nowhere.
    pub(crate) async fn make_app_password(
        &self,
        actor: Actor,
        account: AccountId,
        name: &str,
        services: Vec<String>,
    ) -> Result<(CredentialId, Zeroizing<String>), ChangeError> {
        let invalid = |text: &str| ChangeError::from(ChangeRefusal::Invalid(text.to_owned()));
        let name = name.trim();
        if name.is_empty() || name.len() > MAX_NAME || name.chars().any(char::is_control) {
            return Err(invalid("an application password has a name of at most 100 bytes"));
        }
        let known = |word: &String| APP_PASSWORD_SERVICES.iter().any(|one| one.word() == word);
        if !services.iter().all(known) {
            return Err(invalid("an application password is for imap, pop3, smtp, ldap or http"));
        }
        if self.app_documents(account).len() >= MAX_PER_ACCOUNT {
            return Err(invalid("there are 50 application passwords already; take one back first"));
        }
        let (id, text) = (CredentialId(Uuid::new_v4()), generate());
        let document = Document {
            kind: Kind::AppPassword,
            name: name.to_owned(),
            verifier: self.app_verifier(account, &text),
            services,
            created: self.now().0,
        };
        let change = put(account, id, Some(&document)).ok_or_else(|| invalid("not JSON"))?;
        let line = Change::Audit(format!(
            "made the application password {name:?} of {}",
            self.name_of(account)
        ));
        self.people.change(actor, Change::All(vec![change, line])).await?;
        Ok((id, shown(&text)))
    }

    /// Takes one back, on all nodes; sessions that were begun with it end. Whether there was one.
    pub(crate) async fn revoke_app_password(
        &self,
        actor: Actor,
        account: AccountId,
        id: CredentialId,
    ) -> Result<bool, ChangeError> {
        let found = self.app_documents(account).into_iter().find(|(one, _)| *one == id);
        let Some((_, document)) = found else { return Ok(false) };
        let (space, key) = (Space::Credential, document_key(account, id));
        let change = Change::PutDocument { space, key, value: None };
        let (name, whose) = (document.name, self.name_of(account));
        let line = format!("took back the application password {name:?} of {whose}");
        self.people.change(actor, Change::All(vec![change, Change::Audit(line)])).await?;
        Ok(true)
    }

    /// Whether a password is an application password of the account, for the service.
    pub(crate) fn find_app_password(
        &self,
        account: AccountId,
        typed: &str,
        service: Service,
    ) -> Found {
        let Some(text) = normal(typed) else { return Found::NotOne };
        let verifier = self.app_verifier(account, &text);
        let all = self.app_documents(account);
        // Equal time does not matter: nobody can come near to the hash of a chosen text.
        let found = all.into_iter().find(|(_, document)| document.verifier == verifier);
        let Some((id, document)) = found else { return Found::Unknown };
        let listed = (document.services.is_empty() && service != Service::Http)
            || document.services.iter().any(|word| word == service.word());
        if listed { Found::Proven(id) } else { Found::OtherService }
    }

    /// Writes a use down, not more often than every hour.
    pub(crate) fn app_password_used(
        &self,
        written: &Hourly<CredentialId>,
        id: CredentialId,
        (service, from): (Service, IpAddr),
    ) {
        let now = self.now();
        let kept = || {
            let value = self.people.ephemeral(USED, id.0.as_bytes())?;
            serde_json::from_slice(&value).ok().map(|last: LastUse| last.at)
        };
        if !written.is_due(id, now, kept) || !self.people.can_change() {
            return;
        }
        let last = LastUse { at: now, address: from, service: service.word().to_owned() };
        let Ok(value) = serde_json::to_vec(&last) else { return };
        let change = Change::PutEphemeral {
            space: USED.to_owned(),
            key: id.0.as_bytes().to_vec(),
            value: Some(value),
            expires: now.after(USED_KEPT),
            only_new: false,
        };
        let written = self.people.change(Actor::System("sign-on".to_owned()), change);
        tokio::spawn(async move {
            if let Err(error) = written.await {
                tracing::debug!(target: "debug", %error, "a last use was not written down");
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_shown_is_recognized_however_it_is_typed_and_nothing_else_is() {
        let text = generate();
        let shown = shown(&text);
        assert_eq!(shown.len(), RANDOM + CHECK + 6);
        for typed in [
            shown.to_string(),
            text.to_string(),
            shown.to_uppercase(),
            shown.replace('-', " "),
            format!(" {} ", shown.as_str()),
        ] {
            assert_eq!(normal(&typed).as_deref(), Some(&*text), "{typed}");
        }
        let other = if text.starts_with('a') { 'b' } else { 'a' };
        let mistyped = format!("{other}{}", &text[1..]);
        for typed in ["", "correct horse", &text[1..], &format!("{}a", text.as_str()), "0"] {
            assert!(normal(typed).is_none(), "{typed}");
        }
        // one letter in 1,024 fits by chance
        assert!(
            normal(&mistyped).is_none()
                || check_of(&mistyped[..RANDOM]) == check_of(&text[..RANDOM])
        );
        assert_ne!(generate(), generate());
    }
}
