//! A problem that a node currently observes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::kind::Kind;

/// The maximum length of a subject in bytes. The subject is part of a directory key.
const MAX_SUBJECT_LEN: usize = 160;

/// How urgent a finding is.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "snake_case")]
#[schema(as = AlertSeverity)]
pub enum Severity {
    /// The problem needs attention, but service is not affected yet.
    #[default]
    Warning,
    /// Something is failing now.
    Critical,
}

impl Severity {
    /// Returns the name that the API and the metrics use.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

/// A problem that needs an administrator's attention. Its kind and subject identify it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub kind: &'static Kind,
    /// The affected object, such as a host name. It must not change while the problem lasts, so it
    /// contains no measurement. It is empty if the kind can occur only once.
    pub subject: String,
    /// The node that the finding concerns, or `None` if it concerns the cluster.
    pub node: Option<u64>,
    pub severity: Severity,
    /// A short title, suitable as a subject line.
    pub title: String,
    /// A description in lower case and without a full stop.
    pub message: String,
    pub remedy: String,
}

impl Finding {
    /// Creates a finding about the cluster, with the title and the severity of its kind.
    pub fn new(kind: &'static Kind, subject: &str, message: impl ToString, remedy: &str) -> Self {
        Self {
            kind,
            subject: truncate(subject, MAX_SUBJECT_LEN).to_owned(),
            node: None,
            severity: kind.severity,
            title: kind.title.to_owned(),
            message: message.to_string(),
            remedy: remedy.to_owned(),
        }
    }

    /// Attributes the finding to one node.
    pub fn on_node(self, node: u64) -> Self {
        Self { node: Some(node), ..self }
    }

    /// Replaces the severity of the kind.
    pub fn critical_if(self, is_critical: bool) -> Self {
        Self { severity: if is_critical { Severity::Critical } else { Severity::Warning }, ..self }
    }

    /// Returns the text that identifies the problem for as long as it lasts.
    pub fn key(&self) -> String {
        key(self.kind.name, &self.subject)
    }
}

pub(crate) fn key(kind: &str, subject: &str) -> String {
    format!("{kind}/{subject}")
}

pub(crate) fn truncate(text: &str, max_len: usize) -> &str {
    &text[..text.floor_char_boundary(max_len)]
}
