//! Methods for groupware folders: calendars, task lists, notebooks and address books.

use posthouse_calendar::{
    BirthdayCalendarError, CalendarError, CollectionView, FolderActor, ManagedKind, NewFolder,
    NotifyScope,
    property::{self, PropertyName},
};
use posthouse_directory::{Preferences, Share, ShareAccess};
use posthouse_store::{CallResult, Property};
use serde_json::{Value, json};

use super::{
    kind::{GAL_ID, RecordKind, folder_id},
    lookup::digest,
    rights,
};
use crate::{
    codec::{ChangesRequest, GetRequest, Object, SetError, SetRequest, apply_patch},
    server::{JmapAccount, JmapContext, MethodCall, MethodResult},
};

/// The maximum length of a folder name in bytes.
const MAX_NAME_LEN: usize = 255;

fn is_valid_name(name: &str) -> bool {
    (1..=MAX_NAME_LEN).contains(&name.len()) && !name.contains(char::is_control)
}

fn description_property(kind: RecordKind) -> PropertyName {
    if kind == RecordKind::Card {
        property::ADDRESS_BOOK_DESCRIPTION
    } else {
        property::DESCRIPTION
    }
}

/// Validates and normalises a hexadecimal colour or a CSS colour name. The alpha digits of
/// `#rrggbbaa` are dropped.
fn normalise_color(text: &str) -> Option<String> {
    let is_valid = match text.strip_prefix('#') {
        Some(digits) => {
            [3, 6, 8].contains(&digits.len()) && digits.bytes().all(|one| one.is_ascii_hexdigit())
        }
        None => (3..=20).contains(&text.len()) && text.bytes().all(|one| one.is_ascii_alphabetic()),
    };
    let length = if text.starts_with('#') { 7 } else { text.len() };
    is_valid.then(|| text.get(..length).unwrap_or(text).to_ascii_lowercase())
}

fn folder_record(
    context: &JmapContext,
    account: &JmapAccount,
    view: &CollectionView,
    kind: RecordKind,
) -> Value {
    let (folder, property_text) = (&view.folder, |name| property::text(&view.folder, name));
    let shared_access = account.shared_access.as_ref();
    let mut record = json!({
        "id": folder_id(folder.id),
        "name": folder.property(Property::NAME).unwrap_or(&view.slug),
        "description": property_text(description_property(kind)),
        "sortOrder": property_text(property::ORDER).and_then(|order| order.trim().parse::<u32>().ok()).unwrap_or(0),
        "isDefault": false,
        "isSubscribed": shared_access.is_none_or(|one| one.is_subscribed(folder.id.0) && one.is_subscribed(Share::ALL)),
        "shareWith": rights::share_with(&context.directory, view, kind),
        "myRights": rights::of_viewer(kind, view),
    });
    if folder.purpose != kind.folder_use() {
        record["myRights"]["mayDelete"] = json!(false);
        record["myRights"]["mayShare"] = json!(false);
    }
    if kind != RecordKind::Card {
        let affects_availability = account.is_own()
            && folder.purpose == RecordKind::Event.folder_use()
            && !property::is_transparent(folder);
        let has_zone =
            property_text(property::TIME_ZONE_ID).or_else(|| property_text(property::TIME_ZONE));
        record["color"] =
            json!(property_text(property::COLOR).and_then(|text| normalise_color(text.trim())));
        record["isVisible"] =
            json!(property_text(property::VISIBLE).is_none_or(|is| is.trim() != "0"));
        if let Some(managed) = ManagedKind::of(folder) {
            record["managedKind"] = json!(managed.as_str());
        }
        record["includeInAvailability"] = json!(if affects_availability { "all" } else { "none" });
        record["timeZone"] = json!(
            has_zone.and_then(|_| context.calendar_service.time_zones(view).default_iana_name())
        );
    }
    record
}

/// Returns the only preference of the owner that a delegate may read.
async fn owner_reminders(context: &JmapContext, view: &CollectionView) -> CallResult<Value> {
    let preferences = context.documents(view.owner).get::<Preferences>(view.owner).await?;
    let offset = preferences.as_ref().and_then(|all| all.0.get("defaultReminder")?.as_str());
    Ok(json!({ "defaultReminder": offset }))
}

pub(super) async fn folder_records(
    context: &JmapContext,
    account: &JmapAccount,
    views: &[CollectionView],
    kind: RecordKind,
) -> CallResult<Vec<Value>> {
    let mut all = Vec::new();
    for view in views {
        let mut record = folder_record(context, account, view, kind);
        if kind != RecordKind::Card && view.shares_alarms() {
            record["ownerReminders"] = owner_reminders(context, view).await?;
        }
        all.push(record);
    }
    if let Some(first) = all.first_mut().filter(|_| account.is_own()) {
        first["isDefault"] = json!(true);
    }
    if kind == RecordKind::Card && account.is_own() {
        all.push(json!({
            "id": GAL_ID, "name": posthouse_calendar::ADDRESS_LIST_NAME, "description": null, "sortOrder": 0, "isDefault": false,
            "isSubscribed": true, "shareWith": null, "myRights": rights::rights(kind, Some(ShareAccess::Read)),
        }));
    }
    Ok(all)
}

