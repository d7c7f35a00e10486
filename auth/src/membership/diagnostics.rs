//! Health checks that detect problems before they make logins fail. Each finding has a cause and a
//! remedy.

use posthouse_cluster::Timestamp;
use posthouse_directory::{SourceKind, SourceSpec, SourceTls, key};
use posthouse_sources::{
    BindMethod, SourceError, SourceOptions, Watermark,
    join::{self, AES_ONLY, AccountState, DomainProbe, JoinError, JoinTarget, MAX_SKEW, Machine},
};

use super::{
    MachineAccount, Membership,
    controller_health::READ_ONLY_REMEDY,
    findings::{CheckStatus, DoctorFinding, Findings},
    services, trust,
};
use crate::{Service, mechanism::SIEVE_SERVICE_NAME, verify::keytab::KeytabEntry};

/// The clock skew above which a warning is reported, in seconds.
const SKEW_WARNING_SECS: i64 = 60;
/// The number of days by which a machine password may exceed its maximum age before the health
/// check warns about it.
const PASSWORD_GRACE_DAYS: i64 = 7;
/// The maximum number of sync conflicts that are reported for one source.
const MAX_CONFLICTS: usize = 50;

impl Membership {
    /// Checks everything that authentication depends on, and stores the problems for the admin
    /// console.
    pub async fn doctor(&self) -> Vec<DoctorFinding> {
        let findings = self.run_checks().await;
        self.store_findings(&findings).await;
        findings
    }

    async fn run_checks(&self) -> Vec<DoctorFinding> {
        let mut all = vec![self.keytab_finding()];
        all.extend(self.ntlm_finding().await);
        let sources = self.directory.sources();
        for spec in sources.iter().filter(|spec| spec.enabled) {
            let uses_ldap = spec.kind.uses_ldap();
            let mut findings =
                Findings::new(if uses_ldap { &spec.directory_domain } else { &spec.name });
            if uses_ldap {
                self.check_sync(spec, &mut findings);
                self.check_each_controller(spec, &mut findings).await;
            }
            self.check_conflicts(spec, &mut findings);
            let relies_on_trust = self.check_trust(spec, &mut findings).await;
            if uses_ldap && !relies_on_trust && self.machine_account(spec.id).is_none() {
                self.check_keys(spec, &mut findings).await;
            }
            if spec.kind == SourceKind::ActiveDirectory
                && self.check_controllers(spec, &mut findings).await
            {
                match self.machine_account(spec.id) {
                    Some(member) => self.check_account(spec, member, &mut findings).await,
                    None if relies_on_trust => {}
                    None => findings.add(
                        "account",
                        CheckStatus::Warning,
                        "this cluster has no machine account in the Active Directory domain, so \
                         keys are not rotated automatically"
                            .to_owned(),
                        "Join the Active Directory domain: posthouse directory join.",
                    ),
                }
            }
            all.append(&mut findings.all);
        }
        all
    }

    /// Checks the Netlogon secure channel, which NTLM needs for mapped users. Returns `None` if
    /// NTLM is disabled.
    async fn ntlm_finding(&self) -> Option<DoctorFinding> {
        if self.directory.text(key::NTLM_NETWORKS).trim().is_empty() {
            return None;
        }
        let inner = &self.auth.inner;
        let (verdict, detail, remedy) = if inner.domain.names().is_none() {
            let detail = "NTLM is enabled, but this cluster has not joined an Active Directory \
                 domain, so only local users can sign in with NTLM";
            let remedy = "Join the Active Directory domain (posthouse directory join), or disable \
                 NTLM (auth.ntlm.networks).";
            (CheckStatus::Warning, detail.to_owned(), remedy)
        } else {
            match inner.domain.check(inner).await {
                Ok(controller) => {
                    (CheckStatus::Ok, format!("{controller} verifies NTLM sign-ins"), "")
                }
                Err(failure) => {
                    let detail =
                        format!("no domain controller can verify NTLM sign-ins: {failure}");
                    let remedy = "Allow the nodes to reach TCP ports 135 and 49152 to 65535 (RPC) \
                         on the domain controllers, or disable NTLM (auth.ntlm.networks).";
                    (CheckStatus::Failed, detail, remedy)
                }
            }
        };
        let remedy = remedy.to_owned();
        Some(DoctorFinding { check: "ntlm", directory: String::new(), verdict, detail, remedy })
    }

