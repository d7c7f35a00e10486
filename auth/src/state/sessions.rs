//! Web sessions. Only the hash of the opaque token is replicated, so every node can validate the
//! token and no backup contains it.
//!
//! A site without a quorum cannot write to the directory, but its users can still log in. Their
//! sessions are stored on the node that created them, have the usual lifetime and are lost when
//! that node restarts. The same applies while the disk is full, so that an administrator can sign
//! in and see the problem.

mod journal;
mod listing;
mod local;
mod policy;

use std::{net::IpAddr, path::Path, sync::Arc, time::Duration};

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use parking_lot::Mutex;
use posthouse_cluster::{Timestamp, env::BoxFuture};
use posthouse_directory::{AccountId, Actor, Change, ChangeError, key};
use rand::Rng;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use crate::{directory_access::DirectoryAccess, grant::SessionGrant};
use journal::{SignOut, SignOutJournal};
pub use listing::{WebSessionId, WebSessionInfo};
use local::{ExpiringMap, TokenHash};
pub use policy::{DeviceKind, SessionClient, SessionTimeouts};

const SPACE: &str = "session";
/// The ephemeral space that records each session's last use. It is separate from the session, so
/// that a late update cannot revive an ended session.
const LAST_USE_SPACE: &str = "session-used";
/// Activity is recorded at most this many times per idle timeout. The recorded time can therefore
/// lag by one such interval, so a session stays valid for that much longer than the timeout.
const WRITES_PER_IDLE_TIMEOUT: u32 = 10;
const TOKEN_LEN: usize = 32;
/// How long a login waits for the directory write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of pending revocations that one flush replicates.
const MAX_REVOCATIONS_PER_FLUSH: usize = 64;

/// The stored form of a session. Older releases store only the grant, which is the account's state
/// at login.
#[derive(Serialize, Deserialize)]
struct StoredSession {
    #[serde(flatten)]
    grant: SessionGrant,
    seat: Option<SessionClient>,
    begun: Option<Timestamp>,
}

impl StoredSession {
    fn device(&self) -> DeviceKind {
        self.seat.map(|seat| seat.computer).unwrap_or_default()
    }
}

pub(crate) struct SessionStore {
    directory: Arc<dyn DirectoryAccess>,
    /// Sessions that exist on this node only.
    own: Mutex<ExpiringMap<Arc<Vec<u8>>>>,
    /// Sessions that were ended on this node but are still in the directory.
    pending_revocations: Mutex<ExpiringMap<AccountId>>,
    /// The copy of `pending_revocations` that survives a restart.
    journal: Option<Arc<SignOutJournal>>,
    /// The last uses recorded on this node, whether or not they were replicated.
    used: Mutex<ExpiringMap<Timestamp>>,
}

impl SessionStore {
    pub(crate) fn new(directory: Arc<dyn DirectoryAccess>) -> Self {
        Self {
            directory,
            own: Mutex::default(),
            pending_revocations: Mutex::default(),
            journal: None,
            used: Mutex::default(),
        }
    }

    /// Keeps pending revocations in `folder`, and loads those from before the last restart.
    pub(crate) fn with_journal(mut self, folder: &Path, now: Timestamp) -> Self {
        match SignOutJournal::open(folder) {
            Ok((journal, records)) => {
                let is_pending = |one: &SignOut| one.expires > now;
                for SignOut { key, account, expires } in records.into_iter().filter(is_pending) {
                    self.pending_revocations.get_mut().put(key, account, expires, now);
                }
                self.journal = Some(Arc::new(journal));
            }
            Err(error) => tracing::warn!(target: "warning", %error,
                "cannot open the file of pending sign-outs; a restart may undo one"),
        }
        self
    }

