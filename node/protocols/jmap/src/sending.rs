//! JMAP methods for identities, submission, vacation responses, Sieve scripts, quotas, principals
//! and preferences.

mod envelope;
mod identity;
mod listing;
mod preferences;
mod principal;
mod quota;
pub(crate) mod sieve;
mod submission;
mod submit;
mod vacation;

use std::sync::Arc;

use posthouse_directory::{Access, Change, ChangeError, Share};
use posthouse_filter::rules::{MAX_SCRIPT, MAX_SCRIPTS, extensions};
use serde_json::{Value, json};

pub(crate) use sieve::script_blob;

use crate::{
    codec::{Changes, Get, MethodError, Object, SetError},
    serve::{Account, Answer, Area, Call, Context, Method, States, Viewer},
};

const SUBMISSION: &str = "urn:ietf:params:jmap:submission";
const VACATION: &str = "urn:ietf:params:jmap:vacationresponse";
const SIEVE: &str = "urn:ietf:params:jmap:sieve";
const QUOTA: &str = "urn:ietf:params:jmap:quota";
const PRINCIPALS: &str = "urn:ietf:params:jmap:principals";
const OWNER: &str = "urn:ietf:params:jmap:principals:owner";
const OWN: &str = "urn:posthouse:jmap";
/// The id of a type that has exactly one record.
const SINGLETON: &str = "singleton";

macro_rules! methods {
    ($($capability:ident $name:literal $run:path,)*) => {
        &[$(Method {
            name: $name,
            capability: $capability,
            run: |call, arguments| Box::pin($run(call, arguments)),
        }),*]
    };
}

pub(crate) const AREA: Area = Area {
    capabilities: |_| {
        let plain = [SUBMISSION, VACATION, QUOTA, PRINCIPALS, OWN].map(|name| (name, json!({})));
        plain.into_iter().chain([(SIEVE, json!({ "implementation": "Posthouse" }))]).collect()
    },
    of_account,
    methods: methods![
        SUBMISSION "Identity/get" identity::get,
        SUBMISSION "Identity/changes" identity::changes,
        SUBMISSION "Identity/set" identity::set,
        SUBMISSION "EmailSubmission/get" submission::get,
        SUBMISSION "EmailSubmission/changes" submission::changes,
        SUBMISSION "EmailSubmission/query" submission::query,
        SUBMISSION "EmailSubmission/queryChanges" no_query_changes,
        SUBMISSION "EmailSubmission/set" submit::set,
        VACATION "VacationResponse/get" vacation::get,
        VACATION "VacationResponse/set" vacation::set,
        SIEVE "SieveScript/get" sieve::get,
        SIEVE "SieveScript/changes" sieve::changes,
        SIEVE "SieveScript/set" sieve::set,
        SIEVE "SieveScript/query" sieve::query,
        SIEVE "SieveScript/queryChanges" no_query_changes,
        SIEVE "SieveScript/validate" sieve::validate,
        QUOTA "Quota/get" quota::get,
        QUOTA "Quota/changes" quota::changes,
        QUOTA "Quota/query" quota::query,
        QUOTA "Quota/queryChanges" no_query_changes,
        PRINCIPALS "Principal/get" principal::get,
        PRINCIPALS "Principal/changes" principal::changes,
        PRINCIPALS "Principal/set" principal::set,
        PRINCIPALS "Principal/query" principal::query,
        PRINCIPALS "Principal/queryChanges" no_query_changes,
        PRINCIPALS "ShareNotification/get" principal::notifications::get,
        PRINCIPALS "ShareNotification/changes" principal::notifications::changes,
        PRINCIPALS "ShareNotification/set" principal::notifications::set,
        PRINCIPALS "ShareNotification/query" principal::notifications::query,
        PRINCIPALS "ShareNotification/queryChanges" no_query_changes,
        OWN "Preferences/get" preferences::get,
        OWN "Preferences/set" preferences::set,
    ],
    states: |context, viewer, account, wants| Box::pin(states(context, viewer, account, wants)),
    routes: |routes| routes,
};

