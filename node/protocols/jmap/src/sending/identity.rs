//! Identities: the names, addresses and signatures with which a user sends mail (RFC 8621 §6).
//!
//! The directory determines the available addresses. A document of the mailbox stores the user's
//! changes to such an identity, or a complete identity that the user created.
//!
//! The id of an identity is derived from its address, which a rename changes. The changes are then
//! found under the former names of the domain or, for a primary address, under the id of the
//! address's account.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{AccountId, Change, Directory, Document, DocumentSpace};
use posthouse_smtp_proto::Address;
use posthouse_store::CallResult;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    change_settings, check_properties, check_signatures, listed_state,
    signature::{Placeholders, fill_team_signature, team_signatures},
    string_property,
};
use crate::{
    codec::{ChangesRequest, GetRequest, Object, SetError, SetRequest, apply_patch},
    server::{JmapAccount, JmapContext, MethodCall, MethodResult, Viewer},
};

const PROPERTIES: [&str; 8] =
    ["id", "email", "mayDelete", "name", "replyTo", "bcc", "textSignature", "htmlSignature"];
/// The number of leading entries of `PROPERTIES` that a client cannot change.
const READ_ONLY_COUNT: usize = 3;
/// The maximum number of identities that a user can create.
const MAX_CUSTOM_IDENTITIES: usize = 50;
const MAX_NAME_LEN: usize = 256;
const MAX_ADDRESSES: usize = 20;
/// The extension properties, which are returned only if they are requested.
const EXTENSIONS: [&str; 2] = ["isOwn", "hasOwnSignature"];

fn id_of(number: Uuid) -> String {
    format!("i{}", number.simple())
}

fn id_of_address(address: &str) -> String {
    let hash = blake3::hash(address.to_lowercase().as_bytes());
    id_of(Uuid::from_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default()))
}

/// Returns the id under which the changes to a primary address are also stored, or `None` for any
/// other address.
fn id_of_primary(directory: &Directory, address: &str) -> Option<String> {
    let owner = directory.address_owner(address)?;
    directory.address_of(&owner)?.eq_ignore_ascii_case(address).then(|| id_of(owner.id.0))
}

/// Returns the user's changes to the identity that the directory provides for `address`. An alias
/// without changes of its own has those of its mailbox, so that a reply from it keeps the signature.
fn changes_to(
    directory: &Directory,
    user: AccountId,
    documents: &BTreeMap<String, Object>,
    address: &str,
) -> Object {
    let inherited = || {
        let is_alias = directory.address_owner(address).is_none();
        let author = author_of(directory, user, address).filter(|_| is_alias)?;
        stored_changes(directory, documents, directory.addresses_of(author).first()?)
    };
    stored_changes(directory, documents, address).or_else(inherited).unwrap_or_default()
}

fn stored_changes(
    directory: &Directory,
    documents: &BTreeMap<String, Object>,
    address: &str,
) -> Option<Object> {
    let (local, host) = address.rsplit_once('@').unwrap_or_default();
    let domain = directory.domain_by_name(host);
    let aliases = domain.iter().flat_map(|domain| domain.aliases.iter().rev());
    let former = aliases.map(|alias| id_of_address(&format!("{local}@{alias}")));
    let own = std::iter::once(id_of_address(address));
    let mut ids = own.chain(former).chain(id_of_primary(directory, address));
    ids.find_map(|id| documents.get(&id)).cloned()
}

fn document_key(viewer: &Viewer, id: &str) -> Option<Vec<u8>> {
    let number = Uuid::try_parse(id.strip_prefix('i')?).ok()?;
    Some([viewer.id().0.into_bytes(), number.into_bytes()].concat())
}

/// The stored properties of an identity, keyed by the account id and the identity id.
#[derive(serde::Serialize, serde::Deserialize)]
struct StoredIdentity(Object);

impl Document for StoredIdentity {
    const SPACE: DocumentSpace = DocumentSpace::Identity;
    type Key = (Uuid, Uuid);
}

async fn documents(context: &JmapContext, viewer: &Viewer) -> CallResult<BTreeMap<String, Object>> {
    let all = context.documents(viewer.id()).load(StoredIdentity::SPACE).await?;
    let all = all.get_all::<StoredIdentity>();
    Ok(all.into_iter().map(|((_, id), identity)| (id_of(id), identity.0)).collect())
}

/// Returns the account whose name is shown with `address`, or `None` if the user may not send from
/// that address.
fn author_of(directory: &Directory, user: AccountId, address: &str) -> Option<AccountId> {
    match directory.may_send_as(user, address) {
        true => Some(directory.address_owner(address).map_or(user, |holder| holder.id)),
        false => directory.sends_for(user, address),
    }
}