pub(super) fn state_of(all: &[Value]) -> String {
    digest(&all.iter().map(Value::to_string).collect::<String>())
}

async fn current_records(call: &MethodCall, kind: RecordKind) -> Result<Vec<Value>, CalendarError> {
    Ok(folder_records(&call.context, &call.account, &call.folder_views(kind).await?, kind).await?)
}

pub(super) async fn get(
    call: &mut MethodCall,
    arguments: Object,
    kind: RecordKind,
) -> MethodResult {
    let (get, all) = (GetRequest::parse(&arguments)?, current_records(call, kind).await?);
    Ok(get.response(&state_of(&all), all))
}

pub(super) async fn changes(
    call: &mut MethodCall,
    arguments: Object,
    kind: RecordKind,
) -> MethodResult {
    ChangesRequest::parse(&arguments)?
        .unchanged_response(&state_of(&current_records(call, kind).await?))
}

pub(super) async fn set(
    call: &mut MethodCall,
    arguments: Object,
    kind: RecordKind,
) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    let mut response = set.begin_response(&state_of(&current_records(call, kind).await?))?;
    for (creation_id, requested) in &set.create {
        let created = create(call, kind, requested.clone().into()).await;
        if let Some(id) = created.as_ref().ok().and_then(|created| created["id"].as_str()) {
            call.created_ids.insert(creation_id.clone(), id.to_owned());
        }
        response.created(creation_id, created);
    }
    for (id, changes) in &set.update {
        response.updated(id, update(call, kind, id, changes).await.map(|()| Value::Null));
    }
    let remove_contents = ["onDestroyRemoveEvents", "onDestroyRemoveContents"];
    let remove_contents =
        remove_contents.iter().any(|creation_id| arguments.get(*creation_id) == Some(&json!(true)));
    for id in &set.destroy {
        response.destroyed(id, destroy(call, kind, id, remove_contents).await);
    }
    Ok(response.finish(&state_of(&current_records(call, kind).await?)))
}

async fn find_folder(
    call: &MethodCall,
    kind: RecordKind,
    id: &str,
) -> Result<CollectionView, SetError> {
    if id == GAL_ID && call.has_gal(kind) {
        return Err(SetError::forbidden("The global address list is read-only."));
    }
    call.find_view(&call.folder_views(kind).await?, id).cloned().ok_or_else(SetError::not_found)
}

/// Returns the property changes that turn the record `old` into `new`. `access` is the viewer's
/// access if the folder belongs to another user.
fn changed_properties(
    call: &MethodCall,
    kind: RecordKind,
    access: Option<ShareAccess>,
    old: &Value,
    new: &Value,
) -> Result<Vec<Property>, SetError> {
    let names = [old, new].into_iter().filter_map(Value::as_object).flat_map(Object::keys);
    let names: std::collections::BTreeSet<&String> =
        names.filter(|name| old[*name] != new[*name]).collect();
    let mut all = Vec::new();
    for name in names {
        let (value, is_calendar) = (&new[name], kind != RecordKind::Card);
        let invalid = || SetError::invalid_property(name, format!("{name} cannot have this value"));
        let text = |valid: Option<String>| match value {
            Value::Null => Ok(None),
            _ => valid.map(Some).ok_or_else(invalid),
        };
        let mut put = |key: String, value: Option<String>| {
            all.push(Property { viewer: None, name: key, value });
        };
        let mut put_text = |name: PropertyName, text: Option<String>| {
            put(property::key(name), text.map(|text| property::to_xml(name, &text)));
        };
        let written = value.as_str().map(str::to_owned);
        match name.as_str() {
            "name" => {
                let valid = written.filter(|name| is_valid_name(name)).ok_or_else(invalid)?;
                put(Property::NAME.to_owned(), Some(valid));
            }
            "description" => put_text(description_property(kind), text(written)?),
            "sortOrder" => {
                let order = value.as_u64().filter(|order| *order < 1 << 31);
                put_text(property::ORDER, text(order.map(|order| order.to_string()))?);
            }
            "color" if is_calendar => {
                put_text(property::COLOR, text(value.as_str().and_then(normalise_color))?)
            }
            "isVisible" if is_calendar => {
                let flag = value.as_bool().map(|is| u8::from(is).to_string());
                put_text(property::VISIBLE, text(flag)?);
            }
            "timeZone" if is_calendar => {
                let zones = &call.context.calendar_service.zones;
                let known = written.filter(|name| zones.by_name(name).is_some());
                put_text(property::TIME_ZONE_ID, text(known)?);
            }
            "includeInAvailability" if is_calendar && access.is_none() => {
                let transparency = (*value == "none").then(property::transparent_xml);
                put(property::key(property::TRANSPARENCY), transparency);
            }
            "isSubscribed" if value.is_boolean() => {}
            "shareWith" => {}
            _ => return Err(invalid()),
        }
    }
    Ok(all)
}

