//! Tests the CLI of a running node: user import from CSV, templates, source mappings and other
//! changes to directory objects.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use posthouse_tests::{
    fake_ldap::{FakeEntry, FakeLdap},
    node::TestNode,
    sasl::TestCa,
};
use serde_json::{Value, json};

fn row<'a>(rows: &'a Value, name: &str) -> &'a Value {
    let all = rows.as_array().unwrap().iter();
    all.clone().find(|row| row["name"] == name).unwrap_or(&Value::Null)
}

#[test]
fn csv_import_creates_users_once_and_reports_invalid_rows() -> Result<()> {
    let node = TestNode::start()?;
    let file = |name: &str, bytes: &[u8]| {
        let path = node.scratch().join(name);
        std::fs::write(&path, bytes).unwrap();
        path.to_str().unwrap().to_owned()
    };
    node.json(["group", "add", "sales", "--address", "sales"])?;
    let template = file(
        "template.json",
        br#"{ "name": "sales", "description": "Sales", "quota_bytes": 5000000, "groups": ["sales"],
              "addresses": ["{given}.{surname}"] }"#,
    );
    node.json(["template", "put", &template])?;
    let bad = file("bad.json", br#"{ "name": "x", "addresses": ["{nothing}"] }"#);
    let refused = node.command(["template", "put", &bad])?;
    ensure!(
        String::from_utf8_lossy(&refused.stderr).contains("is not a valid address pattern"),
        "{refused:?}"
    );

    let table = file(
        "staff.csv",
        b"Name;GivenName;Surname;Groups;Password;Shoe\n\
          zoe;Zo\xeb;Berg;sales;a good Passphrase 26;37\n\
          ben;Ben;Clark;;;\n\
          ben;Ben;Again;;;\n\
          carla;Carla;Diaz;nowhere;;\n\
          m\xfcller;M;M;;;\n\
          short;S;S;;abc;\n",
    );
    let dry =
        node.command(["user", "import", &table, "--template", "sales", "--dry-run", "--json"])?;
    let rows: Value = serde_json::from_slice(&dry.stdout)?;
    for (name, state, expected_text) in [
        ("zoe", "new", ""),
        ("ben", "new", ""),
        ("carla", "bad", "there is no local group nowhere"),
        ("m\u{fc}ller", "bad", "use only the letters"),
        ("short", "bad", "password"),
    ] {
        let found = row(&rows, name);
        ensure!(found["state"] == state, "{name}: {found}");
        ensure!(found["problem"].as_str().unwrap().contains(expected_text), "{name}: {found}");
    }
    ensure!(rows[2]["problem"].as_str().unwrap().contains("twice"), "{rows}");
    ensure!(String::from_utf8_lossy(&dry.stderr).contains("Shoe"), "{dry:?}");
    ensure!(node.command(["user", "show", "zoe"])?.status.code() != Some(0), "made by a dry run");

    for (again, state) in [(false, "made"), (true, "exists")] {
        let done = node.command(["user", "import", &table, "--template", "sales", "--json"])?;
        ensure!(!done.status.success(), "some lines are bad");
        let rows: Value = serde_json::from_slice(&done.stdout)?;
        ensure!(
            row(&rows, "zoe")["state"] == state && row(&rows, "ben")["state"] == state,
            "{again}: {rows}"
        );
    }
    let zoe = node.json(["user", "show", "zoe"])?;
    assert_eq!(zoe["display_name"], "Zo\u{eb} Berg");
    assert_eq!((&zoe["quota_bytes"], &zoe["description"]), (&json!(5_000_000), &json!("Sales")));
    assert_eq!(zoe["has_password"], true);
    assert_eq!(zoe["addresses"], json!(["zoe.berg"]), "the name is transliterated");
    assert_eq!(node.json(["user", "show", "ben"])?["addresses"], json!(["ben.clark"]));
    let members = node.json(["group", "show", "sales"])?["members"].as_array().unwrap().len();
    assert_eq!(members, 2);

    // Generated passwords for users without one are written to a file, which is never overwritten.
    let more = file("more.csv", b"Name;Password\nemil;\nfritz;a good Passphrase 26\n");
    let passwords = node.scratch().join("passwords.csv").display().to_string();
    let rows = node.json(["user", "import", &more, "--passwords", &passwords])?;
    ensure!(!rows.to_string().contains("password"), "{rows}");
    let saved = std::fs::read_to_string(&passwords)?;
    ensure!(saved.starts_with("emil;") && saved.lines().count() == 1, "{saved}");
    assert_eq!(node.json(["user", "show", "emil"])?["has_password"], true);
    ensure!(!node.command(["user", "import", &more, "--passwords", &passwords])?.status.success());

    // Explicit values take precedence over the template.
    node.json(["user", "add", "dora", "--template", "sales", "--generate-password"])?;
    assert_eq!(node.json(["user", "show", "dora"])?["quota_bytes"], 5_000_000);
    node.json(["template", "remove", "sales"])?;
    assert_eq!(node.json(["user", "show", "dora"])?["quota_bytes"], 5_000_000);
    Ok(())
}

