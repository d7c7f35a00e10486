//! The main job: a user of a real Active Directory signs on to a whole node with a ticket or a password, gets
//! mail, sends mail, and finds colleagues, with clients as they are in use.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    clients::{Person, mapped, printed, wait_for},
    lab::{self, AdLab, AdminOp},
    node::{NodeOptions, TestNode},
};
use tokio::process::Command;

const HOST: &str = "mail.example.test";

/// A node on the well-known ports of the lab's mail host, with the lab's directory mapped and its keytab in use.
fn node(lab: &AdLab, options: NodeOptions) -> Result<TestNode> {
    let more_answers = lab.answers();
    TestNode::with(NodeOptions { more_answers, listen: Some("standard"), ..options })
}

#[test]
fn a_domain_user_with_a_ticket_has_mail_sign_on_and_the_address_book() {
    lab::run(|lab| async move {
        let node = node(&lab, NodeOptions::default())?;
        mapped(&node, "alice").await?;
        let ccache = lab.kinit("alice").await?;
        let (node, ccache, realm) = (&node, ccache.as_str(), lab.realm.as_str());
        let alice = Person { node, host: HOST, name: "alice", realm, ccache };
        alice.reads_mail(&lab.account("alice").password).await?;
        alice.sends_mail().await?;
        for (mechanism, filter) in [
            ("GSSAPI", "(cn=*ob*)"),
            ("GSS-SPNEGO", "(mail=bo*)"),
            ("GSSAPI", "(telephoneNumber=*30*)"),
        ] {
            let found = alice.finds(mechanism, filter, &["mail"]).await?;
            ensure!(found.contains("@example.test"), "{mechanism} {filter}: {found}");
        }
        let mut anonymous = alice.command("ldapsearch");
        anonymous.args(["-LLL", "-x", "-ZZ", "-H", &format!("ldap://{HOST}"), "-b", "", "(cn=*)"]);
        let found = printed(&mut anonymous, "").await?;
        ensure!(!found.contains("@example.test"), "anonymous search: {found}");
        alice.opens_pages().await?;
        alice.browses().await
    });
}

/// The newest explanation for a user, as the administrator sees it.
async fn explanation(node: &TestNode, name: &str) -> Result<String> {
    let look = async || {
        let output = node.command(["auth", "explain", name, "--limit", "1"]).ok()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        text.contains('→').then_some(text)
    };
    wait_for(&format!("an explanation for {name}"), look).await.with_context(|| node.log())
}

async fn imap_password(node: &TestNode, name: &str, password: &str) -> Result<String> {
    let user = format!("{name}@example.test:{password}");
    let mut curl = Command::new("curl");
    curl.args([
        "-sS",
        "--cacert",
        &node.ca().display().to_string(),
        "--login-options",
        "AUTH=PLAIN",
    ]);
    curl.args(["-u", &user, &format!("imaps://{HOST}/INBOX")]);
    printed(&mut curl, "").await
}

#[test]
fn each_refused_sign_on_is_explained_to_the_administrator_only() {
    lab::run(|lab| async move {
        let node = node(&lab, NodeOptions::default())?;
        mapped(&node, "alice").await?;
        let right = |name: &str| lab.account(name).password.clone();
        let cases = [
            ("alice", "wrong-password-1".to_owned(), "password"),
            ("disabled", right("disabled"), "disabled"),
            ("expired", right("expired"), "expired"),
            ("oldpass", right("oldpass"), "password has expired"),
        ];
        let mut public = std::collections::BTreeSet::new();
        for (name, password, cause) in cases {
            public.insert(imap_password(&node, name, &password).await?);
            let explained = explanation(&node, name).await?;
            ensure!(explained.to_lowercase().contains(cause), "{name}: {explained}");
        }
        ensure!(public.len() == 1, "the client must not learn the cause: {public:?}");
        Ok(())
    });
}

#[test]
fn a_user_disabled_in_the_directory_is_signed_out_of_a_running_session() {
    lab::run(|lab| async move {
        let node = node(&lab, NodeOptions::default())?;
        mapped(&node, "alice").await?;
        node.json(["setting", "set", "sources.interval_seconds", "5"]).ok();
        let password = lab.account("alice").password.clone();
        let mut imap = posthouse_tests::wire::Imap(posthouse_tests::wire::Lines::tls(
            node.port("imaps"),
            &node.ca(),
        )?);
        imap.0.line()?;
        imap.ok(&format!("LOGIN alice {password}"))?;
        imap.ok("SELECT INBOX")?;
        imap.0.send(b"i IDLE\r\n")?;
        let idling = imap.0.line()?;
        ensure!(idling.starts_with('+'), "{idling}");
        lab.admin(&[AdminOp::Disable { name: "alice".into() }]).await?;
        let begin = Instant::now();
        node.json(["source", "sync", &lab.dns_domain])?;
        let bye = tokio::task::spawn_blocking(move || imap.0.line()).await??;
        ensure!(bye.starts_with("* BYE"), "{bye}");
        ensure!(begin.elapsed() < Duration::from_secs(60), "{:?}", begin.elapsed());
        Ok(())
    });
}

#[test]
fn a_clock_that_is_ten_minutes_off_is_named_as_the_cause() {
    lab::run(|lab| async move {
        let options = NodeOptions {
            wrapper: ["faketime", "-f", "+10m"].map(str::to_owned).to_vec(),
            environment: vec![("DONT_FAKE_MONOTONIC".into(), "1".into())],
            ..NodeOptions::default()
        };
        let node = node(&lab, options)?;
        mapped(&node, "alice").await?;
        let ccache = lab.kinit("alice").await?;
        let mut imtest = Command::new("/usr/lib/cyrus/bin/imtest");
        imtest.env("KRB5CCNAME", ccache).args(["-m", "GSSAPI", "-u", "alice", "-a", "alice", HOST]);
        let printed = printed(&mut imtest, ". LOGOUT\r\n").await?;
        ensure!(!printed.contains("Authenticated."), "{printed}");
        let explained = explanation(&node, "last").await?;
        ensure!(explained.to_lowercase().contains("clock"), "{explained}");
        Ok(())
    });
}
