//! Complete NTLM exchanges, both valid and forged, for a local user with a stored NT hash (attacks
//! A24 and A25).

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use posthouse_directory::{Actor, Change, Kind, SourceId, Space, fresh_id, key};
use posthouse_netlogon::{Failure, Logon, Validation};

use super::client::{Client, Mic, read};
use crate::{
    AccessRule, Authenticator, Origin, Reason, Service, Step, TlsFacts,
    credential::{document_key, fixed},
    credentials::complete,
    fake::{Fake, authenticator, binary_sid, mapped, sid, user},
    people::People,
    prove::{
        ntlm::{
            Flags, Side,
            crypto::{self, Key},
            first_signature,
            message::Response,
            server::filetime,
        },
        password::text::Password,
        spnego::{
            self, Answer,
            tests::{NEGOEX, OIDS, list, offer},
        },
    },
};

const PASSWORD: &str = "Tr0ub4dor ünd 3";
const END_POINT: [u8; 32] = [7; 32];

fn under_tls(service: Service) -> Origin {
    let facts = TlsFacts { end_point: Some(END_POINT.to_vec()), ..TlsFacts::default() };
    Origin::new(service, IpAddr::from([192, 0, 2, 1])).under_tls(facts)
}

/// Returns an authenticator that accepts NTLM from one network. `anna` has an NT hash and `ben`
/// does not.
async fn site() -> (Arc<Fake>, Authenticator, tempfile::TempDir) {
    let fake = Fake::new();
    fake.set(key::NTLM_LOCAL_HASHES, 1);
    fake.set(key::NTLM_REQUIRE_BINDING, 1);
    fake.set(key::NTLM_MAX_SKEW, 1800);
    fake.texts.lock().insert(key::NTLM_NETWORKS, "192.0.2.0/24".to_owned());
    let (auth, folder) = authenticator(fake.clone()).await;
    for name in ["anna", "ben"] {
        let account = user(name, Some(auth.hash_password(PASSWORD).await));
        fake.put(account.clone());
        if name == "anna" {
            let password = Password::new(PASSWORD).unwrap();
            let changes = complete(&auth.inner.ground, &account, &password).await;
            fake.change(Actor::System("test".into()), Change::All(changes)).await.unwrap();
        }
    }
    (fake, auth, folder)
}

pub(super) fn anna() -> Client {
    let binding = Some(crypto::channel_binding(&END_POINT));
    Client { binding, ..Client::new("anna", "", PASSWORD) }
}

/// Runs an exchange. `answer` builds the AUTHENTICATE.
async fn exchange(
    auth: &Authenticator,
    origin: Origin,
    client: &Client,
    answer: impl FnOnce(&[u8]) -> Vec<u8>,
) -> Result<String, Reason> {
    let mut exchange = auth.start("NTLM", origin)?;
    let challenge = match exchange.step(&client.negotiate).await {
        Step::Challenge(challenge) => challenge,
        Step::Failed(reason) => return Err(reason),
        Step::Done { .. } => panic!("signed on without a response"),
    };
    let result = match exchange.step(&answer(&challenge)).await {
        Step::Done { identity, .. } => Ok(identity.account.name.clone()),
        Step::Failed(reason) => Err(reason),
        Step::Challenge(_) => panic!("a second challenge"),
    };
    // A finished exchange rejects further messages, whatever its result was.
    assert!(matches!(exchange.step(&client.negotiate).await, Step::Failed(_)));
    result
}

pub(super) async fn sign_on(auth: &Authenticator, client: &Client) -> Result<String, Reason> {
    exchange(auth, under_tls(Service::Imap), client, |c| client.authenticate(c).message).await
}

