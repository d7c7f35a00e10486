//! Acting as somebody else (RFC 4422 §2: the authorization identity): a service account, such as a migration tool or a gateway,
//! opens the mailboxes of others with its own name and secret. Every use is in the audit log before it takes effect.

use std::{net::IpAddr, sync::Arc};

use posthouse_directory::{
    Account, AccountId, Actor, Change, ChangeError, Rights, Space, network_names,
    networks as parse_networks,
};
use serde::{Deserialize, Serialize};
use tokio::time::{Duration, timeout};
use uuid::Uuid;

use crate::{
    Identity, Origin, Reason, Service,
    decide::{admission::Admission, delegates},
    grant::Grant,
    ground::Ground,
    hourly::Hourly,
    people::People,
    reason::escaped,
};

/// How long a sign-on waits for its line in the audit log.
const PATIENCE: Duration = Duration::from_secs(5);
/// Longest list of networks in bytes.
const MAX_NETWORKS: usize = 4_096;
/// Most users and groups, and most domains, of one right.
const MAX_TARGETS: usize = 100;

/// The right of an account, or of the members of a group, to act as others: from where, for what, and as whom.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProxyGrant {
    /// From where: networks, addresses and groups such as `@office`, with commas between them; empty: from everywhere.
    pub networks: String,
    /// For which services, by [`Service::word`]; empty: for all that know authorization identities.
    pub services: Vec<String>,
    /// As these users, and as members of these groups, nested ones too. With [`ProxyGrant::domains`] empty, too: as everybody.
    pub accounts: Vec<Uuid>,
    /// As the users of these domains.
    pub domains: Vec<Uuid>,
}

/// Services whose sign-on has a field for whom to act as.
pub(crate) const PROXY_SERVICES: &[Service] =
    &[Service::Imap, Service::Pop3, Service::Submission, Service::Ldap];

/// What stands in the directory. Older programs know `networks` alone, and a list that they cannot read allows nothing: with them
/// a limited right is none, not an unlimited one.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Kept {
    networks: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    limited: Option<ProxyGrant>,
}

const FOR_NEWER_PROGRAMS: &str = "limited, see below";

impl ProxyGrant {
    /// What is wrong with it, in words: field and sentence.
    pub fn problem(&self) -> Option<(&'static str, String)> {
        if self.networks.len() > MAX_NETWORKS {
            return Some(("networks", format!("at most {MAX_NETWORKS} bytes")));
        }
        if let Err(text) = network_names(&self.networks) {
            return Some(("networks", text));
        }
        let known = |word: &&String| PROXY_SERVICES.iter().any(|service| service.word() == **word);
        if let Some(word) = self.services.iter().find(|word| !known(word)) {
            return Some(("services", format!("nobody can act as others by {word:?}")));
        }
        let many = |list: &[Uuid]| list.len() > MAX_TARGETS;
        let text = || format!("at most {MAX_TARGETS}: use a group");
        match (many(&self.accounts), many(&self.domains)) {
            (true, _) => Some(("accounts", text())),
            (_, true) => Some(("domains", text())),
            _ => None,
        }
    }

    fn read(text: &str) -> Option<Self> {
        let Kept { networks, limited } = serde_json::from_str(text).ok()?;
        Some(limited.unwrap_or(Self { networks, ..Self::default() }))
    }

    fn write(&self) -> serde_json::Result<String> {
        let old = Self { networks: self.networks.clone(), ..Self::default() };
        let kept = match *self == old {
            true => Kept { networks: old.networks, limited: None },
            false => Kept { networks: FOR_NEWER_PROGRAMS.to_owned(), limited: Some(self.clone()) },
        };
        serde_json::to_string(&kept)
    }

    /// Whether it counts for this place. A list of networks that cannot be read allows nothing.
    fn covers(&self, people: &dyn People, service: Service, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let inside = self.networks.trim().is_empty()
            || parse_networks(&people.without_names(&self.networks))
                .is_ok_and(|networks| networks.iter().any(|network| network.contains(&address)));
        inside && (self.services.is_empty() || self.services.iter().any(|s| s == service.word()))
    }

