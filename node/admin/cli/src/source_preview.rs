//! Prints the preview of an external directory, and what a synchronisation leaves out.

use posthouse_api_types::{SourceOmissions, SourcePreview, SourceProblem};

use super::output::{sanitized, table};

/// Renders a preview as text.
pub fn source_preview_lines(preview: &SourcePreview) -> Vec<String> {
    let SourcePreview { controller, users, groups, contacts, resources, .. } = preview;
    let mut lines = vec![
        format!("Connected to {controller}. Nothing was changed."),
        format!(
            "{users} users, {groups} groups, {contacts} contacts and {resources} resources would \
             be synchronised."
        ),
    ];
    lines.extend(preview.understood.iter().map(|one| format!("  {} {}", one.count, one.what)));
    let rows = preview.sample.iter().map(|one| {
        let state = if one.state.is_empty() { "enabled" } else { &one.state };
        [one.kind.as_str(), &one.name, &one.mail, state].map(sanitized).to_vec()
    });
    let heading = ["KIND", "NAME", "MAIL", "STATE"].map(str::to_owned).to_vec();
    if !preview.sample.is_empty() {
        let sample = table(&std::iter::once(heading).chain(rows).collect::<Vec<_>>());
        lines.extend(section("The first entries:", sample));
    }
    lines.extend(section("Warnings:", preview.warnings.clone()));
    lines.extend(section("Conflicts that would arise:", problem_lines(&preview.conflicts)));
    lines.extend(omission_lines(&preview.omissions, &preview.mail_domain));
    lines.iter().map(|line| sanitized(line)).collect()
}

/// Renders what a source that is mapped into `mail_domain` leaves out.
pub(super) fn omission_lines(omissions: &SourceOmissions, mail_domain: &str) -> Vec<String> {
    let accounts = omissions.skipped_accounts.iter();
    let mut accounts: Vec<_> =
        accounts.map(|one| format!("{} ({})", one.name, one.reason)).collect();
    if omissions.unlisted_accounts > 0 {
        accounts.push(format!("and {} more", omissions.unlisted_accounts));
    }
    let domains = omissions.skipped_domains.iter().flat_map(|domain| {
        let command = format!("  → posthouse domain add-alias {mail_domain} {}", domain.name);
        [format!("{}: {}", domain.name, domain.addresses), command]
    });
    let sections = [
        section(
            "Accounts without a mailbox (a service or administrator account gets one if it has an \
             address in the directory):",
            accounts,
        ),
        section("Skipped addresses in domains that are not hosted here:", domains.collect()),
        section("Incomplete groups:", problem_lines(&omissions.incomplete_groups)),
    ];
    sections.iter().flatten().map(|line| sanitized(line)).collect()
}

fn problem_lines(problems: &[SourceProblem]) -> Vec<String> {
    problems.iter().flat_map(|one| [one.message.clone(), format!("  → {}", one.remedy)]).collect()
}

/// Puts a heading above indented lines, unless there are none.
fn section(heading: &str, lines: Vec<String>) -> Vec<String> {
    if lines.is_empty() {
        return lines;
    }
    let indented = lines.iter().map(|line| format!("  {line}"));
    [String::new(), heading.to_owned()].into_iter().chain(indented).collect()
}
