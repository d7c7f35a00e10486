//! Tests the exchanges with a CA that Debian's Pebble cannot produce reliably: ARI, rejected keys
//! and validations that fail at once.

use std::{collections::VecDeque, pin::Pin};

use hyper::{Request, Response, body::Bytes};
use instant_acme::{Account, BodyWrapper, BytesResponse, Error, HttpClient, NewAccount};
use parking_lot::Mutex;
use rcgen::{CertificateParams, Issuer, KeyIdMethod, SerialNumber};
use serde_json::{Value, json};

use super::*;

const DIRECTORY: &str = "https://ca.test/directory";
/// The ARI identifier of [`issued_pair`]. The serial number needs a leading zero byte in DER.
const CERTIFICATE_ID: &str = "-_-_.AIcB";
const HOUR: i64 = 3600;

/// A CA that sends the given responses in order. It serves its directory without using one of them.
#[derive(Clone)]
struct ScriptedCa {
    supports_ari: bool,
    responses: Arc<Mutex<VecDeque<(u16, Value)>>>,
    paths: Arc<Mutex<Vec<String>>>,
}

impl ScriptedCa {
    fn new(supports_ari: bool, responses: Vec<(u16, Value)>) -> Self {
        let responses = Arc::new(Mutex::new(responses.into()));
        Self { supports_ari, responses, paths: Arc::default() }
    }

    async fn account(&self) -> Account {
        let new =
            NewAccount { contact: &[], terms_of_service_agreed: true, only_return_existing: false };
        let builder = Account::builder_with_http(Box::new(self.clone()));
        builder.create(&new, DIRECTORY.to_owned(), None).await.unwrap().0
    }
}

impl HttpClient for ScriptedCa {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> Pin<Box<dyn Future<Output = Result<BytesResponse, Error>> + Send>> {
        let directory = json!({
            "newNonce": "https://ca.test/nonce",
            "newAccount": "https://ca.test/account",
            "newOrder": "https://ca.test/order",
            "renewalInfo": self.supports_ari.then_some("https://ca.test/ari/"),
        });
        let (status, body) = match request.uri().path() {
            "/directory" => (200, directory),
            "/nonce" | "/account" => (200, json!({})),
            path => {
                self.paths.lock().push(path.to_owned());
                self.responses.lock().pop_front().unwrap()
            }
        };
        let response = Response::builder()
            .status(status)
            .header("replay-nonce", "nonce")
            .header("location", "https://ca.test/1")
            .header("retry-after", "7200");
        let (parts, ()) = response.body(()).unwrap().into_parts();
        let body = Box::new(Bytes::from(body.to_string()));
        Box::pin(async move { Ok(BytesResponse { parts, body }) })
    }
}

/// Returns a certificate that is valid from 1975 to 4096, with its key.
fn issued_pair() -> KeyPair {
    let mut issuer = CertificateParams::default();
    issuer.key_identifier_method = KeyIdMethod::PreSpecified(vec![0xfb, 0xff, 0xbf]);
    let issuer = Issuer::new(issuer, rcgen::KeyPair::generate().unwrap());
    let mut params = CertificateParams::new(names()).unwrap();
    params.use_authority_key_identifier_extension = true;
    params.serial_number = Some(SerialNumber::from_slice(&[0x87, 0x01]));
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = params.signed_by(&key, &issuer).unwrap().pem();
    let (key, ordered) = (key.serialize_pem().into(), Some(DIRECTORY.to_owned()));
    KeyPair { certificate, key, ordered, ..KeyPair::default() }
}

fn names() -> Vec<String> {
    vec!["mail.example.test".to_owned()]
}

fn parsed(pair: &KeyPair) -> CertificateInfo {
    parse(pair).unwrap()
}

fn at(hour: i64) -> Timestamp {
    Timestamp((hour * HOUR * 1000) as u64)
}

fn window(start: i64, end: i64) -> (u16, Value) {
    let time = |hour: i64| jiff::Timestamp::from_second(hour * HOUR).unwrap().to_string();
    (200, json!({"suggestedWindow": {"start": time(start), "end": time(end)}}))
}

fn problem(status: u16, kind: &str) -> (u16, Value) {
    (status, json!({"type": format!("urn:ietf:params:acme:error:{kind}")}))
}

fn ready_order(replaces: Option<&str>) -> (u16, Value) {
    let url = "https://ca.test/finalize";
    (200, json!({"status": "ready", "authorizations": [], "finalize": url, "replaces": replaces}))
}

