use posthouse_directory::AccountId;
use uuid::Uuid;

use super::*;

const ANNA: AccountId = AccountId(Uuid::from_u128(1));

fn settings(mode: ListenerMode) -> SessionConfig {
    SessionConfig {
        host: "mail.example.test".into(),
        names_product: true,
        mode,
        tls_available: true,
        tls: mode == ListenerMode::SubmissionTls,
        limits: SessionLimits { max_message_size: 1000, max_recipients: 3, max_hops: 5 },
        mechanisms: if mode == ListenerMode::SubmissionTls {
            vec!["PLAIN", "LOGIN"]
        } else {
            Vec::new()
        },
        default_domain: None,
        client_literal: "[192.0.2.1]".into(),
    }
}

fn anna(max_message_size: Option<u64>) -> AuthenticatedUser {
    AuthenticatedUser {
        account: ANNA,
        acting: None,
        name: "anna".into(),
        max_message_size,
        default_domain: "example.test".into(),
    }
}

/// Performs an action like a directory that has anna, ben and eve at example.test and lets anna
/// send as herself.
fn answer(session: &mut Session, action: SessionAction, messages: &mut Vec<Transaction>) {
    let answer = match action {
        SessionAction::StartAuth(auth) if auth.initial.as_deref() == Some(b"\0anna\0good") => {
            ActionResult::Auth(AuthStep::Done(anna(None), Vec::new()))
        }
        SessionAction::StartAuth(auth) if auth.initial.as_deref() == Some(b"\0anna\0small") => {
            ActionResult::Auth(AuthStep::Done(anna(Some(40)), Vec::new()))
        }
        SessionAction::StartAuth(Auth { initial: None, .. }) => {
            ActionResult::Auth(AuthStep::Challenge(b"?".to_vec()))
        }
        SessionAction::StartAuth(_) | SessionAction::Sasl(_) => {
            ActionResult::Auth(AuthStep::Failed(Reply::AuthFailed))
        }
        SessionAction::CheckSender(address) if address.to_string() == "anna@example.test" => {
            ActionResult::Checked(Reply::SenderOk)
        }
        SessionAction::CheckSender(_) => ActionResult::Checked(Reply::SenderNotOwned),
        SessionAction::Flush(domain) => {
            assert_eq!(domain, "example.test");
            ActionResult::Checked(Reply::QueueStarted)
        }
        SessionAction::Resolve { rcpt, .. } => {
            let address = rcpt.path.address;
            let known = ["anna", "ben", "eve"].contains(&address.local());
            ActionResult::Resolved(match address.domain() {
                "example.test" if known => Ok(Recipient {
                    address,
                    original: None,
                    notify: 6,
                    targets: vec![],
                    excluded: Vec::new(),
                }),
                "example.test" => Err(Reply::NoSuchMailbox),
                _ => Err(Reply::RelayDenied),
            })
        }
        SessionAction::Accept(transaction) => {
            messages.push(*transaction);
            ActionResult::Accepted(Reply::Accepted, "7".into())
        }
        SessionAction::CancelAuth | SessionAction::StartTls | SessionAction::Close => return,
    };
    session.answer(answer);
}

struct Run {
    output: String,
    messages: Vec<Transaction>,
    closed: bool,
}

/// Sends `input` in pieces of `step` bytes.
fn run(mode: ListenerMode, input: &[u8], step: usize) -> Run {
    let mut session = Session::new(settings(mode));
    let mut run = Run { output: String::new(), messages: Vec::new(), closed: false };
    for piece in input.chunks(step) {
        session.receive(piece);
        while let Some(action) = session.advance() {
            if action == SessionAction::Close {
                run.closed = true;
                break;
            }
            if action == SessionAction::StartTls {
                session.tls_started(vec!["PLAIN"]);
                continue;
            }
            answer(&mut session, action, &mut run.messages);
        }
        if run.closed {
            break;
        }
    }
    run.output = String::from_utf8(session.take_output()).unwrap();
    run
}

fn lines(lines: &[&str]) -> Vec<u8> {
    lines.iter().flat_map(|line| [line.as_bytes(), b"\r\n"].concat()).collect()
}

fn last_code(run: &Run) -> u16 {
    run.output.lines().last().unwrap()[..3].parse().unwrap()
}

const EHLO: &str = "EHLO x.test";
const FROM: &str = "MAIL FROM:<a@x.test>";
const TO: &str = "RCPT TO:<anna@example.test>";

