//! Proxy authorization (the authorization identity of RFC 4422 §2). A service account, such as a
//! migration tool or a gateway, opens other users' mailboxes with its own credentials. Every use of
//! a proxy grant is written to the audit log before it takes effect.

mod stored;

use std::{net::IpAddr, sync::Arc};

use posthouse_directory::{
    Account, AccountId, Actor, Change, Rights, network_group_names, parse_networks,
};
use serde::{Deserialize, Serialize};
use tokio::time::{Duration, timeout};
use uuid::Uuid;

pub use self::stored::StoredProxyGrant;
use crate::{
    AuthError, Identity, LoginOrigin, Service,
    context::AuthContext,
    default_domain::is_own_short_name,
    directory_access::DirectoryAccess,
    error::escaped,
    grant::SessionGrant,
    hourly_throttle::HourlyThrottle,
    mechanism::PROXY_SERVICES,
    policy::{admission::Admission, delegates},
};

/// How long a login waits for its audit entry to be written.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum length of the network list, in bytes.
const MAX_NETWORKS_LEN: usize = 4_096;
/// The maximum number of accounts, and of domains, in one grant.
const MAX_TARGETS: usize = 100;

/// The right of an account, or of a group's members, to act as other users. It can be limited by
/// network, service and target.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProxyGrant {
    /// The allowed networks, addresses and network groups such as `@office`, separated by commas.
    /// An empty string allows every address.
    pub networks: String,
    /// The allowed services, by [`Service::keyword`]. An empty list allows every service that
    /// supports authorization identities.
    pub services: Vec<String>,
    /// The target users and groups, including nested members. If this and [`ProxyGrant::domains`]
    /// are both empty, every user is a valid target.
    pub accounts: Vec<Uuid>,
    /// The domains whose users are valid targets.
    pub domains: Vec<Uuid>,
}

impl ProxyGrant {
    /// Validates the grant. Returns the name of the invalid field and a message, or `None` if the
    /// grant is valid.
    pub fn problem(&self) -> Option<(&'static str, String)> {
        if self.networks.len() > MAX_NETWORKS_LEN {
            return Some((
                "networks",
                format!("the list can be at most {MAX_NETWORKS_LEN} bytes long"),
            ));
        }
        if let Err(text) = network_group_names(&self.networks) {
            return Some(("networks", text));
        }
        let known =
            |word: &&String| PROXY_SERVICES.iter().any(|service| service.keyword() == **word);
        if let Some(word) = self.services.iter().find(|word| !known(word)) {
            return Some((
                "services",
                format!("the service {word:?} does not support acting as another user"),
            ));
        }
        let many = |list: &[Uuid]| list.len() > MAX_TARGETS;
        let text = || format!("at most {MAX_TARGETS} entries are allowed; use a group");
        match (many(&self.accounts), many(&self.domains)) {
            (true, _) => Some(("accounts", text())),
            (_, true) => Some(("domains", text())),
            _ => None,
        }
    }

    /// Returns whether the grant applies to this service and address. An unparsable network list
    /// allows nothing.
    fn covers(&self, directory: &dyn DirectoryAccess, service: Service, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let inside = self.networks.trim().is_empty()
            || parse_networks(&directory.expand_network_groups(&self.networks))
                .is_ok_and(|networks| networks.iter().any(|network| network.contains(&address)));
        inside && (self.services.is_empty() || self.services.iter().any(|s| s == service.keyword()))
    }

    /// Returns whether the grant covers `target`, which is a member of `groups`.
    fn covers_target(&self, target: &Account, groups: impl FnOnce() -> Vec<AccountId>) -> bool {
        if self.accounts.is_empty() && self.domains.is_empty() {
            return true;
        }
        self.domains.contains(&target.domain.0)
            || self.accounts.contains(&target.id.0)
            || (!self.accounts.is_empty()
                && groups().iter().any(|group| self.accounts.contains(&group.0)))
    }
}

/// Returns whether `account` may act as `target` for this service and address, either as a delegate
/// of the mailbox or through a grant of its own or of one of its groups.
pub(crate) fn may_act_as(
    ctx: &AuthContext,
    account: AccountId,
    target: &Account,
    (service, address): (Service, IpAddr),
) -> bool {
    if delegates::is_delegate(ctx, account, target.id) {
        return true;
    }
    let granted =
        |id: AccountId| ctx.directory.get::<StoredProxyGrant>(id).ok()?.map(ProxyGrant::from);
    std::iter::once(account)
        .chain(ctx.directory.groups(account))
        .filter_map(granted)
        .filter(|grant| grant.covers(&*ctx.directory, service, address))
        .any(|grant| grant.covers_target(target, || ctx.directory.groups(target.id)))
}

