//! Tests how a join chooses and keeps its protection, and its scope and preview.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::{output_to_string, wait_for_mapped_user},
    lab::{self, AdLab},
    node::{NodeOptions, TestNode, server_binary},
    sasl::{TlsChannel, TlsClientConfig, http_request},
    wire::Imap,
};
use serde_json::{Value, json};

use super::ad_join::{administrator, join, join_as_administrator, release_spns};

fn source(node: &TestNode) -> Result<Value> {
    Ok(node.json(["source", "list"])?[0].clone())
}

async fn has_computer_account(lab: &AdLab) -> Result<bool> {
    let output = lab.exec("dc1", "samba-tool").args(["computer", "list"]).output().await?;
    let computers = output_to_string(&output);
    ensure!(computers.contains("DC1$"), "{computers}");
    Ok(computers.contains("POSTHOUSE$"))
}

/// Runs `directory join` without naming any certificate.
fn join_with_defaults(node: &TestNode, lab: &AdLab, extra_args: &[&str]) -> Result<(bool, String)> {
    let file = node.scratch().join("password");
    std::fs::write(&file, &lab.admin_password)?;
    let file = file.display().to_string();
    let args = ["directory", "join", "--domain", &lab.dns_domain, "--user", "Administrator"];
    let output = node.command([&args, &["--password-file", &file][..], extra_args].concat())?;
    Ok((output.status.success(), output_to_string(&output)))
}

#[test]
fn administrator_in_protected_users_joins() {
    lab::run_both(|lab| async move {
        release_spns(&lab).await?;
        let node = TestNode::start()?;
        let wrong = output_to_string(&join(&node, &lab, ("protected-admin", "wrong"), &[])?);
        ensure!(wrong.contains("rejected the name or password"), "{wrong}");
        let password = lab.account("protected-admin").password.as_str();
        if !lab.has_tls {
            let other = join(&node, &lab, ("OTHER\\protected-admin", password), &[])?;
            ensure!(output_to_string(&other).contains("as user@domain"), "{other:?}");
        }
        let joined = join(&node, &lab, ("EXAMPLE\\protected-admin", password), &[])?;
        ensure!(joined.status.success(), "{}", output_to_string(&joined));
        let expected = if lab.has_tls { "ldaps" } else { "kerberos" };
        ensure!(source(&node)?["tls"] == expected, "{}", source(&node)?);
        wait_for_mapped_user(&node, "alice").await?;
        Imap::login(node.port("imaps"), &node.ca(), "alice", &lab.account("alice").password)?;
        ensure!(Imap::login(node.port("imaps"), &node.ca(), "alice", "wrong").is_err());
        Ok(())
    });
}