#[test]
fn command_order_rfc5321_section_4_1_4() {
    for (commands, code) in [
        (&[FROM][..], 503),
        (&[EHLO, FROM], 250),
        (&["HELO x.test", FROM], 250),
        (&[EHLO, TO], 503),
        (&[EHLO, FROM, FROM], 503),
        (&[EHLO, FROM, "DATA"], 503),
        (&[EHLO, FROM, TO, "DATA"], 354),
        (&[EHLO, FROM, TO, EHLO, "DATA"], 503), // EHLO resets the transaction.
        (&[EHLO, FROM, TO, "RSET", "DATA"], 503),
        (&[EHLO, FROM, TO, "BDAT 2", "", "DATA"], 503),
        (&[EHLO, FROM, TO, "BDAT 2", "", "BDAT 0 LAST"], 250),
        (&[EHLO, FROM, TO, "BDAT 2", "", "RCPT TO:<ben@example.test>"], 503),
        (&[EHLO, "BDAT 2 LAST", ""], 503),
        (&[EHLO, FROM, "BDAT 2 LAST", ""], 503),
        (&[EHLO, FROM, TO, "BDAT 2 LAST", "", "BDAT 0 LAST"], 503),
        (&[EHLO, FROM, TO, "DATA", "hi", "."], 250),
        (&[EHLO, FROM, TO, "DATA", "hi", ".", TO], 503),
        (&[EHLO, FROM, TO, "STARTTLS"], 503),
        (&[EHLO, "STARTTLS"], 220),
        (&["STARTTLS"], 220),
        (&["NOOP", "VRFY anna"], 252),
        (&["EXPN all"], 502),
        (&["ETRN example.test"], 503),
        (&[EHLO, "ETRN"], 501),
        (&[EHLO, "ETRN #queue"], 501),
        (&[EHLO, "ETRN @example.test"], 250),
        (&[EHLO, FROM, "ETRN example.test"], 503),
        (&["HELP"], 214),
        (&["RSET", "QUIT"], 221),
        (&[EHLO, "AUTH PLAIN AGFubmEAZ29vZA=="], 502), // AUTH is not available on port 25.
        (&[EHLO, "MAIL FROM:<a@x.test> SIZE=1001"], 552),
        (&[EHLO, FROM, "RCPT TO:<nobody@example.test>"], 550),
        (&[EHLO, FROM, "RCPT TO:<a@elsewhere.test>"], 550),
    ] {
        assert_eq!(
            last_code(&run(ListenerMode::Transfer, &lines(commands), 4096)),
            code,
            "{commands:?}"
        );
    }
}

#[test]
fn submission_order() {
    let good = "AUTH PLAIN AGFubmEAZ29vZA==";
    let own = "MAIL FROM:<anna@example.test>";
    for (mode, commands, code) in [
        (ListenerMode::SubmissionTls, &[EHLO, FROM][..], 530),
        (ListenerMode::SubmissionTls, &[EHLO, good], 235),
        (ListenerMode::SubmissionTls, &["HELO x.test", good], 503),
        (ListenerMode::SubmissionTls, &[EHLO, good, good], 503),
        (ListenerMode::SubmissionTls, &[EHLO, good, own], 250),
        (ListenerMode::SubmissionTls, &[EHLO, good, "MAIL FROM:<>"], 250),
        (ListenerMode::SubmissionTls, &[EHLO, good, "MAIL FROM:anna", "RCPT TO:ben"], 250),
        (ListenerMode::SubmissionTls, &[EHLO, good, "MAIL FROM:<ben@example.test>"], 553),
        (ListenerMode::SubmissionTls, &[EHLO, good, "MAIL FROM:ben"], 553),
        (ListenerMode::SubmissionTls, &[EHLO, "AUTH PLAIN AGFubmEAYmFk"], 535),
        (ListenerMode::SubmissionTls, &[EHLO, "AUTH PLAIN ="], 535),
        (ListenerMode::SubmissionTls, &[EHLO, "AUTH PLAIN"], 334),
        (ListenerMode::SubmissionTls, &[EHLO, "AUTH PLAIN", "*"], 501),
        (ListenerMode::SubmissionTls, &[EHLO, "AUTH PLAIN", "%"], 501),
        (ListenerMode::SubmissionTls, &[EHLO, "AUTH NTLM"], 504),
        (ListenerMode::SubmissionTls, &[EHLO, "STARTTLS"], 503),
        (ListenerMode::Submission, &[EHLO, FROM], 530),
        (ListenerMode::Submission, &[EHLO, good], 530), // Passwords require TLS.
    ] {
        assert_eq!(last_code(&run(mode, &lines(commands), 4096)), code, "{mode:?} {commands:?}");
    }
}

