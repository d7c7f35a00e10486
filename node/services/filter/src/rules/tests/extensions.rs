//! Checks the base language and each announced extension against its RFC.

use super::*;

const MAIL: &str = "Received: from a.test by mx1.us.test with ESMTP id 12; Tue, 3 Mar 2026 23:30:00 +0100\r\n\
    Received: from b.test by a.test; Mon, 2 Mar 2026 08:00:00 +0000\r\n\
    From: =?utf-8?q?J=C3=B6rg?= <joerg@out.test>\r\n\
    To: anna+shop@us.test, Team: ben@us.test, chen@us.test;\r\n\
    Subject: [Sales] Invoice 7\r\n\
    Date: Tue, 3 Mar 2026 23:15:00 -0330\r\n\
    Message-ID: <1@out.test>\r\n\
    X-Priority: 3 (Normal)\r\n\
    X-Score: high\r\n\
    X-Ticket: Bills are due\r\n\
    Content-Type: multipart/mixed; boundary=b\r\n\r\n\
    --b\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\nGr=C3=BC=C3=9Fe\r\n\
    --b\r\nContent-Type: application/pdf\r\nContent-Disposition: attachment; filename=\"a.pdf\"\r\n\r\nPDF\r\n\
    --b--\r\n";

/// Runs a script on [`MAIL`] and describes its actions.
fn describe(script: &str) -> String {
    let input = SieveInput { recipient: "anna+shop@us.test", ..mail(MAIL) };
    let compiled = SieveScript::compile(script);
    let result = match compiled.and_then(|script| script.run(&input, &TestHost(vec!["Bills"]))) {
        Ok(result) => result,
        Err(error) => return format!("error: {error}"),
    };
    let actions = result.actions.iter().map(|action| match action {
        SieveAction::Keep { flags } => format!("keep {}", flags.join(" ")),
        SieveAction::FileInto { folder, flags } => format!("{} {}", folder.name, flags.join(" ")),
        SieveAction::Redirect(to) => format!("redirect {to}"),
        SieveAction::Vacation { .. } => "vacation".to_owned(),
        SieveAction::Reject(reason) => format!("reject {reason}"),
    });
    actions.map(|text| text.trim_end().to_owned()).collect::<Vec<_>>().join(", ")
}

