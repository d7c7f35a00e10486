//! Creates a domain from the answers, atomically, with one replicated command.

use std::sync::Arc;

use posthouse_alerts::Channel;
use posthouse_auth::Authenticator;
use posthouse_cluster::{Timestamp, env::BoxFuture};
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, AliasInfo, Change, ChangeError, Domain, DomainId,
    GroupInfo, NodeInfo, Person, Rights, SettingChange, SourceId, SourceKind, SourceSpec, StoreId,
    StoreInfo, User, new_id,
};
use posthouse_filter::{spam_score::ScoringConfig, spamhaus};
use posthouse_store::{MailboxId, Quota};
use uuid::Uuid;

use crate::{
    Answers, DirectoryAnswers, DirectoryJoinError, DirectoryKind, GroupAnswers, InvalidAnswer,
    NodeState, Password, PendingConfiguration, UserAnswers, directory,
};

/// Opens this node's components as a new single-node cluster. It is called after the answers have
/// been validated, and a repeated call returns the same components.
pub trait NodeOpener: Send + Sync + 'static {
    /// Opens the components for a node that clients reach as `host`.
    fn open(&self, host: &str, site: &str) -> BoxFuture<Result<NodeState, String>>;

    /// Stores a sealed [`PendingConfiguration`] where the running node finds it.
    fn store_configuration(&self, _sealed: &[u8]) -> Result<(), String> {
        Err("this kind of setup cannot include a configuration".to_owned())
    }
}

/// A generated password, which is shown once.
#[derive(Clone, Debug)]
pub struct GeneratedPassword {
    /// The address of the user to whom the password belongs.
    pub address: String,
    pub password: Password,
}

/// The result of a successful setup.
#[derive(Clone, Debug, Default)]
pub struct SetupOutcome {
    pub generated: Vec<GeneratedPassword>,
    /// Descriptions of the steps that failed and can be completed later.
    pub warnings: Vec<String>,
    /// The machine account in the joined directory, such as `POSTHOUSE$ of ad.example.test`.
    pub joined: Option<String>,
}

/// The reason why setup failed without changing anything.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// Some answers are invalid.
    #[error("{}", .0.iter().map(|p| format!("{}: {}", p.field, p.message)).collect::<Vec<_>>().join("; "))]
    Invalid(Vec<InvalidAnswer>),
    /// The node is already set up, and is left unchanged.
    #[error("this node is already set up; nothing was changed")]
    AlreadySetUp,
    /// The data directory could not be opened.
    #[error("cannot open the node's data directory: {0}")]
    Open(String),
    /// The change to the replicated directory failed.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// The cluster refused this node or was unreachable.
    #[error("{0}")]
    Join(String),
    /// The external directory cannot be joined with these answers. Nothing was created locally or
    /// in the directory.
    #[error(transparent)]
    Directory(#[from] DirectoryJoinError),
    /// A file to which the answers refer cannot be used.
    #[error("{0}")]
    File(String),
}

/// Sets up the node.
pub async fn apply(answers: &Answers, opener: &dyn NodeOpener) -> Result<SetupOutcome, ApplyError> {
    apply_with_progress(answers, opener, &|_| {}).await
}