/// A KDC whose tickets the keytab cannot verify is indistinguishable from a spoofed one.
#[test]
fn expired_password_opens_a_session_only_if_the_kdc_is_authentic() {
    lab::run_without_tls(|lab| async move {
        for (name, keytab, expected) in
            [("oldpass", &lab.old_keytab, 503), ("mustchange", &lab.keytab, 200)]
        {
            let extra_answers =
                lab.answers().replace(&*lab.keytab.to_string_lossy(), &keytab.to_string_lossy());
            let node = TestNode::with(NodeOptions { extra_answers, ..NodeOptions::default() })?;
            wait_for_mapped_user(&node, name).await?;
            let mapping = node.scratch().join("mapping.json");
            std::fs::write(&mapping, r#"{"password_change": "kerberos"}"#)?;
            node.json(["source", "mapping", &lab.dns_domain, "--set", &mapping.to_string_lossy()])?;
            let old = &lab.account(name).password;
            let form = json!({ "name": name, "password": old, "new_password": "Chosen-2027-x" });
            let tls = TlsClientConfig::new(&node.ca(), None)?;
            let mut channel = TlsChannel::open(node.port("https"), &tls)?;
            let headers = ["X-Posthouse-Request: 1", "Content-Type: application/json"];
            let response =
                http_request(&mut channel, "POST /api/v1/session", &headers, &form.to_string())?;
            ensure!(response.status == expected, "{name}: {}\n{}", response.body, node.log());
            // The KDC has made the change in both cases.
            lab.kinit_with(&format!("{name}@{}", lab.dns_domain), "Chosen-2027-x").await?;
        }
        Ok(())
    });
}

#[test]
fn answers_file_is_previewed_without_any_change() {
    lab::run_without_tls(|lab| async move {
        release_spns(&lab).await?;
        let folder = tempfile::tempdir()?;
        let (file, data) = (folder.path().join("answers.toml"), folder.path().join("data"));
        let joining = format!(
            "[directory]\ndomain = '{}'\nbase = 'OU=People'\n\
             [directory.join]\nuser = 'Administrator'\npassword = '{}'\n",
            lab.dns_domain, lab.admin_password
        );
        let conflict = "Conflicts that would arise";
        for (administrator, directory, succeeds, shown, absent) in [
            ("admin", joining.clone(), true, "encrypted with Kerberos", conflict),
            ("alice", joining, true, conflict, "FAIL"),
            ("admin", lab.answers(), true, "dave@example.test", conflict),
            ("no name", lab.answers(), false, "administrator.name", "is valid"),
        ] {
            let own = format!("host = '{}'\ndomain = 'example.test'\n", lab.mail_host);
            let own = format!("{own}[administrator]\nname = '{administrator}'\n");
            std::fs::write(&file, own + &directory)?;
            let mut setup = std::process::Command::new(server_binary());
            setup.args(["setup", "--dry-run", "--answers"]).arg(&file).arg("--data").arg(&data);
            let output = setup.output()?;
            let text = output_to_string(&output);
            ensure!(output.status.success() == succeeds, "{text}");
            ensure!(text.contains(shown) && !text.contains(absent), "{text}");
        }
        ensure!(!data.exists() && !has_computer_account(&lab).await?);
        Ok(())
    });
}

#[test]
fn connection_keeps_its_tls_and_its_ca_when_joining_again() {
    lab::run(|lab| async move {
        release_spns(&lab).await?;
        let node = TestNode::start()?;
        join_as_administrator(&node, &lab, &[])?;
        let before = source(&node)?;
        let (succeeded, output) = join_with_defaults(&node, &lab, &["--replace"])?;
        ensure!(succeeded && source(&node)?["ca"] == before["ca"], "{output}");

        lab.dc_stop().await?;
        let edit = ["-i", "s/tls enabled = yes/tls enabled = no/", "/etc/samba/smb.conf"];
        ensure!(lab.exec("dc1", "sed").args(edit).status().await?.success());
        // The script that starts the controller would wait for the LDAPS port.
        let start = "setsid samba -F -M prefork --no-process-group >/dev/null 2>&1 </dev/null &";
        ensure!(lab.exec("dc1", "sh").args(["-c", start]).status().await?.success());
        let responds = async || lab.kinit("alice").await.ok();
        posthouse_tests::clients::wait_for("the controller", responds).await?;

        let (succeeded, output) = join_with_defaults(&node, &lab, &["--replace"])?;
        ensure!(!succeeded && source(&node)?["tls"] == "ldaps", "{output}");
        ensure!(node.json(["source", "sync", &lab.dns_domain]).is_err());
        let (succeeded, output) = join_with_defaults(&node, &lab, &["--replace", "--kerberos"])?;
        ensure!(succeeded && source(&node)?["tls"] == "kerberos", "{output}");
        node.json(["source", "sync", &lab.dns_domain]).map(drop)
    });
}

#[test]
fn join_previews_and_keeps_its_scope() {
    lab::run_without_tls(|lab| async move {
        release_spns(&lab).await?;
        let node = TestNode::start()?;
        for (args, cause) in [
            (&["--base", "OU=Nowhere"][..], "does not exist"),
            (&["--base", "no DN"], "does not exist"),
            (&["--user-filter", "(mail=*"], "is not an LDAP filter"),
            (&["--ldaps"], "--kerberos"),
        ] {
            let (succeeded, output) = join_with_defaults(&node, &lab, args)?;
            ensure!(!succeeded && output.contains(cause), "{args:?}: {output}");
        }
        let dn = &lab.account("dave").dn;
        let base = dn.split_once(',').context("no parent")?.1;
        let relative = base.strip_suffix(&format!(",{}", lab.base_dn)).context("no OU")?;
        let args = ["--base", relative, "--dry-run", "--json"];
        let preview = join(&node, &lab, administrator(&lab), &args)?;
        let preview: Value =
            serde_json::from_slice(&preview.stdout).with_context(|| output_to_string(&preview))?;
        ensure!(preview["users"] == 1 && preview.to_string().contains("dave"), "{preview}");
        ensure!(preview["warnings"].to_string().contains("sales@example.test"), "{preview}");
        ensure!(!has_computer_account(&lab).await? && node.json(["source", "list"])? == json!([]));

        join_as_administrator(&node, &lab, &["--base", relative])?;
        join_as_administrator(&node, &lab, &["--replace"])?;
        ensure!(has_computer_account(&lab).await? && source(&node)?["base"] == base);
        wait_for_mapped_user(&node, "dave").await?;
        ensure!(node.json(["user", "show", "alice"]).is_err(), "alice is outside the scope");
        Ok(())
    });
}
