//! The findings about directory connections, domain membership, access rules, blocks and the keytab.

use posthouse_accounts::groups;
use posthouse_alerts::{Finding, kind};
use posthouse_auth::membership::{HealthProblem, Membership};
use posthouse_control::cluster::describe_block;
use posthouse_directory::{AccountStateView, SourceSpec, SourceTls};

use crate::Health;

/// The maximum number of sync conflicts that are reported individually for one source.
const MAX_CONFLICTS: usize = 5;
/// The maximum number of incomplete groups that are reported individually for one source.
const MAX_GROUPS: usize = 5;
/// The maximum number of pending blocks that are reported individually.
const MAX_BLOCKS: usize = 20;

/// Reports a disabled connection whose users are enabled, because nothing ends a leaver's access.
fn unsynchronised_users(health: &Health, source: &SourceSpec) -> Option<Finding> {
    health.directory.accounts_of(source.id).iter().find(|entry| {
        let account = entry.view();
        account.user().is_some() && account.state == AccountStateView::Enabled
    })?;
    let message = format!(
        "the directory connection {} is disabled, so users who leave keep their app passwords",
        source.name
    );
    let remedy = "Enable or remove the connection under Authentication › Directories.";
    Some(Finding::new(kind::DIRECTORY_DISABLED, &source.name, message, remedy))
}

pub(super) fn findings(health: &Health) -> Vec<Finding> {
    let mut all = pending_blocks(health);
    all.extend(waiting_matches(health));
    all.extend(unconfirmed_leavers(health));
    let sources = health.directory.sources();
    for source in sources.iter().filter(|source| source.enabled) {
        if !source.problem.is_empty() {
            // This is critical, because users who were removed from the directory can still log in
            // here.
            let message = format!("directory connection {}: {}", source.name, source.problem);
            let remedy = "Open the connection under Authentication › Directories and test it.";
            all.push(Finding::new(kind::DIRECTORY_SYNC_FAILED, &source.name, message, remedy));
        }
        all.extend(sync_conflicts(health, source));
        all.extend(incomplete_groups(health, source));
    }
    let disabled = sources.iter().filter(|source| !source.enabled);
    all.extend(disabled.filter_map(|source| unsynchronised_users(health, source)));
    for HealthProblem { subject, critical, message, remedy } in
        Membership::new(health.auth.clone(), health.directory.clone()).problems()
    {
        let finding = Finding::new(kind::DOMAIN_MEMBERSHIP, &subject, message, &remedy);
        all.push(finding.critical_if(critical));
    }
    for (rule, group) in groups::access_rules(&health.directory) {
        if !rule.disabled && health.directory.account(group).is_none() {
            let message = format!(
                "the access rule {:?} refers to a deleted group and has no effect",
                rule.name
            );
            let remedy = "Assign another group to the rule, or delete the rule.";
            all.push(Finding::new(kind::ACCESS_RULE_ORPHANED, &rule.name, message, remedy));
        }
    }
    let sources = health.directory.ldap_sources();
    if !sources.is_empty() && health.auth.keytab().is_empty() {
        let message = match sources.iter().any(|source| source.tls == SourceTls::Kerberos) {
            true => {
                "no keytab is installed, so users cannot sign in with Kerberos, nor with the password of a directory that has no TLS"
            }
            false => "no keytab is installed, so users cannot sign in with Kerberos",
        };
        let remedy =
            "Create a keytab in the directory, and upload it under Authentication › Kerberos.";
        all.push(Finding::new(kind::KEYTAB_MISSING, "", message, remedy));
    }
    all
}

fn unconfirmed_leavers(health: &Health) -> Option<Finding> {
    let (count, domains) = posthouse_accounts::leavers::count_unconfirmed(&health.directory);
    let domains = Vec::from_iter(domains).join(", ");
    let message = format!("departures that wait for confirmation: {count}, in {domains}");
    let remedy = "Review and confirm them under Accounts › Leavers, or run posthouse leavers list and \
        posthouse leavers confirm.";
    (count > 0).then(|| Finding::new(kind::LEAVERS_UNCONFIRMED, "", message, remedy))
}

/// Reports the blocks that are in force on this node and not yet in the directory. The findings
/// share a subject, so they raise one alert.
fn pending_blocks(health: &Health) -> Vec<Finding> {
    let remedy = "The block applies only on the nodes that have received it, until the cluster has a \
        quorum and has synchronised the account. To lift it, enable the user.";
    let finding = |message: String| Finding::new(kind::BLOCK_PENDING, "", message, remedy);
    let mut blocks = health.auth.blocks().list();
    blocks.retain(|block| block.lifted_by.is_none());
    let listed = blocks.iter().take(MAX_BLOCKS);
    let mut all: Vec<_> =
        listed.map(|block| finding(describe_block(&health.directory, block))).collect();
    if blocks.len() > MAX_BLOCKS {
        all.push(finding(format!("{} more blocks are pending", blocks.len() - MAX_BLOCKS)));
    }
    all
}

/// Reports the accounts that lack a name or address which their source assigns to them. The
/// findings share a subject, so they raise one alert.
fn sync_conflicts(health: &Health, source: &SourceSpec) -> Vec<Finding> {
    let finding = |text: &str, remedy: &str| {
        let message = format!("directory connection {}: {text}", source.name);
        Finding::new(kind::DIRECTORY_CONFLICT, &source.name, message, remedy)
    };
    let mut conflicts = health.directory.conflicts(source.id);
    conflicts.retain(|conflict| !conflict.decided_by_source);
    let listed = conflicts.iter().take(MAX_CONFLICTS);
    let mut all: Vec<_> = listed.map(|one| finding(&one.message, &one.remedy)).collect();
    if conflicts.len() > MAX_CONFLICTS {
        let omitted = conflicts.len() - MAX_CONFLICTS;
        all.push(finding(
            &format!("{omitted} more accounts have name or address conflicts"),
            match source.kind.uses_ldap() {
                true => "Synchronise the connection under Authentication › Directories to list them, or \
                     run posthouse source list.",
                false => "Open the connection under Authentication › Directories to list them, or run \
                     posthouse source list.",
            },
        ));
    }
    all
}

/// Reports the groups that do not reach all the members that they have in their source. The
/// findings share a subject, so they raise one alert.
fn incomplete_groups(health: &Health, source: &SourceSpec) -> Vec<Finding> {
    let finding = |text: &str, remedy: &str| {
        let message = format!("directory connection {}: {text}", source.name);
        Finding::new(kind::DIRECTORY_GROUP_INCOMPLETE, &source.name, message, remedy)
    };
    let mut problems = health.directory.sync_omissions(source.id).group_problems();
    problems.retain(|problem| problem.is_finding);
    let listed = problems.iter().take(MAX_GROUPS);
    let mut all: Vec<_> = listed.map(|one| finding(&one.message, one.remedy)).collect();
    if problems.len() > MAX_GROUPS {
        all.push(finding(
            &format!("{} more groups are incomplete", problems.len() - MAX_GROUPS),
            "Open the connection under Authentication › Directories to list them, or run posthouse \
             source list.",
        ));
    }
    all
}

/// Reports the new directory entries that probably belong to existing accounts.
fn waiting_matches(health: &Health) -> Option<Finding> {
    let count = posthouse_accounts::links::waiting_matches(&health.directory);
    let message = format!("new directory entries probably belong to existing accounts ({count})");
    let remedy =
        "Link or dismiss them under Accounts › Account matches, or run posthouse user matches.";
    (count > 0).then(|| Finding::new(kind::ACCOUNT_MATCHES, "", message, remedy))
}
