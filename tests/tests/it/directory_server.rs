//! Tests sync from 389 Directory Server with 6,500 users and its default access rules, under which
//! users can read less of their own entries than others can.
//!
//! Requires root; see `tests/lab/README.md`.

use std::time::Duration;

use anyhow::{Result, ensure};
use posthouse_tests::{
    clients::text,
    company::{PROMISE, Wrong, finds, hurry, recipients, signs_on},
    ds::{self, DsLab, MANAGER},
    node::{NodeOptions, TestNode, USERS},
};

/// The initial sync creates thousands of accounts, in an unoptimised build and alongside other
/// tests.
const FIRST_READING: Duration = Duration::from_secs(180);

fn node(lab: &DsLab) -> Result<TestNode> {
    let more_answers = format!(
        "[directory]\nkind = 'ldap'\ndomain = 'corp.example.test'\ncontrollers = ['{}']\nca_file = '{}'\nbase = '{}'\n\
         bind_name = '{MANAGER}'\nbind_password = '{}'\n",
        lab.host,
        lab.ca.display(),
        lab.base,
        lab.manager_password
    );
    TestNode::with(NodeOptions { more_answers, ..NodeOptions::default() })
}

/// Returns the number of users that have been mapped from the directory.
fn mapped(node: &TestNode) -> Result<usize> {
    let total = node.json(["user", "list", "--limit", "1"])?["total"].as_u64().unwrap_or_default();
    Ok(usize::try_from(total)?.saturating_sub(USERS.len()))
}

/// Switches the source to another bind account, runs a sync and returns its output.
fn read_as(node: &TestNode, lab: &DsLab, name: &str) -> Result<String> {
    let file = node.scratch().join("password");
    std::fs::write(&file, &lab.reader_password)?;
    let [file, name] = [file.display().to_string(), format!("bind_name={}", lab.reader(name))];
    let set =
        node.command(["source", "set", "corp.example.test", &name, "--password-file", &file])?;
    ensure!(set.status.success(), "{}", text(&set));
    Ok(text(&node.command(["source", "sync", "corp.example.test"])?))
}

#[test]
fn six_thousand_people_are_mapped_and_sign_on_whoever_reads_the_directory() {
    ds::run(|lab| async move {
        let node = node(&lab)?;
        hurry(&node)?;
        let mut wrong = Wrong::default();
        wrong.within(FIRST_READING, "all are mapped", || Ok(mapped(&node)? == lab.people)).await?;
        let good = |name: &str, when: &str, wrong: &mut Wrong| -> Result<()> {
            let refused = signs_on(&node, name, &lab.password(name))?.err();
            wrong.unless(refused.is_none(), || format!("{name} {when}: {refused:?}"));
            Ok(())
        };
        good("dora", "after the first reading", &mut wrong)?;
        for (name, password, code) in
            [("dora", "wrong", "wrong-password"), ("locked", "Locked-Corp-2026", "locked-out")]
        {
            let refused = signs_on(&node, name, password)?.err();
            wrong.unless(refused.as_deref() == Some(code), || format!("{name}: {refused:?}"));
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
        good("emil", "with a second key", &mut wrong)?;
        wrong
            .within(PROMISE, "somebody new is mapped", || Ok(mapped(&node)? == lab.people + 1))
            .await?;
        for name in ["dora", "emil", "gina"] {
            good(name, "after the next reading", &mut wrong)?;
        }

        // Ordinary bind accounts can see only one of the keys. The first account is incompletely
        // configured.
        let said = read_as(&node, &lab, "half-read")?;
        wrong.unless(said.contains("nsLookThroughLimit"), || {
            format!("the limit has no name: {said}")
        });
        let said = read_as(&node, &lab, "posthouse-read")?;
        let problem = node.json(["source", "list"])?[0]["problem"].to_string();
        wrong.unless(problem == "\"\"", || format!("read as anybody reads: {said} {problem}"));
        for name in ["dora", "emil", "frieda", "gina"] {
            good(name, "read as anybody reads", &mut wrong)?;
        }
        let found = finds(&node, "(mail=gina@example.test)", "displayName")?;
        wrong.unless(found == ["Gina Berg"], || format!("the address book has {found:?}"));
        let found = recipients(&node, "u6000@example.test")?;
        wrong.unless(found == ["u6000@example.test"], || format!("u6000@ goes to {found:?}"));
        wrong.end()
    });
}
