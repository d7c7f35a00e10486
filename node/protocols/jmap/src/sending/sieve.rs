//! The stored Sieve scripts, and the read methods for SieveScript (RFC 9661). ManageSieve manages
//! the same scripts.

pub(super) mod set;

use posthouse_directory::{Change, Document, DocumentSpace};
use posthouse_filter::rules::StoredScript;
use posthouse_store::CallResult;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{get_from_records, memory_query, state_of};
use crate::{
    codec::{ChangesRequest, Object, QueryRequest},
    server::{JmapAccount, JmapContext, MethodCall, MethodResult},
};

const PROPERTIES: [&str; 4] = ["id", "name", "blobId", "isActive"];

/// A stored script with its JMAP id. Scripts are keyed by name, but an id must survive a rename. A
/// script that another protocol wrote has no stored id, and its id is derived from its name.
#[derive(Clone, Serialize, Deserialize)]
pub struct ScriptDocument {
    #[serde(flatten)]
    script: StoredScript,
    #[serde(default)]
    id: String,
}

impl Document for ScriptDocument {
    const SPACE: DocumentSpace = DocumentSpace::SieveScript;
    type Key = Vec<u8>;
}

impl ScriptDocument {
    fn blob_id(&self) -> String {
        format!("s{}", blake3::hash(self.script.text.as_bytes()).to_hex())
    }

    fn record(&self) -> Value {
        let StoredScript { name, active, .. } = &self.script;
        json!({ "id": self.id, "name": name, "blobId": self.blob_id(), "isActive": active })
    }

    fn put(&self, account: &JmapAccount) -> Change {
        let mut change = self.script.put(account.owner.id.0);
        if let Change::PutDocument { value, .. } = &mut change {
            *value = serde_json::to_string(self).ok();
        }
        change
    }
}

async fn load_scripts(
    context: &JmapContext,
    account: &JmapAccount,
) -> CallResult<Vec<ScriptDocument>> {
    let stored = context.documents(account.owner.id).load(ScriptDocument::SPACE).await?;
    let documents = stored.get_all::<ScriptDocument>();
    let mut all: Vec<_> = documents.into_iter().map(|(_, script)| script).collect();
    all.sort_by(|one, other| one.script.name.cmp(&other.script.name));
    let assigned: Vec<String> = all.iter().map(|one| one.id.clone()).collect();
    for one in all.iter_mut().filter(|one| one.id.is_empty()) {
        one.id = format!("r{}", &blake3::hash(one.script.name.as_bytes()).to_hex()[..24]);
        // The derived id may already belong to a script that had this name before it was renamed,
        // so the id is extended until it is unique.
        while assigned.contains(&one.id) {
            one.id.push('x');
        }
    }
    Ok(all)
}

pub(super) async fn records(
    context: &JmapContext,
    account: &JmapAccount,
) -> CallResult<Vec<Value>> {
    Ok(load_scripts(context, account).await?.iter().map(ScriptDocument::record).collect())
}

/// Returns the text of the account's script that has the given blob id.
pub(crate) async fn script_blob(
    context: &JmapContext,
    account: &JmapAccount,
    id: &str,
) -> CallResult<Option<String>> {
    let all = if id.starts_with('s') { load_scripts(context, account).await? } else { Vec::new() };
    Ok(all.into_iter().find(|one| one.blob_id() == id).map(|one| one.script.text))
}

async fn state(call: &MethodCall) -> CallResult<String> {
    Ok(state_of(&records(&call.context, &call.account).await?))
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    get_from_records(&arguments, &PROPERTIES, records(&call.context, &call.account).await?)
}

pub(super) async fn changes(call: &mut MethodCall, arguments: Object) -> MethodResult {
    ChangesRequest::parse(&arguments)?.unchanged_response(&state(call).await?)
}

fn evaluate_condition(name: &str, value: &Value, record: &Value) -> Option<bool> {
    match name {
        "name" => memory_query::contains(&record[name], value),
        "isActive" => Some(record[name] == value.as_bool()?),
        _ => None,
    }
}

pub(super) async fn query(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let (query, all) =
        (QueryRequest::parse(&arguments)?, records(&call.context, &call.account).await?);
    memory_query::run(&query, evaluate_condition, &["name", "isActive"], &state_of(&all), all)
}
