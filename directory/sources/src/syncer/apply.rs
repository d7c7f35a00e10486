//! Proposes the changes of a sync to the directory in batches.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AffectedAccounts, Change, Directory,
    MailLimits, Person, SourceSpec, SyncBatch,
};

use super::{actor, placement::Placement};
use crate::{
    SourceError,
    entries::{ListedEntry, PhotoCursor},
    plan::MailChange,
    reader::SourceReader,
};

/// The approximate size of one batch.
const BATCH_BYTES: usize = 1 << 20;
/// The number of accounts per batch. It is well below [`SyncBatch::MAX_ACCOUNTS`], so that other
/// changes can be interleaved.
const BATCH_ACCOUNTS: usize = 500;

/// The maximum number of accounts with collisions whose photos are updated immediately. The others
/// are updated by a full sync after the collision is resolved.
const MAX_COLLIDED: usize = 1_000;

pub(super) struct BatchProposer<'a> {
    directory: &'a Directory,
    spec: &'a SourceSpec,
    upserts: Vec<Account>,
    /// The changes that select the domains of new accounts, and therefore precede the batch.
    domains: Vec<Change>,
    /// Further changes to these or other accounts that are committed with the batch.
    extra_changes: Vec<Change>,
    disables: Vec<(AccountId, String)>,
    bytes: usize,
    /// The accounts to which the account rules must be applied after the sync.
    affected: AffectedAccounts,
    /// The desired state of up to [`MAX_COLLIDED`] accounts that could not be applied in full
    /// because of a collision.
    collided_accounts: HashMap<AccountId, Account>,
}

impl<'a> BatchProposer<'a> {
    pub(super) fn new(directory: &'a Directory, spec: &'a SourceSpec) -> Self {
        Self {
            directory,
            spec,
            upserts: Vec::new(),
            domains: Vec::new(),
            extra_changes: Vec::new(),
            disables: Vec::new(),
            bytes: 0,
            affected: AffectedAccounts::default(),
            collided_accounts: HashMap::new(),
        }
    }

    /// Places a new user or room, which must be the next account that is queued.
    pub(super) fn place(&mut self, account: &mut Account, placement: Placement) {
        self.domains.extend(placement.domain);
        let Some(store) = placement.store else { return };
        match &mut account.kind {
            AccountKind::User(user) => user.store = Some(store),
            _ => self.extra_changes.push(Change::SetStore { account: account.id, store }),
        }
    }

    /// Queues an account in the same batch as its mail attributes, so that a restricted group is
    /// never briefly open to all senders.
    pub(super) async fn upsert(
        &mut self,
        account: Account,
        mail: Option<MailChange>,
    ) -> Result<(), SourceError> {
        self.bytes += estimated_size(&account);
        self.upserts.push(account);
        match mail {
            Some(mail) => self.update_mail(mail).await,
            None => self.flush_if_full().await,
        }
    }

    /// Queues the changes to an account's mail attributes.
    pub(super) async fn update_mail(&mut self, mail: MailChange) -> Result<(), SourceError> {
        let account = mail.account;
        if self.directory.source_attributes(account) != mail.source_mail {
            self.extra_changes.push(mail.source_mail.set(account));
        }
        let published = mail.published;
        self.extra_changes
            .extend(published.map(|published| Change::SetPublished { account, published }));
        // Unreadable limits are left to the administrator, because replacing them could lift a restriction.
        if let Some(message_bytes) = mail.max_send_size
            && let Ok(own) = self.directory.own_mail_limits(account)
        {
            let limits = MailLimits { message_bytes: Some(message_bytes), ..own };
            self.extra_changes.push(limits.set(account));
        }
        let lists =
            mail.source_mail.delegates.len() + mail.source_mail.sender_restrictions.never.len();
        self.bytes += 256
            + 40 * (lists + mail.source_mail.sender_restrictions.only.map_or(0, |only| only.len()));
        self.flush_if_full().await
    }

    pub(super) async fn disable(
        &mut self,
        id: AccountId,
        cause: String,
    ) -> Result<(), SourceError> {
        self.disables.push((id, cause));
        self.flush_if_full().await
    }

    async fn flush_if_full(&mut self) -> Result<(), SourceError> {
        let count = self.upserts.len() + self.disables.len() + self.extra_changes.len();
        if self.bytes >= BATCH_BYTES || count >= BATCH_ACCOUNTS {
            self.flush().await?;
        }
        Ok(())
    }

    pub(super) async fn flush(&mut self) -> Result<(), SourceError> {
        if self.upserts.is_empty() && self.disables.is_empty() && self.extra_changes.is_empty() {
            return Ok(());
        }
        self.send(None, None).await
    }

    /// Sends the last batch with the watermark, which completes the sync, and applies the account
    /// rules to the accounts that have changed.
    pub(super) async fn finish(
        mut self,
        watermark: Option<Vec<u8>>,
        problem: String,
    ) -> Result<(), SourceError> {
        // Without a new watermark, the stored one must be cleared, or the next sync would resume
        // from it. If none is stored, nothing needs to be written.
        let watermark = watermark.or_else(|| self.spec.watermark.as_ref().map(|_| Vec::new()));
        let has_advanced = watermark.is_some() && watermark != self.spec.watermark;
        if has_advanced || problem != self.spec.problem || !self.upserts.is_empty() {
            self.send(watermark, Some(problem)).await?;
        }
        self.directory.follow_account_rules(self.affected).await;
        Ok(())
    }

