use proptest::prelude::*;

use super::*;

fn parsed(line: &str) -> Result<Command, ParseError> {
    parse(line.as_bytes(), 2026)
}

#[test]
fn commands_are_parsed_regardless_of_case() {
    let since = |seconds| Command::List(ListKind::CreatedSince(seconds));
    for (line, expected) in [
        ("mode  reader", Command::ModeReader),
        ("authinfo pass  two words ", Command::Password(" two words ".to_owned())),
        ("GROUP A.b", Command::Group("a.b".to_owned())),
        ("LISTGROUP a 3-", Command::ListGroup(Some("a".to_owned()), 3..=2_147_483_647)),
        ("xover", Command::Over(Selection::Current)),
        ("OVER\t2-9999999999999999", Command::Over(Selection::Numbers(2..=u32::MAX))),
        ("stat <A@b>", Command::Article(ArticlePart::Status, Selection::MessageId("<A@b>".into()))),
        ("NEWGROUPS 19700102 000001 gmt", since(86_401)),
        ("NEWGROUPS 700102 000001", since(86_401)),
        ("NEWGROUPS 260101 000000", since(1_767_225_600)),
    ] {
        assert_eq!(parsed(line), Ok(expected), "{line}");
    }
}

#[test]
fn invalid_commands_get_the_right_error() {
    assert_eq!(parsed("IHAVE <a@b>"), Err(ParseError::UnknownCommand));
    assert_eq!(parsed("AUTHINFO SASL PLAIN"), Err(ParseError::Unsupported));
    for line in [
        "ARTICLE 1-2",
        "ARTICLE +1",
        "ARTICLE <a b>",
        "OVER -1",
        "OVER 12345678901234567",
        "GROUP",
        "GROUP a\rb",
        "MODE STREAM",
        "LIST ACTIVE a,,b",
        "XPAT Subject 1-",
        "XPAT Subject 1- [a",
        "NEWGROUPS 20261301 000000",
        "AUTHINFO PASS",
        "QUIT now",
    ] {
        assert_eq!(parsed(line), Err(ParseError::Syntax), "{line}");
    }
}

#[test]
fn last_matching_pattern_of_a_wildmat_decides() {
    let wildmat = Wildmat::parse("a*,!*b,*c*").unwrap();
    let matches = ["aaa", "abb", "ccb", "xxx"].map(|name| wildmat.matches(name));
    assert_eq!(matches, [true, false, true, false]);
}

#[test]
fn patterns_support_sets_and_escapes() {
    for (pattern, text, expected) in [
        ("*[Hh][Ii], ?ö*", "Oh hI, Jörg", true),
        ("[^a-c]", "b", false),
        ("[^a-c]", "é", true),
        ("[]-]", "-", true),
        ("a\\*", "a*", true),
        ("a\\*", "ab", false),
    ] {
        assert_eq!(Pattern::parse(pattern).unwrap().matches(text), expected, "{pattern} {text}");
    }
}

/// A matcher that backtracks into every star would not finish this test.
#[test]
fn many_stars_do_not_backtrack_exponentially() {
    let pattern = Pattern::parse(&format!("{}b", "*a".repeat(400))).unwrap();
    assert!(!pattern.matches(&"a".repeat(2_000)));
    assert!(pattern.matches(&format!("{}b", "a".repeat(2_000))));
}

fn matches_by_definition(pattern: &[char], text: &[char]) -> bool {
    match (pattern, text) {
        ([], _) => text.is_empty(),
        (['*', rest @ ..], _) => {
            (0..=text.len()).any(|at| matches_by_definition(rest, &text[at..]))
        }
        ([wanted, rest @ ..], [found, tail @ ..]) => {
            (*wanted == '?' || wanted == found) && matches_by_definition(rest, tail)
        }
        _ => false,
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2_000,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn pattern_agrees_with_the_definition(pattern in "[aé*?]{1,8}", text in "[aéb]{0,8}") {
        let chars = |text: &str| text.chars().collect::<Vec<_>>();
        let expected = matches_by_definition(&chars(&pattern), &chars(&text));
        prop_assert_eq!(Pattern::parse(&pattern).unwrap().matches(&text), expected);
    }

    #[test]
    fn ranges_round_trip(low: u32, high: u32, verb in "[xX]?[oO][vV]er[ \t]{1,3}") {
        let expected = Command::Over(Selection::Numbers(low..=high));
        prop_assert_eq!(parsed(&format!("{verb}{low}-{high}")), Ok(expected));
    }

    #[test]
    fn arbitrary_arguments_satisfy_the_fuzz_invariants(
        line in "(XPAT|HDR|LIST ACTIVE|NEWGROUPS|HEAD|GROUP)( [0-9a<>@*?,!^é\\[\\]\\\\\r-]{0,8}){0,3}",
    ) {
        crate::fuzz::command(line.as_bytes());
    }
}
