//! The sections of the file.

mod accounts;
pub(crate) mod adapters;
mod directories;

use std::sync::LazyLock;

use crate::kind::{Kind, Naming, Origin, Removal, Target};

pub(crate) const SETTINGS: &str = "settings";
pub(crate) const DOMAINS: &str = "domains";

/// All sections, in the order in which they are exported and applied. Removals go backwards.
pub(crate) static KINDS: LazyLock<Vec<Kind>> = LazyLock::new(|| {
    [FOUNDATIONS, directories::KINDS, accounts::KINDS, OF_DOMAINS, ACCESS, MAIL, OPERATION].concat()
});

const fn relay(section: &'static str, path: &'static str) -> Kind {
    Kind {
        secrets: &["password"],
        // Some providers take their token as both the user and the password.
        sensitive: &["user"],
        caseless: &["host", "spf_include"],
        defaults: r#"{"port": 0, "dkim": "rsa", "spf_include": "",
            "oauth.scope": "https://outlook.office365.com/.default"}"#,
        normalise: |fields, _| adapters::omit_usual_port(fields),
        ..Kind::single(section, path)
    }
}

const fn appearance(section: &'static str, path: &'static str) -> Kind {
    Kind { ignored: &["logo"], caseless: &["colour", "hosts"], ..Kind::single(section, path) }
}

const fn retention(section: &'static str, path: &'static str) -> Kind {
    Kind {
        keeps_mail: true,
        adapt: |view| {
            let inherited = view["inherited"].take();
            *view = view["set"].take();
            view["notes"] = inherited;
        },
        ..Kind::single(section, path)
    }
}

const fn senders(section: &'static str, path: &'static str) -> Kind {
    Kind { normalise: adapters::spell_senders, ..Kind::single(section, path) }
}

const FOUNDATIONS: &[Kind] = &[
    Kind { items: "/items", ..Kind::put("networks", "/networks", "/networks/{name}") },
    Kind { items: "/items", ..Kind::put("schedules", "/schedules", "/schedules/{name}") },
    Kind {
        adapt: adapters::setting,
        normalise: adapters::omit_default_setting,
        ..Kind::present(SETTINGS, "/settings", "/settings/{name}")
    },
    Kind {
        items: "/settings",
        sets: &["addresses"],
        caseless: &["addresses"],
        defaults: r#"{"enabled": true}"#,
        ..Kind::present("services", "/services", "/services/{name}")
    },
    Kind {
        secrets: &["password"],
        caseless: &["host"],
        defaults: r#"{"port": 3128, "bypass_networks":
            "127.0.0.0/8, ::1, 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, fc00::/7"}"#,
        ..Kind::single("http_proxy", "/http-proxy")
    },
    Kind {
        naming: Naming::Address("name"),
        targets: &[Target::Domain],
        ignored: &["force"],
        // A domain stops being the primary one when another becomes it.
        kept: &["primary"],
        sets: &["aliases"],
        defaults: r#"{"max_users": 0, "max_message_bytes": 0}"#,
        adapt: |view| view["notes"] = view["accounts"].clone(),
        normalise: adapters::spell_domain_aliases,
        ..Kind::posted(DOMAINS, "/domains", "/domains/{id}")
    },
    Kind {
        targets: &[Target::Template],
        references: &[("domain", Target::Domain), ("groups", Target::Group)],
        adapt: adapters::template,
        ..Kind::posted("templates", "/templates", "/templates/{id}")
    },
];

const OF_DOMAINS: &[Kind] = &[
    relay("domains.relay", "/domains/{id}/relay"),
    relay("domains.split_domain", "/domains/{id}/split-domain"),
    Kind::single("domains.split_domain_forwarding", "/domains/{id}/split-domain/forwarding"),
    Kind {
        ignored: &["exempt_sender_names"],
        references: &[("exempt_senders", Target::Account)],
        defaults: r#"{"exempt_senders": []}"#,
        adapt: adapters::disclaimer,
        ..Kind::single("domains.disclaimer", "/domains/{id}/disclaimer")
    },
    appearance("domains.appearance", "/domains/{id}/appearance"),
    retention("domains.retention", "/domains/{id}/retention"),
    Kind::single("domains.script", "/domains/{id}/script"),
    senders("domains.senders", "/domains/{id}/senders"),
    Kind {
        defaults: r#"{"mail": "keep", "outside": false}"#,
        ..Kind::single("domains.leaver_mail", "/domains/{id}/leaver-mail")
    },
    Kind::single("domains.leaver_policy", "/domains/{id}/leaver-policy"),
];

const ACCESS: &[Kind] = &[
    Kind {
        references: &[("group", Target::Group)],
        sets: &["services"],
        ..Kind::posted("access_rules", "/access-rules", "/access-rules/{id}")
    },
    Kind {
        references: &[("groups", Target::Group)],
        parameters: &["grace_days"],
        defaults: r#"{"grace_days": 14}"#,
        adapt: adapters::two_factor_policy,
        ..Kind::single("two_factor_policy", "/two-factor-policy")
    },
    Kind {
        inline: Some("settings"),
        removal: Removal::Delete(("DELETE", "/oidc")),
        secrets: &["client_secret"],
        ..Kind::single("oidc", "/oidc")
    },
    Kind {
        naming: Naming::Holder,
        references: &[("accounts", Target::Account), ("domains", Target::Domain)],
        sets: &["services"],
        ..Kind::put("proxies", "/proxies", "/proxies/{id}")
    },
    appearance("appearance", "/appearance"),
];

