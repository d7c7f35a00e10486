//! Tests authentication against a real domain controller: tickets, passwords and the reasons for
//! failures.

use anyhow::{Context, Result, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{AuthError, PasswordChangeError, Service, Step};
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountKind, AccountOrigin, AccountState, Change, SourceSpec, SourceTls, key, new_id,
};
use posthouse_tests::{
    auth_fixture::{AuthFixture, GssClient, actor, exchange, origin, python, start_auth_fixture},
    lab::{self, AdLab, AdminOp},
};

#[test]
fn ticket_authenticates_only_its_user_with_every_mechanism() {
    lab::run_both(|lab| async move {
        let fixture = start_auth_fixture(&lab).await?;
        for name in ["alice", "bob", "heidi"] {
            fixture.map_user(&lab, name).await?;
        }
        let alice = lab.kinit("alice").await?;
        let heidi = lab.kinit_with("heidi@corp.example.test", "Heidi-Pass-2026").await?;
        let refused = |what: &str| Err(AuthError::NotAuthorized(what.to_owned()));
        for (mechanism, service, ccache, arguments, expected) in [
            ("GSSAPI", Service::Imap, &alice, &["krb5", "imap@", "--sasl", ""][..], Ok("alice")),
            ("GSSAPI", Service::Imap, &alice, &["krb5", "imap@", "--sasl", "alice"], Ok("alice")),
            (
                "GSSAPI",
                Service::Submission,
                &alice,
                &["krb5", "smtp@", "--sasl", "alice@AD.EXAMPLE.TEST"],
                Ok("alice"),
            ),
            ("GSSAPI", Service::Ldap, &alice, &["krb5", "ldap@", "--sasl", "bob"], refused("bob")),
            ("GSS-SPNEGO", Service::Imap, &alice, &["spnego", "imap@"], Ok("alice")),
            ("GSS-SPNEGO", Service::Ldap, &alice, &["spnego", "ldap@", "--mutual"], Ok("alice")),
            ("Negotiate", Service::Http, &alice, &["spnego", "HTTP@", "--mutual"], Ok("alice")),
            ("Negotiate", Service::Http, &alice, &["krb5", "HTTP@"], Ok("alice")),
            ("GSSAPI", Service::Imap, &heidi, &["krb5", "imap@", "--sasl", ""], Ok("heidi")),
        ] {
            let service_at_host = format!("{}{}", arguments[1], lab.mail_host);
            let mut arguments = arguments.to_vec();
            arguments[1] = &service_at_host;
            let client = GssClient::start(python(&lab, ccache), &arguments)?;
            let got = exchange(&fixture, mechanism, origin(service), client).await?;
            let got = got.as_ref().map(|i| i.account.name.as_str()).map_err(Clone::clone);
            assert_eq!(got, expected, "{mechanism} {arguments:?}: {}", fixture.explanation());
        }
        Ok(())
    });
}

