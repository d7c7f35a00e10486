//! Joins a domain, given its name and an administrator's password. Either the cluster ends up as a
//! member, confirmed by a test login, or the external directory is left unchanged.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{Actor, Change, DomainId, SourceId, SourceKind, SourceSpec, new_id};
use posthouse_sources::join::{
    self, AccountSpec, DirectoryCredentials, JoinResult, JoinTarget, MAX_HOSTS, Machine,
    MachineKey, computer_account_name, generate_machine_password,
};
use zeroize::Zeroizing;

use super::{
    MachineAccount, Membership, MembershipError, run_to_completion, service_list, services,
};
use crate::verify::{
    kerberos::{self, Acceptor, Realm},
    keytab::Keytab,
};

/// The maximum number of test logins. Other domain controllers may not have replicated the account
/// yet.
const MAX_TEST_ATTEMPTS: u32 = 6;
/// The delay between test logins.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// The timeout of one test login.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// The parameters of a domain join.
#[derive(Clone)]
pub struct JoinRequest {
    /// The domain to join.
    pub target: JoinTarget,
    /// The account that performs the join. It needs the right to create computer objects in the
    /// container.
    pub administrator: DirectoryCredentials,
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
    pub test_principal: String,
    /// The entries of the keytab.
    pub keytab: Vec<String>,
    /// The domains that the joined domain trusts. Their users need separate sources.
    pub trusts: Vec<String>,
    /// Warnings for the administrator.
    pub warnings: Vec<String>,
}

