//! The text of an audit entry about an account, before [`super::Rule::AuditDetails`].

use crate::{
    Account, AccountKind,
    audit::{describe_state, format_list},
};

/// Describes how account `b` differs from `a`.
pub(in crate::machine) fn describe_changes(a: &Account, b: &Account) -> String {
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

fn push_if_changed<T: PartialEq>(out: &mut Vec<String>, what: &str, a: &T, b: &T) {
    if a != b {
        out.push(what.to_owned());
    }
}
