//! Converts the ACL of a source folder to shares. Rights are rounded down to an access level, and
//! an entry that shares cannot express is reported instead of being applied.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{Account, AccountId, AccountKind, Change, Directory, Share, ShareAccess};
use posthouse_import::{
    FolderRole, SourceFolder,
    acl::{AclEntry, AclSubject},
};
use uuid::Uuid;

use crate::{
    MigrationJob, MigrationKind,
    context::MigrationRun,
    ledger::{FolderMapping, Ledger, LedgerRecord, ShortHash},
    retry::RetryingSource,
    scheduler::actor,
    tracker::display_name,
};

/// A mail folder, calendar or address book whose permissions are migrated.
pub(crate) struct SharedFolder<'a> {
    pub folder: &'a SourceFolder,
    pub folder_key: ShortHash,
    /// Whether a share of the local folder would also expose another source folder.
    pub is_merged: bool,
    pub exists_locally: bool,
}

/// The access levels, each with its name and the rights that it adds to the level before it.
const LEVELS: [(ShareAccess, &str, &str); 3] = [
    (ShareAccess::Read, "can view", "lr"),
    (ShareAccess::Write, "can edit", "swite"),
    (ShareAccess::Own, "can manage", "kxa"),
];

/// Returns the highest level for which the entry has all rights, and the name of that level.
fn access_level(entry: &AclEntry, role: FolderRole) -> Option<(ShareAccess, &'static str)> {
    if role == FolderRole::Calendar && entry.rights == AclEntry::FREE_BUSY {
        return Some((ShareAccess::Busy, "can see free/busy"));
    }
    // RFC 4314 §2.1.1 defines the obsolete rights `c` and `d` in terms of the current ones.
    let rights = entry.rights.replace('c', "kx").replace('d', "te");
    let levels = LEVELS.iter().take_while(|(.., all)| all.chars().all(|one| rights.contains(one)));
    levels.last().map(|(access, name, _)| (*access, *name))
}

/// The local counterpart of an ACL identifier.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Grantee {
    User(AccountId),
    /// A group or a domain.
    Several(AccountId),
}

/// Finds a group by `name@domain`, which need not be one of its addresses.
fn group_by_name(directory: &Directory, qualified: &str) -> Option<Uuid> {
    let (name, domain) = qualified.rsplit_once('@')?;
    let entries = directory.entries_by_name(directory.domain_by_name(domain)?.id, name);
    let mut accounts = entries.iter().filter_map(|entry| entry.account());
    Some(accounts.find(|account| matches!(account.kind, AccountKind::Group(_)))?.id.0)
}

/// Resolves an identifier. The source names of the migration's users take precedence over local
/// names, because a user may have been given another name on this server.
fn resolve(run: &MigrationRun, owner: &Account, entry: &AclEntry) -> Option<Grantee> {
    let directory = &run.directory;
    let mut scope = directory.sharee_scope(owner.domain);
    scope.include_hidden = true;
    let (name, is_group) = match entry.subject() {
        AclSubject::Owner => return Some(Grantee::User(owner.id)),
        // The users of this server's other domains may not have been users of the source.
        AclSubject::Anyone => return Some(Grantee::Several(Share::domain(owner.domain))),
        AclSubject::Group(name) => (name, true),
        AclSubject::Name(name) => (name, false),
    };
    let domain = directory.domains().into_iter().find(|domain| domain.id == owner.domain)?;
    let address = if name.contains('@') { name.clone() } else { format!("{name}@{}", domain.name) };
    let migrated = run.source_logins.get(&name).or_else(|| run.source_logins.get(&address));
    let known = if is_group { group_by_name(directory, &address) } else { migrated.copied() };
    let id = directory.resolve_sharee(&known.map_or(address, |id| id.to_string()), scope).ok()?;
    match directory.account(id) {
        Some(account) if matches!(account.kind, AccountKind::User(_)) => {
            (!is_group).then_some(Grantee::User(id))
        }
        _ => Some(Grantee::Several(id)),
    }
}