    fn keytab_finding(&self) -> DoctorFinding {
        let entries = self.auth.keytab().len();
        let (verdict, detail, remedy) = if entries > 0 {
            (CheckStatus::Ok, format!("{entries} keys are in use on this node"), "")
        } else if self.directory.ldap_sources().is_empty() {
            (
                CheckStatus::Ok,
                "no LDAP directory is connected, so Kerberos is not in use".to_owned(),
                "",
            )
        } else {
            let remedy =
                "Join the Active Directory domain, or upload a keytab: posthouse auth put-keytab.";
            (
                CheckStatus::Warning,
                "there is no keytab, so users cannot sign in with Kerberos".to_owned(),
                remedy,
            )
        };
        DoctorFinding {
            check: "keytab",
            directory: String::new(),
            verdict,
            detail,
            remedy: remedy.to_owned(),
        }
    }

    /// Checks that an externally created keytab has keys for every service for which clients
    /// request tickets.
    async fn check_keys(&self, spec: &SourceSpec, findings: &mut Findings) {
        let Some(acceptor) = self.auth.inner.keytabs.acceptor() else {
            if spec.tls == SourceTls::Kerberos {
                let detail =
                    "passwords cannot be verified, because Kerberos sealing needs a keytab";
                let remedy = "Join the Active Directory domain: posthouse directory join.";
                findings.add("keys", CheckStatus::Failed, detail.to_owned(), remedy);
            }
            return;
        };
        let options = SourceOptions::load(&self.directory, spec.id).unwrap_or_default();
        let realm = options.realm_for(&spec.directory_domain);
        let local: Vec<&KeytabEntry> =
            acceptor.keytab.entries.iter().filter(|entry| entry.realm == realm).collect();
        if local.is_empty() && spec.kind == SourceKind::Ldap {
            // A generic LDAP directory need not have a Kerberos realm, so having no keys for it is
            // not a problem.
            return;
        }
        let client_host = self.directory.client_host_name();
        let missing = missing_principals(client_host.as_deref(), &self.hosts(&[]), &local);
        if missing.is_empty() {
            let good = format!("the keytab has keys for all services in {realm}");
            match spec.kind {
                SourceKind::ActiveDirectory => self.test_keytab(spec, good, findings).await,
                _ => findings.ok("keys", good),
            }
            return;
        }
        let detail = format!(
            "the keytab has no keys in {realm} for {}, so tickets for these principals are \
             rejected",
            missing.join(", ")
        );
        let remedy = match spec.kind {
            SourceKind::ActiveDirectory => {
                "Join the Active Directory domain (posthouse directory join), or add the keys to \
                 the keytab (see posthouse directory commands)."
            }
            _ => {
                "Create the keys with posthouse directory keys, or see posthouse directory \
                 commands."
            }
        };
        findings.add("keys", CheckStatus::Warning, detail, remedy);
    }

    fn check_sync(&self, spec: &SourceSpec, findings: &mut Findings) {
        if !spec.problem.is_empty() {
            let remedy = "Fix the reported error. Until then, changes in the directory are not \
                 synchronised.";
            findings.add("reading", CheckStatus::Failed, spec.problem.clone(), remedy);
        } else if spec.watermark.as_deref().is_none_or(|mark| Watermark::decode(mark).is_none()) {
            let remedy = "Wait for the synchronisation, or start it: posthouse source sync.";
            let detail = "the first full synchronisation has not finished yet".to_owned();
            findings.add("reading", CheckStatus::Warning, detail, remedy);
        } else {
            let count = self.directory.accounts_of(spec.id).len();
            findings.ok("reading", format!("{count} accounts are synchronised"));
        }
    }

