//! Finds the object that has the name of a new one, by reading the API with the caller's rights.

use std::sync::Arc;

use axum::http::request::Parts;
use posthouse_accounts::users;
use posthouse_api_types::{API_PREFIX, Template};
use posthouse_archive::Hold;
use posthouse_config::{Api, Request, StoredSecret};
use posthouse_directory::{Account, AccountId, AccountKind, AccountOrigin, MailingList, name};
use posthouse_net::percent;
use posthouse_store::FolderId;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{comparison::is_same_key, kinds::Kind};
use crate::{Caller, HttpContext, configuration::Operations};

/// An existing object as the API returns it.
pub(super) struct Found {
    pub(super) object: Value,
    /// Its list, if that is what the creation returns.
    pub(super) list: Option<Value>,
}

/// The search for the object of one request.
pub(super) struct Lookup<'a> {
    context: &'a HttpContext,
    api: Operations,
    caller: Option<&'a Caller>,
    kind: &'static Kind,
    /// The path of the request, below [`API_PREFIX`].
    path: &'a str,
    wanted: &'a Value,
}

fn uuid(value: &Value) -> Option<Uuid> {
    value.as_str()?.parse().ok()
}

impl<'a> Lookup<'a> {
    pub(super) fn new(
        context: &'a Arc<HttpContext>,
        kind: &'static Kind,
        parts: &'a Parts,
        wanted: &'a Value,
    ) -> Self {
        let path = parts.uri.path();
        let path = path.strip_prefix(API_PREFIX).unwrap_or(path);
        let api = Operations::for_request(context.clone(), parts);
        Self { context, api, caller: parts.extensions.get(), kind, path, wanted }
    }

    pub(super) async fn find(&self) -> Option<Found> {
        if self.kind.account_defaults.is_some() {
            return Some(Found { object: self.find_account().await?, list: None });
        }
        self.find_listed(true).await
    }

    /// Returns whether the request repeats a legal hold whose address has another owner now.
    pub(super) async fn repeats_hold_of_former_owner(&self) -> bool {
        self.kind.path == "/archive/holds" && self.find_listed(false).await.is_some()
    }

    async fn find_listed(&self, is_in_effect: bool) -> Option<Found> {
        let key = self.key()?;
        let (path, field) = match self.path.strip_suffix("/app-passwords") {
            Some(user) => (format!("{user}/credentials"), "app_passwords"),
            None => (self.path.trim_end_matches("/scim").to_owned(), "items"),
        };
        let list = self.read(path).await?;
        let has_key = |item: &&Value| {
            let stored = |field: &str| item.pointer(field).unwrap_or(&Value::Null);
            key.iter().all(|(field, wanted)| is_same_key(wanted, stored(field)))
        };
        let items = list.as_array().or_else(|| list[field].as_array())?;
        let object = items
            .iter()
            .filter(has_key)
            .find(|item| self.is_in_effect(item) == is_in_effect)?
            .clone();
        Some(Found { object, list: self.path.ends_with("/folders").then_some(list) })
    }

