//! Principal lookup and search: users, groups and resources.

use posthouse_directory::{AccountId, AccountView, KindView, PersonQuery, ResourceKind};
use posthouse_groupware::filter::{MatchType, TextMatch};
use uuid::Uuid;

use super::{Context, viewer::Viewer};
use crate::codec::{
    Name, Search,
    name::{cal, cs, dav},
};

pub(super) const MAX: usize = 200;

/// A user, group or resource that can be invited.
#[derive(Clone, Debug, Default)]
pub(super) struct Somebody {
    pub(super) id: Uuid,
    pub(super) name: String,
    /// The email addresses, the primary one first.
    pub(super) addresses: Vec<String>,
    /// The CUTYPE (RFC 5545 §3.2.3).
    pub(super) kind: &'static str,
}

impl Somebody {
    fn of(view: &AccountView<'_>) -> Self {
        let kind = match &view.kind {
            KindView::Group(_) => "GROUP",
            KindView::Resource(one) if one.kind == ResourceKind::Room => "ROOM",
            KindView::Resource(_) => "RESOURCE",
            _ => "INDIVIDUAL",
        };
        let name = if view.display_name.is_empty() { view.name } else { view.display_name };
        let addresses = view.addresses().map(str::to_owned).collect();
        Self { id: view.id.0, name: name.to_owned(), addresses, kind }
    }

    /// Returns the values of a searchable property.
    fn says(&self, name: &Name) -> Vec<String> {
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

fn fits(wanted: &TextMatch, value: &str) -> bool {
    let (text, value) = (wanted.text.to_lowercase(), value.to_lowercase());
    let found = match wanted.how {
        MatchType::Equals => value == text,
        MatchType::Contains => value.contains(&text),
        MatchType::StartsWith => value.starts_with(&text),
        MatchType::EndsWith => value.ends_with(&text),
    };
    found != wanted.negate
}

impl Context {
    /// Returns a principal by ID. A user who is hidden from the address list is visible only to
    /// themselves.
    pub(super) fn somebody(&self, viewer: &Viewer, id: Uuid) -> Option<Somebody> {
        if id == viewer.id() {
            let account = &viewer.account;
            let name = match account.display_name.is_empty() {
                true => account.name.clone(),
                false => account.display_name.clone(),
            };
            let addresses = self.directory.addresses_of(account.id);
            return Some(Somebody { id, name, addresses, kind: "INDIVIDUAL" });
        }
        let (only, mut found) = (self.only_domain(&viewer.account), None);
        let query = PersonQuery { account: Some(AccountId(id)), ..PersonQuery::default() };
        self.directory.people(&query, &mut |_, view| {
            if only.is_none_or(|only| only == view.domain) {
                found = Some(Somebody::of(&view));
            }
            false
        });
        found
    }

    /// Returns the principals whose properties match the searches.
    pub(super) fn search(&self, viewer: &Viewer, searches: &[Search], any: bool) -> Vec<Somebody> {
        // The search terms prefilter the directory if all searches concern names and addresses.
        let texts =
            searches.iter().map(|search| search.text.text.trim_start_matches("mailto:").to_owned());
        let is_narrow = |search: &Search| {
            !search.text.negate
                && search.properties.iter().all(|name| *name != cal::CALENDAR_USER_TYPE)
        };
        let contains_any = match searches.iter().all(is_narrow) {
            true => texts.filter(|text| !text.is_empty()).collect(),
            false => Vec::new(),
        };
        let only = self.only_domain(&viewer.account);
        let query = PersonQuery { contains_any, ..PersonQuery::default() };
        let mut found = Vec::new();
        self.directory.people(&query, &mut |_, view| {
            if only.is_some_and(|only| only != view.domain) {
                return true;
            }
            let one = Somebody::of(&view);
            let holds = |search: &Search| {
                search
                    .properties
                    .iter()
                    .all(|name| one.says(name).iter().any(|value| fits(&search.text, value)))
            };
            let is_wanted = match any {
                true => searches.iter().any(holds),
                false => searches.iter().all(holds),
            };
            if is_wanted {
                found.push(one);
            }
            found.len() < MAX
        });
        found
    }
}
