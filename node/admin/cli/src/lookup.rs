//! Finds objects by name or id, and edits accounts and domains.

use anyhow::{Context, Result, bail};
use posthouse_api_types::{AccountView, DomainView};
use posthouse_directory::name;
use posthouse_net::percent;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use uuid::Uuid;

use super::{CliSession, output::sanitized};

/// The number of names up to which an error lists the existing ones.
const MAX_SUGGESTIONS: usize = 10;

/// The part that the pages of all kinds of accounts have in common.
#[derive(Deserialize)]
struct AccountPage {
    items: Vec<AccountView>,
}

/// The names under which an account or a domain is found.
#[derive(Default)]
struct Candidate {
    id: Uuid,
    name: String,
    domain: String,
    mail: String,
}

impl From<&AccountView> for Candidate {
    fn from(account: &AccountView) -> Self {
        Self {
            id: account.id,
            name: account.name.clone(),
            domain: account.domain_name.clone(),
            mail: account.mail.clone(),
        }
    }
}

impl From<&DomainView> for Candidate {
    fn from(domain: &DomainView) -> Self {
        Self { id: domain.id, name: domain.name.clone(), ..Self::default() }
    }
}

/// Returns the ids of the candidates that have this name or address.
fn matching_ids(candidates: &[Candidate], wanted: &str) -> Vec<Uuid> {
    let is_wanted = |text: &str| name::is_same(text, wanted);
    let has_address = |one: &&Candidate| wanted.contains('@') && is_wanted(&one.mail);
    let has_name = |one: &&Candidate| {
        is_wanted(&one.name) || is_wanted(&format!("{}@{}", one.name, one.domain))
    };
    // `anna@domain` can be both the login name of one account and an address of another. The
    // account that has the address takes precedence.
    let by_address: Vec<_> = candidates.iter().filter(has_address).map(|one| one.id).collect();
    if !by_address.is_empty() {
        return by_address;
    }
    candidates.iter().filter(has_name).map(|one| one.id).collect()
}

fn ambiguity(what: &str, name: &str, ids: &[impl ToString]) -> String {
    let ids: Vec<_> = ids.iter().map(ToString::to_string).collect();
    format!("several {what} are named {name}: specify one of the IDs {}", ids.join(", "))
}

/// Returns the item that has this id, or else this name in any case. `identify` returns the id and
/// the name of an item, and `noun` is its kind, such as `access rule`.
pub(super) fn pick<T, I: ToString>(
    items: impl IntoIterator<Item = T>,
    noun: &str,
    wanted: &str,
    identify: impl Fn(&T) -> (I, String),
) -> Result<T> {
    let (mut known, mut ids, mut named) = (Vec::new(), Vec::new(), Vec::new());
    for item in items {
        let (id, name) = identify(&item);
        if id.to_string().eq_ignore_ascii_case(wanted) {
            return Ok(item);
        }
        if name::is_same(&name, wanted) {
            ids.push(id);
            named.push(item);
        }
        known.push(sanitized(&name));
    }
    if named.len() > 1 {
        bail!(ambiguity(&format!("{noun}s"), wanted, &ids));
    }
    named.pop().with_context(|| match known.len() {
        1..=MAX_SUGGESTIONS => {
            format!("there is no {noun} {wanted}; specify one of: {}", known.join(", "))
        }
        _ => format!("there is no {noun} {wanted}"),
    })
}

impl CliSession {
    /// Looks up the id of an object in the list at `path`, by its id or by the name at the JSON
    /// pointer `name_field`.
    pub(super) async fn listed_id(
        &self,
        path: &str,
        name_field: &str,
        noun: &str,
        wanted: &str,
    ) -> Result<String> {
        let list = self.get(path).await?;
        let items = list.as_array().or_else(|| list["items"].as_array()).into_iter().flatten();
        let text = |item: &Value, field: &str| match item.pointer(field) {
            Some(Value::String(text)) => text.clone(),
            other => other.map(Value::to_string).unwrap_or_default(),
        };
        let item = pick(items, noun, wanted, |item| (text(item, "/id"), text(item, name_field)))?;
        Ok(text(item, "/id"))
    }

    /// Replaces the name at a JSON pointer of an input file with the id of that domain or account.
    /// An absent field stays absent.
    pub(super) async fn resolve_field(
        &self,
        input: &mut Value,
        field: &str,
        kind: &str,
    ) -> Result<()> {
        if let Some(Value::String(name)) = input.pointer_mut(field) {
            *name = self.id(kind, name).await?;
        }
        Ok(())
    }

    /// Looks up the id of an object by its name in the primary domain or by its address. `kind` is
    /// the API path of the domains or of one kind of account.
    pub(super) async fn uuid(&self, kind: &str, name: &str) -> Result<Uuid> {
        let found = self.find_uuid(kind, name).await?;
        found.with_context(|| format!("{name} was not found among the {kind}"))
    }

    /// Works like [`Self::uuid`], but returns `None` if no object has the name.
    pub(super) async fn find_uuid(&self, kind: &str, name: &str) -> Result<Option<Uuid>> {
        if let Ok(id) = Uuid::parse_str(name) {
            return Ok(Some(id));
        }
        let local = name.split_once('@').map_or(name, |(local, _)| local);
        let path = format!("{kind}?search={}&limit=1000", percent::encode(local));
        let candidates: Vec<_> = if kind == "domains" {
            self.get_as::<Vec<DomainView>>(&path).await?.iter().map(Candidate::from).collect()
        } else {
            self.get_as::<AccountPage>(&path).await?.items.iter().map(Candidate::from).collect()
        };
        match matching_ids(&candidates, name)[..] {
            [id] => Ok(Some(id)),
            [] => Ok(None),
            ref ids if name.contains('@') => bail!(ambiguity(kind, name, ids)),
            _ => bail!("several {kind} are named {name}: specify the address"),
        }
    }

