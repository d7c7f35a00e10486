//! Searches on a bound LDAP connection. Every search returns either a complete result or an error.

use std::time::Duration;

use ldap3::{
    Ldap, LdapError, ResultEntry, Scope,
    asn1::{PL, StructureTag},
    controls::{Control, PagedResults, RawControl},
};

use crate::{
    SourceError, ad::LdapEntry, connect::code, entries::MAX_ENTRIES, error::sanitize_message,
    locate::Controller, paged_results::next_cookie, referrals::Referrals,
};

/// The timeout for receiving the next entry.
const ENTRY_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_ENTRY_BYTES: usize = 16 << 20;

/// A bound connection to a directory server.
pub(crate) struct LdapConnection {
    pub(crate) ldap: Ldap,
    pub(crate) controller: Controller,
    /// The referrals that searches have returned. They are never followed (A22 in
    /// `docs/attacks.md`).
    pub(crate) referrals: Referrals,
}

impl LdapConnection {
    pub(crate) fn new(ldap: Ldap, controller: Controller) -> Self {
        Self { ldap, controller, referrals: Referrals::default() }
    }

    /// Reads the entry with this DN, if it exists.
    pub(crate) async fn read_entry(
        &mut self,
        base: &str,
        attributes: &[&str],
    ) -> Result<Option<LdapEntry>, SourceError> {
        let mut found = None;
        let search = SearchParams {
            base,
            scope: Scope::Base,
            filter: "(objectClass=*)",
            attributes,
            controls: &[],
        };
        self.search(search, 0, |entry| found = Some(entry)).await?;
        Ok(found)
    }

    /// Runs a search through all its pages. A `page_size` of 0 disables paging.
    pub(crate) async fn search(
        &mut self,
        search: SearchParams<'_>,
        page_size: i32,
        mut visit: impl FnMut(LdapEntry) + Send,
    ) -> Result<(), SourceError> {
        let (mut cookie, mut count) = (Vec::new(), 0_usize);
        loop {
            let mut counted = |entry| {
                count += 1;
                visit(entry);
            };
            cookie = self.search_page(&search, page_size, cookie, &mut counted).await?;
            if cookie.is_empty() {
                return Ok(());
            }
            if count > MAX_ENTRIES {
                return Err(too_many_entries());
            }
        }
    }

    /// Reads one page and returns the cookie for the next, which is empty after the last page.
    /// Referrals are never followed (A22 in `docs/attacks.md`).
    pub(crate) async fn search_page(
        &mut self,
        search: &SearchParams<'_>,
        page_size: i32,
        cookie: Vec<u8>,
        visit: &mut (dyn FnMut(LdapEntry) + Send),
    ) -> Result<Vec<u8>, SourceError> {
        let mut controls = search.controls.to_vec();
        if page_size > 0 {
            let mut paged: RawControl = PagedResults { size: page_size, cookie }.into();
            paged.crit = true;
            controls.push(paged);
        }
        Ok(next_cookie(&self.search_with_controls(search, controls, visit).await?))
    }

