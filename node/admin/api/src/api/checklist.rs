//! The go-live checklist: the tasks that remain between setup and production use.

use posthouse_api_types::{ChecklistItem, ChecklistState};
use posthouse_auth::CertificateInfo;
use posthouse_certificates::{INTERNAL_CA_SECRET, KeyPair};
use posthouse_directory::{AccountFilter, AccountState, key, parse_hosts};

use crate::HttpContext;

/// The number of user accounts that are examined to find two that can sign in.
const USER_SAMPLE: usize = 50;

/// Evaluates the checklist. It uses only local state, because the dashboard polls it.
pub(super) fn items(context: &HttpContext) -> Vec<ChecklistItem> {
    let item = |name: &str, page: &str, state: ChecklistState, task: &str| ChecklistItem {
        name: name.to_owned(),
        task: task.to_owned(),
        state,
        page: page.to_owned(),
    };
    vec![
        item("users", "/users", done_if(has_users(context)), "Add or import users"),
        item(
            "dns",
            "/records",
            dns_state(context),
            "Publish SPF, DKIM and DMARC; change MX after all other tasks",
        ),
        item(
            "certificate",
            "/certificate",
            done_if(has_own_certificate(context)),
            "Install a TLS certificate for the server name",
        ),
        item(
            "dnsbl",
            "/spam-filter",
            done_if(super::spam_filter::has_decided_on_lists(&context.directory)),
            "Choose DNS block lists and review their terms of use",
        ),
        item("backup", "/backup", done_if(has_backup(context)), "Create and run a backup job"),
    ]
}

fn done_if(is_done: bool) -> ChecklistState {
    if is_done { ChecklistState::Done } else { ChecklistState::Open }
}

/// Returns whether there is a user besides the first administrator. Shared mailboxes and public
/// folders are disabled user accounts, and do not count.
fn has_users(context: &HttpContext) -> bool {
    let filter = AccountFilter { kind: Some("user"), limit: USER_SAMPLE, ..Default::default() };
    let (sample, total) = context.directory.list(&filter);
    let enabled = sample.iter().filter(|account| account.state == AccountState::Enabled).count();
    enabled > 1 || total > USER_SAMPLE
}

fn dns_state(context: &HttpContext) -> ChecklistState {
    let domains = context.directory.domains();
    if domains.iter().all(|domain| context.dns.has_verified_records(domain.id)) {
        ChecklistState::Done
    } else if context.dns.missing_records().is_empty() {
        ChecklistState::Unchecked
    } else {
        ChecklistState::Open
    }
}

/// Returns whether this node presents a certificate that is valid now, covers a name of the
/// server, and does not come from the internal CA. The node cannot know which CAs clients trust.
fn has_own_certificate(context: &HttpContext) -> bool {
    let Some(presented) = context.tls.certificate_info() else { return false };
    let now = (context.env.clock.now().0 / 1000) as i64;
    let ordered = parse_hosts(&context.directory.text(key::ACME_NAMES)).unwrap_or_default();
    let names = [vec![context.host.clone()], context.directory.shared_certificate_names(), ordered];
    (presented.validity.0..presented.validity.1).contains(&now)
        && names.iter().flatten().any(|name| presented.matches_host(name))
        && internal_ca_name(context).is_none_or(|name| name != presented.issuer)
}

pub(super) fn internal_ca_name(context: &HttpContext) -> Option<String> {
    let stored = context.auth.secret(INTERNAL_CA_SECRET)?;
    let pair = KeyPair::from_bytes(&stored).ok()?;
    let info = CertificateInfo::from_pem(pair.certificate.as_bytes()).ok()?;
    Some(info.issuer)
}

/// Returns whether a scheduled job has completed a backup. A download protects only the past.
fn has_backup(context: &HttpContext) -> bool {
    let plans = context.plans().list();
    plans.iter().any(|plan| !plan.paused && !plan.foreign && plan.last_good.is_some())
}
