//! Argon2id verifiers for the passwords of local users.

use std::time::Duration;

use argon2::{
    Algorithm, Argon2, Params, Version,
    password_hash::{PasswordHasher as _, PasswordVerifier as _, phc::PasswordHash},
};
use posthouse_directory::PasswordVerifier;
use zeroize::Zeroizing;

use crate::{
    blocking_pool::{BlockingPool, OverloadedError},
    verify::password::text::{Password, prepare},
};

/// The maximum number of queued verifications, which is about three seconds of work on two cores.
const MAX_QUEUED: usize = 256;
/// The delay between attempts to queue the hashing of a new password.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// A verifier that matches no password, because it is not in PHC format.
const INVALID_VERIFIER: &str = "!";
/// The environment variable with which the test suites reduce the cost in debug builds.
const LOW_COST_ENV_VAR: &str = "POSTHOUSE_TEST_LOW_HASH_COST";

/// The Argon2id cost parameters.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Argon2Cost {
    pub(crate) memory_kib: u32,
    pub(crate) passes: u32,
}

impl Default for Argon2Cost {
    /// Returns OWASP's recommendation for Argon2id: 19 MiB, two passes and one lane. One hash takes
    /// 15 to 40 ms.
    fn default() -> Self {
        Self { memory_kib: 19 * 1024, passes: 2 }
    }
}

impl Argon2Cost {
    /// Returns the cost of new verifiers. A release build always uses the default.
    pub(crate) fn for_this_process() -> Self {
        if cfg!(debug_assertions) && std::env::var_os(LOW_COST_ENV_VAR).is_some() {
            return Self { memory_kib: 1024, passes: 1 };
        }
        Self::default()
    }
}

/// Computes and checks verifiers on a bounded pool.
pub(crate) struct Argon2Hasher {
    pool: BlockingPool,
    hasher: Argon2<'static>,
    /// The verifier that is checked when there is no real one, so that the timing is the same.
    dummy: String,
    /// The cost parameters of each verification that has been computed.
    #[cfg(test)]
    pub(crate) verified: std::sync::Arc<parking_lot::Mutex<Vec<String>>>,
}

impl Argon2Hasher {
    pub(crate) fn new(cost: Argon2Cost) -> Result<Self, String> {
        let params = Params::new(cost.memory_kib, cost.passes, 1, None)
            .map_err(|e| format!("argon2 parameters: {e}"))?;
        let hasher = Argon2::new(Algorithm::Argon2id, Version::V0x13, params);
        let dummy = hasher
            .hash_password(b"nobody has this password")
            .map_err(|e| format!("argon2: {e}"))?
            .to_string();
        Ok(Self {
            pool: BlockingPool::per_core(MAX_QUEUED),
            hasher,
            dummy,
            #[cfg(test)]
            verified: Default::default(),
        })
    }

    /// Computes a verifier. This waits however long the pool is overloaded, because silently
    /// failing to set a password would lock its owner out.
    pub(crate) async fn hash(&self, password: &str) -> PasswordVerifier {
        loop {
            let (text, hasher) = (prepare(password), self.hasher.clone());
            match self.pool.run(move || hasher.hash_password(text.as_bytes())).await {
                Ok(Ok(hash)) => return PasswordVerifier(hash.to_string()),
                Ok(Err(error)) => {
                    tracing::error!(target: "error", %error, "cannot hash a password");
                    return PasswordVerifier(INVALID_VERIFIER.to_owned());
                }
                Err(OverloadedError) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Returns whether the password matches the verifier. A missing or malformed verifier takes the
    /// same time and does not match.
    pub(crate) async fn verify(
        &self,
        verifier: Option<&PasswordVerifier>,
        password: &Password,
    ) -> Result<bool, OverloadedError> {
        let text = password.prepared();
        let hash = Zeroizing::new(verifier.map_or(INVALID_VERIFIER, |v| v.0.as_str()).to_owned());
        let dummy = self.dummy.clone();
        let hasher = self.hasher.clone();
        #[cfg(test)]
        let verified = self.verified.clone();
        let verify = move || {
            let stored = PasswordHash::new(&hash);
            let is_real = stored.is_ok();
            let Ok(hash) = stored.or_else(|_| PasswordHash::new(&dummy)) else { return false };
            #[cfg(test)]
            verified.lock().push(hash.params.to_string());
            hasher.verify_password(text.as_bytes(), &hash).is_ok() && is_real
        };
        self.pool.run(verify).await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

    use super::*;

    fn cheap() -> Argon2Hasher {
        Argon2Hasher::new(Argon2Cost { memory_kib: 64, passes: 1 }).unwrap()
    }

    #[tokio::test]
    async fn verifier_matches_only_its_password() {
        let local = cheap();
        let verifier = local.hash("Caf\u{e9} 7").await;
        assert!(verifier.0.starts_with("$argon2id$v=19$m=64,t=1,p=1$"), "{}", verifier.0);
        for (password, expected) in
            [("Caf\u{e9} 7", true), ("Cafe\u{301} 7", true), ("caf\u{e9} 7", false), ("x", false)]
        {
            let password = Password::new(password).unwrap();
            assert_eq!(local.verify(Some(&verifier), &password).await, Ok(expected));
        }
    }

    #[tokio::test]
    async fn missing_or_malformed_verifier_matches_nothing() {
        let local = cheap();
        let password = Password::new("nobody has this password").unwrap();
        for verifier in [None, Some(""), Some("!"), Some("$argon2id$"), Some("plain")] {
            let verifier = verifier.map(|v| PasswordVerifier(v.to_owned()));
            assert_eq!(local.verify(verifier.as_ref(), &password).await, Ok(false));
        }
    }

    #[tokio::test]
    async fn hashing_waits_while_pool_is_overloaded() {
        let local = std::sync::Arc::new(cheap());
        let open = std::sync::Arc::new(AtomicBool::new(false));
        let mut work = tokio::task::JoinSet::new();
        for _ in 0..2 * MAX_QUEUED {
            let (local, open) = (local.clone(), open.clone());
            let wait = move || {
                while !open.load(SeqCst) {
                    std::thread::sleep(Duration::from_millis(1));
                }
            };
            work.spawn(async move { local.pool.run(wait).await.is_ok() });
        }
        for _ in 0..2 * MAX_QUEUED {
            tokio::task::yield_now().await;
        }
        let password = Password::new("Caf\u{e9} 7").unwrap();
        assert_eq!(
            local.verify(None, &password).await,
            Err(OverloadedError),
            "all places are taken"
        );
        open.store(true, SeqCst);
        let verifier = local.hash("Caf\u{e9} 7").await;
        assert_eq!(local.verify(Some(&verifier), &password).await, Ok(true));
    }

    #[tokio::test]
    async fn verifiers_are_salted_and_use_documented_cost() {
        let local = Argon2Hasher::new(Argon2Cost::default()).unwrap();
        let [a, b] = [local.hash("same").await, local.hash("same").await];
        assert_ne!(a, b);
        assert!(a.0.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"));
    }
}