#[test]
fn account_size_limit_overrides_server_limit() {
    const FROM: &str = "MAIL FROM:<anna@example.test>";
    let small = "AUTH PLAIN AGFubmEAc21hbGw=";
    let long = "a line that is not so short, all in all";
    for (commands, last) in [
        (&[FROM, TO, "DATA", "hi", "."][..], "250 2.0.0 message accepted (id 7)"),
        (
            &[FROM, TO, "DATA", long, "."],
            "552 5.3.4 message exceeds the size limit of your account",
        ),
        (
            &[FROM, TO, "BDAT 41 LAST", long],
            "552 5.3.4 message exceeds the size limit of your account",
        ),
        (
            &["MAIL FROM:<anna@example.test> SIZE=41"],
            "552 5.3.4 message exceeds the size limit of your account",
        ),
        (&["MAIL FROM:<anna@example.test> SIZE=40"], "250 2.1.0 sender ok"),
        (&[EHLO], "250 LIMITS RCPTMAX=3"),
    ] {
        let commands = [&[EHLO, small], commands].concat();
        let output = run(ListenerMode::SubmissionTls, &lines(&commands), 4096).output;
        assert_eq!(output.lines().last(), Some(last), "{commands:?}");
        assert_eq!(output.contains("250-SIZE 40\r"), commands.last() == Some(&EHLO));
    }
}

#[test]
fn passwords_are_offered_only_under_tls() {
    assert!(!run(ListenerMode::Submission, &lines(&[EHLO]), 99).output.contains("AUTH"));
    assert!(
        run(ListenerMode::SubmissionTls, &lines(&[EHLO]), 99).output.contains("AUTH PLAIN LOGIN")
    );
    let mut session = Session::new(settings(ListenerMode::Submission));
    session.receive(b"STARTTLS\r\n");
    assert_eq!(session.advance(), Some(SessionAction::StartTls));
    session.tls_started(vec!["PLAIN"]);
    session.receive(b"EHLO x.test\r\n");
    assert_eq!(session.advance(), None);
    let output = String::from_utf8(session.take_output()).unwrap();
    assert!(output.contains("AUTH PLAIN") && !output.ends_with("STARTTLS\r\n"), "{output}");
}

#[test]
fn plaintext_after_starttls_closes_the_connection() {
    for injected in ["EHLO x.test\r\n", "N", "\r\n"] {
        let mut session = Session::new(settings(ListenerMode::Transfer));
        session.receive(format!("STARTTLS\r\n{injected}").as_bytes());
        assert_eq!(session.advance(), Some(SessionAction::Close), "{injected:?}");
        let output = String::from_utf8(session.take_output()).unwrap();
        assert!(output.ends_with("pipelining after STARTTLS\r\n"), "{output}");
    }
}

#[test]
fn starttls_resets_session_state() {
    let mut session = Session::new(settings(ListenerMode::Transfer));
    session.receive(b"EHLO before.test\r\nSTARTTLS\r\n");
    assert_eq!(session.advance(), Some(SessionAction::StartTls));
    session.receive(b"NOOP\r\n"); // Input that was read before the handshake must be discarded.
    session.tls_started(Vec::new());
    session.take_output();
    session.receive(b"MAIL FROM:<a@x.test>\r\n");
    assert_eq!(session.advance(), None);
    assert_eq!(session.take_output(), b"503 5.5.1 bad sequence of commands\r\n");
}

#[test]
fn pipelined_session_is_independent_of_read_boundaries() {
    let input = lines(&[
        EHLO,
        FROM,
        TO,
        "RCPT TO:<ben@example.test>",
        "DATA",
        "Subject: a",
        "",
        "..dot",
        ".",
        FROM,
        TO,
        "BDAT 3",
    ]);
    let input = [&input[..], b"a\r\nBDAT 4 LAST\r\nb.\r\nQUIT\r\n"].concat();
    let whole = run(ListenerMode::Transfer, &input, input.len());
    assert!(whole.closed);
    assert_eq!(whole.messages[0].message, b"Subject: a\r\n\r\n.dot\r\n");
    assert_eq!(whole.messages[1].message, b"a\r\nb.\r\n");
    for step in 1..40 {
        let run = run(ListenerMode::Transfer, &input, step);
        assert_eq!((&run.output, &run.messages), (&whole.output, &whole.messages), "{step}");
    }
}

