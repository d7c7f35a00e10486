//! Tests of the service's decisions on a single-node directory.

use std::{collections::HashMap, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::FutureExt;
use parking_lot::Mutex;
use posthouse_auth::{AuthOptions, Authenticator, LoginOrigin, TlsSessionInfo};
use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions,
    env::BoxFuture,
    network::{LinkError, Network, NoNetwork, PeerState, RequestHandler, Service},
};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountRule, AccountRules, AccountState, Actor,
    Change, Departure, DepartureState, DevicePolicy, Directory, DirectoryOptions, DirectoryUpdate,
    DocumentSpace, Domain, DomainId, LeaverExemption, LeaverSchedule, LeaverStep, LeaverSteps,
    Rights, SettingChange, SourceId, SourceState, User, key, new_id,
};
use posthouse_store::{Store, StoreOptions, Stores};
use tokio::time::timeout;

use crate::{
    Admission::{Allowed, Quarantined, Refused},
    Requester::{Administrator, Owner},
    record::key_bytes,
    *,
};

const ADDRESS: std::net::IpAddr = std::net::IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));
const TIMEOUT: Duration = Duration::from_secs(30);

struct Fixture {
    service: Arc<DeviceService>,
    user: AccountId,
    _node: Node,
    _folder: tempfile::TempDir,
}

fn actor() -> Actor {
    Actor::System("test".into())
}

impl Fixture {
    async fn start() -> Self {
        Self::with_network(Arc::new(NoNetwork)).await
    }

