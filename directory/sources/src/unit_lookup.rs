//! Finds the organisational units that account rules name.

use ldap3::Scope;
use posthouse_directory::{AccountRules, FoundUnit, UnitId, UnitSurvey};

use crate::{
    SourceError,
    ad::{LdapEntry, format_guid},
    connection::{LdapConnection, SearchParams},
    dn,
};

const OBJECT_GUID: &str = "objectguid";
/// The stable ids of Active Directory, of RFC 4530 and of 389 Directory Server. The key attribute of
/// the mapping is of no use here, because often only accounts have it.
const ID_ATTRIBUTES: [&str; 3] = [OBJECT_GUID, "entryuuid", "nsuniqueid"];

/// Looks for the unit of each rule.
pub(crate) async fn survey(
    connection: &mut LdapConnection,
    rules: &AccountRules,
) -> Result<UnitSurvey, SourceError> {
    let mut survey = UnitSurvey::new();
    for rule in &rules.rules {
        let Some(name) = rule.unit_name().filter(|name| !survey.contains_key(*name)) else {
            continue;
        };
        let found = locate(connection, name, rule.unit.as_ref().map(|unit| &unit.id)).await?;
        survey.insert(name.to_owned(), found);
    }
    Ok(survey)
}

/// Returns the unit with the `known` id, or else the one that has the name now. The name is tried
/// first, because few servers index the id.
async fn locate(
    connection: &mut LdapConnection,
    name: &str,
    known: Option<&UnitId>,
) -> Result<Option<FoundUnit>, SourceError> {
    let named = if_visible(connection.read_entry(name, &ID_ATTRIBUTES).await)?;
    let named = named.and_then(identify);
    let is_elsewhere = |id: &&UnitId| named.as_ref().is_none_or(|unit| unit.id != **id);
    let Some(id) = known.filter(is_elsewhere) else { return Ok(named) };
    let moved = if_visible(find_by_id(connection, id, name).await)?;
    Ok(moved.and_then(identify).or(named))
}

async fn find_by_id(
    connection: &mut LdapConnection,
    UnitId { attribute, value }: &UnitId,
    former_name: &str,
) -> Result<Option<LdapEntry>, SourceError> {
    if attribute == OBJECT_GUID {
        return connection.read_entry(&format!("<GUID={value}>"), &ID_ATTRIBUTES).await;
    }
    let root = connection.read_entry("", &["namingContexts"]).await?.unwrap_or_default();
    let filter = format!("({attribute}={})", ldap3::ldap_escape(value.as_str()));
    let base = root.texts("namingcontexts").find(|base| dn::is_in_subtree(former_name, base));
    let Some(base) = base else { return Ok(None) };
    let (scope, attributes) = (Scope::Subtree, ID_ATTRIBUTES.as_slice());
    let search = SearchParams { base, scope, filter: &filter, attributes, controls: &[] };
    let mut found = None;
    connection.search(search, 0, |entry| found = Some(entry)).await?;
    Ok(found)
}

/// A rule that names a unit which the server does not reveal must not stop the sync. A busy or
/// unavailable server does, because the unit may exist.
fn if_visible(
    result: Result<Option<LdapEntry>, SourceError>,
) -> Result<Option<LdapEntry>, SourceError> {
    /// The result codes `busy` and `unavailable` (RFC 4511 §4.1.9).
    const TRANSIENT: [u32; 2] = [51, 52];
    match result {
        Err(SourceError::Refused { code, .. }) if !TRANSIENT.contains(&code) => Ok(None),
        Err(
            SourceError::NoSuchBase(_)
            | SourceError::Referral { .. }
            | SourceError::AdminLimit { .. },
        ) => Ok(None),
        other => other,
    }
}

fn identify(entry: LdapEntry) -> Option<FoundUnit> {
    let id = ID_ATTRIBUTES.into_iter().find_map(|attribute| {
        let value = match attribute {
            OBJECT_GUID => format_guid(&entry.guid()?),
            _ => entry.text(attribute).to_owned(),
        };
        (!value.is_empty()).then(|| UnitId { attribute: attribute.to_owned(), value })
    })?;
    Some(FoundUnit { id, dn: entry.dn })
}
