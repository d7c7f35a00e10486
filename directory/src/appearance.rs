//! Per-domain webmail branding and user permissions.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Change, Directory, Document, DocumentKey, DocumentSpace, DomainId};

/// The webmail settings of one domain, or the global ones. A field that a domain leaves unset is
/// inherited from the global settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Appearance {
    /// The name that replaces the product name.
    pub name: Option<String>,
    /// The main colour, as `#rrggbb`.
    pub colour: Option<String>,
    /// The identifier of the logo; see [`Directory::logo`].
    pub logo: Option<String>,
    /// Links on the login page and in the menu.
    pub links: Option<Vec<BrandingLink>>,
    /// A line of text on the login page.
    pub notice: Option<String>,
    /// The host names that serve this domain's login page. They are never inherited from the global
    /// settings.
    pub hosts: Vec<String>,
    /// The language used when the browser requests no supported language.
    pub language: Option<String>,
    /// Whether conversation view is enabled for users who have not set a preference.
    pub conversations: Option<bool>,
    pub allow: UserPermissions,
    /// The maximum size of a file attached in webmail.
    pub max_attachment_bytes: Option<u64>,
    /// The signature of users who have none. It can contain placeholders for directory fields.
    pub signature: Option<String>,
    /// The maximum lifetime of a web session. It applies only if it is shorter than the
    /// cluster-wide setting.
    pub session_seconds: Option<u64>,
    /// The idle timeout of a web session. It applies only if it is shorter than the cluster-wide
    /// setting.
    pub idle_seconds: Option<u64>,
}

impl Document for Appearance {
    const SPACE: DocumentSpace = DocumentSpace::Appearance;
    type Key = Option<DomainId>;
}

/// The logo of a domain, or the global logo, encoded as text.
#[derive(Serialize, Deserialize)]
struct Logo(String);

impl Document for Logo {
    const SPACE: DocumentSpace = DocumentSpace::Appearance;
    type Key = Vec<u8>;
}

/// A user's webmail preferences. Only the web UI interprets them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Preferences(pub serde_json::Map<String, serde_json::Value>);

impl Preferences {
    /// Returns the time zone that the user has chosen, if it is known.
    pub fn time_zone(&self) -> Option<jiff::tz::TimeZone> {
        jiff::tz::TimeZone::get(self.0.get("timeZone")?.as_str().filter(|name| !name.is_empty())?)
            .ok()
    }
}

impl Document for Preferences {
    const SPACE: DocumentSpace = DocumentSpace::Preferences;
    type Key = AccountId;
}

/// A link to the help desk, a legal notice or a similar page.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BrandingLink {
    pub label: String,
    pub url: String,
}

/// The features that users may use. A feature that is not set is allowed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct UserPermissions {
    /// Filtering mail with rules.
    pub rules: Option<bool>,
    /// Forwarding mail to external servers with rules.
    pub forward_outside: Option<bool>,
    /// Loading remote images in messages.
    pub remote_pictures: Option<bool>,
    /// Storing mail in the browser for offline use.
    pub offline: Option<bool>,
}

impl UserPermissions {
    /// Returns whether users may filter their mail with rules.
    pub fn rules(self) -> bool {
        self.rules.unwrap_or(true)
    }

    /// Returns whether rules may forward mail to external servers.
    pub fn forward_outside(self) -> bool {
        self.forward_outside.unwrap_or(true)
    }

    /// Returns whether the domain allows remote images. A cluster-wide setting must allow them too.
    pub fn remote_pictures(self) -> bool {
        self.remote_pictures.unwrap_or(true)
    }

    /// Returns whether browsers may store mail for offline use.
    pub fn offline(self) -> bool {
        self.offline.unwrap_or(true)
    }
}

impl Appearance {
    /// Returns the change that stores these settings for `domain`, or globally for `None`.
    pub fn set(&self, domain: Option<DomainId>) -> Change {
        Change::put_unless_default(domain, self)
    }

    /// Returns the change that stores the logo as text. The logo is a separate document because the
    /// main document is read on every request.
    pub fn set_logo(domain: Option<DomainId>, picture: Option<&str>) -> Change {
        Change::put_or_remove(logo_key(domain), picture.map(|text| Logo(text.to_owned())).as_ref())
    }

    /// Returns these settings with their unset fields taken from `global`.
    pub fn with_defaults(self, global: Self) -> Self {
        Self {
            name: self.name.or(global.name),
            colour: self.colour.or(global.colour),
            logo: self.logo.or(global.logo),
            links: self.links.or(global.links),
            notice: self.notice.or(global.notice),
            hosts: self.hosts,
            language: self.language.or(global.language),
            conversations: self.conversations.or(global.conversations),
            allow: UserPermissions {
                rules: self.allow.rules.or(global.allow.rules),
                forward_outside: self.allow.forward_outside.or(global.allow.forward_outside),
                remote_pictures: self.allow.remote_pictures.or(global.allow.remote_pictures),
                offline: self.allow.offline.or(global.allow.offline),
            },
            max_attachment_bytes: self.max_attachment_bytes.or(global.max_attachment_bytes),
            signature: self.signature.or(global.signature),
            session_seconds: self.session_seconds.or(global.session_seconds),
            idle_seconds: self.idle_seconds.or(global.idle_seconds),
        }
    }
}

fn logo_key(domain: Option<DomainId>) -> Vec<u8> {
    [domain.encode().as_slice(), b"logo"].concat()
}

impl Directory {
    /// Returns the effective settings for the users of a domain.
    pub fn appearance(&self, domain: DomainId) -> Appearance {
        self.configured_appearance(Some(domain)).with_defaults(self.configured_appearance(None))
    }

    /// Returns the settings configured for `domain`, or the global ones for `None`, without
    /// inheritance. The defaults replace unreadable settings, so that users can still sign in.
    pub fn configured_appearance(&self, domain: Option<DomainId>) -> Appearance {
        self.get(domain).ok().flatten().unwrap_or_default()
    }

    /// Finds the first configured appearance whose JSON contains `needle` and that satisfies
    /// `predicate`. Returns its domain, or `Some(None)` for the global one.
    pub fn find_appearance(
        &self,
        needle: &str,
        predicate: impl Fn(&Appearance) -> bool,
    ) -> Option<Option<DomainId>> {
        self.documents(DocumentSpace::Appearance, &[]).into_iter().find_map(|(key, text)| {
            let domain = Option::<DomainId>::decode(&key)?;
            (text.contains(needle) && predicate(&self.configured_appearance(domain)))
                .then_some(domain)
        })
    }

    /// Returns the logo configured for `domain`, or the global one for `None`.
    pub fn logo(&self, domain: Option<DomainId>) -> Option<String> {
        self.get(logo_key(domain)).ok()?.map(|Logo(text)| text)
    }
}
