//! Servers that take mail for outside, where this one cannot send it there itself or is not believed.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{AccountId, Change, Directory, DomainId, Space};

/// How the connection to a relay host is protected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RelayTls {
    /// STARTTLS, or nothing is sent.
    #[default]
    StartTls,
    /// From the first byte on.
    Tls,
    /// Not at all: for a server in the same network.
    None,
}

/// The DKIM signatures that are added to mail sent through a relay host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RelayDkim {
    /// The RSA and Ed25519 signatures are added, as in direct delivery.
    Both,
    /// One RSA signature is added, which does not cover `Date` and `Message-ID`. This is the default because Amazon SES rejects a
    /// second signature and replaces those two fields.
    #[default]
    Rsa,
    /// No signature is added, because the relay host signs the mail itself.
    None,
}

/// A relay host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Relay {
    /// Its name, which its certificate must have.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// How the connection is protected.
    pub tls: RelayTls,
    /// Authorities that its certificate may come from (PEM); empty: the system's.
    pub ca: String,
    /// Name to sign on with; empty: nobody signs on.
    pub user: String,
    /// The password, sealed by `auth`'s vault.
    pub password: Vec<u8>,
    /// The DKIM signatures that are added to mail sent through this host.
    pub dkim: RelayDkim,
}

impl Relay {
    /// Context under which `auth`'s vault seals [`Relay::password`].
    pub const SECRET_CONTEXT: &'static str = "relay.password";
    /// Agreed level from which on there are any.
    pub const LEVEL: u32 = 9;

    /// The change that sets the relay host for mail of a domain's senders, or for all others; `None`: there is none.
    pub fn set(domain: Option<DomainId>, relay: Option<&Self>) -> Change {
        let value = relay.and_then(|relay| serde_json::to_string(relay).ok());
        Change::PutDocument { space: Space::Relay, key: key(domain), value }
    }
}

impl Relay {
    /// The change that names the server for recipients of a domain that are not here; `None`: there is none, and they are unknown.
    pub fn set_elsewhere(domain: DomainId, relay: Option<&Self>) -> Change {
        let value = relay.and_then(|relay| serde_json::to_string(relay).ok());
        Change::PutDocument { space: Space::Elsewhere, key: key(Some(domain)), value }
    }

    /// The change that leaves a user's mail with the other server of the domain, or brings it here.
    pub fn set_switched(user: AccountId, is_here: bool) -> Change {
        let (key, value) = (user.0.as_bytes().to_vec(), (!is_here).then(|| "true".to_owned()));
        Change::PutDocument { space: Space::NotSwitched, key, value }
    }
}

fn key(domain: Option<DomainId>) -> Vec<u8> {
    domain.map_or(Uuid::nil(), |domain| domain.0).as_bytes().to_vec()
}

impl Directory {
    /// What is set for mail of a domain's senders, or for all others.
    pub fn relay_set(&self, domain: Option<DomainId>) -> Option<Relay> {
        let text = self.document(Space::Relay, &key(domain))?;
        serde_json::from_str(&text).ok().filter(|relay: &Relay| !relay.host.is_empty())
    }

    /// The server that has the recipients of a domain that are not here.
    pub fn elsewhere(&self, domain: DomainId) -> Option<Relay> {
        let text = self.document(Space::Elsewhere, &key(Some(domain)))?;
        serde_json::from_str(&text).ok().filter(|relay: &Relay| !relay.host.is_empty())
    }

    /// The address by which the other server of the domain still gets a user's mail. `None`: it is delivered here.
    pub fn not_switched(&self, user: AccountId) -> Option<String> {
        self.document(Space::NotSwitched, user.0.as_bytes())?;
        let is_shared = |address: &String| {
            let domain = address.rsplit_once('@').and_then(|(_, host)| self.domain_named(host));
            domain.is_some_and(|domain| self.elsewhere(domain.id).is_some())
        };
        self.addresses_of(user).into_iter().find(is_shared)
    }

    /// The relay host for mail of this envelope sender.
    pub fn relay_for(&self, sender: &str) -> Option<Relay> {
        let domain = sender.rsplit_once('@').and_then(|(_, host)| self.domain_named(host));
        let own = domain.and_then(|domain| self.relay_set(Some(domain.id)));
        own.or_else(|| self.relay_set(None))
    }
}
