//! The Session object (RFC 8620 §2).

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, Uri, header, uri::Authority},
};
use posthouse_directory::key;
use serde_json::{Value, json};

use super::{Account, Context, Viewer, area};
use crate::codec::{Object, limits};

pub(super) const CORE: &str = "urn:ietf:params:jmap:core";

pub(super) async fn answer(
    State(context): State<Arc<Context>>,
    viewer: Viewer,
    uri: Uri,
    headers: HeaderMap,
) -> Json<Value> {
    // The URLs use the host name and port of the request, because the client may not be able to
    // reach any other.
    let named = headers.get(header::HOST).and_then(|host| host.to_str().ok()?.parse().ok());
    let host: Option<Authority> = uri.authority().cloned().or(named);
    let base = format!("https://{}/jmap", host.as_ref().map_or(&*context.host, Authority::as_str));
    let mut session = context.session(&viewer);
    session["apiUrl"] = json!(format!("{base}/api"));
    session["uploadUrl"] = json!(format!("{base}/upload/{{accountId}}"));
    session["downloadUrl"] =
        json!(format!("{base}/download/{{accountId}}/{{blobId}}/{{name}}?type={{type}}"));
    session["eventSourceUrl"] =
        json!(format!("{base}/events?types={{types}}&closeafter={{closeafter}}&ping={{ping}}"));
    Json(session)
}

impl Context {
    pub(super) fn capabilities(&self) -> Object {
        let core = json!({
            "maxSizeUpload": self.directory.integer(key::SMTP_MAX_MESSAGE),
            "maxConcurrentUpload": limits::AT_ONCE,
            "maxSizeRequest": limits::REQUEST,
            "maxConcurrentRequests": limits::AT_ONCE,
            "maxCallsInRequest": limits::CALLS,
            "maxObjectsInGet": limits::GET,
            "maxObjectsInSet": limits::SET,
            "collationAlgorithms": ["i;unicode-casemap"],
        });
        let others = area::ALL.iter().flat_map(|area| (area.capabilities)(self));
        others.chain([(CORE, core)]).map(|(name, value)| (name.to_owned(), value)).collect()
    }

    pub(super) fn capabilities_of(&self, viewer: &Viewer, account: &Account) -> Object {
        let all = area::ALL.iter().flat_map(|area| (area.of_account)(self, viewer, account));
        all.chain([(CORE, json!({}))]).map(|(name, value)| (name.to_owned(), value)).collect()
    }

    fn account_name(&self, account: &Account) -> String {
        let address = self.directory.address_of(&account.owner);
        address.unwrap_or_else(|| account.owner.display_name.clone())
    }

    /// Returns the Account object for an account.
    pub(crate) fn described(&self, viewer: &Viewer, account: &Account) -> Value {
        json!({
            "name": self.account_name(account),
            "isPersonal": account.is_own(),
            "isReadOnly": false,
            "accountCapabilities": self.capabilities_of(viewer, account),
        })
    }

    /// Returns the Session object without its URLs.
    pub(super) fn session(&self, viewer: &Viewer) -> Value {
        let describe = |account: &Account| (account.id(), self.described(viewer, account));
        let own = self.own_account(viewer);
        let known = self.capabilities();
        let primary = self.capabilities_of(viewer, &own).into_iter();
        let primary = primary.filter(|(name, _)| known.contains_key(name));
        let mut session = json!({
            "capabilities": known.clone(),
            "accounts": self.accounts(viewer).iter().map(describe).collect::<Object>(),
            "primaryAccounts": primary.map(|(name, _)| (name, json!(own.id()))).collect::<Object>(),
            "username": self.account_name(&own),
        });
        session["state"] = json!(blake3::hash(session.to_string().as_bytes()).to_hex()[..16]);
        session
    }
}