/// Authorizes requests to act as another user.
pub(crate) struct ProxyAuthorizer {
    admission: Arc<Admission>,
    /// Limits audit entries to one per hour for each delegate and shared mailbox.
    audit_throttle: HourlyThrottle<(AccountId, AccountId)>,
}

impl ProxyAuthorizer {
    pub(crate) fn new(admission: Arc<Admission>) -> Self {
        Self { admission, audit_throttle: HourlyThrottle::default() }
    }

    /// Applies the authorization identity `authzid` to an authenticated identity. An empty
    /// `authzid` leaves the identity unchanged.
    pub(crate) async fn authorize(
        &self,
        identity: Identity,
        authzid: &str,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        // LDAP prefixes a user name with `u:` (RFC 4513 §5.2.1.8).
        let user = authzid.strip_prefix("u:").filter(|_| origin.service == Service::Ldap);
        let authzid = user.unwrap_or(authzid);
        // Clients repeat the user's login name here, which may also exist in another domain.
        if authzid.is_empty() || is_own_short_name(&identity.account, authzid) {
            return Ok(identity);
        }
        let ctx = &self.admission.ctx;
        let directory = &ctx.directory;
        let mut authzid = ctx.qualify_name(authzid, origin);
        // With Kerberos, clients send the login name that the user entered as the authorization
        // identity. If it names the user and a shared mailbox, as in `EXAMPLE\anna\info`, the
        // mailbox is the target.
        if let Some((own, mailbox)) = delegates::split_login_name(ctx, &authzid, origin)
            && directory.login(&own).is_some_and(|own| own.id == identity.account.id)
        {
            authzid = mailbox;
        }
        let named = directory.login(&authzid).or_else(|| directory.principal(&authzid));
        if named.as_ref().is_some_and(|account| account.id == identity.account.id) {
            return Ok(identity);
        }
        let refused = || AuthError::NotAuthorized(escaped(&authzid));
        let named = named.ok_or_else(refused)?;
        if !may_act_as(ctx, identity.account.id, &named, (origin.service, origin.address)) {
            return Err(refused());
        }
        // The target's second factor is not required, because the target is not the user who
        // authenticates.
        let target = self.admission.admit_proxy_target(named, identity.mechanism, origin)?;
        if target.rights != Rights::None && identity.rights != Rights::Full {
            return Err(refused());
        }
        let service = identity.account;
        if delegates::is_delegate(ctx, service.id, target.account.id) {
            delegates::audit_delegate_access(
                ctx,
                &self.audit_throttle,
                (&service, &target.account),
                origin,
            );
        } else {
            let name = &target.account.name;
            audit_proxy_login(ctx, service.id, name, identity.mechanism.name(), origin).await?;
        }
        metrics::counter!("posthouse_auth_proxy_total").increment(1);
        tracing::warn!(
            target: "security", service = origin.service.kerberos_name(), address = %origin.address,
            name = %escaped(&service.name), acts_as = %escaped(&target.account.name),
                "service account acting as another user"
        );
        // The session also depends on the service account's own credentials and grant. Acting as an
        // administrator gives access to the mailbox but no administrative rights.
        let grant = SessionGrant { acting: Some(Box::new(identity.grant)), ..target.grant.clone() };
        Ok(Identity { rights: Rights::None, proxy_user: Some(service), grant, ..target })
    }
}

/// Writes the audit entry for a proxy login. The login fails if the entry cannot be written.
async fn audit_proxy_login(
    ctx: &AuthContext,
    service: AccountId,
    target: &str,
    mechanism: &str,
    origin: &LoginOrigin,
) -> Result<(), AuthError> {
    let (by, address) = (origin.service.title(), origin.address);
    let text = format!("acts as {} by {mechanism} ({by}) from {address}", escaped(target));
    let written = ctx.directory.change(Actor::Account(service), Change::Audit(text));
    let down =
        |cause: String| AuthError::DirectoryDown(format!("cannot write to the audit log: {cause}"));
    match timeout(AUDIT_TIMEOUT, written).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(down(error.to_string())),
        Err(_) => Err(down("timed out".to_owned())),
    }
}

