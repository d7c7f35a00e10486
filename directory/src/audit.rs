//! Formats audit entries, which never contain secrets.

mod action;
mod documents;
mod draft;
mod fields;
mod objects;
pub(crate) mod proxy_grant;
mod values;

pub use action::{AuditAction, AuditDetails, AuditObject, Difference, ValueChange};
pub use documents::DocumentWrite;
pub use draft::AuditDraft;
pub(crate) use objects::{Audited, compare, compare_setting, may_be_secret};
pub use proxy_grant::LIMITED_GRANT_PLACEHOLDER;
pub(crate) use values::NameOf;

use crate::{Account, AccountKind, AccountState, AuditEntry};

impl AuditEntry {
    /// Returns the text, followed by the old and new values.
    pub fn line(&self) -> String {
        self.details.line(&self.text)
    }

    /// Returns whether the entry concerns the object that has this name, ignoring case. The text is
    /// searched too, because not every entry lists its objects.
    pub fn names(&self, name: &str) -> bool {
        let objects = self.details.objects.iter().map(|object| object.name.as_str());
        objects.chain(draft::words(&self.text)).any(|word| word.eq_ignore_ascii_case(name))
    }
}

pub(crate) fn kind_name(account: &Account) -> &'static str {
    match account.kind {
        AccountKind::User(_) => "user",
        AccountKind::Contact(_) => "contact",
        AccountKind::Group(_) => "group",
        AccountKind::Alias(_) => "alias",
        AccountKind::Resource(_) => "resource",
    }
}

pub(crate) fn describe_state(state: &AccountState) -> String {
    state.reason().map_or_else(|| "enabled".into(), |reason| format!("disabled ({reason})"))
}

/// Joins the first few items and states how many were omitted.
pub(crate) fn format_list(items: &[impl AsRef<str>]) -> String {
    const MAX_ITEMS: usize = 10;
    let shown: Vec<&str> = items.iter().take(MAX_ITEMS).map(AsRef::as_ref).collect();
    match items.len() {
        0 => "none".into(),
        n if n <= MAX_ITEMS => shown.join(", "),
        n => format!("{} and {} more", shown.join(", "), n - MAX_ITEMS),
    }
}
