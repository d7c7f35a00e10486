//! Uploaded translations of the messages that the server sends to users.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Document, DocumentSpace};

/// The texts of one language by their keys. A translation may be incomplete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NoticeTranslation {
    pub texts: BTreeMap<String, String>,
}

impl Document for NoticeTranslation {
    const SPACE: DocumentSpace = DocumentSpace::NoticeTranslation;
    /// A language tag (RFC 5646) in lower case.
    type Key = String;
}
