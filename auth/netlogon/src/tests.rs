//! Tests of the client against the fake domain controller.

use std::{
    sync::{Arc, atomic::Ordering::SeqCst},
    time::Duration,
};

use proptest::prelude::*;
use tokio::time::Instant;

use crate::{
    BoxFuture, ChannelConfig, ComputerAccount, DomainController, Key, LogonDeadlines, LogonError,
    NetlogonClient, NetworkLogon,
    fake::{self, FakeController, LogonReply},
    fuzz, messages,
    pdu::{FIRST_FRAG, LAST_FRAG, MAX_FRAGMENT, Pdu, kind},
};

const SECRET: [u8; 16] = [0x11; 16];
const WRONG_PASSWORD: u32 = 0xc000_006a;

/// The controllers and machine account secrets for a test.
struct TestConfig(Vec<DomainController>, Vec<[u8; 16]>);

impl ChannelConfig for TestConfig {
    fn account(&self) -> ComputerAccount {
        ComputerAccount { name: "POSTHOUSE$".into(), domain: "EXAMPLE".into() }
    }

    fn secrets(&self) -> Vec<Key> {
        self.1.iter().copied().map(Key::new).collect()
    }

    fn controllers(&self) -> BoxFuture<'_, Result<Vec<DomainController>, String>> {
        Box::pin(async { Ok(self.0.clone()) })
    }
}

/// Advances the paused clock one millisecond at a time, and never faster than real time.
///
/// A stall of the machine then counts as one millisecond and cannot trigger the client's timeouts.
/// Without this task, the clock would jump to the next timeout whenever the client waits for a socket.
fn pace_clock() {
    const STEP: Duration = Duration::from_millis(1);
    tokio::spawn(async {
        loop {
            std::thread::sleep(STEP);
            tokio::time::sleep(STEP).await;
        }
    });
}

fn logon() -> NetworkLogon {
    NetworkLogon {
        user: "alice".into(),
        domain: String::new(),
        workstation: "PC7".into(),
        challenge: [1; 8],
        nt_response: vec![2; 300],
    }
}

/// Performs a logon and returns the validated account as `DOMAIN\name`.
async fn validate(client: &NetlogonClient, config: &TestConfig) -> Result<String, LogonError> {
    validate_within(client, config, Duration::from_secs(20)).await
}

async fn validate_within(
    client: &NetlogonClient,
    config: &TestConfig,
    time: Duration,
) -> Result<String, LogonError> {
    let limits = LogonDeadlines { connect: Instant::now() + time, response: Instant::now() + time };
    let validated = client.logon(config, &logon(), limits).await?;
    assert_eq!(*validated.session_key, [0x5e; 16]);
    Ok(format!("{}\\{}", validated.domain, validated.account))
}

#[tokio::test(start_paused = true)]
async fn session_and_connection_are_reused() {
    pace_clock();
    let (fake, controller) = FakeController::start(SECRET, false).await;
    let (client, config) = (NetlogonClient::default(), TestConfig(vec![controller], vec![SECRET]));
    for reply in [LogonReply::Success, LogonReply::Status(WRONG_PASSWORD), LogonReply::Success] {
        fake.replies.lock().push_back(reply);
        let result = validate(&client, &config).await;
        match reply {
            LogonReply::Success => assert_eq!(result.as_deref(), Ok("EXAMPLE\\alice")),
            _ => assert_eq!(result, Err(LogonError::Refused(WRONG_PASSWORD))),
        }
    }
    assert_eq!((fake.sessions.load(SeqCst), fake.logons.load(SeqCst)), (1, 3));
    assert_eq!(fake.connections.load(SeqCst), 2, "one to begin the session, one for questions");
    let reach = Instant::now() + Duration::from_secs(20);
    assert_eq!(client.check(&config, reach).await.as_deref(), Ok("127.0.0.1"));
}

#[tokio::test(start_paused = true)]
async fn invalidated_session_is_reestablished_once() {
    pace_clock();
    let (fake, controller) = FakeController::start(SECRET, false).await;
    let (client, config) = (NetlogonClient::default(), TestConfig(vec![controller], vec![SECRET]));
    for (replies, succeeds) in [
        (&[LogonReply::Status(messages::ACCESS_DENIED)][..], true),
        (&[LogonReply::Fault(5)], true),
        (&[LogonReply::Fault(1825)], true),
        (&[LogonReply::Fault(5), LogonReply::Status(messages::ACCESS_DENIED)], false),
    ] {
        fake.replies.lock().extend(replies);
        let (sessions, logons) = (fake.sessions.load(SeqCst), fake.logons.load(SeqCst));
        let result = validate(&client, &config).await;
        match succeeds {
            true => assert_eq!(result.as_deref(), Ok("EXAMPLE\\alice"), "{replies:?}"),
            false => assert!(matches!(result, Err(LogonError::NotSent(_))), "{result:?}"),
        }
        assert_eq!(fake.logons.load(SeqCst) - logons, 2, "{replies:?}");
        assert!(fake.sessions.load(SeqCst) > sessions);
    }
    // A check establishes a new session regardless of the state of the current one.
    validate(&client, &config).await.unwrap();
    fake.invalidate_session();
    client.check(&config, Instant::now() + Duration::from_secs(20)).await.unwrap();
    let logons = fake.logons.load(SeqCst);
    validate(&client, &config).await.unwrap();
    assert_eq!(fake.logons.load(SeqCst), logons + 1);
}

