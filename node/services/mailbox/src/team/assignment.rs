//! The keywords that assign and close a conversation. A conversation has an assignee if any of its
//! messages names one. It is closed while all its received messages have [`CLOSED`], so a new
//! message reopens it and keeps its assignee.

use posthouse_directory::AccountId;
use posthouse_store::{EmailEdit, EmailId, FlagChange, Flags, Refusal, ThreadId};
use uuid::Uuid;

use super::{Conversation, Result, Revision, TeamError, TeamInbox, is_member};
use crate::{FolderRights, MailboxError, activity_log::ActivityLogAction};

/// Marks a message that needs no further work.
pub const CLOSED: &str = "$closed";
/// Accompanies the keyword of an assignee, so that one condition finds unassigned conversations.
pub(super) const ASSIGNED: &str = "$assigned";
/// The account id follows in hexadecimal.
const ASSIGNEE_PREFIX: &str = "$assignee-";

/// How often an assignment is tried while other changes to the mailbox overtake it.
const MAX_ATTEMPTS: usize = 8;

/// A change of the assignee.
#[derive(Clone, Copy, Debug)]
pub struct Assignment {
    pub assignee: Option<AccountId>,
    /// If set, the change is refused if the assignee is neither this one nor the new one.
    pub previous: Option<Option<AccountId>>,
}

fn parse_assignee(keyword: &str) -> Option<AccountId> {
    let (prefix, id) = keyword.split_at_checked(ASSIGNEE_PREFIX.len())?;
    Uuid::try_parse(id).ok().filter(|_| prefix.eq_ignore_ascii_case(ASSIGNEE_PREFIX)).map(AccountId)
}

fn flags(keywords: Vec<String>) -> Flags {
    Flags { system: 0, keywords }
}

impl Conversation {
    /// Returns the assignee that the newest message with one names.
    pub fn assignee(&self) -> Option<AccountId> {
        let mut keywords = self.emails.iter().rev().flat_map(|email| &email.flags.keywords);
        keywords.find_map(|keyword| parse_assignee(keyword))
    }

    /// Returns the edits that give all messages this assignee and no other.
    pub(super) fn edits_for(&self, assignee: Option<AccountId>) -> Vec<(EmailId, EmailEdit)> {
        let keywords = self.emails.iter().flat_map(|email| &email.flags.keywords);
        let mut old: Vec<_> =
            keywords.filter(|keyword| parse_assignee(keyword).is_some()).cloned().collect();
        old.push(ASSIGNED.to_owned());
        old.sort();
        old.dedup();
        let mut changes = vec![(FlagChange::Remove, flags(old))];
        if let Some(AccountId(id)) = assignee {
            let new = vec![ASSIGNED.to_owned(), format!("{ASSIGNEE_PREFIX}{}", id.simple())];
            changes.push((FlagChange::Add, flags(new)));
        }
        let edit = EmailEdit::Update { flags: changes, to: None };
        self.emails.iter().map(|email| (email.id, edit.clone())).collect()
    }
}

impl TeamInbox<'_> {
    /// Changes the assignee atomically, so that only one of two members can take a conversation.
    pub async fn assign(&self, thread: ThreadId, assignment: Assignment) -> Result<()> {
        let name = assignment.assignee.map(|id| self.member_name(id)).transpose()?;
        let rights = FolderRights::load(self.view, &self.stores).await?;
        // The upkeep finds the mailbox by this document.
        self.documents().change(self.actor(), Revision::advance(self.documents())).await?;
        let mut attempts = 1;
        let mut before = loop {
            match self.try_assign(thread, assignment, &rights).await {
                Err(TeamError::Mailbox(MailboxError::Refused(Refusal::PreconditionFailed)))
                    if attempts < MAX_ATTEMPTS =>
                {
                    attempts += 1;
                }
                result => break result?,
            }
        };
        if before.assignee() != assignment.assignee {
            let action = ActivityLogAction::Assigned(name.as_deref());
            self.writer().record_conversation(action, before.emails.remove(0)).await;
        }
        Ok(())
    }

    fn member_name(&self, id: AccountId) -> Result<String> {
        let user = self.directory.account(id);
        let member = user.filter(|user| is_member(self.directory, self.view.owner.id, user));
        Ok(member.ok_or(TeamError::InvalidAssignee)?.display_name_or_login().to_owned())
    }

    /// Returns the conversation as it was before the change.
    async fn try_assign(
        &self,
        thread: ThreadId,
        Assignment { assignee, previous }: Assignment,
        rights: &FolderRights,
    ) -> Result<Conversation> {
        let conversation = self.conversation(thread).await?;
        let current = conversation.assignee();
        if current != assignee && previous.is_some_and(|previous| previous != current) {
            return Err(TeamError::AssigneeChanged);
        }
        let edits = conversation.edits_for(assignee);
        let state = Some(conversation.state);
        let edited = self.emails().edit(edits, state, rights.email_rights()).await?;
        match edited.value.outcomes.iter().any(std::result::Result::is_ok) {
            true => Ok(conversation),
            false => Err(MailboxError::Denied.into()),
        }
    }
}
