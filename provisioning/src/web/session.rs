//! Authentication for the web-based setup, which admits one browser that knows the one-time code.

use std::time::{Duration, Instant};

use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use posthouse_cluster::Backoff;
use rand::RngExt;
use subtle::ConstantTimeEq;

/// How long the active browser may be idle before another one can log in.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// The number of wrong codes that triggers a lockout.
const ATTEMPTS_BEFORE_LOCKOUT: u32 = 5;
/// The duration of a lockout, which each further wrong code doubles.
const LOCKOUT: Backoff = Backoff::from_secs(30, 3600);

/// The result of submitting a code.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum LoginResult {
    /// The code was accepted, and this is the session token.
    Accepted(String),
    WrongCode,
    /// The code is correct, but another browser has the session.
    InUse,
    /// Too many wrong codes were submitted. The value is the number of seconds to wait.
    LockedOut(u64),
}

struct SessionState {
    active: Option<(String, Instant)>,
    failures: u32,
    blocked_until: Option<Instant>,
}

/// The single login session of the web-based setup.
pub(super) struct SetupSession {
    code: String,
    now: Box<dyn Fn() -> Instant + Send + Sync>,
    inner: Mutex<SessionState>,
}

impl SetupSession {
    pub(super) fn new(code: String, now: Box<dyn Fn() -> Instant + Send + Sync>) -> Self {
        let inner = SessionState { active: None, failures: 0, blocked_until: None };
        Self { code: normalise_code(&code), now, inner: Mutex::new(inner) }
    }

    /// Attempts a login with `code`. `token` is the browser's existing session token, if it has
    /// one.
    pub(super) fn login(&self, code: &str, token: Option<&str>) -> LoginResult {
        let now = (self.now)();
        let mut inner = self.inner.lock();
        if let Some(until) = inner.blocked_until.filter(|until| *until > now) {
            return LoginResult::LockedOut((until - now).as_secs() + 1);
        }
        let given = normalise_code(code);
        if !constant_time_eq(&given, &self.code) {
            inner.failures += 1;
            if inner.failures >= ATTEMPTS_BEFORE_LOCKOUT {
                inner.blocked_until =
                    Some(now + LOCKOUT.delay(inner.failures - ATTEMPTS_BEFORE_LOCKOUT));
            }
            return LoginResult::WrongCode;
        }
        let other = inner.active.as_ref().is_some_and(|(active, last_seen)| {
            Some(active.as_str()) != token && now.duration_since(*last_seen) < IDLE_TIMEOUT
        });
        if other {
            return LoginResult::InUse;
        }
        let new_token: String = {
            let bytes: [u8; 32] = rand::rng().random();
            HEXLOWER.encode(&bytes)
        };
        inner.active = Some((new_token.clone(), now));
        inner.failures = 0;
        LoginResult::Accepted(new_token)
    }

    /// Returns whether `token` belongs to the active session, and resets the idle timer if it does.
    pub(super) fn validate_token(&self, token: &str) -> bool {
        let now = (self.now)();
        let mut inner = self.inner.lock();
        let Some((active, last_seen)) = inner.active.as_mut() else { return false };
        let matches = constant_time_eq(active, token);
        let fresh = now.duration_since(*last_seen) < IDLE_TIMEOUT;
        if matches && fresh {
            *last_seen = now;
        }
        matches && fresh
    }

    /// Returns the number of seconds until the current lockout ends.
    pub(super) fn lockout_seconds(&self) -> Option<u64> {
        let now = (self.now)();
        let until = self.inner.lock().blocked_until.filter(|until| *until > now)?;
        Some((until - now).as_secs() + 1)
    }
}

fn constant_time_eq(a: &str, b: &str) -> bool {
    a.as_bytes().ct_eq(b.as_bytes()).into()
}

fn normalise_code(code: &str) -> String {
    code.chars()
        .filter(char::is_ascii_alphanumeric)
        .take(64)
        .collect::<String>()
        .to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn session() -> (SetupSession, Arc<Mutex<Instant>>) {
        let time = Arc::new(Mutex::new(Instant::now()));
        let clock = time.clone();
        (SetupSession::new("abcd-efgh-jkmn".into(), Box::new(move || *clock.lock())), time)
    }

    #[test]
    fn code_ignores_case_and_separators() {
        for (code, accepted) in [
            ("ABCD EFGH JKMN", true),
            ("abcdefghjkmn", true),
            ("abcd-efgh-jkmm", false),
            ("", false),
        ] {
            let (session, _) = session();
            assert_eq!(
                matches!(session.login(code, None), LoginResult::Accepted(_)),
                accepted,
                "{code:?}"
            );
        }
    }

    #[test]
    fn second_browser_is_refused_until_first_session_times_out() {
        let (session, time) = session();
        let LoginResult::Accepted(first) = session.login("abcdefghjkmn", None) else { panic!() };
        assert_eq!(session.login("abcdefghjkmn", None), LoginResult::InUse);
        assert!(session.validate_token(&first));
        *time.lock() += IDLE_TIMEOUT;
        let LoginResult::Accepted(second) = session.login("abcdefghjkmn", None) else { panic!() };
        assert!(!session.validate_token(&first));
        assert!(session.validate_token(&second));
    }

    #[test]
    fn wrong_codes_cause_growing_lockouts_that_block_correct_code() {
        let (session, time) = session();
        for _ in 0..ATTEMPTS_BEFORE_LOCKOUT {
            assert_eq!(session.login("wrong", None), LoginResult::WrongCode);
        }
        assert!(matches!(session.login("abcdefghjkmn", None), LoginResult::LockedOut(_)));
        *time.lock() += LOCKOUT.delay(0);
        assert_eq!(session.login("wrong", None), LoginResult::WrongCode);
        *time.lock() += LOCKOUT.delay(0);
        assert!(matches!(session.login("abcdefghjkmn", None), LoginResult::LockedOut(_)));
        *time.lock() += LOCKOUT.delay(0);
        assert!(matches!(session.login("abcdefghjkmn", None), LoginResult::Accepted(_)));
    }
}
