//! Tests the preview and the import of tables.

use posthouse_directory::Rights;
use posthouse_migration::MigrationSettings;
use posthouse_remote_storage::StorageLocation;
use serde_json::{Value, json};

use crate::{
    calendars::send,
    support::{Client, TestNode},
};

async fn started() -> (TestNode, Client) {
    let node = TestNode::start().await;
    for (name, rights) in [("admin", Rights::Full), ("anna", Rights::None), ("bob", Rights::None)] {
        node.user(name, rights, node.domain).await;
    }
    let client = node.login("admin").await;
    (node, client)
}

async fn import(admin: &mut Client, text: &str, make: &[u64]) -> Value {
    let body = json!({"text": text, "make": make});
    let response = admin.send("POST", "/api/v1/users/import", Some(body)).await;
    assert_eq!(response.status.as_u16(), 200, "{text}: {}", response.text());
    response.json()
}

/// Formats each row as `line name state`.
fn rows(report: &Value) -> String {
    let row = |row: &Value| format!("{} {} {}", row["line"], row["name"], row["state"]);
    let all: Vec<_> = report["rows"].as_array().unwrap().iter().map(row).collect();
    all.join(", ").replace('"', "")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn preview_names_lines_ignored_columns_and_missing_targets() {
    let (_node, mut admin) = started().await;
    let table =
        "address,goto,active,note\na,anna,1\na,bob,1\na,admin,1\noff,anna,0\nbad name,anna,1\n";
    for (text, expected, remark) in [
        (table, "2 a new, 6 bad name bad", r#""unknown_columns":["note"]"#),
        (table, "2 a new, 6 bad name bad", "are not imported: 5."),
        ("Alias,Target\na,ana@example.test\n", "2 a bad", "ana@example.test does not exist"),
        ("Alias;Ziel\na;b\nb;anna+x, zoe@far.test\n", "2 a new, 3 b new", r#""notes":[]"#),
        ("Alias,Target\na,anna\na,bob,admin\n", "2 a bad", "line 3 has more fields"),
        ("Gruppe;Mitglieder\n\nall;team\nteam;anna\n", "4 team new, 3 all new", r#""group""#),
        ("Alias;Deliver to\njobs;#public@example.test/Jobs\n", "2 jobs bad", "distribution group"),
        ("# aliases\n\na: anna,\n  bob\nb: nobody\n", "3 a new, 5 b bad", "nobody does not exist"),
    ] {
        let report = import(&mut admin, text, &[]).await;
        assert_eq!(rows(&report), expected, "{report}");
        assert!(report.to_string().contains(remark), "{remark}: {report}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn preview_and_import_refuse_control_characters_alike() {
    let (_node, mut admin) = started().await;
    for column in ["FullName", "Description", "GivenName", "PostalAddress", "Password"] {
        for control in ['\u{1b}', '\u{81}'] {
            let text = format!("Name,{column}\neva,Long value{control}77x\n");
            let preview = import(&mut admin, &text, &[]).await;
            assert_eq!(rows(&preview), "2 eva bad", "{preview}");
            assert!(preview.to_string().contains("control characters"), "{preview}");
            assert_eq!(import(&mut admin, &text, &[2]).await["rows"], preview["rows"]);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn password_never_rests_on_a_guessed_charset() {
    let (_node, mut admin) = started().await;
    let text = "Name,FullName,Password\neva,Eva,Grüne Wiese 2027\njo,Jürgen,Green meadow 2027\n";
    for (guessed, make, expected) in [
        (true, vec![], ["bad", "new"]),
        (false, vec![], ["new", "new"]),
        (true, vec![2, 3], ["bad", "made"]),
    ] {
        let body = json!({"text": text, "make": make, "guessed": guessed});
        let report = admin.send("POST", "/api/v1/users/import", Some(body)).await.json();
        assert_eq!(
            [0, 1].map(|row| report["rows"][row]["state"].as_str().unwrap()),
            expected,
            "{report}"
        );
        assert_eq!(report.to_string().contains("which was guessed"), guessed, "{report}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_claims_addresses_and_turns_the_alias_of_a_user_into_forwarding() {
    let (node, mut admin) = started().await;
    let reached = |address: &str| node.context.directory.resolve(address).targets.len();
    let aliases = "Alias;Target\nanna;anna,bob\ninfo;anna\ninfo@example.test;admin\n";
    let report = import(&mut admin, aliases, &[2, 3]).await;
    assert_eq!(rows(&report), "2 anna made, 3 info made", "{report}");
    let forwarding = json!({"to": ["bob@example.test"], "copy": true});
    assert_eq!(get(&mut admin, "users/anna").await["forwarding"], forwarding);
    assert_eq!(reached("info@example.test"), 3);
    assert_eq!(rows(&import(&mut admin, aliases, &[]).await), "2 anna exists, 3 info exists");

    let report = import(&mut admin, "Name,Email\ninfo,\n", &[2]).await;
    assert!(report.to_string().contains("belongs to the alias info@example.test"), "{report}");

    let text = "Name;Email;Groups\nkari;kari@example.test;sales,bob\n";
    let body = json!({"text": text, "make": [2, 3, 4], "make_groups": true});
    let report = send(&mut admin, "POST", "users/import", body, 200).await;
    assert_eq!(rows(&report), "2 kari made, 3 bob made, 4 sales made", "{report}");
    assert!(report["rows"][1]["warnings"].to_string().contains("no address"), "{report}");
    assert_eq!(reached("sales@example.test"), 1);
    let mut kari = get(&mut admin, "users/kari").await;
    kari["name"] = json!("kari.nord");
    let renamed = send(&mut admin, "PUT", "users/kari", kari, 200).await;
    assert_eq!(renamed["mail"], "kari.nord@example.test");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn targets_may_have_display_names() {
    let (node, mut admin) = started().await;
    for (name, targets, count) in [
        ("a", "Anna Berg <anna@example.test>", 1),
        ("b", "admin, Anna <anna@example.test>,Bob<bob@example.test>", 3),
        ("c", "\"\"Berg, Anna\"\" <anna@example.test> bob@example.test Zoe <zoe@far.test>", 3),
    ] {
        let report =
            import(&mut admin, &format!("Alias;Target\n{name};\"{targets}\"\n"), &[2]).await;
        assert_eq!(rows(&report), format!("2 {name} made"), "{report}");
        let resolution = node.context.directory.resolve(&format!("{name}@example.test"));
        assert_eq!(resolution.targets.len(), count, "{targets}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oversized_table_is_refused_with_the_limit_and_the_remedy() {
    let (_node, mut admin) = started().await;
    let file = "anna\n".repeat(220_000);
    let response = admin.send_file("POST", "/api/v1/users/import/text", file.as_bytes()).await;
    assert_eq!(response.status.as_u16(), 413);
    assert!(response.text().contains("larger than 1 MB: split it"), "{}", response.text());
    let body = json!({"text": file.repeat(4)});
    let response = admin.send("POST", "/api/v1/users/import", Some(body)).await;
    assert_eq!(response.status.as_u16(), 413);
    assert!(response.text().contains("is 4 MiB. Split the data"), "{}", response.text());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn import_with_an_idempotency_key_keeps_its_larger_limit() {
    let (_node, mut admin) = started().await;
    let text = format!("Name;FullName\neva;\"{}\"\n", "\"".repeat(600_000));
    let headers = [("idempotency-key", "1"), (posthouse_api_types::CSRF_HEADER, "1")];
    let body = Some(json!({"text": text}));
    let response = admin.send_with("POST", "/api/v1/users/import", body, &headers).await;
    assert_eq!(response.status.as_u16(), 200);
}

async fn get(admin: &mut Client, path: &str) -> Value {
    send(admin, "GET", path, Value::Null, 200).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exchange_export_creates_each_kind_of_mailbox() {
    let (_node, mut admin) = started().await;
    let text = "#TYPE Selected.Mailbox\n\
        Name,Alias,PrimarySmtpAddress,EmailAddresses,RecipientTypeDetails,AccountDisabled\n\
        Eva Lind,elind,eva@example.test,X500:/o=First Org/cn=Eva smtp:el@example.test,UserMailbox,False\n\
        Old Hand,old,old@example.test,,UserMailbox,True\n\
        Front Desk,desk,desk@example.test,,SharedMailbox,True\n\
        Room One,room1,room1@example.test,,RoomMailbox,True\n\
        The Van,van,van@example.test,,EquipmentMailbox,True\n\
        Bad One,bad,bad@example.test,smtp:bad@far.test,UserMailbox,False\n";
    let expected = |state: &str| {
        ["3 elind", "4 old", "5 desk", "6 room1", "7 van"]
            .map(|row| format!("{row} {state}"))
            .join(", ")
    };
    let preview = import(&mut admin, text, &[]).await;
    assert_eq!(rows(&preview), expected("new") + ", 8 bad bad", "{preview}");
    assert!(preview["rows"][5]["problem"].as_str().unwrap().starts_with("EmailAddresses: "));
    let body = json!({"text": text, "make": [3, 4, 5, 6, 7], "generate_passwords": true});
    let report = send(&mut admin, "POST", "users/import", body, 200).await;
    assert_eq!(rows(&report), expected("made"), "{report}");
    assert_eq!(report.to_string().matches("\"password\"").count(), 1, "{report}");
    assert_eq!(get(&mut admin, "users/elind").await["enabled"], true);
    assert_eq!(get(&mut admin, "users/old").await["enabled"], false);
    assert_eq!(get(&mut admin, "shared-mailboxes").await["items"][0]["display_name"], "Front Desk");
    let resources = get(&mut admin, "resources").await;
    let resources = resources["items"].as_array().unwrap().iter();
    let resources: Vec<_> =
        resources.map(|one| format!("{} {}", one["mail"], one["room"])).collect();
    assert_eq!(resources, [r#""room1@example.test" true"#, r#""van@example.test" false"#]);
    assert_eq!(rows(&import(&mut admin, text, &[]).await), expected("exists") + ", 8 bad bad");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kerio_exports_bring_quotas_forwarding_and_states() {
    let (_node, mut admin) = started().await;
    let table = "Name;Enable;EmailForwarding;ItemLimit;DiskSizeLimit (kB)\n\
        carl;No;anna@example.test;500;2048\ndora;Yes;a@@far.test;;lots\n";
    let variables = [
        ("Name", "emil"),
        ("Qstorage", "1024"),
        ("ForwardMode", "1"),
        ("ForwardAddress", "e@far.test"),
    ]
    .map(|(name, value)| format!("<variable name='{name}'>{value}</variable>"))
    .concat();
    let config =
        format!("<config><list name='User'><listitem>{variables}</listitem></list></config>");
    let preview = import(&mut admin, table, &[]).await;
    let report = import(&mut admin, table, &[2, 3]).await;
    assert_eq!(report.to_string(), preview.to_string().replace("\"new\"", "\"made\""));
    assert_eq!(report["rows"][1]["warnings"].as_array().unwrap().len(), 2, "{report}");
    import(&mut admin, &config, &[1]).await;
    let forward = |to: &str| json!({"do": "forward", "with": to});
    for (name, expected) in [
        ("carl", json!([false, 2 << 20, 500, [forward("anna@example.test")]])),
        ("dora", json!([true, null, null, null])),
        ("emil", json!([true, 1 << 20, null, [forward("e@far.test"), {"do": "delete"}]])),
    ] {
        let user = get(&mut admin, &format!("users/{name}")).await;
        let rules = get(&mut admin, &format!("users/{name}/rules")).await;
        let actions = &rules["rules"]["rules"][0]["actions"];
        let found = json!([user["enabled"], user["quota_bytes"], user["quota_items"], actions]);
        assert_eq!(found, expected, "{user} {rules}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn existing_users_get_quotas_forwarding_and_states_only_on_request() {
    let (node, mut admin) = started().await;
    node.user("helper", Rights::OwnDomain, node.domain).await;
    let own = json!({"name": "Own", "actions": [{"do": "read"}]});
    send(&mut admin, "PUT", "users/anna/rules", json!({"rules": [own]}), 200).await;
    let table = "Name;Enable;EmailForwarding;DiskSizeLimit (kB)\n\
        anna;Yes;a@far.test;2048\nbob;No;;\nadmin;Yes;;\n";
    let update = async |client: &mut Client, text: &str, make: &[u64]| {
        let body = json!({"text": text, "make": make, "update_existing": true});
        send(client, "POST", "users/import", body, 200).await
    };
    let expected = |state| format!("2 anna {state}, 3 bob {state}, 4 admin exists");
    assert_eq!(rows(&import(&mut admin, table, &[2, 3, 4]).await), expected("exists"));
    for (make, state) in [(&[][..], "outdated"), (&[2, 3, 4], "updated"), (&[], "exists")] {
        assert_eq!(rows(&update(&mut admin, table, make).await), expected(state));
    }
    let other =
        update(&mut admin, "Name;Enable;ForwardTo\nanna;;b@far.test\nbob;Yes;\n", &[2, 3]).await;
    assert_eq!(rows(&other), "2 anna exists, 3 bob exists");
    assert!(other.to_string().contains("already has another forwarding rule"), "{other}");
    assert_eq!(get(&mut admin, "users/anna").await["quota_bytes"], 2 << 20);
    assert_eq!(get(&mut admin, "users/bob").await["enabled"], false);
    let rules = &get(&mut admin, "users/anna/rules").await["rules"]["rules"];
    let found = json!([rules[0]["actions"][0]["with"], rules[1]["name"], rules[2]]);
    assert_eq!(found, json!(["a@far.test", "Own", null]));

    let mut helper = node.login("helper").await;
    let higher = update(&mut helper, "Name;ForwardTo\nadmin;helper@example.test\n", &[2]).await;
    assert_eq!(rows(&higher), "2 admin bad");
    assert_eq!(get(&mut admin, "users/admin/rules").await["rules"]["rules"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn table_of_migration_users_is_previewed_and_added_whole() {
    let (_node, mut admin) = started().await;
    let folder = tempfile::tempdir().unwrap();
    let origin = json!({"kind": "files", "place": StorageLocation::folder(folder.path())});
    let settings = MigrationSettings::new("old", vec![serde_json::from_value(origin).unwrap()]);
    let migration =
        send(&mut admin, "POST", "migrations", json!({"settings": settings}), 201).await;
    let people = format!("migrations/{}/people", migration["id"].as_str().unwrap());
    let path = format!("{people}/import");
    let valid = "Staff\rUser,Source username,Source password,Desk\ranna,a.berg,secret-1,7\r";
    let swapped = format!("{valid}secret-2,bob,bob,8\r");
    let preview =
        send(&mut admin, "POST", &path, json!({"text": swapped, "dry_run": true}), 200).await;
    assert_eq!(preview["unknown_columns"], json!(["Desk"]));
    assert_eq!(preview["rows"][0]["address"], "anna@example.test");
    let refusal =
        admin.send("POST", &format!("/api/v1/{path}"), Some(json!({"text": swapped}))).await;
    assert!(refusal.text().contains("line 4: the line names no user"), "{}", refusal.text());
    assert!(!format!("{preview}{}", refusal.text()).contains("secret"), "{preview}");
    assert_eq!(get(&mut admin, &people).await["items"], json!([]));
    send(&mut admin, "POST", &path, json!({"text": valid}), 200).await;
    assert_eq!(get(&mut admin, &people).await["items"][0]["login"], "a.berg");
    let accounts =
        "Name;Enabled;RecipientTypeDetails\nleft;no;\ndesk;;SharedMailbox\nhall;;RoomMailbox";
    import(&mut admin, accounts, &[2, 3, 4]).await;
    let text = "left@example.test\ndesk@example.test\nhall@example.test";
    send(&mut admin, "POST", &path, json!({"text": text}), 200).await;
    assert_eq!(get(&mut admin, &people).await["items"].as_array().unwrap().len(), 4);
}
