//! Converts the sharees of a collection to ACL entries. `CS:invite` (caldav-sharing) and
//! Nextcloud's `oc:invite` contain `user` elements with `access`. `DAV:invite`
//! (draft-pot-webdav-resource-sharing) contains `sharee` elements with `share-access`.

use posthouse_net::{percent, xml::Element};

use crate::acl::AclEntry;

/// Returns the sharees in these properties. A server may list a sharee in several of them.
pub(super) fn parse<'a>(invites: impl Iterator<Item = &'a Element>) -> Vec<AclEntry> {
    let sharees =
        invites.flat_map(|it| it.children_named("user").chain(it.children_named("sharee")));
    let mut entries: Vec<_> = sharees.filter_map(parse_sharee).collect();
    entries.sort();
    entries.dedup();
    entries
}

/// Returns `None` for the owner and for a sharee whose access has been revoked.
fn parse_sharee(sharee: &Element) -> Option<AclEntry> {
    let access = sharee.child_named("access").or_else(|| sharee.child_named("share-access"));
    let has = |name: &str| access.is_some_and(|access| access.child_named(name).is_some());
    let rights = match (has("read-write"), has("read")) {
        _ if has("shared-owner") || has("no-access") => return None,
        (true, _) => "lrswite",
        (_, true) => "lr",
        _ => "",
    };
    Some(AclEntry {
        identifier: identifier(sharee.child_named("href")?.text().trim()),
        rights: rights.to_owned(),
        is_accepted: sharee.child_named("invite-accepted").is_some(),
    })
}

/// Converts a `mailto:` or principal URL to an ACL identifier. The identifier always has a prefix,
/// so that a user named `anyone` is not mistaken for all users.
fn identifier(href: &str) -> String {
    let (scheme, rest) = href.split_once(':').unwrap_or_default();
    if scheme.eq_ignore_ascii_case("mailto") {
        return format!("user={}", percent::decode(rest));
    }
    // Nextcloud's `principal:` URLs encode a space as `+`.
    let path = if scheme == "principal" { rest.replace('+', " ") } else { href.to_owned() };
    let mut segments = path.trim_end_matches('/').rsplit('/');
    let name = percent::decode(segments.next().unwrap_or_default());
    match segments.next() {
        Some("groups") => format!("group={name}"),
        Some("users" | "user" | "principals") => format!("user={name}"),
        _ => format!("user={href}"),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::acl::AclSubject;

    proptest! {
        #[test]
        fn a_sharee_is_always_a_named_user_or_group(
            href in "(mailto:|principal:|/|users/|groups/|anyone|owner|[-#$%+ü]|%2D){0,5}",
        ) {
            let text = format!("<invite><user><href>{href}</href></user></invite>");
            let entries = parse([&crate::xml::parse(&text).unwrap()].into_iter());
            let entry = &entries[0];
            prop_assert!(matches!(entry.subject(), AclSubject::Name(_) | AclSubject::Group(_)));
            prop_assert!(!entry.is_negative() && !entry.is_global() && !entry.is_accepted);
        }
    }
}