/// Returns the candidate sender addresses of a user, starting with the user's own. An alias is
/// omitted if the user has created an identity for it.
fn sender_addresses(
    directory: &Directory,
    user: AccountId,
    documents: &BTreeMap<String, Object>,
) -> Vec<String> {
    let delegates = directory.documents(DocumentSpace::Delegate, &[]);
    let delegators = delegates.iter().filter_map(|(key, _)| Uuid::from_slice(key.get(..16)?).ok());
    let shared_owners =
        directory.shared_with(user).into_iter().map(|shared_owners| shared_owners.owner);
    let mut others: BTreeSet<_> = delegators.map(AccountId).chain(shared_owners).collect();
    others.retain(|other| directory.acts_for(user, *other));
    let mailboxes = std::iter::once(&user).chain(&others);
    let mut with_aliases: Vec<_> = mailboxes.flat_map(|id| directory.own_addresses(*id)).collect();
    let created = documents.values().filter_map(|document| document.get("email")?.as_str());
    with_aliases
        .retain(|alias| !created.clone().any(|address| address.eq_ignore_ascii_case(alias)));
    others.extend(directory.groups(user));
    let mut others: Vec<_> = others.into_iter().flat_map(|id| directory.addresses_of(id)).collect();
    others.sort();
    let mut seen = BTreeSet::new();
    let all = directory.addresses_of(user).into_iter().chain(others).chain(with_aliases);
    all.filter(|address| seen.insert(address.to_lowercase())).collect()
}

/// Returns the identities that the viewer can use in an account.
pub(super) async fn records(
    context: &JmapContext,
    viewer: &Viewer,
    account: &JmapAccount,
) -> CallResult<Vec<Value>> {
    let (directory, user) = (&context.directory, viewer.id());
    let documents = documents(context, viewer).await?;
    let mut all = Vec::new();
    for address in sender_addresses(directory, user, &documents) {
        let changes = changes_to(directory, user, &documents, &address);
        all.push((changes, id_of_address(&address), address, false));
    }
    for (id, document) in documents {
        let address = document.get("email").and_then(Value::as_str).map(str::to_owned);
        all.extend(address.map(|address| (document, id, address, true)));
    }
    let sender = &viewer.identity.account;
    let template = directory.appearance(sender.domain).signature.unwrap_or_default();
    let authors = all.iter().filter_map(|(_, _, address, _)| author_of(directory, user, address));
    let authors = authors.filter(|author| account.is_own() || *author == account.owner.id);
    let team_signatures = team_signatures(context, authors.collect()).await;
    let record = |(document, id, address, may_delete): (Object, String, String, bool)| {
        let author = author_of(directory, user, &address);
        let author = author.filter(|author| account.is_own() || *author == account.owner.id)?;
        // A user who has set either signature format gets neither the team's nor the domain's.
        let has_own =
            ["textSignature", "htmlSignature"].iter().any(|one| document.contains_key(*one));
        let (text, html) = match team_signatures.get(&author) {
            _ if has_own => (String::new(), String::new()),
            Some(team) => fill_team_signature(team, sender, &address),
            None => (Placeholders::new(sender, &address).fill_text(&template), String::new()),
        };
        let mut record = json!({
            "id": id, "email": address, "mayDelete": may_delete, "isOwn": author == user,
            "replyTo": null, "bcc": null, "hasOwnSignature": has_own,
            "name": directory.account(author)?.display_name_or_login(), "htmlSignature": html,
            "textSignature": text,
        });
        record.as_object_mut()?.extend(document);
        Some(record)
    };
    Ok(all.into_iter().filter_map(record).collect())
}

async fn records_for_call(call: &MethodCall) -> CallResult<Vec<Value>> {
    records(&call.context, &call.viewer, &call.account).await
}

pub(crate) async fn find(call: &MethodCall, id: &str) -> CallResult<Option<Value>> {
    Ok(records_for_call(call).await?.into_iter().find(|record| record["id"] == call.resolve_id(id)))
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let mut get = GetRequest::parse(&arguments)?;
    get.check_properties(&[&PROPERTIES[..], &EXTENSIONS].concat())?;
    get.properties.get_or_insert_with(|| PROPERTIES.map(str::to_owned).to_vec());
    let all = records_for_call(call).await?;
    Ok(get.response(&listed_state::state(&all), all))
}

pub(super) async fn changes(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let request = ChangesRequest::parse(&arguments)?;
    listed_state::changes(&request, &records_for_call(call).await?)
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    let mut response = set.begin_response(&listed_state::state(&records_for_call(call).await?))?;
    for (creation_id, new) in set.create {
        response.created(&creation_id, create(call, new).await);
    }
    for (id, changes) in &set.update {
        response.updated(id, update(call, call.resolve_id(id), changes).await);
    }
    for id in &set.destroy {
        response.destroyed(id, destroy(call, call.resolve_id(id)).await);
    }
    Ok(response.finish(&listed_state::state(&records_for_call(call).await?)))
}

async fn put_document(
    call: &MethodCall,
    id: &str,
    document: Option<Object>,
) -> Result<(), SetError> {
    let key = document_key(&call.viewer, id).ok_or_else(SetError::not_found)?;
    let value = document.map(|document| Value::from(document).to_string());
    change_settings(call, Change::PutDocument { space: DocumentSpace::Identity, key, value }).await
}

