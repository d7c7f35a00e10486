use posthouse_directory::{Change, SettingChange};
use rcgen::{CertificateParams, KeyPair as Key};
use time::{Duration as Days, OffsetDateTime};

use super::*;
use crate::run::testing;

const DAY: u64 = 86_400_000;

fn wish(directory: &str, names: &[&str]) -> Wish {
    Wish {
        directory: directory.to_owned(),
        names: names.iter().map(ToString::to_string).collect(),
        contact: String::new(),
        authorities: String::new(),
    }
}

#[test]
fn a_certificate_is_ordered_anew_in_its_last_third_or_when_another_one_is_wanted() {
    let mut params = CertificateParams::new(vec!["mail.example.test".to_owned()]).unwrap();
    params.not_before = OffsetDateTime::UNIX_EPOCH;
    params.not_after = OffsetDateTime::UNIX_EPOCH + Days::days(90);
    let certificate = params.self_signed(&Key::generate().unwrap()).unwrap().pem();
    let given = |ordered: Option<&str>| KeyPair {
        certificate: certificate.clone(),
        ordered: ordered.map(str::to_owned),
        ..KeyPair::default()
    };
    let ours = wish("https://a/", &["mail.example.test"]);
    for (what, given, wish, day, needed) in [
        ("young", Some(given(Some("https://a/"))), &ours, 59, false),
        ("in its last third", Some(given(Some("https://a/"))), &ours, 61, true),
        ("ended", Some(given(Some("https://a/"))), &ours, 91, true),
        ("of another authority", Some(given(Some("https://b/"))), &ours, 1, true),
        ("by hand", Some(given(None)), &ours, 1, true),
        ("none", None, &ours, 1, true),
        (
            "another name",
            Some(given(Some("https://a/"))),
            &wish("https://a/", &["mail.example.test", "mx.example.test"]),
            1,
            true,
        ),
    ] {
        assert_eq!(is_needed(given.as_ref(), wish, Timestamp(day * DAY)), needed, "{what}");
    }
}

#[test]
fn after_a_failure_it_waits_unless_something_else_is_wanted() {
    let ours = wish("https://a/", &["mail.example.test"]);
    let state = Ordering { wish: ours.text(), failures: 1, next: 2 * DAY, ..Ordering::default() };
    for (what, wish, now, due) in [
        ("too early", &ours, 2 * DAY - 1, false),
        ("in time", &ours, 2 * DAY, true),
        ("other names", &wish("https://a/", &["mx.example.test"]), DAY, true),
        ("another authority", &wish("https://b/", &["mail.example.test"]), DAY, true),
    ] {
        assert_eq!(is_due(&state, wish, Timestamp(now)), due, "{what}");
    }
    let wrong_clock = Ordering { next: 9_999 * DAY, ..state.clone() };
    assert!(is_due(&wrong_clock, &ours, Timestamp(DAY)));
    // Changed terms of service are not accepted merely because time has passed.
    let directory = "https://a/".to_owned();
    let asked = Ordering { asks_consent: true, directory, ..state };
    assert!(!is_due(&asked, &ours, Timestamp(9 * DAY)));
    assert!(is_due(&asked, &wish("https://b/", &["mail.example.test"]), Timestamp(DAY)));
}

fn pair(names: &[&str], past: i64, future: i64) -> KeyPair {
    let (certificate, key) = testing::certificate(names, past, future);
    let (key, ordered) = (key.into(), Some("https://a/".to_owned()));
    KeyPair { certificate, key, ordered, ..KeyPair::default() }
}

#[test]
fn a_certificate_that_would_be_ordered_again_at_once_is_a_failure_with_its_cause() {
    let (ours, now) = (wish("https://a/", &["mail.example.test", "mx.example.test"]), now());
    let all = ["mail.example.test", "mx.example.test"];
    let other_key = KeyPair { key: pair(&all, 1, 89).key, ..pair(&all, 1, 89) };
    for (pair, says) in [
        (pair(&all, 1, 89), None),
        (pair(&all[..1], 1, 89), Some("without mx.example.test")),
        (pair(&all, 89, 1), Some("Look at the clock")),
        (other_key, Some("cannot be used")),
    ] {
        let flaw = flaw(&pair, &ours, now);
        assert_eq!(flaw.is_some(), says.is_some(), "{flaw:?}");
        assert!(flaw.unwrap_or_default().contains(says.unwrap_or_default()));
    }
}

#[test]
fn a_new_name_that_fails_costs_the_others_nothing() {
    let (ours, now) = (wish("https://a/", &["mail.example.test", "new.example.test"]), now());
    let names = |given: &KeyPair, wish: &Wish| proven(Some(given), wish, now).map(|it| it.names);
    let old = pair(&["mail.example.test"], 70, 20);
    assert_eq!(names(&old, &ours), Some(vec!["mail.example.test".to_owned()]));
    assert_eq!(names(&pair(&["mail.example.test"], 1, 89), &ours), None, "there is time");
    assert_eq!(names(&old, &wish("https://a/", &["mail.example.test"])), None, "the same order");
    assert_eq!(names(&old, &wish("https://a/", &["new.example.test"])), None);
}

#[test]
fn other_authorities_to_trust_are_another_wish_whatever_their_length() {
    let with = |authorities: &str| {
        Wish { authorities: authorities.to_owned(), ..wish("https://a/", &[]) }.text()
    };
    assert_ne!(with("one"), with("two"));
}

fn now() -> Timestamp {
    posthouse_cluster::Environment::real().clock.now()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_ordered_takes_the_place_only_of_what_was_there_when_it_was_ordered() {
    let folder = tempfile::tempdir().unwrap();
    let open = testing::node(folder.path()).await;
    let parts = open.parts.clone();
    let orders = Orders { parts: parts.clone(), spread: Duration::ZERO };
    let set = async |value: &str| {
        let (name, value) = (key::ACME.to_owned(), Some(value.to_owned()));
        let change = Change::Set(SettingChange { name, value });
        parts.directory.change(Actor::System("test".into()), change).await.unwrap();
    };
    let give = async |pair: &KeyPair| {
        let actor = Actor::System("test".into());
        parts.auth.put_secret(actor, CLIENT_CERTIFICATE, &pair.to_bytes()).await.unwrap();
    };
    let present = || KeyPair::from_bytes(&parts.auth.secret(CLIENT_CERTIFICATE)?).ok();
    let (ordered, by_hand) = (pair(&["a.example.test"], 1, 89), pair(&["b.example.test"], 1, 89));
    let before = || parts.directory.secret(CLIENT_CERTIFICATE);

    set("true").await;
    let begun = before();
    orders.take(&ordered, begun.as_ref()).await.unwrap();
    assert!(present() == Some(ordered.clone()));
    // An administrator uploaded a certificate during the order, and ACME is enabled again.
    give(&by_hand).await;
    orders.take(&ordered, begun.as_ref()).await.unwrap();
    assert!(present() == Some(by_hand.clone()));
    // ACME was disabled during the order.
    set("false").await;
    orders.take(&ordered, before().as_ref()).await.unwrap();
    assert!(present() == Some(by_hand));
    open.node.shutdown().await.unwrap();
}
