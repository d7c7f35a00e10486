//! The sections for external directories.

use serde_json::{Value, json};

use crate::{
    kind::{Context, Kind, Naming, Origin, Removal, Target},
    values::text,
};

const HAS_ACCOUNTS: Removal = Removal::Never("removing it would disable its accounts");

const fn mapping(section: &'static str) -> Kind {
    Kind {
        brings_accounts: true,
        adapt: |view| *view = view["mapping"].take(),
        ..Kind::single(section, "/sources/{id}/mapping")
    }
}

const fn account_rules(section: &'static str) -> Kind {
    Kind {
        brings_accounts: true,
        ignored: &["rules.domain_name", "rules.group_name", "rules.template_name"],
        references: &[
            ("rules.domain", Target::Domain),
            ("rules.template", Target::Template),
            ("rules.value", Target::GroupOfRule),
        ],
        ..Kind::single(section, "/sources/{id}/rules")
    }
}

const SOURCES: Kind = Kind {
    select: |view| view["kind"] != "scim",
    except: Some("directories"),
    removal: HAS_ACCOUNTS,
    brings_accounts: true,
    // It belongs to the account rules.
    ignored: &["default_site"],
    references: &[("domain", Target::Domain)],
    secrets: &["bind_password"],
    fixed: &["kind"],
    kept: &["domain"],
    caseless: &["directory_domain"],
    defaults: r#"{"enabled": true, "removal_threshold_percent": 10}"#,
    adapt: source,
    ..Kind::posted("sources", "/sources", "/sources/{id}")
};

pub(super) const KINDS: &[Kind] = &[
    // A joined Active Directory domain, together with the source that the join adds.
    Kind {
        details: &["/sources/{id}"],
        naming: Naming::Address("domain"),
        origin: Origin::Created(("POST", "/directories")),
        update: Some(("PUT", "/sources/{id}")),
        removal: Removal::Never("a domain is left only by hand"),
        brings_accounts: true,
        ignored: &[
            "name",
            "kind",
            "directory_domain",
            "bind_name",
            "bind_password",
            "default_site",
        ],
        references: &[("mail_domain", Target::Domain)],
        credentials: &["user", "password"],
        parameters: &["ou", "replace"],
        fixed: &["computer", "names", "controllers", "tls", "ca"],
        kept: &["mail_domain"],
        sets: &["names"],
        caseless: &["names"],
        defaults: r#"{"computer": "POSTHOUSE", "base": "", "user_filter": "",
            "enabled": true, "removal_threshold_percent": 10}"#,
        adapt: membership,
        normalise: spell_membership,
        finish: |body, wanted, _| body["domain"] = wanted["mail_domain"].clone(),
        ..Kind::single("directories", "/directories")
    },
    mapping("directories.mapping"),
    account_rules("directories.account_rules"),
    SOURCES,
    mapping("sources.mapping"),
    account_rules("sources.account_rules"),
    // The token is shown once, so an administrator regenerates it for the identity provider.
    Kind {
        select: |view| view["kind"] == "scim",
        origin: Origin::Created(("POST", "/sources/scim")),
        removal: HAS_ACCOUNTS,
        only: &["domain", "enabled"],
        references: &[("domain", Target::Domain)],
        fixed: &["domain"],
        defaults: r#"{"enabled": true}"#,
        ..Kind::posted("scim_sources", "/sources", "/sources/{id}")
    },
    Kind { brings_accounts: false, ..account_rules("scim_sources.account_rules") },
];

fn source(view: &mut Value) {
    // Setup stores the final line break of a certificate, and the API does not.
    view["ca"] = text(&view["ca"]).trim().into();
    view["notes"] = json!({ "is_enabled": view["enabled"], "is_read": view["read"] });
}

/// The response is that of the source, on top of that of the membership if it has been read.
fn membership(view: &mut Value) {
    source(view);
    view["mail_domain"] = view["domain"].take();
    view["domain"] = view["directory_domain"].clone();
    if let Some(account) = view["account"].as_str() {
        view["computer"] = account.trim_end_matches('$').into();
    }
    if let Some((_, container)) = view["dn"].as_str().and_then(|dn| dn.split_once(',')) {
        let is_default = container.to_ascii_lowercase().starts_with("cn=computers,dc=");
        view["ou"] = if is_default { "" } else { container }.into();
    }
}

/// A join accepts a base that is relative to the domain, but its source has the whole name.
fn spell_membership(fields: &mut Value, context: &Context<'_>) {
    fields["computer"] = text(&fields["computer"]).to_uppercase().into();
    let root = format!("DC={}", context.name.replace('.', ",DC="));
    let base = match text(&fields["base"]).trim() {
        base if base.is_empty() || base.eq_ignore_ascii_case(&root) => String::new(),
        base if base.to_ascii_lowercase().contains("dc=") => base.to_owned(),
        base => format!("{base},{root}"),
    };
    let present = text(&context.before["base"]);
    fields["base"] = if base.eq_ignore_ascii_case(present) { present } else { &base }.into();
}
