//! The configuration file: its commands, the manual's Ansible example, and the answers file that
//! includes one.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::{output_to_string, scenario_command},
    cluster::{TIMEOUT, wait},
    node::{NodeOptions, PASSWORD, TestNode, server_binary},
};
use serde_json::Value;

const MANUAL: &str = include_str!("../../../../docs/guide/configuration-file.md");
const RELAY_PASSWORD: &str = "canary-of-the-relay";
const PENDING: &str = "configuration-pending";

/// Returns the manual's first example in a language, for the domain and the network of the tests.
fn example(language: &str) -> String {
    let (_, rest) = MANUAL.split_once(&format!("```{language}\n")).unwrap();
    let (text, _) = rest.split_once("```").unwrap();
    text.replace("smtp.example.net", "127.0.0.1").replace("@example.com", "@example.test")
}

/// Writes the manual's configuration to `site/mail.toml`, with the secret file that it needs.
fn write_example(folder: &Path) -> Result<()> {
    fs::create_dir_all(folder.join("site/secrets"))?;
    fs::write(folder.join("site/secrets/relay"), format!("{RELAY_PASSWORD}\n"))?;
    Ok(fs::write(folder.join("site/mail.toml"), example("toml"))?)
}

/// Runs a command in `folder` that must exit with `code`, and returns all its output.
#[track_caller]
fn run(folder: &Path, line: &str, variables: &[(&str, &str)], code: i32) -> String {
    let mut command = Command::new(server_binary());
    command.args(line.split(' ')).args(["--data", "data"]).current_dir(folder);
    let output = command.envs(variables.iter().copied()).stdin(Stdio::null()).output().unwrap();
    let text = output_to_string(&output);
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    assert!(!text.contains(RELAY_PASSWORD) && !text.contains(PASSWORD), "{line}: {text}");
    text
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in:\n{text}");
}

#[test]
fn commands_plan_apply_and_tell_changed_from_unchanged() -> Result<()> {
    let node = TestNode::start()?;
    let folder = node.scratch();
    write_example(folder)?;
    let config = |line: &str, code| run(folder, &format!("config {line}"), &[], code);
    let with_password = |line: &str, code| {
        run(folder, &format!("config {line}"), &[("ALICE_PASSWORD", PASSWORD)], code)
    };
    let plan_id = || -> Result<String> {
        let plan: Value = serde_json::from_str(&with_password("diff site/mail.toml --json", 3))?;
        assert_eq!(plan["changed"], true);
        Ok(plan["id"].as_str().context("no id")?.to_owned())
    };

    fs::write(folder.join("typo.toml"), "[users.\"bob@example.test\"]\ndisplay_nam = 'B'\n")?;
    assert_has(&config("apply typo.toml --yes", 1), &["typo.toml:2: ", "display_name"]);
    assert_has(&config("diff site/mail.toml", 3), &["+ users.\"alice@example.test\"", "to add"]);
    assert_has(&config("apply site/mail.toml --yes", 1), &["env:ALICE_PASSWORD", "not set"]);
    assert_has(&with_password("apply site/mail.toml", 1), &["nothing was changed", "--yes"]);
    let stale = plan_id()?;
    node.json(["setting", "set", "smtp.max_recipients", "150"])?;
    assert_has(&with_password(&format!("apply site/mail.toml --plan {stale}"), 1), &["stale"]);
    assert!(node.json(["user", "show", "alice"]).is_err());

    let apply = format!("apply site/mail.toml --exit-code --plan {}", plan_id()?);
    assert_has(&with_password(&apply, 3), &["Applied: "]);
    let again = with_password("apply site/mail.toml --exit-code --json", 0);
    assert_eq!(serde_json::from_str::<Value>(&again)?["changed"], false);

    // The stored secret is compared without the line break, and only if it is available.
    let secret = folder.join("site/secrets/relay");
    fs::write(&secret, RELAY_PASSWORD)?;
    config("diff site/mail.toml", 0);
    fs::write(&secret, "another")?;
    assert_has(&config("diff site/mail.toml", 3), &["~ relay"]);
    fs::remove_file(&secret)?;
    assert_has(&config("apply site/mail.toml", 0), &["not compared", "file:secrets/relay"]);

    assert_has(&config("export --output all.toml", 0), &["saved"]);
    assert_eq!(fs::read_to_string(folder.join("all.toml"))?, config("export", 0));
    config("diff all.toml --prune", 0);
    assert_has(&config("pin all.toml", 0), &["was pinned", "matches"]);
    assert_has(&config("history alice", 0), &["+ users.\"alice@example.test\""]);
    node.json(["user", "set", "alice", "display_name=Other"])?;
    assert_has(&config("pin", 0), &["differs", "with --prune", "Other"]);
    let change = node.json(["config", "history", "alice"])?["changes"][0]["id"].to_string();
    config(&format!("restore {change} --yes --exit-code"), 3);
    assert_eq!(node.json(["user", "show", "alice"])?["display_name"], "Alice Example");
    assert_eq!(node.json(["config", "unpin"])?["changed"], true);
    assert_eq!(node.json(["config", "unpin"])?["changed"], false);
    Ok(())
}

