//! Compares the sites of accounts with those of their mailboxes, and moves the mailboxes.

use std::collections::{BTreeSet, HashSet};

use posthouse_api_types::{
    MailboxPlacementPage, MailboxPlacementState as State, MailboxPlacementView,
    SiteAssignmentReason, SiteMovesInput, SiteMovesView,
};
use posthouse_directory::{
    Account, AccountEntry, AccountId, Actor, Change, Directory, MailboxMove, MailboxPlacer,
    MoveState, RuleSet, SiteAssignment, SiteReason, SourceId, StoreId, new_id,
};
use uuid::Uuid;

use super::{no_store_message, rules::missing_groups};
use crate::{AccountError, AdminContext, account};

/// The number of moves that one directory change queues.
const MOVES_PER_CHANGE: usize = 200;

/// The state of the cluster against which mailboxes are compared.
pub(super) struct Survey<'a> {
    directory: &'a Directory,
    pub(super) placer: MailboxPlacer,
    moving: HashSet<AccountId>,
}

impl<'a> Survey<'a> {
    pub(super) fn new(directory: &'a Directory) -> Self {
        let open = directory.moves().into_iter().filter(|one| !one.state.is_final());
        let moving = open.map(|one| one.account).collect();
        Self { directory, placer: directory.mailbox_placer(), moving }
    }

    /// Describes the mailbox of an account, or returns `None` if it has none.
    fn describe(
        &self,
        account: &Account,
        assigned: Option<SiteAssignment>,
    ) -> Option<MailboxPlacementView> {
        let mailbox_site = self.directory.mailbox_site(account.id)?;
        let (reason, rule) = match assigned.as_ref().map(|assigned| assigned.reason) {
            Some(SiteReason::Account) => (SiteAssignmentReason::Account, None),
            Some(SiteReason::Rule(index)) => (SiteAssignmentReason::Rule, Some(index + 1)),
            Some(SiteReason::Default) => (SiteAssignmentReason::Default, None),
            None => (SiteAssignmentReason::Mailbox, None),
        };
        let site = assigned.map_or_else(|| mailbox_site.clone(), |assigned| assigned.site);
        let state = if site == mailbox_site {
            State::InSite
        } else if self.moving.contains(&account.id) {
            State::Moving
        } else if self.placer.has_store_in(&site) {
            State::Misplaced
        } else {
            State::NoStore
        };
        let name = account::qualified_name(self.directory, account);
        Some(MailboxPlacementView {
            id: account.id.0,
            name,
            site,
            reason,
            rule,
            mailbox_site,
            state,
        })
    }

    fn current(&self, account: &Account) -> Option<MailboxPlacementView> {
        self.describe(account, self.directory.assigned_site(account))
    }

    pub(super) fn misplaced(&self) -> Vec<MailboxPlacementView> {
        let users = self.directory.users().filter_map(|user| self.current(&user));
        let rooms = self.directory.rooms().into_iter();
        let rooms = rooms.filter_map(|id| self.current(&*self.directory.account(id)?));
        users.chain(rooms).filter(|mailbox| mailbox.state != State::InSite).collect()
    }

    fn selected(&self, ids: &[Uuid]) -> Result<Vec<MailboxPlacementView>, AccountError> {
        let describe = |id: &Uuid| {
            let account = self.directory.account(AccountId(*id));
            let found = account.and_then(|account| self.current(&account));
            found.ok_or_else(|| AccountError::unknown("user or room", "accounts"))
        };
        BTreeSet::from_iter(ids).into_iter().map(describe).collect()
    }
}

/// Returns all mailboxes that are in the wrong site.
pub fn misplaced(context: &AdminContext) -> MailboxPlacementPage {
    summarise(Survey::new(&context.directory).misplaced(), BTreeSet::new())
}

/// Returns the site that each user and room of a source would have under `rules`.
pub fn preview(context: &AdminContext, source: SourceId, rules: &RuleSet) -> MailboxPlacementPage {
    let directory = &context.directory;
    let survey = Survey::new(directory);
    let entries = directory.accounts_of(source);
    let accounts = entries.iter().filter_map(AccountEntry::account);
    let items = accounts.filter_map(|one| survey.describe(&one, directory.site_under(&one, rules)));
    let stored = rules.stored();
    let sites = stored.rules.iter().flat_map(|rule| &rule.site).chain(&stored.default_site);
    let without_store = sites.filter(|site| !survey.placer.has_store_in(site));
    let warnings = without_store.map(|site| no_store_message(site));
    summarise(items.collect(), warnings.chain(missing_groups(directory, rules)).collect())
}

fn summarise(
    mut items: Vec<MailboxPlacementView>,
    mut warnings: BTreeSet<String>,
) -> MailboxPlacementPage {
    items.sort_by_cached_key(|item| (item.state == State::InSite, item.name.clone()));
    let in_state = |state| items.iter().filter(move |item| item.state == state);
    warnings.extend(in_state(State::NoStore).map(|item| no_store_message(&item.site)));
    MailboxPlacementPage {
        total: items.len(),
        misplaced: items.len() - in_state(State::InSite).count(),
        moving: in_state(State::Moving).count(),
        warnings: warnings.into_iter().collect(),
        items,
    }
}

/// Queues the moves of mailboxes to the sites of their accounts. After an error, some may have been
/// queued, and repeating the request queues the others.
pub async fn move_to_sites(
    context: &AdminContext,
    input: &SiteMovesInput,
) -> Result<SiteMovesView, AccountError> {
    let mut survey = Survey::new(&context.directory);
    let mailboxes = match (input.all, input.accounts.is_empty()) {
        (true, true) => survey.misplaced(),
        (false, false) => survey.selected(&input.accounts)?,
        _ => return Err(AccountError::invalid("accounts", "select either accounts or all")),
    };
    let mut outcome = SiteMovesView { queued: Vec::new(), skipped: Vec::new() };
    let mut changes = Vec::new();
    for mailbox in mailboxes {
        let is_movable = mailbox.state == State::Misplaced;
        let target = is_movable.then(|| survey.placer.place_in(&mailbox.site)).flatten();
        let (actor, account) = (&context.caller.actor, AccountId(mailbox.id));
        match target.and_then(|to| queue_move(&context.directory, actor, account, to)) {
            Some(change) => {
                changes.push(change);
                outcome.queued.push(MailboxPlacementView { state: State::Moving, ..mailbox });
            }
            None => outcome.skipped.push(mailbox),
        }
    }
    for batch in changes.chunks(MOVES_PER_CHANGE) {
        context.directory.change(context.caller.actor.clone(), Change::All(batch.to_vec())).await?;
    }
    Ok(outcome)
}

pub(super) fn queue_move(
    directory: &Directory,
    actor: &Actor,
    account: AccountId,
    to: StoreId,
) -> Option<Change> {
    let now = directory.environment().clock.now();
    Some(Change::PutMove(MailboxMove {
        id: new_id().as_u128(),
        account,
        from: directory.store_of(account)?,
        to,
        state: MoveState::Queued,
        created: now,
        changed: now,
        by: actor.clone(),
    }))
}
