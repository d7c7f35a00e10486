use crate::{
    Change, ChangeRefusal, DomainId, Learnt, Lesson,
    machine::{learning::write_row, read_learnt},
    testing::{DOMAIN, Lab, OTHER},
};

fn lesson(message: u8, is_spam: bool, words: &[u32]) -> Lesson {
    Lesson { domain: DOMAIN, message: [message; 16], is_spam, version: 1, words: words.to_vec() }
}

fn known(lab: &mut Lab, domain: DomainId, place: usize) -> Option<([u32; 2], [u16; 2])> {
    let learnt = read_learnt(lab.machine.db.connection(), domain).unwrap()?;
    Some((learnt.messages, learnt.counts[place]))
}

#[test]
fn a_message_counts_once_and_a_second_opinion_takes_the_first_one_back() {
    let mut lab = Lab::new();
    assert_eq!(known(&mut lab, DOMAIN, 5), None);
    for (lesson, want) in [
        (lesson(1, false, &[5, 5, 70_000]), ([1, 0], [1, 0])),
        (lesson(1, false, &[5, 70_000]), ([1, 0], [1, 0])),
        (lesson(2, false, &[5]), ([2, 0], [2, 0])),
        (lesson(1, true, &[5, 70_000]), ([1, 1], [1, 1])),
        // With another tokeniser version, the earlier training is not undone.
        (Lesson { version: 2, ..lesson(1, false, &[6]) }, ([2, 1], [1, 1])),
        (lesson(3, true, &[u32::MAX, Learnt::PLACES as u32]), ([2, 2], [1, 1])),
    ] {
        lab.run(Change::Learn(vec![lesson.clone()])).unwrap();
        assert_eq!(known(&mut lab, DOMAIN, 5), Some(want), "{lesson:?}");
    }
    assert_eq!(known(&mut lab, OTHER, 5), None);
    let many = vec![lesson(9, true, &[1]); Lesson::MAX + 1];
    assert!(matches!(lab.run(Change::Learn(many)), Err(ChangeRefusal::Invalid(_))));
}

#[test]
fn a_full_place_halves_everything() {
    let mut lab = Lab::new();
    lab.run(Change::Learn(vec![lesson(1, true, &[7, 9])])).unwrap();
    let full = [u16::MAX.to_le_bytes(), u16::MAX.to_le_bytes()].concat().repeat(1_024);
    let db = lab.machine.db.connection();
    write_row(db, DOMAIN.0.as_bytes(), 0, &full).unwrap();
    lab.run(Change::Learn(vec![lesson(2, true, &[7])])).unwrap();
    assert_eq!(known(&mut lab, DOMAIN, 7), Some(([0, 1], [32_767, 32_768])));
    assert_eq!(known(&mut lab, DOMAIN, 9), Some(([0, 1], [32_767, 32_767])));
}