/// Compares the actions of each script with the expected ones, and reports all differences.
fn check(cases: impl IntoIterator<Item = (String, &'static str)>) {
    let results = cases.into_iter().map(|(script, want)| (describe(&script), want, script));
    let wrong: Vec<_> = results
        .filter(|(got, want, _)| got != want)
        .map(|(got, want, script)| format!("{script}\n    want {want:?}, got {got:?}"))
        .collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn requiring(extensions: &str, script: &str) -> String {
    let required = extensions.split_whitespace().map(|name| format!("require \"{name}\"; "));
    required.collect::<String>() + script
}

#[test]
#[rustfmt::skip]
fn tests_follow_their_rfcs() {
    const NUMERIC: &str = "relational comparator-i;ascii-numeric";
    let cases = [
        ("", r#"header:contains "subject" "invoice""#, true),
        ("", r#"header :contains:comparator "i;octet" "subject" "invoice""#, false),
        ("", "size:over 1", true),
        ("", "size :under 1M", true),
        ("", r#"address:is "to" "chen@us.test""#, true),
        ("", r#"address :domain "from" "OUT.test""#, true),
        ("", r#"header :contains "from" "Jörg""#, true),
        ("", r#"header :contains "Subject:" "Invoice""#, false),
        ("", r#"header :contains ["a b", "subject"] "Invoice""#, true),
        ("", r#"exists "Subject:""#, false),
        ("", r#"not exists ["subject", ""]"#, true),
        ("", r#"address :contains "from:" "out""#, false),
        ("", r#"header :matches "subject" "[Sales]*?""#, true),
        ("", r#"not anyof (false, not true)"#, true),
        ("body", r#"body :contains "grüße""#, true),
        ("body", r#"body :raw :contains "=C3=BC""#, true),
        ("body", r#"body :content "application/pdf" :contains "PDF""#, true),
        ("body", r#"body :content "text" :contains "PDF""#, false),
        ("comparator-i;octet", r#"header :comparator "i;octet" :matches "subject" "*invoice*""#, false),
        ("comparator-i;ascii-casemap", r#"header :comparator "i;ascii-casemap" :is "x-score" "HIGH""#, true),
        (NUMERIC, r#"header :value "lt" :comparator "i;ascii-numeric" "x-priority" "3""#, false),
        (NUMERIC, r#"header :is :comparator "i;ascii-numeric" "x-priority" ["1", "003"]"#, true),
        (NUMERIC, r#"not header :value "gt" :comparator "i;ascii-numeric" "x-score" "999""#, false),
        (NUMERIC, r#"header :value "ge" :comparator "i;ascii-numeric" "x-absent" "0""#, false),
        (NUMERIC, r#"address :count "eq" :comparator "i;ascii-numeric" "to" "3""#, true),
        (NUMERIC, r#"header :count "eq" :comparator "i;ascii-numeric" "received" "2""#, true),
        ("date", r#"date :originalzone "date" "zone" "-0330""#, true),
        ("date", r#"date :zone "+0000" "date" "date" "2026-03-04""#, true),
        ("date", r#"date :zone "+0530" "date" "time" "08:15:00""#, true),
        ("date", r#"date :zone "-0500" "date" "iso8601" "2026-03-03T21:45:00-05:00""#, true),
        ("date", r#"date :originalzone "date" "weekday" "2""#, true),
        ("date", r#"date :originalzone "received" "hour" "23""#, true),
        ("date relational", r#"currentdate :zone "+0500" :value "ge" "date" ["2020-01-01"]"#, true),
        ("date relational", r#"currentdate :zone "+0100" :value "le" "iso8601" "2020-01-01T00:00:00+01:00""#, false),
        ("date index", r#"date :index 1 :last :originalzone "received" "day" "02""#, true),
        ("index", r#"header :index 2 :contains "received" "b.test""#, true),
        ("index", r#"header :index 1 :contains "received" "b.test""#, false),
        ("duplicate", "duplicate", false),
        ("duplicate", r#"duplicate :uniqueid "Bills""#, true),
        ("duplicate", r#"duplicate :header "x-ticket""#, true),
        ("duplicate", r#"duplicate :seconds 0 :uniqueid "Bills""#, false),
        ("encoded-character", r#"header :contains "from" "J${unicode:f6}rg""#, true),
        ("envelope", r#"envelope :is "from" "bob@out.test""#, true),
        ("envelope subaddress", r#"envelope :detail "to" "shop""#, true),
        ("envelope subaddress", r#"envelope :user "to" "anna""#, true),
        ("envelope subaddress", r#"envelope :detail :matches "from" "*""#, false),
        ("envelope envelope-dsn", r#"envelope "orcpt" "rfc822;anna+shop@us.test""#, true),
        ("environment", r#"environment "name" "Posthouse""#, true),
        ("environment", r#"environment "location" ["MDA", "MS"]"#, true),
        ("environment", r#"environment "phase" "during""#, true),
        ("environment", r#"environment "domain" "us.test""#, true),
        ("environment", r#"environment :contains "unknown" """#, false),
        ("ihave", r#"ihave "fileinto""#, true),
        ("ihave", r#"ihave "editheader""#, false),
        ("mailbox", r#"mailboxexists ["Bills", "Other"]"#, false),
        ("mailboxid", r#"mailboxidexists "Bills""#, false),
        ("mime", r#"header :mime :anychild :param "filename" :matches "content-disposition" "*.pdf""#, true),
        ("mime", r#"header :mime :subtype "content-type" "mixed""#, true),
        ("regex", r#"header :regex "subject" "^\\[sales\\] INVOICE [[:digit:]]+$""#, true),
        ("regex", r#"header :regex :comparator "i;octet" "subject" "invoice""#, false),
        ("regex", r#"address :regex "from" ["^x", "@OUT\\.test$"]"#, true),
        ("regex", r#"header :regex "received" "(2|3|4) Mar 2026""#, true),
        ("spamtest relational comparator-i;ascii-numeric", r#"spamtest :value "eq" :comparator "i;ascii-numeric" "1""#, true),
        ("special-use", r#"specialuse_exists "\\Archive""#, true),
        ("special-use", r#"specialuse_exists "Bills" ["\\Archive", "\\Junk"]"#, false),
        ("spamtestplus", r#"spamtest :percent "0""#, true),
        ("virustest", r#"virustest "0""#, true),
        ("variables", r#"string :is "a" ["a", "b"]"#, true),
        ("variables", r#"not string :contains ["x", "ab"] ["b", "c"]"#, false),
        ("variables", r#"allof (true, not string "a" ["b", "c"])"#, true),
    ];
    check(cases.map(|(extensions, test, is_true)| {
        (requiring(extensions, &format!("if {test} {{ discard; }}")), if is_true { "" } else { "keep" })
    }));
}

#[test]
#[rustfmt::skip]
fn actions_follow_their_rfcs() {
    let cases = [
        ("fileinto", r#"keep; fileinto "A";"#, "keep, A"),
        ("", r#"keep; redirect "c@x.test";"#, "keep, redirect c@x.test"),
        ("", "keep; discard;", "keep"),
        ("", "if true { KEEP; } else { discard; } keep;", "keep"),
        ("fileinto", r#"fileinto "A"; fileinto "A"; discard;"#, "A"),
        ("", r#"redirect "c@x.test"; redirect "c@X.test";"#, "redirect c@x.test"),
        ("", r#"redirect "Chen, Li <c@x.test>";"#, "redirect c@x.test"),
        ("", r#"redirect "\"Chen, Li\" <c@x.test>";"#, "redirect c@x.test"),
        ("", r#"redirect "anna@us.test";"#, "keep"),
        ("copy", r#"redirect:copy "c@x.test"; redirect :copy "d@x.test";"#, "redirect c@x.test, redirect d@x.test, keep"),
        ("copy fileinto", r#"fileinto :copy "A";"#, "A, keep"),
        ("redirect-dsn", r#"redirect :notify "NEVER" :ret "HDRS" "c@x.test";"#, "redirect c@x.test"),
        ("reject", "reject text:\r\nNo.\r\n..\r\n.x\r\n.\r\n;", "reject No.\r\n.\r\n.x"),
        ("ereject", r#"ereject "no";"#, "reject no"),
        ("reject vacation", r#"vacation :addresses "ben@us.test" "x"; reject "no";"#, "reject no"),
        ("imap4flags", r#"addflag "a"; keep; addflag "b";"#, "keep a"),
        ("imap4flags", r#"setflag "a b"; removeflag "A";"#, "keep b"),
        ("imap4flags", r#"addflag "a"; keep :flags "b";"#, "keep b"),
        ("imap4flags fileinto", r#"fileinto :flags "a" "A"; fileinto :flags "b" "A";"#, "A b"),
        ("imap4flags variables", r#"addflag "v" "a"; if hasflag "v" "A" { keep :flags "${v}"; }"#, "keep a"),
        ("fileinto mailboxid", r#"fileinto :mailboxid "redirect" "c@x.test";"#, "c@x.test"),
        ("fileinto special-use", r#"fileinto :specialuse "\\Junk" "Spam";"#, "Spam"),
        ("fileinto variables", r#"if header :matches "subject" "[*] *" { set :upper "a" "${1}"; } fileinto "L/${a}";"#, "L/SALES"),
        ("fileinto variables regex", r#"if header :regex "subject" "invoice ([0-9])" { fileinto "${1}"; }"#, "7"),
        ("fileinto variables envelope subaddress mailbox", r#"if envelope :detail :matches "to" "*" { set :upperfirst "t" "${1}"; fileinto :create "INBOX/${t}"; }"#, "INBOX/Shop"),
        ("fileinto variables", r#"if string :matches "ab" ["a*", "x*"] { fileinto "${1}"; }"#, "b"),
        ("fileinto variables", r#"if header :matches "subject" "[*]*" { if string :matches "${1}" "S*" { fileinto "${1}"; } }"#, "ales"),
        ("fileinto variables foreverypart", r#"foreverypart { set "n" "${n}x"; } fileinto "${n}";"#, "xxx"),
        ("fileinto variables include", r#"global "g"; if true { set "g" "A"; } fileinto "${g}${global.g}";"#, "AA"),
        ("variables", r#"set "to" "c@x.test"; redirect "${to}";"#, "redirect c@x.test"),
        ("fileinto foreverypart mime", r#"foreverypart { if header :mime :type "content-type" "application" { fileinto "A"; break; } }"#, "A"),
        ("fileinto foreverypart mime variables extracttext", r#"foreverypart { if header :mime :type "content-type" "text" { extracttext :first 2 "t"; fileinto "${t}"; } }"#, "Gr"),
        ("include", r#"include :optional "absent"; return; discard;"#, "keep"),
        ("include", r#"keep; include :once "other";"#, "keep"),
        ("ihave", r#"if ihave "vnd.other" { other :tag "x"; } elsif not exists "from" { error "no author"; }"#, "keep"),
        ("ihave", r#"if exists "from" { error "stopped"; }"#, "error: stopped"),
        ("vacation-seconds", r#"vacation :seconds 60 :addresses "ben@us.test" "x";"#, "vacation, keep"),
        ("comparator-elbonia envelope-deliverby", "", "keep"),
    ];
    check(cases.map(|(extensions, script, want)| (requiring(extensions, script), want)));
}

#[test]
fn scripts_that_cannot_work_are_refused() {
    let accepted: Vec<_> = [
        r#"redirect "emil@far.test, fred@far.test";"#,
        r#"redirect "emil@far.test fred@far.test";"#,
        r#"if false { redirect "gerd.far.test"; }"#,
        r#"redirect "";"#,
        r#"redirect "a@b@far.test";"#,
        r#"redirect :copy "c@x.test";"#,
        r#"keep; fileinto "A";"#,
        r#"require "fileinto"; fileinto "";"#,
        r#"require "vacation"; vacation :from "nobody" "x";"#,
        r#"if header :comparator "i;unknown" "subject" "x" { stop; }"#,
        r#"if false { require "editheader"; }"#,
        r#"require ["date", "regex"]; if currentdate :regex "day" "^1" { stop; }"#,
        "keep",
    ]
    .into_iter()
    .filter(|script| SieveScript::compile(script).is_ok())
    .collect();
    assert!(accepted.is_empty(), "{accepted:#?}");
}

#[test]
fn script_with_too_many_variables_fails_instead_of_discarding_the_message() {
    let commands: String = (0..300).map(|number| format!("set \"v{number}\" \"\";")).collect();
    let error = "error: a script may have at most 256 variables";
    assert_eq!(describe(&requiring("variables", &commands)), error);
}

#[test]
fn only_extensions_with_an_effect_are_announced() {
    assert_eq!(
        extensions(),
        "body comparator-i;ascii-casemap comparator-i;ascii-numeric comparator-i;octet copy date \
         duplicate encoded-character envelope envelope-dsn environment ereject extracttext fcc \
         fileinto foreverypart ihave imap4flags include index mailbox mime regex reject relational \
         spamtest spamtestplus special-use subaddress vacation vacation-seconds variables virustest"
    );
}

#[test]
fn message_is_kept_when_a_redirect_exceeds_the_limit() {
    let script: String = (1..=6).map(|number| format!("redirect \"c{number}@x.test\";")).collect();
    assert!(describe(&script).ends_with("redirect c5@x.test, keep"), "{}", describe(&script));
}

#[test]
fn stored_scripts_run_as_far_as_they_can() {
    let redirect = |to: &str| SieveAction::Redirect(to.into());
    let keep = SieveAction::Keep { flags: vec![] };
    let six: String = (1..=6).map(|number| format!("redirect \"c{number}@x.test\";")).collect();
    let five = (1..=5).map(|number| redirect(&format!("c{number}@x.test")));
    for (script, want, warning) in [
        (
            r#"redirect "gerd.far.test"; redirect "c@x.test";"#,
            vec![redirect("c@x.test"), keep.clone()],
            "\"gerd.far.test\" is not",
        ),
        (
            r#"require "fileinto"; redirect "a@x.test, b@x.test"; fileinto "A"; stop"#,
            vec![file("A", &[])],
            "not forwarded",
        ),
        (six.as_str(), five.chain([keep.clone()]).collect(), "not forwarded to c6@x.test"),
    ] {
        let script = SieveScript::compile_stored(script).unwrap();
        let result = script.run(&mail(MESSAGE), &TestHost(vec![])).unwrap();
        assert_eq!(result.actions, want);
        assert!(matches!(&result.warnings[..], [one] if one.contains(warning)), "{result:?}");
    }
}

#[test]
fn spam_leaves_the_server_only_by_a_script_that_tests_for_it() {
    let redirect = |to: &str| SieveAction::Redirect(to.into());
    let script = r#"redirect "c@x.test"; redirect "ben@us.test";"#;
    let result = run(script, MESSAGE, true).unwrap();
    assert_eq!(result.actions, [redirect("ben@us.test"), SieveAction::Keep { flags: vec![] }]);
    assert_eq!((result.spam_redirects, result.warnings), (vec!["c@x.test".to_owned()], vec![]));

    let script = r#"require "spamtest"; if spamtest "10" { redirect "c@x.test"; }"#;
    assert_eq!(run(script, MESSAGE, true).unwrap().actions, [redirect("c@x.test")]);
}

#[test]
fn tracking_periods_follow_the_arguments() {
    const DAY: u64 = 24 * 3600;
    for (command, want) in [
        (r#"vacation "x";"#, Some((7 * DAY, false))),
        (r#"vacation :days 0 "x";"#, Some((DAY, false))),
        (r#"vacation :days 9999999999999999 "x";"#, Some((365 * DAY, false))),
        (r#"vacation :seconds 90 "x";"#, Some((90, false))),
        (r#"vacation :seconds 0 "x";"#, None),
        (r#"if duplicate :uniqueid "Bills" { stop; }"#, None),
        (r#"if duplicate :uniqueid "Bills" :seconds 60 :last { stop; }"#, Some((60, true))),
    ] {
        let script = requiring("vacation-seconds duplicate", command);
        let ids = run(&script, MESSAGE, false).unwrap().duplicate_ids;
        assert_eq!(ids.first().map(|id| (id.seconds, id.renew)), want, "{command}");
    }
}

#[test]
fn date_without_a_zone_is_in_the_zone_of_the_owner() {
    for (test, utc_offset) in [
        (r#"date "date" "hour" "02""#, 0),
        (r#"date "date" "hour" "03""#, 3600),
        (r#"date "date" "time" "23:15:00""#, -12_600),
        (r#"date :zone "+0000" "date" "hour" "02""#, 3600),
        (r#"currentdate "zone" "+0545""#, 20_700),
    ] {
        let script =
            SieveScript::compile(&format!("require \"date\"; if {test} {{ discard; }}")).unwrap();
        let result = script.run(&SieveInput { utc_offset, ..mail(MAIL) }, &TestHost(Vec::new()));
        assert_eq!(result.unwrap().actions, [], "{test}");
    }
}
