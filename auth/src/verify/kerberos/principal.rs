//! Kerberos principals: checks a ticket's service principal and maps its client principal to an
//! account.

use std::sync::Arc;

use posthouse_directory::{Account, AccountOrigin, AccountState, Sid, SourceKind, User, name};

use crate::{
    AuthError,
    directory_access::DirectoryAccess,
    error::escaped,
    verify::{kerberos::token::TicketHeader, keytab::KeytabEntry},
};

/// The client of an accepted ticket.
#[derive(Clone, Debug)]
pub(crate) struct KerberosClient {
    /// The principal name as the Kerberos library displays it.
    pub(crate) principal: String,
    /// The SID in the ticket's verified PAC.
    pub(crate) sid: Option<Sid>,
    /// When the password with which the user signed in was set, according to that PAC.
    pub(crate) password_set: Option<posthouse_cluster::Timestamp>,
}

/// Returns whether a ticket is for the requested service on this host, under its full or short name
/// or another host name that the keytab has for this service. The check is needed because the
/// library accepts any ticket for which it has a key, and the services of one account share their
/// keys.
pub(crate) fn is_local_service(
    head: &TicketHeader,
    service_names: &[&str],
    host: &str,
    keytab: &[KeytabEntry],
) -> bool {
    let same = |a: &str, b: &str| a.eq_ignore_ascii_case(b);
    let for_service = |name: &str| service_names.iter().any(|n| same(n, name));
    let [name, ticket_host, ..] = head.service.as_slice() else { return false };
    let short = host.split('.').next().unwrap_or(host);
    let in_keytab = |entry: &KeytabEntry| match entry.name.as_slice() {
        [entry_name, entry_host, ..] => for_service(entry_name) && same(entry_host, ticket_host),
        _ => false,
    };
    for_service(name)
        && (same(ticket_host, host) || same(ticket_host, short) || keytab.iter().any(in_keytab))
}

/// Returns the account of a ticket's client.
///
/// Active Directory accounts are matched by SID, because a login name can be reassigned while a
/// ticket is valid, and the KDC lets one user's UPN shadow another user's `sAMAccountName`. Only
/// accounts without a stored SID are matched by name.
pub(crate) fn account(
    directory: &dyn DirectoryAccess,
    client: &KerberosClient,
) -> Result<Arc<Account>, AuthError> {
    let named = account_by_name(directory, &client.principal);
    // A local account has this principal only if an administrator assigned it explicitly, so the
    // SID is not consulted.
    if named.as_ref().is_ok_and(|account| account.origin == AccountOrigin::Local) {
        return named;
    }
    let realm = client.principal.rsplit_once('@').map_or("", |(_, realm)| realm);
    let named_id = named.as_ref().ok().map(|account| account.id);
    // A KDC can put any SID into a PAC, so it is trusted only for the accounts of its own realm.
    let by_sid = client.sid.iter().flat_map(|sid| directory.with_sid(sid)).filter(|account| {
        is_in_domain(directory, account, realm)
            || account.user().is_some_and(|u| is_in_realm(u, realm))
    });
    let preference = |account: &Arc<Account>| {
        (account.state == AccountState::Enabled, Some(account.id) == named_id)
    };
    if let Some(account) = by_sid.max_by_key(preference) {
        return Ok(account);
    }
    let named = named?;
    match (directory.sid_of(named.id), &client.sid) {
        (Some(_), Some(sid)) => {
            Err(AuthError::SidMismatch(escaped(&client.principal), sid.to_string()))
        }
        // A client can ask a domain controller to omit the PAC. Such a ticket is rejected, because
        // it would bypass the SID comparison.
        (Some(_), None) if is_in_domain(directory, &named, realm) => {
            Err(AuthError::NoPac(escaped(&client.principal)))
        }
        _ => Ok(named),
    }
}

