//! Tests retention, holds and retired stores.

use posthouse_store::Direction;

use super::*;
use crate::{Held, Hold, Retention, Sealing};

fn days(days: u32) -> Retention {
    Retention { days: Some(days), ..Retention::default() }
}

impl Site {
    pub(super) async fn keep(&self, retention: Vec<Retention>) {
        self.change(Rules { retention, ..Rules::everything() }.set()).await;
    }
}

#[tokio::test]
async fn the_longest_rule_counts_and_no_rule_is_for_ever() {
    let site = Site::on().await;
    site.receive(0, ANNA, "one").await;
    site.receive(1, CHEN, "two").await;
    site.receive_at(2 * DAY, ("tax@state.test", ANNA), &text("tax")).await;
    let both = site.stores.accepting(|| stranger(&["anna@one.test", "chen@two.test"]));
    let (id, at) = (RequestId(site.id()), Timestamp(START + 3 * DAY));
    both.call(Call { id, at, request: site.delivery("", ANNA, &text("both")) }).await.unwrap();
    assert_eq!(site.keep_up(9000).await, 0);
    let of_one = |rule| Retention { domain: Some(ONE), ..rule };
    let tax = Retention { address: Some("tax@state.test".into()), ..Retention::default() };
    let out = Retention { direction: Some(Direction::Out), ..days(1) };
    site.keep(vec![of_one(days(10)), of_one(days(30)), tax.clone(), out]).await;
    assert_eq!(site.keep_up(30).await, 0);
    assert_eq!(site.keep_up(9000).await, 1);
    assert_eq!(site.subjects().await, ["two", "tax", "both"]);
    site.keep(vec![days(5), tax]).await;
    assert_eq!(site.keep_up(9000).await, 2);
    assert_eq!(site.subjects().await, ["tax"]);
    assert_eq!(site.problems().await, [""; 0]);
    site.end().await;
}

#[tokio::test]
async fn a_hold_wins_over_retention_and_the_chain_stays_whole() {
    let site = Site::on().await;
    for day in 0..12 {
        site.receive(day, if day % 2 == 0 { ANNA } else { BOB }, &day.to_string()).await;
    }
    site.receive_at(12 * DAY, ("Rival@far.test", BOB), &text("rival")).await;
    site.keep(vec![days(1)]).await;
    let (since, before) = (Some(START + 2 * DAY), Some(START + 8 * DAY));
    let anna = Hold { account: Some(ANNA.0), since, before, ..Hold::default() };
    let rival = Hold { address: Some("rival@far.test".into()), ..Hold::default() };
    site.change(Change::All(vec![Hold::set(ONE, Some(&anna)), Hold::set(TWO, Some(&rival))])).await;
    site.change(Change::RemoveAccount(ANNA)).await;
    let held = |account| Held::of(&site.archive.directory, account);
    assert!(held(ANNA).covers(Timestamp(START + 2 * DAY)) && !held(ANNA).covers(Timestamp(START)));
    assert!(!held(BOB).any());

    assert_eq!(site.keep_up(100).await, 9);
    assert_eq!(site.subjects().await, ["2", "4", "6", "rival"]);
    assert_eq!(site.problems().await, [""; 0]);
    let volume = site.volumes().await[0].id;
    let first_seal = Sealing::of(&site.archive.directory, volume).seal.unwrap();
    site.change(Change::All(vec![Hold::set(ONE, None), Hold::set(TWO, Some(&Hold::default()))]))
        .await;
    assert!(held(BOB).any());
    assert_eq!(site.keep_up(100).await, 0, "everybody's mail is held");
    site.change(Hold::set(TWO, None)).await;
    assert_eq!(site.keep_up(100).await, 4);
    let checked = site.archive.verify(volume, 0, &[first_seal]).await.unwrap();
    assert_eq!((checked.messages, checked.erased, checked.problems), (0, 13, Vec::new()));
    let envelopes =
        "SELECT count(*) FROM small_bodies WHERE instr(bytes, CAST('pal@far.test' AS BLOB))";
    assert_eq!(site.count(1, envelopes), 0);
    site.end().await;
}

#[tokio::test]
async fn volumes_leave_a_store_whole_also_after_a_break() {
    let site = Site::on().await;
    for day in 0..6 {
        site.receive_at(
            day * 5 * DAY,
            ("pal@far.test", CHEN),
            &(text("moved") + &"z".repeat(day as usize * 9000)),
        )
        .await;
    }
    site.keep(vec![days(10)]).await;
    assert_eq!(site.keep_up(11).await, 1);
    let (before, volume) = (site.find(Question::default()).await, site.volumes().await[0]);
    let target = Volume { store: GroupId(1), last: 0, ..volume };
    site.archive.carry(Volume { last: 3, ..volume }, target).await.unwrap();
    assert_eq!(site.stores.copies_of_volumes().await.unwrap().len(), 3);
    assert_eq!(site.find(Question::default()).await, before, "half a copy does not show");

    site.archive.empty(GroupId(2), GroupId(1)).await.unwrap();
    let copies = site.stores.copies_of_volumes().await.unwrap();
    assert_eq!(copies.iter().map(|one| one.store.0).collect::<Vec<_>>(), [1, 1]);
    assert_eq!(site.find(Question { words: "moved".into(), ..Question::default() }).await, before);
    assert_eq!(site.keep_up(16).await, 1);
    assert_eq!(site.problems().await, [""; 0]);
    site.end().await;
}
