//! Tests the import of users and mail from the files of another server, and their export.

use std::{fs, path::Path, process::Command};

use anyhow::{Result, ensure};
use posthouse_tests::node::TestNode;
use serde_json::Value;

fn put(path: &Path, text: &str) -> String {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Imports `text`. Returns each row as `kind name state`, and the concatenated problems.
fn import_users(node: &TestNode, text: &str, extra_args: &[&str]) -> Result<(Vec<String>, String)> {
    let file = put(&node.scratch().join("people"), text);
    let done = node.command([&["user", "import", &file, "--json"], extra_args].concat())?;
    let rows: Vec<Value> =
        serde_json::from_slice(&done.stdout).map_err(|_| anyhow::anyhow!("{done:?}"))?;
    let word = |row: &Value, field: &str| row[field].as_str().unwrap().replace("@example.test", "");
    let lines =
        rows.iter().map(|row| ["kind", "name", "state"].map(|field| word(row, field)).join(" "));
    Ok((lines.collect(), rows.iter().map(|row| word(row, "problem")).collect()))
}

fn members(node: &TestNode, group: &str) -> Result<Vec<String>> {
    let found = node.json(["group", "show", group])?;
    let all = found["members"].as_array().unwrap().iter();
    let mut names: Vec<String> = all.map(|one| one["name"].as_str().unwrap().into()).collect();
    names.sort();
    Ok(names)
}

#[test]
fn users_groups_and_aliases_import_from_other_servers_exports() -> Result<()> {
    let node = TestNode::start()?;
    let list = |name: &str, members: &[&str]| {
        let lines: String =
            members.iter().map(|one| format!("zimbraMailForwardingAddress: {one}\n")).collect();
        format!("# distributionList {name}@example.test memberCount=1\n{lines}\n")
    };
    let zimbra = [
        list("all", &["sales@example.test"]),
        list("sales", &["ab@example.test"]),
        list("friends", &["erika@example.test", "zoe@elsewhere.test"]),
        list("lost", &["nobody@example.test"]),
        "# name erika@example.test\nzimbraMailAlias: ab@example.test\n".into(),
    ];
    for (extra_args, state) in [(&["--dry-run"][..], "new"), (&[], "made"), (&[], "exists")] {
        let (lines, problems) = import_users(&node, &zimbra.concat(), extra_args)?;
        let wanted = format!(
            "user erika {state},group sales {state},alias friends {state},group lost bad,group all {state}"
        );
        ensure!(
            lines.join(",") == wanted && problems.contains("nobody does not exist"),
            "{lines:?} {problems}"
        );
    }
    ensure!(members(&node, "all")? == ["sales"] && members(&node, "sales")? == ["erika"]);

    let (lines, problems) =
        import_users(&node, "Name;Groups\nben;Sales,Yard\n", &["--make-groups"])?;
    ensure!(
        lines == ["user ben made", "group sales exists", "group yard made"],
        "{lines:?} {problems}"
    );
    ensure!(members(&node, "yard")? == ["ben"] && members(&node, "sales")?.len() == 2);

    let google = "Group Email [Required],Member Email,Member Role\ncrew@example.test,erika@example.test,OWNER\ncrew@example.test,ben@example.test,MEMBER\n";
    let exchange = "#TYPE Group\r\n\"Name\",\"PrimarySmtpAddress\",\"Members\"\r\n\"The Board\",\"board@example.test\",\"erika@example.test;ben@example.test\"\r\n";
    for (text, name) in [(google, "crew"), (exchange, "board")] {
        let (lines, problems) = import_users(&node, text, &[])?;
        ensure!(
            lines == [format!("group {name} made")] && members(&node, name)? == ["ben", "erika"],
            "{lines:?} {problems}"
        );
    }

    let (lines, problems) =
        import_users(&node, "desk: erika, ben\nlog: |/bin/log\nerika: erika, ben\n", &[])?;
    ensure!(
        lines == ["alias desk made", "alias log bad", "alias erika made"],
        "{lines:?} {problems}"
    );
    ensure!(problems.contains("is a program"), "{problems}");
    let erika = node.json(["user", "show", "erika"])?;
    let forwarding = &erika["forwarding"];
    ensure!(forwarding["to"][0] == "ben@example.test" && forwarding["copy"] == true, "{erika}");
    let (lines, problems) = import_users(&node, "Alias;Deliver to\n@example.test;desk\n", &[])?;
    ensure!(lines == ["alias * made"], "{lines:?} {problems}");
    let reached = node.json(["resolve", "anything@example.test"])?.to_string();
    ensure!(reached.contains("erika") && reached.contains("ben"), "{reached}");
    Ok(())
}

#[test]
fn table_of_users_to_migrate_is_read_in_a_code_page_and_previewed() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["domain", "add", "branch.test"])?;
    import_users(&node, "Name\nerika\n", &[])?;
    let alias = node.json(["alias", "add", "info@branch.test", "erika@example.test"])?;
    ensure!(alias["domain_name"] == "branch.test", "{alias}");

    let folder = node.scratch().join("old");
    std::fs::create_dir(&folder)?;
    node.json(["migration", "add", "old", "--files", folder.to_str().unwrap()])?;
    let file = node.scratch().join("users.csv");
    std::fs::write(&file, b"User,Source username\rerika,Erika M\xfcller\r")?;
    let file = file.to_str().unwrap();
    let preview = node.json(["migration", "users", "old", "--file", file, "--dry-run"])?;
    ensure!(preview["rows"][0]["login"] == "Erika Müller", "{preview}");
    let status = || Ok::<_, anyhow::Error>(node.json(["migration", "status", "old"])?.to_string());
    ensure!(!status()?.contains("erika"));
    node.json(["migration", "users", "old", "--file", file])?;
    ensure!(status()?.contains("Erika Müller"));
    Ok(())
}

