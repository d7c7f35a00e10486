mod extensions;
mod html_reply;
mod period;
mod replies;

use super::*;

struct TestHost(Vec<&'static str>);

impl SieveHost for TestHost {
    fn has_folder(&self, name: &str) -> bool {
        self.0.contains(&name)
    }

    fn has_special_use(&self, folder: Option<&str>, attribute: &str) -> bool {
        attribute == "\\Archive" && folder.is_none_or(|name| name == "Bills")
    }

    fn is_own_address(&self, address: &str) -> bool {
        address == "a.berg@us.test"
    }

    fn may_send_as(&self, address: &str) -> bool {
        address == "team@us.test"
    }

    fn is_external(&self, address: &str) -> bool {
        !address.ends_with("@us.test")
    }

    fn is_duplicate(&self, id: &str) -> bool {
        self.0.iter().any(|known| id.contains(known))
    }

    fn script(&self, name: &str, global: bool) -> Option<SieveScript> {
        let text = match name {
            _ if global => return None,
            "other" => "discard;".to_owned(),
            "ping" => "require \"include\"; include \"pong\";".to_owned(),
            "pong" => "require \"include\"; include \"ping\";".to_owned(),
            // Each script includes two further scripts with new names.
            _ if name.starts_with("tree") => {
                format!("require \"include\"; include \"{name}0\"; include \"{name}1\";")
            }
            _ => return None,
        };
        Some(SieveScript::compile(&text).unwrap())
    }
}

const MESSAGE: &str = "From: Bob <bob@out.test>\r\nTo: anna@us.test\r\nSubject: Invoice 7\r\nMessage-ID: <1@out.test>\r\n\r\nPay.\r\n";

fn mail(message: &str) -> SieveInput<'_> {
    SieveInput {
        message: message.as_bytes(),
        sender: "bob@out.test",
        recipient: "anna@us.test",
        owner: "anna@us.test",
        owner_name: "Anna Berg",
        host: "mx1.us.test",
        ..SieveInput::default()
    }
}

fn run(script: &str, message: &str, is_junk: bool) -> Result<SieveResult, String> {
    SieveScript::compile(script)?
        .run(&SieveInput { is_junk, ..mail(message) }, &TestHost(vec!["Bills"]))
}

fn file(name: &str, flags: &[&str]) -> SieveAction {
    let folder = FileIntoTarget { name: name.into(), special_use: None, create: false };
    SieveAction::FileInto { folder, flags: flags.iter().map(|flag| (*flag).to_owned()).collect() }
}

#[test]
fn scripts_return_their_actions() {
    for (script, want) in [
        ("", vec![SieveAction::Keep { flags: vec![] }]),
        ("discard;", vec![]),
        ("require \"fileinto\"; fileinto \"Bills\";", vec![file("Bills", &[])]),
        (
            "require [\"fileinto\", \"mailbox\"]; if mailboxexists \"Bills\" { fileinto \"Bills\"; }",
            vec![file("Bills", &[])],
        ),
        (
            "require [\"fileinto\", \"imap4flags\"]; addflag \"\\\\Seen\"; fileinto \"Bills\";",
            vec![file("Bills", &["\\Seen"])],
        ),
        ("redirect \"c@x.test\";", vec![SieveAction::Redirect("c@x.test".into())]),
        ("require \"reject\"; reject \"no\";", vec![SieveAction::Reject("no".into())]),
        ("require \"include\"; include \"other\";", vec![]),
    ] {
        assert_eq!(run(script, MESSAGE, false).map(|result| result.actions), Ok(want), "{script}");
    }
    assert!(run("", MESSAGE, false).unwrap().is_plain_keep());
}