#[tokio::test]
async fn a_local_user_signs_on_with_the_right_password_in_all_ways_that_clients_have() {
    let (fake, auth, _folder) = site().await;
    let without = |flags: Flags| Flags(anna().flags.0 & !flags.0);
    for (what, client) in [
        ("all of it", anna()),
        ("without MIC", Client { mic: Mic::Silent, ..anna() }),
        ("without key exchange", Client { flags: without(Flags::KEY_EXCHANGE), ..anna() }),
        ("in upper case", Client { user: "ANNA".into(), ..anna() }),
        ("by our own name", Client { domain: "MAIL".into(), ..anna() }),
    ] {
        assert_eq!(sign_on(&auth, &client).await.as_deref(), Ok("anna"), "{what}");
    }
    // This client does not support Unicode, like curl.
    let mut plain = Client { flags: without(Flags::UNICODE), mic: Mic::Silent, ..anna() };
    plain.negotiate[12..16].copy_from_slice(&0x0008_8206u32.to_le_bytes());
    assert_eq!(sign_on(&auth, &plain).await.as_deref(), Ok("anna"));
    fake.set(key::NTLM_REQUIRE_BINDING, 0);
    let unbound = Client { binding: None, ..anna() };
    assert_eq!(sign_on(&auth, &unbound).await.as_deref(), Ok("anna"));
}

#[tokio::test]
async fn ntlm_is_offered_under_tls_to_the_networks_of_the_setting_only() {
    let (fake, auth, _folder) = site().await;
    let offered = |origin: &Origin| auth.offered(origin).contains(&"NTLM");
    let from =
        |address: [u8; 4]| Origin { address: IpAddr::from(address), ..under_tls(Service::Imap) };
    assert!(offered(&from([192, 0, 2, 200])));
    assert!(!offered(&from([198, 51, 100, 1])));
    assert!(!offered(&Origin::new(Service::Imap, IpAddr::from([192, 0, 2, 1]))));
    assert!(!offered(&under_tls(Service::Ldap)));
    assert!(auth.offered(&under_tls(Service::Ldap)).contains(&"GSS-SPNEGO"));
    assert!(auth.offered(&under_tls(Service::Http)).contains(&"Negotiate"));
    fake.set(key::NTLM_LOCAL_HASHES, 0);
    assert!(!offered(&from([192, 0, 2, 200])), "there is nobody who could sign on");
    fake.set(key::NTLM_LOCAL_HASHES, 1);
    fake.texts.lock().clear();
    assert!(!offered(&from([192, 0, 2, 200])));
    let refused = auth.start("NTLM", from([192, 0, 2, 200])).map(|_| ()).unwrap_err();
    assert_eq!(refused, Reason::NotAvailable("NTLM".into()));
}

