//! Templates for new users. Changing a template does not affect the users created from it.

use posthouse_api_types::{Template, validate};
use posthouse_directory::{Change, name, new_id};
use uuid::Uuid;

use crate::{AccountError, AdminContext, sites};

/// The maximum number of address patterns, and of groups, in a template.
const MAX_LIST_LEN: usize = 50;

/// Stores a new template, and returns its id and its stored form.
pub async fn create(
    context: &AdminContext,
    input: Template,
) -> Result<(Uuid, Template), AccountError> {
    let id = new_id();
    let template = validate_template(context, input)?;
    put(context, id, Some(&template)).await?;
    Ok((id, template))
}

/// Replaces a template, and returns its stored form.
pub async fn update(
    context: &AdminContext,
    id: Uuid,
    input: Template,
) -> Result<Template, AccountError> {
    check_exists(context, id)?;
    let template = validate_template(context, input)?;
    put(context, id, Some(&template)).await?;
    Ok(template)
}

/// Removes a template.
pub async fn remove(context: &AdminContext, id: Uuid) -> Result<(), AccountError> {
    check_exists(context, id)?;
    put(context, id, None).await
}

fn validate_template(
    context: &AdminContext,
    mut template: Template,
) -> Result<Template, AccountError> {
    template.name = validate::line("name", &template.name)?;
    template.description = validate::line("description", &template.description)?;
    if template.name.is_empty() {
        return Err(AccountError::invalid("name", "a template needs a name"));
    }
    template.site.take_if(|site| site.is_empty());
    if let Some(site) = &template.site {
        sites::check_site(&context.directory.mailbox_placer(), "site", site)?;
    }
    if template.groups.len() > MAX_LIST_LEN || template.addresses.len() > MAX_LIST_LEN {
        return Err(AccountError::invalid(
            "groups",
            format!("at most {MAX_LIST_LEN} groups and {MAX_LIST_LEN} addresses are allowed"),
        ));
    }
    for pattern in &template.addresses {
        if expand_pattern(pattern, "a", "b", "c").is_none() {
            let text = format!(
                "{pattern:?} is not a valid address pattern, such as {{given}}.{{surname}}"
            );
            return Err(AccountError::invalid("addresses", text));
        }
    }
    Ok(template)
}

/// Loads a stored template.
pub(crate) fn find(context: &AdminContext, id: Uuid) -> Result<Template, AccountError> {
    context.directory.get(id)?.ok_or_else(not_found)
}

/// Expands the address patterns for a user.
pub(crate) fn expand_addresses(
    template: &Template,
    name: &str,
    given: &str,
    surname: &str,
) -> Vec<String> {
    let filled = template
        .addresses
        .iter()
        .filter_map(|pattern| expand_pattern(pattern, name, given, surname));
    let mut addresses: Vec<String> = filled.filter(|address| address != name).collect();
    addresses.dedup();
    addresses
}

/// Expands an address pattern. Returns `None` if a part is missing or contains characters that are
/// not valid in an address.
fn expand_pattern(pattern: &str, name: &str, given: &str, surname: &str) -> Option<String> {
    let mut address = pattern.to_owned();
    for (placeholder, part) in [("{name}", name), ("{given}", given), ("{surname}", surname)] {
        if address.contains(placeholder) && part.trim().is_empty() {
            return None;
        }
        address = address.replace(placeholder, part.trim());
    }
    let address = address.to_lowercase().replace(' ', "-");
    let (local, host) = address.rsplit_once('@').unwrap_or((&address, "a.test"));
    let is_valid = name::local(local).is_some() && name::domain(host).is_some();
    is_valid.then_some(address)
}

async fn put(
    context: &AdminContext,
    id: Uuid,
    template: Option<&Template>,
) -> Result<(), AccountError> {
    context
        .directory
        .change(context.caller.actor.clone(), Change::put_or_remove(id, template))
        .await?;
    Ok(())
}

fn not_found() -> AccountError {
    AccountError::unknown("template", "template")
}

/// Fails unless the template exists. The template is not decoded, so that a damaged one can still
/// be replaced or removed.
fn check_exists(context: &AdminContext, id: Uuid) -> Result<(), AccountError> {
    context.directory.contains::<Template>(id).then_some(()).ok_or_else(not_found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_expand_to_valid_addresses_or_are_skipped() {
        for (pattern, given, surname, want) in [
            ("{given}.{surname}", "Anna", "Berg", Some("anna.berg")),
            ("{given}.{surname}", "Anna Maria", "Berg", Some("anna-maria.berg")),
            ("{given}.{surname}", "", "Berg", None),
            ("{given}.{surname}", "Zoë", "Berg", None),
            ("{given}.{surname}", "Sean", "O'Brien", None),
            ("{name}@sales.test", "", "", Some("ab@sales.test")),
            ("{name}{", "", "", None),
            ("", "", "", None),
        ] {
            assert_eq!(
                expand_pattern(pattern, "ab", given, surname).as_deref(),
                want,
                "{pattern} {given}"
            );
        }
    }
}
