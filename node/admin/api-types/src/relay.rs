//! Relay hosts (smart hosts) and the other SMTP servers that a node connects to.

use posthouse_directory::{Relay, RelayDkim, RelayTls};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// The TLS mode of the connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = Protection)]
pub enum RelayTlsMode {
    /// Mandatory STARTTLS.
    #[default]
    StartTls,
    /// Implicit TLS.
    Tls,
    /// No encryption, for a server on the same network.
    None,
}

/// The DKIM signatures that are added to mail sent through a relay host: `both` (RSA and Ed25519), `rsa` (one RSA signature that does
/// not cover Date and Message-ID, as Amazon SES requires) or `none`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum DkimSignatures {
    Both,
    Rsa,
    None,
}

/// A relay host, without its password.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RelayView {
    /// The host name; empty if no relay host is set.
    pub host: String,
    /// The port.
    pub port: u16,
    /// The TLS mode.
    pub tls: RelayTlsMode,
    /// The CAs that may issue the host's certificate (PEM). If empty, the system's CAs are used.
    pub ca: String,
    /// The user name for SMTP authentication; empty for no authentication.
    pub user: String,
    /// The DKIM signatures that are added to mail sent through this host.
    pub dkim: DkimSignatures,
}

impl From<Relay> for RelayView {
    fn from(relay: Relay) -> Self {
        let Relay { host, port, tls, ca, user, dkim, .. } = relay;
        let tls = match tls {
            RelayTls::StartTls => RelayTlsMode::StartTls,
            RelayTls::Tls => RelayTlsMode::Tls,
            RelayTls::None => RelayTlsMode::None,
        };
        let dkim = match dkim {
            RelayDkim::Both => DkimSignatures::Both,
            RelayDkim::Rsa => DkimSignatures::Rsa,
            RelayDkim::None => DkimSignatures::None,
        };
        Self { host, port, tls, ca, user, dkim }
    }
}

/// A relay host to be set.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[derive(Default)]
pub struct RelayInput {
    /// The host name, which the certificate must match. If empty, mail goes directly to the MX
    /// hosts of the recipient domains.
    pub host: String,
    /// The port. The default is 465 for `tls`, 587 with authentication, and otherwise 25.
    pub port: Option<u16>,
    /// The TLS mode.
    pub tls: RelayTlsMode,
    /// The CAs that may issue the host's certificate (PEM). If empty, the system's CAs are used.
    pub ca: String,
    /// The user name for SMTP authentication; empty for no authentication.
    pub user: String,
    /// The password. If omitted, the stored password is kept.
    pub password: Option<String>,
    /// The DKIM signatures to add. If the field is omitted, the stored value is kept; a new relay host starts with `rsa`. The field
    /// does not apply to ETRN servers, to which no mail is sent.
    pub dkim: Option<DkimSignatures>,
}

/// A relay host test.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RelayTestInput {
    /// Tests the relay host for this domain's senders. If omitted, the default relay host is
    /// tested.
    #[serde(default)]
    pub domain: Option<Uuid>,
    /// The external recipient address to test with. No mail is sent to it.
    pub recipient: String,
}

/// The result of a test connection to an SMTP server.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RelayTest {
    /// The SMTP transcript, without passwords.
    pub talk: Vec<String>,
    /// The reason why the server would not accept mail; empty on success.
    pub problem: String,
}