#[test]
fn invalid_scripts_fail_to_compile() {
    for (script, word) in [
        ("if {", "line 1"),
        ("keep;\r\nfileinto \"x\";", "line 2"),
        ("require \"editheader\";", "not allowed"),
        ("require \"vnd.stalwart.while\";", "not allowed"),
        ("require \"nonsense\";", "not supported"),
    ] {
        let error = SieveScript::compile(script).unwrap_err();
        assert!(error.contains(word), "{script}: {error}");
    }
    let deep = "if true { ".repeat(2_000);
    assert!(SieveScript::compile(&deep).is_err());
}

#[test]
fn runaway_scripts_are_bounded() {
    let kept = Ok(vec![SieveAction::Keep { flags: vec![] }]);
    let actions =
        |script: &str, message: &str| run(script, message, false).map(|result| result.actions);
    let doubling = format!(
        "require [\"variables\", \"fileinto\"]; set \"a\" \"xxxxxxxxxxxxxxxx\"; {} fileinto \"${{a}}\";",
        "set \"a\" \"${a}${a}\"; ".repeat(500)
    );
    let found = actions(&doubling, MESSAGE).unwrap();
    let [SieveAction::FileInto { folder, .. }] = found.as_slice() else { panic!("{found:?}") };
    assert!((16..=4_096).contains(&folder.name.len()), "{}", folder.name.len());

    let hostile = MESSAGE.replace("Invoice 7", &format!("{}b", "a".repeat(5_000)));
    let searching = "require \"regex\"; if header :regex \"subject\" \"(a+)+$\" { discard; }";
    assert_eq!(actions(searching, &hostile), kept);

    for first in ["ping", "tree"] {
        let script = format!("require \"include\"; include \"{first}\"; discard;");
        assert_eq!(
            actions(&script, MESSAGE),
            Err("the script includes too many other scripts".into()),
            "{first}"
        );
    }
    let many = format!("require \"include\"; {}", "include \"other\";".repeat(3_000));
    assert!(actions(&many, MESSAGE).is_err());

    let redirects: String =
        (0..100).map(|number| format!("redirect \"c{number}@x.test\";")).collect();
    let found = actions(&redirects, MESSAGE).unwrap();
    assert_eq!(
        found.iter().filter(|action| matches!(action, SieveAction::Redirect(_))).count(),
        5,
        "{found:?}"
    );
}

#[test]
fn vacation_replies_once_and_only_to_personal_mail() {
    let script = "require \"vacation\"; vacation :days 7 \"Away\";";
    let count_replies = |message: &str| {
        let result = run(script, message, false).unwrap();
        assert!(result.actions.contains(&SieveAction::Keep { flags: vec![] }), "{result:?}");
        let replies = result
            .actions
            .iter()
            .filter(|action| matches!(action, SieveAction::Vacation { .. }))
            .count();
        assert_eq!(replies, result.duplicate_ids.len(), "{result:?}");
        replies
    };
    assert_eq!(count_replies(MESSAGE), 1);
    for other in [
        MESSAGE.replace("To: anna", "To: list"),
        format!("Auto-Submitted: auto-replied\r\n{MESSAGE}"),
        format!("List-Id: <x.test>\r\n{MESSAGE}"),
        format!("Precedence: bulk\r\n{MESSAGE}"),
        MESSAGE.replace("Invoice 7", "=?utf-8?q?x=0D=0A=0D=0Abuy_this?="),
    ] {
        assert_eq!(
            run(script, &other, false).unwrap().actions,
            [SieveAction::Keep { flags: vec![] }],
            "{other}"
        );
    }
}

