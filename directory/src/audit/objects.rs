//! Describes the changes of accounts, domains, sources and settings.

use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    AuditDetails, AuditObject, NameOf, describe_state,
    values::{Comparison, time},
};
use crate::{
    Account, AccountKind, AccountOrigin, Domain, Person, ResourceKind, Rights, SettingChange,
    SettingSpec, SourceSpec, SourceTls, User, settings::key,
};

/// An object whose fields the audit log compares.
pub(crate) trait Audited {
    /// The fields whose values are secret or private.
    const HIDDEN: &'static [&'static str];

    fn id(&self) -> Uuid;

    /// Returns the fields, most significant first, because the last ones may exceed the size limit.
    fn fields(&self) -> Fields;
}

type Fields = Vec<(&'static str, Value)>;

/// Compares two versions of the object that is now called `name`.
pub(crate) fn compare<T: Audited>(
    name: &str,
    [old, new]: [Option<&T>; 2],
    name_of: NameOf<'_>,
) -> AuditDetails {
    let mut comparison = Comparison::new(name_of, &[]);
    let id = new.or(old).map(T::id);
    comparison.details.objects.push(AuditObject { name: name.to_owned(), id });
    let [old, new] = [old, new].map(|object| object.map(T::fields).unwrap_or_default());
    for (position, (field, _)) in if new.is_empty() { &old } else { &new }.iter().enumerate() {
        let [before, after] =
            [&old, &new].map(|all| all.get(position).map_or(&Value::Null, |(_, value)| value));
        // The text of a creation or removal names the object already.
        let is_in_text = matches!(*field, "name" | "domain") && (old.is_empty() || new.is_empty());
        if !is_in_text {
            comparison.field(field, before, after, !T::HIDDEN.contains(field));
        }
    }
    comparison.details
}

/// Returns whether a value of a setting may contain a secret: the name of a DNS block list can
/// include an access key, and a URL a password or a token.
pub(crate) fn may_be_secret(spec: &SettingSpec, json: &str) -> bool {
    let is_list = [key::FILTER_DNSBLS, key::FILTER_URIBLS].contains(&spec.name);
    (is_list && json != spec.default) || (json.contains("://") && json.contains(['@', '?']))
}

/// Compares two stored values of a setting, where `None` selects the default.
pub(crate) fn compare_setting(spec: &SettingSpec, [old, new]: [Option<&str>; 2]) -> AuditDetails {
    let is_public = ![old, new].into_iter().flatten().any(|json| may_be_secret(spec, json));
    let [before, after] = [old, new].map(|json| {
        serde_json::from_str::<Value>(json.unwrap_or(spec.default)).unwrap_or_default()
    });
    let mut comparison = Comparison::new(&|_| None, &[]);
    comparison.field("value", &before, &after, is_public);
    let names = [Some(spec.stored_key), (spec.name != spec.stored_key).then_some(spec.name)]
        .into_iter()
        .flatten();
    AuditDetails {
        objects: names.map(|name| AuditObject { name: name.to_owned(), id: None }).collect(),
        revert: (is_public && before != after)
            .then(|| SettingChange { name: spec.name.to_owned(), value: old.map(str::to_owned) }),
        ..comparison.details
    }
}

impl Audited for Account {
    const HIDDEN: &'static [&'static str] =
        &["password", "home telephone", "postal address", "further details"];

    fn id(&self) -> Uuid {
        self.id.0
    }

    fn fields(&self) -> Fields {
        let source = match &self.origin {
            AccountOrigin::Local => [Value::Null, Value::Null],
            AccountOrigin::Mapped { source, dn, .. } => [json!(source), json!(dn)],
        };
        let [source, dn] = source;
        let mut fields = vec![
            ("name", json!(self.name)),
            ("domain", json!(self.domain)),
            ("state", json!(describe_state(&self.state))),
            ("role", role(crate::account::own_rights(self))),
            ("primary address", json!(self.addresses.first())),
            ("other addresses", json!(self.addresses.get(1..))),
        ];
        match &self.kind {
            AccountKind::User(user) => fields.extend(user_fields(user)),
            AccountKind::Contact(person) => fields.extend(person_fields(person)),
            AccountKind::Group(group) => fields.push(("members", json!(group.members))),
            AccountKind::Alias(alias) => fields.push(("targets", json!(alias.targets))),
            AccountKind::Resource(resource) => fields.extend([
                ("managers", json!(resource.managers)),
                ("type", json!(resource_kind(resource.kind))),
                ("capacity", json!(resource.capacity)),
                ("location", json!(resource.place)),
            ]),
        }
        fields.extend([
            ("address book", json!(if self.published { "listed" } else { "hidden" })),
            ("display name", json!(self.display_name)),
            ("description", json!(self.description)),
            ("directory connection", source),
            ("distinguished name", dn),
        ]);
        fields
    }
}

