//! Tests against a real Active Directory that groups reach all their members, and that the preview
//! and the synchronisation name what they leave out.
//!
//! Requires root; see `tests/lab/README.md`.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::output_to_string,
    cluster::{TIMEOUT, wait},
    lab::{self, AdLab, AdminOp, CompanyLab, Controller, Site},
    load::ApiClient,
    node::TestNode,
    wire::{Imap, tls_config},
};
use serde_json::{Value, json};

const PASSWORD: &str = "Whole-Pass-2026";

/// Writes the file of a connection to the lab's domain, and returns its path.
fn connection(node: &TestNode, lab: &AdLab, name: &str, base: &str) -> Result<String> {
    let reader = lab.account("posthouse-read");
    let protection = match lab.has_tls {
        true => format!("ca = '''{}'''", std::fs::read_to_string(&lab.ca)?),
        false => "tls = 'kerberos'".to_owned(),
    };
    let text = format!(
        "name = '{name}'\ndirectory_domain = '{}'\nbind_name = '{}'\nbind_password = '{}'\n\
         base = '{base}{}'\n{protection}\n",
        lab.dns_domain, reader.upn, reader.password, lab.base_dn
    );
    let path = node.scratch().join(format!("{name}.toml"));
    std::fs::write(&path, text)?;
    Ok(path.display().to_string())
}

fn add_connection(node: &TestNode, file: &str, name: &str) -> Result<Value> {
    node.json(["source", "add", file])?;
    node.json(["source", "sync", name])
}

/// Returns the sorted addresses to which mail for a name in the mail domain goes.
fn recipients(node: &TestNode, name: &str) -> Result<Vec<String>> {
    let output = node.command(["resolve", &format!("{name}@example.test"), "--json"])?;
    let resolved: Value = serde_json::from_slice(&output.stdout)?;
    let targets = resolved["targets"].as_array().context("no targets")?.iter();
    let addresses = targets.filter_map(|target| target["address"].as_str());
    let mut names: Vec<_> = addresses.map(|one| one.replace("@example.test", "")).collect();
    names.sort();
    Ok(names)
}

fn findings(node: &TestNode) -> Result<String> {
    Ok(node.json(["status"])?["problems"].to_string())
}

fn group(name: &str, members: &[&str]) -> AdminOp {
    AdminOp::AddGroup {
        name: name.into(),
        members: members.iter().map(|member| (*member).to_owned()).collect(),
        attributes: json!({ "mail": format!("{name}@example.test") }),
    }
}

fn user(name: &str, attributes: Value) -> AdminOp {
    AdminOp::AddUser { name: name.into(), password: Some(PASSWORD.into()), attributes }
}

fn modify(name: &str, attributes: Value) -> AdminOp {
    AdminOp::Modify { name: name.into(), attributes }
}

async fn rid_of(lab: &AdLab, group: &str) -> Result<String> {
    let output = lab.exec("dc1", "samba-tool").args(["group", "show", group]).output().await?;
    let text = output_to_string(&output);
    let sid = text.lines().find(|line| line.starts_with("objectSid: ")).context(text.clone())?;
    Ok(sid.rsplit('-').next().unwrap_or_default().to_owned())
}

#[test]
fn primary_groups_and_renamed_groups_keep_receiving_mail() {
    lab::run_both(|lab| async move {
        let node = TestNode::start()?;
        lab.admin(&[group("design", &["alice", "dave", "heidi"]), group("all", &["Domain Users"])])
            .await?;
        let primary = json!({ "primaryGroupID": rid_of(&lab, "design").await? });
        lab.admin(&[modify("alice", primary.clone())]).await?;
        add_connection(&node, &connection(&node, &lab, "ad", "")?, "ad")?;
        assert_eq!(recipients(&node, "design")?, ["alice", "dave", "heidi"]);
        let everybody = recipients(&node, "all")?;
        ensure!(["alice", "heidi"].iter().all(|one| everybody.contains(&(*one).into())));

        let renamed = json!({ "sAMAccountName": "studio", "mail": "studio@example.test" });
        lab.admin(&[modify("heidi", primary), user("nina", json!({})), modify("design", renamed)])
            .await?;
        node.json(["source", "sync", "ad"])?;
        for address in ["studio", "design"] {
            assert_eq!(recipients(&node, address)?, ["alice", "dave", "heidi"], "{address}");
        }
        assert_eq!(recipients(&node, "all")?.len(), everybody.len() + 1);

        let leave =
            AdminOp::RemoveMembers { group: "studio".into(), members: vec!["heidi".into()] };
        lab.admin(&[modify("heidi", json!({ "primaryGroupID": "513" })), leave]).await?;
        node.json(["source", "sync", "ad"])?;
        assert_eq!(recipients(&node, "studio")?, ["alice", "dave"]);
        assert_eq!(node.json(["source", "sync", "ad"])?["changed"], 0);
        ensure!(!findings(&node)?.contains("lacks"));
        Ok(())
    });
}

