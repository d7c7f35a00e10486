//! Applies source syncs. A name or address that an account cannot have is omitted and reported for
//! that account, instead of failing the batch.

use std::collections::BTreeMap;

use rusqlite::{OptionalExtension, params};

use super::{
    check,
    domains::qualified,
    facts, rows,
    schema::{Row, decode, encode},
    step::{Res, Step},
};
use crate::{
    Account, AccountId, ChangeRefusal, Collision, DomainId, Kind, Origin, SourceId, State,
    SyncBatch,
    claim::{
        Claim, NAMES_LEVEL, Place, Space, claims, given_places, implied_place, is_mapped, mail_key,
        place,
    },
    name,
};

/// The maximum number of degraded accounts that are retried after one command.
const MAX_MENDED: usize = 1_000;
/// The cluster level from which local decisions are preserved, even when source data that predates
/// the decision is applied.
const DECISIONS_STAY: u32 = 5;

impl Step<'_> {
    /// Applies [`crate::Change::Sync`].
    pub(super) fn sync(&mut self, batch: SyncBatch) -> Res<()> {
        let Some(mut source) = rows::source(self.db, batch.source)? else {
            return Err(ChangeRefusal::NotFound("source".into()).into());
        };
        if batch.upserts.len() + batch.disables.len() > SyncBatch::MAX_ACCOUNTS {
            let text = format!("more than {} accounts in one batch", SyncBatch::MAX_ACCOUNTS);
            return Err(ChangeRefusal::Invalid(text).into());
        }
        let mut upserts = batch.upserts;
        self.settle_ids(batch.source, &mut upserts)?;
        for account in upserts {
            self.upsert(account)?;
        }
        for (id, cause) in batch.disables {
            self.disable_mapped(batch.source, id, cause)?;
        }
        let before = source.clone();
        source.watermark = batch.watermark.or(source.watermark);
        source.problem = batch.problem.unwrap_or(source.problem);
        if source != before {
            rows::put(self.db, "source", source.id.0.as_bytes(), &source)?;
            self.effect.configuration = true;
        }
        if source.problem != before.problem {
            self.say(match source.problem.is_empty() {
                true => format!("source {} works again", source.name),
                false => format!("source {}: {}", source.name, source.problem),
            });
        }
        Ok(())
    }

    /// Gives each upsert the id of the existing account with the same key, and rewrites group
    /// members accordingly.
    fn settle_ids(&self, source: SourceId, upserts: &mut [Account]) -> Res<()> {
        let mut moved: BTreeMap<AccountId, AccountId> = BTreeMap::new();
        for account in &mut *upserts {
            let Origin::Mapped { source: of, key, .. } = &account.origin else {
                let text = "an account of a batch is not mapped";
                return Err(ChangeRefusal::Invalid(text.into()).into());
            };
            if *of != source {
                let text = "an account of a batch is mapped from another source";
                return Err(ChangeRefusal::Invalid(text.into()).into());
            }
            match rows::mapped(self.db, source, key)? {
                Some(known) if known != account.id => {
                    moved.insert(account.id, known);
                    account.id = known;
                }
                Some(_) => {}
                None if self.has_new_key(source, account.id)? => {}
                None if rows::account(self.db, account.id)?.is_some() => {
                    let text = "an account of a batch has the id of another account";
                    return Err(ChangeRefusal::Invalid(text.into()).into());
                }
                None => {}
            }
        }
        for account in upserts {
            if let Kind::Group(group) = &mut account.kind {
                for member in &mut group.members {
                    *member = *moved.get(member).unwrap_or(member);
                }
            }
        }
        Ok(())
    }

    /// Returns whether `id` is an existing account of this source whose key has changed, which
    /// happens when the bind account sees a different key attribute.
    fn has_new_key(&self, source: SourceId, id: AccountId) -> Res<bool> {
        let known = rows::account(self.db, id)?;
        let is_its = |account: &Account| matches!(account.origin, Origin::Mapped { source: of, .. } if of == source);
        Ok(facts::level(self.db)? >= NAMES_LEVEL && known.as_ref().is_some_and(is_its))
    }

    /// Creates or updates one mapped account, and degrades it if necessary.
    fn upsert(&mut self, wanted: Account) -> Res<()> {
        if rows::domain(self.db, wanted.domain)?.is_none() {
            return Err(ChangeRefusal::NotFound("domain".into()).into());
        }
        let mut problems = Vec::new();
        let mut account = wanted.clone();
        check::soften(&mut account, self.db, &mut problems);
        let before = rows::account(self.db, account.id)?;
        if let Some(before) = &before
            && facts::level(self.db)? >= DECISIONS_STAY
        {
            account.published = before.published;
            account.state =
                settled(&before.state, account.state, &self.known_problems(account.id)?);
        }
        if let Some(before) = &before
            && std::mem::discriminant(&before.kind) != std::mem::discriminant(&account.kind)
        {
            problems.push("it has become another kind of entry in the source".into());
            return self.report(&wanted, problems);
        }
        self.choose_name(&mut account, &mut problems)?;
        check::check_rest(&mut account, self.db)?;
        let given = given_places(&account, self.db);
        if let Some(before) = &before {
            // A new extra address can go to another account as soon as the source assigns it to
            // that account.
            if self.merge(before, &mut account)? {
                self.effect.freed = true;
            }
        } else {
            self.place(&mut account, None)?;
        }
        self.leave_out_taken(&mut account, &given, &mut problems)?;
        self.write(before.as_ref(), account)?;
        if facts::level(self.db)? >= NAMES_LEVEL {
            self.tell_of_namesakes(&given, wanted.id)?;
        }
        self.report(&wanted, problems)
    }

    /// Normalises the name from the source, or substitutes a placeholder if the name is invalid or
    /// taken.
    fn choose_name(&self, account: &mut Account, problems: &mut Vec<String>) -> Res<()> {
        let problem = match check::account_name(account) {
            None => Some(format!("{:?} is not a valid name", account.name)),
            Some(normal) => {
                account.name = normal;
                self.name_owner(account)?
            }
        };
        let Some(problem) = problem else { return Ok(()) };
        account.name = stand_in(account);
        if account.state == State::Enabled {
            account.state = State::Disabled(problem.clone());
        }
        problems.push(problem);
        Ok(())
    }

    /// Returns an error text if another account has this account's name.
    fn name_owner(&self, account: &Account) -> Res<Option<String>> {
        let space = match account.kind {
            Kind::User(_) if facts::level(self.db)? >= NAMES_LEVEL => Space::UserName,
            Kind::User(_) => Space::Mail,
            Kind::Group(_) => Space::GroupName,
            Kind::Contact(_) | Kind::Alias(_) | Kind::Resource(_) => return Ok(None),
        };
        let claim = Claim { space, key: mail_key(account.domain, &account.name) };
        match rows::claimant(self.db, &claim)? {
            Some(owner) if owner != account.id => {
                Ok(Some(self.taken(account, &claim, owner)?.to_string()))
            }
            _ => Ok(None),
        }
    }

    /// Preserves the data that the source does not provide, and keeps former addresses working.
    /// Returns whether the account gained extra addresses.
    fn merge(&mut self, before: &Account, account: &mut Account) -> Res<bool> {
        let known = rows::kept(self.db, account.id)?;
        let mut kept = known.clone();
        let by_name = facts::level(self.db)? >= NAMES_LEVEL;
        if let Some(old) = renamed_from(before, account) {
            let place = (old.domain, old.name.clone());
            if !by_name || self.given_to(&place, account.id)?.is_none() {
                kept.push(qualified(self.db, &old)?);
            }
        }
        let first = before.addresses.first();
        if matches!(account.kind, Kind::User(_))
            && first != account.addresses.first()
            && let Some(old) = first
            && !account.addresses.contains(old)
        {
            kept.push(old.clone());
        }
        kept.sort_unstable();
        kept.dedup();
        kept.truncate(check::MAX_ADDRESSES);
        // A photo update carries the locally stored account, whose addresses do not reveal whether
        // they came from the source. Extra addresses are therefore pruned only if the addresses
        // changed.
        if by_name && account.addresses != before.addresses {
            let own = account.domain;
            let given: Vec<_> =
                account.addresses.iter().filter_map(|a| self.key_of(a, own)).collect();
            kept.retain(|address| {
                self.key_of(address, own).is_none_or(|key| !given.contains(&key))
            });
        }
        if kept != known {
            self.effect.accounts.insert(account.id);
        }
        rows::put_kept(self.db, account.id, &kept)?;
        let more = by_name && kept.iter().any(|address| !known.contains(address));
        for address in kept {
            if !account.addresses.contains(&address) {
                account.addresses.push(address);
            }
        }
        account.created = before.created;
        account.description.clone_from(&before.description);
        match (&before.kind, &mut account.kind) {
            (Kind::User(old), Kind::User(new)) => {
                new.rights = old.rights;
                new.quota_bytes = old.quota_bytes;
                new.quota_items = old.quota_items;
                new.store = old.store;
            }
            (Kind::Group(old), Kind::Group(new)) => new.rights = old.rights,
            (Kind::Resource(old), Kind::Resource(new)) => new.managers.clone_from(&old.managers),
            _ => {}
        }
        Ok(more)
    }

    /// Removes the addresses and names that belong to other accounts. `assigned` lists the
    /// addresses that the source assigns to the account, which take precedence over other accounts'
    /// extra addresses.
    fn leave_out_taken(
        &mut self,
        account: &mut Account,
        given: &[(DomainId, String)],
        problems: &mut Vec<String>,
    ) -> Res<()> {
        let level = facts::level(self.db)?;
        let by_name = level >= NAMES_LEVEL;
        // A user with a placeholder name is disabled and must not take over another account's mail.
        let is_real =
            !matches!(account.kind, Kind::User(_)) || name::local(&account.name).is_some();
        for claim in claims(account, self.db, level) {
            let Some(owner) = rows::claimant(self.db, &claim)?.filter(|o| *o != account.id) else {
                continue;
            };
            let is_given =
                given.iter().any(|(domain, local)| mail_key(*domain, local) == claim.key);
            if by_name && is_real && is_given && self.take_back(owner, &claim, account)? {
                continue;
            }
            problems.push(self.taken(account, &claim, owner)?.to_string());
            let domain = account.domain;
            match (&claim.space, &mut account.kind) {
                (Space::Login, Kind::User(user)) => user.login_names.retain(|n| *n != claim.key),
                (Space::Principal, Kind::User(user)) => user.principals.retain(|p| *p != claim.key),
                _ => account
                    .addresses
                    .retain(|a| self.key_of(a, domain).as_ref() != Some(&claim.key)),
            }
        }
        // A user whose name is another account's address, and who has no other address, receives no
        // mail. The administrator needs to know this.
        if by_name
            && account.addresses.is_empty()
            && let Some(place) = implied_place(account, &given_places(account, self.db))
            && let Some(owner) = self.given_to(&place, account.id)?
        {
            let key = mail_key(place.0, &place.1);
            let mail = Claim { space: Space::Mail, key: key.clone() };
            // An active user takes precedence over a leaver. If both are leavers, the address stays
            // with its current owner.
            let needs_more =
                is_real && account.state.is_in_use() && !self.existing(owner)?.state.is_in_use();
            if !needs_more || !self.take_back(owner, &mail, account)? {
                let claim = Claim { space: Space::UserName, key };
                problems.push(self.taken(account, &claim, owner)?.to_string());
            }
        }
        Ok(())
    }

    /// Returns the account to which an address is assigned, which denies the address to the user of
    /// that name. A local group does not count, because it shares the address with the user.
    fn given_to(
        &self,
        (domain, local): &(DomainId, String),
        but: AccountId,
    ) -> Res<Option<AccountId>> {
        for space in [Space::Mail, Space::GroupMail] {
            let claim = Claim { space, key: mail_key(*domain, local) };
            let owner = rows::claimant(self.db, &claim)?.filter(|owner| *owner != but);
            if let Some(owner) = owner
                && (space == Space::Mail || is_mapped(&self.existing(owner)?))
            {
                return Ok(Some(owner));
            }
        }
        Ok(None)
    }

    /// Reports the mapped users whose name matches one of `assigned` and who have no other address,
    /// because they now receive no mail.
    fn tell_of_namesakes(&mut self, given: &[(DomainId, String)], but: AccountId) -> Res<()> {
        for place in given {
            let claim = Claim { space: Space::UserName, key: mail_key(place.0, &place.1) };
            let Some(id) = rows::claimant(self.db, &claim)?.filter(|id| *id != but) else {
                continue;
            };
            let called = self.existing(id)?;
            let has_nothing = called.addresses.is_empty() && called.state.is_in_use();
            if !is_mapped(&called) || !has_nothing || !self.known_problems(id)?.is_empty() {
                continue;
            }
            if let Some(owner) = self.given_to(place, id)? {
                let problem = self.taken(&called, &claim, owner)?.to_string();
                self.report(&called, vec![problem])?;
            }
        }
        Ok(())
    }

    /// Returns the claim key of an address in a local domain.
    fn key_of(&self, address: &str, domain: DomainId) -> Option<String> {
        match place(address, domain, self.db)? {
            Place::Ours(domain, local) => Some(mail_key(domain, &local)),
            Place::Elsewhere(_) => None,
        }
    }

    /// Takes an address away from a mapped account that has it only as an extra address, or that
    /// its source has disabled or removed. Returns false if the owner is not mapped, or is active
    /// and has the address from its source.
    fn take_back(&mut self, owner: AccountId, claim: &Claim, taker: &Account) -> Res<bool> {
        let before = self.existing(owner)?;
        // The source may still list the addresses of a leaver.
        if before.state.is_in_use() && !taker.state.is_in_use() {
            return Ok(false);
        }
        let is_it = |address: &String| {
            let mail = matches!(claim.space, Space::Mail | Space::GroupMail);
            mail && self.key_of(address, before.domain).as_ref() == Some(&claim.key)
        };
        let mut kept = rows::kept(self.db, owner)?;
        let known = kept.len();
        kept.retain(|address| !is_it(address));
        // If the source lists the address for both accounts, the one that is still in use gets it.
        let has_left = is_mapped(&before)
            && !before.state.is_in_use()
            && !before.state.is_decided_here(&self.known_problems(owner)?)
            && taker.state.is_in_use();
        if kept.len() == known && !(has_left && before.addresses.iter().any(is_it)) {
            return Ok(false);
        }
        let mut account = before.clone();
        account.addresses.retain(|address| !is_it(address));
        rows::put_kept(self.db, owner, &kept)?;
        // Conflicts over claims that predate the current domains must not block the write.
        self.leave_out_taken(&mut account, &[], &mut Vec::new())?;
        self.write(Some(&before), account)?;
        Ok(true)
    }

    /// Records that an account is degraded, or clears the record if `problems` is empty.
    fn report(&mut self, wanted: &Account, problems: Vec<String>) -> Res<()> {
        let id = wanted.id;
        let known = self.known_problems(id)?;
        if problems.is_empty() {
            if !known.is_empty() {
                let sql = "delete from degraded where account = ?";
                self.db.prepare_cached(sql)?.execute([id.0.as_bytes()])?;
                self.effect.configuration = true;
                self.say(format!(
                    "mapped account {} has all that its source says again",
                    wanted.name
                ));
            }
            return Ok(());
        }
        let collision = Collision { account: id, name: wanted.name.clone(), problems };
        if known != collision.problems {
            self.effect.configuration = true;
            self.say(format!("mapped account {}: {}", wanted.name, collision.problems.join("; ")));
        }
        self.effect.collisions.push(collision.clone());
        let mut wanted = wanted.clone();
        if let Some(person) = check::person_mut(&mut wanted) {
            person.photo = None;
        }
        let row = encode(&Degraded { collision, wanted })?;
        self.db
            .prepare_cached("insert or replace into degraded (account, data) values (?, ?)")?
            .execute(params![id.0.as_bytes(), row])?;
        Ok(())
    }

    fn known_problems(&self, id: AccountId) -> Res<Vec<String>> {
        let sql = "select data from degraded where account = ?";
        let row: Option<Vec<u8>> = self
            .db
            .prepare_cached(sql)?
            .query_row([id.0.as_bytes()], |row| row.get(0))
            .optional()?;
        let Some(row) = row else { return Ok(Vec::new()) };
        Ok(decode::<Degraded>("degraded", &row)?.collision.problems)
    }

    /// Disables an account that has been removed from its source. The account itself is kept.
    pub(super) fn disable_mapped(
        &mut self,
        source: SourceId,
        id: AccountId,
        cause: String,
    ) -> Res<()> {
        let Some(before) = rows::account(self.db, id)? else { return Ok(()) };
        if !matches!(before.origin, Origin::Mapped { source: of, .. } if of == source) {
            return Ok(());
        }
        let decided = before.state.is_decided_here(&self.known_problems(id)?)
            && facts::level(self.db)? >= DECISIONS_STAY;
        self.db.execute("delete from degraded where account = ?", [id.0.as_bytes()])?;
        if decided {
            return Ok(());
        }
        let mut account = before.clone();
        check::check_state(&State::Disabled(cause.clone()))?;
        account.state = State::Disabled(cause);
        // The source may have assigned the account's addresses to another account.
        if facts::level(self.db)? >= NAMES_LEVEL {
            self.effect.freed = true;
            // Conflicts over claims that predate the current domains must not prevent disabling the
            // account.
            self.leave_out_taken(&mut account, &[], &mut Vec::new())?;
        }
        self.write(Some(&before), account)
    }

    /// Retries the degraded accounts after names or addresses have become free.
    pub(super) fn mend(&mut self) -> Res<()> {
        for degraded in degraded(self.db)?.into_iter().take(MAX_MENDED) {
            self.upsert(degraded.wanted)?;
        }
        Ok(())
    }
}

