//! Templates for users. Changing a template does not affect the local users created from it, but
//! it affects the users who have it through an account rule.

use posthouse_api_types::{InvalidField, Template, validate};
use posthouse_directory::{Change, NameParts, Rights, name, new_id};
use uuid::Uuid;

use crate::{AccountError, AdminContext, restrictions, sites};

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
    if let Some((field, problem)) = unfit_for_rules(&template).filter(|_| is_used(context, id)) {
        let problem = format!("an account rule uses this template, but {problem}");
        return Err(AccountError::invalid(field, problem));
    }
    put(context, id, Some(&template)).await?;
    Ok(template)
}

/// Removes a template.
pub async fn remove(context: &AdminContext, id: Uuid) -> Result<(), AccountError> {
    check_exists(context, id)?;
    if is_used(context, id) {
        return Err(InvalidField::new("template", "an account rule uses this template")
            .remedy("Remove the template from the rules of the directory connection first.")
            .into());
    }
    put(context, id, None).await
}

/// The rules of a removed connection do not count, because nobody can edit them.
fn is_used(context: &AdminContext, id: Uuid) -> bool {
    let directory = &context.directory;
    let mut all = directory.sources().into_iter().map(|source| directory.site_rules(source.id));
    all.any(|rules| rules.stored().rules.iter().any(|rule| rule.template == Some(id)))
}

/// Returns a field that an account rule cannot apply, and the explanation.
pub(crate) fn unfit_for_rules(template: &Template) -> Option<(&'static str, &'static str)> {
    if Rights::from(template.rights) != Rights::None {
        Some(("rights", "a rule cannot confer an administrative role; give the role to a group"))
    } else if !template.groups.is_empty() {
        Some(("groups", "a rule cannot add users to groups; add their directory group as a member"))
    } else if template.site.is_some() {
        Some(("site", "a rule cannot take the site from a template; set it in the rule"))
    } else {
        None
    }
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
    for keyword in template.protocols.keys() {
        restrictions::parse_service(keyword)?;
    }
    for pattern in &template.addresses {
        if expand_pattern(pattern, NameParts::SAMPLE).is_none() {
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
    let parts = NameParts { name, given, surname };
    let filled = template.addresses.iter().filter_map(|pattern| expand_pattern(pattern, parts));
    let mut addresses: Vec<String> = filled.filter(|address| address != name).collect();
    addresses.dedup();
    addresses
}

/// Expands an address pattern. Returns `None` if a part is missing or the address is invalid.
fn expand_pattern(pattern: &str, parts: NameParts<'_>) -> Option<String> {
    match pattern.rsplit_once('@') {
        Some((local, host)) => Some(format!("{}@{}", parts.expand(local)?, name::domain(host)?)),
        None => parts.expand(pattern),
    }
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
            ("{given}.{surname}", "Zoë", "Berg", Some("zoe.berg")),
            ("{given}.{surname}", "Sean", "O'Brien", Some("sean.obrien")),
            ("{name}@sales.test", "", "", Some("ab@sales.test")),
            ("{name}{", "", "", None),
            ("", "", "", None),
        ] {
            assert_eq!(
                expand_pattern(pattern, NameParts { name: "ab", given, surname }).as_deref(),
                want,
                "{pattern} {given}"
            );
        }
    }
}
