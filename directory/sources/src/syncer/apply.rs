//! Proposes the changes of a sync to the directory in batches.

use std::collections::{HashMap, HashSet};

use posthouse_directory::{
    Account, AccountId, Change, Directory, Kind, MailLimits, Origin, Person, SourceSpec, SyncBatch,
};

use super::actor;
use crate::{
    SourceError,
    plan::MailChange,
    reader::{Cursor, Listed, Reader},
};

/// The approximate size of one batch.
const BATCH_BYTES: usize = 1 << 20;
/// The number of accounts per batch. It is well below [`SyncBatch::MAX_ACCOUNTS`], so that other
/// changes can be interleaved.
const BATCH_ACCOUNTS: usize = 500;

/// The maximum number of accounts with collisions whose photos are updated immediately. The others
/// are updated by a full sync after the collision is resolved.
const MAX_DEGRADED: usize = 1_000;

pub(super) struct Proposer<'a> {
    directory: &'a Directory,
    spec: &'a SourceSpec,
    upserts: Vec<Account>,
    /// Further changes to these or other accounts that are committed with the batch.
    besides: Vec<Change>,
    disables: Vec<(AccountId, String)>,
    bytes: usize,
    /// The desired state of up to [`MAX_COLLIDED`] accounts that could not be applied in full
    /// because of a collision.
    degraded: HashMap<AccountId, Account>,
}

impl<'a> Proposer<'a> {
    pub(super) fn new(directory: &'a Directory, spec: &'a SourceSpec) -> Self {
        let degraded = HashMap::new();
        let (upserts, besides, disables) = Default::default();
        Self { directory, spec, upserts, besides, disables, bytes: 0, degraded }
    }

    /// Queues an account in the same batch as its mail attributes, so that a restricted group is
    /// never briefly open to all senders.
    pub(super) async fn upsert(
        &mut self,
        account: Account,
        mail: Option<MailChange>,
    ) -> Result<(), SourceError> {
        self.bytes += size_of(&account);
        self.upserts.push(account);
        match mail {
            Some(mail) => self.mail(mail).await,
            None => self.flush_if_full().await,
        }
    }

    /// Queues the changes to an account's mail attributes.
    pub(super) async fn mail(&mut self, mail: MailChange) -> Result<(), SourceError> {
        let account = mail.account;
        if self.directory.from_source(account) != mail.said {
            self.besides.push(mail.said.set(account));
        }
        let published = mail.published;
        self.besides.extend(published.map(|published| Change::SetPublished { account, published }));
        if let Some(message_bytes) = mail.largest_message {
            let own = self.directory.own_mail_limits(account);
            let limits = MailLimits { message_bytes: Some(message_bytes), ..own };
            self.besides.push(limits.set(account));
        }
        let lists = mail.said.delegates.len() + mail.said.writers.never.len();
        self.bytes += 256 + 40 * (lists + mail.said.writers.only.map_or(0, |only| only.len()));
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
        let count = self.upserts.len() + self.disables.len() + self.besides.len();
        if self.bytes >= BATCH_BYTES || count >= BATCH_ACCOUNTS {
            self.flush().await?;
        }
        Ok(())
    }

    pub(super) async fn flush(&mut self) -> Result<(), SourceError> {
        if self.upserts.is_empty() && self.disables.is_empty() && self.besides.is_empty() {
            return Ok(());
        }
        self.send(None, None).await
    }

    /// Sends the last batch with the watermark, which completes the sync.
    pub(super) async fn finish(
        mut self,
        watermark: Option<Vec<u8>>,
        problem: String,
    ) -> Result<(), SourceError> {
        // Without a new watermark, the stored one must be cleared, or the next sync would resume
        // from it. If none is stored, nothing needs to be written.
        let watermark = watermark.or_else(|| self.spec.watermark.as_ref().map(|_| Vec::new()));
        let news = watermark.is_some() && watermark != self.spec.watermark;
        if news || problem != self.spec.problem || !self.upserts.is_empty() {
            self.send(watermark, Some(problem)).await?;
        }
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
        if !self.besides.is_empty() {
            let mut all = vec![change];
            all.append(&mut self.besides);
            change = Change::All(all);
        }
        let outcome = self.directory.change_outcome(actor(self.spec), change).await;
        let outcome = outcome.map_err(|e| SourceError::NotWritten(e.to_string()))?;
        let collided: HashSet<_> = outcome.collisions.iter().map(|c| c.account).collect();
        let room = MAX_DEGRADED.saturating_sub(self.degraded.len());
        let degraded = upserts.into_iter().filter(|account| collided.contains(&account.id));
        self.degraded.extend(degraded.take(room).map(|account| (account.id, account)));
        Ok(())
    }