async fn create(call: &MethodCall, mut new: Object) -> Result<Value, SetError> {
    let (directory, user) = (&call.context.directory, call.viewer.id());
    new.retain(|_, value| !value.is_null());
    let address = string_property(&new, "email")?.to_owned();
    new.remove("email");
    validate(&new)?;
    if !Address::is_valid(&address) {
        return Err(SetError::invalid_property("email", "the value is not a valid email address"));
    }
    let is_allowed = |author: AccountId| call.account.is_own() || author == call.account.owner.id;
    if !author_of(directory, user, &address).is_some_and(is_allowed) {
        return Err(SetError::new(
            "forbiddenFrom",
            format!("you are not allowed to send as {address}"),
        ));
    }
    // If the user may not send from an identity's address any more, the client can neither see nor
    // destroy that identity. Such identities are deleted here, before the others are counted.
    let mut custom_count = 0;
    for (id, document) in documents(&call.context, &call.viewer).await? {
        match document.get("email").and_then(Value::as_str) {
            Some(address) if author_of(directory, user, address).is_none() => {
                put_document(call, &id, None).await?
            }
            address => custom_count += usize::from(address.is_some()),
        }
    }
    if custom_count >= MAX_CUSTOM_IDENTITIES {
        return Err(SetError::new(
            "overQuota",
            format!("at most {MAX_CUSTOM_IDENTITIES} additional identities are allowed"),
        ));
    }
    new.insert("email".to_owned(), json!(address));
    let id = id_of(Uuid::from_u128(call.context.env.random.u128()));
    put_document(call, &id, Some(new.clone())).await?;
    let mut record = find(call, &id).await?.ok_or_else(SetError::not_found)?;
    record.as_object_mut().into_iter().for_each(|all| {
        all.retain(|name, _| !EXTENSIONS.contains(&name.as_str()) && !new.contains_key(name))
    });
    Ok(record)
}

async fn update(call: &MethodCall, id: &str, changes: &Object) -> Result<Value, SetError> {
    let record = find(call, id).await?.ok_or_else(SetError::not_found)?;
    let mut changes = changes.clone();
    changes.retain(|name, value| {
        !PROPERTIES[..READ_ONLY_COUNT].contains(&name.as_str()) || record[name] != *value
    });
    validate(&changes)?;
    let (directory, address) =
        (&call.context.directory, record["email"].as_str().unwrap_or_default());
    let mut documents = documents(&call.context, &call.viewer).await?;
    let (mut document, primary) = match record["mayDelete"] == true {
        true => (documents.remove(id).unwrap_or_default(), None),
        false => (
            changes_to(directory, call.viewer.id(), &documents, address),
            id_of_primary(directory, address),
        ),
    };
    apply_patch(&mut document, &changes)?;
    if let Some(primary) = primary {
        put_document(call, &primary, Some(document.clone())).await?;
    }
    put_document(call, id, Some(document)).await.map(|()| Value::Null)
}

async fn destroy(call: &MethodCall, id: &str) -> Result<(), SetError> {
    match find(call, id).await?.ok_or_else(SetError::not_found)?["mayDelete"] == true {
        true => put_document(call, id, None).await,
        false => Err(SetError::forbidden(
            "this address is assigned to your account and cannot be deleted here",
        )),
    }
}

fn is_short_line(text: &str) -> bool {
    text.len() <= MAX_NAME_LEN && !text.contains(char::is_control)
}

fn validate(given: &Object) -> Result<(), SetError> {
    check_properties(&PROPERTIES[READ_ONLY_COUNT..], given)?;
    if !is_short_line(string_property(given, "name")?) {
        return Err(SetError::invalid_property(
            "name",
            format!("the value must be a single line of at most {MAX_NAME_LEN} bytes"),
        ));
    }
    check_signatures(given)?;
    let is_email_address = |one: &Value| {
        let has_name = one["name"].is_null() || one["name"].as_str().is_some_and(is_short_line);
        let is_bare =
            one.as_object().is_some_and(|one| check_properties(&["name", "email"], one).is_ok());
        is_bare && has_name && one["email"].as_str().is_some_and(Address::is_valid)
    };
    for name in ["replyTo", "bcc"] {
        let is_allowed =
            |all: &Vec<Value>| all.len() <= MAX_ADDRESSES && all.iter().all(is_email_address);
        if given
            .get(name)
            .is_some_and(|all| !all.is_null() && !all.as_array().is_some_and(is_allowed))
        {
            return Err(SetError::invalid_property(
                name,
                format!("the value must be a list of at most {MAX_ADDRESSES} addresses"),
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reply_to_and_bcc_accept_the_addresses_that_can_be_submitted() {
        for (address, is_valid) in [
            ("jörg@bücher.test", true),
            ("a@b@x.test", false),
            ("a@x.test;", false),
            ("a@x..test", false),
        ] {
            for property in ["replyTo", "bcc"] {
                let identity = json!({ property: [{ "email": address }] });
                let result = validate(identity.as_object().unwrap());
                assert_eq!(result.is_ok(), is_valid, "{property}: {address}");
            }
        }
    }
}
