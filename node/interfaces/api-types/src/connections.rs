//! Client connections and web sessions.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// Distinguishes network connections from web sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConnectionKind {
    /// An SMTP, IMAP, POP3, ManageSieve, NNTP or LDAP connection.
    Connection,
    /// A browser that is signed in to webmail or the admin console.
    WebSession,
}

/// The connections that one node requests from another.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectionSearch {
    pub id: Option<String>,
    pub kind: Option<ConnectionKind>,
    pub user: Option<Uuid>,
    /// Matches only the users of this domain.
    pub domain: Option<Uuid>,
    /// Text in the protocol, user, client address or node. Case is ignored.
    pub contains: String,
    pub limit: usize,
}

/// An open client connection or a web session.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ConnectionView {
    /// An opaque ID, which is unique in the cluster.
    pub id: String,
    pub kind: ConnectionKind,
    /// `SMTP`, `IMAP`, `POP3`, `ManageSieve`, `NNTP` or `LDAP`, or `HTTPS` for a web session.
    pub protocol: String,
    /// The authenticated user. In a proxy session, this is the owner of the mailbox.
    pub user: Option<Uuid>,
    /// The user's primary address, or else the login name.
    pub user_name: Option<String>,
    /// The client's IP address. For a web session, this is the address at sign-in.
    pub address: Option<String>,
    /// Whether the connection uses TLS.
    pub tls: bool,
    /// The time of the connection or sign-in, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
    /// The latest time at which a web session ends, in milliseconds since the Unix epoch.
    pub expires: Option<u64>,
    /// The host name of the node. It is absent for a web session that is valid on all nodes.
    pub node: Option<String>,
    /// Whether the connection has been told to close and is finishing its current command.
    pub closing: bool,
    /// Whether this is the web session that made the request.
    pub current: bool,
}

/// The connections of all nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ConnectionList {
    /// The matching connections up to the limit, newest first.
    pub items: Vec<ConnectionView>,
    /// The number of matching connections.
    pub total: usize,
    /// The host names of nodes that did not report their connections.
    pub silent: Vec<String>,
}

/// The result of a disconnect.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DisconnectOutcome {
    /// Whether the connection has closed. If not, it closes after its current command.
    pub closed: bool,
    /// The host names of nodes that did not confirm the end of a web session. They may accept it
    /// until they are in contact with the cluster again.
    pub silent: Vec<String>,
}
