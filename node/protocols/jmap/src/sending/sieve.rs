//! SieveScript methods (RFC 9661). They manage the same scripts as ManageSieve.

use posthouse_directory::{Change, Space};
use posthouse_filter::rules::{MAX_SCRIPT, MAX_SCRIPTS, Script, Stored, forbidden};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{get_among, keep, listing, only, state_of, text_of};
use crate::{
    codec::{Changes, Object, Query, Set, SetAnswer, SetError, arguments},
    mail::{Mail, blobs},
    serve::{Answer, Call, Context, Viewer},
};

const PROPERTIES: [&str; 4] = ["id", "name", "blobId", "isActive"];

/// A stored script with its JMAP id. Scripts are keyed by name, but an id must survive a rename. A
/// script that another protocol wrote has no stored id, and its id is derived from its name.
#[derive(Clone, Serialize, Deserialize)]
pub struct Kept {
    #[serde(flatten)]
    script: Stored,
    #[serde(default)]
    id: String,
}

impl Kept {
    fn blob(&self) -> String {
        format!("s{}", blake3::hash(self.script.text.as_bytes()).to_hex())
    }

    fn record(&self) -> Value {
        let Stored { name, active, .. } = &self.script;
        json!({ "id": self.id, "name": name, "blobId": self.blob(), "isActive": active })
    }

    fn put(&self, viewer: &Viewer) -> Change {
        let mut change = self.script.put(viewer.id().0);
        if let Change::PutDocument { value, .. } = &mut change {
            *value = serde_json::to_string(self).ok();
        }
        change
    }
}

fn kept(context: &Context, viewer: &Viewer) -> Vec<Kept> {
    let documents = context.directory.documents(Space::Script, viewer.id().0.as_bytes());
    let mut all: Vec<Kept> =
        documents.iter().filter_map(|(_, text)| serde_json::from_str(text).ok()).collect();
    all.sort_by(|one, other| one.script.name.cmp(&other.script.name));
    let given: Vec<String> = all.iter().map(|one| one.id.clone()).collect();
    for one in all.iter_mut().filter(|one| one.id.is_empty()) {
        one.id = format!("r{}", &blake3::hash(one.script.name.as_bytes()).to_hex()[..24]);
        // The derived id may belong to a script that had this name before it was renamed.
        while given.contains(&one.id) {
            one.id.push('x');
        }
    }
    all
}

pub(super) fn records(context: &Context, viewer: &Viewer) -> Vec<Value> {
    kept(context, viewer).iter().map(Kept::record).collect()
}

/// Returns the text of the viewer's script that has the given blob id.
pub(crate) fn script_blob(context: &Context, viewer: &Viewer, id: &str) -> Option<String> {
    let all = if id.starts_with('s') { kept(context, viewer) } else { Vec::new() };
    all.into_iter().find(|one| one.blob() == id).map(|one| one.script.text)
}

fn state(call: &Call) -> String {
    state_of(&records(&call.context, &call.viewer))
}

pub(super) async fn get(call: &mut Call, arguments: Object) -> Answer {
    get_among(&arguments, &PROPERTIES, records(&call.context, &call.viewer))
}

pub(super) async fn changes(call: &mut Call, arguments: Object) -> Answer {
    Changes::read(&arguments)?.none_but(&state(call))
}

fn condition(name: &str, value: &Value, record: &Value) -> Option<bool> {
    match name {
        "name" => listing::contains(&record[name], value),
        "isActive" => Some(record[name] == value.as_bool()?),
        _ => None,
    }
}

pub(super) async fn query(call: &mut Call, arguments: Object) -> Answer {
    let (query, all) = (Query::read(&arguments)?, records(&call.context, &call.viewer));
    listing::answer(&query, (condition, &["name", "isActive"]), &state(call), all)
}

/// Reads a blob and returns its text if it is a valid script that the viewer is allowed to use.
async fn checked(call: &Call, blob: &str) -> Result<String, SetError> {
    let bytes = blobs::read(&Mail::of(call).await?, call.id(blob)).await?;
    let bytes =
        bytes.ok_or_else(|| SetError::new("blobNotFound", "").with("notFound", json!([blob])))?;
    if bytes.len() > MAX_SCRIPT {
        return Err(SetError::new("tooLarge", format!("a script has at most {MAX_SCRIPT} bytes")));
    }
    let invalid = |why: String| SetError::new("invalidSieve", why);
    let text = String::from_utf8(bytes.to_vec()).map_err(|_| invalid("it is not UTF-8".into()))?;
    Script::compile(&text).map_err(invalid)?;
    match forbidden(&call.context.directory, call.viewer.id(), &text) {
        Some(why) => Err(invalid(why)),
        None => Ok(text),
    }
}

