//! What a run must not disclose, reset or begin, and the sections that need other servers.

use serde_json::{Value, json};

use super::{
    MODEL,
    runs::{Server, input, run},
};
use crate::api::{ConfigInput, ConfigPlan};

pub(super) fn plan(server: &Server, text: &str, prune: bool) -> ConfigPlan {
    run(MODEL.plan(server, &input(text, prune))).unwrap()
}

#[test]
fn contradictions_are_found_before_the_first_write() {
    let cases = [
        ("[users.'a@b.test']\n[groups.'g@b.test']\naddresses = ['A']", 3, "users.\"a@b.test\""),
        ("[users.'a@b.test']\naddresses = ['c@B.test']\n[users.'c@b.test']", 3, "also belongs"),
        ("[users.'a@b.test']\n[mailing_lists.'a@b.test']", 2, "also belongs"),
        ("[alert_channels.a]\nkind = 'json'\nevents = ['backup.failed']", 3, "signing_secret"),
    ];
    for (text, line, part) in cases {
        let server = Server::new(&[]);
        let errors = run(MODEL.apply(&server, &input(text, false))).unwrap().errors;
        let [error] = errors.as_slice() else { panic!("{text}: {errors:?}") };
        assert!(error.line == Some(line) && error.message.contains(part), "{error:?}");
        assert!(server.written().is_empty());
    }
    let without_address = "[users.'a@b.test']\n[groups.'a@b.test']";
    assert_eq!(plan(&Server::new(&[]), without_address, false).errors, []);
}

#[test]
fn token_in_a_text_is_a_secret() {
    let token = "0ca9a121-1111-4111-8111-111111111111";
    let url = format!("https://a.test/index.json?key={token}");
    let cases = [
        ("/relay", json!({ "host": "a.test", "user": token }), "user", "RELAY_USER"),
        ("/updates/settings", json!({ "index_url": url }), "index_url", "UPDATES_INDEX_URL"),
    ];
    for (path, view, field, variable) in cases {
        let server = Server::new(&[(path, view.clone())]);
        let exported = run(MODEL.export(&server)).unwrap();
        let shown = format!("{exported} {:?}", plan(&server, "", true));
        assert!(!shown.contains(token), "{shown}");
        let again = plan(&server, &exported, true);
        assert_eq!((again.errors, again.steps), (Vec::new(), Vec::new()));

        let (blank, reference) = (Server::new(&[]), format!("env:POSTHOUSE_{variable}"));
        assert_eq!(plan(&blank, &exported, false).missing_secrets, [reference.as_str()]);
        let secrets = [(reference, view[field].as_str().unwrap().to_owned())].into();
        let input = ConfigInput { secrets, ..input(&exported, false) };
        assert!(!format!("{:?}", run(MODEL.plan(&blank, &input)).unwrap()).contains(token));
        assert_eq!(run(MODEL.apply(&blank, &input)).unwrap().errors, []);
        assert_eq!(blank.writes.lock().unwrap()[0].1[field], view[field]);
    }
}

#[test]
fn protocol_that_a_rule_turns_off_is_neither_exported_nor_pruned() {
    let user = json!({
        "id": "7", "name": "a", "domain_name": "b.test", "mapped": true, "purpose": "person",
        "enabled_locally": true, "protocols": { "pop3": false, "imap": false, "ews": true },
        "protocols_off_by_rule": ["pop3"],
    });
    let list = json!({ "items": [user], "total": 1 });
    let header = "[directory_users.'a@b.test']\n";
    let cases = [
        ("protocols.pop3 = false", false, Value::Null),
        ("", true, json!({ "imap": true })),
        ("protocols.pop3 = true", false, json!({ "imap": false, "pop3": true })),
    ];
    for (fields, prune, sent) in cases {
        let server = Server::new(&[("/users", list.clone()), ("/users/7", user.clone())]);
        let exported = run(MODEL.export(&server)).unwrap();
        assert!(exported.contains("imap = false") && !exported.contains("pop3"), "{exported}");
        let outcome = run(MODEL.apply(&server, &input(&format!("{header}{fields}"), prune)));
        assert_eq!(outcome.unwrap().errors, []);
        let writes = server.writes.lock().unwrap();
        assert_eq!(writes.first().map_or(&Value::Null, |(_, body)| &body["protocols"]), &sent);
    }
}

#[test]
fn sections_that_need_other_servers_survive_a_round_trip() {
    let settings =
        json!({ "issuer": "https://id.b.test", "client_id": "mail", "scopes": "openid" });
    let floating = json!([{ "site": "main", "addresses": ["192.0.2.10"], "holder": 1 }]);
    let effects = vec![
        ("PUT /oidc", "/oidc", json!({ "configured": true, "settings": settings })),
        ("PUT /floating-addresses?site=main", "/floating-addresses", floating),
    ];
    let reads = Vec::from_iter(effects.iter().map(|(_, path, view)| (*path, view.clone())));
    let exported = run(MODEL.export(&Server::new(&reads))).unwrap();

    let server = Server { effects, ..Server::new(&[]) };
    let outcome = run(MODEL.apply(&server, &input(&exported, true))).unwrap();
    assert_eq!((outcome.errors, outcome.applied.len()), (Vec::new(), 2), "{exported}");
    let writes = server.writes.lock().unwrap().clone();
    for (name, value) in settings.as_object().unwrap() {
        assert_eq!(&writes[0].1["settings"][name], value);
    }
    assert_eq!(writes[1].1, json!({ "addresses": ["192.0.2.10"] }));
    assert_eq!(run(MODEL.export(&server)).unwrap(), exported);

    run(MODEL.apply(&server, &input("", true))).unwrap();
    let removals = ["DELETE /floating-addresses?site=main", "DELETE /oidc"];
    assert_eq!(server.written()[2..], removals);
}

