use posthouse_import::settings::RuleTest;
use proptest::prelude::*;

use super::*;

fn converted(script: &str) -> MailboxSettings {
    let folder = |path: &str| SourceFolder {
        key: path.to_lowercase(),
        path: path.split('/').map(str::to_owned).collect(),
        ..SourceFolder::default()
    };
    let mut settings = MailboxSettings {
        mail_folders: ["INBOX", "INBOX/Bills", "Büro"].map(folder).into(),
        kerio_filters: Some(KerioFilters { script: script.into(), owner: "anna@x.test".into() }),
        ..MailboxSettings::default()
    };
    convert(&mut settings);
    settings
}

/// Formats the rules, then the notes, and then the problems with an exclamation mark.
fn outcome(script: &str) -> String {
    let test = |it: &RuleTest| format!("{} {:?} {}", it.field, it.comparison, it.text);
    let rule = |rule: &SourceRule| {
        let groups = rule.conditions.iter().map(|all| Vec::from_iter(all.iter().map(test)));
        let groups = Vec::from_iter(groups.map(|all| all.join(" | "))).join(" & ");
        let state = if rule.is_enabled { "" } else { " off" };
        let stop = if rule.stops { " stop" } else { "" };
        format!("{}{state}: {groups} {:?}{stop}", rule.name, rule.actions).replace('"', "")
    };
    let settings = converted(script);
    let rules = settings.rules.iter().flatten().map(rule);
    let notes = settings.notes.iter().map(|it| it.reason.clone());
    let problems = settings.problems.iter().map(|it| format!("! {}: {}", it.subject, it.reason));
    Vec::from_iter(rules.chain(notes).chain(problems)).join("; ")
}

