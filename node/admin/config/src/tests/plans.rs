//! What a plan shows, warns about and refuses.

use serde_json::{Value, json};

use super::{
    MODEL,
    runs::{Server, input, run},
    safety::plan,
};
use crate::{Response, compare::Run, state::State};

fn accounts(name: &str, mut fields: Value) -> Value {
    (fields["id"], fields["name"]) = ("7".into(), name.into());
    (fields["domain_name"], fields["purpose"]) = ("b.test".into(), "person".into());
    json!({ "items": [fields], "total": 1 })
}

fn setting(name: &str, value: Value, default: Value) -> Value {
    let kind = if default.is_number() { "integer" } else { "text" };
    json!([{ "name": name, "value": value, "default": default, "kind": kind }])
}

#[test]
fn shorter_period_has_a_warning_and_never_comes_from_pruning() {
    let periods = json!({ "set": { "bin": 200, "trash": 90, "folders": { "A": 0 } }, "inherited": { "bin": 30 } });
    let job = json!({ "items": [{ "id": "2", "name": "n", "retention": { "days": 90 },
        "location": { "kind": "folder", "path": "/b" } }] });
    let log = setting("log.retention_days", json!(400), json!(90));
    let archive = json!({ "retention": [{ "days": 3650 }] });
    let (domain, rules) = ("[domains.'b.test'.retention]\n", "[archive_rules]\n");
    let cases = [
        ("/retention", &periods, "[retention]\n", "bin = false", "bin = 300"),
        ("/retention", &periods, "[retention]\n", "all = 30", "trash = 0"),
        ("/domains/1/retention", &periods, domain, "folders.B = 7", "folders.B = 0"),
        ("/archive/rules", &archive, rules, "retention = [{ days = 9 }]", "retention = []"),
        ("/backup-plans", &job, "[backup_jobs.n]\n", "retention.days = 7", "retention.days = 99"),
        ("/settings", &log, "[settings]\n", "log.retention_days = 7", "log.retention_days = 0"),
    ];
    for (path, view, table, shorter, longer) in cases {
        let server = Server::new(&[
            (path, view.clone()),
            ("/backup-plans/2", job["items"][0].clone()),
            ("/settings/log.retention_days", log[0].clone()),
        ]);
        for (fields, steps, warnings) in [("", 0, 0), (shorter, 1, 1), (longer, 1, 0)] {
            let found = plan(&server, &format!("{table}{fields}"), true);
            assert_eq!((found.steps.len(), found.warnings.len()), (steps, warnings), "{found:?}");
            assert!(found.steps.iter().all(|step| step.fields.len() == 1), "{found:?}");
        }
        let spared = plan(&server, table, true).unmanaged;
        assert!(spared.iter().any(|one| !one.fields.is_empty()), "{path}: {spared:?}");
    }
}

#[test]
fn pruning_enables_no_account_but_a_restore_does() {
    for (section, mapped) in [("users", false), ("directory_users", true)] {
        let list = accounts("a", json!({ "enabled_locally": false, "mapped": mapped }));
        let (server, object) = (
            Server::new(&[("/users", list.clone()), ("/users/7", list["items"][0].clone())]),
            format!("{section}.\"a@b.test\""),
        );
        for (text, steps) in [
            (String::new(), 0),
            (format!("[{object}]"), 0),
            (format!("[{object}]\nenabled = true"), 1),
        ] {
            let found = plan(&server, &text, true);
            assert_eq!((found.errors.len(), found.steps.len()), (0, steps), "{found:?}");
        }
        let restored =
            run(MODEL.plan_object(&server, &object, &input(&format!("[{object}]"), true)));
        assert_eq!(restored.unwrap().steps[0].fields[0].after.as_deref(), Some("true"));
    }
}

#[test]
fn steps_show_defaults_and_sizes_as_numbers() {
    let settings = setting("log.max_bytes", json!(5), json!(5));
    let periods = json!({ "set": { "bin": 200 }, "inherited": { "bin": 30 } });
    let server = Server::new(&[
        ("/settings/log.max_bytes", settings[0].clone()),
        ("/settings", settings),
        ("/retention", periods),
        ("/domains/1", json!({ "id": "1", "name": "b.test", "primary": true })),
    ]);
    for (text, before, after) in [
        ("[retention]\nbin = false", "200", "30"),
        ("[settings]\nlog.max_bytes = '1KB'", "5", "1024"),
        ("[domains.'b.test']\nmax_message_bytes = '5GB'", "0", "5368709120"),
    ] {
        let change = plan(&server, text, false).steps.remove(0).fields.remove(0);
        assert_eq!(
            (change.before.as_deref(), change.after.as_deref()),
            (Some(before), Some(after))
        );
    }
    assert_eq!(plan(&server, "[resources.'hall@b.test']", false).errors, []);
}

