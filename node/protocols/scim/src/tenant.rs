//! The resources of one source, and the directory changes that write them.

use std::sync::Arc;

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Change, Directory, Document, DocumentSpace,
    RuleSubject, SourceSpec, SourceState, StoreId, SyncBatch, name::fold, new_id,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    error::{Result, ScimError},
    mapping::text,
    policy::members,
    schema::ResourceType,
};

/// The document of a resource. An account without one has been deleted by the client.
#[derive(Serialize, Deserialize)]
pub struct StoredResource {
    kind: ResourceType,
    modified: Timestamp,
    /// All attributes except `members`, which would exceed the size limit of a document.
    attributes: Value,
}

impl Document for StoredResource {
    const SPACE: DocumentSpace = DocumentSpace::ScimResource;
    type Key = AccountId;
}

/// The view of the directory that the client of one source has.
pub(crate) struct Tenant<'a> {
    pub(crate) directory: &'a Directory,
    pub(crate) source: Arc<SourceSpec>,
    /// The URL of the service, without a trailing slash.
    pub(crate) base: String,
}

impl Tenant<'_> {
    pub(crate) fn owns(&self, account: &Account) -> bool {
        matches!(account.origin, AccountOrigin::Mapped { source, .. } if source == self.source.id)
    }

    /// Returns whether `id` is a resource of this source.
    pub(crate) fn contains(&self, id: AccountId) -> bool {
        self.directory.contains::<StoredResource>(id)
            && self.directory.account(id).is_some_and(|account| self.owns(&account))
    }

    /// Returns the representation of a resource.
    pub(crate) fn get(&self, kind: ResourceType, id: AccountId) -> Result<Value> {
        let account = self.directory.account(id).filter(|account| self.owns(account));
        let stored = self.directory.get::<StoredResource>(id)?.filter(|one| one.kind == kind);
        let (account, stored) = account.zip(stored).ok_or_else(ScimError::not_found)?;
        Ok(self.render(&account, stored))
    }

    /// Returns the representations of all resources of a type, in the order of their ids.
    pub(crate) fn all(&self, kind: ResourceType) -> Result<impl Iterator<Item = Value>> {
        let stored = self.stored(kind)?.into_iter();
        Ok(stored.filter_map(|(id, one)| Some(self.render(&*self.directory.account(id)?, one))))
    }

    fn stored(&self, kind: ResourceType) -> Result<Vec<(AccountId, StoredResource)>> {
        let mut all = Vec::new();
        for entry in self.directory.accounts_of(self.source.id) {
            let stored = self.directory.get::<StoredResource>(entry.id())?;
            all.extend(stored.filter(|one| one.kind == kind).map(|one| (entry.id(), one)));
        }
        all.sort_by_key(|(id, _)| *id);
        Ok(all)
    }

    fn render(&self, account: &Account, stored: StoredResource) -> Value {
        let (definition, mut resource) = (stored.kind.definition(), stored.attributes);
        let location = |name: &str, id: AccountId| format!("{}/{name}s/{}", self.base, id.0);
        let member = |id: &AccountId| {
            let is_user = self.directory.entry(*id)?.view().user().is_some();
            let name = if is_user { "User" } else { "Group" };
            let id = self.resource_id(*id);
            self.member_account(id)?;
            Some(json!({"value": id.0, "$ref": location(name, id)}))
        };
        let extension = resource.get(definition.extension).map(|_| definition.extension);
        resource["schemas"] = [definition.schema].into_iter().chain(extension).collect();
        let id = self.resource_id(account.id);
        resource["id"] = json!(id.0);
        resource["members"] = members(account).iter().filter_map(member).collect();
        resource["meta"] = json!({
            "resourceType": definition.name,
            "created": format_time(account.created),
            "lastModified": format_time(stored.modified.max(account.changed)),
            "location": location(definition.name, id),
        });
        resource
    }

    /// Returns the change that creates or replaces a resource. `before` is its representation.
    pub(crate) fn put(
        &self,
        kind: ResourceType,
        id: AccountId,
        before: Option<&Value>,
        mut attributes: Value,
    ) -> Result<Change> {
        self.check_key(kind, before, &attributes)?;
        let before = before.map(|before| self.to_account(kind, id, before)).transpose()?;
        let mut account = self.to_account(kind, id, &attributes)?;
        self.check(before.as_ref(), &mut account)?;
        let (store, domain) = if before.is_none() { self.place(&account) } else { (None, None) };
        if let AccountKind::User(user) = &mut account.kind {
            user.store = store;
        }
        if let Some(attributes) = attributes.as_object_mut() {
            attributes.retain(|name, _| !["id", "schemas", "meta", "members"].contains(&&**name));
        }
        let stored = StoredResource { kind, modified: account.changed, attributes };
        let write = self.transaction(vec![account], Vec::new(), Change::put(id, &stored));
        Ok(match domain {
            Some(domain) => Change::All(vec![domain, write]),
            None => write,
        })
    }

    /// Returns the store for a new user, and the change that selects its domain. A client adds a
    /// user to groups only after creating it, so no group rule matches yet.
    fn place(&self, account: &Account) -> (Option<StoreId>, Option<Change>) {
        let rules = self.directory.site_rules(self.source.id);
        let subject = RuleSubject { account, groups: &[], site_attribute: "" };
        let store = self.directory.mailbox_placer().place_mapped(&rules, subject);
        (store, self.directory.initial_addressing(&rules, subject))
    }

    /// Checks that the required attribute is present and that no other resource has its value.
    fn check_key(&self, kind: ResourceType, before: Option<&Value>, after: &Value) -> Result<()> {
        let name = kind.definition().key;
        let key = |attributes: &Value| fold(&text(&attributes[name]));
        let wanted = key(after);
        if wanted.is_empty() {
            return Err(ScimError::invalid_value(format!("{name} is required.")));
        }
        if before.is_none_or(|before| key(before) != wanted)
            && self.stored(kind)?.iter().any(|(_, other)| key(&other.attributes) == wanted)
        {
            return Err(ScimError::uniqueness(format!("The {name} {wanted:?} already exists.")));
        }
        Ok(())
    }

    /// Returns the change that deletes a resource. A user's account is disabled and keeps its
    /// mailbox, as with any other source.
    pub(crate) fn delete(&self, kind: ResourceType, id: AccountId) -> Result<Change> {
        self.get(kind, id)?;
        if kind == ResourceType::Group {
            return Ok(self.transaction(Vec::new(), Vec::new(), Change::RemoveAccount(id)));
        }
        let groups = self.directory.memberships(id).into_iter().filter(|id| self.contains(*id));
        let groups = groups.filter_map(|group| self.directory.account(group));
        let mut upserts = Vec::new();
        for group in groups.filter(|group| members(group).contains(&id)) {
            let attributes = self.get(ResourceType::Group, group.id)?;
            let before = self.to_account(ResourceType::Group, group.id, &attributes)?;
            let mut group = before.clone();
            if let AccountKind::Group(info) = &mut group.kind {
                info.edit(&[], &[id]);
            }
            self.check(Some(&before), &mut group)?;
            upserts.push(group);
        }
        let cause = SourceState::Removed.reason().to_owned();
        // A sync preserves the state of a locally disabled account, and no later sync would correct
        // it, so the state is also set explicitly.
        let state = Change::SetState { account: id, state: SourceState::Removed.encode() };
        let remove = Change::All(vec![state, Change::remove::<StoredResource>(id)]);
        Ok(self.transaction(upserts, vec![(id, cause)], remove))
    }

    /// Combines a sync with another change. The result applies only if the source has not been
    /// written since this view was created, which serialises the requests of all nodes.
    fn transaction(
        &self,
        upserts: Vec<Account>,
        disables: Vec<(AccountId, String)>,
        change: Change,
    ) -> Change {
        let (source, watermark) = (self.source.id, Some(new_id().as_bytes().to_vec()));
        Change::All(vec![
            Change::IfWatermark { source, watermark: self.source.watermark.clone() },
            Change::Sync(Box::new(SyncBatch {
                source,
                upserts,
                disables,
                watermark,
                problem: None,
            })),
            change,
        ])
    }
}

fn format_time(time: Timestamp) -> Option<String> {
    Some(jiff::Timestamp::from_millisecond(time.0.try_into().ok()?).ok()?.to_string())
}