#[test]
fn public_folders_of_a_kerio_store_are_found_once_they_are_enabled() -> Result<()> {
    let node = TestNode::start()?;
    let store = node.scratch().join("store");
    put(&store.join("example.test/#public/News/#msgs/00000001.eml"), "Subject: Welcome\n\nText\n");
    put(&store.join("example.test/gone/INBOX/#msgs/00000001.eml"), "Subject: Old\n\nText\n");
    put(&store.join("example.test/#public/News/index.fld"), "U00000001 F1 D60000000\n");
    node.json(["migration", "add", "old", "--files", store.to_str().unwrap()])?;
    let refused = node.json(["migration", "users", "old", "public-folders"]).unwrap_err();
    assert!(refused.to_string().contains("Add a public folder first"), "{refused}");

    node.json(["public-folder", "add", "First"])?;
    node.json(["migration", "users", "old", "--found"])?;
    node.json(["migration", "run", "old"])?;
    let folders = node.json(["folder", "list", "public-folders"])?;
    let news = folders.as_array().unwrap().iter().find(|folder| folder["name"] == "News");
    assert_eq!(news.map(|folder| &folder["entries"]), Some(&1.into()), "{folders}");
    Ok(())
}

/// Logs in, downloads `path` to the file `taken` in the scratch directory, and returns the HTTP
/// status.
fn download(node: &TestNode, (name, password): &(String, String), path: &str) -> Result<String> {
    let curl = |path: &str, extra_args: &[&str]| -> Result<String> {
        let mut curl = Command::new("curl");
        curl.current_dir(node.scratch()).arg("--cacert").arg(node.ca());
        curl.args([
            "-sS",
            "--noproxy",
            "*",
            "-b",
            "jar",
            "-c",
            "jar",
            "-o",
            "taken",
            "-w",
            "%{http_code}",
        ]);
        let done = curl
            .args(extra_args)
            .arg(format!("https://{}/api/v1/{path}", node.port("admin")))
            .output()?;
        ensure!(done.status.success(), "{done:?}");
        Ok(String::from_utf8(done.stdout)?)
    };
    let body = serde_json::json!({ "name": name, "password": password }).to_string();
    ensure!(curl("session", &["-H", "x-posthouse-request: 1", "--json", &body])? == "200");
    curl(path, &[])
}

