//! Runs that need what a single node cannot provide: a domain to join, and reads that fail.

use std::{collections::BTreeMap, sync::Mutex};

use futures_util::{FutureExt, future::BoxFuture};
use serde_json::{Value, json};

use super::MODEL;
use crate::{Api, Error, Request, Response, StoredSecret, api::ConfigInput, kind::Naming};

const STAFF: &str = "00000000-0000-7000-8000-000000000002";
const GONE: &str = "00000000-0000-7000-8000-000000000003";

/// Answers reads from a table. A write replaces the entries that `effects` lists for it.
#[derive(Default)]
pub(super) struct Server {
    pub(super) reads: Mutex<BTreeMap<String, Value>>,
    pub(super) effects: Vec<(&'static str, &'static str, Value)>,
    pub(super) writes: Mutex<Vec<(String, Value)>>,
}

impl Server {
    /// A server with one domain. A number among `reads` is a status, also that of a write.
    pub(super) fn new(reads: &[(&str, Value)]) -> Self {
        let mut all = BTreeMap::new();
        for kind in MODEL.sections.iter().map(|section| &section.kind) {
            let path = crate::kind::without_query(kind.read).replace("{id}", "1");
            let body = all.entry(path).or_insert(json!({}));
            match kind.items.strip_prefix('/') {
                Some(field) => body[field] = json!([]),
                None if kind.naming != Naming::None => *body = json!([]),
                None => {}
            }
        }
        all.insert("/domains".into(), json!([{ "id": "1", "name": "b.test", "primary": true }]));
        all.extend(reads.iter().map(|(path, body)| ((*path).to_owned(), body.clone())));
        Self { reads: Mutex::new(all), ..Self::default() }
    }

    pub(super) fn written(&self) -> Vec<String> {
        self.writes.lock().unwrap().iter().map(|(line, _)| line.clone()).collect()
    }
}

impl Api for Server {
    fn call(&self, request: Request) -> BoxFuture<'_, Response> {
        let (mut reads, line) =
            (self.reads.lock().unwrap(), format!("{} {}", request.method, request.path));
        let mut body = json!({});
        if request.method == "GET" {
            body = reads[crate::kind::without_query(&request.path)].clone();
        } else {
            for (_, path, body) in self.effects.iter().filter(|(write, ..)| *write == line) {
                reads.insert((*path).to_owned(), body.clone());
            }
            body = reads.get(&line).cloned().unwrap_or(body);
            self.writes.lock().unwrap().push((line, request.body.unwrap_or_default()));
        }
        let status = body.as_u64().map_or(200, |status| status.try_into().unwrap());
        std::future::ready(Response { status, body, version: None }).boxed()
    }

    fn rehearse(&self, _: Request) -> BoxFuture<'_, Option<Response>> {
        std::future::ready(None).boxed()
    }

    fn has_secret<'a>(&'a self, _: StoredSecret<'a>) -> BoxFuture<'a, bool> {
        std::future::ready(false).boxed()
    }

    fn holds_secret<'a>(&'a self, _: StoredSecret<'a>, _: &'a str) -> BoxFuture<'a, bool> {
        std::future::ready(false).boxed()
    }

    fn is_out_of_time(&self) -> bool {
        false
    }
}

/// Also shows that the future can move between threads.
pub(super) fn run<T>(future: impl Future<Output = T> + Send) -> T {
    future.now_or_never().unwrap()
}

pub(super) fn input(text: &str, prune: bool) -> ConfigInput {
    let secrets = [("env:JOIN".to_owned(), "canary".to_owned())].into();
    ConfigInput { text: text.to_owned(), prune, secrets, plan: None }
}

fn staff() -> Value {
    let group = json!({ "id": STAFF, "name": "staff", "domain_name": "b.test", "mapped": true });
    json!({ "items": [group], "total": 1 })
}

