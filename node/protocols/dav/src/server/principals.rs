//! Principal lookup and search: users, groups and resources.

use posthouse_directory::{
    AccountId, AccountKind, AccountKindView, AccountView, PersonQuery, ResourceKind,
};
use posthouse_groupware::filter::{MatchType, TextMatch};
use uuid::Uuid;

use super::{DavContext, viewer::Viewer};
use crate::codec::{
    PropertySearch, XmlName,
    name::{cal, cs, dav},
};

pub(super) const MAX_SEARCH_RESULTS: usize = 200;

/// A user, group or resource that can be invited.
#[derive(Clone, Debug, Default)]
pub(super) struct Principal {
    pub(super) id: Uuid,
    pub(super) name: String,
    /// The email addresses, the primary one first.
    pub(super) addresses: Vec<String>,
    /// The CUTYPE (RFC 5545 §3.2.3).
    pub(super) kind: &'static str,
}

impl Principal {
    fn from_account(view: &AccountView<'_>) -> Self {
        let kind = match &view.kind {
            AccountKindView::Group(_) => "GROUP",
            AccountKindView::Resource(one) if one.kind == ResourceKind::Room => "ROOM",
            AccountKindView::Resource(_) => "RESOURCE",
            _ => "INDIVIDUAL",
        };
        let name = if view.display_name.is_empty() { view.name } else { view.display_name };
        let addresses = view.addresses().map(str::to_owned).collect();
        Self { id: view.id.0, name: name.to_owned(), addresses, kind }
    }

    /// Returns the values of a searchable property.
    fn property_values(&self, name: &XmlName) -> Vec<String> {
        match name.parts() {
            dav::DISPLAY_NAME => vec![self.name.clone()],
            cal::CALENDAR_USER_ADDRESS_SET => {
                self.addresses.iter().map(|address| format!("mailto:{address}")).collect()
            }
            cs::EMAIL_ADDRESS_SET | cs::EMAIL_ADDRESS => self.addresses.clone(),
            cal::CALENDAR_USER_TYPE => vec![self.kind.to_owned()],
            _ => Vec::new(),
        }
    }
}

fn matches_text(condition: &TextMatch, value: &str) -> bool {
    let (text, value) = (condition.text.to_lowercase(), value.to_lowercase());
    let found = match condition.match_type {
        MatchType::Equals => value == text,
        MatchType::Contains => value.contains(&text),
        MatchType::StartsWith => value.starts_with(&text),
        MatchType::EndsWith => value.ends_with(&text),
    };
    found != condition.negate
}

impl DavContext {
    /// Returns a principal by ID. A user who is hidden from the address list is found only by
    /// themselves.
    pub(super) fn find_principal(&self, viewer: &Viewer, id: Uuid) -> Option<Principal> {
        if id == viewer.id() {
            let account = &viewer.account;
            let name = match account.display_name.is_empty() {
                true => account.name.clone(),
                false => account.display_name.clone(),
            };
            let addresses = self.directory.own_addresses(account.id);
            return Some(Principal { id, name, addresses, kind: "INDIVIDUAL" });
        }
        let (domain, mut found) = (self.visible_domain(&viewer.account), None);
        let query = PersonQuery { account: Some(AccountId(id)), ..PersonQuery::default() };
        self.directory.search_people(&query, &mut |_, view| {
            if domain.is_none_or(|domain| domain == view.domain) {
                found = Some(Principal::from_account(&view));
            }
            false
        });
        found
    }

    /// Adds the aliases of a principal on whose behalf the viewer may act.
    pub(super) fn with_aliases(&self, viewer: &Viewer, mut principal: Principal) -> Principal {
        let owner = AccountId(principal.id);
        if self.directory.acts_for(viewer.account.id, owner) {
            principal.addresses = self.directory.own_addresses(owner);
        }
        principal
    }

    /// Returns the owner of a folder that is shared with the viewer, because `DAV:owner` must resolve
    /// (RFC 3744 §5.1). The principal has only the name and address that the folder reveals.
    pub(super) fn find_folder_owner(&self, viewer: &Viewer, id: Uuid) -> Option<Principal> {
        let access = self.directory.mailbox_access(viewer.account.id, AccountId(id))?;
        let owner = self.directory.account(access.owner)?;
        let address = self.directory.address_of(&owner).filter(|_| !owner.is_public());
        let kind = match &owner.kind {
            AccountKind::Resource(resource) if resource.kind == ResourceKind::Room => "ROOM",
            AccountKind::Resource(_) => "RESOURCE",
            _ => "INDIVIDUAL",
        };
        let name = owner.display_name_or_login().to_owned();
        Some(Principal { id, name, addresses: Vec::from_iter(address), kind })
    }

    /// Returns the principals whose properties match the searches.
    pub(super) fn search_principals(
        &self,
        viewer: &Viewer,
        searches: &[PropertySearch],
        any: bool,
    ) -> Vec<Principal> {
        // If every search is a positive match on names or addresses, the search terms narrow the
        // directory lookup before the exact conditions are evaluated.
        let texts =
            searches.iter().map(|search| search.text.text.trim_start_matches("mailto:").to_owned());
        let can_prefilter = |search: &PropertySearch| {
            !search.text.negate
                && search.properties.iter().all(|name| *name != cal::CALENDAR_USER_TYPE)
        };
        let contains_any = match searches.iter().all(can_prefilter) {
            true => texts.filter(|text| !text.is_empty()).collect(),
            false => Vec::new(),
        };
        let domain = self.visible_domain(&viewer.account);
        let query = PersonQuery { contains_any, ..PersonQuery::default() };
        let mut found = Vec::new();
        self.directory.search_people(&query, &mut |_, view| {
            if domain.is_some_and(|domain| domain != view.domain) {
                return true;
            }
            let one = Principal::from_account(&view);
            let is_satisfied = |search: &PropertySearch| {
                search.properties.iter().all(|name| {
                    one.property_values(name).iter().any(|value| matches_text(&search.text, value))
                })
            };
            let is_match = match any {
                true => searches.iter().any(is_satisfied),
                false => searches.iter().all(is_satisfied),
            };
            if is_match {
                found.push(one);
            }
            found.len() < MAX_SEARCH_RESULTS
        });
        found
    }
}