/// Returns all proxy grants.
pub(crate) fn list_grants(directory: &dyn DirectoryAccess) -> Vec<(AccountId, ProxyGrant)> {
    directory
        .get_all::<StoredProxyGrant>()
        .into_iter()
        .map(|(id, grant)| (id, grant.into()))
        .collect()
}

/// Returns the change that stores a proxy grant, or revokes it if `grant` is `None`.
pub(crate) fn grant_change(account: AccountId, grant: Option<&ProxyGrant>) -> Change {
    Change::put_or_remove(account, grant.map(StoredProxyGrant::from).as_ref())
}

#[cfg(test)]
mod tests {
    use posthouse_directory::DocumentSpace;

    use super::*;
    use crate::{
        Authenticator, Step,
        fake::{MemoryDirectory, authenticator, origin, user},
    };

    fn with_rights(name: &str, rights: Rights, account: Account) -> Account {
        let mut account = Account { name: name.to_owned(), ..account };
        if let posthouse_directory::AccountKind::User(user) = &mut account.kind {
            user.rights = rights;
        }
        account
    }

    /// Authenticates with PLAIN as `authcid` and requests the authorization identity `authzid`.
    async fn plain(
        auth: &Authenticator,
        authcid: &str,
        authzid: &str,
    ) -> Result<Identity, AuthError> {
        let mut exchange = auth.start("PLAIN", origin(Service::Imap, true)).unwrap();
        match exchange.step(format!("{authzid}\0{authcid}\0secret").as_bytes()).await {
            Step::Done { identity, .. } => Ok(identity),
            Step::Failed(reason) => Err(reason),
            Step::Challenge(_) => panic!("a challenge"),
        }
    }

    #[tokio::test]
    async fn proxy_login_requires_grant_and_is_audited() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let verifier = auth.hash_password("secret").await;
        for (name, rights) in [
            ("tool", Rights::None),
            ("root-tool", Rights::Full),
            ("no-rights", Rights::None),
            ("anna", Rights::None),
            ("boss", Rights::OwnDomain),
        ] {
            fake.put(with_rights(name, rights, user(name, Some(verifier.clone()))));
        }
        let mut gone = user("gone", None);
        gone.state = posthouse_directory::AccountState::Disabled("left".to_owned());
        fake.put(gone);
        let id = |name: &str| fake.accounts.lock().iter().find(|a| a.name == name).unwrap().id;
        let actor = || Actor::System("test".into());
        let everywhere = ProxyGrant::default();
        for name in ["tool", "root-tool"] {
            auth.set_proxy(actor(), id(name), Some(&everywhere)).await.unwrap();
        }
        assert_eq!(auth.proxies().len(), 2);
        for (authcid, authzid, expected) in [
            ("tool", "anna", Ok("anna")),
            ("tool", "", Ok("tool")),
            ("tool", "tool", Ok("tool")),
            ("tool", "boss", Err("not_authorized")),
            ("tool", "nobody", Err("not_authorized")),
            ("tool", "gone", Err("disabled")),
            ("root-tool", "boss", Ok("boss")),
            ("no-rights", "anna", Err("not_authorized")),
            ("anna", "tool", Err("not_authorized")),
        ] {
            let before = fake.audit.lock().len();
            let got = plain(&auth, authcid, authzid).await;
            let acted = got.as_ref().is_ok_and(|identity| identity.proxy_user.is_some());
            let got = got.as_ref().map(|i| i.account.name.as_str()).map_err(AuthError::label);
            assert_eq!(got, expected, "{authcid} as {authzid}");
            assert_eq!(
                acted,
                got.is_ok() && !["", authcid].contains(&authzid),
                "{authcid} as {authzid}"
            );
            let written = fake.audit.lock()[before..].to_vec();
            assert_eq!(written.len(), usize::from(acted), "{written:?}");
            assert!(
                written.iter().all(|line| line.contains(authzid) && line.contains("192.0.2.1"))
            );
        }
        // The target's administrative rights are not inherited.
        let boss = plain(&auth, "root-tool", "boss").await.unwrap();
        assert_eq!(boss.rights, Rights::None);
        assert_eq!(boss.proxy_user.unwrap().name, "root-tool");

