//! Tests the rename of an organizational unit in OpenLDAP, which changes the DN of every entry
//! below it but none of their modification times.
//!
//! Requires root; see `tests/lab/README.md`.

use anyhow::Result;
use posthouse_tests::{
    clients::wait_for_mapped_user,
    directory_checks::{
        MAX_SYNC_DELAY, SoftAssertions, imap_login, recipients, search_address_book,
        shorten_sync_interval,
    },
    node::{NodeOptions, TestNode},
    od::{self, OdLab},
};

fn node(lab: &OdLab) -> Result<TestNode> {
    let extra_answers = format!(
        "[directory]\nkind = 'ldap'\ndomain = '{}'\ncontrollers = ['{}']\nca_file = '{}'\nbase = '{}'\nbind_name = '{}'\n\
         bind_password = '{}'\n",
        lab.corp.domain,
        lab.host,
        lab.ca.display(),
        lab.corp.base,
        lab.corp.reader,
        lab.reader_password
    );
    TestNode::with(NodeOptions { extra_answers, ..NodeOptions::default() })
}

#[test]
fn renamed_subtree_keeps_logins_and_updates_groups_within_a_minute() {
    od::run(|lab| async move {
        let node = node(&lab)?;
        shorten_sync_interval(&node)?;
        wait_for_mapped_user(&node, "zoe").await?;
        let mut checks = SoftAssertions::default();
        let expect_login = |name: &str, when: &str, checks: &mut SoftAssertions| -> Result<()> {
            let refused = imap_login(&node, name, &lab.passwords[&format!("{name}@corp")])?.err();
            checks.check(refused.is_none(), || format!("{name} {when}: {refused:?}"));
            Ok(())
        };
        expect_login("john", "before", &mut checks)?;
        let base = &lab.corp.base;
        let rename = format!(
            "dn: ou=people,{base}\nchangetype: modrdn\nnewrdn: ou=staff\ndeleteoldrdn: 1\n\n"
        );
        lab.modify(&lab.corp, &rename).await?;
        // John has logged in before, and Zoe has not.
        expect_login("john", "right after it", &mut checks)?;
        expect_login("zoe", "right after it", &mut checks)?;
        let refused = imap_login(&node, "john", "wrong")?.err();
        checks.check(refused.as_deref() == Some("wrong-password"), || {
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
        checks.eventually(MAX_SYNC_DELAY, "a member is known by the new name", in_group).await?;
        expect_login("zoe", "after a while", &mut checks)?;
        let found = search_address_book(&node, "(mail=john@example.test)", "mail")?;
        checks.check(found == ["john@example.test"], || format!("the address book has {found:?}"));
        checks.finish()
    });
}