/// Each case names a forgery and the expected error label.
#[tokio::test]
async fn forged_messages_are_refused() {
    let (_fake, auth, _folder) = site().await;
    let imap = || under_tls(Service::Imap);
    let other_channel = Some(crypto::channel_binding(&[8; 32]));
    let base = Key::new([0; 16]);
    let hour = 3600 * 10_000_000;
    let now = filetime(auth.inner.now());
    for (what, client, label) in [
        ("wrong password", Client { password: "wrong".into(), ..anna() }, "wrong_password"),
        ("nobody", Client { user: "nobody".into(), ..anna() }, "unknown_user"),
        ("without a hash", Client { user: "ben".into(), ..anna() }, "wrong_password"),
        ("anonymous", Client { user: String::new(), ..anna() }, "ntlm_anonymous"),
        ("another domain's", Client { domain: "OTHER".into(), ..anna() }, "unknown_user"),
        ("another DNS domain's", Client { domain: "other.test".into(), ..anna() }, "unknown_user"),
        ("MIC of zeros", Client { mic: Mic::Zero, ..anna() }, "ntlm_altered"),
        ("MIC announced and missing", Client { mic: Mic::Missing, ..anna() }, "ntlm_altered"),
        (
            "relay over another channel",
            Client { binding: other_channel, ..anna() },
            "channel_binding",
        ),
        ("no binding", Client { binding: None, ..anna() }, "no_channel_binding"),
        ("binding of zeros", Client { binding: Some([0; 16]), ..anna() }, "no_channel_binding"),
        ("an hour late", Client { time: Some(now - hour), ..anna() }, "ntlm_stale"),
        ("an hour early", Client { time: Some(now + hour), ..anna() }, "ntlm_stale"),
        ("at the beginning of time", Client { time: Some(0), ..anna() }, "ntlm_stale"),
    ] {
        let refused = sign_on(&auth, &client).await.unwrap_err();
        assert_eq!(refused.label(), label, "{what}: {refused}");
        assert!(!auth.failures(None, 1)[0].remedies.is_empty());
    }
    for (what, lm, nt, label) in [
        ("NTLMv1", vec![1; 24], vec![2; 24], "ntlm_old_version"),
        ("NTLM2 session", [vec![1; 8], vec![0; 16]].concat(), vec![2; 24], "ntlm_old_version"),
        ("LM only", vec![1; 24], vec![], "ntlm_old_version"),
        ("nothing", vec![], vec![], "malformed"),
        ("cut response", vec![], vec![0; 30], "ntlm_old_version"),
        ("zeros", vec![], vec![0; 100], "malformed"),
    ] {
        let made = |challenge: &[u8]| anna().with_response(challenge, &lm, &nt, &base).message;
        let refused = exchange(&auth, imap(), &anna(), made).await.unwrap_err();
        assert_eq!(refused.label(), label, "{what}: {refused}");
    }
    // Only the proof is replaced with zeros, and the MIC uses a key that the forger chose.
    for mic in [Mic::Right, Mic::Silent] {
        let forger = Client { mic, ..anna() };
        let zero_proof = |challenge: &[u8]| {
            let (mut response, _) = forger.response(&read(challenge));
            response[..16].fill(0);
            forger.with_response(challenge, &[0; 24], &response, &base).message
        };
        let refused = exchange(&auth, imap(), &forger, zero_proof).await.unwrap_err();
        assert_eq!(refused, Reason::WrongPassword);
    }
}