/// Sets up the node, and calls `progress` with a description of each stage.
pub async fn apply_with_progress(
    answers: &Answers,
    opener: &dyn NodeOpener,
    progress: &(dyn Fn(&'static str) + Send + Sync),
) -> Result<SetupOutcome, ApplyError> {
    let problems = answers.problems();
    if !problems.is_empty() {
        return Err(ApplyError::Invalid(problems));
    }
    if answers.join.is_some() {
        return Err(ApplyError::Join(
            "these answers are for joining a cluster; no domain was created".to_owned(),
        ));
    }
    let keytab = read_keytab(answers.directory.as_ref()).await?;
    if answers.directory.as_ref().is_some_and(DirectoryAnswers::creates_machine_account) {
        progress("Checking the directory");
    }
    let membership = directory::prepare_join(answers).await?;
    progress("Creating the domain");
    let parts = opener.open(&answers.host, answers.site()).await.map_err(ApplyError::Open)?;
    if parts.directory.is_set_up() {
        return Err(ApplyError::AlreadySetUp);
    }
    let mut builder = DomainBuilder::new(&parts);
    builder.add_all(answers).await;
    // It is stored before the domain exists, so that a power cut cannot lose it.
    if let Some(configuration) = &answers.configuration {
        let (domain, awaits_directory) = (builder.domain, answers.directory.is_some());
        let pending =
            PendingConfiguration { domain, awaits_directory, file: configuration.to_file() };
        let sealed = pending.seal(&parts.auth).map_err(|e| ApplyError::File(e.to_string()))?;
        opener.store_configuration(&sealed).map_err(ApplyError::File)?;
    }
    let DomainBuilder { changes, outcome, users, .. } = builder;
    let mut outcome = outcome;
    let actor = || Actor::System("setup".to_owned());
    let change = || parts.directory.change(actor(), Change::All(changes.clone()));
    create_domain(change, || parts.directory.is_set_up()).await?;
    for user in users {
        if let Err(error) = parts.stores.mailbox(MailboxId(user.0)).create(Quota::default()).await {
            outcome
                .warnings
                .push(format!("a mailbox could not be created and will be created later: {error}"));
        }
    }
    if let Some(keytab) = keytab
        && let Err(error) = parts.auth.put_keytab(actor(), &keytab).await
    {
        outcome.warnings.push(format!("the keytab was rejected: {error}"));
    }
    if let Some(ready) = membership {
        progress("Joining the Active Directory domain");
        match directory::join(&parts, ready).await {
            Ok(report) => {
                let machine = report.machine;
                outcome.joined = Some(format!("{} of {}", machine.account, machine.domain));
                outcome.warnings.extend(report.warnings);
            }
            Err(error) => {
                outcome
                    .warnings
                    .push(format!("joining the Active Directory domain failed: {error}"));
            }
        }
    }
    if let Some(credentials) =
        answers.directory.as_ref().and_then(DirectoryAnswers::key_administrator)
    {
        progress("Creating Kerberos service keys");
        if let Err(error) = directory::create_service_keys(&parts, credentials).await {
            outcome.warnings.push(format!("users cannot sign in with Kerberos yet: {error}"));
        }
    }
    Ok(outcome)
}

/// Submits the change that creates the domain, and retries after a timeout.
///
/// The node is the only voter, so a timeout means that the machine is slow, as a virtual machine on a busy host is during its first
/// boot. Nobody is there to start an unattended setup again. A change that timed out may still be applied, which counts as success.
async fn create_domain<F: Future<Output = Result<(), ChangeError>>>(
    submit: impl Fn() -> F,
    is_set_up: impl Fn() -> bool,
) -> Result<(), ChangeError> {
    const RETRIES: usize = 10;
    let mut result = submit().await;
    for _ in 0..RETRIES {
        if !matches!(result, Err(ChangeError::Unavailable(_) | ChangeError::NoQuorum(_))) {
            break;
        }
        result = submit().await.or_else(|error| if is_set_up() { Ok(()) } else { Err(error) });
    }
    result
}

async fn read_keytab(directory: Option<&DirectoryAnswers>) -> Result<Option<Vec<u8>>, ApplyError> {
    let Some(path) = directory.and_then(|d| d.keytab_file.as_ref()) else { return Ok(None) };
    let read = tokio::fs::read(path).await;
    read.map(Some).map_err(|e| ApplyError::File(format!("{} cannot be read: {e}", path.display())))
}

struct DomainBuilder<'a> {
    parts: &'a NodeState,
    now: Timestamp,
    domain: DomainId,
    changes: Vec<Change>,
    users: Vec<AccountId>,
    by_name: std::collections::HashMap<String, AccountId>,
    outcome: SetupOutcome,
}

impl<'a> DomainBuilder<'a> {
    fn new(parts: &'a NodeState) -> Self {
        Self {
            parts,
            now: parts.env.clock.now(),
            domain: DomainId(new_id()),
            changes: Vec::new(),
            users: Vec::new(),
            by_name: std::collections::HashMap::new(),
            outcome: SetupOutcome::default(),
        }
    }

    async fn add_all(&mut self, answers: &Answers) {
        self.changes.push(Change::PutDomain(Domain {
            id: self.domain,
            name: answers.domain.to_ascii_lowercase(),
            aliases: Vec::new(),
            primary: true,
            description: String::new(),
        }));
        self.changes.push(Change::PutNode(NodeInfo {
            id: self.parts.node,
            host: answers.host.to_ascii_lowercase(),
            site: answers.site().to_owned(),
            ..NodeInfo::default()
        }));
        self.changes.push(Change::PutStore(StoreInfo {
            id: StoreId(1),
            home: self.parts.node,
            replicas: vec![self.parts.node],
            ..StoreInfo::default()
        }));
        self.changes.extend(self.parts.directory.initial_settings());
        self.add_block_lists(answers);
        if !answers.alert_address.is_empty() {
            let channel = Channel::mail("External address", &answers.alert_address);
            self.changes.push(Change::put(new_id(), &channel));
        }
        self.add_user(&answers.administrator, Rights::Full, &answers.domain).await;
        for user in &answers.users {
            self.add_user(user, Rights::None, &answers.domain).await;
        }
        for group in &answers.groups {
            self.add_group(group);
        }
        for alias in &answers.aliases {
            let info = AliasInfo { targets: alias.targets.clone() };
            let account =
                self.account(&alias.name, &alias.name, Vec::new(), AccountKind::Alias(info));
            self.add(account);
        }
        // A directory that is joined with a machine account is not added here, because the join
        // itself adds it as an account source.
        if let Some(directory) = answers.directory.as_ref().filter(|d| !d.creates_machine_account())
        {
            let spec = source_spec(directory, self.domain, &self.parts.auth);
            self.changes.push(Change::PutSource(Box::new(spec)));
        }
    }

    fn add_block_lists(&mut self, answers: &Answers) {
        match answers.block_lists {
            Some(true) => {
                // The key has been validated with the other answers.
                for (kind, zone) in spamhaus::zones(answers.dqs_key()).into_iter().flatten() {
                    self.set(kind.setting(), &zone);
                }
            }
            Some(false) => {
                let config = ScoringConfig { lists_declined: true, ..ScoringConfig::default() };
                self.changes.push(Change::put(Uuid::nil(), &config));
            }
            None => {}
        }
    }

    fn set(&mut self, name: &str, value: &str) {
        let value = Some(serde_json::Value::from(value).to_string());
        self.changes.push(Change::Set(SettingChange { name: name.to_owned(), value }));
    }

    async fn add_user(&mut self, answers: &UserAnswers, rights: Rights, domain: &str) {
        let password = answers.password.clone().unwrap_or_else(|| {
            let password = Password::generate();
            let address = format!("{}@{domain}", answers.name);
            self.outcome.generated.push(GeneratedPassword { address, password: password.clone() });
            password
        });
        let password = self.parts.auth.new_password(password.expose()).await;
        let user = User {
            person: Person { phone: answers.phone.clone(), ..Person::default() },
            rights,
            store: Some(StoreId(1)),
            ..User::default()
        };
        let display_name = Some(&answers.display_name).filter(|name| !name.is_empty());
        let mut account = self.account(
            &answers.name,
            display_name.unwrap_or(&answers.name),
            Vec::new(),
            AccountKind::User(user),
        );
        let credential_changes = password.apply_to(&mut account);
        self.users.push(account.id);
        self.add(account);
        self.changes.extend(credential_changes);
    }

    fn add_group(&mut self, answers: &GroupAnswers) {
        let members = answers.members.iter().filter_map(|name| self.by_name.get(name).copied());
        let info = GroupInfo { members: members.collect(), rights: Rights::None };
        for name in answers.members.iter().filter(|name| !self.by_name.contains_key(*name)) {
            let warning = format!("group {}: there is no user {name}", answers.name);
            self.outcome.warnings.push(warning);
        }
        let addresses = answers.address.iter().cloned().collect();
        let account =
            self.account(&answers.name, &answers.name, addresses, AccountKind::Group(info));
        self.add(account);
    }

    fn add(&mut self, account: Account) {
        self.by_name.insert(posthouse_directory::name::fold(&account.name), account.id);
        self.changes.push(Change::PutAccount(Box::new(account)));
    }

    fn account(
        &self,
        name: &str,
        display_name: &str,
        addresses: Vec<String>,
        kind: AccountKind,
    ) -> Account {
        Account {
            display_name: display_name.to_owned(),
            addresses,
            created: self.now,
            changed: self.now,
            ..Account::new(AccountId(new_id()), self.domain, name, kind)
        }
    }
}

/// Builds the source that the answers describe. The node's vault encrypts the bind password.
pub fn source_spec(
    answers: &DirectoryAnswers,
    domain: DomainId,
    auth: &Authenticator,
) -> SourceSpec {
    let mut spec = source_spec_without_secret(answers, domain);
    let password = answers.bind_password.expose().as_bytes();
    spec.bind_secret = auth.seal(SourceSpec::SECRET_CONTEXT, password);
    spec
}

/// Builds the source without its password, for connection tests.
pub(crate) fn source_spec_without_secret(
    answers: &DirectoryAnswers,
    domain: DomainId,
) -> SourceSpec {
    SourceSpec {
        directory_domain: answers.domain.to_ascii_lowercase(),
        controllers: answers.controllers.clone(),
        tls: answers.tls.into(),
        ca: answers.ca.clone(),
        bind_name: answers.bind_name.clone(),
        base: answers.base.clone(),
        user_filter: answers.user_filter.clone(),
        ..SourceSpec::new(
            SourceId(new_id()),
            domain,
            answers.domain.clone(),
            match answers.kind {
                DirectoryKind::ActiveDirectory => SourceKind::ActiveDirectory,
                DirectoryKind::OpenDirectory => SourceKind::OpenDirectory,
                DirectoryKind::Ldap => SourceKind::Ldap,
            },
        )
    }
}

/// Returns components that are already open.
impl NodeOpener for NodeState {
    fn open(&self, _host: &str, _site: &str) -> BoxFuture<Result<NodeState, String>> {
        let parts = Arc::new(self.clone());
        Box::pin(async move { Ok(NodeState::clone(&parts)) })
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::ready};

    use posthouse_directory::ChangeRefusedError;

    use super::*;

    #[tokio::test]
    async fn domain_creation_retries_after_timeout_but_not_after_refusal() {
        let timeout = || Err(ChangeError::Unavailable("timeout".into()));
        let refusal = || Err(ChangeRefusedError::Invalid("refused".into()).into());
        for (case, results, is_set_up, succeeds, attempts) in [
            ("two timeouts", vec![timeout(), timeout(), Ok(())], false, true, 3),
            ("applied after its timeout", vec![timeout(), refusal()], true, true, 2),
            ("refused after a timeout", vec![timeout(), refusal()], false, false, 2),
            ("set up by somebody else", vec![refusal()], true, false, 1),
            ("only timeouts", vec![timeout(); 20], false, false, 11),
        ] {
            let count = Cell::new(0);
            let submit = || ready(results[count.replace(count.get() + 1)].clone());
            let result = create_domain(submit, || is_set_up).await;
            assert_eq!((result.is_ok(), count.get()), (succeeds, attempts), "{case}");
        }
    }
}
