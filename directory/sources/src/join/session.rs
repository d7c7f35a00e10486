//! A bound connection to a domain controller, used to read the root DSE and to modify entries.

use std::{collections::HashSet, time::Duration};

use ldap3::{Ldap, Mod, Scope, SearchEntry};
use posthouse_directory::{DomainId, SourceId, SourceKind, SourceSpec, SourceTls, fresh_id};

use super::{JoinError, names};
use crate::{
    SourceError,
    ad::Entry,
    connect::{self, code},
    error::{guarded, short},
    locate::{self, Controller},
    options,
};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum number of entries in one search result.
const MAX_ENTRIES: usize = 1_000;

/// LDAP result codes (RFC 4511 appendix A.2).
const CONSTRAINT_VIOLATION: u32 = 19;
const INSUFFICIENT_RIGHTS: u32 = 50;
const UNWILLING: u32 = 53;

/// ERROR_DS_MACHINE_ACCOUNT_QUOTA_EXCEEDED (MS-ERREF §2.2), as it appears in a diagnostic message.
const QUOTA: &str = "0000216D";

/// The connection settings for a domain.
#[derive(Clone, Debug)]
pub struct Target {
    /// The DNS name of the domain.
    pub domain: String,
    /// The domain controllers as `host` or `host:port`. If the list is empty, they are located
    /// through SRV records.
    pub controllers: Vec<String>,
    pub tls: SourceTls,
    /// The trusted certificates (PEM); see [`crate::client_config`]. If it is empty, the system's
    /// CAs are used.
    pub ca: String,
}

impl Target {
    pub fn of(spec: &SourceSpec) -> Self {
        Self {
            domain: spec.directory_domain.clone(),
            controllers: spec.controllers.clone(),
            tls: spec.tls,
            ca: spec.ca.clone(),
        }
    }

    /// Converts the target to the `SourceSpec` that the connection code expects.
    pub(crate) fn spec(&self, bind_name: &str) -> SourceSpec {
        SourceSpec {
            id: SourceId(fresh_id()),
            name: self.domain.clone(),
            kind: SourceKind::ActiveDirectory,
            domain: DomainId(fresh_id()),
            directory_domain: self.domain.to_lowercase(),
            controllers: self.controllers.clone(),
            tls: self.tls,
            ca: self.ca.clone(),
            bind_name: bind_name.to_owned(),
            bind_secret: Vec::new(),
            base: String::new(),
            user_filter: String::new(),
            removal_threshold_percent: 10,
            enabled: false,
            watermark: None,
            problem: String::new(),
        }
    }
}

/// The values read from a domain controller's root DSE.
#[derive(Clone, Debug, Default)]
pub(crate) struct Root {
    /// The default naming context.
    pub(crate) base: String,
    /// The configuration naming context.
    pub(crate) configuration: String,
    /// The server's clock, in seconds since the Unix epoch.
    pub(crate) time: Option<i64>,
}

impl Root {
    fn of(entry: &Entry) -> Self {
        Self {
            base: entry.text("defaultnamingcontext").to_owned(),
            configuration: entry.text("configurationnamingcontext").to_owned(),
            time: generalized_time(entry.text("currenttime")),
        }
    }
}

/// A bound connection to a domain controller.
pub(crate) struct Session {
    ldap: Ldap,
    pub(crate) controller: Controller,
    target: Target,
    pub(crate) user: String,
    pub(crate) root: Root,
}

impl Session {
    /// Binds to the first working domain controller.
    pub(crate) async fn open(
        target: &Target,
        user: &str,
        password: &str,
    ) -> Result<Self, JoinError> {
        let spec = target.spec(&names::bind_name(user, &target.domain));
        let config = connect::tls_config(&spec)?;
        let mut first = None;
        for controller in locate::controllers(&spec).await? {
            let connected = connect::connect(&spec, &controller, &config, password);
            match guarded(&controller.host, connected).await {
                Ok(ldap) => {
                    let root = Root::default();
                    let (user, target) = (user.to_owned(), target.clone());
                    let mut session = Self { ldap, controller, target, user, root };
                    session.root = session.ask_root().await?;
                    return Ok(session);
                }
                Err(SourceError::WrongPassword) => {
                    return Err(JoinError::WrongPassword(user.to_owned()));
                }
                Err(SourceError::AccountRefused(cause)) => {
                    return Err(JoinError::AccountRefused { user: user.to_owned(), cause });
                }
                Err(error) => {
                    first.get_or_insert(error);
                }
            }
        }
        Err(first.map_or_else(|| none(target), JoinError::from))
    }