    fn check_conflicts(&self, spec: &SourceSpec, findings: &mut Findings) {
        let conflicts = self.directory.conflicts(spec.id);
        let omitted = conflicts.len().saturating_sub(MAX_CONFLICTS);
        for conflict in conflicts.into_iter().take(MAX_CONFLICTS) {
            findings.add("conflicts", CheckStatus::Warning, conflict.message, &conflict.remedy);
        }
        if omitted > 0 {
            let detail = format!("{omitted} more conflicts are not shown");
            let remedy = "List all conflicts: posthouse source list.";
            findings.add("conflicts", CheckStatus::Warning, detail, remedy);
        }
    }

    /// Checks the domain controllers, the clock and the certificate. Returns `false` if no
    /// controller is usable for further checks.
    async fn check_controllers(&self, spec: &SourceSpec, findings: &mut Findings) -> bool {
        let pinned = self.replace_pin_with_cas(spec).await;
        let changed = self.source(spec.id);
        let spec = changed.as_deref().unwrap_or(spec);
        match join::probe_domain(&JoinTarget::from_source(spec), self.now()).await {
            Err(error) => {
                let (detail, remedy) = (error.to_string(), error.remedy());
                findings.add("controllers", CheckStatus::Failed, detail, &remedy);
                false
            }
            Ok(probe) => {
                let count = probe.controllers.len();
                findings.ok(
                    "controllers",
                    format!("{count} found; {} is responding", probe.controller),
                );
                let pinned = pinned.as_ref().map(|(cause, remedy)| (cause.as_str(), *remedy));
                trust::check_certificate(&probe, &spec.ca, pinned, self.now(), findings);
                check_clock(&probe, findings);
                probe.trusted
            }
        }
    }

    async fn check_account(
        &self,
        spec: &SourceSpec,
        member: MachineAccount,
        findings: &mut Findings,
    ) {
        let machine = member.machine;
        let Some(password) = self.decrypt_password(&machine.current) else {
            let detail =
                "the stored password of the machine account cannot be decrypted on this node";
            let remedy = "Join the Active Directory domain again with --replace.";
            findings.add("account", CheckStatus::Failed, detail.to_owned(), remedy);
            return;
        };
        // The stored `machine.hosts` lacks a new name as long as another account holds its SPNs.
        let wanted = join::service_principals(&self.hosts(&machine.names), &services());
        let target = JoinTarget::from_source(spec);
        let passwords = self.auth.bind_password(spec).unwrap_or_else(|| password.as_str().into());
        let queried =
            join::read_account_state(&target, &machine.account, &passwords, &wanted, self.now())
                .await;
        let state = match queried {
            Ok(state) => state,
            Err(error) => {
                let remedy = "If the machine account was reset or deleted, join again with \
                     --replace. Otherwise, check the clocks and port 88 on the domain controllers.";
                let is_outage = matches!(error, JoinError::Source(SourceError::Unreachable { .. }));
                let remedy = if is_outage { READ_ONLY_REMEDY } else { remedy };
                findings.add("account", CheckStatus::Failed, error.to_string(), remedy);
                return;
            }
        };
        findings.ok("account", format!("{} can authenticate ({})", machine.account, state.dn));
        findings.ok("bind", describe_bind(&state));
        check_key_version(&machine, &state, findings);
        check_spns(&machine, &state, &wanted, findings);
        check_encryption_types(&state, findings);
        let days = self.directory.integer(key::MACHINE_PASSWORD_DAYS);
        check_password_age(&state, days, self.now(), findings);
        let keytab = self.auth.secret(super::KEYTAB).unwrap_or_default();
        // The controller that answered may not have replicated the current password yet.
        let key = machine.keys().find(|key| key.kvno == state.kvno);
        let password = key.and_then(|key| self.decrypt_password(key)).unwrap_or(password);
        let controllers = vec![state.controller.clone()];
        let queried = SourceSpec { controllers, ..spec.clone() };
        match self.test_login_as(&queried, &machine.principal(), &password, &keytab).await {
            Ok(principal) => {
                findings.ok("sign-on", format!("a ticket for {principal} was accepted"))
            }
            Err(error) => {
                let remedy =
                    "Check port 88 on the domain controllers, the clocks, and the findings above.";
                findings.add(
                    "sign-on",
                    CheckStatus::Failed,
                    format!("the test sign-in failed: {error}"),
                    remedy,
                );
            }
        }
    }
}

