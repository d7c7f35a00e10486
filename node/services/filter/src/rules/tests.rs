use super::*;

struct Known(Vec<&'static str>);

impl Answers for Known {
    fn has_folder(&self, name: &str) -> bool {
        self.0.contains(&name)
    }

    fn has_done(&self, id: &str) -> bool {
        self.0.iter().any(|known| id.contains(known))
    }

    fn script(&self, name: &str, global: bool) -> Option<Script> {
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
        Some(Script::compile(&text).unwrap())
    }
}

const MESSAGE: &str = "From: Bob <bob@out.test>\r\nTo: anna@us.test\r\nSubject: Invoice 7\r\nMessage-ID: <1@out.test>\r\n\r\nPay.\r\n";

fn mail(message: &str) -> Mail<'_> {
    Mail {
        message: message.as_bytes(),
        sender: "bob@out.test",
        recipient: "anna@us.test",
        named: "anna@us.test",
        owner: "anna@us.test",
        is_junk: false,
        is_internal: false,
    }
}

fn run(script: &str, message: &str, is_junk: bool) -> Result<Ruled, String> {
    Script::compile(script)?.run(&Mail { is_junk, ..mail(message) }, &Known(vec!["Bills"]))
}

fn file(name: &str, flags: &[&str]) -> Act {
    let folder = FolderNamed { name: name.into(), purpose: None, create: false };
    Act::File { folder, flags: flags.iter().map(|flag| (*flag).to_owned()).collect() }
}

#[test]
fn scripts_say_what_is_done_with_a_message() {
    for (script, want) in [
        ("", vec![Act::Keep { flags: vec![] }]),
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
        ("redirect \"c@x.test\";", vec![Act::Forward("c@x.test".into())]),
        ("require \"reject\"; reject \"no\";", vec![Act::Reject("no".into())]),
        ("require \"include\"; include \"other\";", vec![]),
    ] {
        assert_eq!(run(script, MESSAGE, false).map(|ruled| ruled.acts), Ok(want), "{script}");
    }
    assert!(run("", MESSAGE, false).unwrap().is_silent());
}

#[test]
fn what_is_wrong_with_a_script_is_said_before_it_is_used() {
    for (script, word) in [
        ("if {", "line 1"),
        ("keep;\r\nfileinto \"x\";", "line 2"),
        ("require \"editheader\";", "not allowed"),
        ("require \"vnd.stalwart.while\";", "not allowed"),
        ("require \"nonsense\";", "not known"),
    ] {
        let error = Script::compile(script).unwrap_err();
        assert!(error.contains(word), "{script}: {error}");
    }
    let deep = "if true { ".repeat(2_000);
    assert!(Script::compile(&deep).is_err());
}

#[test]
fn scripts_that_turn_in_circles_come_to_an_end() {
    let kept = Ok(vec![Act::Keep { flags: vec![] }]);
    let acts = |script: &str, message: &str| run(script, message, false).map(|ruled| ruled.acts);
    let doubling = format!(
        "require [\"variables\", \"fileinto\"]; set \"a\" \"xxxxxxxxxxxxxxxx\"; {} fileinto \"${{a}}\";",
        "set \"a\" \"${a}${a}\"; ".repeat(500)
    );
    let found = acts(&doubling, MESSAGE).unwrap();
    let [Act::File { folder, .. }] = found.as_slice() else { panic!("{found:?}") };
    assert!((16..=4_096).contains(&folder.name.len()), "{}", folder.name.len());

    let hostile = MESSAGE.replace("Invoice 7", &format!("{}b", "a".repeat(5_000)));
    let searching = "require \"regex\"; if header :regex \"subject\" \"(a+)+$\" { discard; }";
    assert_eq!(acts(searching, &hostile), kept);

    for first in ["ping", "tree"] {
        let script = format!("require \"include\"; include \"{first}\"; discard;");
        assert_eq!(
            acts(&script, MESSAGE),
            Err("it includes too many other scripts".into()),
            "{first}"
        );
    }
    let many = format!("require \"include\"; {}", "include \"other\";".repeat(3_000));
    assert!(acts(&many, MESSAGE).is_err());

    let everybody: String =
        (0..100).map(|number| format!("redirect \"c{number}@x.test\";")).collect();
    let found = acts(&everybody, MESSAGE).unwrap();
    assert_eq!(found.iter().filter(|act| matches!(act, Act::Forward(_))).count(), 5, "{found:?}");
}

