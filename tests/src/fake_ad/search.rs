//! Answers the searches of the fake domain controller.

use ldap3_proto::{
    LdapResultCode,
    control::LdapControl,
    proto::{
        LdapFilter, LdapPartialAttribute, LdapSearchRequest, LdapSearchResultEntry, LdapSearchScope,
    },
};
use uuid::Uuid;

use super::database::{Database, Entry, Guid};

/// MaxPageSize.
const MAX_PAGE_SIZE: usize = 1_000;

/// The response to one request.
pub(super) struct Page {
    pub(super) entries: Vec<LdapSearchResultEntry>,
    pub(super) code: LdapResultCode,
    pub(super) controls: Vec<LdapControl>,
}

impl Page {
    fn of(entries: Vec<LdapSearchResultEntry>) -> Self {
        Self { entries, code: LdapResultCode::Success, controls: Vec::new() }
    }

    fn refused(code: LdapResultCode) -> Self {
        Self { code, ..Self::of(Vec::new()) }
    }
}

pub(super) fn run(
    database: &Database,
    request: &LdapSearchRequest,
    controls: &[LdapControl],
    is_bound: bool,
) -> Page {
    let mut search = Search { database, request, has_extended_dns: false };
    let mut paging = None;
    for control in controls {
        match control {
            LdapControl::SimplePagedResults { size, cookie } => paging = Some((*size, cookie)),
            LdapControl::ExtendedDn { .. } => search.has_extended_dns = true,
            LdapControl::AdDirsync { .. } => {
                return Page::refused(LdapResultCode::InsufficentAccessRights);
            }
            LdapControl::ShowDeleted { .. } => return Page::refused(LdapResultCode::NoSuchObject),
            _ => return Page::refused(LdapResultCode::UnavailableCriticalExtension),
        }
    }
    if !is_bound && !request.base.is_empty() {
        return Page::refused(LdapResultCode::OperationsError);
    }
    if let Some(entry) = search.system_entry() {
        return Page::of(vec![search.present(&entry)]);
    }
    if request.scope == LdapSearchScope::Base {
        let Some(entry) = search.base() else { return Page::refused(LdapResultCode::NoSuchObject) };
        let found = search.matches(&request.filter, entry).then(|| search.present(entry));
        return Page::of(Vec::from_iter(found));
    }
    search.subtree(paging)
}

struct Search<'a> {
    database: &'a Database,
    request: &'a LdapSearchRequest,
    has_extended_dns: bool,
}

