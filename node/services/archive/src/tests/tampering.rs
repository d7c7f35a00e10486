//! Tests that tampering with the database is detected.

use data_encoding::HEXLOWER;
use posthouse_store::{ArchiveChange, ArchiveRecord, ChainGap, RecordContent};
use rusqlite::params;

use super::*;
use crate::{
    ArchiveRetentionRule, Seal, SealState,
    rows::{RecordRow, hash, uid_range},
};

const RECORDS: &str = "folder = (SELECT id FROM folders WHERE name = 'Records')";
const MESSAGES: &str = "folder = (SELECT id - 1 FROM folders WHERE name = 'Records')";

/// Archives and seals five messages, of which retention has erased the second.
async fn sealed_fixture() -> ArchiveFixture {
    let fixture = ArchiveFixture::enabled().await;
    for number in 1..=5 {
        let from = if number == 2 { "news@far.test" } else { "pal@far.test" };
        fixture.receive_at(number, (from, ANNA), &text(&format!("number {number}"))).await;
    }
    let news = ArchiveRetentionRule {
        address: Some("news@far.test".into()),
        days: Some(1),
        ..ArchiveRetentionRule::default()
    };
    fixture.set_retention(vec![news]).await;
    assert_eq!(fixture.run_maintenance(2).await, 1);
    assert_eq!(fixture.problems().await, [""; 0]);
    fixture
}

impl ArchiveFixture {
    async fn row(&self, number: u32) -> RecordRow {
        let mut rows = self.archive.rows(self.volumes().await[0], uid_range(number, number));
        rows.next(1).await.unwrap().unwrap().remove(0)
    }

