//! Copies a joined installation with every kind of configuration to a new one, through its export.
//!
//! Requires root; see `tests/lab/README.md`.

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::output_to_string,
    lab::{self, AdLab, AdminOp},
    node::{NodeOptions, PASSWORD, TestNode, server_binary},
};
use serde_json::json;

use super::{ad_join::release_spns, transports::trust_answer};

const EVERY_KIND: &str = include_str!("../../../../node/admin/config/tests/every-kind.toml");
/// This lab has no identity provider and no address service, and a new cluster has no public folder.
const UNAVAILABLE: [&str; 3] = ["oidc", "floating_addresses", "newsgroups"];
/// Only this unit is synchronised, because the lab's other accounts have the names of local ones.
const UNIT: &str = "Configured";

fn section_of(line: &str) -> Option<&str> {
    line.strip_prefix('[')?.trim_start_matches('[').split(['.', ']']).next()
}

fn configuration(backups: &Path) -> String {
    let mut is_kept = true;
    let lines = EVERY_KIND.split_inclusive('\n').filter(|line| {
        is_kept = section_of(line).map_or(is_kept, |section| !UNAVAILABLE.contains(&section));
        is_kept
    });
    let text = lines.collect::<String>().replace("staff@", "crew@");
    text.replace("/srv/backup", &backups.display().to_string())
}

/// Adds the directory's accounts to which the file refers.
async fn add_accounts(lab: &AdLab) -> Result<()> {
    let mail = |name: &str| json!({ "mail": format!("{name}@example.test") });
    let mut operations = vec![AdminOp::AddOu { name: UNIT.into() }];
    for (name, recipient_type) in [("dora", "1"), ("support", "4"), ("canteen", "16")] {
        let mut attributes = mail(name);
        attributes["msExchRecipientTypeDetails"] = recipient_type.into();
        if name == "canteen" {
            attributes["msExchRecipientDisplayType"] = "7".into();
        }
        operations.push(AdminOp::AddUser { name: name.into(), password: None, attributes });
        // Exchange disables the accounts of shared mailboxes and rooms.
        operations.extend((name != "dora").then(|| AdminOp::Disable { name: name.into() }));
    }
    let attributes = json!({ "mail": "auditor@partner.test" });
    operations.push(AdminOp::AddContact { name: "auditor".into(), attributes });
    let members = vec!["dora".to_owned()];
    operations.push(AdminOp::AddGroup { name: "crew".into(), members, attributes: mail("crew") });
    for name in ["dora", "support", "canteen", "auditor", "crew"] {
        operations.push(AdminOp::Move { name: name.into(), ou: format!("OU={UNIT}") });
    }
    lab.admin(&operations).await
}

/// Returns a valid value for each variable to which a file refers.
fn variables(text: &str, lab: &AdLab) -> Vec<(String, String)> {
    let names = text.split("env = \"").skip(1).filter_map(|rest| rest.split('"').next());
    let with_value = |name: &str| {
        let has = |words: &[&str]| words.iter().any(|word| name.contains(word));
        let value = if has(&["JOIN", "DIRECTORIES"]) {
            if name.ends_with("USER") { "Administrator".into() } else { lab.admin_password.clone() }
        } else if has(&["BLOCK_LISTS", "DNSBL"]) {
            format!("{}.dnsbl.example.test", "k".repeat(26))
        } else if has(&["SIGNING"]) {
            format!("whsec_{}", "c2lnbmVk".repeat(4))
        } else if has(&["WEBHOOK", "URL"]) {
            "https://localhost:9/hook".to_owned()
        } else {
            PASSWORD.to_owned()
        };
        (name.to_owned(), value)
    };
    names.map(with_value).collect()
}

fn export(node: &TestNode) -> Result<String> {
    Ok(node.json(["config", "export"])?["text"].as_str().context("no text")?.to_owned())
}

/// Returns the export of a node that one answers file has set up, joined and configured.
fn export_after_first_boot(lab: &AdLab, file: &Path) -> Result<String> {
    let extra_answers = format!(
        "[directory]\ndomain = '{}'\nbase = 'OU={UNIT},{}'\n{}\n\
         [directory.join]\nuser = 'Administrator'\npassword = '{}'\ncomputer = 'MAIL'\n\
         [configuration]\nfile = '{}'\n",
        lab.dns_domain,
        lab.base_dn,
        trust_answer(lab),
        lab.admin_password,
        file.display()
    );
    let environment = variables(&fs::read_to_string(file)?, lab);
    let options = NodeOptions { extra_answers, environment, ..NodeOptions::default() };
    let node = TestNode::with(options)?;
    let result = node.wait_for_log(&["the configuration of the answers file"])?;
    ensure!(result.contains("applied the"), "{}", node.log());
    export(&node)
}

#[test]
fn export_of_every_kind_is_the_same_after_it_is_applied_to_a_new_cluster() {
    lab::run_exchange(|lab| async move {
        let scratch = tempfile::tempdir()?;
        let (file, backups) = (scratch.path().join("mail.toml"), scratch.path().join("backups"));
        let text = configuration(&backups);
        fs::write(&file, &text)?;
        fs::create_dir(&backups)?;
        release_spns(&lab).await?;
        add_accounts(&lab).await?;
        let first = export_after_first_boot(&lab, &file)?;
        for section in text.lines().filter_map(section_of) {
            let is_exported = first.lines().any(|line| section_of(line) == Some(section));
            ensure!(is_exported, "{section} is missing in:\n{first}");
        }
        ensure!(!first.contains(PASSWORD) && !first.contains(&lab.admin_password), "{first}");

        // The first cluster is gone, and so is what it had outside itself.
        lab.admin(&[AdminOp::Delete { name: "MAIL$".into() }]).await?;
        fs::remove_dir_all(&backups)?;
        fs::create_dir(&backups)?;
        fs::write(&file, &first)?;
        let node = TestNode::start()?;
        for code in [3, 0] {
            let mut apply = Command::new(server_binary());
            apply.args(["config", "apply", "--yes", "--exit-code"]).arg(&file);
            let output =
                apply.arg("--data").arg(node.data()).envs(variables(&first, &lab)).output()?;
            ensure!(output.status.code() == Some(code), "{}", output_to_string(&output));
        }
        assert_eq!(export(&node)?, first);
        Ok(())
    });
}
