//! Answers a `directory join` that finds its own machine account.

use std::mem::discriminant;

use anyhow::{Error, Result, ensure};
use posthouse_api_types::{JoinInput, MembershipView, SourceView};
use posthouse_datadir::client::ApiError;
use serde_json::json;

use crate::{CliSession, output::sanitized};

/// Reports the existing join if it is the reason for `refusal` and has the requested options.
///
/// The node is asked first, so that a join still recreates an account that has been deleted in the
/// directory.
pub(super) async fn report(session: &CliSession, input: &JoinInput, refusal: Error) -> Result<()> {
    if refusal.downcast_ref::<ApiError>().is_none_or(|error| error.code != "account_exists") {
        return Err(refusal);
    }
    let members = session.get_as::<Vec<MembershipView>>("directories").await?.body;
    let Some(member) = members.into_iter().find(|member| is_account_of(input, member)) else {
        return Err(refusal);
    };
    let sources = session.get_as::<Vec<SourceView>>("sources").await?.body;
    let Some(source) = sources.into_iter().find(|source| source.id == member.id) else {
        return Err(refusal);
    };
    let (domain, account) = (sanitized(&member.domain), sanitized(&member.account));
    let options = differing_options(input, &member, &source);
    ensure!(
        options.is_empty(),
        "this cluster has already joined {domain}, but the join differs in: {}\nTo join again with \
         the new values, add --replace.",
        options.join(", ")
    );
    let mut result = json!(member);
    result["created"] = json!(false);
    session.override_changed(false);
    let text = format!("This cluster has already joined {domain} as {account}.");
    session.print_state(&text, &result)
}

fn is_account_of(input: &JoinInput, member: &MembershipView) -> bool {
    let computer = input.computer.trim().trim_end_matches('$');
    is_same_host(&input.place.domain, &member.domain)
        && computer.eq_ignore_ascii_case(member.account.trim_end_matches('$'))
}

/// Returns the options that were given and that the join does not have.
fn differing_options(
    input: &JoinInput,
    member: &MembershipView,
    source: &SourceView,
) -> Vec<&'static str> {
    let JoinInput { place, ou, names, base, user_filter, .. } = input;
    let container = member.dn.split_once(',').map_or("", |(_, parent)| parent);
    let has_controllers = are_among(&place.controllers, &source.controllers)
        && are_among(&source.controllers, &place.controllers);
    let has_protection =
        place.tls.is_none_or(|tls| discriminant(&tls) == discriminant(&source.tls));
    let checks = [
        ("--controller", place.controllers.is_empty() || has_controllers),
        ("the protection", has_protection),
        ("the trusted certificates", place.ca.lines().all(|line| source.ca.contains(line.trim()))),
        ("--ou", ou.trim().is_empty() || relative_dn(ou) == relative_dn(container)),
        ("--name", are_among(names, &member.hosts)),
        ("--base", base.as_ref().is_none_or(|base| relative_dn(base) == relative_dn(&source.base))),
        ("--user-filter", user_filter.as_ref().is_none_or(|one| one.trim() == source.user_filter)),
    ];
    checks.into_iter().filter_map(|(option, is_same)| (!is_same).then_some(option)).collect()
}

fn is_same_host(given: &str, stored: &str) -> bool {
    given.trim().trim_end_matches('.').eq_ignore_ascii_case(stored.trim_end_matches('.'))
}

fn are_among(hosts: &[String], others: &[String]) -> bool {
    hosts.iter().all(|host| others.iter().any(|other| is_same_host(host, other)))
}

/// Returns the components of a DN without those of the domain, which an option may omit.
fn relative_dn(dn: &str) -> Vec<String> {
    let components = dn.split(',').map(|component| component.trim().to_lowercase());
    components.filter(|component| !component.is_empty() && !component.starts_with("dc=")).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::from_value;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn only_options_that_the_join_lacks_differ() {
        let member: MembershipView = from_value(json!({
            "id": Uuid::nil(), "domain": "ad.test", "realm": "AD.TEST", "netbios": "AD",
            "account": "POSTHOUSE$", "dn": "CN=POSTHOUSE,OU=Servers,DC=ad,DC=test",
            "hosts": ["mail.test", "n1.test"], "names": ["mail.test"], "missing": [],
            "key_version": 2, "password_set": 0, "former_keys": [], "joined": 0,
        }))
        .unwrap();
        let source: SourceView = from_value(json!({
            "id": Uuid::nil(), "name": "ad.test", "kind": "active_directory", "domain": Uuid::nil(),
            "directory_domain": "ad.test", "controllers": ["dc1.ad.test"], "tls": "ldaps",
            "ca": "QUJD\n", "bind_name": "", "has_password": true, "base": "OU=Staff,DC=ad,DC=test",
            "user_filter": "(mail=*)", "removal_threshold_percent": 10, "enabled": true,
            "read": true, "follows": "", "problem": "", "accounts": 0,
        }))
        .unwrap();
        for (field, same, other, option) in [
            ("controllers", json!(["DC1.ad.test"]), json!(["dc2.ad.test"]), "--controller"),
            ("tls", json!("ldaps"), json!("kerberos"), "the protection"),
            ("ca", json!("QUJD\r\n"), json!("REVG\n"), "the trusted certificates"),
            ("ou", json!("ou=servers"), json!("OU=Mail,OU=Servers"), "--ou"),
            ("names", json!(["Mail.test."]), json!(["imap.test"]), "--name"),
            ("base", json!("OU=Staff, DC=ad, DC=test"), json!(""), "--base"),
            ("user_filter", json!("(mail=*) "), json!(""), "--user-filter"),
        ] {
            for (value, expected) in [(same, vec![]), (other, vec![option])] {
                let mut input = json!({ "domain": "AD.test.", "user": "a", "password": "b" });
                input[field] = value;
                let input: JoinInput = from_value(input).unwrap();
                assert!(is_account_of(&input, &member));
                assert_eq!(differing_options(&input, &member, &source), expected, "{field}");
            }
        }
    }
}
