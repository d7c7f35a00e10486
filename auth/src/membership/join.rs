//! Joins a domain, given its name and an administrator's password. Either the cluster ends up as a
//! member, confirmed by a test login, or the external directory is left unchanged.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{
    Actor, Change, DomainId, Feature, SourceId, SourceKind, SourceSpec, SourceTls, new_id,
};
use posthouse_sources::join::{
    self, AccountSpec, DirectoryCredentials, JoinResult, JoinScope, JoinTarget, MAX_HOSTS, Machine,
    MachineKey, Preflight, computer_account_name, generate_machine_password,
};
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::{
    MachineAccount, Membership, MembershipError, run_to_completion, service_list, services,
};
use crate::verify::{
    kerberos::Acceptor,
    keytab::Keytab,
    password::{ControllerPool, by_kerberos},
};

/// The timeout of a test login.
const TEST_LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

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
    /// The search base. `None` keeps that of the domain's existing source.
    pub base: Option<String>,
    /// The filter that users must match. `None` keeps that of the domain's existing source.
    pub user_filter: Option<String>,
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

    /// Returns the connection settings for joining a domain. A domain that is already connected
    /// keeps its protection and its trusted certificates unless others are given. For a new one,
    /// the protection is chosen by what its controllers offer.
    pub async fn join_target(
        &self,
        domain: &str,
        controllers: Vec<String>,
        tls: Option<SourceTls>,
        ca: String,
    ) -> JoinTarget {
        let domain = domain.trim().trim_end_matches('.').to_lowercase();
        let existing = self.source_of_domain(&domain);
        let has_ca = !ca.trim().is_empty();
        let ca = existing.as_ref().filter(|_| !has_ca).map_or(ca, |spec| spec.ca.clone());
        let kept =
            existing.map(|spec| spec.tls).filter(|tls| !has_ca || *tls != SourceTls::Kerberos);
        let target = JoinTarget { domain, controllers, tls: SourceTls::Ldaps, ca };
        let tls = match tls.or(kept) {
            Some(tls) => tls,
            None if has_ca => SourceTls::Ldaps,
            None => join::select_protection(&target).await,
        };
        let ca = if tls == SourceTls::Kerberos { String::new() } else { target.ca };
        JoinTarget { tls, ca, ..target }
    }

    /// Returns the source that reads an Active Directory domain.
    pub fn source_of_domain(&self, domain: &str) -> Option<Arc<SourceSpec>> {
        self.directory.sources().into_iter().find(|spec| {
            spec.kind == SourceKind::ActiveDirectory
                && spec.directory_domain.eq_ignore_ascii_case(domain)
        })
    }

    /// Checks that the join would succeed, without changing anything. The source in the result reads
    /// what the join would synchronise.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn preflight(&self, request: &JoinRequest) -> Result<Preflight, MembershipError> {
        if request.target.tls == SourceTls::Kerberos
            && !self.directory.supports(Feature::KerberosSealing)
        {
            let text = "Kerberos sealing is available when all nodes have been updated";
            return Err(MembershipError::WriteFailed(text.to_owned()));
        }
        let (wanted, mail_domain) =
            (self.account_spec(request)?, self.mail_domain(request.mail_domain)?);
        let existing = self.source_of_domain(&request.target.domain);
        let scope = JoinScope {
            base: (request.base.clone())
                .or_else(|| existing.as_ref().map(|spec| spec.base.clone()))
                .unwrap_or_default(),
            user_filter: (request.user_filter.clone())
                .or_else(|| existing.as_ref().map(|spec| spec.user_filter.clone()))
                .unwrap_or_default(),
        };
        let (target, administrator) = (&request.target, &request.administrator);
        let mut checked =
            join::preflight(target, administrator, &wanted, &scope, self.now()).await?;
        let source = &mut checked.source;
        (source.id, source.domain) =
            existing.map_or((source.id, mail_domain), |spec| (spec.id, spec.domain));
        Ok(checked)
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
        let JoinTarget { domain, .. } = &request.target;
        tracing::info!(target: "config", domain, account = wanted.account, by = ?request.administrator.user,
            "joining Active Directory domain");
        let (target, administrator) = (&request.target, &request.administrator);
        let mut password = generate_machine_password();
        let checked = self.preflight(&request).await?;
        if request.replace
            && let Some(member) = self.find_machine_account(domain, &wanted.account)
        {
            password = self.stage_password(&actor, member, password).await?;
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
        match self.complete_join(actor, &request, &wanted, &made, checked, &password).await {
            Ok(report) => Ok(report),
            Err(error) if made.created => {
                let target = target_at_controller(target, &made);
                let left = join::undo_join(&target, administrator, &wanted.account, &error).await;
                Err(left.map_or(error, MembershipError::from))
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
        checked: Preflight,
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
        // The other controllers have not yet replicated the account.
        let controller_target = target_at_controller(&request.target, made);
        let at_controller = controller_target.to_source_spec("");
        let tested =
            self.test_login_as(&at_controller, &machine.principal(), password, &keytab).await;
        let test_principal = tested.map_err(MembershipError::TestLoginFailed)?;
        let (ca, pin_warning) =
            self.discover_cas(&controller_target, &machine.bind_name(), password).await;
        let trusts = join::list_trusts(&controller_target, &machine.bind_name(), password)
            .await
            .unwrap_or_default();
        let JoinScope { base, user_filter } = checked.scope;
        let spec = self.source_spec(request, &machine, checked.source.domain);
        let spec = SourceSpec { ca, base, user_filter, ..spec };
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
        if checked.source.tls != request.target.tls {
            warnings.push(format!(
                "{} may sign in only with Kerberos, so its connection used Kerberos sealing; the \
                 directory connection uses TLS",
                request.administrator.user
            ));
        }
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
        let mut spec = self.source_of_domain(&machine.domain).map_or_else(
            || SourceSpec {
                directory_domain: machine.domain.clone(),
                tls: request.target.tls,
                ..SourceSpec::new(
                    SourceId(new_id()),
                    domain,
                    machine.domain.clone(),
                    SourceKind::ActiveDirectory,
                )
            },
            |spec| spec.as_ref().clone(),
        );
        spec.controllers.clone_from(&request.target.controllers);
        spec.tls = request.target.tls;
        spec.ca.clone_from(&request.target.ca);
        spec.enabled = true;
        spec
    }

    /// Obtains a ticket as `principal` from a controller of `source` for one of the keytab's
    /// services, and verifies it with the keytab.
    pub(super) async fn test_login_as(
        &self,
        source: &SourceSpec,
        principal: &str,
        password: &str,
        keytab: &[u8],
    ) -> Result<String, String> {
        let (keytab, folder) = (Keytab::parse(keytab)?, self.auth.inner.options.folder.clone());
        let acceptor = tokio::task::spawn_blocking(move || Acceptor::new(keytab, &folder)).await;
        let acceptor = Arc::new(acceptor.map_err(|error| error.to_string())??);
        // The test must also try the controllers that sign-ins currently skip.
        let (pool, deadline) = (ControllerPool::default(), Instant::now() + TEST_LOGIN_TIMEOUT);
        let verified =
            by_kerberos::verify_password(&pool, source, principal, password, acceptor, deadline);
        let client = verified.await.map_err(|error| error.into_auth_error().to_string())?;
        Ok(client.principal)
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

/// Returns the target restricted to the domain controller that performed the join.
fn target_at_controller(target: &JoinTarget, made: &JoinResult) -> JoinTarget {
    let is_that_host = |configured: &&String| join::controller_host(configured) == made.controller;
    // A configured entry may include a port.
    let controller = target.controllers.iter().find(is_that_host).unwrap_or(&made.controller);
    JoinTarget { controllers: vec![controller.clone()], ..target.clone() }
}
