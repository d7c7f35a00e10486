//! Tests the explanations of login failures that an administrator sees. It provokes each cause in
//! the guide's table that a real domain controller and real tickets can produce, checks its code,
//! finding and remedy, and prints the table.

use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use posthouse_auth::{LoginOrigin, Service, Step};
use posthouse_directory::key;
use posthouse_tests::{
    auth_fixture::{AuthFixture, GssClient, actor, exchange, origin, python, start_auth_fixture},
    lab::{self, AdLab, AdminOp},
    sasl::{Ntlm, SaslClient as _, Spnego},
};
use serde_json::json;
use tokio::process::Command;

const IMAP_SERVICE: &str = "imap@mail.example.test";

/// The attempts so far, each with its failure code and remedy.
#[derive(Default)]
struct FailureTable {
    rows: Vec<(String, String, String)>,
    /// The number of recorded failures when the last row was added.
    failure_count: usize,
}

impl FailureTable {
    /// Checks that the latest failure has this code, a finding and a remedy.
    fn expect(&mut self, fixture: &AuthFixture, what: &str, code: &str) -> Result<()> {
        let all = fixture.auth.failures(None, usize::MAX);
        ensure!(all.len() > self.failure_count, "{what}: nothing new is kept");
        self.failure_count = all.len();
        let newest = all.into_iter().next();
        let newest = newest.with_context(|| format!("{what}: no failure is kept"))?;
        ensure!(newest.codes == [code], "{what}: {:?} {newest:?}", newest.codes);
        ensure!(!newest.findings.is_empty() && !newest.remedies.is_empty(), "{what}: {newest:?}");
        self.rows.push((what.to_owned(), code.to_owned(), newest.remedies.join(" ")));
        Ok(())
    }

    fn print(&self) {
        println!("| tried | code | remedy |\n| --- | --- | --- |");
        for (what, code, remedy) in &self.rows {
            println!("| {what} | {code} | {remedy} |");
        }
        let mut codes: Vec<_> = self.rows.iter().map(|(_, code, _)| code).collect();
        codes.sort();
        codes.dedup();
        println!("{} causes", codes.len());
        assert!(codes.len() >= 20, "{codes:?}");
    }
}

/// Builds a keytab with one entry (MIT format, version 2).
fn keytab(principal: &str, kvno: u8, etype: u16, key: &[u8]) -> Vec<u8> {
    let (name, realm) = principal.split_once('@').unwrap();
    let parts: Vec<_> = name.split('/').collect();
    let counted = |text: &str| [&(text.len() as u16).to_be_bytes()[..], text.as_bytes()].concat();
    let mut entry = (parts.len() as u16).to_be_bytes().to_vec();
    entry.extend(counted(realm));
    parts.iter().for_each(|part| entry.extend(counted(part)));
    entry.extend([0, 0, 0, 1, 0, 0, 0, 0, kvno]);
    entry.extend(etype.to_be_bytes());
    entry.extend((key.len() as u16).to_be_bytes());
    entry.extend(key);
    [&[5, 2][..], &(entry.len() as u32).to_be_bytes(), &entry].concat()
}

async fn expect_ticket_rejected(
    fixture: &AuthFixture,
    command: Command,
    service: &str,
    origin: LoginOrigin,
) -> Result<()> {
    let client = GssClient::start(command, &["spnego", service])?;
    let got = exchange(fixture, "GSS-SPNEGO", origin, client).await?;
    ensure!(got.is_err(), "{service} was accepted");
    Ok(())
}

async fn put_keytab(fixture: &AuthFixture, keytab: &[u8]) -> Result<()> {
    fixture.auth.put_keytab(actor(), keytab).await.map(drop).map_err(anyhow::Error::msg)
}

fn python_with_clock_offset(lab: &AdLab, ccache: &str, offset: &str) -> Command {
    let mut command = lab.exec("mail", "faketime");
    command.args(["-f", offset, "/usr/bin/python3"]).env("KRB5CCNAME", ccache);
    command.env("DONT_FAKE_MONOTONIC", "1");
    command
}