#[test]
fn user_rules_round_trip_until_the_script_is_edited() {
    let condition =
        |field: &str, how, text: &str| Condition { field: field.into(), how, text: text.into() };
    let rules = UserRules {
        rules: vec![
            UserRule {
                name: "Bills \"of\" all".into(),
                any: true,
                conditions: vec![
                    condition("subject", MatchType::Contains, "invoice"),
                    condition("from", MatchType::Is, "x\"y@out.test"),
                    condition("body", MatchType::Lacks, "zzz"),
                    condition("size", MatchType::Over, "900000"),
                    condition("to", MatchType::Missing, ""),
                ],
                actions: vec![
                    Action::Read,
                    Action::Copy("Bills/2026".into()),
                    Action::Move("Bills".into()),
                ],
                ..UserRule::default()
            },
            UserRule {
                name: "rest".into(),
                actions: vec![Action::Forward("c@x.test".into()), Action::Delete],
                even_junk: true,
                ..UserRule::default()
            },
        ],
        away: OutOfOffice {
            enabled: true,
            until: "2999-12-31".into(),
            text: "Weg\r\n\"bald\" \\ da".into(),
            ..OutOfOffice::default()
        },
    };
    let script = rules.to_script().unwrap();
    assert_eq!(UserRules::from_script(&script), Some(rules.clone()));
    assert_eq!(UserRules::from_script(&script.replace("\r\n", "\n")), Some(rules));
    assert_eq!(UserRules::from_script(&script.replace("Bills\";", "Other\";")), None);
    assert_eq!(UserRules::from_script("keep;"), None);

    let actions = run(&script, MESSAGE, false).unwrap().actions;
    let folders: Vec<&str> = actions
        .iter()
        .filter_map(|action| match action {
            SieveAction::FileInto { folder, flags } if flags == &["\\Seen"] => {
                Some(folder.name.as_str())
            }
            _ => None,
        })
        .collect();
    assert_eq!(folders, ["Bills/2026", "Bills"], "{actions:?}");
    let reply = actions.iter().find_map(|action| match action {
        SieveAction::Vacation { to, message, .. } => {
            Some((to.as_str(), String::from_utf8_lossy(message)))
        }
        _ => None,
    });
    let (to, text) = reply.unwrap();
    assert!(to == "bob@out.test" && text.ends_with("Weg\r\n\"bald\" \\ da\r\n"), "{text}");

    let actions = run(&script, MESSAGE, true).unwrap().actions;
    assert!(
        matches!(actions.as_slice(), [SieveAction::Redirect(_), SieveAction::FileInto { .. }]),
        "{actions:?}"
    );
}

#[test]
fn invalid_user_rules_are_rejected_with_a_reason() {
    let rule = |actions: Vec<Action>| UserRules {
        rules: vec![UserRule { name: "r".into(), actions, ..UserRule::default() }],
        ..UserRules::default()
    };
    let away = |away: OutOfOffice| UserRules {
        away: OutOfOffice { enabled: true, ..away },
        ..UserRules::default()
    };
    for (rules, word) in [
        (rule(vec![]), "at least one action"),
        (rule(vec![Action::Move(" ".into())]), "folder"),
        (rule(vec![Action::Forward("x".into())]), "address"),
        (away(OutOfOffice::default()), "reply"),
        (
            away(OutOfOffice { text: "x".into(), from: "24.12.".into(), ..OutOfOffice::default() }),
            "2026-12-24",
        ),
        (
            away(OutOfOffice {
                text: "x".into(),
                from: "2026-02-01".into(),
                until: "2026-01-01".into(),
                ..OutOfOffice::default()
            }),
            "before",
        ),
    ] {
        let error = rules.to_script().unwrap_err();
        assert!(error.contains(word), "{error}");
    }
}

/// The body of the automatic reply that a script sends, if any.
fn reply(script: &str, mail: &SieveInput<'_>) -> Option<String> {
    let result = SieveScript::compile(script).unwrap().run(mail, &TestHost(vec![])).unwrap();
    result.actions.into_iter().find_map(|action| match action {
        SieveAction::Vacation { message, .. } => {
            let message = String::from_utf8(message).unwrap();
            Some(message.split_once("\r\n\r\n").unwrap().1.trim_end().to_owned())
        }
        _ => None,
    })
}

