//! The profiles with one Exchange account. They have the identifier of [`AppleProfile::plist`] and
//! replace that profile, because a device with both would show every item twice.

use super::{AppleProfile, plist::Dict};
use crate::exchange::EWS_PATH;

impl AppleProfile<'_> {
    /// Returns the unsigned profile for an iPhone or iPad, with one ActiveSync account.
    pub fn activesync_plist(&self) -> String {
        // This payload has no key for the port.
        let host = match self.ports.https {
            443 => self.dav_host.to_owned(),
            port => format!("{}:{port}", self.dav_host),
        };
        let description = "Sets up an Exchange ActiveSync account.";
        let account = self
            .exchange_account("com.apple.eas.account", "activesync", description)
            .text("Host", &host)
            .number("MailNumberOfPastDaysToSync", 31);
        self.exchange_plist(account)
    }

    /// Returns the unsigned profile for a Mac, with one EWS account.
    pub fn ews_plist(&self) -> String {
        let description = "Sets up an Exchange Web Services account.";
        let account = self
            .exchange_account("com.apple.ews.account", "ews", description)
            .text("Host", self.dav_host)
            .number("Port", self.ports.https)
            .text("Path", EWS_PATH)
            .text("ExternalHost", self.dav_host)
            .number("ExternalPort", self.ports.https)
            .text("ExternalPath", EWS_PATH);
        self.exchange_plist(account)
    }

    /// Returns the keys that both kinds of account have. The device shows the display name of the
    /// payload as the name of the account.
    fn exchange_account(&self, kind: &str, part: &str, description: &str) -> Dict {
        self.payload(kind, part, self.address, description)
            .text("EmailAddress", self.address)
            .flag("SSL", true)
            .text("UserName", self.login)
    }

    fn exchange_plist(&self, account: Dict) -> String {
        let payloads = [self.ca.as_ref().map(|ca| self.root(ca)), Some(account)];
        let organization = self.organization();
        let description = format!(
            "Configures mail, calendars, contacts, reminders and notes of {organization} for {} \
             as an Exchange account. You will be asked for your password.",
            self.address
        );
        self.payload("Configuration", "profile", organization, &description)
            .flag("PayloadRemovalDisallowed", false)
            .list("PayloadContent", payloads.into_iter().flatten())
            .document()
    }
}