async fn check_passwords(
    fixture: &mut AuthFixture,
    lab: &AdLab,
    table: &mut FailureTable,
) -> Result<()> {
    for name in ["alice", "disabled", "expired", "oldpass", "mustchange", "locked"] {
        fixture.map_user(lab, name).await?;
    }
    for _ in 0..3 {
        let _ = fixture.password_login("locked", "wrong").await;
    }
    // Samba's KDC has one code for disabled and locked accounts, and the remedy names both.
    let locked = if lab.has_tls { "locked-out" } else { "disabled" };
    for (what, name, password, code) in [
        ("a wrong password", "alice", "wrong", "wrong-password"),
        ("a name that nobody has", "nobody", "wrong", "unknown-user"),
        ("a UPN suffix that is not mapped", "alice@elsewhere.test", "wrong", "unknown-user"),
        ("a disabled account", "disabled", "@disabled", "disabled"),
        ("an account past its end", "expired", "@expired", "expired"),
        ("a password that is too old", "oldpass", "@oldpass", "password-expired"),
        ("a password to be changed", "mustchange", "@mustchange", "password-expired"),
        ("an account locked in the directory", "locked", "@locked", locked),
    ] {
        // `@name` stands for the password of that account.
        let own = password.strip_prefix('@').map(|owner| lab.account(owner).password.clone());
        let got = fixture.password_login(name, own.as_deref().unwrap_or(password)).await;
        ensure!(got.is_err(), "{what} was accepted");
        table.expect(fixture, what, code)?;
    }
    let clear = LoginOrigin::new(Service::Imap, IpAddr::from([10, 77, 0, 1]));
    ensure!(fixture.auth.verify_password("alice", "Alice-Pass-2026", &clear).await.is_err());
    table.expect(fixture, "a password without TLS", "not-offered")?;
    ensure!(fixture.auth.start("NTLM", origin(Service::Imap)).is_err());
    table.expect(fixture, "NTLM while it is off", "ntlm-only")?;
    let mut plain = fixture.auth.start("PLAIN", origin(Service::Imap))?;
    plain.step(b"bob\0alice\0Alice-Pass-2026").await;
    table.expect(fixture, "acting as somebody else", "not-authorized")?;
    let mut plain = fixture.auth.start("PLAIN", origin(Service::Imap))?;
    plain.step(b"no zero").await;
    table.expect(fixture, "bytes that are no message", "malformed")?;
    Ok(())
}

async fn check_keytabs(
    fixture: &AuthFixture,
    lab: &AdLab,
    table: &mut FailureTable,
    ccache: &str,
) -> Result<()> {
    let principal = format!("imap/mail.example.test@{}", lab.realm);
    for (what, keytab, code) in [
        ("a keytab from before a new key", std::fs::read(&lab.old_keytab)?, "old-keytab"),
        ("a keytab without the service", std::fs::read(&lab.other_keytab)?, "name-not-in-keytab"),
        (
            "a keytab of another realm",
            keytab("imap/mail.example.test@ELSEWHERE.TEST", 2, 18, &[7; 32]),
            "other-realm",
        ),
        (
            "a keytab with the realm in small letters",
            keytab("imap/mail.example.test@ad.example.test", 2, 18, &[7; 32]),
            "realm-letters",
        ),
        ("a keytab with a newer key only", keytab(&principal, 9, 18, &[7; 32]), "old-ticket"),
        (
            "a keytab without the encryption type",
            keytab(&principal, 2, 17, &[7; 16]),
            "encryption-type",
        ),
    ] {
        put_keytab(fixture, &keytab).await?;
        expect_ticket_rejected(fixture, python(lab, ccache), IMAP_SERVICE, origin(Service::Imap))
            .await
            .context(what)?;
        table.expect(fixture, what, code)?;
    }
    put_keytab(fixture, &std::fs::read(&lab.keytab)?).await
}

async fn check_tickets(
    fixture: &AuthFixture,
    lab: &AdLab,
    table: &mut FailureTable,
    ccache: &str,
) -> Result<()> {
    let unmapped = lab.kinit("dave").await?;
    let imap = || origin(Service::Imap);
    expect_ticket_rejected(fixture, python(lab, ccache), "HTTP@mail.example.test", imap()).await?;
    table.expect(fixture, "a ticket for another service", "other-service")?;
    expect_ticket_rejected(fixture, python(lab, ccache), "imap@other.example.test", imap()).await?;
    table.expect(fixture, "a ticket for another host", "other-host")?;
    expect_ticket_rejected(fixture, python(lab, &unmapped), IMAP_SERVICE, imap()).await?;
    table.expect(fixture, "a user of the realm who is not mapped", "not-mapped")?;

    let mut client = GssClient::start(python(lab, ccache), &["spnego", IMAP_SERVICE])?;
    let token = client.read_token().await?;
    let mut first = fixture.auth.start("GSS-SPNEGO", imap())?;
    let step = first.step(&token).await;
    ensure!(matches!(step, Step::Done { .. }), "{step:?}");
    fixture.auth.start("GSS-SPNEGO", imap())?.step(&token).await;
    table.expect(fixture, "an authenticator that was used", "replay")?;

    let mut bound = imap();
    bound.channel_binding = Some(vec![0xaa]);
    let client =
        GssClient::start(python(lab, ccache), &["spnego", IMAP_SERVICE, "--bindings", "bb"])?;
    ensure!(exchange(fixture, "GSS-SPNEGO", bound, client).await?.is_err());
    table.expect(fixture, "a TLS connection that ends elsewhere", "channel-binding")?;

    expect_ticket_rejected(
        fixture,
        python_with_clock_offset(lab, ccache, "+10m"),
        IMAP_SERVICE,
        imap(),
    )
    .await?;
    table.expect(fixture, "a client whose clock is 10 minutes ahead", "clock-skew")
}

