//! Tests the rename of an organizational unit in OpenLDAP, which changes the DN of every entry
//! below it but none of their modification times.
//!
//! Requires root; see `tests/lab/README.md`.

use anyhow::Result;
use posthouse_tests::{
    clients::mapped,
    company::{PROMISE, Wrong, finds, hurry, recipients, signs_on},
    node::{NodeOptions, TestNode},
    od::{self, OdLab},
};

fn node(lab: &OdLab) -> Result<TestNode> {
    let more_answers = format!(
        "[directory]\nkind = 'ldap'\ndomain = '{}'\ncontrollers = ['{}']\nca_file = '{}'\nbase = '{}'\nbind_name = '{}'\n\
         bind_password = '{}'\n",
        lab.corp.domain,
        lab.host,
        lab.ca.display(),
        lab.corp.base,
        lab.corp.reader,
        lab.reader_password
    );
    TestNode::with(NodeOptions { more_answers, ..NodeOptions::default() })
}

#[test]
fn whoever_is_in_a_renamed_branch_signs_on_at_once_and_is_in_the_groups_within_a_minute() {
    od::run(|lab| async move {
        let node = node(&lab)?;
        hurry(&node)?;
        mapped(&node, "zoe").await?;
        let mut wrong = Wrong::default();
        let good = |name: &str, when: &str, wrong: &mut Wrong| -> Result<()> {
            let refused = signs_on(&node, name, &lab.passwords[&format!("{name}@corp")])?.err();
            wrong.unless(refused.is_none(), || format!("{name} {when}: {refused:?}"));
            Ok(())
        };
        good("john", "before", &mut wrong)?;
        let base = &lab.corp.base;
        let rename = format!(
            "dn: ou=people,{base}\nchangetype: modrdn\nnewrdn: ou=staff\ndeleteoldrdn: 1\n\n"
        );
        lab.modify(&lab.corp, &rename).await?;
        // John has logged in before, and Zoe has not.
        good("john", "right after it", &mut wrong)?;
        good("zoe", "right after it", &mut wrong)?;
        let refused = signs_on(&node, "john", "wrong")?.err();
        wrong.unless(refused.as_deref() == Some("wrong-password"), || {
            format!("a wrong password: {refused:?}")
        });

        // This server does not update member DNs itself, so an administrator does.
        let members = format!(
            "dn: cn=sales,ou=groups,{base}\nchangetype: modify\nreplace: mail\n\
             mail: sales@example.test\n-\nreplace: member\n\
             member: cn=Doe\\, John,ou=staff,{base}\n\n"
        );
        lab.modify(&lab.corp, &members).await?;
        let in_group = || Ok(recipients(&node, "sales@example.test")? == ["john@example.test"]);
        wrong.within(PROMISE, "a member is known by the new name", in_group).await?;
        good("zoe", "after a while", &mut wrong)?;
        let found = finds(&node, "(mail=john@example.test)", "mail")?;
        wrong.unless(found == ["john@example.test"], || format!("the address book has {found:?}"));
        wrong.end()
    });
}
