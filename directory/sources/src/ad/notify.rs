//! Change notification (MS-ADTS §3.1.1.3.4.1.9): a persistent search that returns each entry when
//! it changes.

use ldap3::{Scope, SearchEntry, SearchStream, controls::RawControl};
use posthouse_directory::SourceSpec;

use crate::{
    BindPassword, SourceError, UnboundConnection,
    connection::LdapConnection,
    error::{catch_panic, sanitize_message},
    failover::first_available,
    locate::{self, Controller},
};

/// LDAP_SERVER_NOTIFICATION_OID.
const NOTIFICATION: &str = "1.2.840.113556.1.4.528";

/// A stream of changed entries. It covers the whole domain, because domain controllers accept
/// neither a narrower base nor a filter.
pub(crate) struct ChangeListener {
    stream: SearchStream<'static, &'static str, Vec<&'static str>>,
    host: String,
}

impl ChangeListener {
    /// Subscribes to change notifications on the first available domain controller, trying
    /// `preferred` (`host:port`) first.
    pub(crate) async fn listen(
        spec: &SourceSpec,
        password: &BindPassword,
        preferred: &str,
    ) -> Result<Self, SourceError> {
        let mut controllers = locate::controllers(spec).await?;
        controllers.sort_by_key(|controller| controller.to_string() != preferred);
        let start = |mut connection: UnboundConnection| async move {
            let bound = connection.bind(&spec.bind_name, password).await?;
            Self::start(LdapConnection::new(bound.ldap, bound.controller)).await
        };
        first_available(spec, controllers, start).await
    }

    async fn start(mut link: LdapConnection) -> Result<Self, SourceError> {
        let root = link.read_entry("", &["defaultNamingContext"]).await?.unwrap_or_default();
        let base = root.text("defaultnamingcontext").to_owned();
        let control = RawControl { ctype: NOTIFICATION.to_owned(), crit: true, val: None };
        let attributes = vec!["objectClass"];
        let started = link
            .ldap
            .with_controls(control)
            .streaming_search(&base, Scope::Subtree, "(objectClass=*)", attributes)
            .await;
        let Controller { host, .. } = link.controller.clone();
        let failed = |e: ldap3::LdapError| interrupted(&host, e.to_string());
        Ok(Self { stream: started.map_err(failed)?, host })
    }

    /// Waits for a change to an entry that may be mapped.
    pub(crate) async fn next(&mut self) -> Result<(), SourceError> {
        let Self { stream, host } = self;
        let waiting = async {
            loop {
                match stream.next().await {
                    Ok(Some(found)) if found.is_ref() || found.is_intermediate() => {}
                    Ok(Some(found)) => {
                        // `construct` panics on malformed entries. The panic is caught below.
                        if may_be_mapped(&SearchEntry::construct(found)) {
                            return Ok(());
                        }
                    }
                    Ok(None) => {
                        let result = stream.finish().await;
                        let (code, text) = (result.rc, sanitize_message(&result.text));
                        return Err(SourceError::Refused { host: host.clone(), code, text });
                    }
                    Err(error) => return Err(interrupted(host, error.to_string())),
                }
            }
        };
        catch_panic(host, waiting).await
    }
}

/// Returns whether a changed entry may be mapped to an account. Computer accounts are excluded,
/// because their passwords and last logon times change constantly.
fn may_be_mapped(entry: &SearchEntry) -> bool {
    let classes = entry.attrs.get("objectClass").map(Vec::as_slice).unwrap_or_default();
    let has = |class: &str| classes.iter().any(|one| one.eq_ignore_ascii_case(class));
    !has("computer")
        && (classes.is_empty() || ["user", "group", "contact"].iter().any(|class| has(class)))
}

fn interrupted(host: &str, cause: String) -> SourceError {
    SourceError::Interrupted { host: host.to_owned(), cause: sanitize_message(&cause) }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    #[test]
    fn computers_and_containers_do_not_trigger_a_sync() {
        for (classes, want) in [
            (&["top", "person", "user"][..], true),
            (&["top", "group"], true),
            (&["top", "person", "contact"], true),
            (&["top", "person", "user", "computer"], false),
            (&["top", "dnsNode"], false),
            // The entry was deleted, or the bind account may not read its classes.
            (&[], true),
        ] {
            let values = classes.iter().map(|class| (*class).to_owned()).collect();
            let entry = SearchEntry {
                dn: String::new(),
                attrs: HashMap::from([("objectClass".to_owned(), values)]),
                bin_attrs: HashMap::new(),
            };
            assert_eq!(may_be_mapped(&entry), want, "{classes:?}");
        }
    }
}
