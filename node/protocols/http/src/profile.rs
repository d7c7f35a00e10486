//! Builds a configuration profile (`.mobileconfig`), which sets up mail, calendars, contacts and
//! the organisation's address book on an iPhone, iPad or Mac.

mod exchange;
mod kerberos;
mod plist;
mod sign;

use posthouse_directory::ClientPorts;
use ring::digest::{SHA256, digest};
use rustls_pki_types::CertificateDer;
use uuid::Builder;

use self::plist::Dict;
pub use self::{
    kerberos::KerberosProfile,
    sign::{SignError, sign},
};

/// The media type that makes devices offer to install a profile, whether it is signed or not.
pub const CONTENT_TYPE: &str = "application/x-apple-aspen-config";

/// The settings in a profile. They include no password, because the device prompts for it.
#[derive(Clone, Debug)]
pub struct AppleProfile<'a> {
    /// The server's host name, as devices reach it.
    pub host: &'a str,
    /// The host name of CalDAV, CardDAV, ActiveSync and EWS.
    pub dav_host: &'a str,
    /// The name of the organisation. If it is empty, the domain is shown instead.
    pub organization: &'a str,
    /// The organisation's domain.
    pub domain: &'a str,
    /// The user's name, as others see it in messages.
    pub name: &'a str,
    /// The user's address.
    pub address: &'a str,
    /// The user's login name.
    pub login: &'a str,
    /// Whether to set up the LDAP address book. It must be on port 636, because a profile cannot
    /// specify another port.
    pub ldap: bool,
    /// The path of CalDAV and CardDAV, such as `/dav/`.
    pub dav: &'a str,
    /// The ports of the other services.
    pub ports: Ports,
    /// The CA of the server's certificate, if devices do not already trust it.
    pub ca: Option<CertificateDer<'a>>,
}

/// The ports of the services, all with implicit TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    pub imap: u16,
    pub smtp: u16,
    /// The port of CalDAV, CardDAV, ActiveSync and EWS.
    pub https: u16,
}

impl Ports {
    pub fn new(mail: ClientPorts, https: u16) -> Self {
        Self { imap: mail.imaps.number, smtp: mail.submissions.number, https }
    }
}