/// Covers the ways in which a man in the middle can modify a valid response.
#[tokio::test]
async fn an_altered_or_replayed_answer_is_refused() {
    let (_fake, auth, _folder) = site().await;
    let imap = || under_tls(Service::Imap);
    let mut captured = Vec::new();
    let capture = |challenge: &[u8]| {
        captured = anna().authenticate(challenge).message;
        captured.clone()
    };
    exchange(&auth, imap(), &anna(), capture).await.unwrap();
    let replayed = exchange(&auth, imap(), &anna(), |_| captured.clone()).await.unwrap_err();
    // The timestamp in the challenge detects the replay. Within the same millisecond, the proof
    // does.
    assert!(["ntlm_altered", "wrong_password"].contains(&replayed.label()), "{replayed}");

    // The MIC flag is removed from the target information, together with the MIC.
    let dropped = |challenge: &[u8]| {
        let (response, base) = anna().response(&read(challenge));
        let at = response.windows(8).position(|w| w == b"\x06\0\x04\0\x02\0\0\0").unwrap();
        let cut = [&response[..at], &response[at + 8..]].concat();
        Client { mic: Mic::Silent, ..anna() }
            .with_response(challenge, &[0; 24], &cut, &base)
            .message
    };
    assert_eq!(exchange(&auth, imap(), &anna(), dropped).await, Err(Reason::WrongPassword));
    // The MIC flag is cleared and everything else is unchanged.
    let cleared = |challenge: &[u8]| {
        let (mut response, base) = anna().response(&read(challenge));
        let at = response.windows(8).position(|w| w == b"\x06\0\x04\0\x02\0\0\0").unwrap();
        response[at + 4] = 0;
        anna().with_response(challenge, &[0; 24], &response, &base).message
    };
    assert_eq!(exchange(&auth, imap(), &anna(), cleared).await, Err(Reason::WrongPassword));
    // The binding of the attacker's channel is replaced with that of the server's.
    let rebound = |challenge: &[u8]| {
        let victim = Client { binding: Some([9; 16]), ..anna() };
        let (mut response, base) = victim.response(&read(challenge));
        let at = response.windows(16).position(|w| w == [9; 16]).unwrap();
        response[at..at + 16].copy_from_slice(&crypto::channel_binding(&END_POINT));
        victim.with_response(challenge, &[0; 24], &response, &base).message
    };
    assert_eq!(exchange(&auth, imap(), &anna(), rebound).await, Err(Reason::WrongPassword));
    // The flags are downgraded after the client has signed them.
    let lowered = |challenge: &[u8]| {
        let mut message = anna().authenticate(challenge).message;
        let flags = u32::from_le_bytes(message[60..64].try_into().unwrap());
        let lower = flags & !(Flags::SIGN.0 | Flags::SEAL.0 | Flags::EXTENDED_SESSION_SECURITY.0);
        message[60..64].copy_from_slice(&lower.to_le_bytes());
        message
    };
    let refused = exchange(&auth, imap(), &anna(), lowered).await.unwrap_err();
    assert_eq!(refused.label(), "ntlm_altered");
    // The client sets flags that were not offered.
    let raised = |challenge: &[u8]| {
        let mut message = anna().authenticate(challenge).message;
        message[60] |= 0;
        let flags = u32::from_le_bytes(message[60..64].try_into().unwrap()) ^ Flags::UNICODE.0;
        message[60..64].copy_from_slice(&flags.to_le_bytes());
        message
    };
    assert_eq!(exchange(&auth, imap(), &anna(), raised).await.unwrap_err().label(), "malformed");
    // A truncated message is rejected.
    let whole = {
        let mut exchange = auth.start("NTLM", imap()).unwrap();
        let Step::Challenge(challenge) = exchange.step(&anna().negotiate).await else { panic!() };
        anna().authenticate(&challenge).message.len()
    };
    for end in [0, 7, 12, 63, 64, 72, 88, whole / 2, whole - 1] {
        let cut = |challenge: &[u8]| anna().authenticate(challenge).message[..end].to_vec();
        assert!(exchange(&auth, imap(), &anna(), cut).await.is_err(), "cut at {end}");
    }
}

#[tokio::test]
async fn every_bit_of_an_authenticate_is_protected_by_its_mic() {
    let (fake, auth, _folder) = site().await;
    fake.set(key::LOCKOUT_ACCOUNT, u64::MAX);
    fake.set(key::LOCKOUT_ADDRESS, u64::MAX);
    let mut at = 0;
    let mut end = 1;
    while at < end {
        let flipped = |challenge: &[u8]| {
            let mut message = anna().authenticate(challenge).message;
            end = message.len();
            message[at] ^= 1 << (at % 8);
            message
        };
        let got = exchange(&auth, under_tls(Service::Imap), &anna(), flipped).await;
        assert!(got.is_err(), "byte {at}: {got:?}");
        at += 1;
    }
    assert!(at > 300, "{at}");
}

#[tokio::test]
async fn wrong_passwords_lock_the_account_out_and_each_counts_once() {
    let (fake, auth, _folder) = site().await;
    fake.set(key::LOCKOUT_ACCOUNT, 3);
    let wrong = Client { password: "wrong".into(), ..anna() };
    for _ in 0..2 {
        assert_eq!(sign_on(&auth, &wrong).await, Err(Reason::WrongPassword));
    }
    assert_eq!(sign_on(&auth, &anna()).await.as_deref(), Ok("anna"), "two failures are allowed");
    for _ in 0..3 {
        assert_eq!(sign_on(&auth, &wrong).await, Err(Reason::WrongPassword));
    }
    assert_eq!(sign_on(&auth, &anna()).await.unwrap_err().label(), "locked_out");
}