/// Resolves the source's name for a user or group.
pub(crate) fn resolve_name(run: &MigrationRun, owner: &Account, name: &str) -> Option<AccountId> {
    let (Grantee::User(id) | Grantee::Several(id)) =
        resolve(run, owner, &AclEntry::new(&format!("user={name}"), ""))?;
    Some(id)
}

/// Returns whether another entry of the ACL may take away what `grantee` is granted. Shares cannot
/// express such exceptions. In Dovecot, an entry without rights also overrides broader entries.
fn is_restricted(grantee: Grantee, restrictions: &[&(&AclEntry, Option<Grantee>)]) -> bool {
    restrictions.iter().any(|(entry, other)| match grantee {
        Grantee::Several(_) => entry.is_negative() || entry.subject() != AclSubject::Anyone,
        Grantee::User(_) => {
            let overrides = entry.is_negative()
                || entry.is_global()
                || ["!$", "group-override="].iter().any(|it| entry.identifier.starts_with(it));
            overrides && !matches!(other, Some(other @ Grantee::User(_)) if *other != grantee)
        }
    })
}

/// Returns the reason why an entry is deliberately not migrated.
fn skip_reason(owner: &Account, entry: &AclEntry) -> Option<&'static str> {
    if !entry.is_accepted {
        Some("it was skipped, because the invitation has not been accepted")
    } else if entry.is_global() && !owner.is_public() {
        // Such an entry commonly gives a master user access to every mailbox.
        Some("it was skipped, because Dovecot's global ACL is applied only to public folders")
    } else {
        None
    }
}

#[derive(Default)]
struct SharePlan {
    shares: BTreeMap<Uuid, ShareAccess>,
    /// The number of entries that the shares express.
    converted: usize,
    /// The number of entries that give access but cannot be converted.
    failed: usize,
}

/// Returns the shares that correspond to an ACL, and reports the result for each entry.
fn plan_shares(
    run: &MigrationRun,
    owner: &Account,
    sync: &SharedFolder<'_>,
    acl: &[AclEntry],
) -> SharePlan {
    let mut entries: Vec<_> = acl.iter().map(|entry| (entry, resolve(run, owner, entry))).collect();
    entries.retain(|(_, grantee)| *grantee != Some(Grantee::User(owner.id)));
    let access_level = |entry: &AclEntry| access_level(entry, sync.folder.role);
    let granted =
        |entry: &AclEntry| access_level(entry).filter(|_| !entry.is_negative()).map(|it| it.0);
    let entries_below = |level| {
        let all =
            entries.iter().filter(|(entry, _)| entry.is_accepted && granted(entry) < Some(level));
        all.collect::<Vec<_>>()
    };
    let without_access = entries_below(ShareAccess::Busy);
    let without_reading = entries_below(ShareAccess::Read);
    let folder = display_name(sync.folder);
    let mut plan = SharePlan::default();
    for (entry, grantee) in &entries {
        let rights = match access_level(entry) {
            Some((_, level)) if !sync.folder.role.is_mail() => level,
            _ => entry.rights.as_str(),
        };
        let what = format!("the permission for {} ({rights})", entry.identifier);
        if let Some(reason) = skip_reason(owner, entry) {
            run.tracker.report_warning(&folder, &what, reason);
            continue;
        }
        let Some((access, level)) = access_level(entry).filter(|_| !entry.is_negative()) else {
            run.tracker.report_warning(&folder, &what, "it grants no read access and was skipped");
            continue;
        };
        let restrictions =
            if access == ShareAccess::Busy { &without_access } else { &without_reading };
        let reason = match *grantee {
            None => {
                "this server has no such user or group: create it, or share the folder manually"
            }
            Some(_) if sync.is_merged => {
                "the folder is merged with another one: share it manually if appropriate"
            }
            Some(grantee) if is_restricted(grantee, restrictions) => {
                "another entry restricts it, which a share cannot express: share the folder manually"
            }
            Some(Grantee::User(id) | Grantee::Several(id)) => {
                plan.converted += 1;
                let granted = plan.shares.entry(id.0).or_insert(access);
                *granted = access.max(*granted);
                let name = run.directory.sharee_name(id).unwrap_or_default();
                let result = format!("it becomes the access level \"{level}\" for {name}");
                run.tracker.report_warning(&folder, &what, &result);
                continue;
            }
        };
        run.tracker.report_missing(&folder, &what, reason);
        plan.failed += 1;
    }
    plan
}

