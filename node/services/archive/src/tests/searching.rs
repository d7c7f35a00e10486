//! Tests searches and search rights.

use super::*;
use crate::ArchiveError;

#[tokio::test]
async fn pages_go_through_all_stores_and_months_while_mail_comes_in() {
    let site = Site::on().await;
    for day in 0..23 {
        site.receive(day * 2, if day % 3 == 0 { CHEN } else { ANNA }, &day.to_string()).await;
    }
    assert_eq!(site.volumes().await.len(), 4);
    for limit in [1, 4, 14, 23] {
        let (mut found, mut from) = (Vec::new(), None);
        loop {
            let question = Question { sender: "PAL@".into(), ..Question::default() };
            let page = site.bob().search(&question, from.as_deref(), limit).await.unwrap();
            assert!((1..=limit).contains(&page.messages.len()));
            found.extend(page.messages.iter().map(|one| one.subject.parse::<u64>().unwrap()));
            site.receive_at(44 * DAY, ("other@far.test", ANNA), &text("meanwhile")).await;
            from = page.next;
            if from.is_none() {
                break;
            }
        }
        assert_eq!(found, (0..23).rev().collect::<Vec<_>>(), "{limit} on a page");
    }
    let wrong = site.bob().search(&Question::default(), Some("nonsense"), 5).await;
    assert!(matches!(wrong, Err(ArchiveError::Invalid(_))));
    site.end().await;
}

#[tokio::test]
async fn all_that_is_asked_has_to_hold() {
    let site = Site::on().await;
    site.receive_at(0, ("pal@far.test", ANNA), &(text("Offer") + "A centrifugal pump.")).await;
    site.receive_at(
        20 * DAY,
        ("tax@state.test", CHEN),
        &(text("=?utf-8?q?Pr=C3=BCfung?=") + "A pump."),
    )
    .await;
    let any = Question::default;
    for (question, wanted) in [
        (Question { sender: "state".into(), ..any() }, &["Prüfung"][..]),
        (Question { sender: "writer@".into(), ..any() }, &["Prüfung", "Offer"]),
        (Question { recipient: "Anna@".into(), ..any() }, &["Offer"]),
        (Question { recipient: "pal@".into(), ..any() }, &[]),
        (Question { person: "pal@".into(), ..any() }, &["Offer"]),
        (Question { subject: "PRÜF".into(), ..any() }, &["Prüfung"]),
        (Question { words: "pump".into(), ..any() }, &["Prüfung", "Offer"]),
        (Question { words: "Pump centrifugal".into(), ..any() }, &["Offer"]),
        (Question { words: "prüfung pump".into(), ..any() }, &["Prüfung"]),
        (Question { words: "centrifugal".into(), sender: "tax".into(), ..any() }, &[]),
        (Question { since: Some(START + 20 * DAY), ..any() }, &["Prüfung"]),
        (Question { before: Some(START + 20 * DAY), ..any() }, &["Offer"]),
        (Question { direction: Some(posthouse_store::Direction::Out), ..any() }, &[]),
    ] {
        let found = site.find(question.clone()).await;
        assert_eq!(
            found.iter().map(|one| &*one.subject).collect::<Vec<_>>(),
            wanted,
            "{question:?}"
        );
    }
    let long = site.bob().search(&Question { words: "a ".repeat(17), ..any() }, None, 5).await;
    assert!(matches!(long, Err(ArchiveError::Invalid(_))));
    site.end().await;
}

#[tokio::test]
async fn the_right_is_by_name_and_domain_and_nothing_is_told_that_is_not_logged() {
    let site = Site::on().await;
    site.receive(0, ANNA, "of one").await;
    site.receive(1, CHEN, "of two").await;
    assert!(site.archive.searcher(Actor::Account(CHEN), CHEN).is_none());
    let [of_two, of_one] = &site.find(Question::default()).await[..] else { panic!() };
    site.change(Right::set(CHEN, Some(&Right { domains: Some(vec![TWO]) }))).await;
    let chen = site.archive.searcher(Actor::System("command line".into()), CHEN).unwrap();
    let question = Question { subject: "of".into(), ..Question::default() };
    assert_eq!(
        chen.search(&question, None, 9).await.unwrap().messages,
        std::slice::from_ref(of_two)
    );
    assert!(matches!(chen.read(&of_one.id).await, Err(ArchiveError::NotFound)));
    assert_eq!(chen.read(&of_two.id).await.unwrap().1, text("of two"));
    let lines = site.audit().await;
    assert!(lines[0].starts_with(&format!("read the message {}", of_two.id)), "{lines:?}");
    assert_eq!(
        lines[1],
        "searched the archive for subject \"of\" (with the right of chen@two.test)"
    );

    // The stores keep running, but the audit log is unavailable.
    site.node.stop_group(GroupId::DOMAIN).await.unwrap();
    assert_eq!(site.volumes().await.len(), 2);
    let (found, read) = tokio::join!(chen.search(&question, None, 9), chen.read(&of_two.id));
    assert!(found.is_err() && read.is_err());
    site.end().await;
}
