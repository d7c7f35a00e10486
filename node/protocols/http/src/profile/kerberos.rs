//! The profile that makes Apple devices answer the server's HTTP Negotiate challenge with a Kerberos
//! ticket. Devices accept its payload only from a device management server, so it cannot be part of
//! the profiles that users install.

use super::{plist::Dict, stable_uuid};

/// The settings of Apple's Kerberos single sign-on extension. They are the same for all users.
#[derive(Clone, Copy, Debug)]
pub struct KerberosProfile<'a> {
    /// The realm of the joined Active Directory domain.
    pub realm: &'a str,
    /// The host names that have service principal names in the realm.
    pub hosts: &'a [String],
}

impl KerberosProfile<'_> {
    /// Returns the unsigned profile.
    pub fn plist(&self) -> String {
        // The mail server's name is often outside the DNS domain of the realm.
        let realms = Dict::default().texts(self.realm, self.hosts);
        let extension = self
            .payload("com.apple.extensiblesso", "extension")
            .text("ExtensionIdentifier", "com.apple.AppSSOKerberos.KerberosExtension")
            .text("TeamIdentifier", "apple")
            .text("Type", "Credential")
            .text("Realm", self.realm)
            .texts("Hosts", self.hosts)
            .dict("ExtensionData", Dict::default().dict("domainRealmMapping", realms));
        self.payload("Configuration", "profile").list("PayloadContent", [extension]).document()
    }

    fn payload(&self, kind: &str, part: &str) -> Dict {
        let realm: Vec<&str> = self.realm.rsplit('.').collect();
        let identifier = format!("{}.posthouse.kerberos.{part}", realm.join("."));
        Dict::default()
            .text("PayloadType", kind)
            .number("PayloadVersion", 1)
            .text("PayloadIdentifier", &identifier.to_lowercase())
            .text("PayloadUUID", &stable_uuid(&[self.realm, "kerberos", part]))
            .text("PayloadDisplayName", &format!("Single sign-on to {}", self.realm))
    }
}