/// Adds the mapped user `alice` and a mock domain controller that accepts the password `right`.
/// Also returns the controller's request counter.
pub(super) async fn directory() -> (Arc<Fake>, Authenticator, tempfile::TempDir, Arc<AtomicUsize>) {
    let (fake, auth, folder) = site().await;
    fake.set(key::LOCKOUT_ACCOUNT, u64::MAX);
    fake.set(key::LOCKOUT_ADDRESS, u64::MAX);
    let mut alice = mapped("alice", SourceId(fresh_id()), "alice@AD.EXAMPLE.TEST");
    if let Kind::User(user) = &mut alice.kind {
        user.login_names.push("example\\alice".to_owned());
    }
    fake.put(alice);
    let asked = Arc::new(AtomicUsize::new(0));
    let count = asked.clone();
    let answer = move |question: &Logon| {
        count.fetch_add(1, Ordering::SeqCst);
        let key = crypto::response_key(&crypto::nt_hash("right"), &question.user, &question.domain);
        let response = Response::parse(&question.nt_response).unwrap();
        let session_key = crypto::verify(&key, &question.challenge, &response);
        let session_key = session_key.ok_or(Failure::Refused(0xc000_006a))?;
        let (account, domain) = ("alice".to_owned(), "EXAMPLE".to_owned());
        let (user_flags, account_control, sid) = (0x120, 0x10, Some(binary_sid(1)));
        Ok(Validation { account, domain, user_flags, account_control, session_key, sid })
    };
    *auth.inner.domain.pretended.write() = Some(Arc::new(answer));
    (fake, auth, folder, asked)
}

#[tokio::test]
async fn the_sid_from_the_controller_selects_the_account() {
    let (fake, auth, _folder, _) = directory().await;
    let client = Client { user: "alice".to_owned(), password: "right".to_owned(), ..anna() };
    assert_eq!(sign_on(&auth, &client).await.as_deref(), Ok("alice"), "no SID is stored yet");
    let alice = fake.login("alice").unwrap().id;
    fake.sids.lock().insert(alice, sid(1));
    assert_eq!(sign_on(&auth, &client).await.as_deref(), Ok("alice"));
    // The domain has reassigned the name, first to an unknown user and then to a known one.
    fake.sids.lock().insert(alice, sid(2));
    assert_eq!(sign_on(&auth, &client).await.unwrap_err().label(), "sid_mismatch");
    let bob = mapped("bob", SourceId(fresh_id()), "bob@AD.EXAMPLE.TEST");
    fake.sids.lock().insert(bob.id, sid(1));
    fake.put(bob);
    assert_eq!(sign_on(&auth, &client).await.as_deref(), Ok("bob"));
}

#[tokio::test]
async fn a_controller_is_not_asked_so_often_that_it_locks_the_account() {
    let (fake, auth, _folder, asked) = directory().await;
    let client = |password: &str| Client {
        user: "alice".to_owned(),
        password: password.to_owned(),
        ..anna()
    };
    assert_eq!(sign_on(&auth, &client("right")).await.as_deref(), Ok("alice"));
    assert_eq!(sign_on(&auth, &client("wrong")).await, Err(Reason::WrongPassword));
    // A successful login releases the slots.
    assert_eq!(sign_on(&auth, &client("right")).await.as_deref(), Ok("alice"));
    let limit = fake.integer(key::UPSTREAM_FAILURES) as usize;
    let guess = async |address: [u8; 4]| {
        let before = asked.load(Ordering::SeqCst);
        for _ in 0..10 {
            let mut from = under_tls(Service::Imap);
            from.address = IpAddr::from(address);
            let wrong = client("wrong");
            let answer = |challenge: &[u8]| wrong.authenticate(challenge).message;
            exchange(&auth, from, &wrong, answer).await.unwrap_err();
        }
        asked.load(Ordering::SeqCst) - before
    };
    // An attacker's guesses never lock out a user who has logged in successfully from another
    // address.
    for _ in 0..2 {
        assert_eq!(guess([192, 0, 2, 99]).await, limit);
        assert_eq!(sign_on(&auth, &client("right")).await.as_deref(), Ok("alice"));
    }
    // From the user's own address, exactly one extra attempt is forwarded.
    assert_eq!(guess([192, 0, 2, 1]).await, limit + 1);
    assert_eq!(sign_on(&auth, &client("right")).await.unwrap_err().label(), "locked_out");
}