    /// Overwrites a record and updates its hash to match.
    fn rewrite(&self, record: &ArchiveRecord) {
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
async fn removed_or_changed_rows_are_detected() {
    let fixture = sealed_fixture().await;
    let corrupt = |folder| {
        format!(
            "UPDATE small_bodies SET bytes = CAST(bytes || 'x' AS BLOB) WHERE body = (SELECT body FROM items WHERE {folder} AND uid = 4)"
        )
    };
    let db = fixture.database(1);
    db.execute_batch("CREATE TEMP TABLE i AS SELECT * FROM items; CREATE TEMP TABLE s AS SELECT * FROM small_bodies").unwrap();
    for (sql, problem) in [
        (
            format!("DELETE FROM items WHERE {RECORDS} AND uid = 4"),
            "record 3 was modified, or a later record",
        ),
        (
            format!("DELETE FROM items WHERE {RECORDS} AND uid = 3"),
            "record 1 was modified, or a later record",
        ),
        (
            format!("DELETE FROM items WHERE {RECORDS} AND uid = 1"),
            "from the beginning of the volume",
        ),
        (
            format!("DELETE FROM items WHERE {RECORDS} AND uid = 7"),
            "the seal at record 7 is broken",
        ),
        (format!("DELETE FROM items WHERE {MESSAGES} AND uid = 3"), "message 3 was removed"),
        (
            format!("UPDATE items SET body = 1 WHERE {MESSAGES} AND uid = 5"),
            "message 5 was removed or replaced",
        ),
        (corrupt(RECORDS), "record 4 was modified"),
        (corrupt(MESSAGES), "message 4 was modified"),
    ] {
        assert_eq!(db.execute(&sql, []), Ok(1), "{sql}");
        let problems = fixture.problems().await;
        assert!(problems.len() == 1 && problems[0].contains(problem), "{sql}: {problems:?}");
        db.execute_batch(
            "REPLACE INTO items SELECT * FROM i; REPLACE INTO small_bodies SELECT * FROM s",
        )
        .unwrap();
    }
    assert_eq!(fixture.problems().await, [""; 0]);
    let volume = fixture.volumes().await[0].id;
    db.execute("DELETE FROM mailboxes WHERE uuid = ?", [volume.0.as_bytes()]).unwrap();
    let gone = fixture.archive.verify(volume, 0, &[]).await.unwrap();
    assert_eq!(gone.problems, ["the volume was sealed, but no store contains it"]);
    fixture.shutdown().await;
}

#[tokio::test]
async fn rewritten_chain_breaks_its_seal_and_is_left_untouched() {
    let fixture = sealed_fixture().await;
    let volume = fixture.volumes().await[0].id;
    let seal = SealState::load(&fixture.archive.directory, volume).unwrap().seal.unwrap();
    let mut previous = None;
    for number in 4..=7 {
        let mut record = fixture.row(number).await.record.unwrap();
        if let (4, RecordContent::Mail { envelope, .. }) = (number, &mut record.content) {
            // The forged sender would make retention erase the message.
            envelope.sender.address = "news@far.test".into();
        }
        record.previous = previous.unwrap_or(record.previous);
        previous = Some(hash(&record.encode().unwrap()));
        fixture.rewrite(&record);
    }
    fixture.receive(3, ANNA, "newer").await;
    assert_eq!(fixture.run_maintenance(9).await, 0);
    let after = SealState::load(&fixture.archive.directory, volume).unwrap();
    assert!(
        after.seal.as_ref() == Some(&seal) && after.problem.contains("seal at record 7"),
        "{after:?}"
    );
    assert!(fixture.audit().await[0].contains("is broken"));
    assert_eq!(fixture.problems().await, [after.problem]);

    // An attacker who also controls the directory is detected only by an externally stored seal.
    let forged = Some(Seal { number: 7, hash: HEXLOWER.encode(&previous.unwrap().0) });
    let forged = SealState { seal: forged, erased: 1, ..SealState::default() };
    fixture.archive.save_seal_state(volume, &forged, "").await.unwrap();
    assert_eq!(fixture.problems().await, [""; 0]);
    assert_eq!(fixture.archive.verify(volume, 0, &[seal]).await.unwrap().problems.len(), 1);
    fixture.shutdown().await;
}

#[tokio::test]
async fn unannounced_erasure_is_detected() {
    let fixture = sealed_fixture().await;
    let (volume, row) = (fixture.volumes().await[0], fixture.row(4).await);
    let gaps =
        vec![ChainGap { previous: row.record.unwrap().previous, link: row.stored.link, count: 1 }];
    let erase = |number| ArchiveChange::Erase {
        volume: volume.id,
        numbers: vec![number],
        gaps: gaps.clone(),
    };
    assert!(
        fixture.archive.change(&volume, erase(6)).await.is_err(),
        "the record of an erasure stays"
    );
    fixture.archive.change(&volume, erase(4)).await.unwrap();
    assert_eq!(
        fixture.problems().await,
        ["2 messages were deleted, but the retention rules account for only 1"]
    );
    fixture.shutdown().await;
}

#[tokio::test]
async fn gap_skipping_sealed_records_is_detected_and_not_sealed() {
    let fixture = sealed_fixture().await;
    let volume = fixture.volumes().await[0];
    let before = SealState::load(&fixture.archive.directory, volume.id).unwrap();
    assert!(before.announced.is_empty(), "{before:?}");
    // Everything except the seal is removed, including the real erasure. The count of one message
    // equals what retention announced.
    let (previous, link) = (volume.id.first_link(), fixture.row(6).await.stored.link);
    let gaps = vec![ChainGap { previous, link, count: 1 }];
    let erase = ArchiveChange::Erase { volume: volume.id, numbers: vec![5], gaps };
    fixture.archive.change(&volume, erase).await.unwrap();
    let sql = format!("DELETE FROM items WHERE {RECORDS} AND uid < 7");
    assert_eq!(fixture.database(1).execute(&sql, []), Ok(4));

    assert_eq!(
        fixture.problems().await,
        ["the deletion in record 8 was not made by a retention rule"]
    );
    fixture.run_maintenance(2).await;
    assert_eq!(SealState::load(&fixture.archive.directory, volume.id).unwrap().seal, before.seal);
    fixture.shutdown().await;
}