/// Returns the service principals that clients request and that are missing from `entries`. The
/// client host name is always checked. Without one, the nodes' own host names are checked, unless
/// the keytab names another host, in which case clients are assumed to connect to that host.
fn missing_principals(
    client_host: Option<&str>,
    nodes: &[String],
    entries: &[&KeytabEntry],
) -> Vec<String> {
    let services =
        [Service::Imap, Service::Submission, Service::Pop3, Service::Ldap, Service::Http];
    let host_of = |entry: &&KeytabEntry| match entry.name.as_slice() {
        [service, host] => services
            .iter()
            .any(|one| one.accepted_names().iter().any(|name| name.eq_ignore_ascii_case(service)))
            .then(|| host.to_lowercase()),
        _ => None,
    };
    let mut hosts: Vec<String> = entries.iter().filter_map(host_of).collect();
    if let Some(client_host) = client_host {
        hosts.push(client_host.to_owned());
    } else if hosts.iter().all(|host| nodes.contains(host)) {
        hosts.extend_from_slice(nodes);
    }
    hosts.sort_unstable();
    hosts.dedup();
    let has = |host: &str, name: &str| {
        entries.iter().any(|entry| match entry.name.as_slice() {
            [service, of] => service.eq_ignore_ascii_case(name) && of.eq_ignore_ascii_case(host),
            _ => false,
        })
    };
    let mut missing = Vec::new();
    for host in &hosts {
        let lacks = |one: &&Service| !one.accepted_names().iter().any(|name| has(host, name));
        let names = services.iter().filter(lacks).map(|one| one.kerberos_name());
        missing.extend(names.map(|name| format!("{name}/{host}")));
    }
    missing
}

fn check_clock(probe: &DomainProbe, findings: &mut Findings) {
    let remedy =
        "Synchronise this node and the domain controllers with the same time servers (NTP).";
    let Some(skew) = probe.skew else { return };
    let detail =
        format!("this node's clock differs from the domain controller's by {} seconds", skew.abs());
    match skew.abs() {
        more if more > MAX_SKEW => findings.add("clock", CheckStatus::Failed, detail, remedy),
        more if more > SKEW_WARNING_SECS => {
            findings.add("clock", CheckStatus::Warning, detail, remedy)
        }
        _ => findings.ok("clock", detail),
    }
}

/// Names the LDAP bind method. The fallback is not a fault, because TLS protects it too and older
/// Samba versions accept no other method over TLS by default.
fn describe_bind(state: &AccountState) -> String {
    let method = match &state.bind {
        BindMethod::Kerberos => "a Kerberos bind".to_owned(),
        BindMethod::Sealed => "Kerberos sealing".to_owned(),
        BindMethod::Simple => "a simple bind".to_owned(),
        BindMethod::SimpleFallback(error) => {
            format!("a simple bind because Kerberos failed: {error}")
        }
    };
    format!("the LDAP connection to {} uses {method}", state.controller)
}

fn check_key_version(machine: &Machine, state: &AccountState, findings: &mut Findings) {
    let (local, remote) = (machine.current.kvno, state.kvno);
    if remote == 0 || local == remote {
        findings.ok(
            "key version",
            format!("the keytab and the directory both have key version {local}"),
        );
    } else if machine.previous.iter().any(|key| key.kvno == remote) {
        let detail = format!("{} has not yet replicated key version {local}", state.controller);
        findings.ok("key version", detail);
    } else {
        let detail =
            format!("the directory has key version {remote}, but the keytab has version {local}");
        let remedy = "Rotate the machine account password: posthouse directory rotate-key.";
        findings.add("key version", CheckStatus::Failed, detail, remedy);
    }
}