#[test]
fn rejected_tickets_have_correct_reason_and_explanation() {
    lab::run_both(|lab| async move {
        let fixture = start_auth_fixture(&lab).await?;
        let mut alice = fixture.map_user(&lab, "alice").await?;
        let ccache = lab.kinit("alice").await?;
        let unmapped = lab.kinit("dave").await?;
        let old = std::fs::read(&lab.old_keytab)?;
        let other = std::fs::read(&lab.other_keytab)?;
        let good = std::fs::read(&lab.keytab)?;
        for (what, keytab, ccache, service, label, expected_text) in [
            (
                "other service",
                &good,
                &ccache,
                "HTTP@mail.example.test",
                "wrong_service",
                "another service",
            ),
            (
                "other host",
                &good,
                &ccache,
                "imap@other.example.test",
                "wrong_service",
                "another host",
            ),
            ("old keytab", &old, &ccache, "imap@mail.example.test", "no_key", "keytab is older"),
            (
                "other keytab",
                &other,
                &ccache,
                "imap@mail.example.test",
                "no_key",
                "no key for the ticket's service",
            ),
            (
                "unmapped user",
                &good,
                &unmapped,
                "imap@mail.example.test",
                "not_mapped",
                "does not match any user",
            ),
        ] {
            fixture.auth.put_keytab(actor(), keytab).await.map_err(anyhow::Error::msg)?;
            let client = GssClient::start(python(&lab, ccache), &["spnego", service])?;
            let got = exchange(&fixture, "GSS-SPNEGO", origin(Service::Imap), client).await?;
            let reason = got.err().with_context(|| format!("{what} was accepted"))?;
            println!("{what}: {reason} | {}", fixture.explanation());
            assert_eq!(reason.label(), label, "{what}: {reason}");
            assert_eq!(reason.client_message(), "authentication failed");
            assert!(
                fixture.explanation().contains(expected_text),
                "{what}: {}",
                fixture.explanation()
            );
        }
        for (state, expires, label) in [
            (AccountState::Disabled("in the directory".into()), None, "disabled"),
            (AccountState::Enabled, Some(Timestamp(1)), "expired"),
        ] {
            alice.state = state;
            if let AccountKind::User(user) = &mut alice.kind {
                user.expires = expires;
            }
            fixture.put(&alice).await?;
            let arguments = ["spnego", "imap@mail.example.test"];
            let client = GssClient::start(python(&lab, &ccache), &arguments)?;
            let got = exchange(&fixture, "GSS-SPNEGO", origin(Service::Imap), client).await?;
            assert_eq!(got.err().map(|reason| reason.label()), Some(label));
        }
        Ok(())
    });
}

#[test]
fn stale_and_rc4_tickets_are_explained() {
    lab::run_both(|lab| async move {
        let fixture = start_auth_fixture(&lab).await?;
        fixture.map_user(&lab, "alice").await?;
        let arguments = ["spnego", "imap@mail.example.test"];
        let old = lab.kinit("alice").await?;
        let client = GssClient::start(python(&lab, &old), &arguments)?;
        exchange(&fixture, "GSS-SPNEGO", origin(Service::Imap), client).await??;

        let name = "posthouse-mail".to_owned();
        let password = "Another-Pass-2026".to_owned();
        lab.admin(&[AdminOp::SetPassword { name: name.clone(), password }]).await?;
        let file = lab.folder.join("keytabs/new.keytab");
        let mut export = lab.exec("dc1", "samba-tool");
        export.args(["domain", "exportkeytab", "--principal=imap/mail.example.test"]).arg(&file);
        let exported = export.output().await?;
        assert!(exported.status.success(), "{exported:?}");
        let keytab = std::fs::read(&file)?;
        fixture.auth.put_keytab(actor(), &keytab).await.map_err(anyhow::Error::msg)?;
        expect_no_key_error(&fixture, &lab, &old, "older than the keytab").await?;

        let attributes = serde_json::json!({"msDS-SupportedEncryptionTypes": "4"});
        lab.admin(&[AdminOp::Modify { name, attributes }]).await?;
        let weak = lab.kinit_with("alice@AD.EXAMPLE.TEST", "Alice-Pass-2026").await?;
        expect_no_key_error(&fixture, &lab, &weak, "RC4").await
    });
}

async fn expect_no_key_error(
    fixture: &AuthFixture,
    lab: &AdLab,
    ccache: &str,
    expected_text: &str,
) -> Result<()> {
    let client = GssClient::start(python(lab, ccache), &["spnego", "imap@mail.example.test"])?;
    let got = exchange(fixture, "GSS-SPNEGO", origin(Service::Imap), client).await?;
    assert!(matches!(got, Err(AuthError::NoKey(_))), "{got:?}");
    assert!(fixture.explanation().contains(expected_text), "{}", fixture.explanation());
    Ok(())
}

