//! API tokens, with which scripts use an administrator's rights. A token contains the key of its
//! document and a random secret. It is long and random, so a fast keyed hash suffices as the
//! verifier, and failed attempts need no lockout.

use std::{net::IpAddr, sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountId, Actor, Change, ChangeError, Document, DocumentKey, DocumentSpace, Rights,
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{
    AuthError, Authenticator, CredentialId, LastUse, LoginOrigin, Network,
    credential::PasswordGeneration, error::escaped, identity::check_usable,
};

/// The start of every token, by which the API and secret scanners recognise one.
pub const API_TOKEN_PREFIX: &str = "pht_";
const HASH_PURPOSE: &str = "api token";
/// The length of an encoded [`TokenKey`].
const KEY_LEN: usize = 32;
const MAX_PER_ACCOUNT: usize = 50;
const MAX_NAME_LEN: usize = 100;
const MAX_NETWORKS: usize = 64;
const MAX_DAYS: u32 = 3_650;

/// The ids of the owner and of the token.
type TokenKey = (Uuid, Uuid);

/// The stored form of an API token.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredApiToken {
    name: String,
    role: Rights,
    networks: Vec<String>,
    created: Timestamp,
    expires: Timestamp,
    verifier: String,
    #[serde(default, skip_serializing_if = "PasswordGeneration::is_first")]
    password_generation: PasswordGeneration,
}

impl Document for StoredApiToken {
    const SPACE: DocumentSpace = DocumentSpace::ApiToken;
    type Key = TokenKey;
}

/// The metadata of an API token.
#[derive(Clone, Debug)]
pub struct ApiToken {
    pub id: CredentialId,
    pub owner: AccountId,
    pub name: String,
    /// The role with which the token was created.
    pub role: Rights,
    /// The part of the role that the owner still has.
    pub rights: Rights,
    /// The networks from which the token is accepted. An empty list allows every address.
    pub networks: Vec<String>,
    pub created: Timestamp,
    pub expires: Timestamp,
    /// Whether the token has expired early, because the owner's password changed in the directory.
    is_outdated: bool,
    pub last_use: Option<LastUse>,
}

/// The properties of a token to create.
#[derive(Clone, Debug)]
pub struct NewApiToken {
    pub name: String,
    pub role: Rights,
    pub networks: Vec<String>,
    pub valid_days: u32,
}

