//! Joins a domain, given its name and an administrator's password. Either the cluster ends up as a
//! member, confirmed by a test login, or the external directory is left unchanged.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{Actor, Change, DomainId, SourceId, SourceKind, SourceSpec, fresh_id};
use posthouse_sources::join::{
    self, Administrator, MAX_HOSTS, Machine, MachineKey, Made, Target, Wanted, account_of,
    machine_password,
};
use zeroize::Zeroizing;

use super::{Member, Membership, MembershipError, service_list, services, whole};
use crate::prove::{
    kerberos::{self, Acceptor, Realm},
    keytab::Keytab,
};

/// The maximum number of test logins. Other domain controllers may not have replicated the account
/// yet.
const TRIES: u32 = 6;
/// The delay between test logins.
const PAUSE: Duration = Duration::from_secs(3);
/// The timeout of one test login.
const TRY: Duration = Duration::from_secs(10);

/// The parameters of a domain join.
#[derive(Clone)]
pub struct JoinRequest {
    /// The domain to join.
    pub target: Target,
    /// The account that performs the join. It needs the right to create computer objects in the
    /// container.
    pub administrator: Administrator,
    /// The mail domain into which accounts are mapped. The default is the primary domain.
    pub mail_domain: Option<DomainId>,
    /// The NetBIOS name of the machine account.
    pub computer: String,
    /// The container for the account. If it is empty, the directory's default container is used.
    pub ou: String,
    /// Host names in addition to those of the nodes.
    pub names: Vec<String>,
    /// Whether an existing account with this name may be taken over.
    pub replace: bool,
}

/// The result of a domain join.
#[derive(Clone, Debug)]
pub struct JoinReport {
    /// The source that now syncs the directory using the machine account.
    pub source: SourceId,
    /// The stored account data.
    pub machine: Machine,
    /// Whether the account is new.
    pub created: bool,
    /// The principal that was used for the test login.
    pub proven: String,
    /// The entries of the keytab.
    pub keytab: Vec<String>,
    /// The domains that the joined domain trusts. Their users need separate sources.
    pub trusts: Vec<String>,
    /// Warnings for the administrator.
    pub warnings: Vec<String>,
}

impl Membership {
    /// Returns the machine account to request from the directory.
    pub(super) fn wanted(&self, request: &JoinRequest) -> Result<Wanted, MembershipError> {
        let hosts = self.hosts(&request.names);
        if hosts.len() > MAX_HOSTS {
            return Err(MembershipError::TooManyHosts(MAX_HOSTS));
        }
        Ok(Wanted {
            account: account_of(&request.computer)?,
            ou: request.ou.clone(),
            hosts,
            services: services(),
            replace: request.replace,
        })
    }

