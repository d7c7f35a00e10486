//! Identities: the names, addresses and signatures with which a user sends mail (RFC 8621 §6).
//!
//! The directory determines the available addresses. A directory document stores the user's changes
//! to such an identity, or a complete identity that the user created.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{self as directory, AccountId, Change, Directory, Space};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{keep, only, state_of, text_of};
use crate::{
    codec::{Changes, Get, Object, Set, SetError, patch},
    serve::{Account, Answer, Call, Context, Viewer},
};

const PROPERTIES: [&str; 8] =
    ["id", "email", "mayDelete", "name", "replyTo", "bcc", "textSignature", "htmlSignature"];
/// The number of leading entries of `PROPERTIES` that a client cannot change.
const FIXED: usize = 3;
/// The maximum number of identities that a user can create.
const MAX_FURTHER: usize = 50;
const MAX_NAME: usize = 256;
const MAX_ADDRESSES: usize = 20;
const MAX_TEXT: usize = 8 << 10;
const MAX_HTML: usize = 48 << 10;

fn id_of(number: Uuid) -> String {
    format!("i{}", number.simple())
}

fn key(viewer: &Viewer, id: &str) -> Option<Vec<u8>> {
    let number = Uuid::try_parse(id.strip_prefix('i')?).ok()?;
    Some([viewer.id().0.into_bytes(), number.into_bytes()].concat())
}

fn documents(directory: &Directory, viewer: &Viewer) -> BTreeMap<String, Object> {
    let all = directory.documents(Space::Identity, viewer.id().0.as_bytes());
    let read = all.iter().filter_map(|(key, text)| {
        Some((id_of(Uuid::from_slice(key.get(16..)?).ok()?), serde_json::from_str(text).ok()?))
    });
    read.collect()
}

/// Returns the account whose name is shown with `address`, or `None` if the user may not send from
/// that address.
fn author(directory: &Directory, user: AccountId, address: &str) -> Option<AccountId> {
    match directory.may_send_as(user, address) {
        true => Some(directory.holder_of(address).map_or(user, |holder| holder.id)),
        false => directory.sends_for(user, address),
    }
}

/// Returns the candidate sender addresses of a user, starting with the user's own.
fn addresses(directory: &Directory, user: AccountId) -> Vec<String> {
    let deputies = directory.documents(Space::Deputy, &[]);
    let with_deputies =
        deputies.iter().filter_map(|(key, _)| Uuid::from_slice(key.get(..16)?).ok());
    let opened = directory.shared_with(user).into_iter().map(|opened| opened.owner);
    let mut others: BTreeSet<_> = with_deputies.map(AccountId).chain(opened).collect();
    others.retain(|other| directory.acts_for(user, *other));
    others.extend(directory.groups(user));
    let mut others: Vec<_> = others.into_iter().flat_map(|id| directory.addresses_of(id)).collect();
    others.sort();
    let mut seen = BTreeSet::new();
    let all = directory.addresses_of(user).into_iter().chain(others);
    all.filter(|address| seen.insert(address.to_lowercase())).collect()
}

/// Fills in the domain's signature template. A line is omitted if it has placeholders and all of
/// them are empty.
fn signature(form: &str, writer: &directory::Account, address: &str) -> String {
    let person = writer.user().map(|user| user.person.clone()).unwrap_or_default();
    let fields = [
        ("{name}", writer.shown_name()),
        ("{title}", &person.title),
        ("{phone}", &person.phone),
        ("{mail}", address),
        ("{company}", &person.company),
        ("{department}", &person.department),
    ];
    let fill = |line: &str| {
        let named: Vec<_> = fields.iter().filter(|(field, _)| line.contains(field)).collect();
        let filled =
            named.iter().fold(line.to_owned(), |line, (field, is)| line.replace(field, is));
        (named.is_empty() || named.iter().any(|(_, is)| !is.is_empty())).then_some(filled)
    };
    form.lines().filter_map(fill).collect::<Vec<_>>().join("\n")
}

/// Returns the identities that the viewer can use in an account.
pub(super) fn records(context: &Context, viewer: &Viewer, account: &Account) -> Vec<Value> {
    let (directory, user) = (&context.directory, viewer.id());
    let mut documents = documents(directory, viewer);
    let mut all = Vec::new();
    for address in addresses(directory, user) {
        let hash = blake3::hash(address.to_lowercase().as_bytes());
        let id =
            id_of(Uuid::from_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default()));
        all.push((documents.remove(&id).unwrap_or_default(), id, address, false));
    }
    for (id, document) in documents {
        let address = document.get("email").and_then(Value::as_str).map(str::to_owned);
        all.extend(address.map(|address| (document, id, address, true)));
    }
    let writer = &viewer.identity.account;
    let form = directory.appearance(writer.domain).signature.unwrap_or_default();
    let record = |(document, id, address, may_delete): (Object, String, String, bool)| {
        let author = author(directory, user, &address);
        let author = author.filter(|author| account.is_own() || *author == account.owner.id)?;
        // A user who has set either signature format does not get the domain's signature.
        let has_own =
            ["textSignature", "htmlSignature"].iter().any(|one| document.contains_key(*one));
        let mut record = json!({
            "id": id, "email": address, "mayDelete": may_delete, "isOwn": author == user,
            "replyTo": null, "bcc": null,
            "name": directory.account(author)?.shown_name(), "htmlSignature": "",
            "textSignature": if has_own { String::new() } else { signature(&form, writer, &address) },
        });
        record.as_object_mut()?.extend(document);
        Some(record)
    };
    all.into_iter().filter_map(record).collect()
}

fn of_call(call: &Call) -> Vec<Value> {
    records(&call.context, &call.viewer, &call.account)
}