impl Search<'_> {
    /// Returns the entry that the request asks for, if it describes the server or the domain.
    fn system_entry(&self) -> Option<Entry> {
        let Database { base_dn, netbios, usn, .. } = self.database;
        let base = self.request.base.as_str();
        let configuration = format!("CN=Configuration,{base_dn}");
        let service = format!("CN=NTDS Settings,CN=DC1,CN=Servers,{configuration}");
        let usn = usn.to_string();
        let attributes = if base.is_empty() {
            vec![
                ("namingContexts", base_dn.as_str()),
                ("defaultNamingContext", base_dn.as_str()),
                ("configurationNamingContext", configuration.as_str()),
                ("dsServiceName", service.as_str()),
                ("highestCommittedUSN", usn.as_str()),
            ]
        } else if base == service {
            vec![("invocationId", "0123456789abcdef")]
        } else if base.starts_with("CN=Partitions,") {
            vec![("nETBIOSName", netbios.as_str())]
        } else if base == base_dn.as_str() && self.request.scope == LdapSearchScope::Base {
            vec![("objectGUID", "fedcba9876543210")]
        } else {
            return None;
        };
        Some(Entry::new(base.to_owned(), &attributes))
    }

    /// Finds the base entry by its DN or by either form of its GUID (MS-ADTS §3.1.1.3.1.2.4).
    fn base(&self) -> Option<&Entry> {
        let base = &self.request.base;
        let Some(text) = base.strip_prefix("<GUID=") else { return self.database.named(base).ok() };
        let guid = Uuid::parse_str(text.strip_suffix('>')?).ok()?;
        self.database.get(&if text.contains('-') { guid.to_bytes_le() } else { guid.into_bytes() })
    }

    /// Returns the next page. Its cookie is the USN at which the following page begins.
    fn subtree(&self, paging: Option<(i64, &Vec<u8>)>) -> Page {
        let size = paging.and_then(|(size, _)| usize::try_from(size).ok()).unwrap_or(MAX_PAGE_SIZE);
        let resumed = paging.and_then(|(_, cookie)| number(cookie));
        let first = resumed.unwrap_or_else(|| lowest_usn(&self.request.filter));
        let suffix = format!(",{}", self.request.base.to_lowercase());
        let mut found = self.database.entries.range(first..).filter(|(_, entry)| {
            entry.dn.to_lowercase().ends_with(&suffix) && self.matches(&self.request.filter, entry)
        });
        let entries = found.by_ref().take(size.min(MAX_PAGE_SIZE));
        let mut page = Page::of(entries.map(|(_, entry)| self.present(entry)).collect());
        let cookie = found.next().map(|(usn, _)| usn.to_string().into_bytes()).unwrap_or_default();
        if paging.is_some() {
            page.controls.push(LdapControl::SimplePagedResults { size: 0, cookie });
        } else if !cookie.is_empty() {
            page.code = LdapResultCode::SizeLimitExceeded;
        }
        page
    }

    fn matches(&self, filter: &LdapFilter, entry: &Entry) -> bool {
        let values = |name: &str| self.values(entry, name, false);
        match filter {
            LdapFilter::And(all) => all.iter().all(|one| self.matches(one, entry)),
            LdapFilter::Or(any) => any.iter().any(|one| self.matches(one, entry)),
            LdapFilter::Not(one) => !self.matches(one, entry),
            LdapFilter::Present(name) => !values(name).is_empty(),
            LdapFilter::Equality(name, wanted) => {
                values(name).iter().any(|value| value.eq_ignore_ascii_case(wanted.as_bytes()))
            }
            LdapFilter::GreaterOrEqual(name, lowest) => {
                values(name).iter().any(|value| number(value) >= number(lowest.as_bytes()))
            }
            _ => false,
        }
    }

    fn values(&self, entry: &Entry, name: &str, is_extended: bool) -> Vec<Vec<u8>> {
        let name = name.to_lowercase();
        let Some(links) = entry.links.get(&name) else { return entry.values(&name).to_vec() };
        let dn = |guid: &Guid| Some(dn_of(self.database.get(guid)?, is_extended).into_bytes());
        links.iter().filter_map(dn).collect()
    }

    /// Returns the requested attributes. A range always extends to the last value.
    fn present(&self, entry: &Entry) -> LdapSearchResultEntry {
        let attribute = |requested: &String| {
            let (name, atype) = match requested.split_once(";range=") {
                Some((name, _)) => (name, format!("{name};range=0-*")),
                None => (requested.as_str(), requested.clone()),
            };
            let vals = self.values(entry, name, self.has_extended_dns);
            (!vals.is_empty()).then_some(LdapPartialAttribute { atype, vals })
        };
        let attributes = self.request.attrs.iter().filter_map(attribute).collect();
        LdapSearchResultEntry { dn: dn_of(entry, self.has_extended_dns), attributes }
    }
}

fn dn_of(entry: &Entry, is_extended: bool) -> String {
    match is_extended {
        true => format!("<GUID={}>;{}", Uuid::from_bytes_le(entry.guid), entry.dn),
        false => entry.dn.clone(),
    }
}

fn number(text: &[u8]) -> Option<u64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// Returns the lowest USN that a matching entry can have. Like the index of a real controller, it
/// keeps the time of a query for changes independent of the number of entries.
fn lowest_usn(filter: &LdapFilter) -> u64 {
    match filter {
        LdapFilter::And(all) => all.iter().map(lowest_usn).max().unwrap_or(0),
        LdapFilter::GreaterOrEqual(name, lowest) if name.eq_ignore_ascii_case("uSNChanged") => {
            number(lowest.as_bytes()).unwrap_or(0)
        }
        _ => 0,
    }
}
