//! Reading files, and comparing their texts.

use proptest::{collection::vec, prelude::*, sample::select};

use super::{EVERY_KIND, MODEL};
use crate::{api::ConfigAction, difference, fuzz, secret_references};

#[test]
fn errors_have_their_line_and_the_nearest_name_and_quote_no_secret() {
    let cases = [
        ("[user.x]", 1, "user", "\"users\""),
        ("[users.alice]", 1, "users.alice", "name@domain"),
        ("[users.\"a@b\"]\n\nrights = 'ful'", 3, "users.\"a@b\".rights", "\"full\""),
        ("[users.\"a@b\"]\nperson.surnam = 'x'", 2, "users.\"a@b\".person.surnam", "\"surname\""),
        ("[users.\"a@b\"]\n[users.\"A@B\"]", 2, "users.\"A@B\"", "same object as in line 1"),
        (
            "[groups.'m\u{fc}@b']\n[groups.'mu\u{308}@b']",
            2,
            "groups.\"mu\u{308}@b\"",
            "same object",
        ),
        ("[users.a@b.test]", 1, "", "in quotes"),
        ("[relay]\npassword.file = \"C:\\secrets\\canary\"", 2, "", "single quotes"),
        ("[users.\"a@b\"]\n[users.\"a@b\"]", 2, "", "\"a@b\" is defined twice"),
        ("[relay]\nhost\u{a0}= 'canary'", 2, "", "non-breaking space"),
        ("[users.\"a@b\"]\nquota_bytes = 'canary'", 2, "users.\"a@b\".quota_bytes", "5GB"),
        ("[users.\"a@b\"]\nquota_bytes = -1", 2, "users.\"a@b\".quota_bytes", "at least 0"),
        ("[domains.b.rely]", 1, "domains.b.rely", "\"relay\""),
        ("\u{feff}[relay]\r\nhost = 2027-01-01\r\n", 2, "relay.host", "a text in quotes"),
        ("[backup_jobs.n]\nlocation.kind = 'nsf'", 2, "backup_jobs.n.location.kind", "\"nfs\""),
        ("[[archive_rules.scopes]]", 1, "archive_rules.scopes", "directions is required"),
        ("[relay]\npassword = 'canary'", 2, "relay.password", "must not be written"),
        ("[relay]\npassword = { env = 'canary!' }", 2, "relay.password", "not a valid reference"),
        ("[relay]\npasword = 'canary'", 2, "relay.pasword", "\"password\""),
        ("[relay]\npassword = \"canary", 2, "", "string"),
        (
            "[settings]\nantivirus.mirror = 'https://a:canary@b/'",
            2,
            "settings.\"antivirus.mirror\"",
            "secret",
        ),
        (
            "[settings]\n'filter.dnsbl' = 'canary.a.b.example'",
            2,
            "settings.\"filter.dnsbl\"",
            "secret",
        ),
    ];
    for (text, line, key, part) in cases {
        let errors = MODEL.check(text);
        let [error] = errors.as_slice() else { panic!("{text}: {errors:?}") };
        let words = format!("{} {}", error.message, error.remedy.as_deref().unwrap_or_default());
        assert_eq!((error.line, error.key.as_str()), (Some(line), key), "{text}");
        assert!(words.contains(part) && !words.contains("canary"), "{text}: {words}");
    }
    assert_eq!(MODEL.check("[settings]\n'filter.dnsbl' = 'zen.dq.spamhaus.net'"), []);
}

#[test]
fn large_file_is_read_in_parts_with_the_same_result() {
    let users = |field: &str| -> String {
        (0..3000)
            .map(|number| format!("[users.\"u{number}@b\"]\n{field} = 'Some name'\n"))
            .collect()
    };
    let (valid, last) = (users("display_name"), "[users.\"last@b\"]\nrights = 1\n");
    let lines = |text: String| Vec::from_iter(MODEL.check(&text).iter().map(|error| error.line));
    assert_eq!(lines(format!("{valid}{last}")), [Some(6002)]);
    assert_eq!(lines(format!("{valid}[users.\"u0@b\".person]\n")), []);
    assert_eq!(lines(format!("{valid}[users.\"u0@b\"]\n")), [Some(6001)]);
    assert_eq!(lines(format!("[script]\ntext = '''\n{valid}'''\n{last}")), [Some(6005)]);

    let errors = MODEL.check(&users("name"));
    assert_eq!(
        (errors.len(), errors[100].message.as_str()),
        (101, "2900 more errors are not shown")
    );
}

#[test]
fn references_and_differences_are_found_without_a_model() {
    let text =
        "[relay]\npassword.file = 'a'\n[http_proxy]\npassword = { env = 'B' }\n[x]\ny.env = 'B'";
    let found: Vec<_> = secret_references(text).iter().map(ToString::to_string).collect();
    assert_eq!(found, ["env:B", "file:a"]);
    assert_eq!(secret_references(&format!("{text}\n[")), []);

    let step = difference("settings.\"a.b\"", Some("[settings]\n'a.b' = 1"), None);
    assert_eq!((step.action, step.fields[0].before.as_deref()), (ConfigAction::Remove, Some("1")));
    let user = |phone| format!("[users.\"a@b\"]\nrights = 'full'\nperson.phone = '{phone}'");
    let step = difference("users.\"a@b\"", Some(&user(1)), Some(&user(2)));
    let [change] = step.fields.as_slice() else { panic!("{step:?}") };
    assert_eq!((change.field.as_str(), change.after.as_deref()), ("person.phone", Some("\"2\"")));
}

proptest! {
    #[test]
    fn shuffled_and_damaged_files_keep_the_invariants(
        lines in vec(select(Vec::from_iter(EVERY_KIND.lines())), 0..12),
        noise in "([\"'\\\\\n\r\t\\[\\]{}=.,#\u{0}\u{7f}\u{85}\u{202e}\u{feff}é a1]|\"\"\"){0,8}",
        position: prop::sample::Index,
    ) {
        let mut data = lines.join("\n").into_bytes();
        fuzz::file(&MODEL, &data);
        let at = position.index(data.len() + 1);
        data.splice(at..at, noise.bytes());
        fuzz::file(&MODEL, &data);
    }
}
