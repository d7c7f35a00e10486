//! Tests of the client against the fake domain controller.

use std::{
    sync::{Arc, atomic::Ordering::SeqCst},
    time::Duration,
};

use proptest::prelude::*;
use tokio::time::Instant;

use crate::{
    Account, Boxed, Client, Controller, Failure, Key, Limits, Logon, Way,
    fake::{self, Fake, Reply},
    fuzz, messages,
    pdu::{FIRST, Frame, LAST, MAX_FRAGMENT, kind},
};

const SECRET: [u8; 16] = [0x11; 16];
const WRONG_PASSWORD: u32 = 0xc000_006a;

/// The controllers and machine account secrets for a test.
struct To(Vec<Controller>, Vec<[u8; 16]>);

impl Way for To {
    fn account(&self) -> Account {
        Account { name: "POSTHOUSE$".into(), domain: "EXAMPLE".into() }
    }

    fn secrets(&self) -> Vec<Key> {
        self.1.iter().copied().map(Key::new).collect()
    }

    fn controllers(&self) -> Boxed<'_, Result<Vec<Controller>, String>> {
        Box::pin(async { Ok(self.0.clone()) })
    }
}

fn logon() -> Logon {
    Logon {
        user: "alice".into(),
        domain: String::new(),
        workstation: "PC7".into(),
        challenge: [1; 8],
        nt_response: vec![2; 300],
    }
}

/// Performs a logon and returns the validated account as `DOMAIN\name`.
async fn ask(client: &Client, to: &To) -> Result<String, Failure> {
    ask_within(client, to, Duration::from_secs(20)).await
}

async fn ask_within(client: &Client, to: &To, time: Duration) -> Result<String, Failure> {
    let limits = Limits { reach: Instant::now() + time, answer: Instant::now() + time };
    let proven = client.logon(to, &logon(), limits).await?;
    assert_eq!(*proven.session_key, [0x5e; 16]);
    Ok(format!("{}\\{}", proven.domain, proven.account))
}

#[tokio::test]
async fn a_session_and_a_connection_serve_many_questions() {
    let (fake, controller) = Fake::start(SECRET, false).await;
    let (client, to) = (Client::default(), To(vec![controller], vec![SECRET]));
    for reply in [Reply::Proven, Reply::Status(WRONG_PASSWORD), Reply::Proven] {
        fake.replies.lock().push_back(reply);
        let answer = ask(&client, &to).await;
        match reply {
            Reply::Proven => assert_eq!(answer.as_deref(), Ok("EXAMPLE\\alice")),
            _ => assert_eq!(answer, Err(Failure::Refused(WRONG_PASSWORD))),
        }
    }
    assert_eq!((fake.sessions.load(SeqCst), fake.logons.load(SeqCst)), (1, 3));
    assert_eq!(fake.connections.load(SeqCst), 2, "one to begin the session, one for questions");
    let reach = Instant::now() + Duration::from_secs(20);
    assert_eq!(client.check(&to, reach).await.as_deref(), Ok("127.0.0.1"));
}

#[tokio::test]
async fn a_session_that_was_put_out_is_begun_anew_once() {
    let (fake, controller) = Fake::start(SECRET, false).await;
    let (client, to) = (Client::default(), To(vec![controller], vec![SECRET]));
    for (replies, works) in [
        (&[Reply::Status(messages::ACCESS_DENIED)][..], true),
        (&[Reply::Fault(5)], true),
        (&[Reply::Fault(1825)], true),
        (&[Reply::Fault(5), Reply::Status(messages::ACCESS_DENIED)], false),
    ] {
        fake.replies.lock().extend(replies);
        let (sessions, asked) = (fake.sessions.load(SeqCst), fake.logons.load(SeqCst));
        let answer = ask(&client, &to).await;
        match works {
            true => assert_eq!(answer.as_deref(), Ok("EXAMPLE\\alice"), "{replies:?}"),
            false => assert!(matches!(answer, Err(Failure::NotAsked(_))), "{answer:?}"),
        }
        assert_eq!(fake.logons.load(SeqCst) - asked, 2, "{replies:?}");
        assert!(fake.sessions.load(SeqCst) > sessions);
    }
    // A check establishes a new session regardless of the state of the current one.
    ask(&client, &to).await.unwrap();
    fake.forget();
    client.check(&to, Instant::now() + Duration::from_secs(20)).await.unwrap();
    let asked = fake.logons.load(SeqCst);
    ask(&client, &to).await.unwrap();
    assert_eq!(fake.logons.load(SeqCst), asked + 1);
}

