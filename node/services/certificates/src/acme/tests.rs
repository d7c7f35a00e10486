use posthouse_directory::{Change, SettingChange};
use posthouse_testkit::TestNode;
use rcgen::{CertificateParams, KeyPair as Key};
use time::{Duration as Days, OffsetDateTime};

use super::*;

const DAY: u64 = 86_400_000;

fn acme_config(directory: &str, names: &[&str]) -> AcmeConfig {
    AcmeConfig {
        directory: directory.to_owned(),
        names: names.iter().map(ToString::to_string).collect(),
        contact: String::new(),
        ca_pem: String::new(),
        challenge: ChallengeType::TlsAlpn01,
    }
}

#[test]
fn certificate_is_needed_in_last_third_or_after_config_change() {
    let mut params = CertificateParams::new(vec!["mail.example.test".to_owned()]).unwrap();
    params.not_before = OffsetDateTime::UNIX_EPOCH;
    params.not_after = OffsetDateTime::UNIX_EPOCH + Days::days(90);
    let certificate = params.self_signed(&Key::generate().unwrap()).unwrap().pem();
    let given = |ordered: Option<&str>| KeyPair {
        certificate: certificate.clone(),
        ordered: ordered.map(str::to_owned),
        ..KeyPair::default()
    };
    let ours = acme_config("https://a/", &["mail.example.test"]);
    for (what, given, config, day, needed) in [
        ("young", Some(given(Some("https://a/"))), &ours, 59, false),
        ("in its last third", Some(given(Some("https://a/"))), &ours, 61, true),
        ("ended", Some(given(Some("https://a/"))), &ours, 91, true),
        ("of another authority", Some(given(Some("https://b/"))), &ours, 1, true),
        ("by hand", Some(given(None)), &ours, 1, true),
        ("none", None, &ours, 1, true),
        (
            "another name",
            Some(given(Some("https://a/"))),
            &acme_config("https://a/", &["mail.example.test", "mx.example.test"]),
            1,
            true,
        ),
    ] {
        assert_eq!(
            needs_certificate(given.as_ref(), config, Timestamp(day * DAY)),
            needed,
            "{what}"
        );
    }
}

#[test]
fn retry_delay_applies_unless_config_changes() {
    let ours = acme_config("https://a/", &["mail.example.test"]);
    let state = AcmeState {
        last_request: ours.fingerprint(),
        failures: 1,
        next: 2 * DAY,
        ..AcmeState::default()
    };
    for (what, config, now, due) in [
        ("too early", &ours, 2 * DAY - 1, false),
        ("in time", &ours, 2 * DAY, true),
        ("other names", &acme_config("https://a/", &["mx.example.test"]), DAY, true),
        ("another authority", &acme_config("https://b/", &["mail.example.test"]), DAY, true),
    ] {
        assert_eq!(is_attempt_due(&state, config, Timestamp(now)), due, "{what}");
    }
    let wrong_clock = AcmeState { next: 9_999 * DAY, ..state.clone() };
    assert!(is_attempt_due(&wrong_clock, &ours, Timestamp(DAY)));
    // Changed terms of service are not accepted merely because time has passed.
    let directory = "https://a/".to_owned();
    let awaiting_consent = AcmeState { asks_consent: true, directory, ..state };
    assert!(!is_attempt_due(&awaiting_consent, &ours, Timestamp(9 * DAY)));
    assert!(is_attempt_due(
        &awaiting_consent,
        &acme_config("https://b/", &["mail.example.test"]),
        Timestamp(DAY)
    ));
}

fn pair(names: &[&str], past: i64, future: i64) -> KeyPair {
    let (certificate, key) = posthouse_testkit::dated_certificate(names, past, future);
    let (key, ordered) = (key.into(), Some("https://a/".to_owned()));
    KeyPair { certificate, key, ordered, ..KeyPair::default() }
}

#[test]
fn unusable_issued_certificate_is_reported_with_its_cause() {
    let (ours, now) = (acme_config("https://a/", &["mail.example.test", "mx.example.test"]), now());
    let all = ["mail.example.test", "mx.example.test"];
    let other_key = KeyPair { key: pair(&all, 1, 89).key, ..pair(&all, 1, 89) };
    for (pair, expected) in [
        (pair(&all, 1, 89), None),
        (pair(&all[..1], 1, 89), Some("without mx.example.test")),
        (pair(&all, 89, 1), Some("Check the clock")),
        (other_key, Some("cannot be used")),
    ] {
        let problem = certificate_problem(&pair, &ours, now);
        assert_eq!(problem.is_some(), expected.is_some(), "{problem:?}");
        assert!(problem.unwrap_or_default().contains(expected.unwrap_or_default()));
    }
}