#[test]
fn clashes_with_the_server_are_errors_of_the_plan() {
    let admin = accounts("boss", json!({ "rights": "full", "enabled_locally": true }));
    let alias = accounts("orders", json!({ "targets": ["boss"] }));
    let server = Server::new(&[
        ("/users", admin.clone()),
        ("/users/7", admin["items"][0].clone()),
        ("/aliases", alias),
    ]);
    for (text, part) in [
        ("[users.'orders@b.test']", "belongs to aliases."),
        ("[aliases.'boss@b.test']\ntargets = ['x@c.test']", "belongs to users."),
        ("[groups.'g@b.test']\naddresses = ['boss']", "belongs to users."),
        ("[users.'boss@b.test']", "no full administrator"),
        ("[users.'boss@b.test']\nrights = 'full'\nenabled = false", "no full administrator"),
    ] {
        let errors = plan(&server, text, true).errors;
        assert!(errors.len() == 1 && errors[0].message.contains(part), "{text}: {errors:?}");
    }
    let handover = "[users.'boss@b.test']\n[users.'next@b.test']\nrights = 'full'";
    assert_eq!(plan(&server, handover, false).errors, []);
    let handover = handover.replace("'boss@b.test']", "'boss@b.test']\nrights = 'none'");
    assert_eq!(plan(&server, &handover, false).errors, []);
}

#[test]
fn warnings_name_dead_targets_missing_passwords_and_retained_mailboxes() {
    let server = Server::new(&[("/resolve", json!({ "local_domain": true, "accepted": false }))]);
    let anna = "[users.'anna@b.test']\npassword.env = 'JOIN'\n[aliases.'o@b.test']\ntargets = ";
    for (text, part) in [
        (format!("{anna}['ana']"), Some("Did you mean \\\"anna@b.test")),
        (format!("{anna}['Anna', 'anna+x@b.test', 'abuse', 'ana@c.test']"), None),
        (format!("{anna}['ana']\n[aliases.'*@b.test']\ntargets = ['anna']"), None),
        ("[users.'a@b.test']\n[users.'c@b.test']".to_owned(), Some("1 more have no password")),
        (
            "[domains.'b.test'.leaver_policy]\nsteps = [{ step = 'remove', after_days = 9 }]"
                .to_owned(),
            Some("leavers"),
        ),
    ] {
        let found = plan(&server, &text, false);
        assert_eq!((found.errors.len(), found.warnings.len()), (0, part.iter().len()), "{found:?}");
        assert!(format!("{:?}", found.warnings).contains(part.unwrap_or("[]")), "{found:?}");
    }
    let restore = input("[users.'a@b.test']", true);
    let found = run(MODEL.plan_object(&server, "users.\"a@b.test\"", &restore)).unwrap();
    assert!(format!("{:?}", found.warnings).contains("retained-mailbox restore"), "{found:?}");

    let list = accounts("news", json!({}));
    let members = json!({ "items": [{ "address": "x@c.test", "status": "subscribed" }] });
    let reads =
        [("/mailing-lists", list), ("/groups/7", json!({})), ("/mailing-lists/7/members", members)];
    let found = plan(&Server::new(&reads), "", true);
    assert!(found.warnings[0].message.contains("subscriptions (1)"), "{found:?}");
}

#[test]
fn setting_that_has_lost_its_secret_differs() {
    for (value, steps) in [("key.a.b.example", 0), ("a.example", 1)] {
        let server =
            Server::new(&[("/settings", setting("filter.dnsbl", json!(value), json!("")))]);
        let found = plan(&server, "[settings]\n'filter.dnsbl' = { env = 'LISTS' }", false);
        assert_eq!((found.errors.len(), found.steps.len()), (0, steps), "{value}");
    }
}

#[test]
fn remedy_names_no_option_of_another_command() {
    let (server, input) = (Server::new(&[]), input("[relay]", false));
    let (state, file) = (State::empty(&MODEL, &server), MODEL.read(&input.text));
    let run = Run {
        state,
        input: &input,
        file,
        scope: None,
        awaits_accounts: false,
        awaits_objects: false,
    };
    let body =
        json!({ "remedy": "Choose another address, or take it over (--take-over). Or not." });
    let key = run.file.entries.keys().next().unwrap();
    let error = run.refusal(key, &Response { status: 409, body, version: None });
    assert_eq!(error.remedy.as_deref(), Some("Choose another address. Or not."));
}
