//! Fails when the API gains configuration that the file does not have.

use std::collections::BTreeSet;

use super::{EVERY_KIND, MODEL, OPENAPI};
use crate::shape::{Form, Shape};

/// The write operations that no section uses, by reason. An entry is a path, with a method if it has
/// others. A final `*` stands for any rest.
const EXCLUSIONS: &[(&str, &str)] = &[
    ("the configuration file itself", "/config/*"),
    ("a user acts for themselves", "/session, /session/*, /list-link/*, /quarantine-link/*"),
    (
        "a test or a preview",
        "/alerts/channels/{id}/test, /alerts/channels/{id}/test-event,
        /archive/holds/{id}/release/preview, /archive/rules/preview,
        /backup-destinations/test, /backup-plans/{id}/retention/preview, /collection/test,
        /directories/discover, /directories/preview, /domains/{id}/disclaimer/preview,
        /domains/{id}/leaver-policy/preview, /domains/{id}/spam-evaluation,
        /floating-addresses/test, /mailing-lists/{id}/members/preview, /oidc/trial, /relay/test,
        /sources/preview, /sources/{id}/entry, /sources/{id}/sites/preview",
    ),
    (
        "an action, which leaves nothing to describe",
        "/antivirus/update, /backup-plans/{id}/points/*, /backup-plans/{id}/restore-tests,
        /backup-plans/{id}/runs, /backup-plans/{id}/take-over, /backups, /clock/confirm,
        /collection/{id}/run, /connections/{id}, /demo/users, /directories/{id}/rotate,
        /domains/{id}/spam-training, /etrn/{id}/poll, /leavers/confirm, /restores, /restores/*,
        /retention/runs, /sites/moves, /sources/{id}/confirm, /sources/{id}/sync, /takeover,
        /unlock, /updates/check, /updates/fetch, /updates/file, /updates/install, /updates/revert,
        /updates/round, /users/import, /users/import/*, /users/{id}/offboard,
        /users/{id}/search-index/rebuild, /users/{id}/secure, /users/{id}/sign-out,
        /users/{id}/unlock",
    ),
    (
        "a decision about accounts that exist",
        "/account-links, /account-links/*, /account-matches/dismiss, /address-conflicts/*,
        /former-entries/link, /shared-mailboxes/{id}/convert",
    ),
    (
        "temporary",
        "/alerts/silences, /alerts/silences/{id}, /logs/debug, /migrations, /migrations/*",
    ),
    (
        "mail, or another content of a mailbox",
        "/domains/{id}/public-folders, /groups/{id}/public-folder, /newsgroups/{name},
        /mailing-lists/{id}/posts/{post}, /message-removals, /message-removals/*, /messages/*,
        /quarantine/*, /queue/batch, /queue/flush, /queue/retry, /queue/scheduled/cancel,
        /queue/{id}, /queue/{id}/retry, /retained-mailboxes/*, /users/{id}/calendars,
        /users/{id}/calendars/*, /users/{id}/folders, /users/{id}/folders/*,
        /users/{id}/internet-calendars, /users/{id}/internet-calendars/*, /users/{id}/photo,
        /users/{id}/recoverable-items/*, /users/{id}/rules, /users/{id}/rules/*",
    ),
    (
        "a credential or a device",
        "/alerts/channels/{id}/signing-secret,
        /api-tokens, /api-tokens/{id}, /keytab, /outlook/free-busy/secret, /sources/{id}/keys,
        /sources/{id}/token, /tls, /tls/*, /users/{id}/activesync/*, /users/{id}/app-passwords,
        /users/{id}/app-passwords/*, /users/{id}/certificates, /users/{id}/devices/*,
        /users/{id}/must-change-password, /users/{id}/oidc-link, /users/{id}/passkeys/*,
        /users/{id}/password, /users/{id}/totp",
    ),
    ("it needs an administrator of the Active Directory domain", "/directories/{id}/names"),
    ("the machines of the cluster", "/cluster/*, /disks/move"),
    (
        "an uploaded file",
        "/appearance/logo, /domains/{id}/appearance/logo, /notice-languages/{language}",
    ),
    (
        "it loses mail or accounts, so it is done only by hand",
        "DELETE /archive/holds/{id}, /directories/{id}/leave, DELETE /resources/{id},
        DELETE /sources/{id}, DELETE /users/{id}",
    ),
    (
        "another operation, or a setting, writes the same",
        "/client-certificates/cas, /groups/{id}/members, /resources/{id}/managers,
        /sources/{id}/chosen, /sources/{id}/sites, PATCH /users/{id},
        /users/{id}/exceptions/{value}",
    ),
];

/// The names with a word of [`SECRET_WORDS`] that hold no secret.
const NOT_SECRET: &[&str] = &["access_key", "token_url", "password_change"];
const SECRET_WORDS: &[&str] = &["password", "passphrase", "secret", "token", "key", "credentials"];

fn covers(entry: &str, (method, path): &(String, String)) -> bool {
    let pattern = entry.strip_prefix(method.as_str()).unwrap_or(entry).trim();
    pattern.strip_suffix('*').map_or(pattern == path, |start| path.starts_with(start))
}

#[test]
fn every_write_operation_is_in_a_section_or_excluded() {
    let paths = OPENAPI["paths"].as_object().unwrap().iter();
    let all = paths.flat_map(|(path, methods)| {
        methods.as_object().unwrap().keys().map(|method| (method.to_uppercase(), path.clone()))
    });
    let mut writes: BTreeSet<_> = all.filter(|(method, _)| method != "GET").collect();
    for (method, path) in MODEL.operations() {
        assert!(writes.remove(&(method.into(), path.into())), "the API has no {method} {path}");
    }
    for (reason, entries) in EXCLUSIONS {
        for entry in entries.split(',').map(str::trim) {
            let count = writes.len();
            writes.retain(|operation| !covers(entry, operation));
            assert!(
                writes.len() < count || entry == "/config/*",
                "{entry} ({reason}) is not needed"
            );
        }
    }
    assert!(writes.is_empty(), "add these to kinds.rs, or to EXCLUSIONS: {writes:#?}");
}

fn collect_undeclared(shape: &Shape, path: &str, found: &mut Vec<String>) {
    let name = path.rsplit('.').next().unwrap();
    let looks_secret = name.split('_').any(|word| SECRET_WORDS.contains(&word));
    match &shape.form {
        Form::Id => found.push(format!("{path} is an id: declare its reference")),
        Form::Text { .. } if looks_secret && !NOT_SECRET.contains(&name) => {
            found.push(format!("{path} looks like a secret: declare it"));
        }
        Form::Setting if path != "settings.value" => found.push(format!("{path} has no type")),
        Form::List { item: inner, .. } | Form::Map(inner) => collect_undeclared(inner, path, found),
        Form::Table(all) | Form::Variants(all) => {
            all.iter()
                .for_each(|(name, one)| collect_undeclared(one, &format!("{path}.{name}"), found));
        }
        _ => {}
    }
}

#[test]
fn ids_and_secrets_are_declared_and_declared_fields_exist() {
    let mut found = Vec::new();
    for section in &MODEL.sections {
        let name = section.kind.section;
        collect_undeclared(&section.shape, name, &mut found);
        found.extend(section.unknown_fields.iter().map(|field| format!("{name} has no {field}")));
        let reads = section.kind.details.iter().chain([&section.kind.read]);
        let unknown = reads
            .filter(|path| OPENAPI["paths"][crate::kind::without_query(path)]["get"].is_null());
        found.extend(unknown.map(|path| format!("the API has no GET {path}")));
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn example_has_every_section_and_schema_has_the_same() {
    let file = MODEL.read(EVERY_KIND);
    assert_eq!(file.errors.into_list(), []);
    let used: BTreeSet<_> = file.entries.keys().map(|key| MODEL.of(key).kind.section).collect();
    let schema = MODEL.json_schema();
    for section in &MODEL.sections {
        let name = section.kind.section;
        assert!(used.contains(name), "every-kind.toml lacks {name}");
        let pointer = name.replace('.', "/additionalProperties/properties/");
        assert_eq!(schema.pointer(&format!("/properties/{pointer}/type")), Some(&"object".into()));
    }
    let user = &schema["properties"]["users"]["additionalProperties"]["properties"];
    assert_eq!(user["published"]["default"], true);
    assert_eq!(user["password"]["allOf"][0]["$ref"], "#/definitions/secret");
    assert!(user["domain"].is_null() && !schema.to_string().contains("uuid"));
}
