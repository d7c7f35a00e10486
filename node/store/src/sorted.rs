//! What people say about their mail by sorting it, whichever protocol they do it with: what comes into the folder for spam, what comes out
//! of it, and what gets a keyword that says so. Deliveries, imports and moves of mailboxes say nothing.

use crate::{
    Edit, EmailAnswer, EmailChange, FlagChange, FolderId, MailboxId, Request, Response, Uid,
};

/// Messages that somebody has sorted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sorted {
    /// Whose they are.
    pub mailbox: MailboxId,
    /// How.
    pub way: Way,
    /// Where they are now.
    pub uids: Vec<Uid>,
}

/// How messages were sorted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Way {
    /// Into another folder.
    Moved {
        /// Where they were.
        from: FolderId,
        /// Full name of the folder where they are.
        to: String,
    },
    /// With a keyword.
    Marked {
        /// Where they are.
        folder: FolderId,
        /// That they are spam, or that they are not.
        is_spam: bool,
    },
}

/// Keywords of the programs that people use.
fn verdict(keyword: &str) -> Option<bool> {
    match keyword.to_ascii_lowercase().as_str() {
        "$junk" | "junk" => Some(true),
        "$notjunk" | "notjunk" | "nonjunk" => Some(false),
        _ => None,
    }
}

impl Sorted {
    /// What a request would say if it succeeds.
    pub(crate) fn by(request: &Request) -> Option<(MailboxId, Way)> {
        match request {
            Request::Copy { mailbox, folder, to, .. }
            | Request::CopyWithin { mailbox, folder, to, .. }
            | Request::Move { mailbox, folder, to, .. } => {
                Some((*mailbox, Way::Moved { from: *folder, to: to.clone() }))
            }
            Request::SetFlags { mailbox, folder, change, flags, .. }
                if *change != FlagChange::Remove =>
            {
                let is_spam = flags.keywords.iter().find_map(|keyword| verdict(keyword))?;
                Some((*mailbox, Way::Marked { folder: *folder, is_spam }))
            }
            _ => None,
        }
    }

    /// What the keywords of each edit of emails say.
    pub(crate) fn verdicts(request: &Request) -> Option<(MailboxId, Vec<Option<bool>>)> {
        let Request::ChangeEmails { mailbox, change: EmailChange::Edit { edits, .. } } = request
        else {
            return None;
        };
        let of = |edit: &Edit| {
            let Edit::Update { flags, .. } = edit else { return None };
            let added = flags.iter().filter(|(change, _)| *change != FlagChange::Remove);
            added.flat_map(|(_, flags)| &flags.keywords).find_map(|keyword| verdict(keyword))
        };
        Some((*mailbox, edits.iter().map(|(_, edit)| of(edit)).collect()))
    }

    /// What those edits have sorted.
    pub(crate) fn of_edits(
        (mailbox, verdicts): (MailboxId, Vec<Option<bool>>),
        answer: &Response,
    ) -> Vec<Self> {
        let Response::Emails(answer) = answer else { return Vec::new() };
        let EmailAnswer::Edited(edited) = &answer.value else { return Vec::new() };
        let mut all: Vec<Self> = Vec::new();
        for (outcome, verdict) in edited.outcomes.iter().zip(verdicts) {
            let Ok(Some(now)) = outcome else { continue };
            let target = edited.targets.iter().find(|(id, _)| *id == now.folder && *id != now.from);
            let moved = target.map(|(_, to)| Way::Moved { from: now.from, to: to.clone() });
            let marked = verdict.filter(|_| now.flagged);
            let marked = marked.map(|is_spam| Way::Marked { folder: now.folder, is_spam });
            for way in moved.into_iter().chain(marked) {
                match all.iter_mut().find(|known| known.way == way) {
                    Some(known) => known.uids.push(now.uid),
                    None => all.push(Self { mailbox, way, uids: vec![now.uid] }),
                }
            }
        }
        all
    }

    /// The same with the messages that an answer names.
    pub(crate) fn of((mailbox, way): (MailboxId, Way), answer: &Response) -> Option<Self> {
        let uids: Vec<Uid> = match answer {
            Response::Copied { uids, .. } => uids.iter().map(|(_, now)| *now).collect(),
            Response::Flagged { changed, .. } => changed.iter().map(|item| item.uid).collect(),
            _ => return None,
        };
        (!uids.is_empty()).then_some(Self { mailbox, way, uids })
    }
}