#[test]
fn clock_skew_replay_and_wrong_channel_binding_are_rejected() {
    lab::run_both(|lab| async move {
        let fixture = start_auth_fixture(&lab).await?;
        fixture.map_user(&lab, "alice").await?;
        let ccache = lab.kinit("alice").await?;
        let arguments = ["spnego", "imap@mail.example.test"];
        // The first successful login also caches the service ticket.
        let mut client = GssClient::start(python(&lab, &ccache), &arguments)?;
        let token = client.read_token().await?;
        let mut first = fixture.auth.start("GSS-SPNEGO", origin(Service::Imap))?;
        assert!(matches!(first.step(&token).await, Step::Done { .. }));
        let mut again = fixture.auth.start("GSS-SPNEGO", origin(Service::Imap))?;
        let replayed = again.step(&token).await;
        assert!(matches!(replayed, Step::Failed(AuthError::Replay)), "{replayed:?}");

        let mut skewed = lab.exec("mail", "faketime");
        skewed.args(["-f", "+10m", "/usr/bin/python3"]).env("KRB5CCNAME", &ccache);
        skewed.env("DONT_FAKE_MONOTONIC", "1");
        let client = GssClient::start(skewed, &arguments)?;
        let got = exchange(&fixture, "GSS-SPNEGO", origin(Service::Imap), client).await?;
        assert!(matches!(got, Err(AuthError::ClockSkew(_))), "{got:?}");
        assert!(fixture.explanation().contains("time server"));

        for (sent, accepted) in [(Some("aa"), true), (None, true), (Some("bb"), false)] {
            let mut arguments = arguments.to_vec();
            arguments.extend(sent.iter().flat_map(|hex| ["--bindings", *hex]));
            let client = GssClient::start(python(&lab, &ccache), &arguments)?;
            let mut origin = origin(Service::Imap);
            origin.channel_binding = Some(vec![0xaa]);
            let got = exchange(&fixture, "GSS-SPNEGO", origin, client).await?;
            match got {
                Ok(_) => assert!(accepted, "{sent:?}"),
                Err(reason) => assert_eq!((accepted, reason), (false, AuthError::ChannelBinding)),
            }
        }
        for token in [&b"NTLMSSP\0\x01\0\0\0"[..], b"", b"\x60\x02\x01\x00", b"GET / HTTP/1.1"] {
            let mut exchange = fixture.auth.start("Negotiate", origin(Service::Http))?;
            assert!(matches!(exchange.step(token).await, Step::Failed(_)));
        }
        Ok(())
    });
}

/// Each case is the login name, the account whose password is used, and the expected results with
/// an LDAP bind and with Kerberos.
const PASSWORD_CASES: &[(&str, &str, &str, &str)] = &[
    ("alice", "alice", "ok", "ok"),
    ("ALICE@example.test", "alice", "ok", "ok"),
    ("EXAMPLE\\alice", "alice", "ok", "ok"),
    ("heidi@corp.example.test", "heidi", "ok", "ok"),
    ("juergen", "juergen", "ok", "ok"),
    ("alice", "bob", "wrong_password", "wrong_password"),
    ("nobody", "bob", "unknown_user", "unknown_user"),
    ("disabled", "disabled", "disabled", "disabled"),
    ("expired", "expired", "expired", "expired"),
    ("oldpass", "oldpass", "password_expired", "password_expired"),
    ("mustchange", "mustchange", "password_expired", "password_expired"),
    ("locked", "locked", "locked_out", "disabled"),
    ("smartcard", "smartcard", "wrong_password", "wrong_password"),
];