    /// Returns the fields that identify the new object, with the values that the handler would use.
    fn key(&self) -> Option<Vec<(&'static str, Value)>> {
        let value = |field: &'static str| {
            let given = self.wanted.pointer(field).filter(|value| **value != "");
            match (self.kind.path, field, given.filter(|value| !value.is_null())) {
                (_, _, Some(given)) => given.clone(),
                ("/sources", "/name", None) => self.wanted["directory_domain"].clone(),
                ("/api-tokens", "/owner", None) => {
                    let own = self.caller.and_then(|caller| caller.account.as_ref());
                    json!(own.map(|own| own.id.0).unwrap_or_default())
                }
                _ => Value::Null,
            }
        };
        let key: Vec<_> = self.kind.key.iter().map(|&field| (field, value(field))).collect();
        key.first()?.1.is_string().then_some(key)
    }

    /// Returns false for an object that has the name, but would not do what the request asks for.
    fn is_in_effect(&self, object: &Value) -> bool {
        match self.kind.path {
            "/api-tokens" => object["expires"].as_u64() > Some(self.context.env.clock.now().0),
            "/archive/holds" => self.covers_present_owner(object),
            "/sources/scim" => object["kind"] == "scim",
            _ => true,
        }
    }

    /// A hold stays with its mailbox when another account gets the address.
    fn covers_present_owner(&self, hold: &Value) -> bool {
        let directory = &self.context.directory;
        let stored = uuid(&hold["id"]).and_then(|id| directory.get::<Hold>(id).ok().flatten());
        let held = stored.and_then(|hold| hold.account);
        let Some(address) = hold["address"].as_str() else { return true };
        let mut owners = directory.accounts_by_address(address).into_iter();
        let owner =
            owners.find(|one| matches!(one.kind, AccountKind::User(_) | AccountKind::Resource(_)));
        if let Some(owner) = owner {
            return Some(owner.id.0) == held;
        }
        // The new owner may have left too.
        let is_match = |own: &String| name::is_same(address, own);
        let mut retained = directory.retained_mailboxes().into_iter();
        retained.all(|(id, kept)| Some(id.0) == held || !kept.addresses.iter().any(is_match))
    }

    async fn find_account(&self) -> Option<Value> {
        let account = self.local_account()?;
        if self.kind.path != "/shared-mailboxes" {
            return self.read(format!("{}/{}", self.path, account.id.0)).await;
        }
        let (name, domain) = (percent::encode(&account.name), account.domain.0);
        let path = format!("{}?search={name}&domain={domain}&limit=1000", self.path);
        let page = self.read(path).await?;
        let mut items = page["items"].as_array()?.iter();
        items.find(|item| uuid(&item["id"]).map(AccountId) == Some(account.id)).cloned()
    }

    /// Returns the local account of this kind that has the name. Any other owner is a conflict, which
    /// the handler explains.
    fn local_account(&self) -> Option<Account> {
        let directory = &self.context.directory;
        let template = uuid(&self.wanted["template"]);
        let template = template.and_then(|id| directory.get::<Template>(id).ok().flatten());
        let domain = uuid(&self.wanted["domain"]).or(template.and_then(|one| one.domain));
        let domain = users::domain_of(&self.context.admin(self.caller?), domain).ok()?;
        let path_of = |account: &Account| match &account.kind {
            AccountKind::User(_) if account.is_shared_mailbox() => "/shared-mailboxes",
            AccountKind::User(_) => "/users",
            AccountKind::Group(_) if directory.contains::<MailingList>(account.id) => {
                "/mailing-lists"
            }
            AccountKind::Group(_) => "/groups",
            AccountKind::Alias(_) => "/aliases",
            AccountKind::Contact(_) => "/contacts",
            AccountKind::Resource(_) => "/resources",
        };
        let named = directory.entries_by_name(domain, self.wanted["name"].as_str()?);
        let mut accounts = named.iter().filter_map(|entry| entry.account());
        accounts.find(|one| one.origin == AccountOrigin::Local && path_of(one) == self.kind.path)
    }

    async fn read(&self, path: String) -> Option<Value> {
        let request = Request { method: "GET", path, body: None, if_match: None };
        let response = self.api.call(request).await;
        (response.status == 200).then_some(response.body)
    }

    /// Returns the fields in which the request has another secret than the object.
    pub(super) async fn differing_secrets(&self, object: &Value) -> Vec<String> {
        let mut fields = Vec::new();
        for &field in self.kind.secrets {
            let value = self.wanted.pointer(&format!("/{}", field.replace('.', "/")));
            if let Some(value) = value.and_then(Value::as_str).filter(|text| !text.is_empty())
                && !self.holds_secret(object, field, value).await.unwrap_or(false)
            {
                fields.push(field.to_owned());
            }
        }
        fields
    }

    async fn holds_secret(&self, object: &Value, field: &str, value: &str) -> Option<bool> {
        if let Some(user) = self.path.strip_suffix("/internet-calendars") {
            let owner = AccountId(uuid(&self.read(user.to_owned()).await?["id"])?);
            let id = FolderId(object["id"].as_str()?.parse().ok()?);
            return self.context.internet_calendars.has_url(owner, id, value).await.ok();
        }
        let operation = crate::Operation::at("PUT", &format!("{}/{{id}}", self.kind.path))?.path;
        let path = format!("{}/{}", self.path, uuid(&object["id"])?);
        Some(self.api.holds_secret(StoredSecret { operation, path: &path, field }, value).await)
    }
}
