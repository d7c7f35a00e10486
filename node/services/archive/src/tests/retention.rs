//! Tests retention, holds and retired stores.

use posthouse_store::Direction;

use super::*;
use crate::{ArchiveRetentionRule, Hold, MailboxHolds, SealState};

fn days(days: u32) -> ArchiveRetentionRule {
    ArchiveRetentionRule { days: Some(days), ..ArchiveRetentionRule::default() }
}

impl ArchiveFixture {
    pub(super) async fn set_retention(&self, retention: Vec<ArchiveRetentionRule>) {
        self.change(ArchivePolicy { retention, ..ArchivePolicy::everything() }.set()).await;
    }
}

#[tokio::test]
async fn longest_rule_applies_and_mail_without_a_rule_is_kept() {
    let fixture = ArchiveFixture::enabled().await;
    fixture.receive(0, ANNA, "one").await;
    fixture.receive(1, CHEN, "two").await;
    fixture.receive_at(2 * DAY, ("tax@state.test", ANNA), &text("tax")).await;
    let both =
        fixture.stores.with_provenance(|| external_provenance(&["anna@one.test", "chen@two.test"]));
    let (id, at) = (RequestId(fixture.id()), Timestamp(START + 3 * DAY));
    both.call(Call { id, at, request: fixture.delivery("", ANNA, &text("both")) }).await.unwrap();
    assert_eq!(fixture.run_maintenance(9000).await, 0);
    let of_one = |rule| ArchiveRetentionRule { domain: Some(ONE), ..rule };
    let tax = ArchiveRetentionRule {
        address: Some("tax@state.test".into()),
        ..ArchiveRetentionRule::default()
    };
    let out = ArchiveRetentionRule { direction: Some(Direction::Out), ..days(1) };
    fixture.set_retention(vec![of_one(days(10)), of_one(days(30)), tax.clone(), out]).await;
    assert_eq!(fixture.run_maintenance(30).await, 0);
    assert_eq!(fixture.run_maintenance(9000).await, 1);
    assert_eq!(fixture.subjects().await, ["two", "tax", "both"]);
    fixture.set_retention(vec![days(5), tax]).await;
    assert_eq!(fixture.run_maintenance(9000).await, 2);
    assert_eq!(fixture.subjects().await, ["tax"]);
    assert_eq!(fixture.problems().await, [""; 0]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn protection_of_an_address_follows_the_names_of_its_domain() {
    let fixture = ArchiveFixture::enabled().await;
    // The second change removes the domain alias that the rename has kept.
    let mut domain = (*fixture.archive.directory.domain_by_name("one.test").unwrap()).clone();
    domain.name = "new.test".into();
    fixture.change(Change::PutDomain(domain.clone())).await;
    fixture.change(Change::PutDomain(domain)).await;
    for (from, subject) in [
        ("held@new.test", "held"),
        ("held@xn--bcher-kva.test", "spelling"),
        ("kept@new.test", "kept"),
        ("held@two.test", "other domain"),
    ] {
        fixture.receive_at(0, (from, BOB), &text(subject)).await;
    }
    for (id, address) in [(ONE, "held@one.test"), (TWO, "held@bücher.test")] {
        let hold = Hold { address: Some(address.into()), ..Hold::default() };
        fixture.change(Hold::set(id, Some(&hold))).await;
    }
    let kept = ArchiveRetentionRule { address: Some("kept@one.test".into()), ..days(1000) };
    fixture.set_retention(vec![days(1), kept]).await;
    assert_eq!(fixture.run_maintenance(100).await, 1);
    let mut subjects = fixture.subjects().await;
    subjects.sort();
    assert_eq!(subjects, ["held", "kept", "spelling"]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn hold_overrides_retention_and_chain_stays_intact() {
    let fixture = ArchiveFixture::enabled().await;
    for day in 0..12 {
        fixture.receive(day, if day % 2 == 0 { ANNA } else { BOB }, &day.to_string()).await;
    }
    fixture.receive_at(12 * DAY, ("Rival@far.test", BOB), &text("rival")).await;
    fixture.set_retention(vec![days(1)]).await;
    let (since, before) = (Some(START + 2 * DAY), Some(START + 8 * DAY));
    let anna = Hold { account: Some(ANNA.0), since, before, ..Hold::default() };
    let rival = Hold { address: Some("rival@far.test".into()), ..Hold::default() };
    fixture
        .change(Change::All(vec![Hold::set(ONE, Some(&anna)), Hold::set(TWO, Some(&rival))]))
        .await;
    fixture.change(Change::RemoveAccount(ANNA)).await;
    let held = |account| MailboxHolds::for_account(&fixture.archive.directory, account);
    assert!(held(ANNA).covers(Timestamp(START + 2 * DAY)) && !held(ANNA).covers(Timestamp(START)));
    assert!(!held(BOB).any());

    let directory = &fixture.archive.directory;
    let (rules, holds) = (ArchivePolicy::load(directory), crate::holds(directory));
    for (holds, messages) in [(&holds[..], 9), (&holds[..0], 13)] {
        let count =
            fixture.archive.count_expired(&rules, holds, Timestamp(START + 100 * DAY)).await;
        assert_eq!((count.messages, count.is_incomplete), (messages, false));
    }
    assert_eq!(fixture.run_maintenance(100).await, 9);
    assert_eq!(fixture.subjects().await, ["2", "4", "6", "rival"]);
    assert_eq!(fixture.problems().await, [""; 0]);
    let volume = fixture.volumes().await[0].id;
    let first_seal = SealState::load(&fixture.archive.directory, volume).unwrap().seal.unwrap();
    fixture
        .change(Change::All(vec![Hold::set(ONE, None), Hold::set(TWO, Some(&Hold::default()))]))
        .await;
    assert!(held(BOB).any());
    assert_eq!(fixture.run_maintenance(100).await, 0, "everybody's mail is held");
    fixture.change(Hold::set(TWO, None)).await;
    assert_eq!(fixture.run_maintenance(100).await, 4);
    let checked = fixture.archive.verify(volume, 0, &[first_seal]).await.unwrap();
    assert_eq!((checked.messages, checked.erased, checked.problems), (0, 13, Vec::new()));
    let envelopes =
        "SELECT count(*) FROM small_bodies WHERE instr(bytes, CAST('pal@far.test' AS BLOB))";
    assert_eq!(fixture.count(1, envelopes), 0);
    fixture.shutdown().await;
}

#[tokio::test]
async fn volumes_move_intact_after_an_interruption() {
    let fixture = ArchiveFixture::enabled().await;
    for day in 0..6 {
        fixture
            .receive_at(
                day * 5 * DAY,
                ("pal@far.test", CHEN),
                &(text("moved") + &"z".repeat(day as usize * 9000)),
            )
            .await;
    }
    fixture.set_retention(vec![days(10)]).await;
    assert_eq!(fixture.run_maintenance(11).await, 1);
    let (before, volume) = (fixture.find(SearchQuery::default()).await, fixture.volumes().await[0]);
    let target = Volume { store: GroupId(1), last: 0, ..volume };
    fixture.archive.copy_volume(Volume { last: 3, ..volume }, target).await.unwrap();
    assert_eq!(fixture.stores.volume_copies().await.unwrap().len(), 3);
    assert_eq!(fixture.find(SearchQuery::default()).await, before, "half a copy does not show");

    fixture.archive.move_volumes(GroupId(2), GroupId(1)).await.unwrap();
    let copies = fixture.stores.volume_copies().await.unwrap();
    assert_eq!(copies.iter().map(|one| one.store.0).collect::<Vec<_>>(), [1, 1]);
    assert_eq!(
        fixture.find(SearchQuery { words: "moved".into(), ..SearchQuery::default() }).await,
        before
    );
    assert_eq!(fixture.run_maintenance(16).await, 1);
    assert_eq!(fixture.problems().await, [""; 0]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn periodic_maintenance_seals_but_erases_nothing_while_expiry_is_paused() {
    let fixture = ArchiveFixture::enabled().await;
    let directory = &fixture.archive.directory;
    fixture.receive(0, ANNA, "one").await;
    fixture.set_retention(vec![days(1)]).await;
    let volume = fixture.volumes().await[0].id;
    // The message has expired by both the wall clock and the guarded time.
    for (days_ahead, erased) in [(10, 0), (0, 1)] {
        let mut status = directory.clock_status();
        status.clock.0 -= days_ahead * DAY;
        fixture.change(status.confirmed(false).to_change()).await;
        assert_eq!(fixture.archive.run_periodic_maintenance().await.unwrap(), erased);
        assert!(SealState::load(directory, volume).unwrap().seal.is_some());
    }
    fixture.shutdown().await;
}

#[tokio::test]
async fn rule_for_an_address_protects_its_renamed_owner() {
    let fixture = ArchiveFixture::enabled().await;
    let rule = ArchiveRetentionRule { address: Some("anna@one.test".into()), ..days(100) };
    fixture.set_retention(vec![days(1), rule.clone()]).await;
    // The first change keeps the old address, and the second removes it.
    for subject in ["kept", "removed"] {
        fixture.change(account(ANNA, ONE, "annika", AccountKind::User(User::default()))).await;
        fixture.receive(0, ANNA, subject).await;
    }
    fixture.receive(0, BOB, "other").await;
    assert_eq!(fixture.run_maintenance(50).await, 1);
    fixture.set_retention(vec![rule]).await;
    assert_eq!(fixture.run_maintenance(9000).await, 0);
    fixture.shutdown().await;
}