        let open = auth.watch_session(
            &plain(&auth, "tool", "anna").await.unwrap(),
            &origin(Service::Imap, true),
        );
        assert_eq!(open.check(), Ok(()));
        auth.set_proxy(actor(), id("tool"), None).await.unwrap();
        assert_eq!(open.check(), Err(crate::SessionEndReason::ProxyRevoked));
        let ended = tokio::time::timeout(Duration::from_secs(10), open.ended()).await;
        assert_eq!(ended, Ok(crate::SessionEndReason::ProxyRevoked), "what is open ends by itself");
        assert!(plain(&auth, "tool", "anna").await.is_err());
        fake.set_down(true);
        assert_eq!(plain(&auth, "root-tool", "anna").await.unwrap_err().label(), "directory_down");
    }

    #[tokio::test]
    async fn group_grant_can_be_limited_to_networks() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let verifier = auth.hash_password("secret").await;
        for name in ["tool", "anna"] {
            fake.put(user(name, Some(verifier.clone())));
        }
        let id = |name: &str| fake.accounts.lock().iter().find(|a| a.name == name).unwrap().id;
        let group = AccountId(posthouse_directory::new_id());
        fake.groups.lock().insert(id("tool"), vec![group]);
        fake.documents
            .lock()
            .insert((DocumentSpace::Networks, b"office".to_vec()), "192.0.2.0/24".into());
        for (networks, allowed) in [
            ("", true),
            ("192.0.2.0/24", true),
            ("10.0.0.0/8, 192.0.2.1", true),
            ("10.0.0.0/8", false),
            ("nonsense", false),
            ("@office", true),
            ("10.0.0.0/8, @office", true),
            ("@nobody", false),
        ] {
            let grant = ProxyGrant { networks: networks.to_owned(), ..ProxyGrant::default() };
            auth.set_proxy(Actor::System("test".into()), group, Some(&grant)).await.unwrap();
            assert_eq!(plain(&auth, "tool", "anna").await.is_ok(), allowed, "{networks}");
        }
    }

    #[tokio::test]
    async fn grant_can_be_limited_to_users_and_services() {
        let fake = MemoryDirectory::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let verifier = auth.hash_password("secret").await;
        for name in ["tool", "anna", "ben"] {
            fake.put(user(name, Some(verifier.clone())));
        }
        let find = |name: &str| fake.accounts.lock().iter().find(|a| a.name == name).cloned();
        let [tool, anna, ben] = ["tool", "anna", "ben"].map(|name| find(name).unwrap());
        let (team, nobody) = (posthouse_directory::new_id(), posthouse_directory::new_id());
        fake.groups.lock().insert(anna.id, vec![AccountId(team)]);
        let actor = || Actor::System("test".into());
        let grant = |services: &[&str], accounts: &[Uuid], domains: &[Uuid]| ProxyGrant {
            services: services.iter().map(|word| (*word).to_owned()).collect(),
            accounts: accounts.to_vec(),
            domains: domains.to_vec(),
            ..ProxyGrant::default()
        };
        for (grant, as_anna, as_ben) in [
            (grant(&[], &[], &[]), true, true),
            (grant(&["imap", "pop3"], &[], &[]), true, true),
            (grant(&["smtp"], &[], &[]), false, false),
            (grant(&[], &[ben.id.0], &[]), false, true),
            (grant(&[], &[team], &[]), true, false),
            (grant(&[], &[], &[anna.domain.0]), true, ben.domain == anna.domain),
            // A deleted account or domain matches no target.
            (grant(&[], &[nobody], &[]), false, false),
            (grant(&[], &[], &[nobody]), false, false),
        ] {
            assert_eq!(grant.problem(), None);
            auth.set_proxy(actor(), tool.id, Some(&grant)).await.unwrap();
            assert_eq!(auth.proxies(), [(tool.id, grant.clone())]);
            for (target, allowed) in [("anna", as_anna), ("ben", as_ben)] {
                let got = plain(&auth, "tool", target).await;
                assert_eq!(got.is_ok(), allowed, "{grant:?} as {target}");
            }
        }
        // An open session ends when the grant stops covering its target.
        auth.set_proxy(actor(), tool.id, Some(&grant(&[], &[team], &[]))).await.unwrap();
        let identity = plain(&auth, "tool", "anna").await.unwrap();
        let open = auth.watch_session(&identity, &origin(Service::Imap, true));
        assert_eq!(open.check(), Ok(()));
        auth.set_proxy(actor(), tool.id, Some(&grant(&[], &[ben.id.0], &[]))).await.unwrap();
        assert_eq!(open.check(), Err(crate::SessionEndReason::ProxyRevoked));
        assert_eq!(grant(&["http"], &[], &[]).problem().map(|p| p.0), Some("services"));
        assert_eq!(grant(&[], &vec![team; 101], &[]).problem().map(|p| p.0), Some("accounts"));
    }
}
