//! Methods for groupware folders: calendars, task lists, notebooks and address books.

use posthouse_calendar::{
    Fault, Place,
    property::{self, Name},
};
use posthouse_directory::{Access, Share};
use posthouse_store::{MailboxId, ObjectChange, Property, Request, Response};
use serde_json::{Value, json};

use super::{
    kind::{COMPANY, Kind, folder_id},
    need,
    places::digest,
    rights,
};
use crate::{
    codec::{Changes, Get, Object, Set, SetError, patch},
    serve::{Account, Answer, Call, Context},
};

/// The maximum length of a folder name in bytes.
const MAX_NAME: usize = 255;

fn description(kind: Kind) -> Name {
    if kind == Kind::Card { property::BOOK_DESCRIPTION } else { property::DESCRIPTION }
}

/// Validates and normalises a hexadecimal colour or a CSS colour name. The alpha digits of
/// `#rrggbbaa` are dropped.
fn color(text: &str) -> Option<String> {
    let is_right = match text.strip_prefix('#') {
        Some(digits) => {
            [3, 6, 8].contains(&digits.len()) && digits.bytes().all(|one| one.is_ascii_hexdigit())
        }
        None => (3..=20).contains(&text.len()) && text.bytes().all(|one| one.is_ascii_alphabetic()),
    };
    let length = if text.starts_with('#') { 7 } else { text.len() };
    is_right.then(|| text.get(..length).unwrap_or(text).to_ascii_lowercase())
}

fn record(context: &Context, account: &Account, place: &Place, kind: Kind) -> Value {
    let (folder, said) = (&place.folder, |name| property::text(&place.folder, name));
    let opened = account.opened.as_ref();
    let mut record = json!({
        "id": folder_id(folder.id),
        "name": folder.property(Property::NAME).unwrap_or(&place.slug),
        "description": said(description(kind)),
        "sortOrder": said(property::ORDER).and_then(|order| order.trim().parse::<u32>().ok()).unwrap_or(0),
        "isDefault": false,
        "isSubscribed": opened.is_none_or(|one| one.is_subscribed(folder.id.0) && one.is_subscribed(Share::ALL)),
        "shareWith": rights::share_with(&context.directory, place, kind),
        "myRights": rights::rights(kind, place.access),
    });
    if folder.purpose != kind.purpose() {
        record["myRights"]["mayDelete"] = json!(false);
        record["myRights"]["mayShare"] = json!(false);
    }
    if kind != Kind::Card {
        let counts = account.is_own()
            && folder.purpose == Kind::Event.purpose()
            && !property::is_transparent(folder);
        let has_zone = said(property::ZONE_NAME).or_else(|| said(property::ZONE));
        record["color"] = json!(said(property::COLOR).and_then(|text| color(text.trim())));
        record["isVisible"] = json!(said(property::VISIBLE).is_none_or(|is| is.trim() != "0"));
        record["includeInAvailability"] = json!(if counts { "all" } else { "none" });
        record["timeZone"] =
            json!(has_zone.and_then(|_| context.planner.zones_of(place).home_name()));
    }
    record
}

pub(super) fn all(
    context: &Context,
    account: &Account,
    places: &[Place],
    kind: Kind,
) -> Vec<Value> {
    let mut all: Vec<Value> =
        places.iter().map(|place| record(context, account, place, kind)).collect();
    if let Some(first) = all.first_mut().filter(|_| account.is_own()) {
        first["isDefault"] = json!(true);
    }
    if kind == Kind::Card && account.is_own() {
        all.push(json!({
            "id": COMPANY, "name": posthouse_calendar::COMPANY, "description": null, "sortOrder": 0, "isDefault": false,
            "isSubscribed": true, "shareWith": null, "myRights": rights::rights(kind, Some(Access::Read)),
        }));
    }
    all
}

pub(super) fn state(all: &[Value]) -> String {
    digest(&all.iter().map(Value::to_string).collect::<String>())
}

async fn present(call: &Call, kind: Kind) -> Result<Vec<Value>, Fault> {
    Ok(all(&call.context, &call.account, &call.places(kind).await?, kind))
}

pub(super) async fn get(call: &mut Call, arguments: Object, kind: Kind) -> Answer {
    let (get, all) = (Get::read(&arguments)?, present(call, kind).await?);
    Ok(get.answer(&state(&all), all))
}

