//! The sections for accounts. Those of a directory have sections of their own, so that a file never
//! creates a local account in the place of one that has not been synchronised yet.

use serde_json::{Value, json};

use super::adapters::{hoist, ids};
use crate::{
    kind::{Context, Fields, Kind, Naming, Origin, Removal, Target},
    names::fold_address,
    parts::{Part, without},
    values::{items, set_at, sort, text},
};

const HAS_MAILBOX: Removal = Removal::Never("it has a mailbox");

const fn local(section: &'static str, list: &'static str, item: &'static str) -> Kind {
    Kind {
        items: "/items",
        select: |view| view["mapped"] != true,
        naming: Naming::Account,
        targets: &[Target::Account],
        ignored: &["changed", "take_over"],
        defaults: r#"{"published": true, "primary_address": ""}"#,
        normalise: put_primary_address_first,
        ..Kind::posted(section, list, item)
    }
}

/// The same accounts from a directory, of which an administrator sets `only` some fields.
const fn synchronised(section: &'static str, only: Fields, local: Kind) -> Kind {
    Kind {
        section,
        only,
        select: |view| view["mapped"] == true,
        origin: Origin::Synchronised,
        removal: Removal::Reset,
        credentials: &[],
        parameters: &[],
        // Pruning reveals no account that was hidden here.
        kept: &["published"],
        adapt: keep_added_addresses,
        normalise: spell_added_addresses,
        finish: restore_directory_addresses,
        ..local
    }
}

const USERS: Kind = Kind {
    read: "/users?configuration=true",
    select: |view| view["mapped"] != true && view["purpose"] == "person",
    removal: HAS_MAILBOX,
    // The overrides that keep mail come first, because disabling starts the leaver policy.
    parts: &[
        Part::RuleExemptions,
        Part::Retention,
        Part::LeaverExemption,
        Part::ActiveSync,
        Part::State,
        Part::Forwarding,
        Part::LeaverMail,
    ],
    // The values of a template would be reset by the next pruning.
    ignored: &["changed", "take_over", "template", "rule_exemptions"],
    credentials: &["password"],
    parameters: &["must_change_password"],
    defaults: r#"{"published": true, "primary_address": "", "enabled": true, "expires": 0,
        "max_message_bytes": 0, "site": "", "protocols.*": true}"#,
    adapt: user,
    normalise: spell_user,
    ..local("users", "/users", "/users/{id}")
};

const SHARED_MAILBOXES: Kind = Kind {
    section: "shared_mailboxes",
    read: "/shared-mailboxes",
    select: |view| view["mapped"] != true,
    details: &["/users/{id}?configuration=true"],
    origin: Origin::Created(("POST", "/shared-mailboxes")),
    parts: &[
        Part::RuleExemptions,
        Part::Retention,
        Part::LeaverExemption,
        Part::ActiveSync,
        Part::Delegates,
        Part::Forwarding,
        Part::LeaverMail,
    ],
    ignored: &[
        "changed",
        "take_over",
        "template",
        "password",
        "must_change_password",
        "enabled",
        "expires",
        "rule_exemptions",
    ],
    references: &[("members", Target::Account)],
    credentials: &[],
    parameters: &[],
    defaults: r#"{"published": true, "primary_address": "", "max_message_bytes": 0, "site": "",
        "protocols.*": true}"#,
    ..USERS
};

const RESOURCES: Kind = Kind {
    removal: HAS_MAILBOX,
    references: &[("managers", Target::Account), ("bookers", Target::Account)],
    defaults: r#"{"published": true, "primary_address": "", "site": "", "managers": [],
        "bookers": [], "open_to_all": true, "ask_managers": false, "window_days": 180,
        "room": true, "max_conflicts": 0, "unavailable": false, "unavailable_reason": ""}"#,
    normalise: |fields, context| {
        put_primary_address_first(fields, context);
        relate_bookers(fields, context);
    },
    ..local("resources", "/resources", "/resources/{id}")
};

const CONTACTS: Kind = local("contacts", "/contacts", "/contacts/{id}");