#[test]
fn files_import_once_and_export_only_to_authorised_users() -> Result<()> {
    let node = TestNode::start()?;
    node.json(["domain", "add", "branch.test"])?;
    let user = |name: &str, domain: &str, rights: &str| -> Result<(String, String)> {
        let made = node.json([
            "user",
            "add",
            name,
            "--domain",
            domain,
            "--rights",
            rights,
            "--generate-password",
        ])?;
        Ok((format!("{name}@{domain}"), made["password"].as_str().unwrap().to_owned()))
    };
    let (erika, clerk) =
        (user("erika", "example.test", "none")?, user("clerk", "example.test", "own_domain")?);
    user("ben", "branch.test", "none")?;
    let (old, out) = (node.scratch().join("old"), node.scratch().join("out"));
    let message = |n: u8| {
        format!(
            "From a@y.test Mon Nov  2 10:00:0{n} 2026\nStatus: RO\nSubject: {n}\n\n>From me\n\n"
        )
    };
    put(&old.join("erika/Work.mbox"), &message(1));
    put(&old.join("erika/Maildir/cur/1700000000.a:2,F"), "Subject: 0\n\nx\n");
    put(&old.join("erika/Broken.mbox"), "no mail");
    put(&old.join("erika.vcf"), "BEGIN:VCARD\nVERSION:2.1\nN:Berg;Carl\nTEL;CELL:1\nEND:VCARD\n");
    put(
        &old.join("erika.ics"),
        "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:1\nDTSTART:20260601T120000Z\nEND:VEVENT\nEND:VCALENDAR\n",
    );
    node.json(["migration", "add", "old", "--files", old.to_str().unwrap()])?;
    node.json(["migration", "users", "old", "--found"])?;
    // The run reports a failure for the broken file, but imports the rest.
    node.command(["migration", "run", "old"])?;
    put(&old.join("erika/Work.mbox"), &(message(2) + &message(1)));
    node.command(["migration", "run", "old"])?;
    let report = node.json(["migration", "report", "old", "erika"])?.to_string();
    ensure!(report.contains("Broken.mbox"), "{report}");

    let export = ["export", "domain", "example.test", out.to_str().unwrap()];
    let written = node.json(export)?;
    ensure!(written["messages"] == 3 && written["objects"] == 2, "{written} {report}");
    let work = fs::read_to_string(out.join("erika@example.test/Mail/Work.mbox"))?;
    ensure!(work.contains("Mon Nov  2 10:00:01 2026\nStatus: RO\nX-Status: \nX-Keywords: \nSubject: 1\n\n>From me\n"), "{work}");
    ensure!(!out.join("ben@branch.test").exists() && !node.command(export)?.status.success());

    let id = |kind: &str, name: &str| {
        let all = node.json([kind, "list"])?;
        let mut all = all.get("items").unwrap_or(&all).as_array().unwrap().iter();
        anyhow::Ok(all.find(|one| one["name"] == name).unwrap()["id"].as_str().unwrap().to_owned())
    };
    let export_path = |name: &str| id("user", name).map(|id| format!("mailboxes/{id}/export"));
    let erikas = export_path("erika")?;
    for (who, path, status) in [
        (&erika, erikas.clone(), "403"),
        (&clerk, export_path("ben")?, "404"),
        (&clerk, export_path("admin")?, "403"),
        (&clerk, format!("domains/{}/export", id("domain", "example.test")?), "403"),
        (&clerk, format!("domains/{}/export", id("domain", "branch.test")?), "404"),
        (&clerk, erikas.clone(), "200"),
        (&erika, "session/export?format=maildir".to_owned(), "200"),
    ] {
        ensure!(download(&node, who, &path)? == status, "{} {path}", who.0);
    }
    let check = "import zipfile; z = zipfile.ZipFile('taken'); print(z.testzip(), *z.namelist())";
    let listed =
        Command::new("python3").current_dir(node.scratch()).args(["-c", check]).output()?;
    let names = String::from_utf8_lossy(&listed.stdout);
    ensure!(
        names.starts_with("None ")
            && names.contains("Maildir/cur/1700000000.")
            && names.contains(":2,F"),
        "{listed:?}"
    );
    let audit = node.json(["audit", "exported"])?.to_string();
    ensure!(node.count_audit_entries("exported the mailbox erika@example.test")? == 2, "{audit}");
    ensure!(audit.contains("exported all mailboxes of example.test"), "{audit}");

    node.json(["user", "remove", "erika"])?;
    let kept = node.scratch().join("kept");
    let written = node.json([
        "export",
        "mailbox",
        erikas.split('/').nth(1).unwrap(),
        kept.to_str().unwrap(),
    ])?;
    ensure!(written["messages"] == 3, "{written}");
    Ok(())
}