#[tokio::test]
async fn what_a_controller_may_have_counted_is_not_asked_again() {
    let (fake, controller) = Fake::start(SECRET, false).await;
    let (client, to) = (Client::default(), To(vec![controller], vec![SECRET]));
    for reply in [Reply::Gone, Reply::Fault(0x1c00_0001), Reply::Silent] {
        fake.replies.lock().push_back(reply);
        let asked = fake.logons.load(SeqCst);
        let answer = ask_within(&client, &to, Duration::from_secs(2)).await;
        assert!(matches!(answer, Err(Failure::Lost(_))), "{reply:?}: {answer:?}");
        assert_eq!(fake.logons.load(SeqCst), asked + 1, "{reply:?}");
        // A silent controller is in backoff until the next check resets it.
        client.check(&to, Instant::now() + Duration::from_secs(20)).await.unwrap();
        assert_eq!(ask(&client, &to).await.as_deref(), Ok("EXAMPLE\\alice"));
    }
}

#[tokio::test]
async fn a_former_or_a_coming_password_will_do_but_not_another_one() {
    let (_fake, controller) = Fake::start(SECRET, false).await;
    for (secrets, works) in [(vec![[7; 16], SECRET], true), (vec![[7; 16]], false), (vec![], false)]
    {
        let to = To(vec![controller.clone()], secrets);
        let answer = ask(&Client::default(), &to).await;
        assert_eq!(answer.is_ok(), works, "{:?}: {answer:?}", to.1);
    }
}

#[tokio::test]
async fn who_does_not_know_the_password_is_no_controller() {
    let (fake, controller) = Fake::start(SECRET, true).await;
    let to = To(vec![controller], vec![SECRET]);
    let answer = ask(&Client::default(), &to).await;
    let Err(Failure::NotAsked(text)) = answer else { panic!("{answer:?}") };
    assert!(text.contains("does not know the machine's password"), "{text}");
    assert_eq!(fake.logons.load(SeqCst), 0);
}

#[tokio::test]
async fn controllers_that_are_gone_or_silent_are_passed_over_and_left_alone() {
    let (fake, good) = Fake::start(SECRET, false).await;
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = |port| Controller { host: "127.0.0.1".into(), port };
    // Nothing listens on this port.
    let gone = at(1);
    let silent = at(silent.local_addr().unwrap().port());
    let to = To(vec![gone.clone(), silent, good], vec![SECRET]);
    let client = Client::default();
    assert_eq!(ask(&client, &to).await.as_deref(), Ok("EXAMPLE\\alice"));
    assert_eq!(fake.sessions.load(SeqCst), 1);
    let to = To(vec![gone], vec![SECRET]);
    let client = Client::default();
    for _ in 0..2 {
        let begin = Instant::now();
        let answer = ask(&client, &to).await;
        assert!(matches!(answer, Err(Failure::NotAsked(_))), "{answer:?}");
        assert!(begin.elapsed() < Duration::from_secs(5));
    }
}

#[tokio::test]
async fn many_questions_at_once_share_a_session() {
    let (fake, controller) = Fake::start(SECRET, false).await;
    let client = std::sync::Arc::new(Client::default());
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..40 {
        let (client, to) = (client.clone(), To(vec![controller.clone()], vec![SECRET]));
        tasks.spawn(async move { ask(&client, &to).await });
    }
    while let Some(answer) = tasks.join_next().await {
        assert_eq!(answer.unwrap().as_deref(), Ok("EXAMPLE\\alice"));
    }
    assert_eq!((fake.sessions.load(SeqCst), fake.logons.load(SeqCst)), (1, 40));
    assert!(fake.connections.load(SeqCst) <= 2, "one to begin the session, one for all questions");
}

