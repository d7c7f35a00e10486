//! Tests which nodes can join, and what each party learns (attack A38).

use std::sync::Arc;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use super::support::*;
use crate::{
    Environment, NodeId,
    ca::{CertificateAuthority, NodeKey, VALIDITY},
    join::{Admission, InviteCode, JoinError, JoinRefusal, JoinRequest, request_join},
    link::tests::support::{
        DUPLICATE, FaultProxy, NodeBuilder, PASS, TestNode, authority, skewed_env, wait_until,
    },
    network::Network,
};

const SECRET: [u8; 16] = *b"sixteen secrets!";
const DAY: i64 = 24 * 3_600_000;

/// A member, its join handler and the key of a joining node.
struct Fixture {
    authority: Arc<CertificateAuthority>,
    member: TestNode,
    join_handler: Arc<TestJoinHandler>,
    key: NodeKey,
}

impl Fixture {
    async fn new() -> Self {
        let authority = Arc::new(authority());
        let member = NodeBuilder::new(&authority).build(1).await;
        let join_handler = TestJoinHandler::new(&authority, vec![member.peer()]);
        member.links.serve_join(Arc::clone(&join_handler) as _);
        Self { authority, member, join_handler, key: NodeKey::generate().unwrap() }
    }

    fn code(&self) -> InviteCode {
        let addresses = vec![self.member.address().to_string()];
        InviteCode::new(addresses, &self.authority.fingerprint(), [9; 16], SECRET)
    }

    async fn join(&self, code: &InviteCode) -> Result<Admission, JoinError> {
        request_join(&Environment::real(), code, request(), &self.key).await
    }
}

fn with_addresses(code: &InviteCode, addresses: Vec<String>) -> InviteCode {
    let mut code = code.clone();
    code.addresses = addresses;
    code
}