/// A row of the `degraded` table.
#[derive(serde::Serialize, serde::Deserialize)]
pub(crate) struct Degraded {
    pub(crate) collision: Collision,
    /// The account as the source defines it.
    wanted: Account,
}

impl Row for Degraded {}

pub(crate) fn degraded(db: &rusqlite::Connection) -> Res<Vec<Degraded>> {
    let mut statement = db.prepare_cached("select data from degraded order by account")?;
    let mut found = statement.query([])?;
    let mut all = Vec::new();
    while let Some(row) = found.next()? {
        all.push(decode("degraded", row.get_ref(0)?.as_blob().unwrap_or_default())?);
    }
    Ok(all)
}

/// Returns the state of an account after a sync. The source data may predate a local decision to
/// disable or re-enable the user, in which case the local state is kept.
fn settled(before: &State, wanted: State, problems: &[String]) -> State {
    let without_problem = |state: State| match state {
        State::Disabled(cause) if problems.contains(&cause) => State::Enabled,
        state => state,
    };
    let (before, wanted) = (without_problem(before.clone()), without_problem(wanted));
    let decided = before.is_decided_here(&[]) || wanted.is_decided_here(&[]);
    if decided { before } else { wanted }
}

/// Returns a placeholder name that no account can claim, because `~` is not allowed in names.
fn stand_in(account: &Account) -> String {
    let tail = account.id.0.simple().to_string().split_off(24);
    let mut name: String = name::fold(&account.name)
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_') { c } else { '_' })
        .collect();
    name.truncate(48);
    format!("{name}~{tail}")
}

/// Returns the previous version of a user whose name or domain has changed, unless the old name was
/// a placeholder.
fn renamed_from(before: &Account, account: &Account) -> Option<Account> {
    let differs = before.name != account.name || before.domain != account.domain;
    let real = name::local(&before.name).is_some();
    (differs && real && matches!(account.kind, Kind::User(_))).then(|| before.clone())
}
