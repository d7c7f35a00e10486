//! The configuration of one mailbox at a provider.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{Document, DocumentSpace};

/// A mailbox at a provider, as the directory stores it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectionAccount {
    pub settings: CollectionSettings,
    /// The password, encrypted by the vault under [`Self::SECRET_CONTEXT`].
    pub sealed_password: Vec<u8>,
}

impl CollectionAccount {
    pub const SECRET_CONTEXT: &'static str = "collection.password";
}

impl Document for CollectionAccount {
    const SPACE: DocumentSpace = DocumentSpace::CollectionAccount;
    type Key = Uuid;
}

/// The protocol by which mail is collected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = CollectionProtocol)]
pub enum Protocol {
    #[default]
    Pop3,
    Imap,
}

impl Protocol {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pop3 => "POP3",
            Self::Imap => "IMAP",
        }
    }
}

/// Implicit TLS, mandatory STARTTLS (STLS in POP3), or no encryption.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = CollectionTlsMode)]
pub enum TlsMode {
    #[default]
    Tls,
    Starttls,
    None,
}

/// The server, recipients, limits and schedule of a mailbox at a provider.
// Unknown fields are refused, because ignoring a misspelt option could delete mail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CollectionSettings {
    /// The protocol.
    pub protocol: Protocol,
    /// The host name or IP address of the provider's server.
    pub host: String,
    /// The port; 0 selects the standard port of the protocol and the TLS mode.
    pub port: u16,
    /// The TLS mode.
    pub tls: TlsMode,
    /// The SHA-256 fingerprint of the only trusted certificate; empty to trust the system's CAs.
    pub fingerprint: String,
    /// The user name at the provider.
    pub user: String,
    /// Whether POP3 authenticates with APOP instead of USER and PASS.
    pub apop: bool,
    /// The IMAP folders to collect, with `/` between levels; empty for INBOX.
    pub folders: Vec<String>,
    /// The address that receives all mail or, with `sorting`, the mail that has no other recipient.
    pub deliver_to: String,
    /// How the mail of a catch-all mailbox is distributed.
    pub sorting: Option<Sorting>,
    /// Whether copies of one message that have the same recipients are delivered only once.
    pub drop_duplicates: bool,
    /// The position of the sending server among the public addresses in the Received fields,
    /// counted from the top; 0 skips SPF, DKIM, DMARC and the DNS block lists.
    pub sender_hop: u8,
    /// The maximum number of messages to download in one run; 0 for no limit.
    pub max_messages: u32,
    /// The maximum number of megabytes to download in one run; 0 for no limit.
    pub max_megabytes: u32,
    /// Whether collected messages remain on the server.
    pub leave_on_server: bool,
    /// The days after which a collected message that was left on the server is deleted; 0 for never.
    pub remove_after_days: u32,
    /// The interval in minutes.
    pub every: u32,
    /// The local time of one daily run as `HH:MM`, which replaces the interval; empty for none.
    pub at: String,
    /// The name of the schedule during which mail is collected; empty for always.
    pub during: String,
    /// A description for administrators.
    pub description: String,
    /// Whether scheduled collection is disabled.
    pub disabled: bool,
}

impl Default for CollectionSettings {
    fn default() -> Self {
        Self {
            protocol: Protocol::default(),
            host: String::new(),
            port: 0,
            tls: TlsMode::default(),
            fingerprint: String::new(),
            user: String::new(),
            apop: false,
            folders: Vec::new(),
            deliver_to: String::new(),
            sorting: None,
            drop_duplicates: false,
            sender_hop: 1,
            max_messages: 0,
            max_megabytes: 0,
            leave_on_server: false,
            remove_after_days: 0,
            every: 5,
            at: String::new(),
            during: String::new(),
            description: String::new(),
            disabled: false,
        }
    }
}

impl CollectionSettings {
    /// Returns the name of the account in messages.
    pub fn label(&self) -> String {
        format!("{} at {}", self.user, self.host)
    }

    /// Returns whether both settings send the password to the same party with the same protection.
    pub fn has_same_login(&self, other: &Self) -> bool {
        let login = |it: &Self| (it.effective_port(), it.tls, it.fingerprint.clone(), it.label());
        login(self) == login(other) && self.apop == other.apop
    }

    /// Returns the configured port, or else the standard one.
    pub fn effective_port(&self) -> u16 {
        match (self.port, self.protocol, self.tls) {
            (0, Protocol::Pop3, TlsMode::Tls) => 995,
            (0, Protocol::Pop3, _) => 110,
            (0, Protocol::Imap, TlsMode::Tls) => 993,
            (0, Protocol::Imap, _) => 143,
            (port, ..) => port,
        }
    }
}

/// How the recipients of a message in a catch-all mailbox are determined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = CollectionSorting)]
pub struct Sorting {
    /// The header field in which the provider records the envelope recipient. For `Received`, the
    /// `for` clause is used.
    pub field: String,
    /// Which field of that name is used, counted from the top and starting at 1.
    pub position: u8,
    /// A prefix that the provider adds to the address, and that is removed.
    pub prefix: String,
    /// Whether Resent-To and Resent-Cc, or else To and Cc, are used if the field names no recipient.
    pub use_to_and_cc: bool,
    /// The rules, of which the first match applies. An address in a local domain needs no rule.
    pub rules: Vec<SortingRule>,
}

impl Default for Sorting {
    fn default() -> Self {
        let (prefix, rules) = Default::default();
        Self { field: "Delivered-To".to_owned(), position: 1, prefix, use_to_and_cc: false, rules }
    }
}

/// A rule that maps a recipient at the provider to another address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CollectionRule)]
pub struct SortingRule {
    /// A whole address, or `*@domain` for all addresses of a domain.
    pub address: String,
    /// A local or external address, or `*@domain` for the same local part in a local domain.
    pub deliver_to: String,
}
