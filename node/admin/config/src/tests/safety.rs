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
    let news = |anonymous| json!({ "items": [{ "name": "b.news", "anonymous": anonymous }] });
    let settings =
        json!({ "issuer": "https://id.b.test", "client_id": "mail", "scopes": "openid" });
    let floating = json!([{ "site": "main", "addresses": ["192.0.2.10"], "holder": 1 }]);
    let effects = vec![
        ("PUT /oidc", "/oidc", json!({ "configured": true, "settings": settings })),
        ("PUT /newsgroups/b.news", "/newsgroups", news(true)),
        ("PUT /floating-addresses?site=main", "/floating-addresses", floating),
    ];
    let reads = Vec::from_iter(effects.iter().map(|(_, path, view)| (*path, view.clone())));
    let exported = run(MODEL.export(&Server::new(&reads))).unwrap();

    let server = Server { effects, ..Server::new(&[("/newsgroups", news(false))]) };
    let outcome = run(MODEL.apply(&server, &input(&exported, true))).unwrap();
    assert_eq!((outcome.errors, outcome.applied.len()), (Vec::new(), 3), "{exported}");
    let writes = server.writes.lock().unwrap().clone();
    for (name, value) in settings.as_object().unwrap() {
        assert_eq!(&writes[0].1["settings"][name], value);
    }
    assert_eq!(writes[1].1, json!({ "anonymous": true }));
    assert_eq!(writes[2].1, json!({ "addresses": ["192.0.2.10"] }));
    assert_eq!(run(MODEL.export(&server)).unwrap(), exported);

    run(MODEL.apply(&server, &input("", true))).unwrap();
    let removals =
        ["DELETE /floating-addresses?site=main", "PUT /newsgroups/b.news", "DELETE /oidc"];
    assert_eq!(server.written()[3..], removals);
}