/// Runs twenty concurrent logons with deadlines, and returns the numbers that were validated, not
/// sent, and of unknown outcome.
async fn crowd(client: &Arc<Client>, controllers: &[Controller]) -> [usize; 3] {
    let begin = Instant::now();
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..20 {
        let (client, to) = (client.clone(), To(controllers.to_vec(), vec![SECRET]));
        let (reach, answer) =
            (begin + Duration::from_millis(3_500), begin + Duration::from_secs(4));
        tasks.spawn(async move { client.logon(&to, &logon(), Limits { reach, answer }).await });
    }
    let mut fared = [0; 3];
    while let Some(answer) = tasks.join_next().await {
        match answer.unwrap() {
            Ok(_) => fared[0] += 1,
            Err(Failure::NotAsked(_)) => fared[1] += 1,
            Err(Failure::Lost(_)) => fared[2] += 1,
            Err(refused) => panic!("{refused}"),
        }
    }
    assert!(begin.elapsed() < Duration::from_secs(5), "{:?}", begin.elapsed());
    fared
}

#[tokio::test]
async fn a_controller_that_hangs_holds_up_nobody_for_long() {
    // This listener accepts connections but never responds.
    let mute = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mute = Controller { host: "127.0.0.1".into(), port: mute.local_addr().unwrap().port() };
    let (good, last) = Fake::start(SECRET, false).await;
    let client = Arc::new(Client::default());
    assert_eq!(crowd(&client, &[mute.clone(), last.clone()]).await, [20, 0, 0]);

    // These controllers hang after the session is established. Only the logon in flight fails, and
    // none is sent twice.
    let (first, second) = (Fake::start(SECRET, false).await, Fake::start(SECRET, false).await);
    let client = Arc::new(Client::default());
    let all = [first.1, second.1, mute.clone(), last];
    assert_eq!(crowd(&client, &all).await, [20, 0, 0]);
    for (fake, asked) in [(&first.0, 20), (&second.0, 0)] {
        assert_eq!(fake.logons.load(SeqCst), asked);
        fake.replies.lock().extend([Reply::Silent; 20]);
    }
    let [proven, _, lost] = crowd(&client, &all).await;
    assert!(proven > 0 && lost == 2, "{proven} proven, {lost} lost");
    assert_eq!((first.0.logons.load(SeqCst), second.0.logons.load(SeqCst)), (21, 1));
    assert_eq!(good.logons.load(SeqCst), 20 + proven);

    // No working controller is left.
    let client = Arc::new(Client::default());
    assert_eq!(crowd(&client, &[mute, all[1].clone()]).await[0], 0);
}

#[tokio::test]
async fn a_question_that_is_too_long_is_not_sent() {
    let (fake, controller) = Fake::start(SECRET, false).await;
    let (client, to) = (Client::default(), To(vec![controller], vec![SECRET]));
    let end = Instant::now() + Duration::from_secs(20);
    for (logon, sent) in [
        (Logon { nt_response: vec![0; 2_900], ..logon() }, true),
        (Logon { nt_response: vec![0; 70_000], ..logon() }, false),
        (Logon { user: "ü".repeat(1_500), ..logon() }, false),
    ] {
        let before = fake.logons.load(SeqCst);
        let answer = client.logon(&to, &logon, Limits { reach: end, answer: end }).await;
        assert_eq!((answer.is_ok(), fake.logons.load(SeqCst) - before), (sent, sent.into()));
    }
    assert_eq!(fake.sessions.load(SeqCst), 1);
}

proptest! {
    #[test]
    fn hostile_bytes_break_nothing(data in prop::collection::vec(any::<u8>(), 0..600)) {
        fuzz::answer(&data);
    }

    #[test]
    fn answers_with_damage_break_nothing(
        which in 0usize..3,
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut data = [fake::validation(3), fake::towers(49_152), vec![0; 20]][which].clone();
        for (at, value) in damage {
            let at = at.index(data.len());
            data[at] = value;
        }
        data.truncate(data.len() - cut.index(data.len()) / 4);
        fuzz::answer(&data);
        let body = [&[0; 8], &data[..]].concat();
        let frame = Frame { kind: kind::RESPONSE, flags: FIRST | LAST, call: 1, body: &body, trailer: None };
        if let Some(message) = frame.encode(MAX_FRAGMENT) {
            fuzz::answer(&message);
        }
    }
}