/// Returns the severity of a missing or duplicate SPN. Accounts that older versions created lack
/// the ManageSieve SPN, which does not affect access to mail.
fn spn_severity(principal: &str) -> CheckStatus {
    match principal.split_once('/') {
        Some((service, _)) if service.eq_ignore_ascii_case(SIEVE_SERVICE_NAME) => {
            CheckStatus::Warning
        }
        _ => CheckStatus::Failed,
    }
}

fn check_spns(machine: &Machine, state: &AccountState, wanted: &[String], findings: &mut Findings) {
    let has = |name: &&String| state.principals.iter().any(|p| p.eq_ignore_ascii_case(name));
    let missing: Vec<&str> = wanted.iter().filter(|name| !has(name)).map(String::as_str).collect();
    if !missing.is_empty() {
        let commands: Vec<String> =
            missing.iter().map(|name| format!("setspn -S {name} {}", machine.computer())).collect();
        let detail = format!("service principal names are missing: {}", missing.join(", "));
        let remedy = format!(
            "Run posthouse directory set-names --user Administrator, or run on a domain \
             controller: {}",
            commands.join("; ")
        );
        let verdict = missing.iter().copied().map(spn_severity).max();
        findings.add("names", verdict.unwrap_or(CheckStatus::Failed), detail, &remedy);
    }
    for conflict in &state.conflicts {
        let detail =
            format!("{} belongs to {} ({})", conflict.principal, conflict.account, conflict.dn);
        let remedy = format!("setspn -D {} {}", conflict.principal, conflict.account);
        findings.add("names", spn_severity(&conflict.principal), detail, &remedy);
    }
    if missing.is_empty() && state.conflicts.is_empty() {
        findings.ok(
            "names",
            format!("{} service principal names are registered, with no duplicates", wanted.len()),
        );
    }
}

fn check_encryption_types(state: &AccountState, findings: &mut Findings) {
    match state.etypes {
        Some(etypes) if etypes & AES_ONLY == AES_ONLY && etypes & !AES_ONLY & 0x7 == 0 => {
            findings.ok("encryption", "AES only".to_owned());
        }
        other => {
            let detail = format!(
                "msDS-SupportedEncryptionTypes is {}: domain controllers may issue tickets that \
                 Posthouse rejects",
                other.map_or_else(|| "not set".to_owned(), |value| value.to_string())
            );
            let remedy = "Set it to 24 (AES-128 and AES-256) on the machine account.";
            findings.add("encryption", CheckStatus::Warning, detail, remedy);
        }
    }
}

fn check_password_age(state: &AccountState, days: u64, now: Timestamp, findings: &mut Findings) {
    let Some(set) = state.password_set else { return };
    let old = ((now.0 / 1_000) as i64 - set).max(0) / 86_400;
    let detail = format!("the machine account password is {old} days old");
    if days > 0 && old > days as i64 + PASSWORD_GRACE_DAYS {
        let remedy =
            "See the log for why it was not rotated. To retry, run posthouse directory rotate-key.";
        findings.add("password", CheckStatus::Warning, detail, remedy);
    } else {
        findings.ok("password", detail);
    }
}

#[cfg(test)]
mod tests {
    use posthouse_sources::join::{MachineKey, SpnConflict};

    use super::*;

    #[test]
    fn keytab_is_checked_for_missing_principals() {
        let all = ["imap", "smtp", "pop", "ldap", "HTTP"];
        let some = ["imap", "SMTPSVC", "ldap", "http"];
        let of = |host: &str, names: &[&str]| -> Vec<KeytabEntry> {
            let entry = |name: &&str| KeytabEntry {
                name: vec![(*name).to_owned(), host.to_owned()],
                realm: "OD.TEST".into(),
                kvno: 1,
                etype: 18,
            };
            names.iter().map(entry).collect()
        };
        let nodes = ["n1.test".to_owned(), "n2.test".to_owned()];
        for (entries, missing) in [
            ([of("n1.test", &all), of("n2.test", &all)].concat(), &[][..]),
            ([of("n1.test", &all), of("n2.test", &some)].concat(), &["pop/n2.test"]),
            (
                of("n1.test", &all),
                &["imap/n2.test", "smtp/n2.test", "pop/n2.test", "ldap/n2.test", "HTTP/n2.test"],
            ),
            // All nodes share one host name.
            (of("mail.test", &all), &[]),
            (of("mail.test", &some), &["pop/mail.test"]),
        ] {
            let entries: Vec<&KeytabEntry> = entries.iter().collect();
            assert_eq!(missing_principals(None, &nodes, &entries), missing);
        }
        assert_eq!(missing_principals(None, &nodes, &[]).len(), 10);
        let entries = of("mail.test", &all);
        let entries: Vec<&KeytabEntry> = entries.iter().collect();
        assert!(missing_principals(Some("mail.test"), &nodes, &entries).is_empty());
        let missing = missing_principals(Some("new.test"), &nodes, &entries);
        assert_eq!(missing, all.map(|service| format!("{service}/new.test")));
    }