impl AppleProfile<'_> {
    /// Returns the unsigned profile.
    pub fn plist(&self) -> String {
        // The CA comes first, because the accounts depend on it.
        let payloads = [
            self.ca.as_ref().map(|ca| self.root(ca)),
            Some(self.mail()),
            Some(self.calendars()),
            Some(self.contacts()),
            self.ldap.then(|| self.address_book()),
        ];
        let organization = self.organization();
        let parts =
            if self.ldap { ", contacts and the global address list" } else { " and contacts" };
        let description = format!(
            "Configures mail, calendars{parts} of {organization} for {}. You will be asked for \
             your password.",
            self.address
        );
        self.payload("Configuration", "profile", organization, &description)
            .flag("PayloadRemovalDisallowed", false)
            .list("PayloadContent", payloads.into_iter().flatten())
            .document()
    }

    fn root(&self, ca: &CertificateDer<'_>) -> Dict {
        let description = "Lets this device trust the server. On an iPhone or iPad, also turn it on in Settings, General, \
                           About, Certificate Trust Settings.";
        self.payload("com.apple.security.root", "authority", "Certificate authority", description)
            .data("PayloadContent", ca)
    }

    /// Returns the mail account. Its payload has no value that selects Kerberos, and a device
    /// rejects a profile with an unknown one.
    fn mail(&self) -> Dict {
        self.payload("com.apple.mail.managed", "mail", "Mail", "Sets up mail.")
            .text("EmailAccountDescription", self.address)
            .text("EmailAccountName", self.name)
            .text("EmailAccountType", "EmailTypeIMAP")
            .text("EmailAddress", self.address)
            .text("IncomingMailServerAuthentication", "EmailAuthPassword")
            .text("IncomingMailServerHostName", self.host)
            .number("IncomingMailServerPortNumber", self.ports.imap)
            .flag("IncomingMailServerUseSSL", true)
            .text("IncomingMailServerUsername", self.login)
            .text("OutgoingMailServerAuthentication", "EmailAuthPassword")
            .text("OutgoingMailServerHostName", self.host)
            .number("OutgoingMailServerPortNumber", self.ports.smtp)
            .flag("OutgoingMailServerUseSSL", true)
            .text("OutgoingMailServerUsername", self.login)
            .flag("OutgoingPasswordSameAsIncomingPassword", true)
    }

    fn calendars(&self) -> Dict {
        self.payload("com.apple.caldav.account", "calendars", "Calendars", "Sets up calendars.")
            .text("CalDAVAccountDescription", self.address)
            .text("CalDAVHostName", self.dav_host)
            .number("CalDAVPort", self.ports.https)
            .text("CalDAVPrincipalURL", self.dav)
            .flag("CalDAVUseSSL", true)
            .text("CalDAVUsername", self.login)
    }

    fn contacts(&self) -> Dict {
        self.payload("com.apple.carddav.account", "contacts", "Contacts", "Sets up contacts.")
            .text("CardDAVAccountDescription", self.address)
            .text("CardDAVHostName", self.dav_host)
            .number("CardDAVPort", self.ports.https)
            .text("CardDAVPrincipalURL", self.dav)
            .flag("CardDAVUseSSL", true)
            .text("CardDAVUsername", self.login)
    }

    fn address_book(&self) -> Dict {
        // Devices search only if a search base is configured. An empty base finds all entries.
        let everybody = Dict::default()
            .text("LDAPSearchSettingDescription", self.organization())
            .text("LDAPSearchSettingScope", "LDAPSearchSettingScopeSubtree")
            .text("LDAPSearchSettingSearchBase", "");
        let description = "Searches the organisation's global address list.";
        self.payload("com.apple.ldap.account", "address-book", "Global address list", description)
            .text("LDAPAccountDescription", self.organization())
            .text("LDAPAccountHostName", self.host)
            .flag("LDAPAccountUseSSL", true)
            .text("LDAPAccountUserName", self.login)
            .list("LDAPSearchSettings", [everybody])
    }

    fn organization(&self) -> &str {
        if self.organization.is_empty() { self.domain } else { self.organization }
    }

    /// Returns the keys that the profile and all its payloads have in common.
    fn payload(&self, kind: &str, part: &str, title: &str, description: &str) -> Dict {
        Dict::default()
            .text("PayloadType", kind)
            .number("PayloadVersion", 1)
            .text("PayloadIdentifier", &self.identifier(part))
            .text("PayloadUUID", &self.uuid(part))
            .text("PayloadDisplayName", title)
            .text("PayloadDescription", description)
            .text("PayloadOrganization", self.organization())
    }

    /// Returns a payload identifier, which differs for each user. A device replaces a profile that
    /// has the same identifier, and one person may install profiles for two mailboxes.
    fn identifier(&self, part: &str) -> String {
        let domain: Vec<&str> = self.domain.rsplit('.').collect();
        format!("{}.posthouse.{}.{part}", domain.join("."), self.uuid("profile")).to_lowercase()
    }

    /// Returns a deterministic UUID, so that a newer profile updates the accounts instead of adding
    /// duplicates.
    fn uuid(&self, part: &str) -> String {
        stable_uuid(&[self.domain, self.address, part])
    }
}