    /// Creates a session. The token is returned once its hash is replicated, or stored on this node
    /// if the directory is not writable.
    pub(crate) async fn create(
        &self,
        grant: &SessionGrant,
        client: SessionClient,
        now: Timestamp,
    ) -> Result<String, ChangeError> {
        let mut token = [0; TOKEN_LEN];
        rand::rng().fill_bytes(&mut token);
        let key = hash(&token);
        let session = StoredSession { grant: grant.clone(), seat: Some(client), begun: Some(now) };
        let value =
            serde_json::to_vec(&session).map_err(|e| ChangeError::Storage(e.to_string()))?;
        let expires = now.after(self.max_lifetime(&session));
        if let Err(error) =
            self.put((SPACE, &key), Some(value.clone()), expires, grant.account).await
        {
            if !allows_local_fallback(&error) {
                return Err(error);
            }
            tracing::warn!(target: "warning", %error,
                "cannot replicate a web session; it is valid on this node only");
            metrics::counter!("posthouse_auth_sessions_kept_here_total").increment(1);
            self.own.lock().put(key, Arc::new(value), expires, now);
        } else {
            self.flush_revocations(now).await;
        }
        Ok(URL_SAFE_NO_PAD.encode(token))
    }

    /// Returns the session's grant if the session is valid now and for this address.
    pub(crate) fn valid_grant(
        &self,
        token: &str,
        address: IpAddr,
        now: Timestamp,
    ) -> Option<SessionGrant> {
        self.validate(token, address, now).map(|(session, _)| session.grant)
    }

    /// Returns a valid session and its idle timeout.
    fn validate(
        &self,
        token: &str,
        address: IpAddr,
        now: Timestamp,
    ) -> Option<(StoredSession, Option<Duration>)> {
        let (session, idle) = self.find_unexpired(&hash(&decode(token)?), now)?;
        // A request from another network is rejected without ending the session, so the session
        // works again when the client returns to the network of its login.
        if self.directory.flag(key::WEB_SAME_NETWORK)
            && !session.seat.is_some_and(|seat| seat.is_same_network(address))
        {
            return None;
        }
        Some((session, idle))
    }

    /// Returns a session that has not timed out, and its idle timeout.
    fn find_unexpired(
        &self,
        key: &TokenHash,
        now: Timestamp,
    ) -> Option<(StoredSession, Option<Duration>)> {
        let session = self.find_by_hash(key, now)?;
        let domain = self.directory.account(session.grant.account)?.domain;
        let SessionTimeouts { length, idle } =
            SessionTimeouts::from_settings(&*self.directory, Some(domain), session.device());
        let is_expired = session.begun.is_some_and(|begun| begun.after(length) <= now);
        let is_idle = idle.is_some_and(|idle| {
            let last = self.last_use(key, &session, now);
            last.is_some_and(|last| last.after(idle + idle / WRITES_PER_IDLE_TIMEOUT) <= now)
        });
        (!is_expired && !is_idle).then_some((session, idle))
    }

    fn last_use(
        &self,
        key: &TokenHash,
        session: &StoredSession,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let replicated = self.directory.ephemeral(LAST_USE_SPACE, key);
        let replicated = replicated.and_then(|value| serde_json::from_slice(&value).ok());
        session.begun.max(replicated).max(self.used.lock().get(key, now))
    }

    /// Records activity in a valid session, unless activity was recorded recently. The request does
    /// not wait for the replication, which may cross a WAN link.
    pub(crate) fn used(&self, token: &str, address: IpAddr, now: Timestamp) {
        let (Some(plain), Some((session, Some(idle)))) =
            (decode(token), self.validate(token, address, now))
        else {
            return;
        };
        let key = hash(&plain);
        if self
            .last_use(&key, &session, now)
            .is_some_and(|last| now < last.after(idle / WRITES_PER_IDLE_TIMEOUT))
        {
            return;
        }
        let expires = now.after(self.max_lifetime(&session));
        self.used.lock().put(key, now, expires, now);
        let (value, account) = (serde_json::to_vec(&now).ok(), session.grant.account);
        let written = self.put((LAST_USE_SPACE, &key), value, expires, account);
        tokio::spawn(async move {
            if let Err(error) = written.await {
                tracing::debug!(%error, "cannot replicate the last use of a web session");
            }
        });
    }

    pub(crate) fn device(&self, token: &str, now: Timestamp) -> DeviceKind {
        self.find(token, now).map(|session| session.device()).unwrap_or_default()
    }