    /// Joins the domain.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn join(
        &self,
        actor: Actor,
        request: JoinRequest,
    ) -> Result<JoinReport, MembershipError> {
        let this = self.clone();
        whole(async move {
            let lease = this.lease().await?;
            let joined = this.join_alone(actor, request).await;
            drop(lease);
            joined
        })
        .await
    }

    async fn join_alone(
        &self,
        actor: Actor,
        request: JoinRequest,
    ) -> Result<JoinReport, MembershipError> {
        let wanted = self.wanted(&request)?;
        let mail_domain = self.mail_domain(request.mail_domain)?;
        if !self.auth.inner.people.keeps_documents() {
            let text = "not all nodes of the cluster have a program that knows machine accounts";
            return Err(MembershipError::NotWritten(text.to_owned()));
        }
        let Target { domain, .. } = &request.target;
        tracing::info!(target: "config", domain, account = wanted.account, by = ?request.administrator.user, "joining a directory");
        let (target, administrator) = (&request.target, &request.administrator);
        let mut password = machine_password();
        if request.replace {
            join::preflight(target, administrator, &wanted, self.now()).await?;
            if let Some(member) = self.known(domain, &wanted.account) {
                password = self.announce(&actor, member, password).await?;
            }
        }
        let half = |error: MembershipError| match request.replace {
            true => {
                let (account, error) = (wanted.account.clone(), Box::new(error));
                MembershipError::HalfTaken { account, error }
            }
            false => error,
        };
        let made = join::make(target, administrator, &wanted, &password, self.now()).await;
        let made = made.map_err(|error| half(error.into()))?;
        match self.take_up(actor, &request, &wanted, &made, mail_domain, &password).await {
            Ok(report) => Ok(report),
            Err(error) if made.created => {
                let there = at(target, &made.controller);
                let removed = join::remove(&there, administrator, &wanted.account);
                if let Err(problem) = removed.await {
                    tracing::warn!(target: "warning", account = wanted.account, %problem, "the account of a failed join stays in the directory");
                }
                Err(error)
            }
            Err(error) => Err(half(error)),
        }
    }

    /// Returns the machine account if the cluster already has it.
    fn known(&self, domain: &str, account: &str) -> Option<Member> {
        self.members().into_iter().find(|Member { machine, .. }| {
            machine.domain.eq_ignore_ascii_case(domain)
                && machine.account.eq_ignore_ascii_case(account)
        })
    }

    /// Stores the new password of an existing machine account as pending. If the join is
    /// interrupted, [`Membership::maintain`] determines which password the directory has. Returns
    /// the password to set, which is the already pending one if there is one, because that may be
    /// in effect.
    async fn announce(
        &self,
        actor: &Actor,
        member: Member,
        password: Zeroizing<String>,
    ) -> Result<Zeroizing<String>, MembershipError> {
        let Member { source, mut machine } = member;
        if let Some(pending) = machine.pending.as_ref().and_then(|key| self.open(key)) {
            return Ok(pending);
        }
        machine.pending = Some(self.key(machine.current.kvno.saturating_add(1), &password));
        machine.previous.retain(|key| self.open(key).is_some());
        // Without the current password, no keytab can be built for the pending one.
        if self.open(&machine.current).is_some() {
            self.keep(actor.clone(), source, &machine, Vec::new()).await?;
        }
        Ok(password)
    }

    async fn take_up(
        &self,
        actor: Actor,
        request: &JoinRequest,
        wanted: &Wanted,
        made: &Made,
        mail_domain: DomainId,
        password: &str,
    ) -> Result<JoinReport, MembershipError> {
        let now = self.now();
        let machine = Machine {
            account: wanted.account.clone(),
            dn: made.dn.clone(),
            domain: made.domain.clone(),
            netbios: made.netbios.clone(),
            names: request.names.clone(),
            hosts: wanted.hosts.clone(),
            services: service_list(),
            missing: made.missing.clone(),
            current: self.key(made.kvno, password),
            pending: None,
            previous: self.former(made, &wanted.account),
            joined: now.0,
        };
        let keytab = self.keytab_of(&machine).await?;
        // The test login uses the controller that created the account. Others may not have
        // replicated it yet, and DNS need not list any controller.
        self.joining(Some((machine.realm(), vec![join::host_of(&made.controller)]))).await;
        let proven = self.prove(&machine, password, &keytab).await;
        self.joining(None).await;
        let proven = proven?;
        let there = at(&request.target, &made.controller);
        let (ca, only_one) = self.authorities(&there, &machine.bind_name(), password).await;
        let trusts = join::trusts(&there, &machine.bind_name(), password).await.unwrap_or_default();
        let spec = SourceSpec { ca, ..self.spec_of(request, &machine, mail_domain) };
        let spec = self.bound(&spec, &machine, password);
        let source = spec.id;
        let text = format!(
            "joined the directory {} as {} by {}",
            machine.domain, machine.account, request.administrator.user
        );
        let others = vec![Change::PutSource(Box::new(spec)), Change::Audit(text)];
        self.keep(actor, source, &machine, others).await?;
        tracing::info!(target: "security", domain = machine.domain, account = machine.account, proven, "joined a directory");
        let mut warnings = made.warnings.clone();
        warnings.extend(only_one);
        if !made.missing.is_empty() {
            warnings.push(missing(&machine));
        }
        let keytab = self.auth.keytab();
        Ok(JoinReport { source, machine, created: made.created, proven, keytab, trusts, warnings })
    }

    /// Configures the Kerberos library with the KDCs of a realm that has no source yet.
    async fn joining(&self, realm: Option<Realm>) {
        let inner = self.auth.inner.clone();
        let tell = move || inner.realms.joining(&*inner.people, realm);
        let _ = tokio::task::spawn_blocking(tell).await;
    }

    /// Returns the keys that the account had before the takeover, which are needed for tickets that
    /// clients still hold.
    fn former(&self, made: &Made, account: &str) -> Vec<MachineKey> {
        let Some(Member { machine, .. }) = self.known(&made.domain, account) else {
            return Vec::new();
        };
        if made.created {
            return Vec::new();
        }
        let until = self.overlap();
        let mut keys = vec![MachineKey { until, ..machine.current }];
        keys.extend(machine.previous);
        keys.retain(|key| key.kvno != made.kvno && self.open(key).is_some());
        keys
    }

    pub(super) fn mail_domain(
        &self,
        wanted: Option<DomainId>,
    ) -> Result<DomainId, MembershipError> {
        let domains = self.directory.domains();
        let found = domains.iter().find(|d| wanted.map_or(d.primary, |id| d.id == id));
        found.map(|domain| domain.id).ok_or(MembershipError::NoDomain)
    }

    /// Returns the existing source for this directory, updated from the request, or a new one.
    fn spec_of(&self, request: &JoinRequest, machine: &Machine, domain: DomainId) -> SourceSpec {
        let sources = self.directory.sources();
        let present = sources.iter().find(|spec| {
            spec.kind == SourceKind::ActiveDirectory
                && spec.directory_domain.eq_ignore_ascii_case(&machine.domain)
        });
        let mut spec = present.map_or_else(
            || SourceSpec {
                id: SourceId(fresh_id()),
                name: machine.domain.clone(),
                kind: SourceKind::ActiveDirectory,
                domain,
                directory_domain: machine.domain.clone(),
                controllers: Vec::new(),
                tls: request.target.tls,
                ca: String::new(),
                bind_name: String::new(),
                bind_secret: Vec::new(),
                base: String::new(),
                user_filter: String::new(),
                removal_threshold_percent: SourceSpec::REMOVAL_THRESHOLD,
                enabled: true,
                watermark: None,
                problem: String::new(),
            },
            |spec| spec.as_ref().clone(),
        );
        spec.controllers.clone_from(&request.target.controllers);
        spec.tls = request.target.tls;
        spec.ca.clone_from(&request.target.ca);
        spec.enabled = true;
        spec
    }

    /// Obtains a ticket for one of the cluster's services as the machine account, and verifies it
    /// with the new keytab. Failed attempts are retried.
    pub(super) async fn prove(
        &self,
        machine: &Machine,
        password: &str,
        keytab: &[u8],
    ) -> Result<String, MembershipError> {
        let mut problem = String::new();
        for attempt in 0..TRIES {
            if attempt > 0 {
                tokio::time::sleep(PAUSE).await;
            }
            match self.prove_once(machine, password, keytab).await {
                Ok(principal) => return Ok(principal),
                Err(error) => problem = error,
            }
            tracing::debug!(target: "debug", attempt, problem, "no test sign-on yet");
        }
        Err(MembershipError::NotProven(problem))
    }

    pub(super) async fn prove_once(
        &self,
        machine: &Machine,
        password: &str,
        keytab: &[u8],
    ) -> Result<String, String> {
        self.prove_as(&machine.principal(), password, keytab).await
    }

    /// Obtains a ticket as `principal` for the keytab's first service in the same realm, and
    /// verifies it with the keytab.
    pub(super) async fn prove_as(
        &self,
        principal: &str,
        password: &str,
        keytab: &[u8],
    ) -> Result<String, String> {
        let folder = self.auth.inner.options.folder.clone();
        let (principal, password) = (principal.to_owned(), Zeroizing::new(password.to_owned()));
        let keytab = Zeroizing::new(keytab.to_vec());
        let work = self.auth.inner.kdc.run(move || {
            let acceptor = Acceptor::new(Keytab::parse(&keytab)?, &folder)?;
            let proven = kerberos::prove_password(&principal, &password, Arc::new(acceptor));
            let principal = proven.map(|client| client.principal);
            principal.map_err(|unproven| unproven.into_reason().to_string())
        });
        match tokio::time::timeout(TRY, work).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) => Err("there is too much to do".to_owned()),
            Err(_) => Err("no key distribution center answers".to_owned()),
        }
    }
}

/// Returns a warning that lists the SPNs that could not be set, with the commands that set them.
pub(super) fn missing(machine: &Machine) -> String {
    let names =
        machine.missing.iter().map(|name| format!("setspn -S {name} {}", machine.computer()));
    format!(
        "some service principal names could not be set for want of rights; tickets for them are refused until an administrator of the domain runs: {}",
        names.collect::<Vec<_>>().join("; ")
    )
}

/// Returns the target restricted to one domain controller.
fn at(target: &Target, controller: &str) -> Target {
    Target { controllers: vec![controller.to_owned()], ..target.clone() }
}
