//! Formats audit entries, which never contain secrets.

mod action;
mod documents;
mod draft;
mod fields;
mod objects;
mod values;

pub use action::{AuditAction, AuditDetails, AuditObject, Difference, ValueChange};
pub use documents::DocumentWrite;
pub use draft::AuditDraft;
pub(crate) use objects::{Audited, compare, compare_setting, may_be_secret};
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

fn describe_state(state: &AccountState) -> String {
    state.reason().map_or_else(|| "enabled".into(), |reason| format!("disabled ({reason})"))
}

fn push_if_changed<T: PartialEq>(out: &mut Vec<String>, what: &str, a: &T, b: &T) {
    if a != b {
        out.push(what.to_owned());
    }
}

/// Describes how account `b` differs from `a`, below [`AuditDetails::LEVEL`].
pub(crate) fn describe_changes(a: &Account, b: &Account) -> String {
    let mut out = Vec::new();
    if a.name != b.name {
        out.push(format!("name {} to {}", a.name, b.name));
    }
    if a.state != b.state {
        out.push(describe_state(&b.state));
    }
    if a.addresses != b.addresses {
        out.push(format!("addresses {}", format_list(&b.addresses)));
    }
    push_if_changed(&mut out, "domain", &a.domain, &b.domain);
    push_if_changed(&mut out, "display name", &a.display_name, &b.display_name);
    push_if_changed(&mut out, "description", &a.description, &b.description);
    push_if_changed(&mut out, "origin", &a.origin, &b.origin);
    if a.published != b.published {
        out.push(if b.published { "published" } else { "hidden" }.into());
    }
    match (&a.kind, &b.kind) {
        (AccountKind::User(a), AccountKind::User(b)) => {
            push_if_changed(&mut out, "contact details", &a.person, &b.person);
            push_if_changed(&mut out, "principals", &a.principals, &b.principals);
            push_if_changed(&mut out, "login names", &a.login_names, &b.login_names);
            push_if_changed(&mut out, "password", &a.password, &b.password);
            push_if_changed(&mut out, "expiry", &a.expires, &b.expires);
            if a.rights != b.rights {
                out.push(format!("rights {} to {}", a.rights.label(), b.rights.label()));
            }
            push_if_changed(&mut out, "quota", &a.quota_bytes, &b.quota_bytes);
            push_if_changed(&mut out, "item quota", &a.quota_items, &b.quota_items);
            push_if_changed(&mut out, "store", &a.store, &b.store);
        }
        (AccountKind::Group(a), AccountKind::Group(b)) => {
            if a.members != b.members {
                out.push(format!("members ({} to {})", a.members.len(), b.members.len()));
            }
            if a.rights != b.rights {
                out.push(format!("rights {} to {}", a.rights.label(), b.rights.label()));
            }
        }
        (AccountKind::Alias(a), AccountKind::Alias(b)) if a.targets != b.targets => {
            out.push(format!("targets {}", format_list(&b.targets)));
        }
        (a, b) => push_if_changed(&mut out, "contact details", a, b),
    }
    out.join(", ")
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