pub(super) fn find(call: &Call, id: &str) -> Option<Value> {
    of_call(call).into_iter().find(|record| record["id"] == call.id(id))
}

pub(super) async fn get(call: &mut Call, arguments: Object) -> Answer {
    let mut get = Get::read(&arguments)?;
    get.check(&[&PROPERTIES[..], &["isOwn"]].concat())?;
    get.properties.get_or_insert_with(|| PROPERTIES.map(str::to_owned).to_vec());
    let all = of_call(call);
    Ok(get.answer(&state_of(&all), all))
}

pub(super) async fn changes(call: &mut Call, arguments: Object) -> Answer {
    Changes::read(&arguments)?.none_but(&state_of(&of_call(call)))
}

pub(super) async fn set(call: &mut Call, arguments: Object) -> Answer {
    let set = Set::read(&arguments)?;
    let mut answer = set.begin(&state_of(&of_call(call)))?;
    for (name, new) in set.create {
        answer.created(&name, create(call, new).await);
    }
    for (id, changes) in &set.update {
        answer.updated(id, update(call, call.id(id), changes).await);
    }
    for id in &set.destroy {
        answer.destroyed(id, destroy(call, call.id(id)).await);
    }
    Ok(answer.end(&state_of(&of_call(call))))
}

async fn put(call: &Call, id: &str, document: Option<Object>) -> Result<(), SetError> {
    let key = key(&call.viewer, id).ok_or_else(SetError::not_found)?;
    let value = document.map(|document| Value::from(document).to_string());
    keep(call, Change::PutDocument { space: Space::Identity, key, value }).await
}

async fn create(call: &Call, mut new: Object) -> Result<Value, SetError> {
    let (directory, user) = (&call.context.directory, call.viewer.id());
    new.retain(|_, value| !value.is_null());
    let address = text_of(&new, "email")?.to_owned();
    new.remove("email");
    check(&new)?;
    if !is_address(&address) {
        return Err(SetError::invalid("email", "is no address"));
    }
    let fits = |author: AccountId| call.account.is_own() || author == call.account.owner.id;
    if !author(directory, user, &address).is_some_and(fits) {
        return Err(SetError::new(
            "forbiddenFrom",
            format!("{address} is not an address of yours"),
        ));
    }
    // Identities whose address the user has lost are invisible and cannot be destroyed by the
    // client, so they are deleted here.
    let mut further = 0;
    for (id, document) in documents(directory, &call.viewer) {
        match document.get("email").and_then(Value::as_str) {
            Some(address) if author(directory, user, address).is_none() => {
                put(call, &id, None).await?
            }
            address => further += usize::from(address.is_some()),
        }
    }
    if further >= MAX_FURTHER {
        return Err(SetError::new(
            "overQuota",
            format!("at most {MAX_FURTHER} further identities"),
        ));
    }
    new.insert("email".to_owned(), json!(address));
    let id = id_of(Uuid::from_u128(call.context.env.random.u128()));
    put(call, &id, Some(new.clone())).await?;
    let mut record = find(call, &id).ok_or_else(SetError::not_found)?;
    record
        .as_object_mut()
        .into_iter()
        .for_each(|all| all.retain(|name, _| name != "isOwn" && !new.contains_key(name)));
    Ok(record)
}

async fn update(call: &Call, id: &str, changes: &Object) -> Result<Value, SetError> {
    let record = find(call, id).ok_or_else(SetError::not_found)?;
    let mut changes = changes.clone();
    changes.retain(|name, value| {
        !PROPERTIES[..FIXED].contains(&name.as_str()) || record[name] != *value
    });
    check(&changes)?;
    let mut document =
        documents(&call.context.directory, &call.viewer).remove(id).unwrap_or_default();
    patch(&mut document, &changes)?;
    put(call, id, Some(document)).await.map(|()| Value::Null)
}

async fn destroy(call: &Call, id: &str) -> Result<(), SetError> {
    match find(call, id).ok_or_else(SetError::not_found)?["mayDelete"] == true {
        true => put(call, id, None).await,
        false => Err(SetError::forbidden("this address is given by the directory")),
    }
}

fn is_line(text: &str) -> bool {
    text.len() <= MAX_NAME && !text.contains(char::is_control)
}

fn is_address(text: &str) -> bool {
    let is_plain = is_line(text) && !text.contains([' ', '<', '>', ',']);
    is_plain
        && text.rsplit_once('@').is_some_and(|(local, host)| !local.is_empty() && !host.is_empty())
}

fn check(given: &Object) -> Result<(), SetError> {
    only(&PROPERTIES[FIXED..], given)?;
    if !is_line(text_of(given, "name")?) {
        return Err(SetError::invalid("name", format!("is one line of {MAX_NAME} bytes at most")));
    }
    for (name, most) in [("textSignature", MAX_TEXT), ("htmlSignature", MAX_HTML)] {
        if text_of(given, name)?.len() > most {
            return Err(SetError::invalid(name, format!("has at most {most} bytes")));
        }
    }
    let is_person = |one: &Value| {
        let has_name = one["name"].is_null() || one["name"].as_str().is_some_and(is_line);
        let is_bare = one.as_object().is_some_and(|one| only(&["name", "email"], one).is_ok());
        is_bare && has_name && one["email"].as_str().is_some_and(is_address)
    };
    for name in ["replyTo", "bcc"] {
        let fits = |all: &Vec<Value>| all.len() <= MAX_ADDRESSES && all.iter().all(is_person);
        if given.get(name).is_some_and(|all| !all.is_null() && !all.as_array().is_some_and(fits)) {
            return Err(SetError::invalid(
                name,
                format!("is a list of {MAX_ADDRESSES} addresses at most"),
            ));
        }
    }
    Ok(())
}