#[test]
fn conditions_are_converted() {
    for (test, expected) in [
        ("true", ""),
        (r#"address :all :contains "From" ["a", "b"]"#, "from Contains a | from Contains b"),
        (r#"address :is ["To", "Cc"] "a@b""#, "to Is a@b"),
        (r#"address "Cc" "a@b""#, "cc Is a@b | cc Contains <a@b>"),
        (r#"address :matches "From" "*@b""#, "from Matches *@b | from Matches *<*@b>*"),
        (r#"allof (size :over 2M, body :contains "a")"#, "size Over 2048 & body Contains a"),
        (r#"anyof (header "A" "1", header "B" "2")"#, "a Is 1 | b Is 2"),
        (r#"not header :contains "A" ["1", "2"]"#, "a Lacks 1 & a Lacks 2"),
        (r#"not anyof (body :contains "1", not body "2")"#, "body Lacks 1 & body Is 2"),
        (r#"not allof (body :contains "1", body :contains "2")"#, "body Lacks 1 | body Lacks 2"),
    ] {
        let script = format!("#!1 R\r\nif {test} {{\r\n  fileinto \"INBOX/Bills\";\r\n}}\r\n");
        assert_eq!(outcome(&script), format!("R: {expected} [Move(inbox/bills)]"));
    }
}

#[test]
fn actions_are_converted() {
    const TRASH: &str = "it now moves mail to the Trash folder instead of discarding it";
    for (commands, expected) in [
        (r#"fileinto "B&APw-ro"; stop; discard;"#, "[Move(büro)] stop"),
        (r#"fileinto "~Anna@x.test/Büro"; keep;"#, "[Copy(büro)]"),
        (r#"redirect "a@b"; keep;"#, "[Redirect(a@b)]"),
        (r#"redirect :copy "a@b";"#, "[Redirect(a@b)]"),
        (r#"redirect "a@b"; fileinto "Büro";"#, "[Redirect(a@b), Move(büro)]"),
        (r#"redirect "a@b";"#, &format!("[Redirect(a@b), Delete]; {TRASH}")),
        ("discard;", &format!("[Delete]; {TRASH}")),
        (r#"addflag "\\Seen \\Flagged";"#, "[MarkRead, Flag]"),
        ("stop;", "[Move(inbox)] stop"),
    ] {
        assert_eq!(outcome(&format!("#!1 R\nif true {{ {commands} }}")), format!("R:  {expected}"));
    }
}

#[test]
fn a_rule_that_cannot_be_converted_is_named_and_the_next_one_is_kept() {
    for (rule, cause) in [
        ("if size :under 1K { discard; }", r#"its condition "size :under" has no equivalent"#),
        (r#"if not header :is "A" "1" { discard; }"#, r#"its condition "not header :is""#),
        (r#"if address :domain "From" "b" { discard; }"#, r#"its condition "address :domain""#),
        (r#"if header "A" [] { discard; }"#, r#"its condition "header""#),
        (r#"if anyof (true, body "a") { discard; }"#, "its conditions are nested"),
        ("if true { keep; } else { discard; }", "its conditions are nested"),
        (r#"if true { reject "No"; stop; }"#, r#"its action "reject" has no equivalent, so it no"#),
        (r#"if body "a" { vacation "Thanks"; }"#, r#"its action "vacation""#),
        (r#"if true { fileinto "~ben@x.test/INBOX"; }"#, "its folder ~ben@x.test/INBOX is not"),
        (r#"if true { fileinto "Büro; }"#, "its script cannot be read"),
    ] {
        let found = outcome(&format!("#!1 Odd\n{rule}\n#!1 Next\nif true {{ keep; }}"));
        let expected = format!("Next:  [Move(inbox)]; ! the rule \"Odd\": {cause}");
        assert!(found.starts_with(&expected), "{found}");
    }
}

#[test]
fn scripts_are_divided_into_rules() {
    let junk = |test| format!("#!1 {JUNK_RULE}\nif {test} {{ fileinto \"Junk E-mail\"; stop; }}");
    for (script, expected) in [
        ("", ""),
        ("require \"fileinto\";\nkeep;", ""),
        (&junk("spamtest"), ""),
        (
            &junk("allof (spamtest, not address \"From\" \"a@b\")"),
            "its exceptions from the spam filter were not migrated",
        ),
        ("#!0 R\nif true { keep; }", "R off:  [Move(inbox)]"),
        ("#!0 R\n#if true {\n# keep; }", "R off:  [Move(inbox)]"),
        ("#!0 R\n/* if true { keep; } */", "R off:  [Move(inbox)]"),
        ("#!1 R\n#if true { keep; }", ""),
        (
            "#!1 R\nif true { stop; }\n#!1 Away\nvacation \"a\";",
            "R:  [Move(inbox)] stop; it is now also sent for mail at which an earlier rule stops",
        ),
        (
            "#!0 R\nif true { notify; }",
            "it is disabled and was not migrated, because its action \"notify\" has no equivalent",
        ),
        (
            "if header \"To\" \"a\" { keep; }\nfileinto \"Büro\"; keep;",
            "Filter (1): to Is a [Move(inbox)]; Filter (2):  [Copy(büro)]; its condition on To \
             now also applies to Cc",
        ),
    ] {
        assert_eq!(outcome(script), expected, "{script}");
    }
}

#[test]
fn the_reply_keeps_its_text_state_and_period() {
    let days = r#"allof (currentdate :zone "+0100" :value "ge" "date" "1970-01-02",
        currentdate :value "le" "date" "1970-01-03")"#;
    let until = r#"currentdate :value "lt" "iso8601" "1970-01-01T00:01:00Z""#;
    for (state, test, is_enabled, period, notes) in [
        (1, "true", true, (None, None), 0),
        (0, "true", false, (None, None), 0),
        (1, days, true, (Some(82_800), Some(259_200)), 0),
        (1, until, true, (None, Some(60)), 0),
        (1, "unknown", false, (None, None), 1),
    ] {
        let settings = converted(&format!(
            "#!{state} {REPLY_RULE}\r\nif {test} {{ vacation :subject \"Away\" :days 7 \"\r\n\
             Back\r\nsoon\"; }}"
        ));
        let reply = settings.out_of_office.unwrap();
        assert_eq!((reply.is_enabled, reply.period), (is_enabled, period), "{test}");
        assert_eq!((&*reply.subject, &*reply.internal.plain), ("Away", "Back\nsoon"));
        assert_eq!(reply.external, Some(reply.internal));
        assert_eq!((settings.rules, settings.notes.len()), (Some(Vec::new()), notes));
    }
}

fn script() -> impl Strategy<Value = String> {
    let test = prop::sample::select(vec![
        "true",
        "header :contains [] \"a\"",
        "address :matches \"To\" [\"a\", \"\"]",
        "body :contains []",
        "size :over 99999999999G",
        "currentdate :zone \"+üü\" :value \"le\" \"date\" \"9999-12-31\"",
    ]);
    let test = test.prop_map(str::to_owned).prop_recursive(3, 8, 3, |inner| {
        let operands = prop::collection::vec(inner, 0..3);
        ("(not )?(allof|anyof)", operands).prop_map(|(it, all)| format!("{it} ({})", all.join(",")))
    });
    let marker = "(#![01] (R|__WebmailAutoreply__|__WebmailJunk__)\n)?";
    let actions = "(keep;|stop;|discard;|fileinto \"~?/?INBOX\";|vacation \"a\";){0,3}\\PC?";
    let rule = (marker, test, actions)
        .prop_map(|(marker, test, actions)| format!("{marker}if {test} {{ {actions} }}\n"));
    prop::collection::vec(rule, 0..4).prop_map(|all| all.concat())
}

proptest! {
    #[test]
    fn no_script_panics_or_yields_an_empty_group(script in script()) {
        fuzz(script.as_bytes());
    }
}