    /// Whether it opens the mailbox of `target`, who is in these groups.
    fn opens(&self, target: &Account, groups: impl FnOnce() -> Vec<AccountId>) -> bool {
        if self.accounts.is_empty() && self.domains.is_empty() {
            return true;
        }
        self.domains.contains(&target.domain.0)
            || self.accounts.contains(&target.id.0)
            || (!self.accounts.is_empty()
                && groups().iter().any(|group| self.accounts.contains(&group.0)))
    }
}

/// Whether `account` may act as `target` at this place: its directory lets it open the mailbox, or it has a right, of its own or of a group.
pub(crate) fn may_act(
    ground: &Ground,
    account: AccountId,
    target: &Account,
    (service, address): (Service, IpAddr),
) -> bool {
    if delegates::is_delegate(ground, account, target.id) {
        return true;
    }
    let granted =
        |id: AccountId| ProxyGrant::read(&ground.people.document(Space::Proxy, id.0.as_bytes())?);
    std::iter::once(account)
        .chain(ground.people.groups(account))
        .filter_map(granted)
        .filter(|grant| grant.covers(&*ground.people, service, address))
        .any(|grant| grant.opens(target, || ground.people.groups(target.id)))
}

/// Lets people act as others.
pub(crate) struct Acting {
    admission: Arc<Admission>,
    /// Who opened which shared mailbox, as far as it was written down.
    openings: Hourly<(AccountId, AccountId)>,
}

impl Acting {
    pub(crate) fn new(admission: Arc<Admission>) -> Self {
        Self { admission, openings: Hourly::default() }
    }

    /// Whom a proven identity acts as, as the client asked by `authzid` (empty: itself).
    pub(crate) async fn act(
        &self,
        identity: Identity,
        authzid: &str,
        origin: &Origin,
    ) -> Result<Identity, Reason> {
        // LDAP says `u:` before a name (RFC 4513 §5.2.1.8)
        let user = authzid.strip_prefix("u:").filter(|_| origin.service == Service::Ldap);
        let authzid = user.unwrap_or(authzid);
        if authzid.is_empty() {
            return Ok(identity);
        }
        let ground = &self.admission.ground;
        let people = &ground.people;
        let mut authzid = ground.full_name(authzid, origin);
        // With a ticket, programs send here what the user has entered as his name.
        if let Some((own, mailbox)) = delegates::split(ground, &authzid, origin)
            && people.login(&own).is_some_and(|own| own.id == identity.account.id)
        {
            authzid = mailbox;
        }
        let named = people.login(&authzid).or_else(|| people.principal(&authzid));
        if named.as_ref().is_some_and(|account| account.id == identity.account.id) {
            return Ok(identity);
        }
        let refused = || Reason::NotAuthorized(escaped(&authzid));
        let named = named.ok_or_else(refused)?;
        if !may_act(ground, identity.account.id, &named, (origin.service, origin.address)) {
            return Err(refused());
        }
        // Its second factor is not asked for: it is not the target who signs on.
        let target = self.admission.opened(named, identity.mechanism, origin)?;
        if target.rights != Rights::None && identity.rights != Rights::Full {
            return Err(refused());
        }
        let service = identity.account;
        if delegates::is_delegate(ground, service.id, target.account.id) {
            delegates::note(ground, &self.openings, (&service, &target.account), origin);
        } else {
            let name = &target.account.name;
            record(ground, service.id, name, identity.mechanism.name(), origin).await?;
        }
        metrics::counter!("posthouse_auth_proxy_total").increment(1);
        tracing::warn!(
            target: "security", service = origin.service.kerberos_name(), address = %origin.address,
            name = %escaped(&service.name), acts_as = %escaped(&target.account.name), "acts as somebody else"
        );
        // It ends with the service account's own sign-on and right. Whoever acts as an administrator reads mail, and administers nothing.
        let grant = Grant { acting: Some(Box::new(identity.grant)), ..target.grant.clone() };
        Ok(Identity { rights: Rights::None, acting: Some(service), grant, ..target })
    }
}