#[test]
fn join_comes_first_and_is_synchronised_for_the_rules_that_name_its_groups() {
    let source = json!({
        "id": "1", "kind": "active_directory", "directory_domain": "ad.test", "domain": "1",
        "base": "OU=Staff,DC=ad,DC=test", "tls": "kerberos", "enabled": true, "read": true,
    });
    let member =
        json!([{ "id": "1", "account": "MAIL$", "dn": "CN=MAIL,OU=Servers,DC=ad,DC=test" }]);
    let rules = json!({ "rules": [
        { "kind": "group", "value": STAFF, "site": "main" },
        { "kind": "title", "value": "Chief*", "site": "main" },
    ]});
    let effects = vec![
        ("POST /directories", "/directories", member),
        ("POST /directories", "/sources", json!([source])),
        ("POST /directories", "/sources/1", source),
        ("POST /sources/1/sync", "/groups", staff()),
        ("PUT /sources/1/rules", "/sources/1/rules", rules),
    ];
    let server = Server { effects, ..Server::new(&[]) };
    let text = r#"
        [directories."ad.test"]
        user = "Administrator"
        password = { env = "JOIN" }
        computer = "mail"
        ou = "OU=Servers"
        base = "OU=Staff"
        account_rules.rules = [
            { kind = "group", value = "Staff@b.test", site = "main" },
            { kind = "title", value = "Chief*", site = "main" },
        ]
        [domains."b.test"]"#;

    let outcome = run(MODEL.apply(&server, &input(text, true))).unwrap();
    assert_eq!((outcome.errors, outcome.applied.len()), (Vec::new(), 2));
    assert_eq!(
        server.written(),
        ["POST /directories", "POST /sources/1/sync", "PUT /sources/1/rules"]
    );
    let writes = server.writes.lock().unwrap().clone();
    let join = json!({
        "domain": "ad.test", "user": "Administrator", "password": "canary", "computer": "MAIL",
        "ou": "OU=Servers", "base": "OU=Staff,DC=ad,DC=test",
    });
    assert_eq!((&writes[0].1, &writes[2].1["rules"][0]["value"]), (&join, &json!(STAFF)));

    let exported = run(MODEL.export(&server)).unwrap();
    assert!(
        exported.contains("value = \"staff@b.test\"") && !exported.contains("[sources"),
        "{exported}"
    );
    for text in [text, &exported, ""] {
        let plan = run(MODEL.plan(&server, &input(text, true))).unwrap();
        assert_eq!((plan.errors, plan.steps), (Vec::new(), Vec::new()), "{text}");
    }
    let misspelt =
        run(MODEL.plan(&server, &input("[access_rules.a]\ngroup = 'staf@b.test'", false)));
    assert_eq!(
        misspelt.unwrap().errors[0].remedy.as_deref(),
        Some("Did you mean \"staff@b.test\"?")
    );
}

#[test]
fn unavailable_server_interrupts_a_run_and_a_refusal_ends_it() {
    for (status, interrupted) in [(503, true), (422, false)] {
        let server = Server::new(&[("POST /domains", json!(status))]);
        let outcome = run(MODEL.apply(&server, &input("[domains.\"c.test\"]", false))).unwrap();
        assert_eq!((outcome.errors.len(), outcome.interrupted), (1, interrupted), "{status}");
    }
}

#[test]
fn failed_read_is_never_empty_and_refused_one_matters_only_if_needed() {
    let short_list = json!({ "items": [], "total": 5 });
    let cases = [
        ("/relay", json!(403), "[users.\"a@b.test\"]", true),
        ("/relay", json!(403), "[relay]", false),
        ("/groups", json!(403), "[access_rules.a]", false),
        ("/relay", json!(503), "", false),
        ("/aliases", json!({}), "", false),
        ("/users", short_list, "", false),
    ];
    for (path, body, text, is_planned) in cases {
        let server = Server::new(&[(path, body)]);
        assert_eq!(
            run(MODEL.plan(&server, &input(text, true))).is_ok(),
            is_planned,
            "{path} {text}"
        );
        assert!(matches!(run(MODEL.objects(&server)), Err(Error::Refused { .. })), "{path}");
    }
}

#[test]
fn duplicates_and_references_to_removed_accounts_survive_an_export() {
    let rules = json!([
        { "id": "4", "name": "Office", "group": GONE },
        { "id": "5", "name": "office", "group": STAFF },
    ]);
    let templates =
        json!([{ "id": "6", "name": "t", "groups": [GONE, STAFF], "group_names": ["", "staff"] }]);
    let server =
        Server::new(&[("/access-rules", rules), ("/groups", staff()), ("/templates", templates)]);
    let exported = run(MODEL.export(&server)).unwrap();
    assert!(exported.contains("groups = [\"staff@b.test\"]"), "{exported}");
    assert!(
        exported.contains(GONE) && exported.contains("[access_rules.\"office (2)\"]"),
        "{exported}"
    );
    let plan = run(MODEL.plan(&server, &input(&exported, true))).unwrap();
    assert_eq!((plan.errors, plan.steps), (Vec::new(), Vec::new()));

    let elsewhere = Server::new(&[("/groups", staff())]);
    let outcome = run(MODEL.apply(&elsewhere, &input(&exported, false))).unwrap();
    assert!(outcome.errors[0].message.starts_with("this group had been removed"), "{outcome:?}");
    assert!(elsewhere.written().is_empty());
}

#[test]
fn write_that_the_server_spells_as_before_is_no_change() {
    let list = json!({ "items": [{ "name": "day", "times": "Mon 08:00-17:00" }] });
    let server = Server::new(&[("/schedules", list)]);
    let outcome =
        run(MODEL.apply(&server, &input("[schedules.day]\ntimes = 'mon 8:00-17:00'", false)));
    assert_eq!(server.written(), ["PUT /schedules/day"]);
    assert!(!outcome.unwrap().changed);
}