impl SharedFolder<'_> {
    /// Reads the folder's ACL from the source, and applies it.
    pub(crate) async fn sync_permissions(
        &self,
        run: &MigrationRun,
        source: &mut RetryingSource,
        ledger: &mut Ledger,
    ) {
        if run.owner().is_none() || !run.syncs_changes {
            return;
        }
        match source.acl(self.folder).await {
            Ok(None) => {}
            Ok(Some(acl)) => {
                let notes = source.take_conversion_notes(&self.folder.key);
                run.tracker.report_notes(&display_name(self.folder), &notes);
                self.apply(run, &acl, ledger).await;
            }
            Err(error) => self.report_failure(run, &error.to_string()),
        }
    }

    fn report_failure(&self, run: &MigrationRun, reason: &str) {
        let reason = format!("they were not migrated: {reason}");
        run.tracker.report_missing(&display_name(self.folder), "the permissions", &reason);
    }

    /// Applies the changes that the folder's ACL has had since the last run. A share that was
    /// changed on this server in the meantime is kept.
    pub(crate) async fn apply(&self, run: &MigrationRun, acl: &[AclEntry], ledger: &mut Ledger) {
        let Some(owner) = run.owner() else { return };
        if acl.len() > Share::MAX {
            return self
                .report_failure(run, &format!("the folder has more than {} entries", Share::MAX));
        }
        let SharePlan { shares, converted, failed } = plan_shares(run, &owner, self, acl);
        let arrived = if self.store(run, &owner, shares, ledger).await { converted } else { 0 };
        run.tracker.count(MigrationKind::Permissions, converted + failed, arrived);
    }

    /// Returns whether this or an earlier run has applied these shares.
    async fn store(
        &self,
        run: &MigrationRun,
        owner: &Account,
        wanted: BTreeMap<Uuid, ShareAccess>,
        ledger: &mut Ledger,
    ) -> bool {
        let Some(mapping) = ledger.folders.get(&self.folder_key).map(|it| it.mapping.clone())
        else {
            return false;
        };
        if run.job != MigrationJob::Copy || !self.exists_locally || mapping.shares == wanted {
            return mapping.shares == wanted;
        }
        let current = run.directory.folder_shares(owner.id, mapping.target).into_iter();
        let current: BTreeMap<_, _> = current.map(|it| (it.grantee.0, it.access)).collect();
        let grantees: BTreeSet<&Uuid> = mapping.shares.keys().chain(wanted.keys()).collect();
        let changes: Vec<_> = grantees
            .into_iter()
            .filter(|id| current.get(*id) == mapping.shares.get(*id))
            .filter(|id| current.get(*id) != wanted.get(*id))
            .map(|id| Share::set(owner.id, mapping.target, AccountId(*id), wanted.get(id).copied()))
            .collect();
        if !changes.is_empty()
            && let Err(error) = run.directory.change(actor(), Change::All(changes)).await
        {
            self.report_failure(run, &error.to_string());
            return false;
        }
        let mapping = FolderMapping { shares: wanted, ..mapping };
        ledger.record(LedgerRecord::Folder(self.folder_key, Some(mapping)));
        true
    }
}