    /// Runs one search request with `controls` in place of those in `search`, and returns the
    /// response controls.
    pub(crate) async fn search_with_controls(
        &mut self,
        search: &SearchParams<'_>,
        controls: Vec<RawControl>,
        visit: &mut (dyn FnMut(LdapEntry) + Send),
    ) -> Result<Vec<Control>, SourceError> {
        let mut ldap = self.ldap.clone();
        let attributes: Vec<&str> = search.attributes.to_vec();
        let started = ldap
            .with_timeout(ENTRY_TIMEOUT)
            .with_controls(controls)
            .streaming_search(search.base, search.scope, search.filter, attributes)
            .await;
        let mut stream = started.map_err(|e| self.convert_error(e))?;
        let mut count = 0_usize;
        loop {
            match stream.next().await {
                Ok(None) => break,
                Ok(Some(found)) if found.is_ref() => {
                    self.referrals.record(&parse_reference(found));
                }
                Ok(Some(found)) if found.is_intermediate() => {}
                Ok(Some(found)) => match parse_entry(found) {
                    Some(_) if count >= MAX_ENTRIES => return Err(too_many_entries()),
                    Some(entry) => {
                        count += 1;
                        visit(entry);
                    }
                    None => return Err(self.invalid_response("an entry cannot be parsed")),
                },
                Err(error) => return Err(self.convert_error(error)),
            }
        }
        let result = stream.finish().await;
        match result.rc {
            code::SUCCESS => {}
            code::NO_SUCH_OBJECT => return Err(SourceError::NoSuchBase(search.base.to_owned())),
            code::SIZE_LIMIT_EXCEEDED => {
                return Err(SourceError::SizeLimit { host: self.controller.to_string() });
            }
            code::ADMIN_LIMIT_EXCEEDED => {
                return Err(SourceError::AdminLimit { host: self.controller.to_string() });
            }
            code::REFERRAL => {
                return Err(SourceError::Referral {
                    host: self.controller.to_string(),
                    base: search.base.to_owned(),
                    to: sanitize_message(&result.refs.join(", ")),
                });
            }
            other => {
                return Err(SourceError::Refused {
                    host: self.controller.to_string(),
                    code: other,
                    text: sanitize_message(&result.text),
                });
            }
        }
        Ok(result.ctrls)
    }

    fn convert_error(&self, error: LdapError) -> SourceError {
        let cause = match error {
            LdapError::Timeout { .. } => "the request timed out".to_owned(),
            LdapError::EndOfStream => "the connection was closed".to_owned(),
            other => sanitize_message(&other.to_string()),
        };
        self.interrupted(&cause)
    }

    pub(crate) fn interrupted(&self, cause: &str) -> SourceError {
        SourceError::Interrupted { host: self.controller.to_string(), cause: cause.to_owned() }
    }

    pub(crate) fn invalid_response(&self, cause: &str) -> SourceError {
        SourceError::InvalidResponse { host: self.controller.to_string(), cause: cause.to_owned() }
    }
}

fn too_many_entries() -> SourceError {
    SourceError::TooLarge(format!("{MAX_ENTRIES} entries"))
}

pub(crate) struct SearchParams<'a> {
    pub(crate) base: &'a str,
    pub(crate) scope: Scope,
    pub(crate) filter: &'a str,
    pub(crate) attributes: &'a [&'a str],
    pub(crate) controls: &'a [RawControl],
}

/// Parses a SearchResultEntry (RFC 4511 §4.5.2). Returns `None` if it is malformed or too large.
pub(crate) fn parse_entry(found: ResultEntry) -> Option<LdapEntry> {
    let mut parts = constructed(found.0)?.into_iter();
    let dn = primitive(parts.next()?)?;
    let dn = std::str::from_utf8(&dn).ok()?;
    let mut size = dn.len();
    let mut attributes = Vec::new();
    for attribute in constructed(parts.next()?)? {
        let mut parts = constructed(attribute)?.into_iter();
        let name = String::from_utf8(primitive(parts.next()?)?).ok()?;
        let values: Option<Vec<_>> =
            constructed(parts.next()?)?.into_iter().map(primitive).collect();
        let values = values?;
        size += name.len() + values.iter().map(Vec::len).sum::<usize>();
        attributes.push((name, values));
    }
    (size <= MAX_ENTRY_BYTES).then(|| LdapEntry::new(dn, attributes))
}

/// Returns the URLs of a SearchResultReference (RFC 4511 §4.5.3).
fn parse_reference(found: ResultEntry) -> Vec<String> {
    let parts = constructed(found.0).unwrap_or_default().into_iter().filter_map(primitive);
    parts.filter_map(|part| String::from_utf8(part).ok()).collect()
}

fn constructed(tag: StructureTag) -> Option<Vec<StructureTag>> {
    match tag.payload {
        PL::C(parts) => Some(parts),
        PL::P(_) => None,
    }
}

fn primitive(tag: StructureTag) -> Option<Vec<u8>> {
    match tag.payload {
        PL::P(bytes) => Some(bytes),
        PL::C(_) => None,
    }
}