#[tokio::test(start_paused = true)]
async fn logon_with_unknown_outcome_is_not_repeated_at_the_same_controller() {
    pace_clock();
    let (fake, controller) = FakeController::start(SECRET, false).await;
    let (client, config) = (NetlogonClient::default(), TestConfig(vec![controller], vec![SECRET]));
    for reply in [LogonReply::Disconnect, LogonReply::Fault(0x1c00_0001), LogonReply::Hang] {
        fake.replies.lock().push_back(reply);
        let logons = fake.logons.load(SeqCst);
        let result = validate_within(&client, &config, Duration::from_secs(2)).await;
        assert!(matches!(result, Err(LogonError::OutcomeUnknown(_))), "{reply:?}: {result:?}");
        assert_eq!(fake.logons.load(SeqCst), logons + 1, "{reply:?}");
        // A silent controller is in backoff until the next check resets it.
        client.check(&config, Instant::now() + Duration::from_secs(20)).await.unwrap();
        assert_eq!(validate(&client, &config).await.as_deref(), Ok("EXAMPLE\\alice"));
    }
}

#[tokio::test(start_paused = true)]
async fn next_controller_serves_until_the_nearest_is_back() {
    pace_clock();
    for reply in [LogonReply::Disconnect, LogonReply::Hang] {
        let (near, first) = FakeController::start(SECRET, false).await;
        let (far, second) = FakeController::start(SECRET, false).await;
        let client = NetlogonClient::default();
        let config = TestConfig(vec![first, second], vec![SECRET]);
        near.replies.lock().push_back(reply);
        // The session is never idle for long enough to end.
        for expected in [(1, 1), (1, 2), (2, 2)] {
            validate(&client, &config).await.unwrap();
            assert_eq!((near.logons.load(SeqCst), far.logons.load(SeqCst)), expected, "{reply:?}");
            tokio::time::advance(Duration::from_secs(35)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn any_known_machine_password_is_tried() {
    pace_clock();
    let (_fake, controller) = FakeController::start(SECRET, false).await;
    for (secrets, succeeds) in
        [(vec![[7; 16], SECRET], true), (vec![[7; 16]], false), (vec![], false)]
    {
        let config = TestConfig(vec![controller.clone()], secrets);
        let result = validate(&NetlogonClient::default(), &config).await;
        assert_eq!(result.is_ok(), succeeds, "{:?}: {result:?}", config.1);
    }
}

#[tokio::test(start_paused = true)]
async fn controller_with_invalid_credential_is_rejected() {
    pace_clock();
    let (fake, controller) = FakeController::start(SECRET, true).await;
    let config = TestConfig(vec![controller], vec![SECRET]);
    let result = validate(&NetlogonClient::default(), &config).await;
    let Err(LogonError::NotSent(text)) = result else { panic!("{result:?}") };
    assert!(text.contains("does not match the machine account password"), "{text}");
    assert_eq!(fake.logons.load(SeqCst), 0);
}

#[tokio::test(start_paused = true)]
async fn unreachable_and_silent_controllers_are_skipped() {
    pace_clock();
    let (fake, good) = FakeController::start(SECRET, false).await;
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = |port| DomainController { host: "127.0.0.1".into(), port };
    // Nothing listens on this port.
    let unreachable = at(1);
    let silent = at(silent.local_addr().unwrap().port());
    let config = TestConfig(vec![unreachable.clone(), silent, good], vec![SECRET]);
    let client = NetlogonClient::default();
    assert_eq!(validate(&client, &config).await.as_deref(), Ok("EXAMPLE\\alice"));
    assert_eq!(fake.sessions.load(SeqCst), 1);
    let config = TestConfig(vec![unreachable], vec![SECRET]);
    let client = NetlogonClient::default();
    for _ in 0..2 {
        let start = Instant::now();
        let result = validate(&client, &config).await;
        assert!(matches!(result, Err(LogonError::NotSent(_))), "{result:?}");
        assert!(start.elapsed() < Duration::from_secs(5));
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_logons_share_a_session() {
    pace_clock();
    let (fake, controller) = FakeController::start(SECRET, false).await;
    let client = std::sync::Arc::new(NetlogonClient::default());
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..40 {
        let (client, config) = (client.clone(), TestConfig(vec![controller.clone()], vec![SECRET]));
        tasks.spawn(async move { validate(&client, &config).await });
    }
    while let Some(result) = tasks.join_next().await {
        assert_eq!(result.unwrap().as_deref(), Ok("EXAMPLE\\alice"));
    }
    assert_eq!((fake.sessions.load(SeqCst), fake.logons.load(SeqCst)), (1, 40));
    assert!(fake.connections.load(SeqCst) <= 2, "one to begin the session, one for all questions");
}

/// Runs twenty concurrent logons with deadlines, and returns the numbers that were validated, not
/// sent, and of unknown outcome.
async fn concurrent_logons(
    client: &Arc<NetlogonClient>,
    controllers: &[DomainController],
) -> [usize; 3] {
    let start = Instant::now();
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..20 {
        let (client, config) = (client.clone(), TestConfig(controllers.to_vec(), vec![SECRET]));
        let (connect, result) =
            (start + Duration::from_millis(3_500), start + Duration::from_secs(4));
        tasks.spawn(async move {
            client.logon(&config, &logon(), LogonDeadlines { connect, response: result }).await
        });
    }
    let mut outcomes = [0; 3];
    while let Some(result) = tasks.join_next().await {
        match result.unwrap() {
            Ok(_) => outcomes[0] += 1,
            Err(LogonError::NotSent(_)) => outcomes[1] += 1,
            Err(LogonError::OutcomeUnknown(_)) => outcomes[2] += 1,
            Err(refused) => panic!("{refused}"),
        }
    }
    assert!(start.elapsed() < Duration::from_secs(5), "{:?}", start.elapsed());
    outcomes
}

#[tokio::test(start_paused = true)]
async fn hanging_controller_causes_only_bounded_delay() {
    pace_clock();
    // This listener accepts connections but never responds.
    let unresponsive = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let unresponsive = DomainController {
        host: "127.0.0.1".into(),
        port: unresponsive.local_addr().unwrap().port(),
    };
    let (good, last) = FakeController::start(SECRET, false).await;
    let client = Arc::new(NetlogonClient::default());
    assert_eq!(concurrent_logons(&client, &[unresponsive.clone(), last.clone()]).await, [20, 0, 0]);

    // These controllers hang after the session is established. The logon in flight goes on to the
    // next one.
    let (first, second) =
        (FakeController::start(SECRET, false).await, FakeController::start(SECRET, false).await);
    let client = Arc::new(NetlogonClient::default());
    let all = [first.1, second.1, unresponsive.clone(), last];
    assert_eq!(concurrent_logons(&client, &all).await, [20, 0, 0]);
    for (fake, logons) in [(&first.0, 20), (&second.0, 0)] {
        assert_eq!(fake.logons.load(SeqCst), logons);
        fake.replies.lock().extend([LogonReply::Hang; 20]);
    }
    assert_eq!(concurrent_logons(&client, &all).await, [20, 0, 0]);
    assert_eq!((first.0.logons.load(SeqCst), second.0.logons.load(SeqCst)), (21, 1));
    assert_eq!(good.logons.load(SeqCst), 40);

    // No working controller is left.
    let client = Arc::new(NetlogonClient::default());
    assert_eq!(concurrent_logons(&client, &[unresponsive, all[1].clone()]).await[0], 0);
}

#[tokio::test(start_paused = true)]
async fn oversized_logon_is_not_sent() {
    pace_clock();
    let (fake, controller) = FakeController::start(SECRET, false).await;
    let (client, config) = (NetlogonClient::default(), TestConfig(vec![controller], vec![SECRET]));
    let end = Instant::now() + Duration::from_secs(20);
    for (logon, sent) in [
        (NetworkLogon { nt_response: vec![0; 2_900], ..logon() }, true),
        (NetworkLogon { nt_response: vec![0; 70_000], ..logon() }, false),
        (NetworkLogon { user: "ü".repeat(1_500), ..logon() }, false),
    ] {
        let before = fake.logons.load(SeqCst);
        let result =
            client.logon(&config, &logon, LogonDeadlines { connect: end, response: end }).await;
        assert_eq!((result.is_ok(), fake.logons.load(SeqCst) - before), (sent, sent.into()));
    }
    assert_eq!(fake.sessions.load(SeqCst), 1);
}

proptest! {
    #[test]
    fn arbitrary_bytes_cause_no_panic(data in prop::collection::vec(any::<u8>(), 0..600)) {
        fuzz::parse_response(&data);
    }

    #[test]
    fn corrupted_responses_cause_no_panic(
        which in 0usize..3,
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut data = [fake::validation(3), fake::map_response(49_152), vec![0; 20]][which].clone();
        for (at, value) in damage {
            let at = at.index(data.len());
            data[at] = value;
        }
        data.truncate(data.len() - cut.index(data.len()) / 4);
        fuzz::parse_response(&data);
        let body = [&[0; 8], &data[..]].concat();
        let frame = Pdu { kind: kind::RESPONSE, flags: FIRST_FRAG | LAST_FRAG, call_id: 1, body: &body, trailer: None };
        if let Some(message) = frame.encode(MAX_FRAGMENT) {
            fuzz::parse_response(&message);
        }
    }
}
