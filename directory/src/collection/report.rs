//! The results of a run and of a connection test.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{Document, DocumentSpace};

/// Maximum number of skipped messages that a result describes.
const MAX_DESCRIBED: usize = 20;

/// The result of the last run of a collection account.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CollectionResult {
    /// The start of the run, in milliseconds since the Unix epoch.
    pub started: u64,
    /// The host name of the node that ran it.
    pub node: String,
    /// The number of messages that were accepted, including those held in the quarantine.
    pub collected: u64,
    /// The number of messages that were deleted on the server.
    pub deleted: u64,
    /// The number of messages that a limit or an error left for a later run.
    pub remaining: u64,
    /// The number of messages that cannot be collected and remain on the server.
    pub skipped: u64,
    /// The first of the skipped messages.
    pub skipped_messages: Vec<SkippedMessage>,
    /// The reason why the run failed or missed a folder; empty if it succeeded.
    pub error: String,
}

impl Document for CollectionResult {
    const SPACE: DocumentSpace = DocumentSpace::CollectionResult;
    type Key = Uuid;
}

impl CollectionResult {
    /// Records a message that cannot be collected.
    pub fn skip(&mut self, message: String, reason: String) {
        self.skipped += 1;
        if self.skipped_messages.len() < MAX_DESCRIBED {
            self.skipped_messages.push(SkippedMessage { message, reason });
        }
    }
}

/// A message that cannot be collected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = CollectionSkippedMessage)]
pub struct SkippedMessage {
    /// The message's folder and unique id on the server.
    pub message: String,
    /// The reason.
    pub reason: String,
}

/// The result of a connection test.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct CollectionTest {
    /// The reason why the test failed; empty if it succeeded.
    pub error: String,
    /// The number of messages in the collected folders.
    pub messages: u64,
    /// The IMAP folders that the server offers.
    pub folders: Vec<String>,
    /// The fields of the newest message that may name its envelope recipient.
    pub envelope_fields: Vec<EnvelopeSample>,
    /// Whether the mailbox has mail older than seven days, whose arrival times and flags only a
    /// migration keeps.
    #[serde(default)]
    pub has_old_mail: bool,
}

/// A header field that may name the envelope recipient.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = CollectionEnvelopeSample)]
pub struct EnvelopeSample {
    /// The name of the field.
    pub field: String,
    /// The position among the fields of that name, starting at 1.
    pub position: u8,
    /// The first address in the field.
    pub address: String,
}