    #[test]
    fn account_without_the_managesieve_spn_gets_a_warning_with_the_command() {
        let machine = Machine { account: "POSTHOUSE$".into(), ..Machine::default() };
        let wanted = join::service_principals(&["m.test".to_owned()], &services());
        for (absent, verdict) in
            [(&["sieve/"][..], CheckStatus::Warning), (&["sieve/", "imap/"], CheckStatus::Failed)]
        {
            let mut principals = wanted.clone();
            principals.retain(|name| !absent.iter().any(|prefix| name.starts_with(prefix)));
            let state = AccountState { principals, ..AccountState::default() };
            let mut findings = Findings::new("");
            check_spns(&machine, &state, &wanted, &mut findings);
            let finding = &findings.all[0];
            assert_eq!(finding.verdict, verdict);
            assert!(finding.remedy.contains("setspn -S sieve/m.test POSTHOUSE"), "{finding:?}");
        }
    }

    #[test]
    fn account_problems_are_reported_with_remedy() {
        let machine = Machine {
            account: "POSTHOUSE$".into(),
            current: MachineKey { kvno: 2, ..MachineKey::default() },
            ..Machine::default()
        };
        let wanted = ["imap/m.test".to_owned(), "HTTP/m.test".to_owned()];
        let good = AccountState {
            kvno: 2,
            principals: wanted.to_vec(),
            etypes: Some(24),
            password_set: Some(1_000_000),
            ..AccountState::default()
        };
        let conflict = SpnConflict {
            principal: "imap/m.test".into(),
            account: "old".into(),
            dn: "CN=old".into(),
        };
        for (state, check, detail, remedy) in [
            (good.clone(), "", "", ""),
            (AccountState { kvno: 3, ..good.clone() }, "key version", "version 3", "rotate-key"),
            (
                AccountState { principals: vec!["IMAP/m.test".into()], ..good.clone() },
                "names",
                "HTTP/m.test",
                "setspn -S HTTP/m.test POSTHOUSE",
            ),
            (
                AccountState { conflicts: vec![conflict], ..good.clone() },
                "names",
                "belongs to old",
                "setspn -D imap/m.test old",
            ),
            (AccountState { etypes: Some(28), ..good.clone() }, "encryption", "28", "24"),
            (AccountState { etypes: None, ..good.clone() }, "encryption", "not set", "24"),
            (
                AccountState { password_set: Some(0), ..good.clone() },
                "password",
                "50 days",
                "rotate-key",
            ),
        ] {
            let mut findings = Findings::new("");
            check_key_version(&machine, &state, &mut findings);
            check_spns(&machine, &state, &wanted, &mut findings);
            check_encryption_types(&state, &mut findings);
            let now = Timestamp(if check == "password" { 50 } else { 20 } * 86_400_000);
            check_password_age(&state, 30, now, &mut findings);
            let bad: Vec<_> =
                findings.all.iter().filter(|f| f.verdict != CheckStatus::Ok).collect();
            if check.is_empty() {
                assert!(bad.is_empty(), "{bad:?}");
                continue;
            }
            assert_eq!(bad.len(), 1, "{check}: {bad:?}");
            assert_eq!(bad[0].check, check);
            assert!(bad[0].detail.contains(detail) && bad[0].remedy.contains(remedy), "{bad:?}");
        }
    }
}