    /// Returns whether a session is valid only because the user stays signed in. An unknown
    /// session counts as extended, so that no administrative rights remain.
    pub(crate) fn is_extended(&self, token: &str, now: Timestamp) -> bool {
        let ordinary = DeviceKind::Own.max_lifetime(&*self.directory);
        self.find(token, now).is_none_or(|session| {
            session.device() == DeviceKind::Persistent
                && session.begun.is_none_or(|begun| begun.after(ordinary) <= now)
        })
    }

    fn find(&self, token: &str, now: Timestamp) -> Option<StoredSession> {
        self.find_by_hash(&hash(&decode(token)?), now)
    }

    fn find_by_hash(&self, key: &TokenHash, now: Timestamp) -> Option<StoredSession> {
        if self.pending_revocations.lock().get(key, now).is_some() {
            return None;
        }
        let own = self.own.lock().get(key, now);
        let value = own.or_else(|| self.directory.ephemeral(SPACE, key))?;
        serde_json::from_slice(&value).ok()
    }

    /// Ends a session. It always ends on this node, and an error means that the other nodes have
    /// not been informed yet.
    pub(crate) async fn end(&self, token: &str, now: Timestamp) -> Result<(), ChangeError> {
        let Some(token) = decode(token) else { return Ok(()) };
        self.end_by_hash(hash(&token), now).await
    }

    /// Works like [`SessionStore::end`], for a caller that does not have the token.
    pub(crate) async fn end_by_hash(
        &self,
        key: TokenHash,
        now: Timestamp,
    ) -> Result<(), ChangeError> {
        let Some(session) = self.find_by_hash(&key, now) else { return Ok(()) };
        self.own.lock().remove(&key);
        let account = session.grant.account;
        if self.directory.ephemeral(SPACE, &key).is_none() {
            // The session is not in this node's copy of the directory, but its removal is written
            // anyway. The write that created it may have timed out and still been committed,
            // without being applied here, for example because this node's disk is full.
            let _ = self.put((SPACE, &key), None, now, account).await;
            return Ok(());
        }
        let result = self.put((SPACE, &key), None, now, account).await;
        match &result {
            Ok(()) => self.flush_revocations(now).await,
            Err(_) => {
                let expires = now.after(self.max_lifetime(&session));
                self.revoke_locally(SignOut { key, account, expires }, now).await;
            }
        }
        result
    }

    async fn revoke_locally(&self, sign_out: SignOut, now: Timestamp) {
        self.pending_revocations.lock().put(sign_out.key, sign_out.account, sign_out.expires, now);
        let Some(journal) = self.journal.clone() else { return };
        let written = tokio::task::spawn_blocking(move || journal.add(&sign_out)).await;
        if let Err(error) = written.unwrap_or_else(|error| Err(error.into())) {
            tracing::warn!(target: "warning", %error,
                "cannot save a pending sign-out; a restart may undo it");
        }
    }

    /// Replicates pending revocations once the directory is writable again.
    async fn flush_revocations(&self, now: Timestamp) {
        let waiting = self.pending_revocations.lock().unexpired(MAX_REVOCATIONS_PER_FLUSH, now);
        for (key, account) in waiting {
            if self.put((SPACE, &key), None, now, account).await.is_err() {
                return;
            }
            self.pending_revocations.lock().remove(&key);
        }
    }

    fn max_lifetime(&self, session: &StoredSession) -> Duration {
        session.device().max_lifetime(&*self.directory)
    }

    fn put(
        &self,
        (space, key): (&str, &TokenHash),
        value: Option<Vec<u8>>,
        expires: Timestamp,
        account: AccountId,
    ) -> BoxFuture<Result<(), ChangeError>> {
        if !self.directory.is_writable() {
            return Box::pin(async { Err(ChangeError::NoQuorum(String::new())) });
        }
        let change = Change::PutEphemeral {
            space: space.to_owned(),
            key: key.to_vec(),
            value,
            expires,
            only_new: false,
        };
        let written = self.directory.change(Actor::Account(account), change);
        Box::pin(async move {
            tokio::time::timeout(WRITE_TIMEOUT, written)
                .await
                .unwrap_or_else(|_| Err(ChangeError::Unavailable("timed out".to_owned())))
        })
    }
}