pub(super) async fn changes(call: &mut Call, arguments: Object, kind: Kind) -> Answer {
    Changes::read(&arguments)?.none_but(&state(&present(call, kind).await?))
}

pub(super) async fn set(call: &mut Call, arguments: Object, kind: Kind) -> Answer {
    let set = Set::read(&arguments)?;
    let mut answer = set.begin(&state(&present(call, kind).await?))?;
    for (name, wanted) in &set.create {
        let made = create(call, kind, wanted.clone().into()).await;
        if let Some(id) = made.as_ref().ok().and_then(|made| made["id"].as_str()) {
            call.created.insert(name.clone(), id.to_owned());
        }
        answer.created(name, made);
    }
    for (id, changes) in &set.update {
        answer.updated(id, update(call, kind, id, changes).await.map(|()| Value::Null));
    }
    let with_all = ["onDestroyRemoveEvents", "onDestroyRemoveContents"];
    let with_all = with_all.iter().any(|name| arguments.get(*name) == Some(&json!(true)));
    for id in &set.destroy {
        answer.destroyed(id, destroy(call, kind, id, with_all).await);
    }
    Ok(answer.end(&state(&present(call, kind).await?)))
}

async fn find(call: &Call, kind: Kind, id: &str) -> Result<Place, SetError> {
    if id == COMPANY && call.has_company(kind) {
        return Err(SetError::forbidden("The company's address book is made of its directory."));
    }
    call.place(&call.places(kind).await?, id).cloned().ok_or_else(SetError::not_found)
}

/// Returns the property changes that turn the record `old` into `new`. `access` is the viewer's
/// access if the folder belongs to another user.
fn properties(
    call: &Call,
    (kind, access): (Kind, Option<Access>),
    (old, new): (&Value, &Value),
) -> Result<Vec<Property>, SetError> {
    let names = [old, new].into_iter().filter_map(Value::as_object).flat_map(Object::keys);
    let names: std::collections::BTreeSet<&String> =
        names.filter(|name| old[*name] != new[*name]).collect();
    let (me, mut all) = (MailboxId(call.viewer.id().0), Vec::new());
    for name in names {
        let (value, is_calendar) = (&new[name], kind != Kind::Card);
        let invalid = || SetError::invalid(name, format!("{name} cannot have this value"));
        let text = |right: Option<String>| match value {
            Value::Null => Ok(None),
            _ => right.map(Some).ok_or_else(invalid),
        };
        let mut put = |key: String, value: Option<String>, is_each_ones: bool| {
            let is_mine = access.is_some_and(|access| access < Access::Own || is_each_ones);
            all.push(Property { viewer: is_mine.then_some(me), name: key, value });
        };
        let mut say = |name: Name, text: Option<String>, is_each_ones: bool| {
            put(property::key(name), text.map(|text| property::written(name, &text)), is_each_ones);
        };
        let written = value.as_str().map(str::to_owned);
        match name.as_str() {
            "name" => {
                let is_right = |name: &String| {
                    (1..=MAX_NAME).contains(&name.len()) && !name.contains(char::is_control)
                };
                put(
                    Property::NAME.to_owned(),
                    Some(written.filter(is_right).ok_or_else(invalid)?),
                    false,
                );
            }
            "description" => say(description(kind), text(written)?, false),
            "sortOrder" => {
                let order = value.as_u64().filter(|order| *order < 1 << 31);
                say(property::ORDER, text(order.map(|order| order.to_string()))?, true);
            }
            "color" if is_calendar => {
                say(property::COLOR, text(value.as_str().and_then(color))?, true)
            }
            "isVisible" if is_calendar => {
                say(
                    property::VISIBLE,
                    text(value.as_bool().map(|is| u8::from(is).to_string()))?,
                    true,
                );
            }
            "timeZone" if is_calendar => {
                let zones = &call.context.planner.zones;
                say(
                    property::ZONE_NAME,
                    text(written.filter(|name| zones.named(name).is_some()))?,
                    false,
                );
                say(property::ZONE, None, false);
            }
            "includeInAvailability" if is_calendar && access.is_none() => {
                let is_none = *value == "none";
                put(
                    property::key(property::TRANSPARENCY),
                    is_none.then(property::transparent),
                    true,
                );
            }
            "isSubscribed" if value.is_boolean() => {}
            "shareWith" => {}
            _ => return Err(invalid()),
        }
    }
    Ok(all)
}