#[test]
fn directory_users_import_as_local_and_rooms_get_managers() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let mut dora = FakeEntry::user(1, "dora", &["dora@example.test", "d.berg@example.test"]);
    dora.set("title", &["Head; of \"sales\""]);
    let emil = FakeEntry::user(2, "emil", &["emil@elsewhere.test"]);
    let mut room = FakeEntry::group(3, "room12", "room12@example.test", &[]);
    room.set("objectClass", &["room"]);
    let fake = runtime.block_on(FakeLdap::start(vec![dora, emil, room]))?;
    let node = TestNode::start()?;
    let file = |name: &str, text: &str| {
        let path = node.scratch().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let old = file("old.toml", &fake.source("old"));
    node.json(["group", "add", "staff"])?;
    let template = file("template.json", r#"{ "name": "staff", "groups": ["staff"] }"#);
    node.json(["template", "put", &template])?;
    let import = ["user", "import", "--directory", &old, "--template", "staff"];
    let dry: Vec<_> = import.iter().copied().chain(["--dry-run"]).collect();
    let rows = node.json(dry)?;
    ensure!(row(&rows, "dora")["state"] == "new" && row(&rows, "emil")["state"] == "new", "{rows}");
    ensure!(node.command(["user", "show", "dora"])?.status.code() != Some(0), "a dry run");
    for state in ["made", "exists"] {
        let rows = node.json(import)?;
        ensure!(row(&rows, "dora")["state"] == state, "{rows}");
    }
    let dora = node.json(["user", "show", "dora"])?;
    assert_eq!((&dora["mapped"], &dora["has_password"]), (&json!(false), &json!(false)));
    assert_eq!(dora["person"]["title"], "Head; of \"sales\"");
    ensure!(dora["addresses"].to_string().contains("d.berg"), "{dora}");
    let members = node.json(["group", "show", "staff"])?["members"].as_array().unwrap().len();
    assert_eq!(members, 2);

    // Rooms come from a source, but their managers are set locally. A sync can start before the
    // mapping is set, so the source has no users from here on.
    fake.with(|state| drop(state.entries.drain(..2)));
    node.json(["source", "add", &old])?;
    let filters = r#"{ "filters": { "resources": "(objectClass=room)", "users": "" } }"#;
    node.json(["source", "mapping", "old", "--set", &file("mapping.json", filters)])?;
    node.json(["source", "sync", "old"])?;
    let managers = |room: Value| {
        let names = room["manager_names"].as_array().unwrap().iter();
        names.map(|name| name.as_str().unwrap().to_owned()).collect::<BTreeSet<_>>()
    };
    let want = BTreeSet::from(["dora", "staff"].map(str::to_owned));
    assert_eq!(managers(node.json(["resource", "managers", "room12", "dora", "staff"])?), want);
    node.json(["source", "sync", "old"])?;
    assert_eq!(managers(node.json(["resource", "show", "room12"])?), want);
    // Rooms can also be created locally.
    let made = node.json([
        "resource",
        "add",
        "Room 13",
        "staff",
        "--address",
        "room13",
        "--capacity",
        "6",
    ])?;
    assert_eq!(managers(made), BTreeSet::from(["staff".to_owned()]));
    node.json(["resource", "set", "room 13", "capacity=8", "place=2nd floor"])?;
    let room = node.json(["resource", "show", "room13@example.test"])?;
    assert_eq!((&room["capacity"], &room["place"]), (&json!(8), &json!("2nd floor")));
    node.json(["resource", "remove", "room 13"])?;
    assert_eq!(node.json(["resource", "list"])?["total"], 1);
    Ok(())
}

#[test]
fn cli_previews_sets_and_validates_source_mapping() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let people = (1..=4).map(|n| {
        let mut entry = FakeEntry::user(n, &format!("u{n}"), &[]);
        entry.set("employeeType", &[&format!("Job {n}")]);
        entry
    });
    let mut people: Vec<_> = people.collect();
    let members = [people[1].dn.clone(), people[2].dn.clone()];
    people.push(FakeEntry::group(50, "team", "", &members));
    let fake = runtime.block_on(FakeLdap::start(people))?;
    let node = TestNode::start()?;
    let path = node.scratch().join("source.toml");
    std::fs::write(&path, fake.source("fake"))?;
    let source = path.to_str().unwrap().to_owned();
    let preview = node.json(["source", "add", &source, "--dry-run"])?;
    assert_eq!((&preview["users"], &preview["groups"]), (&json!(4), &json!(1)));
    node.json(["source", "add", &source])?;

    let file = |text: &str| {
        let path = node.scratch().join("mapping.json");
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    for (text, expected_text) in [
        (r#"{ "attributes": { "titel": ["employeeType"] } }"#, "unknown field"),
        (r#"{ "filters": { "users": "(uid=" } }"#, "is not an LDAP filter"),
        (r#"{ "attributes": { "key": [] } }"#, "needs an attribute"),
    ] {
        let refused = node.command(["source", "mapping", "fake", "--set", &file(text)])?;
        let error = String::from_utf8_lossy(&refused.stderr);
        ensure!(!refused.status.success() && error.contains(expected_text), "{text}: {error}");
    }
    let mapping = file(r#"{ "attributes": { "title": ["employeeType"] } }"#);
    let title = |shown: &Value| {
        let fields = shown["fields"].as_array().unwrap().iter();
        fields.clone().find(|field| field["field"] == "title").unwrap()["values"].clone()
    };
    let tried = node.json(["source", "preview", "fake", "--entry", "u1", "--mapping", &mapping])?;
    assert_eq!(title(&tried), json!(["Job 1"]));
    assert_eq!(title(&node.json(["source", "preview", "fake", "--entry", "u1"])?), json!([]));
    node.json(["source", "mapping", "fake", "--set", &mapping])?;
    node.json(["source", "sync", "fake"])?;
    assert_eq!(node.json(["user", "show", "u1"])?["person"]["title"], "Job 1");

    node.json(["source", "choose", "fake", "team", "u1"])?;
    let chosen = node.json(["source", "mapping", "fake"])?;
    assert_eq!(chosen["mapping"]["mode"], "chosen");
    assert_eq!(chosen["mapping"]["chosen"].as_array().unwrap().len(), 2);
    node.json(["source", "sync", "fake"])?;
    for (name, enabled) in [("u1", true), ("u2", true), ("u3", true), ("u4", false)] {
        assert_eq!(node.json(["user", "show", name])?["enabled"], enabled, "{name}");
    }
    Ok(())
}

#[test]
fn bulk_user_edit_reports_failed_users() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["user", "set", "anna", "bob", "person.department=Night", "quota_items=77"])?;
    for name in ["anna", "bob"] {
        let user = node.json(["user", "show", name])?;
        let found = (&user["person"]["department"], &user["quota_items"]);
        assert_eq!(found, (&json!("Night"), &json!(77)), "{name}");
    }
    ensure!(node.json(["user", "set", "anna", "nobody", "description=x"]).is_err());
    assert_eq!(node.json(["user", "show", "anna"])?["description"], "");
    // Only one of them can have the address.
    let output = node.command(["user", "set", "bob", "anna", "chen", "addresses=night"])?;
    let (output_text, errors) =
        (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
    ensure!(
        output_text.contains("bob was changed") && output_text.contains("chen: FAILED"),
        "{output_text}"
    );
    ensure!(
        errors.contains("failed for 2 of 3 names: anna, chen") && !output.status.success(),
        "{errors}"
    );
    let output = node.command(["user", "disable", "anna", "bob"])?;
    ensure!(output.status.success(), "{output:?}");
    assert_eq!(node.json(["user", "show", "bob"])?["enabled"], false);
    Ok(())
}

/// The CLI can make the same changes as the web UI to contacts, groups, aliases, domains, rules and
/// sources.
#[test]
fn cli_sets_fields_of_all_objects_and_rejects_unknown_fields() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["contact", "add", "printers", "service@printers.example"])?;
    node.json(["auth", "access", "add", "office", "--service", "pop3", "--network", "10.0.0.0/8"])?;
    for (object_kind, name, field, value) in [
        (&["contact"][..], "printers", "display_name", json!("Printer service")),
        (&["group"], "team", "rights", json!("read_only")),
        (&["alias"], "info*", "targets", json!(["chen"])),
        (&["domain"], "example.test", "description", json!("Here")),
        (&["auth", "access"], "office", "disabled", json!(true)),
    ] {
        let change = format!("{field}={}", value.as_str().map_or(value.to_string(), str::to_owned));
        let command = |field: &str| [object_kind, &["set", name, field]].concat().join("\n");
        node.json(command(&change).split('\n'))?;
        let list = node.json([object_kind, &["list"]].concat())?;
        let rows = list.get("items").unwrap_or(&list).as_array().unwrap();
        let row = rows.iter().find(|row| row["name"] == name).unwrap();
        ensure!(row[field] == value, "{object_kind:?}: {row}");
        let refused = node.command(command("no_such_field=1").split('\n'))?;
        let output_text = String::from_utf8_lossy(&refused.stderr).into_owned();
        ensure!(
            !refused.status.success() && output_text.contains("no_such_field"),
            "{object_kind:?}: {output_text}"
        );
    }
    node.json(["contact", "remove", "printers"])?;
    ensure!(!node.command(["contact", "show", "printers"])?.status.success());
    Ok(())
}

#[test]
fn cli_restricts_and_lists_service_accounts_and_client_cas() -> Result<()> {
    let node = TestNode::start()?;
    let grant = ["auth", "proxy", "grant", "bob", "--from", "10.0.0.0/8", "--service", "imap"];
    let targets = ["--as", "chen", "--as", "team", "--domain", "example.test"];
    node.json([&grant[..], &targets].concat())?;
    let list = node.json(["auth", "proxy", "list"])?;
    let found = ["name", "networks", "services", "account_names", "domain_names"]
        .map(|field| list[0][field].clone());
    let want = [
        json!("bob"),
        json!("10.0.0.0/8"),
        json!(["imap"]),
        json!(["chen", "team"]),
        json!(["example.test"]),
    ];
    ensure!(found == want, "{list}");
    ensure!(!node.command([&grant[..4], &["--service", "http"]].concat())?.status.success());

    let file = node.scratch().join("authority.pem");
    std::fs::write(&file, TestCa::new()?.pem)?;
    let trusted_cas = || node.json(["auth", "certificate", "cas"]);
    node.json(["auth", "certificate", "trust", file.to_str().unwrap()])?;
    let trusted = trusted_cas()?;
    let fingerprint = trusted[0]["fingerprint"].as_str().unwrap();
    node.json(["auth", "certificate", "distrust", fingerprint])?;
    ensure!(trusted_cas()? == json!([]));
    let lines = node.json(["audit", "AUTH.CERTIFICATES"])?;
    ensure!(lines.as_array().unwrap().len() == 2, "{lines}");
    Ok(())
}

#[test]
fn dynamic_groups_and_named_senders_are_managed_with_commands() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["user", "add", "pilot", "--generate-password"])?;
    node.json(["group", "add", "crew", "--address", "crew"])?;
    assert_eq!(node.json(["group", "dynamic", "crew", "--title", "cap*"])?["member_count"], 0);
    node.json(["user", "set", "pilot", "person.title=Captain"])?;
    assert_eq!(node.json(["group", "dynamic", "crew", "--title", "*", "--dry-run"])?["total"], 1);
    assert_eq!(node.json(["group", "list", "--kind", "dynamic"])?["total"], 1);
    let listed = node.json(["user", "list", "--group", "crew", "--status", "enabled"])?;
    assert_eq!((&listed["total"], &listed["items"][0]["name"]), (&json!(1), &json!("pilot")));
    let exported = node.json(["user", "export", "captain", "--search-job", "--source", "local"])?;
    assert_eq!(exported["users"], 1);
    assert!(node.json(["group", "members", "crew", "--none"]).is_err());

    node.json(["group", "senders", "crew", "pilot", "--external", "tower.example"])?;
    node.json(["group", "set", "crew", "description=Crew"])?;
    let group = node.json(["group", "static", "crew"])?;
    assert_eq!((&group["kind"], &group["member_count"]), (&json!("static"), &json!(1)));
    assert_eq!(group["named_senders"]["external"], json!(["tower.example"]));

    node.json(["contact", "add", "tower", "desk@tower.example"])?;
    assert_eq!(node.json(["group", "members", "crew", "--add", "tower"])?["changed"], true);
    // Without names, the command only lists the members.
    let members = node.json(["group", "members", "crew"])?;
    assert!(members["total"] == 2 && members.to_string().contains("contact"), "{members}");
    for changed in [true, false] {
        assert_eq!(node.json(["group", "members", "crew", "--none"])?["changed"], changed);
    }
    assert_eq!(node.json(["group", "members", "crew"])?["items"], json!([]));
    Ok(())
}
