use std::collections::BTreeSet;

use serde_json::json;

use super::*;

fn catalogue(tags: &[&str]) -> Catalogue {
    Catalogue::select(tags.iter().copied(), |tag| {
        let texts = match tag {
            "fr" => json!({ "quota.subject": "Boîte pleine", "dsn.greeting": "Ici {server}." }),
            "de-ch" => json!({ "dsn.greeting": "Grüezi von {host}." }),
            _ => return None,
        };
        Some(NoticeTranslation { texts: serde_json::from_value(texts).unwrap() })
    })
}

#[test]
fn keys_are_unique_and_german_texts_have_the_english_placeholders() {
    let keys: BTreeSet<_> = Text::ALL.iter().map(|text| text.key()).collect();
    assert_eq!(keys.len(), Text::ALL.len());
    for text in Text::ALL {
        let german = text.built_in("de").unwrap();
        assert_eq!(translation::check_placeholders(*text, german), Ok(()), "{text:?}");
    }
}

#[test]
fn first_available_language_is_used_and_each_text_falls_back() {
    for (tags, subject, greeting) in [
        (&[][..], "Your mailbox is almost full", "This is the mail server {x}."),
        (&["en", "de"], "Your mailbox is almost full", "This is the mail server {x}."),
        (&["", "it", "de-AT"], "Ihr Postfach ist fast voll", "Hier ist der Mailserver {x}."),
        (&["de-CH"], "Ihr Postfach ist fast voll", "Grüezi von {x}."),
        // The stored greeting has a placeholder that this release does not know.
        (&["fr", "de"], "Boîte pleine", "This is the mail server {x}."),
    ] {
        let texts = catalogue(tags);
        assert_eq!(texts.get(Text::QuotaSubject), subject, "{tags:?}");
        assert_eq!(texts.format(Text::DsnGreeting, &[("host", "{x}"), ("x", "y")]), greeting);
    }
}

#[test]
fn errors_in_a_translation_name_the_key_and_the_placeholder() {
    for (file, error) in [
        (
            json!({ "dsn.greeting": "Ici {hôte}." }),
            "dsn.greeting: the placeholder {hôte} is unknown",
        ),
        (json!({ "quota.size": "{used} Mio" }), "quota.size: the placeholder {limit} is missing"),
        (json!({ "quota.title": "x" }), "quota.title: this key is unknown"),
        (json!({ "quota.subject": 1 }), "quota.subject: the text must be a string"),
        (json!({ "quota.subject": "a\rb" }), "quota.subject: the text contains a control"),
        (json!({ "quota.subject": "x".repeat(4097) }), "quota.subject: the text is longer"),
        (json!({ "quota.subject": " " }), "the file contains no texts"),
        (json!([]), "the file is not a JSON object"),
    ] {
        let found = parse_translation(&file.to_string()).unwrap_err();
        assert!(found.starts_with(error), "{found}");
    }
}