/// Nobody acts without a trace: where the audit log cannot be written, the sign-on fails.
async fn record(
    ground: &Ground,
    service: AccountId,
    target: &str,
    mechanism: &str,
    origin: &Origin,
) -> Result<(), Reason> {
    let (by, address) = (origin.service.title(), origin.address);
    let text = format!("acts as {} by {mechanism} ({by}) from {address}", escaped(target));
    let written = ground.people.change(Actor::Account(service), Change::Audit(text));
    let down = |why: String| Reason::DirectoryDown(format!("the audit log: {why}"));
    match timeout(PATIENCE, written).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(down(error.to_string())),
        Err(_) => Err(down("no answer in time".to_owned())),
    }
}

/// Who may act as others.
pub(crate) fn all(people: &dyn People) -> Vec<(AccountId, ProxyGrant)> {
    let read = |(key, text): (Vec<u8>, Arc<str>)| {
        let id = <[u8; 16]>::try_from(key).ok()?;
        Some((AccountId(Uuid::from_bytes(id)), ProxyGrant::read(&text)?))
    };
    people.documents(Space::Proxy, &[]).into_iter().filter_map(read).collect()
}

/// The change that grants the right to act as others, or takes it back.
pub(crate) fn granting(
    account: AccountId,
    grant: Option<&ProxyGrant>,
) -> Result<Change, ChangeError> {
    let value = grant.map(ProxyGrant::write).transpose();
    let value = value.map_err(|error| ChangeError::Storage(error.to_string()))?;
    let key = account.0.as_bytes().to_vec();
    Ok(Change::PutDocument { space: Space::Proxy, key, value })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Authenticator, Step,
        fake::{Fake, authenticator, origin, user},
    };

    fn with_rights(name: &str, rights: Rights, account: Account) -> Account {
        let mut account = Account { name: name.to_owned(), ..account };
        if let posthouse_directory::Kind::User(user) = &mut account.kind {
            user.rights = rights;
        }
        account
    }

    /// PLAIN with the service account's password, as somebody.
    async fn plain(auth: &Authenticator, who: &str, as_whom: &str) -> Result<Identity, Reason> {
        let mut exchange = auth.start("PLAIN", origin(Service::Imap, true)).unwrap();
        match exchange.step(format!("{as_whom}\0{who}\0secret").as_bytes()).await {
            Step::Done { identity, .. } => Ok(identity),
            Step::Failed(reason) => Err(reason),
            Step::Challenge(_) => panic!("a challenge"),
        }
    }

    #[tokio::test]
    async fn only_who_has_the_right_acts_as_others_and_each_use_is_written_down() {
        let fake = Fake::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let verifier = auth.hash_password("secret").await;
        for (name, rights) in [
            ("tool", Rights::None),
            ("root-tool", Rights::Full),
            ("stranger", Rights::None),
            ("anna", Rights::None),
            ("boss", Rights::OwnDomain),
        ] {
            fake.put(with_rights(name, rights, user(name, Some(verifier.clone()))));
        }
        let mut gone = user("gone", None);
        gone.state = posthouse_directory::State::Disabled("left".to_owned());
        fake.put(gone);
        let id = |name: &str| fake.accounts.lock().iter().find(|a| a.name == name).unwrap().id;
        let actor = || Actor::System("test".into());
        let everywhere = ProxyGrant::default();
        for name in ["tool", "root-tool"] {
            auth.set_proxy(actor(), id(name), Some(&everywhere)).await.unwrap();
        }
        assert_eq!(auth.proxies().len(), 2);
        for (who, as_whom, expected) in [
            ("tool", "anna", Ok("anna")),
            ("tool", "", Ok("tool")),
            ("tool", "tool", Ok("tool")),
            ("tool", "boss", Err("not_authorized")),
            ("tool", "nobody", Err("not_authorized")),
            ("tool", "gone", Err("disabled")),
            ("root-tool", "boss", Ok("boss")),
            ("stranger", "anna", Err("not_authorized")),
            ("anna", "tool", Err("not_authorized")),
        ] {
            let before = fake.audit.lock().len();
            let got = plain(&auth, who, as_whom).await;
            let acted = got.as_ref().is_ok_and(|identity| identity.acting.is_some());
            let got = got.as_ref().map(|i| i.account.name.as_str()).map_err(Reason::label);
            assert_eq!(got, expected, "{who} as {as_whom}");
            assert_eq!(acted, got.is_ok() && !["", who].contains(&as_whom), "{who} as {as_whom}");
            let written = fake.audit.lock()[before..].to_vec();
            assert_eq!(written.len(), usize::from(acted), "{written:?}");
            assert!(
                written.iter().all(|line| line.contains(as_whom) && line.contains("192.0.2.1"))
            );
        }
        // what it administers stays behind
        let boss = plain(&auth, "root-tool", "boss").await.unwrap();
        assert_eq!(boss.rights, Rights::None);
        assert_eq!(boss.acting.unwrap().name, "root-tool");

        let open =
            auth.watch(&plain(&auth, "tool", "anna").await.unwrap(), &origin(Service::Imap, true));
        assert_eq!(open.check(), Ok(()));
        auth.set_proxy(actor(), id("tool"), None).await.unwrap();
        assert_eq!(open.check(), Err(crate::Ended::ProxyRevoked));
        let ended = tokio::time::timeout(Duration::from_secs(10), open.ended()).await;
        assert_eq!(ended, Ok(crate::Ended::ProxyRevoked), "what is open ends by itself");
        assert!(plain(&auth, "tool", "anna").await.is_err());
        fake.set_down(true);
        assert_eq!(plain(&auth, "root-tool", "anna").await.unwrap_err().label(), "directory_down");
    }

    #[tokio::test]
    async fn the_right_may_be_a_groups_and_hold_in_some_networks_only() {
        let fake = Fake::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let verifier = auth.hash_password("secret").await;
        for name in ["tool", "anna"] {
            fake.put(user(name, Some(verifier.clone())));
        }
        let id = |name: &str| fake.accounts.lock().iter().find(|a| a.name == name).unwrap().id;
        let group = AccountId(posthouse_directory::fresh_id());
        fake.groups.lock().insert(id("tool"), vec![group]);
        fake.documents.lock().insert((Space::Networks, b"office".to_vec()), "192.0.2.0/24".into());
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
    async fn the_right_may_hold_for_some_users_and_services_only() {
        let fake = Fake::new();
        let (auth, _folder) = authenticator(fake.clone()).await;
        let verifier = auth.hash_password("secret").await;
        for name in ["tool", "anna", "ben"] {
            fake.put(user(name, Some(verifier.clone())));
        }
        let find = |name: &str| fake.accounts.lock().iter().find(|a| a.name == name).cloned();
        let [tool, anna, ben] = ["tool", "anna", "ben"].map(|name| find(name).unwrap());
        let (team, nobody) = (posthouse_directory::fresh_id(), posthouse_directory::fresh_id());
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
            // what was removed opens nothing
            (grant(&[], &[nobody], &[]), false, false),
            (grant(&[], &[], &[nobody]), false, false),
        ] {
            assert_eq!(grant.problem(), None);
            auth.set_proxy(actor(), tool.id, Some(&grant)).await.unwrap();
            assert_eq!(auth.proxies(), [(tool.id, grant.clone())]);
            for (whom, allowed) in [("anna", as_anna), ("ben", as_ben)] {
                let got = plain(&auth, "tool", whom).await;
                assert_eq!(got.is_ok(), allowed, "{grant:?} as {whom}");
            }
            // a program that knows networks alone does not take a limited right for an unlimited one
            let text = fake.document(Space::Proxy, tool.id.0.as_bytes()).unwrap();
            let old: serde_json::Value = serde_json::from_str(&text).unwrap();
            let unlimited = parse_networks(old["networks"].as_str().unwrap()).is_ok();
            assert_eq!(unlimited, grant == ProxyGrant::default(), "{text}");
        }
        // what is open ends when the right no longer reaches that far
        auth.set_proxy(actor(), tool.id, Some(&grant(&[], &[team], &[]))).await.unwrap();
        let identity = plain(&auth, "tool", "anna").await.unwrap();
        let open = auth.watch(&identity, &origin(Service::Imap, true));
        assert_eq!(open.check(), Ok(()));
        auth.set_proxy(actor(), tool.id, Some(&grant(&[], &[ben.id.0], &[]))).await.unwrap();
        assert_eq!(open.check(), Err(crate::Ended::ProxyRevoked));
        assert_eq!(grant(&["http"], &[], &[]).problem().map(|p| p.0), Some("services"));
        assert_eq!(grant(&[], &vec![team; 101], &[]).problem().map(|p| p.0), Some("accounts"));
    }
}