#[test]
fn ansible_example_in_the_manual_changes_nothing_the_second_time() -> Result<()> {
    let node = TestNode::start()?;
    write_example(node.scratch())?;
    let url = format!("https://localhost:{}", node.port("https").port());
    let playbook = node.scratch().join("site/mail.yml");
    fs::write(&playbook, example("yaml").replace("https://mail.example.com", &url))?;
    let token = node.json(["token", "add", "ansible", "--owner", "admin", "--role", "full"])?;
    let programs = node.scratch().join("bin");
    fs::create_dir(&programs)?;
    std::os::unix::fs::symlink(server_binary().canonicalize()?, programs.join("posthouse"))?;

    for recap in ["ok=1 changed=1 unreachable=0 failed=0", "ok=1 changed=0 unreachable=0 failed=0"]
    {
        let mut ansible = scenario_command(&node, Path::new("ansible-playbook"));
        ansible.arg(&playbook).current_dir(node.scratch());
        ansible.env("PATH", format!("{}:/usr/bin:/bin", programs.display()));
        ansible.env("ANSIBLE_REMOTE_TEMP", node.scratch().join("ansible"));
        ansible.env("POSTHOUSE_TOKEN", token["token"].as_str().context("no token")?);
        ansible.env("POSTHOUSE_CA_FILE", node.ca()).env("ALICE_PASSWORD", PASSWORD);
        let output = output_to_string(&ansible.output()?);
        let words = output.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains(recap), "{output}");
        assert_eq!(node.json(["user", "show", "alice"])?["display_name"], "Alice Example");
    }
    Ok(())
}

/// Returns the files below `folder` that contain a secret of the example.
fn files_with_secrets(folder: &Path) -> Result<String> {
    let mut grep = Command::new("grep");
    let output = grep.args(["-rlF", "-e", RELAY_PASSWORD, "-e", PASSWORD]).arg(folder).output()?;
    Ok(String::from_utf8(output.stdout)?)
}

fn wait_until_concluded(node: &TestNode) -> Result<()> {
    wait(TIMEOUT, || {
        ensure!(!node.data().join(PENDING).exists(), "still pending:\n{}", node.log());
        Ok(())
    })
}

#[test]
fn setup_checks_the_included_configuration_and_the_next_start_applies_it() -> Result<()> {
    let scratch = tempfile::tempdir()?;
    let (folder, data) = (scratch.path(), scratch.path().join("data"));
    write_example(folder)?;
    fs::write(folder.join("site/typo.toml"), "\n[relai]\n")?;
    let setup = |file: &str, variables: &[(&str, &str)], code| {
        let answers = format!(
            "host = 'mail.example.test'\ndomain = 'example.test'\n\
             administrator = {{ name = 'admin', password = '{PASSWORD}' }}\n\
             [configuration]\nfile = '{file}'\n"
        );
        fs::write(folder.join("site/answers.toml"), answers).unwrap();
        run(folder, "setup --listen free --answers site/answers.toml", variables, code)
    };
    assert_has(&setup("typo.toml", &[], 1), &["typo.toml:2: ", "relay"]);
    assert_has(&setup("mail.toml", &[], 1), &["env:ALICE_PASSWORD"]);
    assert!(!data.join("node.toml").exists());

    setup("mail.toml", &[("ALICE_PASSWORD", PASSWORD)], 0);
    assert!(data.join(PENDING).exists());
    assert_eq!(files_with_secrets(&data)?, "");
    let node = TestNode::with(NodeOptions { data: Some(data.clone()), ..NodeOptions::default() })?;
    wait_until_concluded(&node)?;
    run(folder, "config diff site/mail.toml", &[], 0);
    assert_eq!(files_with_secrets(&data)?, "");
    assert!(!node.log().contains(RELAY_PASSWORD));
    Ok(())
}

#[test]
fn refused_configuration_of_the_answers_raises_a_finding_until_a_file_is_applied() -> Result<()> {
    let group = |member: &str| format!("[groups.\"sales@example.test\"]\nmembers = ['{member}']\n");
    let extra_answers = format!("[configuration]\ntext = '''\n{}'''\n", group("ana@example.test"));
    let mut node = TestNode::with(NodeOptions { extra_answers, ..NodeOptions::default() })?;
    wait_until_concluded(&node)?;
    node.wait_for_log(&["configuration.text:2: ", "anna@example.test"])?;
    node.stop()?;
    node.spawn()?;
    let is_reported = || -> Result<bool> {
        Ok(node.json(["status"])?["problems"].to_string().contains("could not apply the conf"))
    };
    let report = node.data().join("configuration-problem.txt");
    let errors = fs::read(&report)?;
    fs::write(node.scratch().join("mail.toml"), group("anna@example.test"))?;

    // The second time, there is nothing to change.
    for code in [3, 0] {
        run(node.scratch(), "config diff mail.toml", &[], code);
        assert!(is_reported()?);
        run(node.scratch(), "config apply mail.toml --yes --exit-code", &[], code);
        assert!(!is_reported()?);
        fs::write(&report, &errors)?;
    }
    Ok(())
}