#[test]
fn failing_names_do_not_block_renewal() {
    let list = |names: &str| -> Vec<String> {
        names.split_whitespace().map(|name| format!("{name}.example.test")).collect()
    };
    for (what, days_left, ordered, failed, expected) in [
        ("new name fails, renewal is due", 20, "a b new", "new", "a b"),
        ("new name fails, renewal is not due", 89, "a b new", "new", ""),
        ("the CA blames no name", 20, "a b new", "", "a b"),
        ("the CA blames no name, renewal is not due", 89, "a b new", "", ""),
        ("the order would be the same", 5, "a b", "", ""),
        ("only a new name is ordered", 20, "new", "", ""),
        ("one of two new names fails", 89, "a b c new", "new", "a b c"),
        ("covered name fails, there is time", 16, "a b", "b", ""),
        ("covered name fails beside a new name", 89, "a b new", "b", ""),
        ("covered name fails near expiry", 14, "a b new", "B", "a new"),
        ("covered name fails after expiry", -1, "a b new", "b new", "a"),
        ("all names fail", 5, "a b", "a b", ""),
        ("the CA blames a name that was not ordered", 5, "a b", "other", ""),
    ] {
        let current = pair(&["a.example.test", "b.example.test"], 90 - days_left, days_left);
        let current = parse(&current).unwrap();
        let renewal = Renewal::by_lifetime(&current, now());
        let names = fallback_names(&current, renewal, &list(ordered), &list(failed));
        assert_eq!(names, (!expected.is_empty()).then(|| list(expected)), "{what}");
    }
}

#[test]
fn short_lived_certificate_is_retried_before_it_expires() {
    for (lifetime_days, failures, expected) in [(90, 9, 24 * 60), (6, 9, 6 * 60), (1, 0, 15)] {
        let current = pair(&["a.example.test"], 0, lifetime_days);
        assert_eq!(retry_delay(failures, Some(&current)), minutes(expected));
    }
    assert_eq!(retry_delay(9, None), minutes(24 * 60));
}

#[test]
fn fingerprint_changes_with_trusted_cas() {
    let with = |authorities: &str| {
        AcmeConfig { ca_pem: authorities.to_owned(), ..acme_config("https://a/", &[]) }
            .fingerprint()
    };
    assert_ne!(with("one"), with("two"));
}

#[test]
fn fingerprint_changes_with_the_challenge() {
    let config = acme_config("https://a/", &[]);
    let changed = AcmeConfig { challenge: ChallengeType::Http01, ..config.clone() };
    assert_ne!(config.fingerprint(), changed.fingerprint());
}

fn now() -> Timestamp {
    posthouse_cluster::Environment::real().clock.now()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn install_does_not_override_concurrent_changes() {
    let mut node = TestNode::builder().start().await;
    let parts = node.state();
    let manager = AcmeManager { parts: parts.clone(), propagation_delay: Duration::ZERO };
    let set = async |value: &str| {
        let (name, value) = (key::ACME.to_owned(), Some(value.to_owned()));
        let change = Change::Set(SettingChange { name, value });
        parts.directory.change(Actor::System("test".into()), change).await.unwrap();
    };
    let upload = async |pair: &KeyPair| {
        let actor = Actor::System("test".into());
        parts.auth.put_secret(actor, SERVER_CERTIFICATE_SECRET, &pair.to_bytes()).await.unwrap();
    };
    let installed = || KeyPair::from_bytes(&parts.auth.secret(SERVER_CERTIFICATE_SECRET)?).ok();
    let (ordered, uploaded) = (pair(&["a.example.test"], 1, 89), pair(&["b.example.test"], 1, 89));
    let before = || parts.directory.secret(SERVER_CERTIFICATE_SECRET);

    set("true").await;
    let begun = before();
    manager.install(&ordered, begun.as_ref()).await.unwrap();
    assert!(installed() == Some(ordered.clone()));
    // An administrator uploaded a certificate during the order, and ACME is enabled again.
    upload(&uploaded).await;
    manager.install(&ordered, begun.as_ref()).await.unwrap();
    assert!(installed() == Some(uploaded.clone()));
    // ACME was disabled during the order.
    set("false").await;
    manager.install(&ordered, before().as_ref()).await.unwrap();
    assert!(installed() == Some(uploaded));
    node.shutdown().await;
}
