use posthouse_cluster::{LEVEL, MIN_LEVEL};

use crate::{
    BayesTable, BayesTotals, Change, ChangeRefusedError, DomainId, LinearModel, LinearTotals,
    TrainingSample,
    machine::replay::Rule,
    machine::{
        bayes::{CURRENT, write_row},
        linear_model::read_totals,
        read_bayes_table, read_bayes_totals,
    },
    testing::{DOMAIN, OTHER, TestDirectory},
};

fn sample(message: u8, is_spam: bool, tokens: &[u32]) -> TrainingSample {
    TrainingSample {
        domain: DOMAIN,
        message: [message; 16],
        is_spam,
        version: TrainingSample::VERSION,
        tokens: tokens.to_vec(),
    }
}

fn counts(
    fixture: &mut TestDirectory,
    domain: DomainId,
    bucket: usize,
) -> Option<([u32; 2], [u16; 2])> {
    let table = read_bayes_table(fixture.machine.db.connection(), domain).unwrap()?;
    Some((table.messages, table.counts[bucket]))
}

#[test]
fn message_counts_once_and_reclassification_undoes_training() {
    let mut fixture = TestDirectory::at_level_1();
    assert_eq!(counts(&mut fixture, DOMAIN, 5), None);
    for (sample, want) in [
        (sample(1, false, &[5, 5, 70_000]), ([1, 0], [1, 0])),
        (sample(1, false, &[5, 70_000]), ([1, 0], [1, 0])),
        (sample(2, false, &[5]), ([2, 0], [2, 0])),
        (sample(1, true, &[5, 70_000]), ([1, 1], [1, 1])),
        // With another tokeniser version, the earlier training is not undone.
        (TrainingSample { version: 3, ..sample(1, false, &[6]) }, ([2, 1], [1, 1])),
        (sample(3, true, &[u32::MAX, BayesTable::BUCKETS as u32]), ([2, 2], [1, 1])),
    ] {
        fixture.run(Change::Train(vec![sample.clone()])).unwrap();
        assert_eq!(counts(&mut fixture, DOMAIN, 5), Some(want), "{sample:?}");
    }
    assert_eq!(counts(&mut fixture, OTHER, 5), None);
    let many = vec![sample(9, true, &[1]); TrainingSample::MAX + 1];
    assert!(matches!(fixture.run(Change::Train(many)), Err(ChangeRefusedError::Invalid(_))));
}

#[test]
fn saturated_bucket_halves_all_counts() {
    let mut fixture = TestDirectory::at_level_1();
    fixture.run(Change::Train(vec![sample(1, true, &[7, 9])])).unwrap();
    let full = [u16::MAX.to_le_bytes(), u16::MAX.to_le_bytes()].concat().repeat(1_024);
    let db = fixture.machine.db.connection();
    write_row(db, DOMAIN, CURRENT, 0, &full).unwrap();
    fixture.run(Change::Train(vec![sample(2, true, &[7])])).unwrap();
    assert_eq!(counts(&mut fixture, DOMAIN, 7), Some(([0, 1], [32_767, 32_768])));
    assert_eq!(counts(&mut fixture, DOMAIN, 9), Some(([0, 1], [32_767, 32_767])));
}

#[test]
fn first_model_is_trained_beside_the_previous_release_and_then_deleted() {
    let mut fixture = TestDirectory::at_level_1();
    fixture.ok(Change::SetLevel(MIN_LEVEL));
    let old = |message| TrainingSample { version: 1, ..sample(message, true, &[5, 1_000_000]) };
    let new = |message, is_spam| sample(message, is_spam, &[5, 1_000_000]);
    let old_rows = |fixture: &mut TestDirectory| -> [u32; 2] {
        let sql = "select (select count(*) from learnt_row), (select count(*) from learnt_message)";
        let db = fixture.machine.db.connection();
        db.query_row(sql, [], |row| Ok([row.get(0)?, row.get(1)?])).unwrap()
    };
    fixture.ok(Change::Train(vec![old(1), new(1, true), new(2, true), new(1, false)]));
    for _ in 0..2 {
        fixture.ok(Change::CountSpamMarkings { domain: DOMAIN, added: [1, 3] });
    }
    assert_eq!(old_rows(&mut fixture), [1, 1]);

    fixture.ok(Change::SetLevel(LEVEL));
    fixture.ok(Change::Train(vec![old(2)]));
    assert_eq!(old_rows(&mut fixture), [0, 0]);
    for bucket in [5, 1_000_000] {
        assert_eq!(counts(&mut fixture, DOMAIN, bucket), Some(([1, 1], [1, 1])));
    }
    let totals = BayesTotals {
        trained: [1, 1],
        first_model: [0, 1],
        marked: [2, 6],
        is_linear_reliable: false,
    };
    assert_eq!(read_bayes_totals(fixture.machine.db.connection(), DOMAIN).unwrap(), totals);
}

/// Returns a message with tokens of its class and one of its own. Every third is spam.
fn numbered(number: u32) -> TrainingSample {
    let is_spam = number.is_multiple_of(3);
    let first = if is_spam { 1_000 } else { 500_000 };
    let tokens = (first..first + 20).chain([900_000 + number]).collect();
    let message = u128::from(number).to_be_bytes();
    TrainingSample { domain: DOMAIN, message, is_spam, version: 2, tokens }
}

fn train(fixture: &mut TestDirectory, numbers: std::ops::Range<u32>, batch_size: usize) {
    for batch in Vec::from_iter(numbers.map(numbered)).chunks(batch_size) {
        fixture.ok(Change::Train(batch.to_vec()));
    }
}

fn linear_model(fixture: &mut TestDirectory) -> Option<LinearModel> {
    read_bayes_table(fixture.machine.db.connection(), DOMAIN).unwrap()?.linear
}

#[test]
fn linear_model_learns_each_message_once_from_its_level_on() {
    let mut fixture = TestDirectory::at_level_1();
    let messages = |fixture: &mut TestDirectory| {
        read_totals(fixture.machine.db.connection(), DOMAIN).unwrap().messages
    };
    fixture.ok(Change::SetLevel(Rule::LinearModel.level() - 1));
    train(&mut fixture, 0..5, 5);
    assert_eq!(messages(&mut fixture), 0);
    fixture.ok(Change::SetLevel(Rule::LinearModel.level()));
    train(&mut fixture, 0..8, 5);
    fixture.ok(Change::Train(vec![TrainingSample { version: 1, ..sample(1, true, &[5]) }]));
    assert_eq!(messages(&mut fixture), 3);
    fixture.ok(Change::Train(vec![TrainingSample { is_spam: false, ..numbered(0) }]));
    assert_eq!(messages(&mut fixture), 4, "a reclassification is learnt");
}

#[test]
fn linear_model_becomes_available_and_does_not_depend_on_the_batches() {
    let [first, second] = [TrainingSample::MAX, 17].map(|batch_size| {
        let mut fixture = TestDirectory::at_level_1();
        fixture.ok(Change::SetLevel(Rule::LinearModel.level()));
        train(&mut fixture, 1..LinearTotals::MIN_MESSAGES, batch_size);
        assert!(linear_model(&mut fixture).is_none());
        train(&mut fixture, 0..1, batch_size);
        linear_model(&mut fixture).unwrap()
    });
    assert!(first == second);
    let log_odds = |number| first.log_odds(numbered(number).tokens.into_iter());
    assert!(log_odds(9_000) > 5.0 && log_odds(9_001) < -5.0);
}