fn of_account(context: &Context, viewer: &Viewer, account: &Account) -> Vec<(&'static str, Value)> {
    let own = Account::id_of(viewer.id());
    let mut all = vec![
        (OWN, json!({ "maxAttachmentBytes": submit::max_attachments(context, viewer) })),
        (OWNER, json!({ "accountIdForPrincipal": own, "principalId": account.id() })),
    ];
    if sends_in(context, viewer, account) {
        let most = envelope::MAX_DELAY;
        let last = crate::codec::utc_date(i64::from(i32::MAX));
        let extensions = json!({ "FUTURERELEASE": [most.to_string(), last], "DSN": [] });
        all.push((
            SUBMISSION,
            json!({ "maxDelayedSend": most, "submissionExtensions": extensions }),
        ));
    }
    if has_quota(account) {
        all.push((QUOTA, json!({})));
    }
    if account.is_own() {
        let sieve = json!({
            "maxSizeScriptName": 512, "maxSizeScript": MAX_SCRIPT, "maxNumberScripts": MAX_SCRIPTS,
            "maxNumberRedirects": 5, "notificationMethods": null, "externalLists": null,
            "sieveExtensions": extensions().split(' ').collect::<Vec<_>>(),
        });
        let principals = json!({ "currentUserPrincipalId": own });
        all.extend([(VACATION, json!({})), (SIEVE, sieve), (PRINCIPALS, principals)]);
    }
    all
}

fn sends_in(context: &Context, viewer: &Viewer, account: &Account) -> bool {
    account.is_own() || context.directory.acts_for(viewer.id(), account.owner.id)
}

/// Returns whether the viewer may see the quota. Usage reveals information about all folders, so it
/// requires full access to the mailbox.
fn has_quota(account: &Account) -> bool {
    account.opened.as_ref().is_none_or(|opened| opened.access(Share::ALL) == Some(Access::Own))
}

async fn states(
    context: &Arc<Context>,
    viewer: &Viewer,
    account: &Account,
    wants: &(dyn Fn(&str) -> bool + Sync),
) -> States {
    let mut all = Vec::new();
    let sends = sends_in(context, viewer, account);
    if sends && wants("Identity") {
        all.push(("Identity", state_of(&identity::records(context, viewer, account))));
    }
    if sends && wants("EmailSubmission") {
        all.push(("EmailSubmission", submission::state(context, viewer).await?));
    }
    if has_quota(account) && wants("Quota") {
        all.push(("Quota", state_of(&quota::records(context, account).await?)));
    }
    if account.is_own() && wants("Preferences") {
        all.push(("Preferences", state_of(&[preferences::record(context, viewer)])));
    }
    if account.is_own() && wants("VacationResponse") {
        all.push(("VacationResponse", state_of(&[vacation::record(context, viewer)])));
    }
    if account.is_own() && wants("SieveScript") {
        all.push(("SieveScript", state_of(&sieve::records(context, viewer))));
    }
    Ok(all)
}

/// Returns a state string that is a hash of a small set of records. It is the same on every node.
fn state_of(records: &[Value]) -> String {
    let mut hasher = blake3::Hasher::new();
    for record in records {
        hasher.update(record.to_string().as_bytes());
    }
    hasher.finalize().to_hex()[..16].to_owned()
}

/// Implements `/get` for a type with few records.
fn get_among(arguments: &Object, properties: &[&str], records: Vec<Value>) -> Answer {
    let get = Get::read(arguments)?;
    get.check(properties)?;
    Ok(get.answer(&state_of(&records), records))
}

async fn no_query_changes(_: &mut Call, _: Object) -> Answer {
    Err(Changes::forgotten())
}

fn singleton() -> SetError {
    SetError::new("singleton", "there is one, and it is only changed")
}

/// Rejects a patch or a new record that has a property outside `properties`.
fn only(properties: &[&str], record: &Object) -> Result<(), SetError> {
    match record.keys().find(|name| !properties.contains(&name.as_str())) {
        Some(other) => Err(SetError::invalid(other, "there is no such property to set")),
        None => Ok(()),
    }
}

/// Returns a string property, or an empty string if the property is absent or null.
fn text_of<'a>(record: &'a Object, name: &str) -> Result<&'a str, SetError> {
    match record.get(name) {
        None | Some(Value::Null) => Ok(""),
        Some(value) => value.as_str().ok_or_else(|| SetError::invalid(name, "is no text")),
    }
}

/// Applies a directory change on behalf of the viewer.
async fn keep(call: &Call, change: Change) -> Result<(), SetError> {
    let kept = call.context.directory.change(call.viewer.actor(), change).await;
    kept.map_err(|error| match error {
        ChangeError::Refused(_) => SetError::forbidden(error.to_string()),
        _ => MethodError::new("serverUnavailable", error.to_string()).into(),
    })
}
