//! The appearance of the webmail and the features that users may use.

use posthouse_directory::{Appearance, BrandingLink};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::API_PREFIX;

/// The appearance settings of a domain, or the global ones. A domain inherits the global value of
/// any field that it omits.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AppearanceForm {
    /// The name that is shown instead of the product name.
    pub name: Option<String>,
    /// The primary colour, as `#rrggbb`. White text on it must have a contrast ratio of at least
    /// 4.5:1.
    pub colour: Option<String>,
    /// The URL of the logo. The logo is set by a separate operation.
    pub logo: Option<String>,
    /// Up to 8 links for the sign-in page and the menu.
    pub links: Option<Vec<AppearanceLink>>,
    /// A notice for the sign-in page.
    pub notice: Option<String>,
    /// The host names that show this domain's sign-in page. Only full administrators can change
    /// them.
    pub hosts: Vec<String>,
    /// The language to use when the browser requests no supported one, such as `de`.
    pub language: Option<String>,
    /// Whether mail is grouped into conversations by default.
    pub conversations: Option<bool>,
    /// Whether users' mail rules are accepted and run. Out-of-office replies are always allowed.
    pub rules: Option<bool>,
    /// Whether users' rules may forward mail to external addresses.
    pub forward_outside: Option<bool>,
    /// Whether users may load remote images in messages.
    pub remote_pictures: Option<bool>,
    /// Whether browsers may store mail for offline use.
    pub offline: Option<bool>,
    /// The maximum size of an attachment in webmail.
    pub max_attachment_bytes: Option<u64>,
    /// The default signature.
    pub signature: Option<String>,
    /// The maximum session lifetime. It applies if it is shorter than `http.session_seconds`.
    pub session_seconds: Option<u64>,
    /// The idle timeout. It applies if it is shorter than `http.idle_seconds`.
    pub idle_seconds: Option<u64>,
}

/// A link, for example to the help desk or the legal notice.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AppearanceLink {
    /// The link text.
    pub label: String,
    /// The target, which starts with `https://`, `http://`, `mailto:` or `tel:`.
    pub url: String,
}

impl From<Appearance> for AppearanceForm {
    fn from(appearance: Appearance) -> Self {
        let link = |BrandingLink { label, url }| AppearanceLink { label, url };
        Self {
            name: appearance.name,
            colour: appearance.colour,
            logo: appearance.logo.as_deref().map(logo_url),
            links: appearance.links.map(|links| links.into_iter().map(link).collect()),
            notice: appearance.notice,
            hosts: appearance.hosts,
            language: appearance.language,
            conversations: appearance.conversations,
            rules: appearance.allow.rules,
            forward_outside: appearance.allow.forward_outside,
            remote_pictures: appearance.allow.remote_pictures,
            offline: appearance.allow.offline,
            max_attachment_bytes: appearance.max_attachment_bytes,
            signature: appearance.signature,
            session_seconds: appearance.session_seconds,
            idle_seconds: appearance.idle_seconds,
        }
    }
}

/// Returns the URL path of a logo.
pub fn logo_url(name: &str) -> String {
    format!("{API_PREFIX}/logos/{name}")
}
