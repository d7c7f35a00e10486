//! Tests that tampering with the database is detected.

use posthouse_store::{ArchiveChange, Gap, Record, Recorded};
use rusqlite::params;

use super::*;
use crate::{
    Retention, Seal, Sealing,
    rows::{Row, between, hash, hex},
};

const RECORDS: &str = "folder = (SELECT id FROM folders WHERE name = 'Records')";
const MESSAGES: &str = "folder = (SELECT id - 1 FROM folders WHERE name = 'Records')";

/// Archives and seals five messages, of which retention has erased the second.
async fn sealed() -> Site {
    let site = Site::on().await;
    for number in 1..=5 {
        let from = if number == 2 { "news@far.test" } else { "pal@far.test" };
        site.receive_at(number, (from, ANNA), &text(&format!("number {number}"))).await;
    }
    let news =
        Retention { address: Some("news@far.test".into()), days: Some(1), ..Retention::default() };
    site.keep(vec![news]).await;
    assert_eq!(site.keep_up(2).await, 1);
    assert_eq!(site.problems().await, [""; 0]);
    site
}

impl Site {
    async fn row(&self, number: u32) -> Row {
        let mut rows = self.archive.rows(self.volumes().await[0], between(number, number));
        rows.next(1).await.unwrap().unwrap().remove(0)
    }

    /// Overwrites a record and updates its hash to match.
    fn rewrite(&self, record: &Record) {
        let (bytes, db) = (record.encode().unwrap(), self.database(1));
        let body = format!("(SELECT body FROM items WHERE {RECORDS} AND uid = {})", record.number);
        db.execute(&format!("UPDATE small_bodies SET bytes = ? WHERE body = {body}"), [&bytes])
            .unwrap();
        db.execute(
            &format!("UPDATE bodies SET hash = ? WHERE id = {body}"),
            params![hash(&bytes).0],
        )
        .unwrap();
    }
}

#[tokio::test]
async fn rows_that_are_removed_or_changed_are_found() {
    let site = sealed().await;
    let spoil = |folder| {
        format!(
            "UPDATE small_bodies SET bytes = CAST(bytes || 'x' AS BLOB) WHERE body = (SELECT body FROM items WHERE {folder} AND uid = 4)"
        )
    };
    let db = site.database(1);
    db.execute_batch("CREATE TEMP TABLE i AS SELECT * FROM items; CREATE TEMP TABLE s AS SELECT * FROM small_bodies").unwrap();
    for (sql, problem) in [
        (
            format!("DELETE FROM items WHERE {RECORDS} AND uid = 4"),
            "record 3 was changed, or one behind it",
        ),
        (
            format!("DELETE FROM items WHERE {RECORDS} AND uid = 3"),
            "record 1 was changed, or one behind it",
        ),
        (format!("DELETE FROM items WHERE {RECORDS} AND uid = 1"), "at its beginning"),
        (
            format!("DELETE FROM items WHERE {RECORDS} AND uid = 7"),
            "the seal at record 7 is broken",
        ),
        (format!("DELETE FROM items WHERE {MESSAGES} AND uid = 3"), "message 3 was removed"),
        (
            format!("UPDATE items SET body = 1 WHERE {MESSAGES} AND uid = 5"),
            "message 5 was removed or replaced",
        ),
        (spoil(RECORDS), "record 4 was changed"),
        (spoil(MESSAGES), "message 4 was changed"),
    ] {
        assert_eq!(db.execute(&sql, []), Ok(1), "{sql}");
        let problems = site.problems().await;
        assert!(problems.len() == 1 && problems[0].contains(problem), "{sql}: {problems:?}");
        db.execute_batch(
            "REPLACE INTO items SELECT * FROM i; REPLACE INTO small_bodies SELECT * FROM s",
        )
        .unwrap();
    }
    assert_eq!(site.problems().await, [""; 0]);
    let volume = site.volumes().await[0].id;
    db.execute("DELETE FROM mailboxes WHERE uuid = ?", [volume.0.as_bytes()]).unwrap();
    let gone = site.archive.verify(volume, 0, &[]).await.unwrap();
    assert_eq!(gone.problems, ["it was sealed, and no store has it"]);
    site.end().await;
}

#[tokio::test]
async fn a_chain_that_is_written_anew_breaks_its_seal_and_is_left_as_it_is() {
    let site = sealed().await;
    let volume = site.volumes().await[0].id;
    let seal = Sealing::of(&site.archive.directory, volume).seal.unwrap();
    let mut previous = None;
    for number in 4..=7 {
        let mut record = site.row(number).await.record.unwrap();
        if let (4, Recorded::Mail { entry, .. }) = (number, &mut record.what) {
            // The forged sender would make retention erase the message.
            entry.sender.address = "news@far.test".into();
        }
        record.previous = previous.unwrap_or(record.previous);
        previous = Some(hash(&record.encode().unwrap()));
        site.rewrite(&record);
    }
    site.receive(3, ANNA, "newer").await;
    assert_eq!(site.keep_up(9).await, 0);
    let after = Sealing::of(&site.archive.directory, volume);
    assert!(
        after.seal.as_ref() == Some(&seal) && after.problem.contains("seal at record 7"),
        "{after:?}"
    );
    assert!(site.audit().await[0].contains("is broken"));
    assert_eq!(site.problems().await, [after.problem]);

    // An attacker who also controls the directory is detected only by an externally stored seal.
    let anew = Some(Seal { number: 7, hash: hex(&previous.unwrap().0) });
    let anew = Sealing { seal: anew, erased: 1, ..Sealing::default() };
    site.archive.note(volume, &anew, "").await.unwrap();
    assert_eq!(site.problems().await, [""; 0]);
    assert_eq!(site.archive.verify(volume, 0, &[seal]).await.unwrap().problems.len(), 1);
    site.end().await;
}

#[tokio::test]
async fn an_erasure_that_retention_has_not_announced_is_found() {
    let site = sealed().await;
    let (volume, row) = (site.volumes().await[0], site.row(4).await);
    let gaps =
        vec![Gap { previous: row.record.unwrap().previous, link: row.stored.link, count: 1 }];
    let erase = |number| ArchiveChange::Erase {
        volume: volume.id,
        numbers: vec![number],
        gaps: gaps.clone(),
    };
    assert!(
        site.archive.change(&volume, erase(6)).await.is_err(),
        "the record of an erasure stays"
    );
    site.archive.change(&volume, erase(4)).await.unwrap();
    assert_eq!(site.problems().await, ["2 messages were erased, only 1 by retention"]);
    site.end().await;
}

#[tokio::test]
async fn a_gap_that_leads_past_sealed_records_is_found_and_not_sealed() {
    let site = sealed().await;
    let volume = site.volumes().await[0];
    let before = Sealing::of(&site.archive.directory, volume.id);
    assert!(before.announced.is_empty(), "{before:?}");
    // Everything except the seal is removed, including the real erasure. The count of one message
    // equals what retention announced.
    let (previous, link) = (volume.id.first_link(), site.row(6).await.stored.link);
    let gaps = vec![Gap { previous, link, count: 1 }];
    let erase = ArchiveChange::Erase { volume: volume.id, numbers: vec![5], gaps };
    site.archive.change(&volume, erase).await.unwrap();
    let sql = format!("DELETE FROM items WHERE {RECORDS} AND uid < 7");
    assert_eq!(site.database(1).execute(&sql, []), Ok(4));

    assert_eq!(site.problems().await, ["the erasure in record 8 is not of retention"]);
    site.keep_up(2).await;
    assert_eq!(Sealing::of(&site.archive.directory, volume.id).seal, before.seal);
    site.end().await;
}