#[test]
fn members_outside_the_scope_are_named_until_a_connection_provides_them() {
    lab::run_both(|lab| async move {
        let node = TestNode::start()?;
        node.json(["setting", "set", "sources.interval_seconds", "5"])?;
        let to_people = |name: &str| AdminOp::Move { name: name.into(), ou: "OU=People".into() };
        let contact = AdminOp::AddContact {
            name: "Dave (Berlin)".into(),
            attributes: json!({ "mail": "dave@example.test" }),
        };
        // The nested group developers and the user dave are outside OU=People.
        let (project, partners) = (["developers", "dave"], ["Dave (Berlin)"]);
        lab.admin(&[contact, group("project", &project), group("partners", &partners)]).await?;
        lab.admin(&[to_people("project"), to_people("partners")]).await?;
        let people = connection(&node, &lab, "people", "OU=People,")?;
        let missing = "the group project lacks members outside the search base or the filter (1)";
        let preview = output_to_string(&node.command(["source", "add", "--dry-run", &people])?);
        ensure!(preview.contains(missing) && preview.contains("OU=Berlin"), "{preview}");
        add_connection(&node, &people, "people")?;
        assert_eq!(recipients(&node, "project")?, ["carol.clark", "heidi", "juergen"]);
        ensure!(findings(&node)?.contains(missing), "{}", findings(&node)?);

        // The first connection follows by itself, although its directory does not change.
        add_connection(&node, &connection(&node, &lab, "berlin", "OU=Berlin,")?, "berlin")?;
        wait(TIMEOUT, || {
            ensure!(recipients(&node, "project")?.contains(&"dave".into()), "dave is missing");
            let status = findings(&node)?;
            ensure!(!status.contains("lacks") && !status.contains("dave"), "{status}");
            Ok(())
        })?;
        assert_eq!(recipients(&node, "partners")?, ["dave"]);

        let join = AdminOp::AddMembers { group: "interns".into(), members: vec!["alice".into()] };
        lab.admin(&[join]).await?;
        node.json(["source", "sync", "people"])?;
        ensure!(recipients(&node, "project")?.contains(&"alice".into()));
        Ok(())
    });
}

#[test]
fn preview_names_what_the_synchronisation_leaves_out() {
    lab::run_both(|lab| async move {
        let node = TestNode::start()?;
        node.json(["user", "add", "frank", "--generate-password"])?;
        let old = |name: &str| json!({ "mail": format!("{name}@old.test") });
        lab.admin(&[
            user("frank", json!({ "mail": "frank@example.test" })),
            user("olga", old("o.berg")),
            user("otto", old("o.lang")),
            user("svc-backup", json!({})),
            user("svc-scanner", json!({ "mail": "scanner@example.test" })),
            user("adm-anna", json!({})),
        ])
        .await?;
        let file = connection(&node, &lab, "ad", "")?;
        let preview = output_to_string(&node.command(["source", "add", "--dry-run", &file])?);
        let command = "posthouse domain add-alias example.test old.test";
        let omitted = ["svc-backup (service", "adm-anna (administrator", "old.test: 2", command];
        let predicted = ["krbtgt (built-in", "disabled because of a conflict"];
        for text in omitted.iter().chain(&predicted) {
            ensure!(preview.contains(text), "{text}: {preview}");
        }
        assert_eq!(preview.matches("frank@example.test belongs to a local account").count(), 1);

        node.json(["source", "add", &file])?;
        let report = output_to_string(&node.command(["source", "sync", "ad"])?);
        ensure!(omitted.iter().all(|text| report.contains(text)), "{report}");
        for (name, count) in [("svc-backup", 0), ("adm-anna", 0), ("scanner", 1), ("o.berg", 0)] {
            assert_eq!(recipients(&node, name)?.len(), count, "{name}");
        }
        node.json(["user", "set", "adm-anna", "rights=full"])?;
        if !lab.has_tls {
            // Passwords are then verified with tickets.
            super::tickets::put_keytab(&node, &lab)?;
        }
        let tls = tls_config(&node.ca())?;
        let console = ApiClient::login_as(node.port("https"), tls, TIMEOUT, "adm-anna", PASSWORD)?;
        assert_eq!(console.request("GET", "/api/v1/sources", None)?.0, 200);
        let imap = |name| Imap::login(node.port("imaps"), &node.ca(), name, PASSWORD);
        ensure!(imap("olga").is_ok() && imap("adm-anna").is_err());

        // An existing mailbox stays when its entry begins to look like a service account.
        node.json(["domain", "add-alias", "example.test", "old.test"])?;
        let address = json!({ "mail": "anna.admin@example.test" });
        lab.admin(&[modify("svc-scanner", json!({ "mail": null })), modify("adm-anna", address)])
            .await?;
        let report = node.json(["source", "sync", "ad"])?;
        assert_eq!(report["omissions"]["skipped_domains"], json!([]));
        for name in ["svc-scanner", "anna.admin", "o.berg"] {
            assert_eq!(recipients(&node, name)?.len(), 1, "{name}");
        }
        assert_eq!(node.json(["user", "show", "svc-scanner"])?["enabled"], true);
        Ok(())
    });
}