    /// Returns the target restricted to this domain controller, because changes made here have not
    /// yet replicated to the others.
    pub(crate) fn target(&self) -> Target {
        Target { controllers: vec![self.controller.address()], ..self.target.clone() }
    }

    async fn ask_root(&mut self) -> Result<Root, JoinError> {
        let entry = self.one("", ROOT).await?.unwrap_or_default();
        let root = Root::of(&entry);
        if root.base.is_empty() || root.configuration.is_empty() {
            return Err(garbled(&self.controller));
        }
        Ok(root)
    }

    /// Reads the entry with this DN, if it exists.
    pub(crate) async fn one(
        &mut self,
        base: &str,
        attributes: &[&str],
    ) -> Result<Option<Entry>, JoinError> {
        let found = self.search(base, Scope::Base, "(objectClass=*)", attributes).await;
        match found {
            Ok(entries) => Ok(entries.into_iter().next()),
            Err(JoinError::Source(SourceError::NoSuchBase(_))) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Searches the whole domain.
    pub(crate) async fn find(
        &mut self,
        filter: &str,
        attributes: &[&str],
    ) -> Result<Vec<Entry>, JoinError> {
        let base = self.root.base.clone();
        self.search(&base, Scope::Subtree, filter, attributes).await
    }

    pub(crate) async fn search(
        &mut self,
        base: &str,
        scope: Scope,
        filter: &str,
        attributes: &[&str],
    ) -> Result<Vec<Entry>, JoinError> {
        let (mut ldap, host) = (self.ldap.clone(), self.controller.host.clone());
        let reading = search(&mut ldap, &host, base, scope, filter, attributes);
        Ok(guarded(&host, reading).await?)
    }

    pub(crate) async fn add(
        &mut self,
        dn: &str,
        attributes: Vec<(Vec<u8>, HashSet<Vec<u8>>)>,
        what: &str,
    ) -> Result<(), JoinError> {
        let answer = self.ldap.with_timeout(ANSWER_TIMEOUT).add(dn, attributes).await;
        self.outcome(answer, what)
    }

    pub(crate) async fn modify(
        &mut self,
        dn: &str,
        changes: Vec<Mod<Vec<u8>>>,
        what: &str,
    ) -> Result<(), JoinError> {
        let answer = self.ldap.with_timeout(ANSWER_TIMEOUT).modify(dn, changes).await;
        self.outcome(answer, what)
    }

    pub(crate) async fn delete(&mut self, dn: &str, what: &str) -> Result<(), JoinError> {
        let answer = self.ldap.with_timeout(ANSWER_TIMEOUT).delete(dn).await;
        self.outcome(answer, what)
    }

    fn outcome(
        &self,
        answer: Result<ldap3::LdapResult, ldap3::LdapError>,
        what: &str,
    ) -> Result<(), JoinError> {
        let answer = answer.map_err(|e| interrupted(&self.controller.host, &e.to_string()))?;
        let (what, text) = (what.to_owned(), short(&answer.text));
        match answer.rc {
            code::SUCCESS => Ok(()),
            _ if answer.text.contains(QUOTA) => Err(JoinError::Quota(self.user.clone())),
            INSUFFICIENT_RIGHTS => Err(JoinError::NoRight { user: self.user.clone(), what, text }),
            code => Err(JoinError::Refused { what, code, text }),
        }
    }
}

/// Returns whether an error may concern individual attributes, so that a request with fewer
/// attributes may succeed.
pub(crate) fn may_be_partial(error: &JoinError) -> bool {
    matches!(
        error,
        JoinError::NoRight { .. }
            | JoinError::Refused { code: CONSTRAINT_VIOLATION | UNWILLING, .. }
    )
}

/// Reads a domain controller's root DSE without binding.
pub(crate) async fn root_of(
    spec: &SourceSpec,
    controller: &Controller,
) -> Result<Root, SourceError> {
    let config = connect::tls_config(spec)?;
    let asking = async {
        let mut ldap = connect::protected(spec, controller, &config).await?;
        let host = &controller.host;
        let found = search(&mut ldap, host, "", Scope::Base, "(objectClass=*)", ROOT).await?;
        let root = found.first().map(Root::of).unwrap_or_default();
        if root.base.is_empty() {
            let cause = "its rootDSE has no defaultNamingContext".to_owned();
            return Err(SourceError::Garbled { host: controller.to_string(), cause });
        }
        Ok(root)
    };
    guarded(&controller.host, asking).await
}

const ROOT: &[&str] = &["defaultNamingContext", "configurationNamingContext", "currentTime"];

async fn search(
    ldap: &mut Ldap,
    host: &str,
    base: &str,
    scope: Scope,
    filter: &str,
    attributes: &[&str],
) -> Result<Vec<Entry>, SourceError> {
    let interrupted = |e: ldap3::LdapError| SourceError::Interrupted {
        host: host.to_owned(),
        cause: short(&e.to_string()),
    };
    let attributes: Vec<&str> = attributes.to_vec();
    let started =
        ldap.with_timeout(ANSWER_TIMEOUT).streaming_search(base, scope, filter, attributes);
    let mut stream = started.await.map_err(interrupted)?;
    let mut entries = Vec::new();
    while let Some(found) = stream.next().await.map_err(interrupted)? {
        if found.is_ref() || found.is_intermediate() {
            continue;
        }
        // `construct` panics on malformed entries. The callers catch the panic.
        let found = SearchEntry::construct(found);
        let texts = found.attrs.into_iter().map(|(name, values)| {
            (name, values.into_iter().map(String::into_bytes).collect::<Vec<_>>())
        });
        entries.push(Entry::new(&found.dn, texts.chain(found.bin_attrs)));
        if entries.len() > MAX_ENTRIES {
            return Err(SourceError::TooLarge(format!("{MAX_ENTRIES} entries of one search")));
        }
    }
    let result = stream.finish().await;
    match result.rc {
        code::SUCCESS => Ok(entries),
        code::NO_SUCH_OBJECT => Err(SourceError::NoSuchBase(base.to_owned())),
        code::REFERRAL => {
            let (host, base) = (host.to_owned(), base.to_owned());
            Err(SourceError::Referred { host, base, to: short(&result.refs.join(", ")) })
        }
        code => {
            let (host, text) = (host.to_owned(), short(&result.text));
            Err(SourceError::Refused { host, code, text })
        }
    }
}

fn none(target: &Target) -> JoinError {
    let cause = "none are listed".to_owned();
    SourceError::NoControllers { domain: target.domain.clone(), cause }.into()
}

fn garbled(controller: &Controller) -> JoinError {
    let cause = "its rootDSE has no naming contexts".to_owned();
    SourceError::Garbled { host: controller.to_string(), cause }.into()
}

fn interrupted(host: &str, cause: &str) -> JoinError {
    SourceError::Interrupted { host: host.to_owned(), cause: short(cause) }.into()
}

/// Parses a GeneralizedTime (RFC 4517 §3.3.13), such as `20261124161137.0Z`, into seconds since the
/// Unix epoch.
pub(crate) fn generalized_time(text: &str) -> Option<i64> {
    i64::try_from(options::generalized_time(text)? / 1_000).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_controller_is_read() {
        for (text, want) in [
            ("19700101000000.0Z", Some(0)),
            ("20000229120000.0Z", Some(951_825_600)),
            ("20261124161137.0Z", Some(1_795_536_697)),
            ("20261124161137Z", Some(1_795_536_697)),
            ("20261324161137.0Z", None),
            ("20261124161137.0+0100", None),
            ("2026", None),
            ("", None),
        ] {
            assert_eq!(generalized_time(text), want, "{text}");
        }
    }
}