    /// Updates and removes the photos of the `mapped` accounts. These accounts either changed after
    /// `since` or are listed in `refetched`.
    pub(super) async fn photos(
        &mut self,
        reader: &mut Reader,
        (since, unread): (Option<u64>, &[Listed]),
        mapped: &[AccountId],
    ) -> Result<(), SourceError> {
        if mapped.is_empty() {
            return Ok(());
        }
        let mapped: HashSet<AccountId> = mapped.iter().copied().collect();
        let mut gone = self
            .directory
            .photographed()
            .await
            .map_err(|e| SourceError::NotWritten(e.to_string()))?;
        gone.retain(|id| mapped.contains(id));
        // The desired state of these collided accounts is not available, so their photos wait for
        // the next full sync.
        let incomplete: HashSet<AccountId> = self
            .directory
            .collisions()
            .into_iter()
            .map(|one| one.account)
            .filter(|id| !self.degraded.contains_key(id))
            .collect();
        let mut cursor = Cursor::default();
        let mut page = reader.photos_of(unread).await?;
        loop {
            for (key, photo) in page {
                let account = self.directory.mapped(self.spec.id, &key);
                let Some(account) = account.filter(|account| mapped.contains(&account.id)) else {
                    continue;
                };
                gone.remove(&account.id);
                if incomplete.contains(&account.id) {
                    continue;
                }
                if has_photo(&account) && self.photo_of(account.id).await?.as_ref() != Some(&photo)
                {
                    self.upsert(self.with_photo(&account, photo), None).await?;
                }
            }
            if cursor.finished {
                break;
            }
            page = reader.photos(since, &mut cursor).await?;
        }
        gone.retain(|id| !incomplete.contains(id));
        for account in gone.into_iter().filter_map(|id| self.directory.account(id)) {
            self.upsert(self.with_photo(&account, Vec::new()), None).await?;
        }
        Ok(())
    }

    async fn photo_of(&self, account: AccountId) -> Result<Option<Vec<u8>>, SourceError> {
        let photo = self.directory.photo(account).await;
        photo.map_err(|e| SourceError::NotWritten(e.to_string()))
    }

    /// Returns the desired state of the account with this photo. An empty photo removes the stored
    /// one.
    fn with_photo(&self, account: &Account, photo: Vec<u8>) -> Account {
        let mut account = self.degraded.get(&account.id).unwrap_or(account).clone();
        match &mut account.kind {
            Kind::User(user) => user.person.photo = Some(photo),
            Kind::Contact(person) => person.photo = Some(photo),
            Kind::Group(_) | Kind::Alias(_) | Kind::Resource(_) => {}
        }
        account
    }
}

fn has_photo(account: &Account) -> bool {
    matches!(account.kind, Kind::User(_) | Kind::Contact(_))
}

/// Estimates the size of an account in the Raft log, in bytes.
fn size_of(account: &Account) -> usize {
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
        texts.map(String::len).iter().sum::<usize>() + person.photo.as_ref().map_or(0, Vec::len)
    };
    let of_kind = match &account.kind {
        Kind::Group(group) => group.members.len() * 17,
        Kind::User(user) => person(&user.person) + all(&user.login_names) + all(&user.principals),
        Kind::Contact(contact) => person(contact),
        Kind::Resource(resource) => resource.place.len() + resource.managers.len() * 17,
        Kind::Alias(_) => 0,
    };
    let origin = match &account.origin {
        Origin::Mapped { key, dn, .. } => key.len() + dn.len(),
        Origin::Local => 0,
    };
    let texts = account.name.len() + account.display_name.len() + account.description.len();
    256 + texts + origin + all(&account.addresses) + of_kind
}