#[test]
fn overrides_of_a_user_are_exported_and_applied_and_survive_pruning() {
    let reads = |mapped: bool, overrides: Value| {
        let user = json!({ "id": "7", "name": "a", "domain_name": "b.test", "purpose": "person",
            "mapped": mapped, "enabled_locally": true });
        let mut listed = user.clone();
        listed["overrides"] = overrides;
        Server::new(&[("/users", json!({ "items": [listed], "total": 1 })), ("/users/7", user)])
    };
    let periods = json!({ "all": null, "junk": null, "sent": null, "trash": 0, "folders": {} });
    let keep = json!({ "mail": "keep", "to": "", "copy": false });
    let cases = [
        ("retention", periods.clone(), "retention", periods),
        ("leaver_mail", keep.clone(), "leaver-mail", keep),
        ("leaver_exempt", json!(true), "leaver-exemption", json!({ "exempt": true })),
        ("activesync", json!(false), "activesync", json!({ "enabled": false })),
        ("rule_exemptions", json!(["retention"]), "exceptions", json!({ "exempt": ["retention"] })),
    ];
    for (field, value, path, body) in cases {
        for (section, mapped) in [("directory_users", true), ("users", false)] {
            if field == "rule_exemptions" && !mapped {
                continue;
            }
            let original = reads(mapped, json!({ field: value }));
            let exported = run(MODEL.export(&original)).unwrap();
            let rebuilt = reads(mapped, json!({}));
            assert_eq!(run(MODEL.apply(&rebuilt, &input(&exported, false))).unwrap().errors, []);
            let expected = [(format!("PUT /users/7/{path}"), body.clone())];
            assert_eq!(*rebuilt.writes.lock().unwrap(), expected, "{exported}");
            for text in [exported, format!("[{section}.'a@b.test']"), String::new()] {
                let found = plan(&original, &text, true);
                assert_eq!((found.errors.len(), found.steps.len()), (0, 0), "{found:?}");
            }
        }
    }
    let server = reads(false, json!({ "retention": { "trash": 90 } }));
    for (days, warnings) in [("7", 1), ("false", 1), ("0", 0), ("100", 0)] {
        let found = plan(&server, &format!("[users.'a@b.test']\nretention.trash = {days}"), false);
        assert_eq!((found.steps.len(), found.warnings.len()), (1, warnings), "{found:?}");
    }
}

#[test]
fn visibility_is_exported_only_if_it_differs_from_that_of_the_directory() {
    for (section, list) in [("directory_users", "/users"), ("directory_contacts", "/contacts")] {
        for (is_hidden, published) in [(true, false), (true, true), (false, false), (false, true)] {
            let view = json!({ "id": "7", "name": "a", "domain_name": "b.test", "mapped": true,
                "purpose": "person", "published": published, "hidden_by_directory": is_hidden });
            let page = json!({ "items": [view], "total": 1 });
            let server = Server::new(&[(list, page), (&format!("{list}/7"), view)]);
            let (exported, line) =
                (run(MODEL.export(&server)).unwrap(), format!("published = {published}"));
            assert_eq!(exported.contains(&line), is_hidden == published, "{exported}");
            let header = format!("[{section}.'a@b.test']\n");
            assert_eq!(plan(&server, &format!("{header}{line}"), true).steps, []);
            run(MODEL.apply(&server, &input(&format!("{header}description = 'x'"), true))).unwrap();
            assert_eq!(server.writes.lock().unwrap()[0].1["published"], published);
        }
    }
}

#[test]
fn mailing_list_keeps_what_it_has_as_a_group() {
    let server = |set: &Value, subscribers: Value| {
        let list = json!({ "id": "7", "name": "news", "domain": "1", "domain_name": "b.test",
            "display_name": "", "description": "", "addresses": ["news"], "published": true });
        let mut group = list.clone();
        group["members"] = json!([{ "id": "8", "mail": "a@b.test" }]);
        group.as_object_mut().unwrap().extend(set.as_object().unwrap().clone());
        let user = json!({ "id": "8", "name": "a", "domain_name": "b.test", "purpose": "person" });
        Server::new(&[
            ("/users", json!({ "items": [user], "total": 1 })),
            ("/mailing-lists", json!({ "items": [list], "total": 1 })),
            ("/mailing-lists/7", list),
            ("/mailing-lists/7/members", json!({ "items": subscribers })),
            ("/groups/7", group),
        ])
    };
    let named = json!({ "accounts": ["8"], "external": ["c.test"] });
    let cases = [
        json!({ "senders": "inside" }),
        json!({ "senders": "members" }),
        json!({ "senders": "some", "named_senders": named }),
        json!({ "rights": "read_only" }),
        json!({ "own_domain_only": true }),
        json!({ "members_may_send_as": true }),
    ];
    for set in cases {
        let original = server(&set, json!([{ "address": "x@c.test", "status": "subscribed" }]));
        let exported = run(MODEL.export(&original)).unwrap();
        let again = plan(&original, &exported, true);
        assert_eq!((again.errors, again.steps), (Vec::new(), Vec::new()));

        let rebuilt = server(&json!({}), json!([]));
        assert_eq!(run(MODEL.apply(&rebuilt, &input(&exported, false))).unwrap().errors, []);
        assert_eq!(rebuilt.written(), ["PUT /groups/7", "POST /mailing-lists/7/members"]);
        let body = rebuilt.writes.lock().unwrap()[0].1.clone();
        assert_eq!((&body["members"], &body["addresses"]), (&json!(["8"]), &json!(["news"])));
        for (name, value) in set.as_object().unwrap() {
            assert_eq!(&body[name], value, "{exported}");
        }
    }
}