#[tokio::test]
async fn renewal_follows_the_window_of_the_ca() {
    let pair = issued_pair();
    for (what, responses, renewal, next_request) in [
        ("future window", vec![window(200, 300)], Renewal::NotDue, 102),
        ("revoked", vec![window(98, 99)], Renewal::Overdue, 102),
        ("reversed window", vec![window(99, 98)], Renewal::NotDue, 106),
        ("no window", vec![(200, json!([]))], Renewal::NotDue, 106),
        ("server error", vec![problem(500, "serverInternal")], Renewal::NotDue, 106),
        ("no ARI", vec![], Renewal::NotDue, 106),
    ] {
        let ca = ScriptedCa::new(!responses.is_empty(), responses);
        let mut info = RenewalInfo::default();
        assert!(info.is_stale(&parsed(&pair), at(100)));
        let _ = info.refresh(&ca, DIRECTORY, &pair.certificate, at(100)).await;
        let expected = Vec::from_iter(ca.supports_ari.then(|| format!("/ari/{CERTIFICATE_ID}")));
        assert_eq!(*ca.paths.lock(), expected, "{what}");
        assert_eq!(info.renewal(at(100)), renewal, "{what}");
        assert!(!info.is_stale(&parsed(&pair), at(next_request - 1)), "{what}");
        assert!(info.is_stale(&parsed(&pair), at(next_request)), "{what}");
    }
}

#[tokio::test]
async fn window_applies_to_one_certificate() {
    let (pair, mut info) = (issued_pair(), RenewalInfo::default());
    let certificate = CertificateInfo { fingerprint: "8000".into(), ..parsed(&pair) };
    assert!(info.is_stale(&certificate, at(100)));
    let ca = ScriptedCa::new(true, vec![window(200, 300)]);
    info.refresh(&ca, DIRECTORY, &pair.certificate, at(100)).await.unwrap();
    let renewals = [249, 250, 300].map(|hour| info.renewal(at(hour)));
    assert_eq!(renewals, [Renewal::NotDue, Renewal::Due, Renewal::Overdue]);

    let successor = parsed(&issued_pair());
    assert!(!info.is_stale(&successor, at(300)), "a requested renewal is followed by a pause");
    assert_eq!(info.renewal(at(300)), Renewal::NotDue);
    assert!(info.is_stale(&successor, at(306)));
}

#[tokio::test]
async fn order_names_the_replaced_certificate_if_the_ca_accepts_that() {
    let pair = issued_pair();
    // The library fails unless the response repeats the `replaces` field of the request.
    for (supports_ari, responses, succeeds) in [
        (true, vec![ready_order(Some(CERTIFICATE_ID))], true),
        (true, vec![problem(409, "alreadyReplaced"), ready_order(None)], true),
        (true, vec![ready_order(None), ready_order(None)], true),
        (true, vec![problem(429, "rateLimited")], false),
        (false, vec![ready_order(None)], true),
    ] {
        let ca = ScriptedCa::new(supports_ari, responses);
        let placed = order::new_order(&ca.account().await, &names(), Some(&pair)).await;
        assert_eq!(placed.is_ok(), succeeds);
        assert!(ca.responses.lock().is_empty());
    }
}

#[tokio::test]
async fn key_is_kept_unless_the_ca_rejects_it() {
    let pair = issued_pair();
    for (responses, is_kept) in [
        (vec![ready_order(None)], Some(true)),
        (vec![problem(400, "badCSR"), ready_order(None)], Some(false)),
        (vec![problem(400, "badPublicKey"), ready_order(None)], Some(false)),
        (vec![problem(500, "serverInternal")], None),
    ] {
        let ca = ScriptedCa::new(false, [vec![ready_order(None)], responses].concat());
        let mut placed = order::new_order(&ca.account().await, &names(), None).await.unwrap();
        let key = order::finalize(&mut placed, &names(), Some(&pair)).await;
        assert_eq!(key.ok().map(|key| key.serialize_pem() == *pair.key), is_kept);
    }
}

#[tokio::test]
async fn validation_that_fails_at_once_names_the_host() {
    let challenge = |status: &str, error: Value| {
        let url = "https://ca.test/challenge";
        json!({"type": "tls-alpn-01", "url": url, "token": "t", "status": status, "error": error})
    };
    let authorization = |challenge: &Value| {
        let (name, status) = (json!({"type": "dns", "value": names()[0]}), &challenge["status"]);
        (200, json!({"identifier": name, "status": status, "challenges": [challenge]}))
    };
    let pending = challenge("pending", Value::Null);
    let failed = challenge("invalid", problem(400, "connection").1);
    for (response, afterwards, expected) in [
        ((200, failed.clone()), &failed, "mail.example.test: the CA reported"),
        (problem(429, "rateLimited"), &pending, "rateLimited"),
    ] {
        let mut new_order = ready_order(None);
        new_order.1["authorizations"] = json!(["https://ca.test/authorization"]);
        let responses =
            vec![new_order, authorization(&pending), response, authorization(afterwards)];
        let ca = ScriptedCa::new(false, responses);
        let mut placed = order::new_order(&ca.account().await, &names(), None).await.unwrap();
        let error =
            order::validate(&mut placed, &ChallengeType::TlsAlpn01).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