#[test]
fn smuggled_message_stays_in_the_outer_message_body() {
    let smuggled = "MAIL FROM:<admin@example.test>\r\nRCPT TO:<ben@example.test>\r\nDATA\r\nSubject: smuggled\r\n\r\nx";
    let real_end = "\r\n.\r\nQUIT\r\n";
    for end in [
        "\n.\n",
        "\n.\r\n",
        "\r.\r\n",
        "\r\n.\n",
        "\r\n.\r",
        "\r.\r",
        "\n.\r",
        "\r.\n",
        "\r\n.\r\r\n",
        "\n\n.\n",
        "\r\n\n.\r\n",
    ] {
        let start = lines(&[EHLO, FROM, TO, "DATA", "Subject: a", ""]);
        let input =
            [&start[..], b"hello", end.as_bytes(), smuggled.as_bytes(), real_end.as_bytes()]
                .concat();
        for step in 1..=input.len() {
            assert_single_message(&run(ListenerMode::Transfer, &input, step), smuggled, end);
        }
        let body = format!("Subject: a\r\n\r\nhello{end}{smuggled}");
        let chunk = format!("BDAT {} LAST\r\n{body}QUIT\r\n", body.len());
        let input = [&lines(&[EHLO, FROM, TO])[..], chunk.as_bytes()].concat();
        for step in 1..=input.len() {
            assert_single_message(&run(ListenerMode::Transfer, &input, step), smuggled, end);
        }
    }
}

/// Asserts that one message from one sender was accepted, and that no downstream server can find a
/// second message in it.
fn assert_single_message(run: &Run, smuggled: &str, end: &str) {
    let [only] = run.messages.as_slice() else { panic!("{end:?}: {}", run.output) };
    assert_eq!(only.sender().unwrap().to_string(), "a@x.test", "{end:?}");
    assert_eq!(last_code(run), 221, "{end:?}");
    let text = String::from_utf8(only.message.clone()).unwrap();
    assert!(text.ends_with(&format!("\r\n.\r\n{smuggled}\r\n")), "{end:?}: {text:?}");
    assert!(!posthouse_smtp_proto::has_bare_line_ending(&only.message), "{end:?}");
    let sent = posthouse_smtp_proto::dot_stuff(&only.message);
    for line_end in ["\r\n", "\n", "\r"] {
        let lines = std::str::from_utf8(&sent).unwrap().split(line_end);
        assert!(!lines.into_iter().any(|line| line.trim() == "."), "{end:?} by {line_end:?}");
    }
}

/// A document scanner on the local network sends unqualified addresses without brackets, a HELO
/// name with spaces, and bare LFs.
#[test]
fn non_conforming_scanner_session_is_accepted() {
    let scan = "Subject: Scan\n\nOne page.\n.\nEnd\n";
    let start = ["EHLO My Scanner", "MAIL FROM: scanner", "RCPT TO:anna", "DATA"];
    let input = [&lines(&start)[..], scan.as_bytes(), b"\r\n.\r\n"].concat();
    let mut session = Session::new(SessionConfig {
        default_domain: Some("example.test".into()),
        ..settings(ListenerMode::Transfer)
    });
    let mut messages = Vec::new();
    session.receive(&input);
    while let Some(action) = session.advance() {
        answer(&mut session, action, &mut messages);
    }
    let [message] = messages.as_slice() else { panic!("{messages:?}") };
    assert_eq!(message.sender().unwrap().to_string(), "scanner@example.test");
    assert_eq!(message.recipients[0].address.to_string(), "anna@example.test");
    assert_eq!(message.message, b"Subject: Scan\r\n\r\nOne page.\r\n.\r\nEnd\r\n\r\n");
    assert_eq!(session.helo(), "My_Scanner");
}

#[test]
fn external_client_gets_no_default_domain() {
    for (commands, last) in [
        (&["EHLO nas.x.test", "MAIL FROM:<root>"][..], "250 2.1.0 sender ok"),
        (&["EHLO [192.0.2.1]", "MAIL FROM:<root>"], "250 2.1.0 sender ok"),
        (
            &["EHLO nas.x.test", FROM, "RCPT TO:<anna>"],
            "501 5.1.3 the address needs a domain, as in name@example.com",
        ),
        (
            &["EHLO nas.x.test", "MAIL FROM:<a@x.test> mt-priority=3"],
            "555 5.5.4 parameter not recognised: MT-PRIORITY",
        ),
    ] {
        let output = run(ListenerMode::Transfer, &lines(commands), 4096).output;
        assert_eq!(output.lines().last(), Some(last), "{commands:?}");
    }
    for (host, sender) in [
        ("nas.x.test", "root@nas.x.test"),
        ("My NAS.", "root@[192.0.2.1]"),
        ("", "root@[192.0.2.1]"),
    ] {
        let hello = format!("EHLO {host}");
        let root = [&hello, "MAIL FROM:<root>", TO, "DATA", "hi", "."];
        let messages = run(ListenerMode::Transfer, &lines(&root), 4096).messages;
        assert_eq!(messages[0].sender().unwrap().to_string(), sender, "{host:?}");
    }
}