/// Returns whether the account comes from the Active Directory domain whose Kerberos realm is `realm`.
fn is_in_domain(directory: &dyn DirectoryAccess, account: &Account, realm: &str) -> bool {
    let AccountOrigin::Mapped { source, .. } = account.origin else { return false };
    directory.sources().iter().any(|spec| {
        spec.id == source
            && spec.kind == SourceKind::ActiveDirectory
            && spec.directory_domain.trim_end_matches('.').eq_ignore_ascii_case(realm)
    })
}

/// Returns whether the user has a principal in `realm`.
fn is_in_realm(user: &User, realm: &str) -> bool {
    let mut realms = user.principals.iter().filter_map(|principal| principal.rsplit_once('@'));
    realms.any(|(_, own)| own.eq_ignore_ascii_case(realm))
}

/// Returns the account for a principal name as the Kerberos library displays it.
///
/// An enterprise name (RFC 6806 §5, `heidi\@corp.example@REALM`) maps to the user with that UPN if
/// the user has a principal in the same realm. Mail addresses do not match even though they are
/// valid login names, because anyone who can edit a UPN in the realm could set it to another user's
/// address.
fn account_by_name(
    directory: &dyn DirectoryAccess,
    principal: &str,
) -> Result<Arc<Account>, AuthError> {
    if let Some(account) = directory.principal(principal) {
        return Ok(account);
    }
    let not_mapped = || AuthError::NotMapped(escaped(principal));
    let (name, realm) = principal.rsplit_once('@').ok_or_else(not_mapped)?;
    let upn = unescape(name).filter(|name| name.contains('@')).ok_or_else(not_mapped)?;
    let account = directory.login(&upn).ok_or_else(not_mapped)?;
    let has_upn = |user: &User| user.login_names.contains(&name::fold(&upn));
    match account.user() {
        Some(user) if has_upn(user) && is_in_realm(user, realm) => Ok(account),
        _ => Err(not_mapped()),
    }
}

