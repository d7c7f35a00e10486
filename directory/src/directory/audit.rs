//! Describes changes to documents that are stored outside the directory.

use uuid::Uuid;

use crate::{AccountId, AuditDraft, Directory, DocumentWrite};

impl Directory {
    /// Returns the draft of the audit entry for a document of a mailbox.
    pub fn describe_write(&self, write: DocumentWrite<'_>) -> AuditDraft {
        write.describe(&|id| self.qualified_name(id))
    }

    fn qualified_name(&self, id: Uuid) -> Option<String> {
        let account = self.account(AccountId(id))?;
        let domain = self.domains().into_iter().find(|domain| domain.id == account.domain)?;
        Some(format!("{}@{}", account.name, domain.name))
    }
}