/// Returns the same UUID for the same names, regardless of their case.
fn stable_uuid(names: &[&str]) -> String {
    let hash = digest(&SHA256, names.join("\n").to_lowercase().as_bytes());
    let bytes = hash.as_ref().first_chunk().copied().unwrap_or_default();
    Builder::from_custom_bytes(bytes).into_uuid().to_string().to_uppercase()
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use quick_xml::{Reader, escape::unescape, events::Event};

    use super::*;

    const PROFILE: AppleProfile<'_> = AppleProfile {
        host: "mail.example.test",
        dav_host: "mail.example.test",
        organization: "Müller & <Söhne> \"GmbH\"",
        domain: "example.test",
        name: "Änne \u{1}Müller",
        address: "anna@example.test",
        login: "anna",
        ldap: true,
        dav: "/dav/",
        ports: Ports { imap: 993, smtp: 465, https: 8443 },
        ca: None,
    };

    /// Returns all values by payload type and key. Panics on malformed XML or a duplicate key.
    fn read(plist: &str) -> BTreeMap<(String, String), String> {
        let mut reader = Reader::from_str(plist);
        let (mut found, mut text) = (BTreeMap::new(), String::new());
        let (mut kind, mut key) = (String::new(), String::new());
        loop {
            let value = match reader.read_event().unwrap() {
                Event::Eof => return found,
                Event::Start(_) => {
                    text.clear();
                    continue;
                }
                Event::Text(part) => {
                    text.push_str(&part);
                    continue;
                }
                Event::GeneralRef(name) => {
                    text.push_str(&unescape(&format!("&{};", &*name)).unwrap());
                    continue;
                }
                Event::End(end) if end.name().as_ref() == "key" => {
                    key.clone_from(&text);
                    continue;
                }
                Event::End(end) if ["string", "integer", "data"].contains(&end.name().as_ref()) => {
                    text.clone()
                }
                Event::Empty(flag) => flag.name().as_ref().to_owned(),
                _ => continue,
            };
            if key == "PayloadType" {
                kind.clone_from(&value);
            }
            assert_eq!(found.insert((kind.clone(), key.clone()), value), None, "{kind} {key}");
        }
    }

    /// Returns all values of one key.
    fn all(plist: &str, wanted: &str) -> Vec<String> {
        let found = read(plist).into_iter().filter(|((_, key), _)| key == wanted);
        found.map(|(_, value)| value).collect()
    }

    #[test]
    fn profile_contains_all_settings_but_no_password() {
        let ca = Some(CertificateDer::from(&b"\x30\x00"[..]));
        let found = read(&AppleProfile { ca, ..PROFILE }.plist());
        for (kind, key, value) in [
            ("Configuration", "PayloadRemovalDisallowed", "false"),
            ("com.apple.security.root", "PayloadContent", "MAA="),
            ("com.apple.mail.managed", "EmailAccountType", "EmailTypeIMAP"),
            ("com.apple.mail.managed", "EmailAddress", "anna@example.test"),
            ("com.apple.mail.managed", "IncomingMailServerHostName", "mail.example.test"),
            ("com.apple.mail.managed", "IncomingMailServerPortNumber", "993"),
            ("com.apple.mail.managed", "IncomingMailServerUseSSL", "true"),
            ("com.apple.mail.managed", "OutgoingMailServerPortNumber", "465"),
            ("com.apple.mail.managed", "OutgoingMailServerUsername", "anna"),
            ("com.apple.caldav.account", "CalDAVPort", "8443"),
            ("com.apple.caldav.account", "CalDAVPrincipalURL", "/dav/"),
            ("com.apple.carddav.account", "CardDAVHostName", "mail.example.test"),
            ("com.apple.carddav.account", "CardDAVUsername", "anna"),
            ("com.apple.ldap.account", "LDAPAccountUseSSL", "true"),
            ("com.apple.ldap.account", "LDAPSearchSettingSearchBase", ""),
        ] {
            let at = (kind.to_owned(), key.to_owned());
            assert_eq!(found.get(&at).map(String::as_str), Some(value), "{kind} {key}");
        }
        let secrets = ["IncomingPassword", "OutgoingPassword", "CalDAVPassword", "CardDAVPassword"];
        let secret = |key: &str| secrets.contains(&key) || key == "LDAPAccountPassword";
        assert!(!found.keys().any(|(_, key)| secret(key)), "{found:?}");
    }

    #[test]
    fn phone_profile_has_only_an_exchange_account_and_replaces_the_other_profile() {
        let plist = PROFILE.activesync_plist();
        assert_eq!(all(&plist, "PayloadType"), ["Configuration", "com.apple.eas.account"]);
        assert_eq!(all(&plist, "Host"), ["mail.example.test:8443"]);
        assert_eq!(all(&plist, "UserName"), ["anna"]);
        assert!(all(&plist, "Password").is_empty());
        let standard = AppleProfile { ports: Ports::new(ClientPorts::default(), 443), ..PROFILE };
        assert_eq!(all(&standard.activesync_plist(), "Host"), ["mail.example.test"]);
        let at = ("Configuration".to_owned(), "PayloadIdentifier".to_owned());
        assert_eq!(read(&plist)[&at], read(&PROFILE.plist())[&at]);
    }

    #[test]
    fn mac_profile_has_only_an_exchange_account_and_replaces_the_other_profile() {
        let plist = PROFILE.ews_plist();
        assert_eq!(all(&plist, "PayloadType"), ["Configuration", "com.apple.ews.account"]);
        for side in ["", "External"] {
            let values = ["Host", "Port", "Path"].map(|key| all(&plist, &format!("{side}{key}")));
            assert_eq!(values.concat(), ["mail.example.test", "8443", "/EWS/Exchange.asmx"]);
        }
        let at = ("Configuration".to_owned(), "PayloadIdentifier".to_owned());
        assert_eq!(read(&plist)[&at], read(&PROFILE.plist())[&at]);
    }

    #[test]
    fn kerberos_profile_selects_the_built_in_extension_for_the_servers_hosts() {
        let hosts = ["mail.example.test".to_owned()];
        let plist = KerberosProfile { realm: "AD.EXAMPLE.TEST", hosts: &hosts }.plist();
        for (key, values) in [
            ("PayloadType", &["Configuration", "com.apple.extensiblesso"][..]),
            ("ExtensionIdentifier", &["com.apple.AppSSOKerberos.KerberosExtension"]),
            ("TeamIdentifier", &["apple"]),
            ("Type", &["Credential"]),
            ("Realm", &["AD.EXAMPLE.TEST"]),
            ("Hosts", &["mail.example.test"]),
            ("AD.EXAMPLE.TEST", &["mail.example.test"]),
        ] {
            assert_eq!(all(&plist, key), values, "{key}");
        }
        let uuids = all(&plist, "PayloadUUID");
        assert_ne!(uuids[0], uuids[1]);
    }

    #[test]
    fn names_may_have_any_characters() {
        let plist = PROFILE.plist();
        assert!(plist.contains("Müller &amp; &lt;Söhne&gt; &quot;GmbH&quot;"), "{plist}");
        assert!(all(&plist, "PayloadOrganization").iter().all(|name| name == PROFILE.organization));
        // The control character cannot be represented in XML and is dropped.
        assert_eq!(all(&plist, "EmailAccountName"), ["Änne Müller"]);
        let plist = AppleProfile { organization: "", ..PROFILE }.plist();
        assert!(all(&plist, "PayloadOrganization").iter().all(|name| name == "example.test"));
    }

    #[test]
    fn a_newer_profile_replaces_the_older_one_of_the_same_address() {
        let ids = |profile: AppleProfile<'_>| {
            let plist = profile.plist();
            [all(&plist, "PayloadIdentifier"), all(&plist, "PayloadUUID")].concat()
        };
        let first = ids(PROFILE);
        assert_eq!(first.iter().collect::<BTreeSet<_>>().len(), 10, "{first:?}");
        assert!(first.iter().take(5).all(|id| id.starts_with("test.example.posthouse.")));
        let newer =
            AppleProfile { host: "mx.example.test", address: "Anna@example.test", ..PROFILE };
        assert_eq!(ids(newer), first);
        let without = ids(AppleProfile { ldap: false, ..PROFILE });
        assert!(without.len() == 8 && without.iter().all(|id| first.contains(id)));
        let other = ids(AppleProfile { address: "info@example.test", ..PROFILE });
        assert!(other.iter().all(|id| !first.contains(id)));
    }
}
