use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;

use super::{Position::*, *};

fn finds(home: u64, stored: &str, searched: &str, position: Position) -> bool {
    let query = NumberQuery::parse(searched, CountryCode::new(home)).unwrap();
    let found = query.matches(stored, position);
    assert!(!found || number_key(stored).contains(query.index_text()), "{stored} {query:?}");
    found
}

#[test]
fn punctuation_is_ignored_in_any_country() {
    for (stored, searched) in [
        ("+49 30 4444-1", "+493044441"),
        ("+49 (1234) 12345678", "+49123412345678"),
        ("(425) 555-0100", "4255550100"),
        ("030/123456-12", "03012345612"),
        ("01.23.45.67.89", "0123456789"),
        ("+49 (0)171 5550123", "+491715550123"),
        ("+49 0171 5550123", "+491715550123"),
        ("0049 171 5550123", "+491715550123"),
        ("tel:+1-201-555-0123;ext=42", "+12015550123"),
        ("+49 30 5550101 (Zentrale)", "\u{202a}+49 30 555\u{2011}0101\u{202c}"),
        ("214", "214"),
    ] {
        for home in [0, 1, 33, 49] {
            for position in [Whole, Start, End, Anywhere] {
                assert!(finds(home, stored, searched, position), "{stored} {home} {position:?}");
            }
        }
    }
}

#[test]
fn national_and_international_forms_find_each_other() {
    for (home, forms) in [
        (49, &["+49 30 5550101", "030 5550101", "0049 30 5550101", "49305550101"][..]),
        (1, &["+1 425 555 0100", "(425) 555-0100", "1-425-555-0100"]),
        (1, &["+44 20 7946 0958", "011 44 20 7946 0958"]),
        (33, &["+33 1 23 45 67 89", "01.23.45.67.89"]),
        (36, &["+36 1 234 5678", "06 1 234 5678"]),
        (39, &["+39 06 1234 5678", "06 1234 5678", "+39 (0)6 1234 5678"]),
        (44, &["+44 (0)20 7946 0958", "020 7946 0958"]),
        (45, &["+45 32 12 34 56", "32 12 34 56"]),
        (7, &["+7 495 123-45-67", "8 (495) 123-45-67"]),
    ] {
        for (stored, searched) in forms.iter().flat_map(|a| forms.iter().map(move |b| (a, b))) {
            assert!(finds(home, stored, searched, Whole), "{home}: {searched} in {stored}");
        }
    }
}

#[test]
fn other_numbers_are_not_found() {
    for (home, stored, searched) in [
        (49, "+43 30 5550101", "030 5550101"),
        (49, "01.23.45.67.89", "+33123456789"),
        (49, "+49 30 5550101", "+49 30 555010"),
        (49, "+49 30 5550214", "214"),
        (49, "2140", "+49 2140"),
        (49, "reception", "0"),
    ] {
        assert!(!finds(home, stored, searched, Whole), "{searched} in {stored}");
    }
}

#[test]
fn parts_of_a_number_are_found_at_their_position() {
    for (stored, searched, positions) in [
        ("+49 (30) 5550-101", "030 55", &[Start, Anywhere][..]),
        ("+49 (30) 5550-101", "030", &[Start, Anywhere]),
        ("+49 (30) 5550-101", "0049 3", &[Start, Anywhere]),
        ("030/5550-101", "+49 (0)30", &[Start, Anywhere]),
        ("030/5550-101", "50 1", &[Anywhere]),
        ("030/5550-101", "0101", &[End, Anywhere]),
        ("+1 201 555 0123 ext. 42", "42", &[End, Anywhere]),
    ] {
        for position in [Whole, Start, End, Anywhere] {
            let found = finds(49, stored, searched, position);
            assert_eq!(found, positions.contains(&position), "{searched} {position:?} {stored}");
        }
    }
}

#[test]
fn text_is_not_a_number() {
    for text in ["", "+", "()", "smith", "room 12", "4@example.test", &"1".repeat(65)] {
        assert_eq!(NumberQuery::parse(text, None), None, "{text}");
    }
}

#[test]
fn country_is_derived_from_numbers_and_regions() {
    for (number, code) in [("+49 30 5550101", 49), ("+1 268 462 1234", 1), ("030 5550101", 0)] {
        assert_eq!(CountryCode::of_number(number), CountryCode::new(code), "{number}");
    }
    for (region, code) in [("de", 49), ("uk", 44), ("CA", 1), ("JM", 1), ("com", 0), ("", 0)] {
        assert_eq!(CountryCode::of_region(region), CountryCode::new(code), "{region}");
    }
}

#[test]
fn any_number_finds_itself_through_the_index() {
    let pieces =
        ["+", "0", "00", "(0)", "1", "49", "39", "30", "555", "0101", " ", "-", "/", "x", "ä"];
    let mut random = ChaCha8Rng::seed_from_u64(1);
    for _ in 0..20_000 {
        let [stored, other] = [(); 2].map(|()| {
            let length = random.random_range(1..9);
            (0..length).map(|_| *pieces.choose(&mut random).unwrap()).collect::<String>()
        });
        let home = *[0, 1, 39, 49, 999].choose(&mut random).unwrap();
        assert!(
            !NumberQuery::is_number(&stored) || finds(home, &stored, &stored, Whole),
            "{stored}"
        );
        if NumberQuery::is_number(&other) {
            let [whole, start, end, anywhere] =
                [Whole, Start, End, Anywhere].map(|at| finds(home, &stored, &other, at));
            assert!(anywhere >= (start || end) && (start && end) >= whole, "{other} in {stored}");
        }
    }
}