const MAIL: &[Kind] = &[
    relay("relay", "/relay"),
    Kind {
        read: "/deliverability/providers",
        details: &["/deliverability/routes/{provider}"],
        naming: Naming::Label("id"),
        removal: Removal::Delete(("DELETE", "/deliverability/routes/{provider}")),
        ..relay("provider_routes", "/deliverability/routes/{provider}")
    },
    Kind {
        naming: Naming::Address("domain"),
        adapt: |view| adapters::hoist(view, "policy"),
        ..Kind::put("tls_policies", "/tls-policies", "/tls-policies/{domain}")
    },
    Kind {
        update: Some(("PATCH", "/queue/sending")),
        // Holding the queue is an emergency measure, which a nightly run must not end.
        ignored: &["held"],
        defaults: r#"{"schedule": ""}"#,
        ..Kind::single("sending", "/queue/sending")
    },
    Kind {
        naming: Naming::Address("server.host"),
        ignored: &["server.dkim", "server.spf_include"],
        secrets: &["server.password"],
        sets: &["domains"],
        caseless: &["domains"],
        defaults: r#"{"every": 15, "server": {}, "server.port": 0,
            "server.oauth.scope": "https://outlook.office365.com/.default"}"#,
        normalise: |fields, _| adapters::omit_usual_port(&mut fields["server"]),
        ..Kind::posted("etrn", "/etrn", "/etrn/{id}")
    },
    Kind {
        naming: Naming::Login,
        inline: Some("settings"),
        secrets: &["password"],
        normalise: adapters::omit_usual_collection_port,
        ..Kind::posted("collection", "/collection", "/collection/{id}")
    },
    Kind::single("mail_rules", "/mail-rules"),
    Kind::single("script", "/script"),
    senders("senders", "/senders"),
    Kind {
        update: Some(("PATCH", "/spam-filter")),
        // The zones are settings, and their options have the next section.
        ignored: &["lists"],
        secrets: &["spamhaus_key"],
        defaults: r#"{"lists_declined": false, "rules.*": null}"#,
        adapt: adapters::spam_filter,
        ..Kind::single("spam_filter", "/spam-filter")
    },
    Kind {
        items: "/lists",
        origin: Origin::ListedIn(&adapters::BLOCK_LIST_SETTINGS),
        update: Some(("PATCH", "/spam-filter")),
        inline: Some("lists"),
        only: &["enabled", "score", "description"],
        defaults: r#"{"enabled": true, "description": ""}"#,
        adapt: adapters::block_list,
        finish: |body, _, _| body["lists"] = vec![body["lists"].take()].into(),
        ..Kind::present("block_lists", "/spam-filter", "/spam-filter")
    },
    Kind { sets: &["scopes"], ..Kind::single("journaling", "/journaling") },
    retention("retention", "/retention"),
    Kind {
        naming: Naming::Address("address"),
        origin: Origin::Created(("POST", "/archive/holds")),
        update: None,
        removal: Removal::Never("a legal hold is released only by hand"),
        fixed: &["reason", "since", "before"],
        adapt: adapters::hold,
        ..Kind::single("archive_holds", "/archive/holds")
    },
    Kind {
        keeps_mail: true,
        sets: &["scopes.directions"],
        ..Kind::single("archive_rules", "/archive/rules")
    },
    Kind {
        naming: Naming::Holder,
        update: Some(("POST", "/archive/searchers")),
        ignored: &["user"],
        sets: &["domains"],
        caseless: &["domains"],
        ..Kind::posted("archive_searchers", "/archive/searchers", "/archive/searchers/{id}")
    },
];

const OPERATION: &[Kind] = &[
    Kind {
        items: "/items",
        secrets: &["secret", "passphrase"],
        sets: &["timetable.weekdays"],
        defaults: r#"{"rehearsal_days": 30,
            "retention.days": 14, "retention.weeks": 8, "retention.months": 12,
            "timetable.time": "01:00", "timetable.weekdays": [1, 2, 3, 4, 5, 6, 7]}"#,
        ..Kind::posted("backup_jobs", "/backup-plans", "/backup-plans/{id}")
    },
    Kind {
        secrets: &["url", "signing_secret"],
        fixed: &["kind"],
        sets: &["addresses", "events"],
        defaults: r#"{"kind": "mail"}"#,
        ..Kind::posted("alert_channels", "/alerts/channels", "/alerts/channels/{id}")
    },
    Kind {
        sensitive: &["index_url"],
        defaults: r#"{"window": ""}"#,
        ..Kind::single("updates", "/updates/settings")
    },
    Kind {
        naming: Naming::Label("site"),
        // It is the setting `clients.host_name`.
        ignored: &["host_name"],
        sets: &["addresses"],
        caseless: &["addresses"],
        ..Kind::put("floating_addresses", "/floating-addresses", "/floating-addresses?site={site}")
    },
];
