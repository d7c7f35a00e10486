//! What the pages for mail look like in a domain, and what its users may do there.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Change, Directory, DomainId, Space};

/// What is set for a domain, or for all others. What is missing in a domain's is taken from the general one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Appearance {
    /// Stands where the product's name would.
    pub name: Option<String>,
    /// The main colour, `#rrggbb`.
    pub colour: Option<String>,
    /// Names the picture: see [`Directory::logo`].
    pub logo: Option<String>,
    /// On the sign-on page and in the menu.
    pub links: Option<Vec<Link>>,
    /// A line on the sign-on page.
    pub notice: Option<String>,
    /// Host names whose sign-on page is this domain's. Never taken from the general one.
    pub hosts: Vec<String>,
    /// Language of those whose browser asks for none that we have.
    pub language: Option<String>,
    /// Whether mail is shown in conversations to those who have not chosen.
    pub conversations: Option<bool>,
    /// What users may do.
    pub allow: Allow,
    /// Largest file that is attached on the pages.
    pub max_attachment_bytes: Option<u64>,
    /// Signature of those who have none, with fields of the directory.
    pub signature: Option<String>,
    /// Longest web session, if that is shorter than the setting's.
    pub session_seconds: Option<u64>,
    /// Longest time without a key or a click, if that is shorter than the setting's.
    pub idle_seconds: Option<u64>,
}

/// A link to the help desk, the imprint and the like.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Link {
    /// What is shown.
    pub label: String,
    /// Where it leads.
    pub url: String,
}

/// What users may do; what nobody has decided is allowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Allow {
    /// Sort their mail by rules.
    pub rules: Option<bool>,
    /// Let rules send mail on to other servers.
    pub forward_outside: Option<bool>,
    /// See pictures that mail names at other servers.
    pub remote_pictures: Option<bool>,
    /// Keep mail in the browser.
    pub offline: Option<bool>,
}

impl Allow {
    /// Whether users may sort their mail by rules.
    pub fn rules(self) -> bool {
        self.rules.unwrap_or(true)
    }

    /// Whether their rules may send mail on to other servers.
    pub fn forward_outside(self) -> bool {
        self.forward_outside.unwrap_or(true)
    }

    /// Whether they may see pictures of other servers, as far as the domain is concerned: there is a setting, too.
    pub fn remote_pictures(self) -> bool {
        self.remote_pictures.unwrap_or(true)
    }

    /// Whether their browsers may keep mail.
    pub fn offline(self) -> bool {
        self.offline.unwrap_or(true)
    }
}

impl Appearance {
    /// The change that sets it for a domain, or for all others.
    pub fn set(&self, domain: Option<DomainId>) -> Change {
        let value = (*self != Self::default()).then(|| serde_json::to_string(self).ok()).flatten();
        Change::PutDocument { space: Space::Appearance, key: key(domain), value }
    }

    /// The change that keeps the picture, as a text. It is a document of its own: the other is read for each request.
    pub fn set_logo(domain: Option<DomainId>, picture: Option<&str>) -> Change {
        let value = picture.and_then(|picture| serde_json::to_string(picture).ok());
        Change::PutDocument { space: Space::Appearance, key: logo_key(domain), value }
    }

    /// What holds in a domain, from the documents of [`Space::Appearance`] by their keys.
    pub fn of(domain: DomainId, document: impl Fn(&[u8]) -> Option<Arc<str>>) -> Self {
        let [own, general] = [Some(domain), None].map(|whose| Self::read(document(&key(whose))));
        own.or(general)
    }

    fn read(text: Option<Arc<str>>) -> Self {
        text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    fn or(self, general: Self) -> Self {
        Self {
            name: self.name.or(general.name),
            colour: self.colour.or(general.colour),
            logo: self.logo.or(general.logo),
            links: self.links.or(general.links),
            notice: self.notice.or(general.notice),
            hosts: self.hosts,
            language: self.language.or(general.language),
            conversations: self.conversations.or(general.conversations),
            allow: Allow {
                rules: self.allow.rules.or(general.allow.rules),
                forward_outside: self.allow.forward_outside.or(general.allow.forward_outside),
                remote_pictures: self.allow.remote_pictures.or(general.allow.remote_pictures),
                offline: self.allow.offline.or(general.allow.offline),
            },
            max_attachment_bytes: self.max_attachment_bytes.or(general.max_attachment_bytes),
            signature: self.signature.or(general.signature),
            session_seconds: self.session_seconds.or(general.session_seconds),
            idle_seconds: self.idle_seconds.or(general.idle_seconds),
        }
    }
}

fn key(domain: Option<DomainId>) -> Vec<u8> {
    domain.map_or(Uuid::nil(), |domain| domain.0).as_bytes().to_vec()
}

fn logo_key(domain: Option<DomainId>) -> Vec<u8> {
    [key(domain).as_slice(), b"logo"].concat()
}

impl Directory {
    /// What holds for the users of a domain.
    pub fn appearance(&self, domain: DomainId) -> Appearance {
        Appearance::of(domain, |key| self.document(Space::Appearance, key))
    }

    /// What is set for a domain, or for all others.
    pub fn appearance_set(&self, domain: Option<DomainId>) -> Appearance {
        Appearance::read(self.document(Space::Appearance, &key(domain)))
    }

    /// Whose set appearance is one that has `word` in it and is `wanted`: a domain's, or the general one.
    pub fn appearance_with(
        &self,
        word: &str,
        wanted: impl Fn(&Appearance) -> bool,
    ) -> Option<Option<DomainId>> {
        self.documents(Space::Appearance, &[]).into_iter().find_map(|(key, text)| {
            let id = Uuid::from_slice(&key).ok()?;
            (text.contains(word) && wanted(&Appearance::read(Some(text))))
                .then(|| (!id.is_nil()).then_some(DomainId(id)))
        })
    }

    /// The picture that was set for a domain, or for all others.
    pub fn logo(&self, domain: Option<DomainId>) -> Option<String> {
        serde_json::from_str(&self.document(Space::Appearance, &logo_key(domain))?).ok()
    }
}