const GROUPS: Kind = Kind {
    select: |view| view["kind"] == "static" || view["kind"] == "dynamic",
    details: &["/groups/{id}"],
    targets: &[Target::Account, Target::Group, Target::GroupOfRule],
    references: &[
        ("members", Target::Account),
        ("named_senders.accounts", Target::Account),
        ("condition.domain", Target::Domain),
    ],
    sets: &["named_senders.external"],
    caseless: &["named_senders.external"],
    defaults: r#"{"published": true, "primary_address": "", "members_may_send_as": false,
        "senders": "anyone", "named_senders": {}}"#,
    adapt: |view| view["members"] = ids(&view["members"]),
    normalise: |fields, context| {
        put_primary_address_first(fields, context);
        relate_senders(fields, context);
    },
    ..local("groups", "/groups", "/groups/{id}")
};

const SET_ON_USERS: Fields = &[
    "addresses",
    "primary_address",
    "description",
    "published",
    "enabled",
    "rights",
    "quota_bytes",
    "quota_items",
    "max_message_bytes",
    "own_domain_only",
    "protocols",
    "site",
    "forwarding",
    "members",
    "retention",
    "leaver_mail",
    "leaver_exempt",
    "rule_exemptions",
    "activesync",
];

const SET_ON_GROUPS: Fields = &[
    "addresses",
    "primary_address",
    "description",
    "published",
    "rights",
    "own_domain_only",
    "members_may_send_as",
    "senders",
    "named_senders",
];

const SET_ON_RESOURCES: Fields = &[
    "addresses",
    "primary_address",
    "description",
    "published",
    "site",
    "managers",
    "bookers",
    "open_to_all",
    "ask_managers",
    "window_days",
    "max_conflicts",
    "unavailable",
    "unavailable_reason",
];

pub(super) const KINDS: &[Kind] = &[
    USERS,
    Kind {
        select: |view| view["mapped"] == true && view["purpose"] == "person",
        ignored: &[],
        adapt: directory_user,
        ..synchronised("directory_users", SET_ON_USERS, USERS)
    },
    CONTACTS,
    Kind {
        adapt: note_hidden,
        normalise: omit_directory_visibility,
        finish: restore_directory_visibility,
        ..synchronised("directory_contacts", &["description", "published"], CONTACTS)
    },
    GROUPS,
    Kind {
        details: &[],
        defaults: r#"{"published": true, "primary_address": "", "members_may_send_as": false,
            "senders": "directory", "named_senders": {}}"#,
        adapt: directory_group,
        normalise: |fields, context| {
            spell_added_addresses(fields, context);
            relate_senders(fields, context);
        },
        ..synchronised("directory_groups", SET_ON_GROUPS, GROUPS)
    },
    SHARED_MAILBOXES,
    Kind {
        ignored: &["enabled"],
        adapt: directory_user,
        ..synchronised("directory_shared_mailboxes", SET_ON_USERS, SHARED_MAILBOXES)
    },
    RESOURCES,
    Kind {
        // The directory may have named the managers, too.
        kept: &["published", "managers"],
        normalise: |fields, context| {
            spell_added_addresses(fields, context);
            relate_bookers(fields, context);
        },
        ..synchronised("directory_resources", SET_ON_RESOURCES, RESOURCES)
    },
    Kind {
        details: &["/groups/{id}", "/mailing-lists/{id}/members?limit=1000000"],
        removal: Removal::Delete(("DELETE", "/groups/{id}")),
        parts: &[
            Part::OfGroup("senders"),
            Part::OfGroup("named_senders"),
            Part::OfGroup("rights"),
            Part::OfGroup("own_domain_only"),
            Part::OfGroup("members_may_send_as"),
            Part::Subscribers,
        ],
        references: &[("named_senders.accounts", Target::Account)],
        targets: GROUPS.targets,
        ignored: &["changed", "take_over", "primary_address"],
        fixed: &["addresses"],
        // People subscribe by themselves.
        kept: &["members"],
        sets: &["members", "options.moderators", "named_senders.external"],
        caseless: &[
            "members",
            "options.moderators",
            "options.reply_address",
            "named_senders.external",
        ],
        defaults: r#"{"published": true, "members_may_send_as": false, "senders": "anyone",
            "named_senders": {}}"#,
        adapt: mailing_list,
        normalise: |fields, context| {
            spell_addresses(fields, context, &[local_part(context)]);
            relate_senders(fields, context);
        },
        ..local("mailing_lists", "/mailing-lists", "/mailing-lists/{id}")
    },
    Kind { targets: &[], caseless: &["targets"], ..local("aliases", "/aliases", "/aliases/{id}") },
];

