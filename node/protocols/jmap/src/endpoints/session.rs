//! The Session object (RFC 8620 §2).

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, Uri, header, uri::Authority},
};
use posthouse_directory::key;
use serde_json::{Value, json};

use super::METHOD_GROUPS;
use crate::{
    codec::{Object, limits},
    server::{JmapAccount, JmapContext, Viewer},
};

pub(super) const CORE: &str = "urn:ietf:params:jmap:core";
/// The capability of RFC 9749, which is offered while Web Push is enabled.
const VAPID: &str = "urn:ietf:params:jmap:webpush-vapid";

pub(super) async fn handle_session(
    State(context): State<Arc<JmapContext>>,
    viewer: Viewer,
    uri: Uri,
    headers: HeaderMap,
) -> Json<Value> {
    // The URLs use the host name and port of the request, because the client may not be able to
    // reach any other.
    let host_header = headers.get(header::HOST).and_then(|host| host.to_str().ok()?.parse().ok());
    let host: Option<Authority> = uri.authority().cloned().or(host_header);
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

impl JmapContext {
    pub(super) fn capabilities(&self) -> Object {
        let core = json!({
            "maxSizeUpload": self.directory.integer(key::MESSAGE_SIZE_LIMIT),
            "maxConcurrentUpload": limits::MAX_CONCURRENT,
            "maxSizeRequest": limits::MAX_SIZE_REQUEST,
            "maxConcurrentRequests": limits::MAX_CONCURRENT,
            "maxCallsInRequest": limits::MAX_CALLS_IN_REQUEST,
            "maxObjectsInGet": limits::MAX_OBJECTS_IN_GET,
            "maxObjectsInSet": limits::MAX_OBJECTS_IN_SET,
            "collationAlgorithms": ["i;unicode-casemap"],
        });
        let others = METHOD_GROUPS.iter().flat_map(|group| (group.capabilities)(self));
        let vapid_key = self.push_service.application_server_key();
        let others =
            others.chain(vapid_key.map(|key| (VAPID, json!({ "applicationServerKey": key }))));
        others.chain([(CORE, core)]).map(|(name, value)| (name.to_owned(), value)).collect()
    }

    pub(super) fn account_capabilities(&self, viewer: &Viewer, account: &JmapAccount) -> Object {
        let all = METHOD_GROUPS
            .iter()
            .flat_map(|group| (group.account_capabilities)(self, viewer, account));
        all.chain([(CORE, json!({}))]).map(|(name, value)| (name.to_owned(), value)).collect()
    }

    fn account_name(&self, account: &JmapAccount) -> String {
        let address = self.directory.address_of(&account.owner);
        address.unwrap_or_else(|| account.owner.display_name.clone())
    }

    /// Returns the Account object for an account.
    pub(crate) fn account_object(&self, viewer: &Viewer, account: &JmapAccount) -> Value {
        json!({
            "name": self.account_name(account),
            "isPersonal": account.is_own(),
            "isReadOnly": false,
            "accountCapabilities": self.account_capabilities(viewer, account),
        })
    }

    /// Returns the Session object without its URLs.
    pub(super) fn session(&self, viewer: &Viewer) -> Value {
        let describe = |account: &JmapAccount| (account.id(), self.account_object(viewer, account));
        let own = self.own_account(viewer);
        let known = self.capabilities();
        let primary = self.account_capabilities(viewer, &own).into_iter();
        let primary = primary.filter(|(name, _)| known.contains_key(name));
        let mut session = json!({
            "capabilities": known.clone(),
            "accounts": self.accessible_accounts(viewer).iter().map(describe).collect::<Object>(),
            "primaryAccounts": primary.map(|(name, _)| (name, json!(own.id()))).collect::<Object>(),
            "username": self.account_name(&own),
        });
        session["state"] = json!(blake3::hash(session.to_string().as_bytes()).to_hex()[..16]);
        session
    }
}
