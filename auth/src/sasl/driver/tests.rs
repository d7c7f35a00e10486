use super::*;
use crate::{
    Service,
    fake::{MemoryDirectory, authenticator, origin, user},
};

const IMAP: SaslProfile =
    SaslProfile { equals_sign_is_empty: true, has_success_data: false, max_response: 16 };
const MANAGESIEVE: SaslProfile =
    SaslProfile { equals_sign_is_empty: false, has_success_data: true, max_response: usize::MAX };
const PASSWORD: &str = "correct horse";
const INVALID: &str = "aborted: invalid base64 or response too long";

async fn with_ada() -> (Authenticator, tempfile::TempDir) {
    let directory = MemoryDirectory::new();
    let (auth, folder) = authenticator(directory.clone()).await;
    directory.put(user("ada", Some(auth.hash_password(PASSWORD).await)));
    (auth, folder)
}

fn describe(step: Base64Step) -> String {
    match step {
        Base64Step::Challenge(challenge) => format!("+ {challenge}"),
        Base64Step::Done { identity, data } => format!("{} {data:?}", identity.account.name),
        Base64Step::Failed(reason) => format!("failed: {}", reason.label()),
        Base64Step::Aborted(message) => format!("aborted: {message}"),
    }
}

#[tokio::test]
async fn initial_response_follows_profile() {
    let (auth, _folder) = with_ada().await;
    let too_long = STANDARD.encode([b'a'; 17]);
    for (profile, mechanism, initial, expected) in [
        (IMAP, "LOGIN", None, "+ VXNlcm5hbWU6"),
        (IMAP, "LOGIN", Some("="), "+ UGFzc3dvcmQ6"),
        (MANAGESIEVE, "LOGIN", Some("="), INVALID),
        (IMAP, "LOGIN", Some(too_long.as_str()), INVALID),
        (MANAGESIEVE, "LOGIN", Some(too_long.as_str()), "+ UGFzc3dvcmQ6"),
        (IMAP, "LOGIN", Some("*"), "aborted: cancelled"),
        (IMAP, "UNKNOWN", Some("!"), "failed: not_available"),
    ] {
        let (mut driver, origin) = (Base64Driver::new(profile), origin(Service::Imap, true));
        let step = driver.start(&auth, mechanism, origin, initial.map(str::as_bytes)).await;
        assert_eq!(describe(step), expected, "{profile:?} {mechanism} {initial:?}");
    }
}

#[tokio::test]
async fn success_data_follows_profile() {
    let (auth, _folder) = with_ada().await;
    let identity = auth.verify_password("ada", PASSWORD, &origin(Service::Imap, true)).await;
    let identity = identity.unwrap();
    let success = || Step::Done { identity: identity.clone(), last: Some(b"v=1".to_vec()) };
    assert_eq!(describe(Base64Driver::new(MANAGESIEVE).encode(success())), "ada Some(\"dj0x\")");
    for (response, expected) in [("", "ada None"), ("*", "aborted: expected an empty response")] {
        let mut driver = Base64Driver::new(IMAP);
        assert_eq!(describe(driver.encode(success())), "+ dj0x");
        assert_eq!(describe(driver.step(response.as_bytes()).await), expected);
    }
}

#[tokio::test]
async fn cancelled_exchange_cannot_be_continued() {
    let (auth, _folder) = with_ada().await;
    let mut driver = SaslDriver::default();
    for is_cancelled in [false, true] {
        driver.start(&auth, "LOGIN", origin(Service::Imap, true), Some(b"ada".as_slice())).await;
        if is_cancelled {
            driver.cancel();
        }
        let step = driver.step(PASSWORD.as_bytes()).await;
        assert_eq!(matches!(step, Step::Failed(_)), is_cancelled, "{step:?}");
    }
}