fn hash(token: &[u8; TOKEN_LEN]) -> TokenHash {
    let mut key = [0; 32];
    key.copy_from_slice(digest(&SHA256, token).as_ref());
    key
}

/// Returns whether a session that could not be replicated may be stored on this node only. A
/// storage failure rules this out, because the node's state is then unreliable.
fn allows_local_fallback(error: &ChangeError) -> bool {
    match error {
        ChangeError::NoQuorum(_) | ChangeError::Unavailable(_) | ChangeError::DiskFull => true,
        ChangeError::Refused(_) | ChangeError::Storage(_) => false,
    }
}

fn decode(token: &str) -> Option<[u8; TOKEN_LEN]> {
    // The length is checked first to avoid decoding an oversized cookie.
    if token.len() != TOKEN_LEN.div_ceil(3) * 4 - 1 {
        return None;
    }
    URL_SAFE_NO_PAD.decode(token).ok()?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use posthouse_directory::Appearance;

    use super::*;
    use crate::{
        Mechanism,
        fake::{MemoryDirectory, user},
    };

    const CLIENT: SessionClient = SessionClient {
        address: IpAddr::V4(std::net::Ipv4Addr::LOCALHOST),
        computer: DeviceKind::Unknown,
    };

    fn grant(account: AccountId) -> SessionGrant {
        let mechanism = Mechanism::Password;
        SessionGrant {
            account,
            mechanism,
            password: None,
            credential: None,
            epoch: 0,
            acting: None,
            is_multi_factor: false,
            passkey: None,
            passwordless_at: None,
            logged_in_at: Timestamp(0),
            password_changes: 0,
            own_password_change: None,
            missing_since: None,
            valid_until: None,
            is_password_in_doubt: false,
        }
    }

    #[tokio::test]
    async fn without_quorum_sessions_start_and_end_locally() {
        let fake = MemoryDirectory::new();
        let sessions = SessionStore::new(fake.clone());
        let anna = user("anna", None);
        let session = grant(anna.id);
        let start = posthouse_cluster::Environment::real().clock.now();
        let later = start.after(Duration::from_secs(3_700));

        let replicated = sessions.create(&session, CLIENT, start).await.unwrap();
        fake.set_down(true);
        let own = sessions.create(&session, CLIENT, start).await.unwrap();
        assert_eq!(sessions.find(&own, start).unwrap().grant.account, anna.id);
        assert!(sessions.find(&own, later).is_none(), "it lives as long as any other");
        let other_node = SessionStore::new(fake.clone());
        assert!(other_node.find(&own, start).is_none(), "no other node knows it");
        assert!(sessions.end(&own, start).await.is_ok());
        assert!(sessions.find(&own, start).is_none());

        assert!(sessions.end(&replicated, start).await.is_err());
        assert!(sessions.find(&replicated, start).is_none(), "it is over where it ended");
        assert!(other_node.find(&replicated, start).is_some(), "others cannot know yet");
        fake.set_down(false);
        sessions.create(&session, CLIENT, start).await.unwrap();
        assert!(
            other_node.find(&replicated, start).is_none(),
            "they hear of it as soon as they can"
        );
    }

    #[tokio::test]
    async fn sign_in_and_sign_out_work_on_a_full_disk() {
        let (fake, [node, _], replicated, now) = begun(CLIENT).await;
        let session = node.find(&replicated, now).unwrap().grant;
        fake.disk_full.store(true, std::sync::atomic::Ordering::SeqCst);
        let local = node.create(&session, CLIENT, now).await.unwrap();
        for token in [local, replicated] {
            assert!(node.valid_grant(&token, CLIENT.address, now).is_some());
            let _ = node.end(&token, now).await;
            assert!(node.valid_grant(&token, CLIENT.address, now).is_none());
        }
    }

    #[tokio::test]
    async fn sign_outs_on_a_full_disk_survive_a_restart() {
        let (fake, [node, _], stays, now) = begun(CLIENT).await;
        let folder = tempfile::tempdir().unwrap();
        let start = || SessionStore::new(fake.clone()).with_journal(folder.path(), now);
        let session = node.find(&stays, now).unwrap().grant;
        let first = node.create(&session, CLIENT, now).await.unwrap();
        let second = node.create(&session, CLIENT, now).await.unwrap();
        fake.disk_full.store(true, std::sync::atomic::Ordering::SeqCst);
        for token in [&first, &second] {
            assert!(start().end(token, now).await.is_err());
        }
        let is_valid = |token: String| start().valid_grant(&token, CLIENT.address, now).is_some();
        assert_eq!([first, second, stays].map(is_valid), [false, false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn unresponsive_directory_delays_login_at_most_two_seconds() {
        let fake = MemoryDirectory::new();
        fake.set_silent(true);
        let sessions = SessionStore::new(fake.clone());
        let started = tokio::time::Instant::now();
        let session = grant(user("anna", None).id);
        let token = sessions.create(&session, CLIENT, Timestamp(0)).await.unwrap();
        assert!(started.elapsed() < WRITE_TIMEOUT + Duration::from_secs(2));
        assert!(sessions.find(&token, Timestamp(1)).is_some());
        fake.set_silent(false);
        sessions.end(&token, Timestamp(1)).await.unwrap();
        assert_eq!(*fake.writes.lock(), 2, "sign-out must revoke a write that may have succeeded");
    }

    /// Creates two nodes and a session for `anna` that starts now.
    async fn begun(
        seat: SessionClient,
    ) -> (Arc<MemoryDirectory>, [SessionStore; 2], String, Timestamp) {
        let (fake, anna) = (MemoryDirectory::new(), user("anna", None));
        fake.put(anna.clone());
        let nodes = [(); 2].map(|()| SessionStore::new(fake.clone()));
        let start = posthouse_cluster::Environment::real().clock.now();
        let token = nodes[0].create(&grant(anna.id), seat, start).await.unwrap();
        (fake, nodes, token, start)
    }

    #[tokio::test]
    async fn idle_session_expires_on_all_nodes_despite_lookups() {
        let (fake, [here, there], token, start) = begun(CLIENT).await;
        let at = |seconds| start.after(Duration::from_secs(seconds));
        let is_valid = |node: &SessionStore, seconds| {
            node.valid_grant(&token, CLIENT.address, at(seconds)).is_some()
        };
        assert!(is_valid(&here, 3_000), "there is no idle time yet");
        fake.set(key::WEB_IDLE, 600);
        here.used(&token, CLIENT.address, at(59));
        assert!(fake.ephemerals(LAST_USE_SPACE).is_empty(), "not each use is written");
        assert!(is_valid(&there, 659) && !is_valid(&there, 660));
        here.used(&token, CLIENT.address, at(500));
        assert!(is_valid(&there, 1_100) && is_valid(&there, 1_159) && !is_valid(&there, 1_160));
        there.used(&token, CLIENT.address, at(1_160));
        assert!(!is_valid(&there, 1_161), "what is over stays so");
        fake.set_down(true);
        here.used(&token, CLIENT.address, at(1_000));
        assert!(is_valid(&here, 1_500), "without a majority it is known where it was used");
    }

    #[tokio::test]
    async fn public_device_and_domain_settings_shorten_sessions() {
        let (fake, [node, _], token, start) =
            begun(SessionClient { computer: DeviceKind::Public, ..CLIENT }).await;
        let is_valid = |seconds| {
            node.valid_grant(&token, CLIENT.address, start.after(Duration::from_secs(seconds)))
                .is_some()
        };
        assert!(is_valid(900) && !is_valid(990));
        let domain = Some(fake.accounts.lock()[0].domain);
        for (session_seconds, idle_seconds, last) in
            [(Some(400), None, 399), (None, Some(100), 109), (Some(9_999), Some(9_999), 989)]
        {
            let own = Appearance { session_seconds, idle_seconds, ..Appearance::default() };
            fake.change(Actor::System("test".to_owned()), own.set(domain)).await.unwrap();
            assert!(is_valid(last) && !is_valid(last + 1), "{own:?}");
        }
    }

    #[tokio::test]
    async fn persistent_session_is_extended_only_within_the_administrators_limits() {
        const DAY: u64 = 86_400;
        let (fake, [here, there], ordinary, start) = begun(CLIENT).await;
        fake.set(key::WEB_PERSISTENT_SESSION, 30);
        let session = here.find(&ordinary, start).unwrap().grant;
        let client = SessionClient { computer: DeviceKind::Persistent, ..CLIENT };
        let token = here.create(&session, client, start).await.unwrap();
        let at = |seconds| start.after(Duration::from_secs(seconds));
        let is_valid = |seconds| there.valid_grant(&token, CLIENT.address, at(seconds)).is_some();
        let ends_at = |seconds: u64| is_valid(seconds - 1) && !is_valid(seconds);
        assert!(ends_at(30 * DAY));
        assert!(there.valid_grant(&ordinary, CLIENT.address, at(3_600)).is_none());
        assert!(!there.is_extended(&token, at(3_599)) && there.is_extended(&token, at(3_600)));
        let listed: Vec<_> = there.list(at(DAY)).iter().map(|(info, _)| info.expires).collect();
        assert_eq!(listed, [Some(at(30 * DAY))]);
        for (days, idle, end) in [(2, 0, 2 * DAY), (0, 0, 3_600), (30, 1_000, 1_100)] {
            fake.set(key::WEB_PERSISTENT_SESSION, days);
            fake.set(key::WEB_IDLE, idle);
            assert!(ends_at(end), "{days} {idle}");
        }
        fake.set(key::WEB_IDLE, 0);
        let domain = Some(fake.accounts.lock()[0].domain);
        let limit = Appearance { session_seconds: Some(DAY), ..Appearance::default() };
        fake.change(Actor::System("test".to_owned()), limit.set(domain)).await.unwrap();
        assert!(ends_at(DAY));

        fake.set_down(true);
        assert!(there.end(&token, start).await.is_err());
        assert!(!is_valid(DAY - 1), "a pending revocation lasts as long as the session");
        let local = there.create(&session, client, start).await.unwrap();
        assert!(there.valid_grant(&local, CLIENT.address, at(DAY - 1)).is_some());
    }

    #[tokio::test]
    async fn session_can_be_bound_to_its_network() {
        for (first, near, far) in [
            ("192.0.2.7", "::ffff:192.0.2.200", "192.0.3.7"),
            ("2001:db8:0:100::1", "2001:db8:0:1ff::2", "2001:db8:0:200::1"),
        ] {
            let [first, near, far] = [first, near, far].map(|text| text.parse::<IpAddr>().unwrap());
            let (fake, [_, node], token, start) = begun(first.into()).await;
            assert!(node.valid_grant(&token, far, start).is_some());
            fake.set(key::WEB_SAME_NETWORK, 1);
            assert!(node.valid_grant(&token, far, start).is_none());
            assert!(node.valid_grant(&token, near, start).is_some());
        }
    }

    #[test]
    fn session_format_is_compatible_across_releases() {
        let grant = grant(user("anna", None).id);
        let old: StoredSession =
            serde_json::from_slice(&serde_json::to_vec(&grant).unwrap()).unwrap();
        assert_eq!((&old.grant, old.seat, old.begun), (&grant, None, None));
        let new = StoredSession { seat: Some(CLIENT), begun: Some(Timestamp(1)), ..old };
        let read: SessionGrant =
            serde_json::from_slice(&serde_json::to_vec(&new).unwrap()).unwrap();
        assert_eq!(read, grant);
    }

    #[test]
    fn malformed_tokens_are_rejected() {
        let good = URL_SAFE_NO_PAD.encode([7; TOKEN_LEN]);
        assert_eq!(decode(&good), Some([7; TOKEN_LEN]));
        for bad in ["", "x", &good[1..], &format!("{good}="), &good.replace('B', "/")] {
            assert_eq!(decode(bad), None, "{bad}");
        }
    }
}