    pub(super) async fn optional_uuid(
        &self,
        kind: &str,
        name: Option<&str>,
    ) -> Result<Option<Uuid>> {
        match name {
            Some(name) => self.uuid(kind, name).await.map(Some),
            None => Ok(None),
        }
    }

    /// Looks up the id of an object, for use in a path.
    pub(super) async fn id(&self, kind: &str, name: &str) -> Result<String> {
        Ok(self.uuid(kind, name).await?.to_string())
    }

    /// Looks up the ids of users and groups.
    pub(super) async fn member_ids(&self, names: &[String]) -> Result<Vec<Uuid>> {
        self.ids_among(&["users", "groups"], "user or group", names).await
    }

    /// Looks up the ids of the members of a group, which can also be contacts.
    pub(super) async fn group_member_ids(&self, names: &[String]) -> Result<Vec<Uuid>> {
        self.ids_among(&["users", "groups", "contacts"], "user, group or contact", names).await
    }

    /// Looks up each name in the first of `kinds` that has it.
    async fn ids_among(&self, kinds: &[&str], noun: &str, names: &[String]) -> Result<Vec<Uuid>> {
        let mut ids = Vec::new();
        'names: for name in names {
            for kind in kinds {
                if let Some(id) = self.find_uuid(kind, name).await? {
                    ids.push(id);
                    continue 'names;
                }
            }
            bail!("no {noun} is named {name}");
        }
        Ok(ids)
    }

    pub(super) async fn find(&self, kind: &str, name: &str) -> Result<Value> {
        let id = self.id(kind, name).await?;
        self.get(&format!("{kind}/{id}")).await
    }

    /// Fetches an object, applies `change` and writes the object back.
    pub(super) async fn edit(
        &self,
        kind: &str,
        name: &str,
        change: impl FnOnce(&mut Value) -> Result<()>,
    ) -> Result<Value> {
        let id = self.id(kind, name).await?;
        let mut object = to_writable(self.get(&format!("{kind}/{id}")).await?);
        change(&mut object)?;
        self.put(&format!("{kind}/{id}"), &object).await
    }

    /// Edits an object as `T`, the type of the request that updates it.
    pub(super) async fn edit_as<T: Serialize + DeserializeOwned>(
        &self,
        kind: &str,
        name: &str,
        change: impl FnOnce(&mut T),
    ) -> Result<Value> {
        let change_json = |object: &mut Value| {
            let mut input = serde_json::from_value(object.take())?;
            change(&mut input);
            *object = serde_json::to_value(input)?;
            Ok(())
        };
        self.edit(kind, name, change_json).await
    }
}

/// Converts an object from the form that the API returns to the form that it accepts: group members
/// are returned as objects but written as ids.
pub(super) fn to_writable(mut object: Value) -> Value {
    if let Some(Value::Array(members)) = object.get_mut("members") {
        members.iter_mut().for_each(|member| {
            if let Some(id) = member.get_mut("id") {
                *member = id.take();
            }
        });
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn item_is_picked_by_id_or_unique_name() {
        let items = [(1, "Night"), (2, "twin"), (3, "twin"), (4, "1")];
        for (wanted, expected) in [
            ("night", Ok(1)),
            ("1", Ok(1)),
            ("3", Ok(3)),
            ("twin", Err("several jobs are named twin: specify one of the IDs 2, 3")),
            ("day", Err("there is no job day; specify one of: Night, twin, twin, 1")),
        ] {
            let found = pick(items, "job", wanted, |(id, name)| (*id, (*name).to_owned()));
            let found = found.map(|(id, _)| id).map_err(|error| error.to_string());
            assert_eq!(found, expected.map_err(str::to_owned));
        }
    }

    #[test]
    fn address_takes_precedence_over_name() {
        let candidates = [
            (1, "anna", "a.test", "berg@a.test"),
            (2, "ben", "a.test", "anna@a.test"),
            (3, "anna", "b.test", "anna@b.test"),
            (4, "ida", "xn--bcher-kva.test", "grüße@xn--bcher-kva.test"),
            (5, "xn--bcher-kva.test", "", ""),
        ]
        .map(|(id, name, domain, mail)| Candidate {
            id: Uuid::from_u128(id),
            name: name.to_owned(),
            domain: domain.to_owned(),
            mail: mail.to_owned(),
        });
        let ids =
            |name| matching_ids(&candidates, name).iter().map(Uuid::as_u128).collect::<Vec<_>>();
        assert_eq!(ids("Anna@a.test"), [2]);
        assert_eq!(ids("ben@a.test"), [2]);
        assert_eq!(ids("anna"), [1, 3]);
        assert!(ids("eva").is_empty());
        for (spelling, id) in [("Ida@Bücher.test", 4), ("GRÜßE@bücher.test", 4), ("Bücher.test", 5)]
        {
            assert_eq!(ids(spelling), [id], "{spelling}");
        }
    }
}