#[tokio::test]
async fn a_controller_is_not_asked_about_who_may_not_sign_on_from_there() {
    let (fake, auth, _folder, asked) = directory().await;
    let rule = AccessRule {
        name: "office".to_owned(),
        networks: vec!["10.0.0.0/8".to_owned()],
        ..AccessRule::default()
    };
    let text = serde_json::to_string(&rule).unwrap();
    fake.documents.lock().insert((Space::AccessRule, vec![1; 16]), text.as_str().into());
    let alice = Client { user: "alice".to_owned(), password: "right".to_owned(), ..anna() };
    assert_eq!(sign_on(&auth, &alice).await.unwrap_err().label(), "not_allowed_here");
    assert_eq!(asked.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn a_hash_goes_when_the_setting_is_off_and_the_password_is_set() {
    let (fake, auth, _folder) = site().await;
    let account = fake.login("anna").unwrap();
    let key = document_key(account.id, fixed::NT_HASH);
    let kept = || fake.documents.lock().get(&(Space::Credential, key.clone())).cloned();
    let documents = || kept().iter().count();
    let text = kept().unwrap();
    let hash = crypto::nt_hash(PASSWORD);
    assert!(!text.contains(&hash.iter().map(|b| format!("{b:02x}")).collect::<String>()));
    let password = Password::new("another one").unwrap();
    let proven = complete(&auth.inner.ground, &account, &password).await;
    let about_hash =
        |change: &&Change| matches!(change, Change::PutDocument { key: k, .. } if *k == key);
    assert_eq!(
        proven.iter().find(about_hash).map(|_| ()),
        None,
        "a hash that is there stays until a password is set"
    );
    auth.set_password(Actor::System("test".into()), &account, "another one").await.unwrap();
    assert_eq!(sign_on(&auth, &anna()).await, Err(Reason::WrongPassword));
    let new = Client { password: "another one".into(), ..anna() };
    assert_eq!(sign_on(&auth, &new).await.as_deref(), Ok("anna"));
    fake.set(key::NTLM_LOCAL_HASHES, 0);
    auth.set_password(Actor::System("test".into()), &account, "another one").await.unwrap();
    assert_eq!(documents(), 0);
}

/// Covers NTLM within SPNEGO with an optional, required and invalid mechListMIC.
#[tokio::test]
async fn spnego_signs_its_list_of_mechanisms() {
    let (_fake, auth, _folder) = site().await;
    let (ntlm, kerberos) = OIDS;
    for (what, mechs, signed, fits) in [
        ("first and unsigned", &[ntlm][..], None, true),
        ("first and signed", &[ntlm], Some(list(&[ntlm])), true),
        ("first, another list signed", &[ntlm], Some(list(&[kerberos, ntlm])), false),
        ("second and signed", &[NEGOEX, ntlm], Some(list(&[NEGOEX, ntlm])), true),
        ("second and unsigned", &[NEGOEX, ntlm], None, false),
        (
            "Kerberos, for which there is no key",
            &[kerberos, ntlm],
            Some(list(&[kerberos, ntlm])),
            true,
        ),
        ("Kerberos cut out by somebody", &[ntlm], Some(list(&[kerberos, ntlm])), false),
    ] {
        for service in [Service::Imap, Service::Http] {
            let mechanism = if service == Service::Http { "Negotiate" } else { "GSS-SPNEGO" };
            let client = anna();
            let mut exchange = auth.start(mechanism, under_tls(service)).unwrap();
            let first = mechs[0] == ntlm;
            let token = first.then_some(client.negotiate.as_slice());
            let Step::Challenge(mut reply) = exchange.step(&offer(mechs, token)).await else {
                panic!("{what}")
            };
            if !first {
                assert_eq!(Answer::parse(&reply).unwrap().token, None);
                let again = spnego::answer(
                    spnego::NegState::Incomplete,
                    false,
                    Some(&client.negotiate),
                    None,
                );
                let Step::Challenge(next) = exchange.step(&again).await else { panic!("{what}") };
                reply = next;
            }
            let challenge = Answer::parse(&reply).unwrap().token.unwrap().to_vec();
            let made = client.authenticate(&challenge);
            let sign = |side, list: &Vec<u8>| first_signature(&made.key, made.flags, side, list);
            let mic = signed.as_ref().and_then(|list| sign(Side::Client, list));
            let last = spnego::answer(
                spnego::NegState::Incomplete,
                false,
                Some(&made.message),
                mic.as_ref().map(|mic| mic.as_slice()),
            );
            match exchange.step(&last).await {
                Step::Done { identity, last } => {
                    assert!(fits, "{what}");
                    assert_eq!(identity.account.name, "anna");
                    let last = last.unwrap();
                    let ours = Answer::parse(&last).unwrap().mic.map(<[u8]>::to_vec);
                    let expected = signed.as_ref().and_then(|list| sign(Side::Server, list));
                    assert_eq!(ours, expected.map(|mic| mic.to_vec()), "{what}");
                }
                Step::Failed(reason) => {
                    assert!(!fits, "{what}: {reason}");
                    assert_eq!(reason.label(), "ntlm_altered", "{what}");
                }
                Step::Challenge(_) => panic!("{what}: a challenge too many"),
            }
        }
    }
}

#[tokio::test]
async fn negotiate_takes_ntlm_without_spnego_and_nothing_takes_it_from_elsewhere() {
    let (_fake, auth, _folder) = site().await;
    let client = anna();
    let mut exchange = auth.start("Negotiate", under_tls(Service::Http)).unwrap();
    let Step::Challenge(challenge) = exchange.step(&client.negotiate).await else { panic!() };
    let answer = client.authenticate(&challenge).message;
    assert!(matches!(exchange.step(&answer).await, Step::Done { .. }));

    let elsewhere = Origin { address: IpAddr::from([203, 0, 113, 9]), ..under_tls(Service::Http) };
    assert!(auth.start("Negotiate", elsewhere).is_err(), "no keytab, and no NTLM from there");
}

#[test]
fn mutated_messages_never_break_a_parser_or_prove_anybody() {
    use rand::{Rng, SeedableRng, rngs::StdRng};
    let names = crate::prove::ntlm::TargetNames::alone("mail.example.test");
    let start = posthouse_cluster::Timestamp(0);
    let negotiate = crate::fuzz::NTLM_NEGOTIATE;
    let issued = crate::prove::ntlm::Issued::new(negotiate, &names, [7; 8], start).unwrap();
    let authenticate = anna().authenticate(issued.message()).message;
    let answer = |token: &[u8]| {
        spnego::answer(spnego::NegState::Incomplete, false, Some(token), Some(&[1; 16]))
    };
    let seeds = [
        negotiate.to_vec(),
        authenticate.clone(),
        offer(&[NEGOEX, OIDS.0], Some(negotiate)),
        answer(&authenticate),
    ];
    let mut random = StdRng::seed_from_u64(23);
    for round in 0..30_000 {
        let mut bytes = seeds[round % seeds.len()].clone();
        for _ in 0..random.random_range(1..4) {
            let at = random.random_range(0..bytes.len());
            match random.random_range(0..4) {
                0 => bytes[at] = random.random(),
                1 => bytes.insert(at, random.random()),
                2 => bytes.truncate(at.max(1)),
                _ => bytes[at] = [0, 1, 0x7f, 0x80, 0xff][round % 5],
            }
        }
        crate::fuzz::ntlm(&bytes);
    }
}
