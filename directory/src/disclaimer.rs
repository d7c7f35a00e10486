//! The disclaimer that is added to the mail of a domain's users.

use serde::{Deserialize, Serialize};

use crate::{AccountId, Document, DocumentSpace, DomainId, RuleDisclaimer};

/// A domain's disclaimer. Both templates can contain placeholders for directory fields. If one
/// template is empty, it is derived from the other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Disclaimer {
    pub enabled: bool,
    /// The template for `text/plain` parts.
    pub text: String,
    /// The template for `text/html` parts.
    pub html: String,
    /// Whether recipients in the local domains get the message without the disclaimer.
    pub external_only: bool,
    /// The users and groups whose mail gets no disclaimer.
    pub exempt_senders: Vec<AccountId>,
}

impl Disclaimer {
    /// Returns the disclaimer of a user to whom a rule may give another one. The exempt senders
    /// stay exempt.
    pub fn replaced_by(self, ruled: Option<&RuleDisclaimer>) -> Self {
        let Some(RuleDisclaimer { text, html, external_only }) = ruled.cloned() else {
            return self;
        };
        let enabled = !(text.is_empty() && html.is_empty());
        Self { enabled, text, html, external_only, ..self }
    }
}

impl Document for Disclaimer {
    const SPACE: DocumentSpace = DocumentSpace::Disclaimer;
    type Key = DomainId;
}