    async fn send(
        &mut self,
        watermark: Option<Vec<u8>>,
        problem: Option<String>,
    ) -> Result<(), SourceError> {
        let upserts = std::mem::take(&mut self.upserts);
        let batch = SyncBatch {
            source: self.spec.id,
            upserts: upserts.clone(),
            disables: std::mem::take(&mut self.disables),
            watermark,
            problem,
        };
        self.bytes = 0;
        let mut change = Change::Sync(Box::new(batch));
        if !self.domains.is_empty() || !self.extra_changes.is_empty() {
            let mut all = std::mem::take(&mut self.domains);
            all.push(change);
            all.append(&mut self.extra_changes);
            change = Change::All(all);
        }
        self.directory.note_affected(&change, &mut self.affected);
        let outcome = self.directory.change_with_outcome(actor(self.spec), change).await;
        let outcome = outcome.map_err(|e| SourceError::WriteFailed(e.to_string()))?;
        let collided: HashSet<_> = outcome.collisions.iter().map(|c| c.account).collect();
        let capacity = MAX_COLLIDED.saturating_sub(self.collided_accounts.len());
        let affected = upserts.into_iter().filter(|account| collided.contains(&account.id));
        self.collided_accounts.extend(affected.take(capacity).map(|account| (account.id, account)));
        Ok(())
    }

    /// Updates and removes the photos of the `mapped` accounts. These accounts either changed after
    /// `since` or are listed in `refetched`.
    pub(super) async fn sync_photos(
        &mut self,
        reader: &mut SourceReader,
        (since, refetched): (Option<u64>, &[ListedEntry]),
        mapped: &[AccountId],
    ) -> Result<(), SourceError> {
        if mapped.is_empty() {
            return Ok(());
        }
        let mut stale_photos = self
            .directory
            .accounts_with_photo(mapped.to_vec())
            .await
            .map_err(|e| SourceError::WriteFailed(e.to_string()))?;
        let mapped: HashSet<AccountId> = mapped.iter().copied().collect();
        // The desired state of these collided accounts is not available, so their photos wait for
        // the next full sync.
        let incomplete: HashSet<AccountId> = self
            .directory
            .collisions()
            .into_iter()
            .map(|one| one.account)
            .filter(|id| !self.collided_accounts.contains_key(id))
            .collect();
        let mut cursor = PhotoCursor::default();
        let mut page = reader.read_photos_of(refetched).await?;
        loop {
            for (key, photo) in page {
                let account = self.directory.mapped_account(self.spec.id, &key);
                let account = account.and_then(|one| self.directory.replicated_account(one.id));
                let Some(account) = account.filter(|account| mapped.contains(&account.id)) else {
                    continue;
                };
                stale_photos.remove(&account.id);
                if incomplete.contains(&account.id) {
                    continue;
                }
                if can_have_photo(&account)
                    && self.stored_photo(account.id).await?.as_ref() != Some(&photo)
                {
                    self.upsert(self.with_photo(&account, photo), None).await?;
                }
            }
            if cursor.finished {
                break;
            }
            page = reader.next_photo_page(since, &mut cursor).await?;
        }
        stale_photos.retain(|id| !incomplete.contains(id));
        for id in stale_photos {
            let Some(account) = self.directory.replicated_account(id) else { continue };
            self.upsert(self.with_photo(&account, Vec::new()), None).await?;
        }
        Ok(())
    }

    async fn stored_photo(&self, account: AccountId) -> Result<Option<Vec<u8>>, SourceError> {
        let photo = self.directory.photo(account).await;
        photo.map_err(|e| SourceError::WriteFailed(e.to_string()))
    }

    /// Returns the desired state of the account with this photo. An empty photo removes the stored
    /// one.
    fn with_photo(&self, account: &Account, photo: Vec<u8>) -> Account {
        let mut account = self.collided_accounts.get(&account.id).unwrap_or(account).clone();
        match &mut account.kind {
            AccountKind::User(user) => user.person.photo = Some(photo),
            AccountKind::Contact(person) => person.photo = Some(photo),
            AccountKind::Group(_) | AccountKind::Alias(_) | AccountKind::Resource(_) => {}
        }
        account
    }
}

fn can_have_photo(account: &Account) -> bool {
    matches!(account.kind, AccountKind::User(_) | AccountKind::Contact(_))
}

/// Estimates the size of an account in the Raft log, in bytes.
fn estimated_size(account: &Account) -> usize {
    let all = |texts: &[String]| texts.iter().map(|text| text.len() + 2).sum::<usize>();
    let person = |person: &Person| {
        let texts = [
            &person.given_name,
            &person.surname,
            &person.title,
            &person.department,
            &person.company,
            &person.office,
            &person.phone,
            &person.mobile,
            &person.fax,
            &person.home_phone,
            &person.postal_address,
        ];
        texts.map(String::len).iter().sum::<usize>()
            + person.photo.as_ref().map_or(0, Vec::len)
            + person.details.encoded_size()
    };
    let of_kind = match &account.kind {
        AccountKind::Group(group) => group.members.len() * 17,
        AccountKind::User(user) => {
            person(&user.person) + all(&user.login_names) + all(&user.principals)
        }
        AccountKind::Contact(contact) => person(contact),
        AccountKind::Resource(resource) => resource.place.len() + resource.managers.len() * 17,
        AccountKind::Alias(_) => 0,
    };
    let origin = match &account.origin {
        AccountOrigin::Mapped { key, dn, .. } => key.len() + dn.len(),
        AccountOrigin::Local => 0,
    };
    let texts = account.name.len() + account.display_name.len() + account.description.len();
    256 + texts + origin + all(&account.addresses) + of_kind
}
