//! The senders and recipients with the most messages.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The accepted messages of one envelope address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AddressTotal {
    /// The address in lower case.
    pub address: String,
    /// The number of messages.
    pub messages: u64,
    /// The total size of the messages.
    pub bytes: u64,
}

/// The addresses with the most accepted messages, in descending order.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct TopAddresses {
    /// The envelope senders, without the null sender.
    pub senders: Vec<AddressTotal>,
    /// The envelope recipients.
    pub recipients: Vec<AddressTotal>,
    /// The nodes whose messages are missing, because they did not respond or have no readable log.
    pub silent: Vec<String>,
}
