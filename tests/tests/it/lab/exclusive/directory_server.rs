//! Tests sync from 389 Directory Server with 6,500 users and its default access rules, under which
//! users can read less of their own entries than others can.
//!
//! Requires root; see `tests/lab/README.md`.

use std::time::Duration;

use anyhow::{Result, ensure};
use posthouse_tests::{
    clients::output_to_string,
    directory_checks::{
        MAX_SYNC_DELAY, SoftAssertions, imap_login, recipients, search_address_book,
        shorten_sync_interval,
    },
    ds::{self, DsLab, MANAGER},
    node::{NodeOptions, TestNode, USERS},
};

/// The initial sync creates thousands of accounts, in an unoptimised build and alongside other
/// tests.
const INITIAL_SYNC_TIMEOUT: Duration = Duration::from_secs(180);

fn node(lab: &DsLab) -> Result<TestNode> {
    let extra_answers = format!(
        "[directory]\nkind = 'ldap'\ndomain = 'corp.example.test'\ncontrollers = ['{}']\nca_file = '{}'\nbase = '{}'\n\
         bind_name = '{MANAGER}'\nbind_password = '{}'\n",
        lab.host,
        lab.ca.display(),
        lab.base,
        lab.manager_password
    );
    TestNode::with(NodeOptions { extra_answers, ..NodeOptions::default() })
}

/// Returns the number of users that have been mapped from the directory.
fn mapped_user_count(node: &TestNode) -> Result<usize> {
    let total = node.json(["user", "list", "--limit", "1"])?["total"].as_u64().unwrap_or_default();
    Ok(usize::try_from(total)?.saturating_sub(USERS.len()))
}

/// Switches the source to another bind account, runs a sync and returns its output.
fn sync_as(node: &TestNode, lab: &DsLab, name: &str) -> Result<String> {
    let file = node.scratch().join("password");
    std::fs::write(&file, &lab.reader_password)?;
    let [file, name] = [file.display().to_string(), format!("bind_name={}", lab.reader_dn(name))];
    let set =
        node.command(["source", "set", "corp.example.test", &name, "--password-file", &file])?;
    ensure!(set.status.success(), "{}", output_to_string(&set));
    Ok(output_to_string(&node.command(["source", "sync", "corp.example.test"])?))
}

#[test]
fn thousands_of_users_sync_and_log_in_with_any_bind_account() {
    ds::run(|lab| async move {
        let node = node(&lab)?;
        shorten_sync_interval(&node)?;
        let mut checks = SoftAssertions::default();
        checks
            .eventually(INITIAL_SYNC_TIMEOUT, "all are mapped", || {
                Ok(mapped_user_count(&node)? == lab.people)
            })
            .await?;
        let expect_login = |name: &str, when: &str, checks: &mut SoftAssertions| -> Result<()> {
            let refused = imap_login(&node, name, &lab.password(name))?.err();
            checks.check(refused.is_none(), || format!("{name} {when}: {refused:?}"));
            Ok(())
        };
        expect_login("dora", "after the first reading", &mut checks)?;
        for (name, password, code) in
            [("dora", "wrong", "wrong-password"), ("locked", "Locked-Corp-2026", "locked-out")]
        {
            let refused = imap_login(&node, name, password)?.err();
            checks.check(refused.as_deref() == Some(code), || format!("{name}: {refused:?}"));
        }

        // As recommended after a server upgrade, every entry gets entryUUID as a second key. A new
        // user has it from the start.
        lab.modify(&format!(
            "dn: cn=keys,cn=entryuuid task,cn=tasks,cn=config\nchangetype: add\nobjectClass: top\n\
             objectClass: extensibleObject\ncn: keys\nbasedn: {0}\nfilter: (objectClass=posixAccount)\n\n\
             dn: uid=gina,ou=people,{0}\nchangetype: add\nobjectClass: top\nobjectClass: nsPerson\n\
             objectClass: nsAccount\nobjectClass: nsOrgPerson\nobjectClass: posixAccount\nuid: gina\n\
             cn: Gina Berg\ndisplayName: Gina Berg\nuidNumber: 1900\ngidNumber: 100\n\
             homeDirectory: /home/gina\nmail: gina@example.test\nuserPassword: {1}\n\n",
            lab.base,
            lab.password("gina")
        ))
        .await?;
        expect_login("emil", "with a second key", &mut checks)?;
        checks
            .eventually(MAX_SYNC_DELAY, "somebody new is mapped", || {
                Ok(mapped_user_count(&node)? == lab.people + 1)
            })
            .await?;
        for name in ["dora", "emil", "gina"] {
            expect_login(name, "after the next reading", &mut checks)?;
        }

        // Ordinary bind accounts can see only one of the keys. The first account is incompletely
        // configured.
        let output_text = sync_as(&node, &lab, "half-read")?;
        checks.check(output_text.contains("nsLookThroughLimit"), || {
            format!("the limit has no name: {output_text}")
        });
        let output_text = sync_as(&node, &lab, "posthouse-read")?;
        let problem = node.json(["source", "list"])?[0]["problem"].to_string();
        checks
            .check(problem == "\"\"", || format!("read as anybody reads: {output_text} {problem}"));
        for name in ["dora", "emil", "frieda", "gina"] {
            expect_login(name, "read as anybody reads", &mut checks)?;
        }
        let found = search_address_book(&node, "(mail=gina@example.test)", "displayName")?;
        checks.check(found == ["Gina Berg"], || format!("the address book has {found:?}"));
        let found = recipients(&node, "u6000@example.test")?;
        checks.check(found == ["u6000@example.test"], || format!("u6000@ goes to {found:?}"));
        checks.finish()
    });
}
