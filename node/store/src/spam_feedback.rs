//! Derives spam training feedback from user actions in any protocol: moving messages into or out of
//! the Junk folder, and setting a spam keyword. A request produces feedback only if its
//! [`crate::Actor`] has an account, which excludes rules, retention and migrations.

use crate::{
    EmailChange, EmailEdit, EmailResponse, FlagChange, FolderId, MailboxId, Request, Response, Uid,
};

/// Messages that a user has moved or marked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpamFeedback {
    pub mailbox: MailboxId,
    /// The account of the user who has acted, who need not own the mailbox.
    pub user: MailboxId,
    pub action: FeedbackAction,
    /// The UIDs of the messages after the action.
    pub uids: Vec<Uid>,
}

/// A user action that may classify messages as spam or not spam.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FeedbackAction {
    /// The messages were moved or copied to another folder.
    Moved {
        /// The source folder.
        from: FolderId,
        /// The full name of the target folder.
        to: String,
    },
    /// The messages were marked with a keyword.
    Marked { folder: FolderId, is_spam: bool },
}

/// Returns whether a keyword that common mail clients use marks a message as spam or as not spam.
fn verdict(keyword: &str) -> Option<bool> {
    match keyword.to_ascii_lowercase().as_str() {
        "$junk" | "junk" => Some(true),
        "$notjunk" | "notjunk" | "nonjunk" => Some(false),
        _ => None,
    }
}

impl SpamFeedback {
    /// Returns the action that a request represents if it succeeds.
    pub(crate) fn action_for_request(request: &Request) -> Option<(MailboxId, FeedbackAction)> {
        match request {
            Request::CopyWithin { mailbox, folder, to, .. }
            | Request::Move { mailbox, folder, to, .. } => {
                Some((*mailbox, FeedbackAction::Moved { from: *folder, to: to.clone() }))
            }
            Request::SetFlags { mailbox, folder, change, flags, .. }
                if *change != FlagChange::Remove =>
            {
                let is_spam = flags.keywords.iter().find_map(|keyword| verdict(keyword))?;
                Some((*mailbox, FeedbackAction::Marked { folder: *folder, is_spam }))
            }
            _ => None,
        }
    }

    /// Returns the spam verdict of the keywords in each email edit.
    pub(crate) fn verdicts(request: &Request) -> Option<(MailboxId, Vec<Option<bool>>)> {
        let Request::ChangeEmails { mailbox, change: EmailChange::Edit { edits, .. } } = request
        else {
            return None;
        };
        let verdict_for_edit = |edit: &EmailEdit| {
            let EmailEdit::Update { flags, .. } = edit else { return None };
            let added = flags.iter().filter(|(change, _)| *change != FlagChange::Remove);
            added.flat_map(|(_, flags)| &flags.keywords).find_map(|keyword| verdict(keyword))
        };
        Some((*mailbox, edits.iter().map(|(_, edit)| verdict_for_edit(edit)).collect()))
    }

    /// Returns the feedback from the edits that succeeded.
    pub(crate) fn from_edits(
        user: MailboxId,
        (mailbox, verdicts): (MailboxId, Vec<Option<bool>>),
        response: &Response,
    ) -> Vec<Self> {
        let Response::Emails(response) = response else { return Vec::new() };
        let EmailResponse::Edited(edited) = &response.value else { return Vec::new() };
        let mut all: Vec<Self> = Vec::new();
        for (outcome, verdict) in edited.outcomes.iter().zip(verdicts) {
            let Ok(Some(location)) = outcome else { continue };
            let target = edited
                .targets
                .iter()
                .find(|(id, _)| *id == location.folder && *id != location.from);
            let moved =
                target.map(|(_, to)| FeedbackAction::Moved { from: location.from, to: to.clone() });
            let marked = verdict.filter(|_| location.flags_changed);
            let marked =
                marked.map(|is_spam| FeedbackAction::Marked { folder: location.folder, is_spam });
            for action in moved.into_iter().chain(marked) {
                match all.iter_mut().find(|known| known.action == action) {
                    Some(known) => known.uids.push(location.uid),
                    None => all.push(Self { mailbox, user, action, uids: vec![location.uid] }),
                }
            }
        }
        all
    }

    /// Combines an action with the UIDs in its response.
    pub(crate) fn from_response(
        user: MailboxId,
        (mailbox, action): (MailboxId, FeedbackAction),
        response: &Response,
    ) -> Option<Self> {
        let uids: Vec<Uid> = match response {
            Response::Copied { uids, .. } => uids.iter().map(|(_, uid)| *uid).collect(),
            Response::Flagged { changed, .. } => changed.iter().map(|item| item.uid).collect(),
            _ => return None,
        };
        (!uids.is_empty()).then_some(Self { mailbox, user, action, uids })
    }
}