async fn create(call: &Call, kind: Kind, wanted: Value) -> Result<Value, SetError> {
    if !call.account.is_own() {
        return Err(SetError::forbidden("Only its owner makes folders in a mailbox."));
    }
    let mut properties = properties(call, (kind, None), (&json!({ "name": false }), &wanted))?;
    properties.retain(|one| one.value.is_some());
    let shares = rights::changes(call, kind, (&Value::Null, &wanted["shareWith"]))?;
    let (planner, slug) = (&call.context.planner, posthouse_directory::fresh_id().to_string());
    let change = ObjectChange::Make { purpose: kind.purpose(), slug, properties };
    let made =
        planner.ask(Request::ChangeObjects { mailbox: call.account.mailbox(), change }).await?;
    let Response::ObjectFolders(made) = made else { return Err(SetError::new("serverFail", "")) };
    let folder = made.first().ok_or_else(SetError::not_found)?;
    if !shares.is_empty() {
        let place = Place::own(call.viewer.id(), folder, &[]);
        planner.share(&call.viewer.identity.account, &place, &shares).await?;
    }
    let made = present(call, kind).await?.into_iter().find(|one| one["id"] == folder_id(folder.id));
    Ok(super::setting::besides(made.ok_or_else(SetError::not_found)?, &wanted))
}

async fn update(call: &Call, kind: Kind, id: &str, changes: &Object) -> Result<(), SetError> {
    let (place, context) = (find(call, kind, id).await?, &call.context);
    let old = present(call, kind).await?.into_iter().find(|one| one["id"] == call.id(id));
    let old = old.ok_or_else(SetError::not_found)?;
    let mut new = old.as_object().cloned().unwrap_or_default();
    patch(&mut new, changes)?;
    let new = Value::from(new);
    let properties = properties(call, (kind, place.access), (&old, &new))?;
    if old["shareWith"] != new["shareWith"] {
        need(&place, Access::Own)?;
        is_whole(&place, kind)?;
        let shares = rights::changes(call, kind, (&old["shareWith"], &new["shareWith"]))?;
        if !shares.is_empty() {
            context.planner.share(&call.viewer.identity.account, &place, &shares).await?;
        }
    }
    if !properties.is_empty() {
        let change = ObjectChange::Describe { folder: place.folder.id, properties };
        context.planner.ask(Request::ChangeObjects { mailbox: place.mailbox(), change }).await?;
    }
    if let Some(opened) =
        call.account.opened.as_ref().filter(|_| old["isSubscribed"] != new["isSubscribed"])
    {
        let is = new["isSubscribed"] == true;
        let subscribe = |folder, is| Share::subscribe(call.viewer.id(), place.owner, folder, is);
        let mut all = vec![subscribe(place.folder.id.0, (!is).then_some(false))];
        all.extend(
            (is && !opened.is_subscribed(Share::ALL)).then(|| subscribe(Share::ALL, Some(true))),
        );
        let change = posthouse_directory::Change::All(all);
        context.directory.change(call.viewer.actor(), change).await.map_err(Fault::from)?;
    }
    Ok(())
}

/// Fails if the folder's primary use is not `kind`. A calendar that also accepts tasks appears as a
/// task list, but deleting or sharing that list would also affect its events.
fn is_whole(place: &Place, kind: Kind) -> Result<(), SetError> {
    match place.folder.purpose == kind.purpose() {
        true => Ok(()),
        false => {
            Err(SetError::forbidden("It keeps other things too. Do this where they are shown."))
        }
    }
}

async fn destroy(call: &Call, kind: Kind, id: &str, with_all: bool) -> Result<(), SetError> {
    let place = find(call, kind, id).await?;
    if place.access.is_some() {
        return Err(SetError::forbidden("Only its owner can remove a folder."));
    }
    is_whole(&place, kind)?;
    if place.folder.exists > 0 && !with_all {
        let refusal = match kind {
            Kind::Event => "calendarHasEvent",
            Kind::Card => "addressBookHasContents",
            Kind::Task | Kind::Note => "folderHasContents",
        };
        return Err(SetError::new(refusal, "It is not empty."));
    }
    Ok(call.context.planner.discard(&call.viewer.identity.account, &place).await?)
}
