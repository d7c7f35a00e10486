//! Tests searches and search rights.

use super::*;
use crate::ArchiveError;

#[tokio::test]
async fn pagination_spans_stores_and_months_during_delivery() {
    let fixture = ArchiveFixture::enabled().await;
    for day in 0..23 {
        fixture.receive(day * 2, if day % 3 == 0 { CHEN } else { ANNA }, &day.to_string()).await;
    }
    assert_eq!(fixture.volumes().await.len(), 4);
    for limit in [1, 4, 14, 23] {
        let (mut found, mut from) = (Vec::new(), None);
        loop {
            let query = SearchQuery { sender: "PAL@".into(), ..SearchQuery::default() };
            let page = fixture.bob().search(&query, from.as_deref(), limit).await.unwrap();
            assert!((1..=limit).contains(&page.messages.len()));
            found.extend(page.messages.iter().map(|one| one.subject.parse::<u64>().unwrap()));
            fixture.receive_at(44 * DAY, ("other@far.test", ANNA), &text("meanwhile")).await;
            from = page.next;
            if from.is_none() {
                break;
            }
        }
        assert_eq!(found, (0..23).rev().collect::<Vec<_>>(), "{limit} on a page");
    }
    let wrong = fixture.bob().search(&SearchQuery::default(), Some("nonsense"), 5).await;
    assert!(matches!(wrong, Err(ArchiveError::Invalid(_))));
    fixture.shutdown().await;
}

#[tokio::test]
async fn all_search_criteria_must_match() {
    let fixture = ArchiveFixture::enabled().await;
    fixture.receive_at(0, ("pal@far.test", ANNA), &(text("Offer") + "A centrifugal pump.")).await;
    fixture
        .receive_at(
            20 * DAY,
            ("tax@state.test", CHEN),
            &(text("=?utf-8?q?Pr=C3=BCfung?=") + "A pump."),
        )
        .await;
    let any = SearchQuery::default;
    for (query, expected) in [
        (SearchQuery { sender: "state".into(), ..any() }, &["Prüfung"][..]),
        (SearchQuery { sender: "writer@".into(), ..any() }, &["Prüfung", "Offer"]),
        (SearchQuery { recipient: "Anna@".into(), ..any() }, &["Offer"]),
        (SearchQuery { recipient: "pal@".into(), ..any() }, &[]),
        (SearchQuery { person: "pal@".into(), ..any() }, &["Offer"]),
        (SearchQuery { person: "Pal@far.test".into(), ..any() }, &["Offer"]),
        (SearchQuery { person: "@far.test".into(), recipient: "anna".into(), ..any() }, &["Offer"]),
        (SearchQuery { person: "al@far.test".into(), ..any() }, &[]),
        (SearchQuery { sender: "pal@far.tes".into(), ..any() }, &[]),
        (SearchQuery { recipient: "nna@".into(), ..any() }, &[]),
        (SearchQuery { subject: "PRÜF".into(), ..any() }, &["Prüfung"]),
        (SearchQuery { words: "pump".into(), ..any() }, &["Prüfung", "Offer"]),
        (SearchQuery { words: "Pump centrifugal".into(), ..any() }, &["Offer"]),
        (SearchQuery { words: "prüfung pump".into(), ..any() }, &["Prüfung"]),
        (SearchQuery { words: "centrifugal".into(), sender: "tax".into(), ..any() }, &[]),
        (SearchQuery { since: Some(START + 20 * DAY), ..any() }, &["Prüfung"]),
        (SearchQuery { before: Some(START + 20 * DAY), ..any() }, &["Offer"]),
        (SearchQuery { direction: Some(posthouse_store::Direction::Out), ..any() }, &[]),
    ] {
        let found = fixture.find(query.clone()).await;
        assert_eq!(
            found.iter().map(|one| &*one.subject).collect::<Vec<_>>(),
            expected,
            "{query:?}"
        );
    }
    let long =
        fixture.bob().search(&SearchQuery { words: "a ".repeat(17), ..any() }, None, 5).await;
    assert!(matches!(long, Err(ArchiveError::Invalid(_))));
    fixture.shutdown().await;
}

#[tokio::test]
async fn search_right_is_per_user_and_domain_and_always_audited() {
    let fixture = ArchiveFixture::enabled().await;
    fixture.receive(0, ANNA, "of one").await;
    fixture.receive(1, CHEN, "of two").await;
    assert!(fixture.archive.searcher(Actor::Account(CHEN), CHEN).is_none());
    let [of_two, of_one] = &fixture.find(SearchQuery::default()).await[..] else { panic!() };
    fixture.change(SearchRight::set(CHEN, Some(&SearchRight { domains: Some(vec![TWO]) }))).await;
    let chen = fixture.archive.searcher(Actor::System("command line".into()), CHEN).unwrap();
    let query = SearchQuery { subject: "of".into(), ..SearchQuery::default() };
    assert_eq!(chen.search(&query, None, 9).await.unwrap().messages, std::slice::from_ref(of_two));
    assert!(matches!(chen.read(&of_one.id).await, Err(ArchiveError::NotFound)));
    assert_eq!(chen.read(&of_two.id).await.unwrap().1, text("of two"));
    let lines = fixture.audit().await;
    assert!(lines[0].starts_with(&format!("read archived message {}", of_two.id)), "{lines:?}");
    assert_eq!(
        lines[1],
        "searched the archive for subject \"of\" (using the permission of chen@two.test)"
    );

    // The stores keep running, but the audit log is unavailable.
    fixture.node.stop_group(GroupId::DOMAIN).await.unwrap();
    assert_eq!(fixture.volumes().await.len(), 2);
    let (found, read) = tokio::join!(chen.search(&query, None, 9), chen.read(&of_two.id));
    assert!(found.is_err() && read.is_err());
    fixture.shutdown().await;
}