fn user(view: &mut Value) {
    hoist(view, "overrides");
    view["enabled"] = view["enabled_locally"].clone();
    view["must_change_password"] = false.into();
    let off_by_rule = view["protocols_off_by_rule"].take();
    omit_protocols(view, &off_by_rule);
    // Most users have no rule, and a flag takes less memory than a table.
    let is_unlimited = view["effective_quota_bytes"].is_null();
    view["notes"] = match items(&off_by_rule) {
        [] => is_unlimited.into(),
        _ => json!({ "is_unlimited": is_unlimited, "off_by_rule": off_by_rule }),
    };
    if view["members"].is_array() {
        view["members"] = ids(&view["members"]);
    }
}

/// What an account rule supplies is no setting of the user.
fn omit_protocols(fields: &mut Value, off_by_rule: &Value) {
    if let Some(Value::Object(protocols)) = fields.get_mut("protocols") {
        protocols.retain(|keyword, _| !items(off_by_rule).iter().any(|one| one == keyword));
    }
}

fn directory_user(view: &mut Value) {
    user(view);
    keep_added_addresses(view);
}

fn directory_group(view: &mut Value) {
    keep_added_addresses(view);
    view["members"] = ids(&view["members"]);
    if view["senders_decided_here"] != true {
        view["senders"] = "directory".into();
        view["named_senders"] = json!({});
    }
}

/// The members are those of the group, and the subscribers who have no account.
fn mailing_list(view: &mut Value) {
    if !view["items"].is_array() {
        return;
    }
    let with_status = |statuses: &[&str]| -> Vec<Value> {
        let all = items(&view["items"]).iter().filter(|one| one["in_nested_group"] != true);
        let selected = all.filter(|one| statuses.contains(&text(&one["status"])));
        selected.map(|one| one["address"].clone()).collect()
    };
    let mut members = with_status(&["subscribed", "suspended"]);
    let unsubscribed = with_status(&["unsubscribed"]);
    let accounts = items(&view["members"]).iter().map(|one| &one["mail"]);
    members.extend(accounts.filter(|mail| *mail != "").cloned());
    view["members"] = members.into();
    view["notes"] = json!({ "unsubscribed": unsubscribed });
}

fn local_part(context: &Context<'_>) -> String {
    context.name.rsplit_once('@').map_or(context.name, |(local, _)| local).to_lowercase()
}

/// Returns an address in lower case, and without the account's own domain.
fn short_address(address: &Value, context: &Context<'_>) -> String {
    let address = fold_address(text(address));
    let domain = context.name.rfind('@').map(|at| fold_address(&context.name[at..]));
    let local = domain.and_then(|domain| address.strip_suffix(&domain));
    local.unwrap_or(&address).to_owned()
}

/// Shortens and sorts the addresses, and removes those that are implied.
fn spell_addresses(fields: &mut Value, context: &Context<'_>, implied: &[String]) {
    let all = items(&fields["addresses"]).iter().map(|one| short_address(one, context));
    let mut all = all.filter(|one| !implied.contains(one)).map(Value::from).collect();
    sort(&mut all);
    fields["addresses"] = all.into();
}

/// Unless the account is a user, its first address is the primary one.
fn put_primary_address_first(fields: &mut Value, context: &Context<'_>) {
    let chosen = Some(&fields["primary_address"]).filter(|one| *one != "");
    let first = chosen.or(items(&fields["addresses"]).first());
    let first = Vec::from_iter(first.map(|one| short_address(one, context)));
    spell_addresses(fields, context, &first);
    let others = items(&fields["addresses"]).iter().cloned();
    fields["addresses"] = first.into_iter().map(Value::from).chain(others).collect();
    fields["primary_address"] = "".into();
}

fn spell_user(fields: &mut Value, context: &Context<'_>) {
    let (name, primary) = (local_part(context), short_address(&fields["primary_address"], context));
    fields["primary_address"] = if primary == name { "" } else { &primary }.into();
    spell_addresses(fields, context, &[name, primary]);
    spell_forwarding(fields, context);
    spell_leaver_mail(fields);
    omit_protocols(fields, &context.notes["off_by_rule"]);
    // The server does not store "unlimited" while nothing else would set a limit.
    let has_no_quota = *context.notes.get("is_unlimited").unwrap_or(context.notes) == true;
    for (field, is_unlimited) in [("quota_bytes", has_no_quota), ("quota_items", true)] {
        let is_present = !context.before.is_null() && context.before[field].is_null();
        if fields[field] == 0 && is_present && is_unlimited {
            fields[field] = Value::Null;
        }
    }
}