/// The reason why a token was not created.
#[derive(Debug, thiserror::Error)]
pub enum NewApiTokenError {
    #[error("the name must be 1 to {MAX_NAME_LEN} bytes long, without control characters")]
    Name,
    #[error("the owner already has a token with this name")]
    NameTaken,
    #[error("the role must be an administrative role that the owner's rights include")]
    Role,
    #[error("specify at most {MAX_NETWORKS} addresses or networks, such as 192.0.2.0/24")]
    Networks,
    #[error("a token must be valid for 1 to {MAX_DAYS} days")]
    Validity,
    #[error("the owner already has {MAX_PER_ACCOUNT} tokens; revoke one first")]
    TooMany,
    #[error(transparent)]
    Change(#[from] ChangeError),
}

/// The reason why a token was rejected. Only a client that knows the secret gets another reason
/// than [`Self::Unknown`].
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum ApiTokenError {
    #[error("the API token is invalid or has been revoked")]
    Unknown,
    #[error("the API token has expired")]
    Expired,
    #[error("the API token ended when its owner's password was changed in the directory")]
    Outdated,
    #[error("the API token is not allowed from the IP address {0}")]
    Network(IpAddr),
    /// The owner could not sign in from this address either.
    #[error("the owner of the API token cannot sign in")]
    Owner(#[source] AuthError),
}

impl NewApiToken {
    fn validate(&self, owner: Rights, existing: &[ApiToken]) -> Result<(), NewApiTokenError> {
        let name = &self.name;
        if name.is_empty() || name.len() > MAX_NAME_LEN || name.contains(char::is_control) {
            return Err(NewApiTokenError::Name);
        }
        if existing.iter().any(|token| token.name == *name) {
            return Err(NewApiTokenError::NameTaken);
        }
        if self.role == Rights::None || !owner.includes(self.role) {
            return Err(NewApiTokenError::Role);
        }
        let is_invalid = |network: &String| Network::parse(network).is_none();
        if self.networks.len() > MAX_NETWORKS || self.networks.iter().any(is_invalid) {
            return Err(NewApiTokenError::Networks);
        }
        if !(1..=MAX_DAYS).contains(&self.valid_days) {
            return Err(NewApiTokenError::Validity);
        }
        if existing.len() >= MAX_PER_ACCOUNT {
            return Err(NewApiTokenError::TooMany);
        }
        Ok(())
    }
}

impl ApiToken {
    /// Returns the actor that the audit log records for the token's changes.
    pub fn actor(&self) -> Actor {
        Actor::ApiToken { owner: self.owner, name: self.name.clone() }
    }

    fn check_usable(&self, address: IpAddr, now: Timestamp) -> Result<(), ApiTokenError> {
        if self.is_outdated {
            return Err(ApiTokenError::Outdated);
        }
        if self.expires <= now {
            return Err(ApiTokenError::Expired);
        }
        let mut networks = self.networks.iter().filter_map(|text| Network::parse(text));
        if !self.networks.is_empty() && !networks.any(|network| network.contains(address)) {
            return Err(ApiTokenError::Network(address));
        }
        Ok(())
    }
}

/// Returns the strongest rights that both arguments include.
fn common_rights(role: Rights, owner: Rights) -> Rights {
    let is_common = |rights: &Rights| role.includes(*rights) && owner.includes(*rights);
    [role, owner].into_iter().find(is_common).unwrap_or(Rights::None)
}

fn generate(key: TokenKey) -> Zeroizing<String> {
    let secret = Zeroizing::new(rand::random::<[u8; 32]>());
    let bytes = Zeroizing::new([key.encode().as_slice(), secret.as_slice()].concat());
    let mut text = Zeroizing::new(API_TOKEN_PREFIX.to_owned());
    URL_SAFE_NO_PAD.encode_string(&*bytes, &mut text);
    text
}

fn parse_key(text: &str) -> Option<TokenKey> {
    let bytes = Zeroizing::new(URL_SAFE_NO_PAD.decode(text.strip_prefix(API_TOKEN_PREFIX)?).ok()?);
    TokenKey::decode(bytes.get(..KEY_LEN)?)
}

impl Authenticator {
    /// Returns the API tokens of an account, newest first.
    pub fn api_tokens(&self, account: AccountId) -> Vec<ApiToken> {
        let mut tokens = self.all_api_tokens();
        tokens.retain(|token| token.owner == account);
        tokens
    }

    /// Returns the API tokens of all accounts, newest first.
    pub fn all_api_tokens(&self) -> Vec<ApiToken> {
        let stored = self.inner.directory.get_all::<StoredApiToken>().into_iter();
        let mut tokens: Vec<_> = stored.map(|(key, token)| self.api_token(key, token)).collect();
        tokens.sort_by_key(|token| std::cmp::Reverse((token.created, token.id)));
        tokens
    }

    /// Creates an API token. Its text is returned once and never stored.
    pub async fn create_api_token(
        &self,
        actor: Actor,
        owner: AccountId,
        new: NewApiToken,
    ) -> Result<(ApiToken, Zeroizing<String>), NewApiTokenError> {
        new.validate(self.inner.directory.rights(owner), &self.api_tokens(owner))?;
        let NewApiToken { name, role, networks, valid_days } = new;
        let audit_entry = format!(
            "created the API token {name:?} ({}) for {}",
            role.label(),
            self.inner.account_name(owner)
        );
        let key = (owner.0, Uuid::new_v4());
        let text = generate(key);
        let created = self.inner.now();
        let expires = created.after(Duration::from_hours(24) * valid_days);
        let verifier = self.api_token_verifier(&text);
        let password_generation = self.inner.password_generation(owner);
        let stored = StoredApiToken {
            name,
            role,
            networks,
            created,
            expires,
            verifier,
            password_generation,
        };
        let changes = vec![Change::put(key, &stored), Change::Audit(audit_entry)];
        self.inner.directory.change(actor, Change::All(changes)).await?;
        Ok((self.api_token(key, stored), text))
    }

    /// Revokes an API token on all nodes. Returns `false` if it does not exist.
    pub async fn revoke_api_token(
        &self,
        actor: Actor,
        account: AccountId,
        id: CredentialId,
    ) -> Result<bool, ChangeError> {
        let key = (account.0, id.0);
        let name = match self.inner.directory.get::<StoredApiToken>(key) {
            Ok(Some(token)) => token.name,
            Ok(None) => return Ok(false),
            Err(_) => id.0.to_string(),
        };
        let text =
            format!("revoked the API token {name:?} of {}", self.inner.account_name(account));
        let changes = vec![Change::remove::<StoredApiToken>(key), Change::Audit(text)];
        self.inner.directory.change(actor, Change::All(changes)).await?;
        Ok(true)
    }

    /// Returns the token with this text and its owner, and records the use. The two-factor policy
    /// does not apply, because it applied to the session that created the token.
    pub fn verify_api_token(
        &self,
        text: &str,
        origin: &LoginOrigin,
    ) -> Result<(ApiToken, Arc<Account>), ApiTokenError> {
        let address = origin.address;
        let Some(token) = self.find_api_token(text) else {
            tracing::warn!(target: "security", %address, reason = "unknown token", "API token rejected");
            return Err(ApiTokenError::Unknown);
        };
        let owner = self.admit_api_token(&token, origin).inspect_err(|error| {
            let reason = match error {
                ApiTokenError::Owner(cause) => cause.to_string(),
                other => other.to_string(),
            };
            tracing::warn!(target: "security", %address, token = %escaped(&token.name),
                owner = %escaped(&self.inner.account_name(token.owner)), reason = %escaped(&reason),
                "API token rejected");
        })?;
        let uses = &self.inner.credential_uses;
        self.inner.record_credential_use(uses, token.id, (origin.service, address));
        Ok((token, owner))
    }

    fn find_api_token(&self, text: &str) -> Option<ApiToken> {
        let key = parse_key(text)?;
        let stored = self.inner.directory.get::<StoredApiToken>(key).ok()??;
        // The comparison need not be constant-time, because an attacker cannot control the keyed
        // hash of a guess.
        (stored.verifier == self.api_token_verifier(text)).then(|| self.api_token(key, stored))
    }

    fn admit_api_token(
        &self,
        token: &ApiToken,
        origin: &LoginOrigin,
    ) -> Result<Arc<Account>, ApiTokenError> {
        let now = self.inner.now();
        token.check_usable(origin.address, now)?;
        let owner = self.inner.directory.account(token.owner).ok_or(ApiTokenError::Unknown)?;
        check_usable(&owner, now).map_err(ApiTokenError::Owner)?;
        self.inner.check_known_enabled(owner.id).map_err(ApiTokenError::Owner)?;
        self.inner.admission.check_access_rules(owner.id, origin).map_err(ApiTokenError::Owner)?;
        Ok(owner)
    }

    fn api_token_verifier(&self, text: &str) -> String {
        URL_SAFE_NO_PAD.encode(self.inner.keyed_hash(HASH_PURPOSE, &[text.as_bytes()]))
    }

    fn api_token(&self, (owner, id): TokenKey, stored: StoredApiToken) -> ApiToken {
        let StoredApiToken { name, role, networks, created, expires, .. } = stored;
        let owner = AccountId(owner);
        let id = CredentialId(id);
        let rights = common_rights(role, self.inner.directory.rights(owner));
        let last_use = self.inner.last_credential_use(id);
        let ended = self.inner.outdated_since(owner, stored.password_generation);
        let (is_outdated, expires) = (ended.is_some(), ended.map_or(expires, |at| at.min(expires)));
        ApiToken {
            id,
            owner,
            name,
            role,
            rights,
            networks,
            created,
            expires,
            is_outdated,
            last_use,
        }
    }
}

#[cfg(test)]
mod tests {
    use Rights::{Full, HelpDesk, OwnDomain, ReadOnly};
    use posthouse_directory::{AccountKind, User};

    use super::*;
    use crate::{Service, fake};

    #[tokio::test]
    async fn repeated_use_causes_one_write() {
        let directory = fake::MemoryDirectory::new();
        let (auth, _folder) = fake::authenticator(directory.clone()).await;
        let kind = AccountKind::User(User { rights: Full, ..User::default() });
        let owner = Account { kind, ..fake::user("anna", None) };
        let id = owner.id;
        directory.put(owner);
        let new = NewApiToken { name: "a".to_owned(), role: Full, networks: vec![], valid_days: 1 };
        let (token, text) = auth.create_api_token(Actor::Account(id), id, new).await.unwrap();
        assert_eq!(token.last_use, None);

        let origin = fake::origin(Service::Http, true);
        let writes = *directory.writes.lock();
        for _ in 0..10 {
            auth.verify_api_token(&text, &origin).unwrap();
        }
        assert_eq!(*directory.writes.lock(), writes + 1);
        assert_eq!(auth.api_tokens(id)[0].last_use.as_ref().unwrap().address, origin.address);
    }

    #[test]
    fn token_has_only_the_rights_that_its_role_and_its_owner_share() {
        for (role, owner, expected) in [
            (Full, Full, Full),
            (ReadOnly, Full, ReadOnly),
            (Full, ReadOnly, ReadOnly),
            (Full, OwnDomain, OwnDomain),
            (Full, Rights::None, Rights::None),
            (OwnDomain, ReadOnly, Rights::None),
            (ReadOnly, OwnDomain, Rights::None),
            (HelpDesk, ReadOnly, Rights::None),
            (OwnDomain, HelpDesk, Rights::None),
        ] {
            assert_eq!(common_rights(role, owner), expected, "{role:?} of {owner:?}");
        }
    }

    #[test]
    fn token_is_usable_from_its_networks_until_it_expires() {
        let inside = IpAddr::from([192, 0, 2, 7]);
        let outside = IpAddr::from([198, 51, 100, 7]);
        for (networks, address, now, expected) in [
            (&[][..], outside, 99, Ok(())),
            (&[], outside, 100, Err(ApiTokenError::Expired)),
            (&["2001:db8::/32", "192.0.2.0/24"], inside, 99, Ok(())),
            (&["192.0.2.0/24"], outside, 99, Err(ApiTokenError::Network(outside))),
            (&["unreadable"], inside, 99, Err(ApiTokenError::Network(inside))),
        ] {
            let token = ApiToken {
                id: CredentialId(Uuid::nil()),
                owner: AccountId::default(),
                name: String::new(),
                role: Full,
                rights: Full,
                is_outdated: false,
                networks: networks.iter().map(ToString::to_string).collect(),
                created: Timestamp(0),
                expires: Timestamp(100),
                last_use: None,
            };
            assert_eq!(token.check_usable(address, Timestamp(now)), expected, "{networks:?}");
        }
    }
}
