//! Finds the secrets that the operations store and never return.

use posthouse_alerts::Channel;
use posthouse_auth::OidcProvider;
use posthouse_collection::CollectionAccount;
use posthouse_config::StoredSecret;
use posthouse_directory::{
    DocumentSpace, DomainId, EtrnServer, HttpProxyConfig, Relay, SourceSpec,
};
use posthouse_filter::spamhaus;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{HttpContext, Operation};

/// Finds a secret, given the parameter in the path of its operation.
type Finder = fn(&HttpContext, &str) -> Option<Secret>;

/// Each secret with its operation and its field in the request.
const SECRETS: &[(&str, &str, Finder)] = &[
    ("/alerts/channels/{id}", "signing_secret", |context, id| {
        let sealed = channel(context, id)?.sealed_signing_secret;
        unseal(context, Channel::SIGNING_CONTEXT, &sealed).map(Secret::trimmed)
    }),
    ("/alerts/channels/{id}", "url", |context, id| {
        let sealed = channel(context, id)?.sealed_url;
        unseal(context, Channel::SECRET_CONTEXT, &sealed).map(Secret::trimmed)
    }),
    ("/backup-plans/{id}", "passphrase", |_, id| id.parse().ok().map(Secret::Passphrase)),
    ("/backup-plans/{id}", "secret", |context, id| {
        match context.plans().target_secret(id.parse().ok()?) {
            Ok(text) => (!text.is_empty()).then_some(Secret::Exact(text)),
            Err(_) => Some(Secret::Undecryptable),
        }
    }),
    ("/collection/{id}", "password", |context, id| {
        let account = context.directory.get::<CollectionAccount>(id.parse().ok()?).ok()??;
        unseal(context, CollectionAccount::SECRET_CONTEXT, &account.sealed_password)
    }),
    ("/deliverability/routes/{provider}", "password", |context, provider| {
        of_relay(context, context.directory.provider_relay(provider).ok()??)
    }),
    ("/domains/{id}/relay", "password", |context, id| {
        of_relay(context, context.directory.configured_relay(Some(domain(context, id)?)).ok()??)
    }),
    ("/domains/{id}/split-domain", "password", |context, id| {
        of_relay(context, context.directory.split_domain_host(domain(context, id)?).ok()??)
    }),
    ("/etrn/{id}", "server.password", |context, id| {
        of_relay(context, context.directory.get::<EtrnServer>(id.parse().ok()?).ok()??.server)
    }),
    ("/http-proxy", "password", |context, _| {
        let proxy = context.directory.get::<HttpProxyConfig>(HttpProxyConfig::KEY).ok()??;
        unseal(context, HttpProxyConfig::SECRET_CONTEXT, &proxy.password)
    }),
    ("/oidc", "client_secret", |context, _| {
        let sealed = context.auth.oidc_provider()?.sealed_secret;
        unseal(context, OidcProvider::SECRET_CONTEXT, &sealed).map(Secret::trimmed)
    }),
    ("/relay", "password", |context, _| {
        of_relay(context, context.directory.configured_relay(None).ok()??)
    }),
    ("/sources/{id}", "bind_password", bind_password),
    ("/spam-filter", "spamhaus_key", |context, _| {
        spamhaus::stored_key(&context.directory).map(|key| Secret::SpamhausKey(key.into()))
    }),
];

/// A stored secret. It must not implement `Debug`.
pub(super) enum Secret {
    Exact(Zeroizing<Vec<u8>>),
    /// Its operation removes the white space around it.
    Trimmed(Zeroizing<Vec<u8>>),
    /// The passphrase of this backup plan, of which only the key that it opens is stored.
    Passphrase(Uuid),
    /// Its operation accepts several spellings.
    SpamhausKey(Zeroizing<String>),
    /// It equals no value, so that applying a file repairs it.
    Undecryptable,
}

impl Secret {
    fn trimmed(self) -> Self {
        match self {
            Self::Exact(text) => Self::Trimmed(text),
            other => other,
        }
    }

    /// Returns whether saving `value` would store the same secret.
    pub(super) async fn equals(self, context: &HttpContext, value: &str) -> bool {
        // Hashes are compared in constant time.
        let is_same =
            |stored: &[u8], text: &str| blake3::hash(stored) == blake3::hash(text.as_bytes());
        match self {
            Self::Exact(stored) => is_same(&stored, value),
            Self::Trimmed(stored) => is_same(&stored, value.trim()),
            Self::Passphrase(plan) => {
                context.plans().is_passphrase(plan, value).await.unwrap_or(false)
            }
            Self::SpamhausKey(stored) => {
                let key = spamhaus::parse_key(value).ok().flatten();
                key.is_some_and(|key| is_same(stored.as_bytes(), &key))
            }
            Self::Undecryptable => false,
        }
    }
}

/// Returns the secret, if one is stored.
pub(super) fn find(context: &HttpContext, secret: &StoredSecret<'_>) -> Option<Secret> {
    let mut segments = secret.operation.split('/').zip(secret.path.split('/'));
    let parameter = segments.find(|(name, _)| name.starts_with('{')).map_or("", |(_, text)| text);
    finder(secret.operation, secret.field)?(context, parameter)
}

/// Returns the operation that changes the object at this path.
pub(super) fn setter(path: &str) -> Option<&'static Operation> {
    Operation::at("PUT", path).or_else(|| Operation::at("PATCH", path))
}

fn finder(operation: &str, field: &str) -> Option<Finder> {
    SECRETS.iter().find(|row| row.0 == operation && row.1 == field).map(|row| row.2)
}

fn unseal(context: &HttpContext, purpose: &str, sealed: &[u8]) -> Option<Secret> {
    if sealed.is_empty() {
        return None;
    }
    let text = context.auth.unseal(purpose, sealed).map(Zeroizing::new);
    Some(text.map_or(Secret::Undecryptable, Secret::Exact))
}

fn of_relay(context: &HttpContext, relay: Relay) -> Option<Secret> {
    let sealed = relay.oauth.map_or(relay.password, |oauth| oauth.client_secret);
    unseal(context, Relay::SECRET_CONTEXT, &sealed)
}

fn domain(context: &HttpContext, id_or_name: &str) -> Option<DomainId> {
    let named = || context.directory.domain_by_name(id_or_name).map(|domain| domain.id);
    id_or_name.parse().ok().map(DomainId).or_else(named)
}

fn channel(context: &HttpContext, id: &str) -> Option<Channel> {
    context.directory.get::<Channel>(id.parse().ok()?).ok()?
}

fn bind_password(context: &HttpContext, id: &str) -> Option<Secret> {
    let id: Uuid = id.parse().ok()?;
    // No administrator knows the password of the machine account.
    if context.directory.document(DocumentSpace::MachineAccount, id.as_bytes()).is_some() {
        return None;
    }
    let source = context.directory.sources().into_iter().find(|source| source.id.0 == id)?;
    unseal(context, SourceSpec::SECRET_CONTEXT, &source.bind_secret)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::model;

    #[test]
    fn every_secret_of_the_file_can_be_compared() {
        let fields = model().secret_fields();
        assert!(!fields.is_empty());
        for (operation, field) in fields {
            assert!(finder(operation, field).is_some(), "{operation} {field}");
            assert!(setter(operation).is_some(), "{operation}");
        }
    }
}
