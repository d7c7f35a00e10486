//! Identifies the servers that receive a domain's mail.

use std::fmt;

use posthouse_directory::{Directory, Relay, UnreadableDocument};
use posthouse_mime::is_same_organisation;
use serde::{Deserialize, Serialize};

use crate::{dns_routing::is_in_zone, partner_tls::PartnerPolicy};

/// A large mailbox provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Provider {
    Google,
    Outlook,
    Microsoft365,
    Yahoo,
    Icloud,
    Gmx,
}

impl Provider {
    pub const ALL: [Self; 6] =
        [Self::Google, Self::Outlook, Self::Microsoft365, Self::Yahoo, Self::Icloud, Self::Gmx];

    /// Returns the serialised name. It must never change, because routes and counts are stored
    /// under it.
    pub const fn id(self) -> &'static str {
        match self {
            Self::Google => "google",
            Self::Outlook => "outlook",
            Self::Microsoft365 => "microsoft365",
            Self::Yahoo => "yahoo",
            Self::Icloud => "icloud",
            Self::Gmx => "gmx",
        }
    }

    pub fn from_id(id: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|provider| provider.id() == id)
    }

    /// Returns the name for display.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Google => "Gmail and Google Workspace",
            Self::Outlook => "Outlook.com",
            Self::Microsoft365 => "Microsoft 365",
            Self::Yahoo => "Yahoo and AOL",
            Self::Icloud => "iCloud",
            Self::Gmx => "GMX and WEB.DE",
        }
    }

    /// The zones of the provider's MX hosts. Its customers cannot create hosts of their own there.
    const fn zones(self) -> &'static [&'static str] {
        match self {
            Self::Google => &["google.com", "googlemail.com", "smtp.goog"],
            Self::Outlook => &["olc.protection.outlook.com"],
            Self::Microsoft365 => &["mail.protection.outlook.com", "mx.microsoft"],
            Self::Yahoo => &["yahoodns.net"],
            Self::Icloud => &["mail.icloud.com"],
            Self::Gmx => &["gmx.net", "web.de"],
        }
    }

    /// Returns the provider that operates an MX host.
    pub fn of_host(host: &str) -> Option<Self> {
        let operates = |provider: &Self| provider.zones().iter().any(|zone| is_in_zone(host, zone));
        Self::ALL.into_iter().find(operates)
    }

    /// Returns the provider's relay host, if it applies to this recipient domain. It never takes
    /// the mail for a local domain, or for one whose TLS policy the relay host would not enforce.
    pub(crate) fn relay_for(
        self,
        directory: &Directory,
        domain: &str,
    ) -> Result<Option<Relay>, UnreadableDocument> {
        let Some(relay) = directory.provider_relay(self.id())? else { return Ok(None) };
        let is_exempt = directory.domain_by_name(domain).is_some()
            || PartnerPolicy::find(directory, domain)?.is_some();
        Ok((!is_exempt).then_some(relay))
    }
}

/// The servers that receive a domain's mail. All domains that are hosted there share it.
///
/// It is derived from the name of a host and never from a domain, because anybody can list any host
/// in the MX records of a domain.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Destination {
    Provider(Provider),
    /// Any other MX host, or that of one tenant of a provider.
    Host(String),
    /// A relay host, which limits and authenticates each of its users separately.
    Relay {
        host: String,
        user: String,
    },
}

impl Destination {
    pub(crate) fn of_host(host: &str) -> Self {
        Provider::of_host(host).map_or_else(|| Self::Host(host.to_owned()), Self::Provider)
    }

    /// Returns the destinations that stand for the servers of a domain with these MX hosts,
    /// beginning with the preferred one. A backup host of another organisation is not among them.
    pub(crate) fn of_mx(hosts: &[String]) -> Vec<Self> {
        let Some(best) = hosts.first() else { return Vec::new() };
        if let Some(provider) = Provider::of_host(best) {
            return vec![Self::Provider(provider), Self::Host(best.clone())];
        }
        let siblings = hosts.iter().filter(|host| is_same_organisation(host, best));
        siblings.cloned().map(Self::Host).collect()
    }

    pub const fn provider(&self) -> Option<Provider> {
        match self {
            Self::Provider(provider) => Some(*provider),
            Self::Host(_) | Self::Relay { .. } => None,
        }
    }

    pub const fn is_relay(&self) -> bool {
        matches!(self, Self::Relay { .. })
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Provider(provider) => f.write_str(provider.name()),
            Self::Host(host) => f.write_str(host),
            Self::Relay { host, .. } => write!(f, "the smart host {host}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn providers_are_recognised_by_whole_labels() {
        for (host, expected) in [
            ("alt1.gmail-smtp-in.l.google.com", Some(Provider::Google)),
            ("ASPMX2.GOOGLEMAIL.COM", Some(Provider::Google)),
            ("smtp.google.com", Some(Provider::Google)),
            ("mx1.smtp.goog", Some(Provider::Google)),
            ("hotmail-com.olc.protection.outlook.com", Some(Provider::Outlook)),
            ("example-com.mail.protection.outlook.com", Some(Provider::Microsoft365)),
            ("example-com.a-v1.mx.microsoft", Some(Provider::Microsoft365)),
            ("mx-aol.mail.gm0.yahoodns.net", Some(Provider::Yahoo)),
            ("mx01.mail.icloud.com", Some(Provider::Icloud)),
            ("mx-ha02.web.de", Some(Provider::Gmx)),
            ("mx00.emig.gmx.net", Some(Provider::Gmx)),
            ("mx.myweb.de", None),
            ("google.com.external.test", None),
        ] {
            assert_eq!(Provider::of_host(host), expected, "{host}");
        }
        for provider in Provider::ALL {
            assert_eq!(serde_json::to_value(provider).unwrap(), provider.id());
        }
    }

    #[test]
    fn backup_host_of_another_organisation_is_another_destination() {
        let hosts = ["mx1.a.test", "aspmx.l.google.com", "mx2.a.test", "mx.b.test"];
        let expected = ["mx1.a.test", "mx2.a.test"].map(Destination::of_host);
        assert_eq!(Destination::of_mx(&hosts.map(String::from)), expected);
    }
}
