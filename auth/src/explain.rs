//! Explains failed logins to administrators. This module never affects whether a login succeeds.
//!
//! Tickets are parsed with `kerberos_asn1`, which is used nowhere else (decision 0006).

mod cause;
mod ticket;

use cause::FailureCause;
use posthouse_directory::SyncConflict;

use crate::{
    AuthError, DirectoryAuthError,
    error::escaped,
    verify::keytab::{KeytabEntry, parse::etype_name},
};

/// The diagnosis of a failed login, with suggested remedies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Explanation {
    /// The [`FailureCause::code`] of each cause.
    pub(crate) codes: Vec<String>,
    pub(crate) findings: Vec<String>,
    pub(crate) remedies: Vec<String>,
}

impl Explanation {
    fn add(&mut self, cause: FailureCause) {
        let (sentence, remedy) = cause.description_and_remedy();
        self.codes.push(cause.code());
        self.findings.push(sentence.to_owned());
        self.remedies.push(remedy.to_owned());
    }

    /// Adds the sync conflict behind a disabled account. Its remedy replaces the general one,
    /// because enabling the account would not help.
    pub(crate) fn add_conflict(&mut self, conflict: SyncConflict) {
        let message = conflict.message.replace(char::is_control, " ");
        self.findings.push(format!("The directory user {message}."));
        self.remedies = vec![conflict.remedy];
    }
}

/// Returns all causes as a Markdown table for the guide.
#[cfg(test)]
pub(crate) fn causes_markdown() -> String {
    let mut out = String::from("| Code | Meaning | Remedy |\n| --- | --- | --- |\n");
    for cause in FailureCause::ALL {
        let (sentence, remedy) = cause.description_and_remedy();
        out += &format!("| `{}` | {sentence} | {remedy} |\n", cause.code());
    }
    out
}

/// The service, host and keytab against which a ticket is compared.
pub(crate) struct ServiceContext<'a> {
    /// The accepted service names, starting with the standard one.
    pub(crate) service_names: &'a [&'a str],
    pub(crate) host: &'a str,
    pub(crate) keytab: &'a [KeytabEntry],
}

/// Explains a failure from the error alone.
pub(crate) fn reason(reason: &AuthError) -> Explanation {
    let mut explanation = Explanation::default();
    explanation.add(FailureCause::from_error(reason));
    if let AuthError::Directory(DirectoryAuthError::NotLookedAt(text)) = reason {
        explanation.findings.push(format!("Reason: {text}."));
    }
    explanation
}

/// Explains that a domain controller does not know the name in an account's NTLM response.
pub(crate) fn ntlm_name() -> Explanation {
    let mut explanation = Explanation::default();
    explanation.add(FailureCause::NtlmName);
    explanation
}

/// Explains a failure from the error and the ticket's cleartext fields.
pub(crate) fn ticket(
    reason: &AuthError,
    ap_req: Option<&[u8]>,
    service_ctx: &ServiceContext<'_>,
) -> Explanation {
    let mut explanation = Explanation::default();
    let Some(info) = ap_req.and_then(ticket::parse) else {
        explanation.add(FailureCause::from_error(reason));
        return explanation;
    };
    explanation.add(match reason {
        AuthError::WrongService(_) => diagnose_wrong_service(&info, service_ctx),
        AuthError::NoKey(_) | AuthError::Kerberos(_) => {
            diagnose_missing_key(&info, service_ctx, reason)
        }
        _ => FailureCause::from_error(reason),
    });
    explanation.findings.push(info.to_string());
    match reason {
        AuthError::NoKey(text) | AuthError::Kerberos(text) => {
            explanation.findings.push(format!("The Kerberos library reported: {}.", escaped(text)));
            explanation.findings.push(describe_keytab(&info, service_ctx));
        }
        AuthError::WrongService(_) => {
            let service = service_ctx.service_names.first().copied().unwrap_or_default();
            let host = service_ctx.host;
            explanation.findings.push(format!("This service is {service}/{host}."));
        }
        _ => {}
    }
    explanation
}

fn diagnose_wrong_service(
    info: &ticket::TicketInfo,
    service_ctx: &ServiceContext<'_>,
) -> FailureCause {
    let ours = service_ctx.service_names;
    let service = info.service.first().map_or("", String::as_str);
    if ours.iter().any(|name| name.eq_ignore_ascii_case(service)) {
        FailureCause::OtherHost
    } else {
        FailureCause::OtherService
    }
}

/// Finds the mismatch between ticket and keytab by comparing realm, name, key version and
/// encryption type.
fn diagnose_missing_key(
    info: &ticket::TicketInfo,
    service_ctx: &ServiceContext<'_>,
    reason: &AuthError,
) -> FailureCause {
    if info.is_weak() {
        return FailureCause::WeakEncryption;
    }
    let realm: Vec<_> =
        service_ctx.keytab.iter().filter(|entry| entry.realm == info.realm).collect();
    if realm.is_empty() {
        let alike = |entry: &KeytabEntry| entry.realm.eq_ignore_ascii_case(&info.realm);
        return match service_ctx.keytab.iter().any(alike) {
            true => FailureCause::RealmLetters,
            false => FailureCause::OtherRealm,
        };
    }
    let named: Vec<_> = realm.iter().filter(|entry| info.matches_principal(entry)).collect();
    let Some(newest) = named.iter().map(|entry| entry.kvno).max() else {
        return FailureCause::NameNotInKeytab;
    };
    let version = |entry: &KeytabEntry| info.kvno.is_none_or(|kvno| kvno == entry.kvno);
    if !named.iter().any(|entry| version(entry)) {
        return if info.kvno < Some(newest) {
            FailureCause::OldTicket
        } else {
            FailureCause::OldKeytab
        };
    }
    if !named.iter().any(|entry| version(entry) && i64::from(entry.etype) == info.etype) {
        return FailureCause::EncryptionType;
    }
    match reason {
        AuthError::NoKey(_) => FailureCause::KeyDoesNotFit,
        _ => FailureCause::Other,
    }
}

/// The maximum number of keytab entries listed in an explanation.
const MAX_LISTED_ENTRIES: usize = 12;

fn describe_keytab(info: &ticket::TicketInfo, service_ctx: &ServiceContext<'_>) -> String {
    let named: Vec<_> =
        service_ctx.keytab.iter().filter(|entry| info.matches_principal(entry)).collect();
    let shown = if named.is_empty() { service_ctx.keytab.iter().collect() } else { named };
    let words: Vec<_> = shown.iter().take(MAX_LISTED_ENTRIES).map(ToString::to_string).collect();
    format!("The keytab contains: {}.", words.join("; "))
}

impl std::fmt::Display for ticket::TicketInfo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let name = escaped(&format!("{}@{}", self.service.join("/"), self.realm));
        write!(f, "The ticket is for {name}")?;
        if let Some(kvno) = self.kvno {
            write!(f, ", key version {kvno}")?;
        }
        write!(f, ", {}.", etype_name(self.etype))
    }
}

#[cfg(test)]
pub(crate) mod tests;