/// Unescapes a single-component principal name. Returns `None` if the name has several components.
fn unescape(name: &str) -> Option<String> {
    let mut out = String::with_capacity(name.len());
    let mut chars = name.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => match chars.next()? {
                c @ ('@' | '/' | '\\') => out.push(c),
                _ => return None,
            },
            '/' | '@' => return None,
            c => out.push(c),
        }
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{AccountKind, DomainId, SourceId, SourceSpec, new_id};

    use super::*;
    use crate::{
        Service,
        fake::{MemoryDirectory, mapped, sid, user},
    };

    #[test]
    fn only_tickets_for_this_service_and_host_are_accepted() {
        let entry = |name: &[&str]| KeytabEntry {
            name: name.iter().map(|part| part.to_string()).collect(),
            realm: "R".to_owned(),
            kvno: 1,
            etype: 18,
        };
        let keytab =
            [entry(&["imap", "mail.example.test"]), entry(&["imap", "alias"]), entry(&["bare"])];
        for (ticket, service, expected) in [
            (&["imap", "mail.example.test"][..], Service::Imap, true),
            (&["IMAP", "MAIL.example.test"], Service::Imap, true),
            (&["imap", "mail"], Service::Imap, true),
            (&["imap", "alias"], Service::Imap, true),
            (&["smtp", "alias"], Service::Submission, false),
            (&["HTTP", "mail.example.test"], Service::Imap, false),
            (&["imap", "mail.example.test"], Service::Http, false),
            (&["imap", "other.example.test"], Service::Imap, false),
            (&["imap", "mail.other.test"], Service::Imap, false),
            (&["SMTPSVC", "mail.example.test"], Service::Submission, true),
            (&["ldap", "mail.example.test", "example.test"], Service::Ldap, true),
            (&["bare"], Service::Imap, false),
            (&["imap"], Service::Imap, false),
            (&[], Service::Imap, false),
        ] {
            let head = TicketHeader {
                realm: "R".to_owned(),
                service: ticket.iter().map(|part| part.to_string()).collect(),
                etype: 18,
                kvno: None,
                user_to_user: false,
            };
            assert_eq!(
                is_local_service(&head, service.accepted_names(), "mail.example.test", &keytab),
                expected,
                "{ticket:?}"
            );
        }
    }

    #[test]
    fn principals_and_enterprise_names_map_within_their_realm() {
        let fake = MemoryDirectory::new();
        let mut heidi = mapped("heidi", SourceId(new_id()), "heidi@AD.EXAMPLE.TEST");
        if let AccountKind::User(user) = &mut heidi.kind {
            user.login_names.push("heidi@corp.example.test".to_owned());
        }
        fake.put(heidi);
        // This login name is a mail address, not a UPN.
        let mut chief = mapped("chief@example.test", SourceId(new_id()), "boss@AD.EXAMPLE.TEST");
        chief.addresses.push("chief@example.test".to_owned());
        fake.put(chief);
        for (principal, found) in [
            ("heidi@AD.EXAMPLE.TEST", true),
            ("heidi@OD.EXAMPLE.TEST", false),
            ("heidi", false),
            ("heidi\\@corp.example.test@AD.EXAMPLE.TEST", true),
            ("Heidi\\@CORP.example.test@AD.EXAMPLE.TEST", true),
            ("boss@AD.EXAMPLE.TEST", true),
            ("chief\\@example.test@AD.EXAMPLE.TEST", false),
            ("heidi\\@corp.example.test@OD.EXAMPLE.TEST", false),
            ("heidi@corp.example.test@AD.EXAMPLE.TEST", false),
            ("heidi\\@corp.example.test/admin@AD.EXAMPLE.TEST", false),
            ("heidi\\", false),
            ("", false),
        ] {
            let client =
                KerberosClient { principal: principal.to_owned(), sid: None, password_set: None };
            assert_eq!(account(&*fake, &client).is_ok(), found, "{principal}");
        }
    }

    #[test]
    fn the_sid_decides_for_accounts_that_have_one() {
        let fake = MemoryDirectory::new();
        let source = SourceId(new_id());
        fake.sources.lock().push(Arc::new(SourceSpec {
            directory_domain: "ad.test".to_owned(),
            ..SourceSpec::new(source, DomainId::default(), "office", SourceKind::ActiveDirectory)
        }));
        for (name, principal, rid) in [
            ("wanda", "wanda@AD.TEST", Some(1)),
            ("wolf", "wolf@AD.TEST", Some(2)),
            ("unsynced", "unsynced@AD.TEST", None),
            // The source of this account is configured with the realm of a separate MIT KDC.
            ("mit", "mit@MIT.TEST", Some(3)),
        ] {
            let account = mapped(name, source, principal);
            fake.sids.lock().extend(rid.map(|rid| (account.id, sid(rid))));
            fake.put(account);
        }
        let mut local = user("local", None);
        if let AccountKind::User(user) = &mut local.kind {
            user.principals = vec!["assigned@AD.TEST".to_owned()];
        }
        fake.put(local);
        for (principal, rid, expected) in [
            ("wolf@AD.TEST", Some(2), Ok("wolf")),
            ("wolf@AD.TEST", Some(1), Ok("wanda")),
            ("former-name@AD.TEST", Some(1), Ok("wanda")),
            ("wolf@AD.TEST", Some(9), Err("sid_mismatch")),
            ("wolf@AD.TEST", None, Err("no_pac")),
            ("nobody@AD.TEST", Some(9), Err("not_mapped")),
            ("wolf@TRUSTED.TEST", Some(2), Err("not_mapped")),
            ("unsynced@AD.TEST", Some(9), Ok("unsynced")),
            ("unsynced@AD.TEST", None, Ok("unsynced")),
            ("unsynced@AD.TEST", Some(1), Ok("wanda")),
            ("mit@MIT.TEST", None, Ok("mit")),
            ("assigned@AD.TEST", Some(1), Ok("local")),
        ] {
            let client = KerberosClient {
                principal: principal.to_owned(),
                sid: rid.map(sid),
                password_set: None,
            };
            let found = account(&*fake, &client);
            let found = found.as_ref().map(|account| account.name.as_str());
            assert_eq!(found.map_err(AuthError::label), expected, "{principal} {rid:?}");
        }
    }
}