#[test]
fn an_automatic_reply_goes_to_people_who_wrote_to_the_owner_and_once() {
    let script = "require \"vacation\"; vacation :days 7 \"Away\";";
    let answered = |message: &str| {
        let ruled = run(script, message, false).unwrap();
        assert!(ruled.acts.contains(&Act::Keep { flags: vec![] }), "{ruled:?}");
        let answers = ruled.acts.iter().filter(|act| matches!(act, Act::Answer { .. })).count();
        assert_eq!(answers, ruled.once.len(), "{ruled:?}");
        answers
    };
    assert_eq!(answered(MESSAGE), 1);
    for other in [
        MESSAGE.replace("To: anna", "To: list"),
        format!("Auto-Submitted: auto-replied\r\n{MESSAGE}"),
        format!("List-Id: <x.test>\r\n{MESSAGE}"),
        format!("Precedence: bulk\r\n{MESSAGE}"),
        MESSAGE.replace("Invoice 7", "=?utf-8?q?x=0D=0A=0D=0Abuy_this?="),
    ] {
        assert_eq!(
            run(script, &other, false).unwrap().acts,
            [Act::Keep { flags: vec![] }],
            "{other}"
        );
    }
}

#[test]
fn forms_become_scripts_and_are_read_back_until_somebody_changes_the_text() {
    let condition =
        |field: &str, how, text: &str| Condition { field: field.into(), how, text: text.into() };
    let rules = UserRules {
        rules: vec![
            UserRule {
                name: "Bills \"of\" all".into(),
                any: true,
                conditions: vec![
                    condition("subject", How::Contains, "invoice"),
                    condition("from", How::Is, "x\"y@out.test"),
                    condition("body", How::Lacks, "zzz"),
                    condition("size", How::Over, "900000"),
                    condition("to", How::Missing, ""),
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
        away: Away {
            enabled: true,
            until: "2999-12-31".into(),
            text: "Weg\r\n\"bald\" \\ da".into(),
            ..Away::default()
        },
    };
    let script = rules.write().unwrap();
    assert_eq!(UserRules::read(&script), Some(rules.clone()));
    assert_eq!(UserRules::read(&script.replace("\r\n", "\n")), Some(rules));
    assert_eq!(UserRules::read(&script.replace("Bills\";", "Other\";")), None);
    assert_eq!(UserRules::read("keep;"), None);

    let acts = run(&script, MESSAGE, false).unwrap().acts;
    let folders: Vec<&str> = acts
        .iter()
        .filter_map(|act| match act {
            Act::File { folder, flags } if flags == &["\\Seen"] => Some(folder.name.as_str()),
            _ => None,
        })
        .collect();
    assert_eq!(folders, ["Bills/2026", "Bills"], "{acts:?}");
    let reply = acts.iter().find_map(|act| match act {
        Act::Answer { to, message } => Some((to.as_str(), String::from_utf8_lossy(message))),
        _ => None,
    });
    let (to, text) = reply.unwrap();
    assert!(to == "bob@out.test" && text.ends_with("Weg\r\n\"bald\" \\ da\r\n"), "{text}");

    let acts = run(&script, MESSAGE, true).unwrap().acts;
    assert!(matches!(acts.as_slice(), [Act::Forward(_), Act::File { .. }]), "{acts:?}");
}

#[test]
fn forms_that_make_no_sense_are_refused_with_the_reason() {
    let rule = |actions: Vec<Action>| UserRules {
        rules: vec![UserRule { name: "r".into(), actions, ..UserRule::default() }],
        ..UserRules::default()
    };
    let away =
        |away: Away| UserRules { away: Away { enabled: true, ..away }, ..UserRules::default() };
    for (rules, word) in [
        (rule(vec![]), "what is to be done"),
        (rule(vec![Action::Move(" ".into())]), "folder"),
        (rule(vec![Action::Forward("x".into())]), "address"),
        (away(Away::default()), "reply"),
        (away(Away { text: "x".into(), from: "24.12.".into(), ..Away::default() }), "2026-12-24"),
        (
            away(Away {
                text: "x".into(),
                from: "2026-02-01".into(),
                until: "2026-01-01".into(),
                ..Away::default()
            }),
            "before",
        ),
    ] {
        let error = rules.write().unwrap_err();
        assert!(error.contains(word), "{error}");
    }
}

/// The body of the automatic reply that a script sends, if any.
fn reply(script: &str, mail: &Mail<'_>) -> Option<String> {
    let ruled = Script::compile(script).unwrap().run(mail, &Known(vec![])).unwrap();
    ruled.acts.into_iter().find_map(|act| match act {
        Act::Answer { message, .. } => {
            let message = String::from_utf8(message).unwrap();
            Some(message.split_once("\r\n\r\n").unwrap().1.trim_end().to_owned())
        }
        _ => None,
    })
}

#[test]
fn text_in_the_forms_is_literal() {
    for (how, text, matching, other) in [
        (How::Contains, "${name}", "Dear ${name}", "Dear Anna"),
        (How::Contains, "${hex:41}", "${hex:41}", "A"),
        (How::Contains, "a*b?", "a*b?", "axbx"),
        (How::Is, r"C:\new\", r"C:\new\", r"C:\new"),
        (How::Is, r#"\\host\"x"#, r#"\\host\"x"#, r#"\host"x"#),
        (How::Matches, r"C:\*${1}", r"C:\temp${1}", "C:*"),
    ] {
        let conditions = vec![Condition { field: "subject".into(), how, text: text.into() }];
        let actions = vec![Action::Move(text.into())];
        let rules = UserRules {
            rules: vec![UserRule { conditions, actions, ..UserRule::default() }],
            ..UserRules::default()
        };
        let script = rules.write().unwrap();
        let ruled = |subject| run(&script, &MESSAGE.replace("Invoice 7", subject), false).unwrap();
        let folder = FolderNamed { name: text.into(), purpose: None, create: true };
        assert_eq!(ruled(matching).acts, [Act::File { folder, flags: vec![] }], "{text}");
        assert!(ruled(other).is_silent(), "{text}");
    }
    let text = r"Use ${name} or ${1} for $5, see \\server\team\";
    let away = Away { enabled: true, text: text.into(), ..Away::default() };
    let script = UserRules { away, ..UserRules::default() }.write().unwrap();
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
        let acts = run(&script, MESSAGE, false).map(|ruled| ruled.acts);
        assert_eq!(acts, Ok(vec![Act::Reject(want.into())]), "{script}");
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
        let script = format!("require \"reject\"; reject {};", script::quoted(&text));
        assert!(strings::rewrite(&script).len() <= script.len() * strings::MAX_GROWTH);
        let acts = run(&script, MESSAGE, false).map(|ruled| ruled.acts);
        assert_eq!(acts, Ok(vec![Act::Reject(text)]), "{script}");
    }
    let seed = b"require \"reject\"; /* a */ # b\r\nif header :is \"c\" \"${d}\\\\\" { reject text:\r\ne\r\n.\r\n; }";
    for script in crate::fuzz::mutated(seed, 1_000) {
        let script = String::from_utf8_lossy(&script);
        assert_eq!(strings::rewrite(&script).lines().count(), script.lines().count(), "{script}");
    }
}

#[test]
fn the_internal_reply_depends_on_how_the_message_arrived_also_in_scripts_stored_earlier() {
    let text = "Internal ${x}";
    let away = Away { enabled: true, text: text.into(), colleagues_only: true, ..Away::default() };
    let rules = UserRules { away, ..UserRules::default() };
    let current = rules.write().unwrap();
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
        let internal = Mail { is_internal: true, ..mail(MESSAGE) };
        assert_eq!(reply(&script, &internal).as_deref(), Some(text));
    }
}