pub(super) async fn validate(call: &mut Call, all: Object) -> Answer {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Asked {
        blob_id: String,
    }
    let Asked { blob_id } = arguments(&all)?;
    Ok(json!({ "error": checked(call, &blob_id).await.err().map(|error| error.0) }))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Afterwards {
    on_success_activate_script: Option<String>,
    on_success_deactivate_script: Option<bool>,
}

pub(super) async fn set(call: &mut Call, all: Object) -> Answer {
    let (set, afterwards): (_, Afterwards) = (Set::read(&all)?, arguments(&all)?);
    let mut answer = set.begin(&state(call))?;
    let (mut created, mut updated, mut has_failed) = (Vec::new(), Vec::new(), false);
    for (name, new) in &set.create {
        let outcome = store(call, None, new).await;
        if let Some(id) = outcome.as_ref().ok().and_then(|record| record["id"].as_str()) {
            call.created.insert(name.clone(), id.to_owned());
        }
        has_failed |= outcome.is_err();
        created.push((name, outcome));
    }
    for (id, changes) in &set.update {
        let outcome = store(call, Some(call.id(id)), changes).await;
        has_failed |= outcome.is_err();
        updated.push((call.id(id).to_owned(), outcome));
    }
    for id in &set.destroy {
        let outcome = destroy(call, call.id(id)).await;
        has_failed |= outcome.is_err();
        answer.destroyed(id, outcome);
    }
    let switched =
        if has_failed { Vec::new() } else { switch(call, &afterwards, &mut answer).await };
    for (id, is_active) in switched {
        let made = created.iter_mut().map(|one| &mut one.1);
        let told = made.chain(updated.iter_mut().map(|one| &mut one.1));
        match told.flatten().find(|record| record["id"] == id) {
            Some(record) => record["isActive"] = json!(is_active),
            None => updated.push((id, Ok(json!({ "isActive": is_active })))),
        }
    }
    created.into_iter().for_each(|(name, outcome)| answer.created(name, outcome));
    updated.into_iter().for_each(|(id, outcome)| answer.updated(&id, outcome));
    Ok(answer.end(&state(call)))
}

/// Activates and deactivates scripts atomically. Returns the id and the new `isActive` value of
/// each script that changed.
async fn switch(call: &Call, wanted: &Afterwards, answer: &mut SetAnswer) -> Vec<(String, bool)> {
    let mut all = kept(&call.context, &call.viewer);
    let next = wanted.on_success_activate_script.as_deref().map(|id| call.id(id));
    let next = next.filter(|id| all.iter().any(|one| one.id == *id));
    if next.is_none() && wanted.on_success_deactivate_script != Some(true) {
        return Vec::new();
    }
    all.retain(|one| one.script.active != (Some(one.id.as_str()) == next));
    all.iter_mut().for_each(|one| one.script.active = !one.script.active);
    match keep(call, Change::All(all.iter().map(|one| one.put(&call.viewer)).collect())).await {
        Ok(()) => all.into_iter().map(|one| (one.id, one.script.active)).collect(),
        Err(error) => {
            all.iter().for_each(|one| answer.updated(&one.id, Err(error.clone())));
            Vec::new()
        }
    }
}

/// Creates a script, or updates the script with the given id.
async fn store(call: &Call, id: Option<&str>, given: &Object) -> Result<Value, SetError> {
    let (all, owner) = (kept(&call.context, &call.viewer), call.viewer.id());
    let before = id.map(|id| all.iter().find(|one| one.id == id).ok_or_else(SetError::not_found));
    let before = before.transpose()?;
    if before.is_none() && all.len() >= MAX_SCRIPTS {
        return Err(SetError::new("overQuota", format!("there are {MAX_SCRIPTS} scripts already")));
    }
    let id = format!("r{:032x}", call.context.env.random.u128());
    let mut new = before.cloned().unwrap_or(Kept { script: Stored::default(), id });
    let (record, mut given) = (new.record(), given.clone());
    given.retain(|name, value| {
        before.is_none() && name == "name" || record.get(name) != Some(value)
    });
    only(&["name", "blobId"], &given)?;
    match text_of(&given, "name")? {
        "" if before.is_none() => new.script.name = format!("Script {}", &new.id[1..9]),
        "" => {}
        name if Stored::is_name(name) => name.clone_into(&mut new.script.name),
        _ => return Err(SetError::invalid("name", "a script cannot have this name")),
    }
    if let Some(other) =
        all.iter().find(|one| one.script.name == new.script.name && one.id != new.id)
    {
        return Err(SetError::new("alreadyExists", "").with("existingId", json!(other.id)));
    }
    match text_of(&given, "blobId")? {
        "" if before.is_none() => return Err(SetError::invalid("blobId", "is missing")),
        "" => {}
        blob => new.script.text = checked(call, blob).await?,
    }
    let renamed = before.filter(|one| one.script.name != new.script.name);
    let changes = renamed.map(|one| one.script.remove(owner.0)).into_iter();
    keep(call, Change::All(changes.chain([new.put(&call.viewer)]).collect())).await?;
    if new.script.text.to_ascii_lowercase().contains("redirect") {
        let address = call.viewer.client;
        tracing::info!(target: "security", account = ?owner.0, %address, "a new mail rule passes mail on");
    }
    Ok(new.record())
}

async fn destroy(call: &Call, id: &str) -> Result<(), SetError> {
    let all = kept(&call.context, &call.viewer);
    match all.iter().find(|one| one.id == id).ok_or_else(SetError::not_found)? {
        one if one.script.active => Err(SetError::new("sieveIsActive", "this script is in use")),
        one => keep(call, one.script.remove(call.viewer.id().0)).await,
    }
}