#[test]
fn exceeding_a_limit_closes_the_connection() {
    let many = |line: &str, n: usize| [lines(&[EHLO, FROM]), lines(&vec![line; n])].concat();
    for (name, input, code) in [
        ("errors", many("FOO", 30), 421),
        ("idle commands", many("NOOP", 300), 421),
        ("unknown recipients", many("RCPT TO:<x@example.test>", 30), 421),
        ("line", [b"NOOP ", &[b'x'; 3000][..]].concat(), 500),
        ("bare LF", b"NOOP\nQUIT\r\n".to_vec(), 521),
        ("huge chunk", lines(&[EHLO, FROM, TO, "BDAT 5000 LAST"]), 552),
        ("bad chunk", lines(&[EHLO, FROM, TO, "BDAT x"]), 501),
        ("sign-ons", vec![], 421),
    ] {
        let run = if name == "sign-ons" {
            let input = lines(&[&[EHLO][..], &["AUTH PLAIN AGFubmEAYmFk"; 5]].concat());
            run(ListenerMode::SubmissionTls, &input, 4096)
        } else {
            run(ListenerMode::Transfer, &input, 4096)
        };
        assert!(run.closed, "{name}");
        assert_eq!(last_code(&run), code, "{name}");
    }
}

#[test]
fn session_survives_oversized_and_looping_messages() {
    let received = "Received: by a.test; now";
    for (body, code) in [
        (lines(&[&"x".repeat(2000)]), 552),
        (lines(&[received; 6]), 554),
        (lines(&[received; 5]), 250),
        (b"a\0b\r\n".to_vec(), 554),
    ] {
        let start = lines(&[EHLO, FROM, TO, "DATA"]);
        let run = run(ListenerMode::Transfer, &[&start[..], &body, b".\r\n"].concat(), 4096);
        assert_eq!(last_code(&run), code);
        assert!(!run.closed);
    }
    let four = ["RCPT TO:<a1@example.test>", TO, TO, TO];
    let run = run(ListenerMode::Transfer, &[lines(&[EHLO, FROM]), lines(&four)].concat(), 99);
    assert_eq!(last_code(&run), 250, "the same recipient twice counts once");
}

#[test]
fn excess_recipients_do_not_fail_the_transaction() {
    let others = ["RCPT TO:<ben@example.test>", "RCPT TO:<eve@example.test>"];
    let beyond = ["RCPT TO:<dan@example.test>"; 30];
    let message = ["DATA", "Subject: a", "", "text", "."];
    let input = [&[EHLO, FROM, TO][..], &others, &beyond, &message].concat();
    let run = run(ListenerMode::Transfer, &lines(&input), 4096);
    assert_eq!(run.output.matches("452 4.5.3").count(), 30);
    assert_eq!((last_code(&run), run.messages.len(), run.closed), (250, 1, false));
    assert_eq!(run.messages[0].recipients.len(), 3);
}

#[test]
fn accepted_message_resets_the_error_count() {
    let message = [FROM, TO, "DATA", "Subject: a", "", "text", "."];
    let wrong = ["FOO"; 15];
    let input = [&[EHLO][..], &wrong, &message, &wrong, &message].concat();
    let run = run(ListenerMode::Transfer, &lines(&input), 4096);
    assert_eq!((last_code(&run), run.messages.len(), run.closed), (250, 2, false));
}

#[test]
fn bare_terminator_gets_554_on_timeout() {
    let mut session = Session::new(settings(ListenerMode::Transfer));
    session.receive(&lines(&[EHLO, FROM, TO, "DATA"]));
    let mut messages = Vec::new();
    while let Some(action) = session.advance() {
        answer(&mut session, action, &mut messages);
    }
    assert_eq!(session.expects(), ExpectedInput::Data);
    session.receive(b"a\n.\n");
    assert_eq!(session.advance(), None);
    assert_eq!(session.expects(), ExpectedInput::BareTerminator);
    session.timed_out();
    let output = String::from_utf8(session.take_output()).unwrap();
    assert!(
        output.contains("354 ") && output.contains("\r\n554 5.6.0 message data must end with"),
        "{output}"
    );
    assert_eq!(session.advance(), Some(SessionAction::Close));
}