#[test]
fn text_in_user_rules_is_literal() {
    for (how, text, matching, other) in [
        (MatchType::Contains, "${name}", "Dear ${name}", "Dear Anna"),
        (MatchType::Contains, "${hex:41}", "${hex:41}", "A"),
        (MatchType::Contains, "a*b?", "a*b?", "axbx"),
        (MatchType::Is, r"C:\new\", r"C:\new\", r"C:\new"),
        (MatchType::Is, r#"\\host\"x"#, r#"\\host\"x"#, r#"\host"x"#),
        (MatchType::Matches, r"C:\*${1}", r"C:\temp${1}", "C:*"),
    ] {
        let conditions = vec![Condition { field: "subject".into(), how, text: text.into() }];
        let actions = vec![Action::Move(text.into())];
        let rules = UserRules {
            rules: vec![UserRule { conditions, actions, ..UserRule::default() }],
            ..UserRules::default()
        };
        let script = rules.to_script().unwrap();
        let result = |subject| run(&script, &MESSAGE.replace("Invoice 7", subject), false).unwrap();
        let folder = FileIntoTarget { name: text.into(), special_use: None, create: true };
        assert_eq!(
            result(matching).actions,
            [SieveAction::FileInto { folder, flags: vec![] }],
            "{text}"
        );
        assert!(result(other).is_plain_keep(), "{text}");
    }
    let text = r"Use ${name} or ${1} for $5, see \\server\team\";
    let away = OutOfOffice { enabled: true, text: text.into(), ..OutOfOffice::default() };
    let script = UserRules { away, ..UserRules::default() }.to_script().unwrap();
    assert_eq!(reply(&script, &mail(MESSAGE)).as_deref(), Some(text));
}

#[test]
fn strings_are_expanded_only_by_the_extensions_that_a_script_requires() {
    for (start, string, want) in [
        ("", r#""${a} ${hex:41} ${env.name}""#, "${a} ${hex:41} ${env.name}"),
        ("", "text: # \"\r\n${a} \"\\\r\n..\r\n.\r\n", "${a} \"\\\r\n.\r\n"),
        ("# require \"variables\";\r\n/* require \"variables\"; \" */", r#""${a}""#, "${a}"),
        (r#"if header :is "require" "variables" { stop; }"#, r#""${a}""#, "${a}"),
        (r#"require "encoded-character";"#, r#""${a} ${hex:41}""#, "${a} A"),
        (
            r#"REQUIRE ["copy", "variables"]; set "a" "b";"#,
            r#""${a}\\n${hex:41}""#,
            r"b\n${hex:41}",
        ),
    ] {
        let script = format!("require \"reject\"; {start} reject {string};");
        let actions = run(&script, MESSAGE, false).map(|result| result.actions);
        assert_eq!(actions, Ok(vec![SieveAction::Reject(want.into())]), "{script}");
    }
}

#[test]
fn any_quoted_text_reaches_the_interpreter_unchanged() {
    const PIECES: [&str; 16] =
        ["$", "{", "}", "${", "%{", "\\", "\"", "n", "hex:", "5c", "1", ".", "-", "ü", "\r\n", "#"];
    for seed in 0..3_000_u32 {
        let random = *blake3::hash(&seed.to_le_bytes()).as_bytes();
        let picks = &random[1..=1 + usize::from(random[0] % 10)];
        let text: String = picks.iter().map(|pick| PIECES[usize::from(pick % 16)]).collect();
        let script = format!("require \"reject\"; reject {};", sieve_syntax::quote_string(&text));
        let actions = run(&script, MESSAGE, false).map(|result| result.actions);
        assert_eq!(actions, Ok(vec![SieveAction::Reject(text)]), "{script}");
    }
}

#[test]
fn internal_reply_requires_authenticated_submission_in_old_scripts_too() {
    let text = "Internal ${x}";
    let away = OutOfOffice {
        enabled: true,
        text: text.into(),
        colleagues_only: true,
        ..OutOfOffice::default()
    };
    let rules = UserRules { away, ..UserRules::default() };
    let current = rules.to_script().unwrap();
    // Earlier releases tested the From field against the domains that existed at the time.
    let lines: Vec<&str> = current.splitn(3, "\r\n").collect();
    let test = r#"environment :is "vnd.posthouse.internal" "yes""#;
    let body = lines[2].replace(test, r#"address :domain :is "From" "us.test""#);
    let hash = blake3::hash(body.replace("\r\n", "\n").trim_end().as_bytes()).to_hex();
    let json = serde_json::to_string(&rules).unwrap();
    let stored = format!("{}\r\n# rules 1 {} {json}\r\n{body}", lines[0], &hash[..32]);
    assert_ne!(stored, current);

    let forged = format!("From: ben@us.test\r\n{MESSAGE}");
    for script in [current, stored] {
        assert_eq!(reply(&script, &mail(&forged)), None);
        let internal = SieveInput { is_internal: true, ..mail(MESSAGE) };
        assert_eq!(reply(&script, &internal).as_deref(), Some(text));
    }
}

#[test]
fn rules_and_scripts_forward_only_to_addresses_that_the_queue_accepts() {
    let overlong = format!("{}@x.test", "a".repeat(250));
    for (address, is_valid) in [
        ("ken..sato@x.test", true),
        ("jörg@bücher.test", true),
        ("\"anna b\"@x.test", true),
        ("a@x.test,b@x.test", false),
        ("..@x.test", false),
        ("a@[192.0.2.1]", false),
        (overlong.as_str(), false),
    ] {
        let rule =
            UserRule { actions: vec![Action::Forward(address.into())], ..UserRule::default() };
        let rules = UserRules { rules: vec![rule], ..UserRules::default() };
        assert_eq!(rules.to_script().is_ok(), is_valid, "rule: {address}");
        assert_eq!(sieve_actions::redirect_address(address).is_ok(), is_valid, "script: {address}");
    }
}

#[test]
fn user_and_administrator_rules_see_addresses_and_wrapped_phrases() {
    use MatchType::{Contains, Is, Lacks, Matches};
    let message = "From: Walter Wild <w@wild.test>\r\nTo: A <a@us.test>, B <b@two.test>\r\n\
        Cc: C <c@three.test>\r\nReply-To: R <r@wild.test>\r\nSubject: S <s@wild.test>\r\n\r\n\
        Your order\r\nnumber (7) costs\r\n $5 in C:\\new\r\n";
    let input = RuleInput::new(message.as_bytes(), [192, 0, 2, 9].into(), "", &[]);
    for (field, how, text, expected) in [
        ("from", Matches, "*@wild.test", true),
        ("from", Matches, "walter*", true),
        ("from", Matches, "*@tame.test", false),
        ("to", Matches, "*@us.test", true),
        ("to", Matches, "c@*.test", true),
        ("to", Is, "a@us.test", true),
        ("Reply-To", Matches, "*@wild.test", true),
        ("Reply-To", Is, "r@wild.test", true),
        ("subject", Matches, "*@wild.test", false),
        ("body", Contains, "ORDER number", true),
        ("body", Lacks, "order number", false),
        ("body", Contains, r"(7) costs $5 in C:\new", true),
        ("body", Contains, "order n.mber", false),
        ("body", Lacks, "your number", true),
    ] {
        let condition = Condition { field: field.into(), how, text: text.into() };
        assert_eq!(input.satisfies(&condition), expected, "{condition:?}");
        let (conditions, actions) = (vec![condition], vec![Action::Delete]);
        let rules = vec![UserRule { conditions, actions, ..UserRule::default() }];
        let script = UserRules { rules, ..UserRules::default() }.to_script().unwrap();
        assert_eq!(!run(&script, message, false).unwrap().is_plain_keep(), expected, "{script}");
    }
}