/// Moves the service's SPN to another account, which first has a key of the same version and later
/// only an RC4 key.
async fn check_spn_on_other_account(
    fixture: &AuthFixture,
    lab: &AdLab,
    table: &mut FailureTable,
) -> Result<()> {
    let modify = |name: &str, attributes| AdminOp::Modify { name: name.into(), attributes };
    let (ours, other) = ("posthouse-mail", "other-service");
    let password = "Other-Pass-2026".to_owned();
    lab.admin(&[
        modify(ours, json!({ "servicePrincipalName": null })),
        modify(other, json!({ "servicePrincipalName": "imap/mail.example.test" })),
        AdminOp::SetPassword { name: other.into(), password },
    ])
    .await?;
    let ccache = lab.kinit("alice").await?;
    expect_ticket_rejected(fixture, python(lab, &ccache), IMAP_SERVICE, origin(Service::Imap))
        .await?;
    table.expect(fixture, "the service's name is on another account", "key-does-not-fit")?;
    lab.admin(&[modify(other, json!({ "msDS-SupportedEncryptionTypes": "4" }))]).await?;
    let ccache = lab.kinit("alice").await?;
    expect_ticket_rejected(fixture, python(lab, &ccache), IMAP_SERVICE, origin(Service::Imap))
        .await?;
    table.expect(fixture, "an account that has RC4 only", "weak-encryption")?;

    // If no account has the SPN, the client gets no ticket and falls back to NTLM.
    lab.admin(&[modify(other, json!({ "servicePrincipalName": null }))]).await?;
    let mut kvno = lab.exec("mail", "kvno");
    let request = kvno.arg("imap/mail.example.test").env("KRB5CCNAME", lab.kinit("alice").await?);
    ensure!(!request.output().await?.status.success(), "there is a ticket");
    let mut without = Spnego(Ntlm::new("EXAMPLE", "alice", "Alice-Pass-2026", None));
    let token = without.initial_response()?.context("no token")?;
    let step = fixture.auth.start("GSS-SPNEGO", origin(Service::Imap))?.step(&token).await;
    ensure!(matches!(step, Step::Failed(_)), "{step:?}");
    table.expect(fixture, "a service whose name no account has", "ntlm-only")
}

#[test]
fn every_login_failure_has_a_code_and_a_remedy() {
    lab::run_both(|lab| async move {
        let mut fixture = start_auth_fixture(&lab).await?;
        let mut table = FailureTable::default();
        // A cached password would allow logins while the controllers are unreachable.
        fixture.set(key::CACHED_PASSWORDS_HOURS, "0").await?;
        check_passwords(&mut fixture, &lab, &mut table).await?;
        let ccache = lab.kinit("alice").await?;
        check_tickets(&fixture, &lab, &mut table, &ccache).await?;
        check_keytabs(&fixture, &lab, &mut table, &ccache).await?;

        fixture.put_source(|source| source.controllers = vec!["127.0.0.1:1".into()]).await?;
        ensure!(fixture.password_login("alice", "Alice-Pass-2026").await.is_err());
        table.expect(&fixture, "no controller that answers", "directory-down")?;
        fixture
            .put_source(|source| {
                source.controllers.clear();
                source.directory_domain = "no.such.test".into();
            })
            .await?;
        ensure!(fixture.password_login("alice", "Alice-Pass-2026").await.is_err());
        table.expect(&fixture, "DNS that knows no controller", "directory-down")?;
        fixture.set(key::LOCKOUT_ACCOUNT, "3").await?;
        fixture
            .put_source(|source| {
                source.controllers.push(lab.dc_host.clone());
                source.directory_domain.clone_from(&lab.dns_domain);
            })
            .await?;
        for number in 0..4 {
            let _ = fixture.password_login("alice", &format!("wrong-{number}")).await;
        }
        ensure!(fixture.password_login("alice", "Alice-Pass-2026").await.is_err());
        table.expect(&fixture, "an account locked here", "locked-out")?;
        check_spn_on_other_account(&fixture, &lab, &mut table).await?;
        table.print();
        Ok(())
    });
}