    async fn with_network(network: Arc<dyn Network>) -> Self {
        let (folder, env) = (tempfile::tempdir().unwrap(), Environment::real());
        let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
        let node = Node::open(env.clone(), NodeOptions { network, ..options }).await.unwrap();
        let options = DirectoryOptions { folder: folder.path().join("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let domain = Domain {
            id: DomainId(new_id()),
            name: "example.test".into(),
            aliases: Vec::new(),
            primary: true,
            description: String::new(),
        };
        let account = Account {
            created: env.clock.now(),
            changed: env.clock.now(),
            ..Account::new(
                AccountId(new_id()),
                domain.id,
                "anna",
                AccountKind::User(User::default()),
            )
        };
        let user = account.id;
        let changes = vec![Change::PutDomain(domain), Change::PutAccount(Box::new(account))];
        directory.change(actor(), Change::All(changes)).await.unwrap();
        let options =
            AuthOptions { folder: folder.path().into(), host: "mail.example.test".into() };
        let auth = Authenticator::open(directory.clone(), options).await.unwrap();
        let options = StoreOptions {
            group: GroupId(1),
            folder: folder.path().join("store"),
            bootstrap: true,
            readers: 1,
        };
        let stores = Stores::single(Store::open(&node, options).await.unwrap());
        let service = DeviceService::start(&node, directory, stores, auth);
        Self { service, user, _node: node, _folder: folder }
    }

    async fn change(&self, change: Change) {
        self.service.directory.change(actor(), change).await.unwrap();
    }

    async fn set(&self, name: &str, value: &str) {
        let setting = SettingChange { name: name.into(), value: Some(value.into()) };
        self.change(Change::Set(setting)).await;
    }

    fn key(&self, id: &str) -> DeviceKey {
        (self.user, DeviceId::from_client_id(id))
    }

    fn request<'a>(&self, id: &'a str) -> DeviceRequest<'a> {
        DeviceRequest {
            key: self.key(id),
            client_id: id,
            device_type: "iPhone",
            user_agent: "Apple-iPhone",
            protocol_version: "16.1",
            supports_account_wipe: true,
            is_non_provisionable: false,
            policy_key: Some(0),
            address: ADDRESS,
        }
    }

    async fn admit(&self, id: &str) -> Admission {
        self.service.admit(&self.request(id)).await.unwrap()
    }

    async fn admit_with_key(&self, id: &str, policy_key: Option<u32>) -> Admission {
        self.service.admit(&DeviceRequest { policy_key, ..self.request(id) }).await.unwrap()
    }

    /// Makes the user that of a directory.
    async fn map_user(&self) -> (SourceId, DomainId) {
        let user = self.service.directory.replicated_account(self.user).unwrap();
        let (source, domain) = (SourceId(new_id()), user.domain);
        let origin = AccountOrigin::Mapped { source, key: vec![1], dn: "cn=anna".into() };
        self.change(Change::PutAccount(Box::new(Account { origin, ..user }))).await;
        (source, domain)
    }

    /// Registers a device.
    async fn add(&self, id: &str) -> DeviceKey {
        assert_eq!(self.admit(id).await, Allowed);
        self.key(id)
    }

    fn policy_key(&self, id: &str, stage: KeyStage) -> Option<u32> {
        Some(Policy::load(&self.service.directory, self.key(id).0).key(self.key(id), stage))
    }

    async fn ids(&self) -> Vec<String> {
        let mut ids =
            Vec::from_iter(self.service.list(None).await.into_iter().map(|s| s.device.client_id));
        ids.sort();
        ids
    }

    async fn put_sync_state(&self, device: DeviceKey) {
        let key = [key_bytes(device), b"inbox".to_vec()].concat();
        let (space, value) = (DocumentSpace::DeviceSyncState, Some("{}".to_owned()));
        let change = Change::PutDocument { space, key, value };
        self.service.documents(self.user).change(actor(), change).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn default_access_applies_only_to_new_devices() {
    let it = Fixture::start().await;
    it.add("old").await;
    it.set(key::ACTIVESYNC_NEW_DEVICES, r#""quarantine""#).await;
    assert_eq!([it.admit("old").await, it.admit("new").await], [Allowed, Quarantined]);
    assert_eq!(it.service.quarantined_count(), 1);
    it.set(key::ACTIVESYNC_NEW_DEVICES, r#""block""#).await;
    assert_eq!(it.admit("third").await, Refused(Refusal::Blocked));
    it.service.set_access(actor(), it.key("third"), AccessState::Allowed).await.unwrap();
    assert_eq!([it.admit("new").await, it.admit("THIRD").await], [Quarantined, Allowed]);
    it.set(key::ACTIVESYNC_MAX_DEVICES, "3").await;
    assert_eq!(it.admit("fourth").await, Refused(Refusal::TooManyDevices));
    assert_eq!(it.ids().await, ["new", "old", "third"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn android_probe_gets_no_record_no_policy_and_no_items() {
    let it = Fixture::start().await;
    it.set(key::ACTIVESYNC_PIN_REQUIRED, "true").await;
    assert_eq!(it.admit("validate").await, Quarantined);
    assert!(it.ids().await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn policy_key_depends_only_on_what_the_device_is_sent() {
    let it = Fixture::start().await;
    let empty = it.policy_key("a", KeyStage::Applied);
    it.set(key::ACTIVESYNC_PIN_MIN_LENGTH, "8").await;
    assert_eq!(it.admit_with_key("a", empty).await, Allowed, "no PIN is required");
    it.set(key::ACTIVESYNC_PIN_REQUIRED, "true").await;
    assert_eq!(it.admit("a").await, Refused(Refusal::NotProvisioned));
    let applied = it.policy_key("a", KeyStage::Applied);
    for wrong in
        [empty, it.policy_key("a", KeyStage::Temporary), it.policy_key("b", KeyStage::Applied)]
    {
        assert_eq!(it.admit_with_key("a", wrong).await, Refused(Refusal::PolicyChanged));
    }
    assert_eq!(it.admit_with_key("a", None).await, Allowed, "Ping has no key");
    it.set(key::ACTIVESYNC_ALLOW_NON_PROVISIONABLE, "true").await;
    assert_eq!(it.admit_with_key("a", applied).await, Allowed);
    it.set(key::ACTIVESYNC_PIN_REQUIRED, "false").await;
    assert_eq!(it.admit_with_key("a", applied).await, Refused(Refusal::PolicyChanged));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_that_cannot_enforce_the_policy_needs_the_setting() {
    let it = Fixture::start().await;
    let outlook = DeviceRequest { is_non_provisionable: true, ..it.request("outlook") };
    assert_eq!(it.service.admit(&outlook).await.unwrap(), Allowed);
    it.set(key::ACTIVESYNC_ENCRYPTION_REQUIRED, "true").await;
    let partial = it.policy_key("a", KeyStage::Partial);
    assert_eq!(it.service.admit(&outlook).await.unwrap(), Refused(Refusal::NotProvisionable));
    assert_eq!(it.admit_with_key("a", partial).await, Refused(Refusal::PolicyChanged));
    it.set(key::ACTIVESYNC_ALLOW_NON_PROVISIONABLE, "true").await;
    assert_eq!(it.service.admit(&outlook).await.unwrap(), Allowed);
    assert_eq!(it.admit_with_key("a", partial).await, Allowed);
    assert_eq!(it.admit("phone").await, Refused(Refusal::NotProvisioned), "phones are still asked");
    let state =
        async |id| it.service.list(None).await.iter().find(|s| s.key == it.key(id)).unwrap().policy;
    assert_eq!(
        [state("a").await, state("outlook").await],
        [PolicyState::Partial, PolicyState::NotApplied]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pending_wipe_can_be_cancelled_but_not_deleted() {
    let it = Fixture::start().await;
    let (lost, service) = (it.add("lost").await, &it.service);
    it.add("other").await;
    service.request_wipe(actor(), Administrator, lost, WipeKind::Account).await.unwrap();
    assert_eq!(it.admit("other").await, Allowed);
    let removal = service.remove(actor(), Administrator, lost).await;
    assert!(matches!(removal, Err(DeviceError::WipePending)));
    assert_eq!(it.admit("lost").await, Refused(Refusal::WipeRequested));
    service.cancel_wipe(actor(), Administrator, lost).await.unwrap();
    assert_eq!(it.admit("lost").await, Allowed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wipe_reaches_a_blocked_device_until_it_is_acknowledged_with_valid_credentials() {
    let it = Fixture::start().await;
    let (lost, service) = (it.add("lost").await, &it.service);
    service.set_access(actor(), lost, AccessState::Blocked).await.unwrap();
    service.set_user_enabled(actor(), it.user, false).await.unwrap();
    assert_eq!(it.admit("lost").await, Refused(Refusal::UserDisabled));
    service.request_wipe(actor(), Administrator, lost, WipeKind::Full).await.unwrap();
    for (kind, report, stored) in [
        (WipeKind::Account, WipeState::Acknowledged, WipeState::Pending),
        (WipeKind::Full, WipeState::Unverified, WipeState::Unverified),
        (WipeKind::Full, WipeState::Failed, WipeState::Failed),
        (WipeKind::Full, WipeState::Acknowledged, WipeState::Acknowledged),
    ] {
        assert_eq!(it.admit("lost").await, Refused(Refusal::WipeRequested));
        service.report_wipe(lost, kind, report, ADDRESS).await.unwrap();
        assert_eq!(service.wipe(lost).unwrap().state, stored);
    }
    service.report_wipe(lost, WipeKind::Full, WipeState::Unverified, ADDRESS).await.unwrap();
    assert_eq!(it.admit("lost").await, Refused(Refusal::Wiped));
    let cancellation = service.cancel_wipe(actor(), Administrator, lost).await;
    assert!(matches!(cancellation, Err(DeviceError::NoPendingWipe)));
    service.remove(actor(), Administrator, lost).await.unwrap();
    service.set_user_enabled(actor(), it.user, true).await.unwrap();
    assert_eq!(it.admit("lost").await, Allowed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn account_wipe_never_becomes_a_full_wipe() {
    let it = Fixture::start().await;
    let old = DeviceRequest { supports_account_wipe: false, ..it.request("old") };
    assert_eq!(it.service.admit(&old).await.unwrap(), Allowed);
    let wipe = it.service.request_wipe(actor(), Administrator, old.key, WipeKind::Account).await;
    assert!(matches!(wipe, Err(DeviceError::AccountWipeUnsupported)));
    it.service.wipe_all(actor(), it.user).await.unwrap();
    assert_eq!(it.service.wipe_to_deliver(old.key, false), None);
    assert_eq!(it.service.admit(&old).await.unwrap(), Refused(Refusal::Wiped));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_cannot_undo_the_decisions_of_an_administrator() {
    let it = Fixture::start().await;
    let (blocked, wiped, service) = (it.add("blocked").await, it.add("wiped").await, &it.service);
    service.set_access(actor(), blocked, AccessState::Blocked).await.unwrap();
    service.request_wipe(actor(), Administrator, wiped, WipeKind::Full).await.unwrap();
    for result in [
        service.remove(actor(), Owner, blocked).await,
        service.cancel_wipe(actor(), Owner, wiped).await,
        service.request_wipe(actor(), Owner, wiped, WipeKind::Account).await,
        service.request_wipe(actor(), Owner, blocked, WipeKind::Full).await,
    ] {
        assert!(matches!(result, Err(DeviceError::Reserved)), "{result:?}");
    }
    service.request_wipe(actor(), Owner, blocked, WipeKind::Account).await.unwrap();
    service.cancel_wipe(actor(), Owner, blocked).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaver_is_wiped_once_and_the_request_ends_when_the_user_returns() {
    let it = Fixture::start().await;
    let (phone, tablet, service) = (it.add("phone").await, it.add("tablet").await, &it.service);
    let set_state = |state| it.change(Change::SetState { account: it.user, state });
    set_state(AccountState::Disabled("left".into())).await;
    service.process_leavers().await.unwrap();
    assert!(!service.has_wipe(phone), "the setting is off");
    it.set(key::ACTIVESYNC_WIPE_LEAVERS, "true").await;
    service.process_leavers().await.unwrap();
    service.cancel_wipe(actor(), Administrator, tablet).await.unwrap();
    service.process_leavers().await.unwrap();
    let pending = [phone, tablet].map(|key| service.wipe_to_deliver(key, true));
    assert_eq!(pending, [Some(WipeKind::Account), None]);
    set_state(AccountState::Enabled).await;
    service.process_leavers().await.unwrap();
    assert_eq!(it.admit("phone").await, Allowed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changed_account_is_processed_without_the_others() {
    let it = Fixture::start().await;
    let (phone, service) = (it.add("phone").await, &it.service);
    it.set(key::ACTIVESYNC_WIPE_LEAVERS, "true").await;
    let left = AccountState::Disabled("left".into());
    for (state, is_wiped) in [(left, true), (AccountState::Enabled, false)] {
        it.change(Change::SetState { account: it.user, state }).await;
        service.process_accounts([AccountId(new_id())].into()).await.unwrap();
        assert_eq!(service.has_wipe(phone), !is_wiped);
        service.process_accounts([it.user].into()).await.unwrap();
        assert_eq!(service.has_wipe(phone), is_wiped);
    }
}

#[test]
fn departure_or_missed_update_makes_all_accounts_be_examined() {
    let account = || DirectoryUpdate::Account(AccountId(new_id()));
    for (updates, expected) in [
        (vec![account(), DirectoryUpdate::Moves], Some(1)),
        (vec![DirectoryUpdate::Document(DocumentSpace::Departure), account()], None),
        (vec![account(), account(), account()], None),
    ] {
        let (sender, mut receiver) = tokio::sync::broadcast::channel(2);
        for update in updates {
            sender.send(update).unwrap();
        }
        let changed = crate::maintenance::changed_accounts(&mut receiver);
        assert_eq!(changed.map(|accounts| accounts.len()), expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wipe_outlives_its_user_and_deletion_requests_one() {
    let it = Fixture::start().await;
    let (phone, lost, service) = (it.add("phone").await, it.add("lost").await, &it.service);
    service.request_wipe(actor(), Administrator, lost, WipeKind::Full).await.unwrap();
    let anna = service.directory.account(it.user).unwrap();
    it.change(Change::RemoveAccount(it.user)).await;
    service.process_leavers().await.unwrap();
    assert_eq!(service.user_name(it.user), "anna@example.test");

    // A new user gets the name and one of the phones.
    let successor = AccountId(new_id());
    it.change(Change::PutAccount(Box::new(Account { id: successor, ..(*anna).clone() }))).await;
    let wipe = |name: &str, (_, device): DeviceKey| {
        let account = service.directory.user_by_login(name).map(|user| user.id);
        let key =
            service.unverified_device(&UnverifiedUser { name: name.into(), account }, device)?;
        service.wipe_to_deliver(key, true)
    };
    for name in ["anna", "Anna@example.test", r"OFFICE\anna"] {
        let wipes = [wipe(name, phone), wipe(name, lost), wipe(name, it.key("other"))];
        assert_eq!(wipes, [Some(WipeKind::Account), Some(WipeKind::Full), None], "{name}");
    }
    assert_eq!(wipe("bert", lost), None);
    let reassigned = DeviceRequest { key: (successor, lost.1), ..it.request("lost") };
    assert_eq!(service.admit(&reassigned).await.unwrap(), Allowed);
    assert_eq!(wipe("anna", lost), None);

    for (days, is_kept) in [(364, true), (366, false)] {
        let then = service.env.clock.now().after(Duration::from_hours(days * 24));
        service.forget_deleted_users(then).await.unwrap();
        assert_eq!(service.has_wipe(phone), is_kept);
        assert_eq!(service.deleted_user(it.user).is_some(), is_kept);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_user_inherits_a_block_but_no_allowed_device() {
    let it = Fixture::start().await;
    let (phone, blocked, service) = (it.add("phone").await, it.add("blocked").await, &it.service);
    service.set_access(actor(), blocked, AccessState::Blocked).await.unwrap();
    let anna = service.directory.account(it.user).unwrap();
    let restoration = Change::PutAccount(Box::new((*anna).clone()));
    for (change, has_wipe) in [(Change::RemoveAccount(it.user), true), (restoration, false)] {
        it.change(change).await;
        service.process_leavers().await.unwrap();
        assert_eq!(service.has_wipe(phone), has_wipe);
    }
    assert!(service.device(phone).is_none());
    assert_eq!(it.admit("blocked").await, Refused(Refusal::Blocked));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiry_date_wipes_no_device_while_the_clock_is_in_doubt() {
    let it = Fixture::start().await;
    let phone = it.add("phone").await;
    let directory = &it.service.directory;
    it.set(key::ACTIVESYNC_WIPE_LEAVERS, "true").await;
    let mut account = (*directory.account(it.user).unwrap()).clone();
    let expires = Some(it.service.env.clock.now());
    account.kind = AccountKind::User(User { expires, ..account.user().unwrap().clone() });
    it.change(Change::PutAccount(Box::new(account))).await;
    for (days_ahead, is_wiped) in [(10, false), (0, true)] {
        let mut status = directory.clock_status();
        status.clock.0 -= days_ahead * 86_400_000;
        it.change(status.confirmed(false).to_change()).await;
        it.service.process_leavers().await.unwrap();
        assert_eq!(it.service.has_wipe(phone), is_wiped);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inactive_device_is_removed_with_its_sync_state_unless_blocked_or_wiped() {
    let it = Fixture::start().await;
    let (idle, blocked, wiped) =
        (it.add("idle").await, it.add("blocked").await, it.add("wiped").await);
    it.put_sync_state(idle).await;
    it.put_sync_state(blocked).await;
    it.service.set_access(actor(), blocked, AccessState::Blocked).await.unwrap();
    it.service.request_wipe(actor(), Administrator, wiped, WipeKind::Account).await.unwrap();
    let after = |days: u64| it.service.env.clock.now().after(Duration::from_secs(days * 86_400));
    it.service.remove_inactive(after(179)).await.unwrap();
    assert_eq!(it.ids().await.len(), 3);
    it.service.remove_inactive(after(181)).await.unwrap();
    assert_eq!(it.ids().await, ["blocked", "wiped"]);
    let states = it.service.documents(it.user).load(DocumentSpace::DeviceSyncState).await.unwrap();
    assert!(
        matches!(&Vec::from_iter(states.iter())[..], [(key, _)] if key.starts_with(&key_bytes(blocked)))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_of_a_device_cause_no_audit_entry_and_no_directory_update() {
    let it = Fixture::start().await;
    it.add("first").await;
    let directory = &it.service.directory;
    let audit_log = async || directory.search_audit_log(None, 1000, |_| true).await.unwrap().len();
    let (before, mut updates) = (audit_log().await, directory.updates());
    let phone = it.add("phone").await;
    let information =
        DeviceInformation { model: "Pixel\n9".into(), ..DeviceInformation::default() };
    it.service.set_information(phone, &information).await.unwrap();
    it.put_sync_state(phone).await;
    assert_eq!(it.service.device(phone).unwrap().information.unwrap().model, "Pixel9");
    assert_eq!(audit_log().await, before);
    assert!(updates.try_recv().is_err());
    it.service.set_access(actor(), phone, AccessState::Blocked).await.unwrap();
    assert_eq!(audit_log().await, before + 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_request_ends_only_for_a_decision_about_its_device() {
    let it = Fixture::start().await;
    let (phone, other, service) = (it.add("phone").await, it.add("other").await, &it.service);
    let mut waiting = Box::pin(service.decision_changed(phone, Allowed));
    assert!(waiting.as_mut().now_or_never().is_none());
    service.set_access(actor(), other, AccessState::Blocked).await.unwrap();
    timeout(TIMEOUT, service.decisions.clone().changed()).await.unwrap().unwrap();
    assert!(waiting.as_mut().now_or_never().is_none());
    service.set_access(actor(), phone, AccessState::Quarantined).await.unwrap();
    timeout(TIMEOUT, waiting).await.unwrap();
    for (name, value) in
        [(key::ACTIVESYNC_PIN_REQUIRED, "true"), (key::ACTIVESYNC_ENABLED, "false")]
    {
        let mut waiting = Box::pin(service.decision_changed(phone, Quarantined));
        assert!(waiting.as_mut().now_or_never().is_none());
        it.set(name, value).await;
        timeout(TIMEOUT, waiting).await.unwrap();
    }
    assert_eq!(it.admit("phone").await, Refused(Refusal::ServiceDisabled));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trace_records_only_while_it_runs_and_drops_its_oldest_entries() {
    let it = Fixture::start().await;
    it.service.add_to_trace(it.user, || "before".into());
    assert!(it.service.trace(it.user).await.entries.is_empty());
    it.service.set_trace(actor(), it.user, Duration::from_secs(600)).await.unwrap();
    for number in 0..5 {
        it.service.add_to_trace(it.user, || number.to_string().repeat(1 << 20));
    }
    it.service.set_trace(actor(), it.user, Duration::ZERO).await.unwrap();
    it.service.add_to_trace(it.user, || "after".into());
    let entries = it.service.trace(it.user).await.entries;
    assert_eq!(Vec::from_iter(entries.iter().map(|entry| &entry.text[..1])), ["3", "4"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trace_follows_the_directory_and_stays_listed_after_it_is_stopped() {
    let it = Fixture::start().await;
    let recorder = it.service.auth.trace_recorder();
    let mut following = Box::pin(it.service.clone().follow_traces());
    assert!(following.as_mut().now_or_never().is_none());
    tokio::spawn(following);
    let now = it.service.env.clock.now();
    for (end, is_running) in [(now.after(MAX_TRACE_DURATION), true), (now, false)] {
        // Another node changes only the document.
        let options = UserOptions { trace_until: Some(end), ..UserOptions::default() };
        it.change(Change::put(it.user, &options)).await;
        let applied = async {
            while recorder.is_running(it.user) != is_running {
                tokio::task::yield_now().await;
            }
        };
        timeout(TIMEOUT, applied).await.unwrap();
        recorder.record(it.user, || {
            assert!(is_running, "an entry was built although the trace has ended");
            "entry".into()
        });
    }
    it.service.set_trace(actor(), it.user, Duration::ZERO).await.unwrap();
    assert_eq!(it.service.traced_users(), [it.user]);
    it.service.prune_traces();
    assert_eq!(recorder.entries(it.user).len(), 1);
    recorder.remove_older_than(Duration::ZERO);
    assert!(recorder.entries(it.user).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_request_of_a_leaver_ends() {
    const PASSWORD: &str = "correct horse 7 battery";
    let it = Fixture::start().await;
    let (phone, auth) = (it.add("phone").await, &it.service.auth);
    let verifier = auth.hash_password(PASSWORD).await;
    it.change(Change::SetPassword { account: it.user, verifier }).await;
    let origin = LoginOrigin::new(posthouse_auth::Service::ActiveSync, ADDRESS)
        .with_tls(TlsSessionInfo::default());
    let identity = auth.verify_password("anna", PASSWORD, &origin).await.unwrap();
    let mut waiting = Box::pin(it.service.admission_changed(&identity, ADDRESS, phone.1, Allowed));
    assert!(waiting.as_mut().now_or_never().is_none());
    it.change(Change::SetState { account: it.user, state: AccountState::Disabled("left".into()) })
        .await;
    timeout(TIMEOUT, waiting).await.unwrap();
}

/// A network in which node 2 answers with this node's handlers, node 3 does not respond, and node 4
/// is known to be unreachable.
#[derive(Default)]
struct Mirror(Mutex<HashMap<Service, Arc<dyn RequestHandler>>>);

impl Network for Mirror {
    fn request(
        &self,
        to: NodeId,
        service: Service,
        request: Bytes,
        _: Duration,
    ) -> BoxFuture<Result<Bytes, LinkError>> {
        assert_ne!(to, NodeId(4));
        let handler = self.0.lock()[&service].clone();
        Box::pin(async move {
            match to {
                NodeId(2) => Ok(handler.handle(NodeId(1), request).await.unwrap()),
                _ => Err(LinkError::Lost(to, "timeout".into())),
            }
        })
    }

    fn serve(&self, service: Service, handler: Arc<dyn RequestHandler>) {
        self.0.lock().insert(service, handler);
    }

    fn peers(&self) -> Vec<PeerState> {
        let peer = |id| PeerState { node: NodeId(id), reachable: id != 4, ..PeerState::default() };
        (2..=4).map(peer).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sync_keys_and_traces_are_gathered_from_the_nodes_that_respond() {
    let it = Fixture::with_network(Arc::new(Mirror::default())).await;
    it.service.note_sync_key(it.key("phone"), "inbox", "old");
    it.service.note_sync_key(it.key("phone"), "inbox", "new");
    assert_eq!(it.service.peer_sync_keys(it.key("phone")).await, [("inbox".into(), "new".into())]);
    assert_eq!(it.service.peer_sync_keys(it.key("tablet")).await, []);
    it.service.set_trace(actor(), it.user, Duration::from_secs(600)).await.unwrap();
    it.service.add_to_trace(it.user, || "Ping".into());
    let trace = it.service.trace(it.user).await;
    assert_eq!((trace.entries.len(), trace.silent), (2, vec![NodeId(3), NodeId(4)]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn activity_in_the_mailbox_is_listed_and_keeps_a_device() {
    let it = Fixture::start().await;
    let phone = it.add("phone").await;
    let registered = it.service.device(phone).unwrap();
    let after = |days: u64| registered.last_sync.after(Duration::from_secs(days * 86_400));
    let mut events = it.service.stores.events();
    let seen = Device { last_sync: after(100), ..registered.clone() };
    it.service.note_activity(phone, &registered, &seen);
    let recorded = async {
        while it.service.list(Some(it.user)).await[0].device != seen {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, recorded).await.unwrap();
    assert_eq!(it.service.device(phone).unwrap(), registered);
    while let Ok(event) = events.try_recv() {
        assert!(!matches!(event, posthouse_store::Event::Documents { .. }));
    }
    for (days, remaining) in [(181, 1), (281, 0)] {
        it.service.remove_inactive(after(days)).await.unwrap();
        assert_eq!(it.ids().await.len(), remaining);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn device_must_apply_the_policy_of_an_account_rule() {
    let it = Fixture::start().await;
    let (source, _) = it.map_user().await;
    it.add("phone").await;
    let device_policy = Some(DevicePolicy { pin_required: true, ..DevicePolicy::default() });
    let rules = vec![AccountRule { device_policy, ..AccountRule::default() }];
    it.change(Change::put(source, &AccountRules { default_site: None, rules })).await;
    assert_eq!(it.admit("phone").await, Refused(Refusal::NotProvisioned));
    let applied = it.policy_key("phone", KeyStage::Applied);
    assert_eq!(it.admit_with_key("phone", applied).await, Allowed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaver_step_requests_a_wipe_until_the_user_is_exempt() {
    let it = Fixture::start().await;
    let (_, domain) = it.map_user().await;
    let (phone, service, since) = (it.add("phone").await, &it.service, it.service.env.clock.now());
    let days = LeaverSchedule::from([(LeaverStep::WipeDevices, 1)]);
    it.change(Change::put(domain, &LeaverSteps { days: days.clone(), ..Default::default() })).await;
    it.change(Change::SetState { account: it.user, state: SourceState::Disabled.encode() }).await;
    let planned = Departure {
        since,
        state: DepartureState::Started,
        manager: None,
        rights: Rights::None,
        agreed: days,
        done: [].into(),
        removal: None,
    };
    let started = Departure { done: [(LeaverStep::WipeDevices, since)].into(), ..planned.clone() };
    for (change, wipe) in [
        (Change::put(it.user, &planned), None),
        (Change::put(it.user, &started), Some(WipeKind::Account)),
        (Change::put(it.user, &LeaverExemption { since }), None),
    ] {
        it.change(change).await;
        service.process_leavers().await.unwrap();
        assert_eq!(service.wipe_to_deliver(phone, true), wipe);
    }
}