fn request() -> JoinRequest {
    JoinRequest {
        host: "node-7.example.com".into(),
        site: Some("Berlin".into()),
        addresses: vec!["192.0.2.7:4041".into()],
        version: "0.1.0".into(),
        level: 2,
        public_key: Vec::new(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_code_joins_and_its_certificate_is_trusted() {
    let fixture = Fixture::new().await;
    let code = fixture.code();
    fixture.join_handler.invite(&code, InviteState::Open);
    // The code goes through its text form, as if typed on the other machine.
    let admission = fixture.join(&code.to_string().parse().unwrap()).await.unwrap();
    assert_eq!((admission.node, admission.store, admission.level), (NodeId(7), 7, 2));
    assert_eq!(&admission.vault_key[..], VAULT_KEY);
    assert_eq!(admission.peers, [fixture.member.peer()]);
    assert!(!format!("{admission:?}").contains("vault"));
    let (invite, join_request, from) = fixture.join_handler.requests.lock()[0].clone();
    assert_eq!((invite, join_request.public_key), (code.invite, fixture.key.public_key().to_vec()));
    assert!(from.ip().is_loopback());
    // The admitted node can now link to the member.
    let node = NodeBuilder { key: fixture.key.clone(), ..NodeBuilder::new(&fixture.authority) }
        .build(7)
        .await;
    node.links.set_peers(admission.peers);
    fixture.member.links.set_peers(vec![node.peer()]);
    wait_until("the link", || node.links.peers()[0].reachable).await;
    assert_eq!(node.request(NodeId(1), b"x").await.unwrap(), &b"x"[..]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn used_expired_revoked_and_unknown_codes_are_refused() {
    let fixture = Fixture::new().await;
    let code = fixture.code();
    assert_eq!(fixture.join(&code).await, Err(JoinError::Refused(JoinRefusal::Unknown)));
    let not_now = JoinRefusal::NotNow("there is no majority".into());
    let refusals =
        [JoinRefusal::Expired, JoinRefusal::Revoked, JoinRefusal::Level { needs: 9 }, not_now];
    for refusal in refusals {
        fixture.join_handler.invite(&code, InviteState::Refused(refusal.clone()));
        let text = refusal.to_string();
        let error = fixture.join(&code).await.unwrap_err();
        assert_eq!(error, JoinError::Refused(refusal));
        assert_eq!(error.to_string(), text);
    }
    fixture.join_handler.invite(&code, InviteState::Open);
    let first = fixture.join(&code).await.unwrap();
    // The same node retries after a lost response, and a different node arrives too late.
    assert_eq!(fixture.join(&code).await.unwrap().node, first.node);
    let other = NodeKey::generate().unwrap();
    let late = request_join(&Environment::real(), &code, request(), &other).await;
    assert_eq!(late, Err(JoinError::Refused(JoinRefusal::Used)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_secret_is_refused_without_revealing_invite_state() {
    let fixture = Fixture::new().await;
    let code = fixture.code();
    let guess = InviteCode::new(
        code.addresses.clone(),
        &fixture.authority.fingerprint(),
        code.invite,
        *b"sixteen guesses!",
    );
    for state in
        [InviteState::Open, InviteState::Refused(JoinRefusal::Expired), InviteState::Used(vec![1])]
    {
        fixture.join_handler.invite(&code, state);
        assert_eq!(fixture.join(&guess).await, Err(JoinError::Refused(JoinRefusal::BadProof)));
    }
    assert!(fixture.join_handler.requests.lock().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fake_cluster_is_detected_before_request_is_sent() {
    let fixture = Fixture::new().await;
    let fake = Fixture::new().await;
    // The fake cluster lacks only the CA key: it even presents the real CA certificate.
    let code = fixture.code();
    fake.join_handler.invite(&code, InviteState::Open);
    let both = vec![
        fake.authority.certificate_der().to_vec(),
        fixture.authority.certificate_der().to_vec(),
    ];
    fake.member.links.set_ca_certificates(both).unwrap();
    let proxy = FaultProxy::start(fake.member.address()).await;
    let addresses = vec![proxy.address.to_string()];
    let proxied = with_addresses(&code, addresses);
    let error = fixture.join(&proxied).await.unwrap_err();
    assert_eq!(error, JoinError::OtherCluster(proxy.address.to_string()));
    assert!(error.to_string().contains("no data was sent"));
    assert!(fake.join_handler.requests.lock().is_empty());
    // The node still joins if the real member is among the addresses.
    fixture.join_handler.invite(&code, InviteState::Open);
    let addresses = [proxied.addresses, code.addresses.clone()].concat();
    assert!(fixture.join(&with_addresses(&code, addresses)).await.is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxy_sees_no_secrets_and_cannot_replay() {
    let fixture = Fixture::new().await;
    let code = fixture.code();
    fixture.join_handler.invite(&code, InviteState::Open);
    let proxy = FaultProxy::start(fixture.member.address()).await;
    let proxied = with_addresses(&code, vec![proxy.address.to_string()]);
    proxy.set_fault(PASS);
    fixture.join(&proxied).await.unwrap();
    let seen = proxy.seen.lock().clone();
    assert!(seen.len() > 1000);
    let secrets: [&[u8]; 6] = [
        &SECRET,
        VAULT_KEY,
        &code.invite,
        b"node-7.example.com",
        fixture.key.public_key(),
        &code.verifier().0,
    ];
    for secret in secrets {
        assert!(!seen.windows(secret.len()).any(|window| window == secret));
    }
    // Replaying the captured bytes has no effect.
    let before = fixture.join_handler.requests.lock().len();
    let mut again = TcpStream::connect(fixture.member.address()).await.unwrap();
    let _ = again.write_all(&seen).await;
    let _ = again.shutdown().await;
    let _ = again.read_to_end(&mut Vec::new()).await;
    proxy.set_fault(DUPLICATE);
    let doubled = fixture.join(&proxied).await;
    assert!(
        matches!(doubled, Err(JoinError::Unreachable(_) | JoinError::Protocol(..))),
        "{doubled:?}"
    );
    assert_eq!(fixture.join_handler.requests.lock().len(), before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proof_is_bound_to_its_connection() {
    use crate::join::session::{sign_request, verify_request};
    let fixture = Fixture::new().await;
    let code = fixture.code();
    let message = sign_request(&code, &request(), &fixture.key, &[1; 32]);
    // Without a public key, possession cannot be proved.
    let verifier = |_: &[u8; 16]| Some(code.verifier());
    let refused = verify_request(&message.unwrap(), &[1; 32], verifier);
    assert!(matches!(refused, Err(JoinRefusal::Invalid(_))), "{refused:?}");
    let join_request = JoinRequest { public_key: fixture.key.public_key().to_vec(), ..request() };
    let message = sign_request(&code, &join_request, &fixture.key, &[1; 32]).unwrap();
    assert_eq!(
        verify_request(&message, &[1; 32], verifier),
        Ok((code.invite, join_request.clone()))
    );
    assert_eq!(verify_request(&message, &[2; 32], verifier), Err(JoinRefusal::BadProof));
    // A node cannot register a key that it does not hold.
    let other = NodeKey::generate().unwrap();
    let stolen = sign_request(&code, &join_request, &other, &[1; 32]).unwrap();
    assert!(matches!(verify_request(&stolen, &[1; 32], verifier), Err(JoinRefusal::Invalid(_))));
    for at in 0..message.len() {
        let mut altered = message.clone();
        altered[at] ^= 1;
        assert!(verify_request(&altered, &[1; 32], verifier).is_err(), "{at}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_fields_must_be_bounded_and_printable() {
    let fixture = Fixture::new().await;
    let code = fixture.code();
    fixture.join_handler.invite(&code, InviteState::Open);
    let bad = [
        JoinRequest { host: String::new(), ..request() },
        JoinRequest { host: "a\nb".into(), ..request() },
        JoinRequest { host: "a".repeat(256), ..request() },
        JoinRequest { site: Some("\u{1b}[2J".into()), ..request() },
        JoinRequest { addresses: vec!["a:1".into(); 17], ..request() },
        JoinRequest { version: "v".repeat(300), ..request() },
    ];
    for join_request in bad {
        let refused =
            request_join(&Environment::real(), &code, join_request.clone(), &fixture.key).await;
        let invalid = matches!(refused, Err(JoinError::Refused(JoinRefusal::Invalid(_))));
        assert!(invalid, "{join_request:?}: {refused:?}");
    }
    assert!(fixture.join_handler.requests.lock().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_day_clock_skew_is_tolerated_and_more_is_reported() {
    let fixture = Fixture::new().await;
    let code = fixture.code();
    fixture.join_handler.invite(&code, InviteState::Open);
    for by in [-DAY, DAY] {
        let joined = request_join(&skewed_env(by), &code, request(), &fixture.key).await;
        assert!(joined.is_ok(), "{joined:?}");
    }
    for by in [-400 * DAY, 400 * DAY] {
        let error =
            request_join(&skewed_env(by), &code, request(), &fixture.key).await.unwrap_err();
        assert!(matches!(error, JoinError::Clock(..)), "{error:?}");
        assert!(error.to_string().contains("clock"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_describe_unusable_addresses() {
    let fixture = Fixture::new().await;
    let code = fixture.code();
    let closed = with_addresses(&code, vec!["127.0.0.1:1".into()]);
    let error = fixture.join(&closed).await.unwrap_err();
    assert!(
        matches!(&error, JoinError::Unreachable(reason) if reason.contains("127.0.0.1:1")),
        "{error}"
    );
    assert!(error.to_string().contains("4041"));
    // Another kind of server listens at the address.
    let web = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = web.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let (mut tcp, _) = web.accept().await.unwrap();
        let _ = tcp.read(&mut [0; 1024]).await;
        let _ = tcp.write_all(b"HTTP/1.0 400 Bad Request\r\n\r\n").await;
    });
    let error = fixture.join(&with_addresses(&code, vec![address])).await;
    assert!(matches!(error, Err(JoinError::Protocol(..))), "{error:?}");
    // This node has no join handler.
    let without_handler = NodeBuilder::new(&fixture.authority).build(2).await;
    let addresses = vec![without_handler.address().to_string()];
    let error = fixture.join(&with_addresses(&code, addresses)).await;
    assert!(matches!(error, Err(JoinError::Protocol(..))), "{error:?}");
    let error = fixture.join(&with_addresses(&code, vec![])).await;
    assert!(matches!(error, Err(JoinError::Unreachable(_))), "{error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admission_for_another_node_is_rejected() {
    let fixture = Fixture::new().await;
    let code = fixture.code();
    fixture.join_handler.invite(&code, InviteState::Open);
    let good = fixture.join(&code).await.unwrap();
    let other = NodeKey::generate().unwrap();
    let now = Environment::real().clock.now();
    let foreign =
        fixture.authority.issue_certificate(other.public_key(), NodeId(7), now, VALIDITY).unwrap();
    let wrong = [
        Admission { certificate: foreign, ..good.clone() },
        Admission { node: NodeId(8), ..good.clone() },
        Admission { authorities: vec![authority().certificate_der().to_vec()], ..good.clone() },
        Admission { certificate: Vec::new(), ..good.clone() },
    ];
    let check = crate::join::client::validate_admission;
    assert_eq!(check(&Environment::real(), &code, &fixture.key, &good), Ok(()));
    for admission in wrong {
        assert!(check(&Environment::real(), &code, &fixture.key, &admission).is_err());
    }
}
