//! Which fields of documents the audit log shows, and under which names.
//!
//! These tables determine replicated text, so a change to a released row needs a cluster level.

use crate::DocumentSpace;

/// The fields that hold milliseconds since the Unix epoch, if they are numbers.
pub(super) const TIMES: &[&str] = &[
    "accepted",
    "at",
    "before",
    "created",
    "ends",
    "expires",
    "modified",
    "placed",
    "released",
    "removed",
    "reported",
    "requested",
    "since",
    "trace_stopped",
    "trace_until",
];

/// The stored names that differ from the terms of the admin console.
const LABELS: &[(&str, &str)] = &[
    ("allow", "allowed"),
    ("bcc", "Bcc"),
    ("bin", "recoverable items"),
    ("block", "blocked"),
    ("ca", "CA certificates"),
    ("every", "interval"),
    ("external", "external senders"),
    ("forwardOutside", "forwarding to external addresses"),
    ("inside", "authenticated senders only"),
    ("is_undone", "undone"),
    ("must_change", "must change the password"),
    ("never", "blocked senders"),
    ("only", "allowed senders"),
    ("outside", "external addresses allowed"),
    ("rehearsal_days", "restore test days"),
    ("remotePictures", "remote images"),
    ("replyTo", "Reply-To"),
    ("sealed_password", "password"),
    ("sealed_secret", "secret"),
    ("sealed_signing_secret", "signing secret"),
    ("sealed_url", "URL"),
    ("timetable", "schedule"),
    ("writers", "sender restriction"),
];

/// Returns the fields whose text is shown, at any depth and with everything below them. Never list
/// a field that contains a secret. `value` stands for a document that is a single value.
#[rustfmt::skip]
pub(super) fn public(space: DocumentSpace) -> &'static [&'static str] {
    use DocumentSpace as Space;
    match space {
        Space::AccessRule => &["name", "services", "networks"],
        Space::AccountSite | Space::StoreSite => &["site"],
        Space::AlertChannel => &["events", "name", "kind", "min_severity", "addresses"],
        Space::AlertSilence => &["kind", "subject", "comment"],
        Space::ApiToken => &["name", "role", "networks"],
        Space::Appearance => &["name", "colour", "label", "notice", "hosts", "language", "signature"],
        Space::Archive => &["scopes", "retention", "problem"],
        Space::BackupPlan => &["name", "kind", "host", "path", "bucket", "share", "user", "timetable"],
        Space::Booking => &["unavailable_reason"],
        Space::CollectionAccount => &[
            "host", "user", "protocol", "security", "folders", "deliver_to", "at", "during",
            "description",
        ],
        Space::Credential => &["name", "services", "label", "subject"],
        Space::DeviceAccess | Space::Share => &["value"],
        Space::DeviceWipe => &["kind", "state"],
        Space::DisabledServices => &["disabled_protocols"],
        Space::Disclaimer => &["text"],
        Space::DkimPublication => &["selector"],
        Space::DynamicGroup => &["site", "department", "company", "office", "title"],
        Space::EtrnServer => &["host", "tls", "user", "domains", "at", "during", "description"],
        Space::FloatingAddress | Space::ServiceOverride => &["addresses"],
        Space::ForwardingPolicy | Space::OutboundPolicy => &["mode", "schedule"],
        Space::FormerEntry => &["dn"],
        Space::Forwarding => &["to"],
        Space::Hold => &["address", "reason", "by"],
        Space::HttpProxy => &["host", "user", "bypass_networks"],
        Space::Identity => &["name", "email", "replyTo", "bcc"],
        Space::Inheritance => &["access"],
        Space::Journaling => &["address", "scopes"],
        Space::LeaverPolicy => &["mail", "to"],
        Space::LeaverSteps => &["reply_text"],
        Space::MachineAccount => &["account", "dn", "domain", "names", "hosts", "services"],
        Space::MailboxTransfer => &["folder", "problem"],
        Space::MailingList => &[
            "moderators", "subscription", "member_posts", "non_member_posts", "moderator_posts",
            "reply_to", "reply_address", "subject_prefix", "footer", "welcome_text", "language",
        ],
        Space::MailRules => &["rule", "order"],
        Space::MessageRemoval => &["log_id", "sender", "blocked", "by"],
        Space::Migration => &["name", "state", "login", "stage"],
        Space::Networks => &["networks", "description"],
        Space::Newsgroup | Space::Passkey => &["name", "host"],
        Space::OidcLink => &["issuer", "claim", "subject"],
        Space::OidcProvider => &[
            "name", "issuer", "client_id", "scopes", "subject_claim", "login_claim",
            "mail_audience", "mail_scope",
        ],
        Space::Proxy => &["networks", "services"],
        Space::Relay | Space::SplitDomain => &["host", "tls", "user", "dkim", "spf_include"],
        Space::RetainedMailbox => &["name", "addresses", "rights"],
        Space::SenderList => &["allow", "block"],
        Space::SenderRestrictions => &["external"],
        Space::SieveScript => &["name", "redirects"],
        Space::SiteRules => &["default_site", "rules"],
        Space::RuleExceptions => &["exempt", "protocols"],
        Space::SourceAttributes => &["nickname", "forward", "site_attribute"],
        Space::SourceOptions => &["attributes", "filters", "bases", "realm", "mode", "password_change"],
        Space::Template => &["name", "description", "rights", "addresses", "site"],
        Space::Times => &["times", "description"],
        Space::TwoFactorPolicy => &["scope"],
        Space::UpdateConfig => &["window"],
        _ => &[],
    }
}

/// Returns whether the keys of a space are names.
pub(super) fn is_keyed_by_name(space: DocumentSpace) -> bool {
    use DocumentSpace as Space;
    matches!(space, Space::Networks | Space::Times | Space::FloatingAddress | Space::Branch)
        || matches!(space, Space::NoticeTranslation | Space::TlsPolicy | Space::FormerDomainName)
        || space == Space::ServiceOverride
}

/// Returns the words for the path of a field.
pub(super) fn label(path: &[&str]) -> String {
    Vec::from_iter(path.iter().map(|name| words(name))).join(" ")
}

fn words(name: &str) -> String {
    if let Some((_, label)) = LABELS.iter().find(|(stored, _)| *stored == name) {
        return (*label).to_owned();
    }
    // The keys of maps, such as the names of folders and rules, stay as they are.
    let is_identifier = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if !is_identifier {
        return name.to_owned();
    }
    let mut words = String::new();
    for c in name.chars() {
        if c == '_' || c.is_ascii_uppercase() {
            words.push(' ');
        }
        words.extend((c != '_').then(|| c.to_ascii_lowercase()));
    }
    words
}