/// A recipient without a domain is in the user's own. Forwarding to nobody is none.
fn spell_forwarding(fields: &mut Value, context: &Context<'_>) {
    let Some(forwarding) = fields.get_mut("forwarding").filter(|one| one["to"].is_array()) else {
        return;
    };
    let domain = context.name.rsplit('@').next().unwrap_or_default();
    let qualified = |to: &Value| match text(to) {
        name if !name.contains('@') => fold_address(&format!("{name}@{domain}")).into(),
        _ => to.clone(),
    };
    forwarding["to"] = items(&forwarding["to"]).iter().map(qualified).collect();
    if items(&forwarding["to"]).is_empty() {
        *forwarding = Value::Null;
    }
}

/// The server stores a target only while mail is forwarded.
fn spell_leaver_mail(fields: &mut Value) {
    if let Some(choice) = fields.get_mut("leaver_mail").filter(|one| one["mail"] != "forward") {
        (choice["to"], choice["copy"]) = ("".into(), false.into());
    }
}

fn note_hidden(view: &mut Value) {
    if view["hidden_by_directory"] == true {
        set_at(view, "notes.is_hidden", true.into());
    }
}

fn omit_directory_visibility(fields: &mut Value, context: &Context<'_>) {
    if fields["published"] == (context.notes["is_hidden"] != true) {
        fields["published"] = Value::Null;
    }
}

fn restore_directory_visibility(body: &mut Value, wanted: &Value, view: &Value) {
    let of_directory = view["hidden_by_directory"] != true;
    body["published"] = wanted["published"].as_bool().unwrap_or(of_directory).into();
}

fn keep_added_addresses(view: &mut Value) {
    note_hidden(view);
    view["directory_addresses"] = without(&view["addresses"], &view["added_addresses"]).into();
    view["addresses"] = items(&view["added_addresses"]).into();
}

fn spell_added_addresses(fields: &mut Value, context: &Context<'_>) {
    omit_directory_visibility(fields, context);
    let primary = short_address(&fields["primary_address"], context);
    fields["primary_address"] = primary.as_str().into();
    spell_addresses(fields, context, &[primary]);
    omit_protocols(fields, &context.notes["off_by_rule"]);
    spell_forwarding(fields, context);
    spell_leaver_mail(fields);
}

fn restore_directory_addresses(body: &mut Value, wanted: &Value, view: &Value) {
    restore_directory_visibility(body, wanted, view);
    let added = without(&wanted["addresses"], &view["directory_addresses"]).into_iter();
    let own = items(&view["directory_addresses"]).iter().cloned();
    body["addresses"] = own.chain(added.map(Value::from)).collect();
    // With this field, the server takes an unchanged primary address for an omitted one, and drops
    // it because the addresses lack it. `If-Match` protects the update instead.
    body["changed"] = Value::Null;
}

/// Naming senders selects them, and selecting others forgets the names. The server refuses both.
fn relate_senders(fields: &mut Value, context: &Context<'_>) {
    let named = &context.mentioned["named_senders"];
    let names_some = ["accounts", "external"].iter().any(|list| !items(&named[list]).is_empty());
    if names_some && context.mentioned["senders"].is_null() {
        fields["senders"] = "some".into();
    } else if !names_some && fields["senders"] != "some" {
        fields["named_senders"] = json!({ "accounts": [], "external": [] });
    }
    let only_members = json!({ "accounts": [context.id], "external": [] });
    if fields["senders"] == "some" && fields["named_senders"] == only_members {
        fields["senders"] = "members".into();
        fields["named_senders"]["accounts"] = json!([]);
    }
    if fields["condition"].is_object() {
        fields["members"] = json!([]);
    }
}

/// Naming bookers closes a resource to others, and opening it forgets them.
fn relate_bookers(fields: &mut Value, context: &Context<'_>) {
    let mentioned = context.mentioned;
    if !items(&mentioned["bookers"]).is_empty() && mentioned["open_to_all"].is_null() {
        fields["open_to_all"] = false.into();
    } else if fields["open_to_all"] == true {
        fields["bookers"] = json!([]);
    }
}