async fn create(call: &MethodCall, kind: RecordKind, requested: Value) -> Result<Value, SetError> {
    let birthdays = Some(ManagedKind::Birthdays.as_str())
        .filter(|name| kind == RecordKind::Event && requested["managedKind"] == *name);
    let initial = json!({ "name": false, "managedKind": birthdays });
    let mut properties = changed_properties(call, kind, None, &initial, &requested)?;
    properties.retain(|one| one.value.is_some());
    let shares = rights::share_changes(call, kind, &Value::Null, &requested["shareWith"])?;
    let service = &call.context.calendar_service;
    let actor = FolderActor::user(&call.viewer.identity.account);
    let owner = call.account.owner.id;
    let created = match birthdays {
        Some(_) => match service.add_birthday_calendar(&actor, owner, properties).await {
            Ok(folder) => Ok(folder),
            Err(BirthdayCalendarError::Calendar(error)) => Err(error),
            Err(refusal) => return Err(SetError::forbidden(refusal.to_string())),
        },
        None => {
            service.add_folder(&actor, owner, NewFolder::new(kind.folder_use(), properties)).await
        }
    };
    let folder = match created {
        Err(CalendarError::AccessDenied(_)) => {
            let text = "Only the owner of a mailbox can create folders in it.";
            return Err(SetError::forbidden(text));
        }
        created => created?,
    };
    if !shares.is_empty() {
        let view = CollectionView::for_owner(call.viewer.id(), &folder, &[]);
        service.share(&call.viewer.identity.account, &view, &shares).await?;
    }
    let created = current_records(call, kind)
        .await?
        .into_iter()
        .find(|one| one["id"] == folder_id(folder.id));
    Ok(super::record_set::server_set_properties(
        created.ok_or_else(SetError::not_found)?,
        &requested,
    ))
}

async fn update(
    call: &MethodCall,
    kind: RecordKind,
    id: &str,
    changes: &Object,
) -> Result<(), SetError> {
    let (view, context) = (find_folder(call, kind, id).await?, &call.context);
    let old =
        current_records(call, kind).await?.into_iter().find(|one| one["id"] == call.resolve_id(id));
    let old = old.ok_or_else(SetError::not_found)?;
    let mut new = old.as_object().cloned().unwrap_or_default();
    // A patch can add the first sharee.
    if old["shareWith"].is_null() && changes.keys().any(|path| path.starts_with("shareWith/")) {
        new.insert("shareWith".to_owned(), json!({}));
    }
    apply_patch(&mut new, changes)?;
    let new = Value::from(new);
    let properties = changed_properties(call, kind, view.access, &old, &new)?;
    if old["shareWith"] != new["shareWith"] {
        view.check_access(ShareAccess::Own)?;
        require_native_kind(&view, kind)?;
        let shares = rights::share_changes(call, kind, &old["shareWith"], &new["shareWith"])?;
        if !shares.is_empty() {
            context.calendar_service.share(&call.viewer.identity.account, &view, &shares).await?;
        }
    }
    context.calendar_service.update_folder(&view, properties).await?;
    if old["isSubscribed"] != new["isSubscribed"] {
        context.calendar_service.set_subscribed(&view, new["isSubscribed"] == true).await?;
    }
    Ok(())
}

/// Fails if the folder's primary use is not `kind`. A calendar that also accepts tasks appears as a
/// task list, but deleting or sharing that list would also affect its events.
fn require_native_kind(view: &CollectionView, kind: RecordKind) -> Result<(), SetError> {
    match view.folder.purpose == kind.folder_use() {
        true => Ok(()),
        false => Err(SetError::forbidden(
            "The folder also stores other types of item. Change it where its main type is \
                 shown.",
        )),
    }
}

async fn destroy(
    call: &MethodCall,
    kind: RecordKind,
    id: &str,
    remove_contents: bool,
) -> Result<(), SetError> {
    let view = find_folder(call, kind, id).await?;
    if view.access.is_some() {
        return Err(SetError::forbidden("Only the owner can delete a folder."));
    }
    require_native_kind(&view, kind)?;
    if view.folder.exists > 0 && !remove_contents {
        let refusal = match kind {
            RecordKind::Event => "calendarHasEvent",
            RecordKind::Card => "addressBookHasContents",
            RecordKind::Task | RecordKind::Note => "folderHasContents",
        };
        return Err(SetError::new(refusal, "The folder is not empty."));
    }
    let actor = FolderActor::user(&call.viewer.identity.account);
    call.context.calendar_service.delete_folder(&actor, &view, NotifyScope::All).await?;
    Ok(())
}