impl Membership {
    /// Returns the machine account to request from the directory.
    pub(super) fn account_spec(
        &self,
        request: &JoinRequest,
    ) -> Result<AccountSpec, MembershipError> {
        let hosts = self.hosts(&request.names);
        if hosts.len() > MAX_HOSTS {
            return Err(MembershipError::TooManyHosts(MAX_HOSTS));
        }
        Ok(AccountSpec {
            account: computer_account_name(&request.computer)?,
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
        run_to_completion(async move {
            let lease = this.lease().await?;
            let joined = this.join_locked(actor, request).await;
            drop(lease);
            joined
        })
        .await
    }

    async fn join_locked(
        &self,
        actor: Actor,
        request: JoinRequest,
    ) -> Result<JoinReport, MembershipError> {
        let wanted = self.account_spec(&request)?;
        let mail_domain = self.mail_domain(request.mail_domain)?;
        if !self.auth.inner.directory.supports_documents() {
            let text =
                "some nodes of the cluster run a version that does not support machine accounts";
            return Err(MembershipError::WriteFailed(text.to_owned()));
        }
        let JoinTarget { domain, .. } = &request.target;
        tracing::info!(target: "config", domain, account = wanted.account, by = ?request.administrator.user,
            "joining Active Directory domain");
        let (target, administrator) = (&request.target, &request.administrator);
        let mut password = generate_machine_password();
        if request.replace {
            join::preflight(target, administrator, &wanted, self.now()).await?;
            if let Some(member) = self.find_machine_account(domain, &wanted.account) {
                password = self.stage_password(&actor, member, password).await?;
            }
        }
        let wrap_takeover_error = |error: MembershipError| match request.replace {
            true => {
                let (account, error) = (wanted.account.clone(), Box::new(error));
                MembershipError::TakeoverIncomplete { account, error }
            }
            false => error,
        };
        let made =
            join::create_account(target, administrator, &wanted, &password, self.now()).await;
        let made = made.map_err(|error| wrap_takeover_error(error.into()))?;
        // The test login and the first binds use the KDC that created the account. Others may not
        // have replicated it yet, and DNS need not list any controller.
        let kdcs = vec![join::controller_host(&made.controller)];
        self.set_joining_realm(Some((made.domain.to_uppercase(), kdcs))).await;
        let joined =
            self.complete_join(actor, &request, &wanted, &made, mail_domain, &password).await;
        self.set_joining_realm(None).await;
        match joined {
            Ok(report) => Ok(report),
            Err(error) if made.created => {
                let controller_target = target_at_controller(target, &made.controller);
                let removed =
                    join::remove_account(&controller_target, administrator, &wanted.account);
                if let Err(problem) = removed.await {
                    tracing::warn!(target: "warning", account = wanted.account, %problem,
                        "cannot delete the machine account after a failed join");
                }
                Err(error)
            }
            Err(error) => Err(wrap_takeover_error(error)),
        }
    }

    /// Returns the machine account if the cluster already has it.
    fn find_machine_account(&self, domain: &str, account: &str) -> Option<MachineAccount> {
        self.machine_accounts().into_iter().find(|MachineAccount { machine, .. }| {
            machine.domain.eq_ignore_ascii_case(domain)
                && machine.account.eq_ignore_ascii_case(account)
        })
    }

    /// Stores the new password of an existing machine account as pending, and returns the password
    /// to set in the external directory. If a password is already pending, that one is returned
    /// instead, because the directory may already have it. If the join is interrupted,
    /// [`Membership::maintain`] determines which password the directory has.
    async fn stage_password(
        &self,
        actor: &Actor,
        member: MachineAccount,
        password: Zeroizing<String>,
    ) -> Result<Zeroizing<String>, MembershipError> {
        let MachineAccount { source, mut machine } = member;
        if let Some(pending) = machine.pending.as_ref().and_then(|key| self.decrypt_password(key)) {
            return Ok(pending);
        }
        machine.pending = Some(self.new_key(machine.current.kvno.saturating_add(1), &password));
        machine.previous.retain(|key| self.decrypt_password(key).is_some());
        // The pending password is stored only if the current one can be decrypted, because the
        // keytab that is stored with it needs the keys of both.
        if self.decrypt_password(&machine.current).is_some() {
            self.store_machine(actor.clone(), source, &machine, Vec::new()).await?;
        }
        Ok(password)
    }

    async fn complete_join(
        &self,
        actor: Actor,
        request: &JoinRequest,
        wanted: &AccountSpec,
        made: &JoinResult,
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
            current: self.new_key(made.kvno, password),
            pending: None,
            previous: self.previous_keys(made, &wanted.account),
            joined: now.0,
        };
        let keytab = self.build_keytab(&machine).await?;
        let test_principal = self.test_login(&machine, password, &keytab).await?;
        let controller_target = target_at_controller(&request.target, &made.controller);
        let (ca, pin_warning) =
            self.discover_cas(&controller_target, &machine.bind_name(), password).await;
        let trusts = join::list_trusts(&controller_target, &machine.bind_name(), password)
            .await
            .unwrap_or_default();
        let spec = SourceSpec { ca, ..self.source_spec(request, &machine, mail_domain) };
        let spec = self.with_machine_bind(&spec, &machine, password);
        let probe =
            SourceSpec { controllers: controller_target.controllers.clone(), ..spec.clone() };
        let source = spec.id;
        let text = format!(
            "joined the Active Directory domain {} as {} using the credentials of {}",
            machine.domain, machine.account, request.administrator.user
        );
        let others = vec![Change::PutSource(Box::new(spec)), Change::Audit(text)];
        self.store_machine(actor, source, &machine, others).await?;
        tracing::info!(target: "security", domain = machine.domain, account = machine.account, proven = test_principal,
            "joined Active Directory domain");
        let mut warnings = made.warnings.clone();
        warnings.extend(pin_warning);
        let states = Box::pin(posthouse_sources::check_account_states(&probe, password)).await;
        warnings.extend(states.unwrap_or_else(|error| {
            Some(format!("cannot check whether the users are readable: {}", error.explain()))
        }));
        if !made.missing.is_empty() {
            warnings.push(missing(&machine));
        }
        let keytab = self.auth.keytab();
        Ok(JoinReport {
            source,
            machine,
            created: made.created,
            test_principal,
            keytab,
            trusts,
            warnings,
        })
    }

    /// Configures the Kerberos library with the KDCs of a realm that has no source yet.
    async fn set_joining_realm(&self, realm: Option<Realm>) {
        let inner = self.auth.inner.clone();
        let update = move || inner.realms.set_joining(&*inner.directory, realm);
        let _ = tokio::task::spawn_blocking(update).await;
    }

    /// Returns the keys that the account had before the takeover, which are needed for tickets that
    /// clients still hold.
    fn previous_keys(&self, made: &JoinResult, account: &str) -> Vec<MachineKey> {
        let Some(MachineAccount { machine, .. }) = self.find_machine_account(&made.domain, account)
        else {
            return Vec::new();
        };
        if made.created {
            return Vec::new();
        }
        let until = self.overlap_end();
        let mut keys = vec![MachineKey { until, ..machine.current }];
        keys.extend(machine.previous);
        keys.retain(|key| key.kvno != made.kvno && self.decrypt_password(key).is_some());
        keys
    }

    pub(super) fn mail_domain(
        &self,
        requested: Option<DomainId>,
    ) -> Result<DomainId, MembershipError> {
        let domains = self.directory.domains();
        let found = domains.iter().find(|d| requested.map_or(d.primary, |id| d.id == id));
        found.map(|domain| domain.id).ok_or(MembershipError::NoDomain)
    }

    /// Returns the sync configuration for the joined Active Directory domain: the existing one,
    /// updated from the request, or a new one.
    fn source_spec(
        &self,
        request: &JoinRequest,
        machine: &Machine,
        domain: DomainId,
    ) -> SourceSpec {
        let sources = self.directory.sources();
        let existing = sources.iter().find(|spec| {
            spec.kind == SourceKind::ActiveDirectory
                && spec.directory_domain.eq_ignore_ascii_case(&machine.domain)
        });
        let mut spec = existing.map_or_else(
            || SourceSpec {
                id: SourceId(new_id()),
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
                removal_threshold_percent: SourceSpec::DEFAULT_REMOVAL_THRESHOLD,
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
    pub(super) async fn test_login(
        &self,
        machine: &Machine,
        password: &str,
        keytab: &[u8],
    ) -> Result<String, MembershipError> {
        let mut problem = String::new();
        for attempt in 0..MAX_TEST_ATTEMPTS {
            if attempt > 0 {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            match self.test_login_once(machine, password, keytab).await {
                Ok(principal) => return Ok(principal),
                Err(error) => problem = error,
            }
            tracing::debug!(target: "debug", attempt, problem, "test login has not succeeded yet");
        }
        Err(MembershipError::TestLoginFailed(problem))
    }

    pub(super) async fn test_login_once(
        &self,
        machine: &Machine,
        password: &str,
        keytab: &[u8],
    ) -> Result<String, String> {
        self.test_login_as(&machine.principal(), password, keytab).await
    }

    /// Obtains a ticket as `principal` for the keytab's first service in the same realm, and
    /// verifies it with the keytab.
    pub(super) async fn test_login_as(
        &self,
        principal: &str,
        password: &str,
        keytab: &[u8],
    ) -> Result<String, String> {
        let folder = self.auth.inner.options.folder.clone();
        let (principal, password) = (principal.to_owned(), Zeroizing::new(password.to_owned()));
        let keytab = Zeroizing::new(keytab.to_vec());
        let work = self.auth.inner.kdc_pool.run(move || {
            let acceptor = Acceptor::new(Keytab::parse(&keytab)?, &folder)?;
            let proven = kerberos::verify_password(&principal, &password, Arc::new(acceptor));
            let principal = proven.map(|client| client.principal);
            principal.map_err(|verify_error| verify_error.into_auth_error().to_string())
        });
        match tokio::time::timeout(ATTEMPT_TIMEOUT, work).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) => Err("the node is too busy".to_owned()),
            Err(_) => Err("no KDC responded".to_owned()),
        }
    }
}

/// Returns a warning that lists the SPNs that could not be set, with the commands that set them.
pub(super) fn missing(machine: &Machine) -> String {
    let names =
        machine.missing.iter().map(|name| format!("setspn -S {name} {}", machine.computer()));
    format!(
        "some service principal names could not be registered because of insufficient \
         permissions; tickets for them are rejected until an Active Directory administrator runs: \
         {}",
        names.collect::<Vec<_>>().join("; ")
    )
}

/// Returns the target restricted to one domain controller.
fn target_at_controller(target: &JoinTarget, controller: &str) -> JoinTarget {
    JoinTarget { controllers: vec![controller.to_owned()], ..target.clone() }
}