fn role(rights: Rights) -> Value {
    json!((rights != Rights::None).then(|| rights.label()))
}

fn resource_kind(kind: ResourceKind) -> &'static str {
    match kind {
        ResourceKind::Room => "room",
        ResourceKind::Equipment => "equipment",
    }
}

fn user_fields(user: &User) -> Fields {
    let quota = |limit: Option<u64>, unit: &str| match limit {
        None => Value::Null,
        Some(0 | User::UNLIMITED) => json!("unlimited"),
        Some(limit) => json!(format!("{limit} {unit}")),
    };
    let mut fields = vec![
        ("password", json!(user.password.as_ref().map(|verifier| &verifier.0))),
        ("quota", quota(user.quota_bytes, "bytes")),
        ("item quota", quota(user.quota_items, "items")),
        ("expiry", time(&json!(user.expires.map(|at| at.0)))),
        ("login names", json!(user.login_names)),
        ("principals", json!(user.principals)),
        ("store", json!(user.store)),
    ];
    fields.extend(person_fields(&user.person));
    fields
}

fn person_fields(person: &Person) -> Fields {
    vec![
        ("given name", json!(person.given_name)),
        ("surname", json!(person.surname)),
        ("job title", json!(person.title)),
        ("department", json!(person.department)),
        ("company", json!(person.company)),
        ("office", json!(person.office)),
        ("telephone", json!(person.phone)),
        ("mobile", json!(person.mobile)),
        ("fax", json!(person.fax)),
        ("home telephone", json!(person.home_phone)),
        ("postal address", json!(person.postal_address)),
        ("further details", json!(Some(&person.details).filter(|details| !details.is_empty()))),
    ]
}

impl Audited for Domain {
    const HIDDEN: &'static [&'static str] = &[];

    fn id(&self) -> Uuid {
        self.id.0
    }

    fn fields(&self) -> Fields {
        vec![
            ("name", json!(self.name)),
            ("primary", json!(self.primary)),
            ("domain aliases", json!(self.aliases)),
            ("description", json!(self.description)),
        ]
    }
}

impl Audited for SourceSpec {
    const HIDDEN: &'static [&'static str] = &["bind password", "CA certificates"];

    fn id(&self) -> Uuid {
        self.id.0
    }

    fn fields(&self) -> Fields {
        let tls = match self.tls {
            SourceTls::Ldaps => "LDAPS",
            SourceTls::StartTls => "StartTLS",
            SourceTls::Kerberos => "Kerberos sealing",
        };
        vec![
            ("name", json!(self.name)),
            ("enabled", json!(self.enabled)),
            ("mail domain", json!(self.domain)),
            ("directory domain", json!(self.directory_domain)),
            ("domain controllers", json!(self.controllers)),
            ("TLS", json!(tls)),
            ("CA certificates", json!(self.ca)),
            ("bind account", json!(self.bind_name)),
            ("bind password", json!(self.bind_secret)),
            ("search base", json!(self.base)),
            ("user filter", json!(self.user_filter)),
            ("removal threshold", json!(self.removal_threshold_percent)),
        ]
    }
}