#[test]
fn controller_verifies_passwords_and_supplies_failure_reason() {
    lab::run_both(|lab| async move {
        let mut fixture = start_auth_fixture(&lab).await?;
        let mut names: Vec<_> = PASSWORD_CASES.iter().map(|(_, name, ..)| *name).collect();
        names.sort_unstable();
        names.dedup();
        for name in &names {
            fixture.map_user(&lab, name).await?;
        }
        // Three failures lock this account in the directory.
        for _ in 0..3 {
            let _ = fixture.password_login("locked", "wrong").await;
        }
        for by_kerberos in [false, true] {
            fixture.set(key::PASSWORD_BY_KERBEROS, &by_kerberos.to_string()).await?;
            for (name, owner, by_bind, by_ticket) in PASSWORD_CASES {
                let password = &lab.account(owner).password;
                let got = fixture.password_login(name, password).await;
                let label = got.as_ref().map_or_else(|reason| reason.label(), |_| "ok");
                let expected = if by_kerberos || !lab.has_tls { by_ticket } else { by_bind };
                assert_eq!(label, *expected, "{name}, by Kerberos: {by_kerberos}: {got:?}");
            }
        }
        // The controller rejects the correct password, and the account's attributes reveal the
        // reason.
        let reader = lab.account("posthouse-read").password.clone();
        let sealed = fixture.auth.seal(SourceSpec::SECRET_CONTEXT, reader.as_bytes());
        fixture.put_source(|source| source.bind_secret = sealed).await?;
        let card = lab.account("smartcard").password.clone();
        assert!(fixture.password_login("smartcard", &card).await.is_err());
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(30);
        while !fixture.explanation().contains("smart card") {
            ensure!(std::time::Instant::now() < deadline, "{}", fixture.explanation());
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        // A ticket that the keytab cannot decrypt does not prove the password. The password cache
        // is disabled, because it would accept the login.
        fixture.set(key::CACHED_PASSWORDS_HOURS, "0").await?;
        fixture
            .auth
            .put_keytab(actor(), &std::fs::read(&lab.old_keytab)?)
            .await
            .map_err(anyhow::Error::msg)?;
        let alice = &lab.account("alice").password.clone();
        let got = fixture.password_login("alice", alice).await;
        assert!(matches!(got, Err(AuthError::DirectoryDown(_))), "{got:?}");
        fixture.set(key::PASSWORD_BY_KERBEROS, "false").await?;

        if !lab.has_tls {
            return Ok(());
        }
        // These cases cover failover, discovery, StartTLS and untrusted certificates.
        let ca = fixture.source.ca.clone();
        let other_ca = std::fs::read_to_string(&lab.other_ca)?;
        let (dc, dead) = (lab.dc_host.clone(), format!("{}:636", lab.dead_ip));
        for (what, controllers, tls, ca, label) in [
            ("failover", vec![dead.clone(), lab.dc2_host.clone()], SourceTls::Ldaps, &ca, "ok"),
            ("discovery", vec![], SourceTls::Ldaps, &ca, "ok"),
            ("StartTLS", vec![dc.clone()], SourceTls::StartTls, &ca, "ok"),
            ("other CA", vec![dc.clone()], SourceTls::Ldaps, &other_ca, "directory_down"),
            (
                "other CA, StartTLS",
                vec![dc.clone()],
                SourceTls::StartTls,
                &other_ca,
                "directory_down",
            ),
            ("by address", vec![lab.dc_ip.clone()], SourceTls::Ldaps, &ca, "directory_down"),
            ("all dead", vec![dead.clone(), dead], SourceTls::Ldaps, &ca, "directory_down"),
        ] {
            fixture
                .put_source(|source| {
                    source.controllers = controllers;
                    source.tls = tls;
                    source.ca = ca.clone();
                })
                .await?;
            let started = std::time::Instant::now();
            let got = fixture.password_login("alice", alice).await;
            let got = got.map_or_else(|reason| reason, |_| AuthError::Cancelled);
            let got_label = if got == AuthError::Cancelled { "ok" } else { got.label() };
            assert_eq!(got_label, label, "{what}: {got}");
            // This catches a missing timeout. The login's own timeout is four seconds.
            assert!(started.elapsed().as_secs() < 15, "{what} took {:?}", started.elapsed());
        }
        Ok(())
    });
}

/// Returns the objectGUID, which is the account's permanent identifier in the directory.
async fn guid(lab: &AdLab, name: &str) -> Result<Vec<u8>> {
    let mut search = lab.exec("mail", "ldapsearch");
    search.args(["-LLL", "-N", "-Y", "GSSAPI", "-H", &format!("ldap://{}", lab.dc_host)]);
    search.args(["-s", "base", "-b", &lab.account(name).dn, "objectGUID"]);
    let output = search.env("KRB5CCNAME", lab.kinit("posthouse-read").await?).output().await?;
    let text = String::from_utf8_lossy(&output.stdout);
    let line = text.lines().find_map(|line| line.strip_prefix("objectGUID:: "));
    Ok(STANDARD.decode(line.with_context(|| format!("{output:?}"))?)?)
}

/// Each case is the user, whether Kerberos is used, the new password, and the expected error text.
const PASSWORD_CHANGE_CASES: &[(&str, bool, &str, Option<&str>)] = &[
    ("alice", false, "sh-1", Some("too short")),
    ("alice", false, "only small letters", Some("not complex enough")),
    ("alice", false, "Changed-Pass-2027", None),
    ("bob", true, "sh-1", Some("7 characters")),
    ("bob", true, "Changed-Pass-2027", None),
    ("mustchange", false, "sh-1", Some("too short")),
    ("mustchange", false, "Changed-Pass-2027", None),
    ("oldpass", true, "Changed-Pass-2027", None),
];

#[test]
fn users_change_valid_and_expired_passwords_at_the_controller() {
    lab::run_both(|lab| async move {
        let mut fixture = start_auth_fixture(&lab).await?;
        for name in ["bob", "mustchange", "oldpass"] {
            fixture.map_user(&lab, name).await?;
        }
        // Alice must be found by her GUID, because her DN has changed since the last sync.
        let mut alice = fixture.map_user(&lab, "alice").await?;
        fixture.directory.change(actor(), Change::RemoveAccount(alice.id)).await?;
        alice.id.0 = new_id();
        if let AccountOrigin::Mapped { key, dn, .. } = &mut alice.origin {
            (*key, *dn) = (guid(&lab, "alice").await?, "CN=Somebody Else,DC=example".to_owned());
        }
        fixture.put(&alice).await?;
        let reader = fixture
            .auth
            .seal(SourceSpec::SECRET_CONTEXT, lab.account("posthouse-read").password.as_bytes());
        fixture.put_source(|source| source.bind_secret = reader).await?;
        let web = origin(Service::Http);
        for (name, by_kerberos, new, refused) in PASSWORD_CHANGE_CASES {
            fixture.set(key::PASSWORD_BY_KERBEROS, &by_kerberos.to_string()).await?;
            let old = &lab.account(name).password;
            let before = fixture.password_login(name, old).await.map_err(|reason| reason.label());
            let expired = ["mustchange", "oldpass"].contains(name);
            assert_eq!(before.err(), expired.then_some("password_expired"), "{name}");
            let got = fixture.auth.change_password(name, old, new, None, &web).await;
            println!("{name}, by Kerberos: {by_kerberos}, {new}: {:?}", got.as_ref().err());
            match (got, refused) {
                (Ok(identity), None) => {
                    assert_eq!(identity.account.name, *name);
                    let session =
                        fixture.auth.create_session(&identity, web.address.into()).await?;
                    assert!(fixture.auth.session(&session, web.address).is_some());
                    assert!(
                        fixture.password_login(name, new).await.is_ok(),
                        "{}",
                        fixture.explanation()
                    );
                    let old = fixture.password_login(name, old).await.err();
                    assert_eq!(old, Some(AuthError::WrongPassword), "{name}");
                }
                (
                    Err(PasswordChangeError::Refused(AuthError::NewPassword(text))),
                    Some(expected_text),
                ) => {
                    assert!(text.contains(expected_text), "{name} {new}: {text}");
                }
                (got, _) => panic!("{name} {new}: {got:?}"),
            }
        }
        let wrong =
            fixture.auth.change_password("bob", "wrong", "Another-Pass-2027", None, &web).await;
        assert!(
            matches!(wrong, Err(PasswordChangeError::Refused(AuthError::WrongPassword))),
            "{wrong:?}"
        );
        Ok(())
    });
}
