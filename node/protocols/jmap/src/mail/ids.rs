//! Ids of folders, emails and threads: a prefix letter followed by a number. Only the canonical
//! form is accepted.

use posthouse_store::{EmailId, FolderId, ThreadId};

pub(super) fn parse_number(digits: &str) -> Option<u64> {
    digits
        .parse()
        .ok()
        .filter(|number: &u64| number.to_string() == digits && *number <= i64::MAX as u64)
}

pub(crate) fn folder(id: FolderId) -> String {
    format!("f{}", id.0)
}

pub(crate) fn email(id: EmailId) -> String {
    format!("e{}", id.0)
}

pub(crate) fn thread(id: ThreadId) -> String {
    format!("t{}", id.0)
}

pub(crate) fn parse_folder(id: &str) -> Option<FolderId> {
    parse_number(id.strip_prefix('f')?).map(FolderId)
}

pub(crate) fn parse_email(id: &str) -> Option<EmailId> {
    parse_number(id.strip_prefix('e')?).map(EmailId)
}

pub(crate) fn parse_thread(id: &str) -> Option<ThreadId> {
    parse_number(id.strip_prefix('t')?).map(ThreadId)
}