#[test]
fn objects_of_exchange_are_named_and_get_no_mailbox() {
    lab::run_exchange(|lab| async move {
        let node = TestNode::start()?;
        lab.admin(&[group("notices", &[&format!("CN=All Staff,OU=Office,{}", lab.base_dn)])])
            .await?;
        let file = connection(&node, &lab, "ad", "")?;
        let dynamic = "dynamic distribution group All Staff is not synchronised";
        let nested = "the group notices lacks dynamic groups";
        let preview = output_to_string(&node.command(["source", "add", "--dry-run", &file])?);
        for text in [dynamic, nested, "healthmailbox3f9c2a7 (system account of Exchange)"] {
            ensure!(preview.contains(text), "{text}: {preview}");
        }
        add_connection(&node, &file, "ad")?;
        ensure!(node.json(["user", "show", "healthmailbox3f9c2a7"]).is_err());
        let status = findings(&node)?;
        ensure!(status.contains(dynamic) && status.contains(nested), "{status}");

        node.json(["group", "add", "all-staff", "--address", "all-staff"])?;
        node.json([
            "group",
            "members",
            "all-staff",
            "--add",
            "anna",
            "--add",
            "clara@partner.example",
        ])?;
        node.json(["source", "sync", "ad"])?;
        assert_eq!(recipients(&node, "notices")?, ["anna", "clara@partner.example"]);
        let status = findings(&node)?;
        ensure!(!status.contains(dynamic) && !status.contains(nested), "{status}");
        Ok(())
    });
}

/// Adds the connection of the company's domain or of the trusted forest, with its own mail domain.
fn connect_forest(node: &TestNode, lab: &CompanyLab, controller: Controller) -> Result<()> {
    let (domain, reader, mail_domain) = match controller {
        Controller::Partner => {
            (&lab.partner.dns_domain, &lab.partner.accounts["posthouse-read"], "partner.test")
        }
        _ => (&lab.dns_domain, lab.account("posthouse-read"), "example.test"),
    };
    let domains = node.json(["domain", "list"])?;
    let mut domains = domains.as_array().into_iter().flatten();
    let id = &domains.find(|one| one["name"] == mail_domain).context("no mail domain")?["id"];
    let text = format!(
        "name = '{domain}'\ndirectory_domain = '{domain}'\ncontrollers = ['{}']\ntls = 'kerberos'\n\
         bind_name = '{}'\nbind_password = '{}'\ndomain = {id}\n",
        lab.host(controller),
        reader.upn,
        reader.password
    );
    let path = node.scratch().join("forest.toml");
    std::fs::write(&path, text)?;
    add_connection(node, &path.display().to_string(), domain).map(drop)
}

#[test]
fn members_from_a_trusted_forest_arrive_whichever_connection_is_first() {
    let (own, partner) = (Controller::Dc1, Controller::Partner);
    lab::run_company(Site::Headquarters, &[own, partner], move |lab| async move {
        let mut show = lab.exec(partner.name(), "samba-tool");
        let shown = output_to_string(&show.args(["group", "show", "consultants"]).output().await?);
        let sid =
            shown.lines().find_map(|line| line.strip_prefix("objectSid: ")).context("no SID")?;
        let members = vec![format!("<SID={sid}>")];
        let contact = AdminOp::AddContact {
            name: "Pat Porter".into(),
            attributes: json!({ "mail": "pat@partner.test" }),
        };
        let join = AdminOp::AddMembers { group: "joint-project".into(), members };
        lab.admin(&[join, contact, group("suppliers", &["Pat Porter"])]).await?;
        for [first, second] in [[own, partner], [partner, own]] {
            let node = TestNode::start()?;
            node.json(["domain", "add", "partner.test"])?;
            connect_forest(&node, &lab, first)?;
            let missing = "joint-project lacks members from another Active Directory domain (2)";
            let status = findings(&node)?;
            let is_named = status.contains(missing) && status.contains("in ad.partner.test");
            ensure!(is_named == (first == own), "{status}");

            connect_forest(&node, &lab, second)?;
            node.json(["source", "sync", &lab.dns_domain])?;
            let expected = ["alice", "alice@partner.test", "pat@partner.test"];
            assert_eq!(recipients(&node, "joint-project")?, expected);
            let resolved = node.json(["resolve", "suppliers@example.test"])?;
            ensure!(resolved["targets"][0]["user"].is_string(), "{resolved}");
            let status = findings(&node)?;
            ensure!(!status.contains(missing) && !status.contains("pat@"), "{status}");
        }
        Ok(())
    });
}
