//! Converts the attributes of a resource to a mapped account.

use std::sync::Arc;

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Domain, GroupInfo, Person,
    SourceState, User, name,
};
use serde_json::Value;

use crate::{
    error::{Result, ScimError},
    policy::login,
    schema::{ENTERPRISE_USER, MAIL_GROUP, ResourceType},
    tenant::Tenant,
};

/// The number of hexadecimal digits in an object id of Entra ID.
const OBJECT_ID_DIGITS: usize = 32;

/// Returns a string attribute, or an empty string if it is unassigned.
pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().trim().to_owned()
}

pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Returns the first value of a multi-valued attribute that has this type.
fn of_type<'a>(list: &'a Value, wanted: &str) -> &'a Value {
    let found = items(list).find(|item| text(&item["type"]).eq_ignore_ascii_case(wanted));
    found.unwrap_or(&Value::Null)
}

/// Returns the mail address in an attribute. Entra ID sends `proxyAddresses` with their prefixes.
fn mail_address(value: &Value) -> Option<&str> {
    name::smtp_address(value.as_str()?.trim())
}

impl Tenant<'_> {
    /// Returns the account for a resource. The directory preserves what administrators have set,
    /// such as rights and quotas, and reports names that are invalid or taken as conflicts.
    pub(crate) fn to_account(
        &self,
        kind: ResourceType,
        id: AccountId,
        attributes: &Value,
    ) -> Result<Account> {
        let now = self.directory.environment().clock.now();
        let display_name = text(&attributes["displayName"]);
        let key = self.resource_id(id).0.as_bytes().to_vec();
        let mail = mail_address(&attributes[MAIL_GROUP]["mail"]);
        let group = Account {
            id,
            domain: self.source.domain,
            name: display_name.replace(['@', '~', '\\', '"'], ""),
            display_name,
            addresses: mail.and_then(|mail| self.hosted_address(mail)).into_iter().collect(),
            origin: AccountOrigin::Mapped { source: self.source.id, key, dn: String::new() },
            state: AccountState::Enabled,
            published: true,
            description: String::new(),
            kind: AccountKind::Group(GroupInfo {
                members: self.member_ids(&attributes["members"])?,
                ..GroupInfo::default()
            }),
            created: now,
            changed: now,
        };
        Ok(if kind == ResourceType::User { self.to_user(attributes, group) } else { group })
    }

    fn to_user(&self, attributes: &Value, common: Account) -> Account {
        let user_name = name::fold(&text(&attributes["userName"]));
        let login = self
            .login_before_deletion(common.id, &user_name, attributes["active"] == false)
            .unwrap_or_else(|| user_name.clone());
        let (local, host) = login.rsplit_once('@').unwrap_or((&login, ""));
        let mut emails: Vec<_> = items(&attributes["emails"]).collect();
        emails.sort_by_key(|email| (email["primary"] != true, email["type"] != "work"));
        // The user name is also an address, because a login is resolved by address first.
        let listed =
            emails.into_iter().map(|email| &email["value"]).chain([&attributes["userName"]]);
        let addresses: Vec<_> = listed
            .filter_map(mail_address)
            .map(|value| if name::fold(value) == user_name { login.as_str() } else { value })
            .filter_map(|value| self.hosted_address(value))
            .collect();
        let from_address = || addresses.iter().find_map(|one| name::local(one.split_once('@')?.0));
        Account {
            domain: self.hosted_domain(host).map_or(common.domain, |domain| domain.id),
            name: name::local(local).or_else(from_address).unwrap_or_else(|| local.to_owned()),
            addresses,
            state: match attributes["active"] == false {
                true => SourceState::Disabled.encode(),
                false => AccountState::Enabled,
            },
            kind: AccountKind::User(User {
                person: person(attributes),
                login_names: vec![login],
                ..User::default()
            }),
            ..common
        }
    }

    /// Returns the account's current login name if `user_name` is that of a deleted user. Entra ID
    /// prefixes such a name with the object id, which must not rename the account.
    fn login_before_deletion(
        &self,
        id: AccountId,
        user_name: &str,
        is_inactive: bool,
    ) -> Option<String> {
        let (prefix, rest) = user_name.split_at_checked(OBJECT_ID_DIGITS)?;
        let account = self.directory.account(id)?;
        let current = login(&account)?;
        // The rest differs if the user was renamed and deleted within one provisioning cycle.
        let is_deleted =
            prefix.bytes().all(|byte| byte.is_ascii_hexdigit()) && (is_inactive || rest == current);
        is_deleted.then(|| current.clone())
    }

    /// Returns an address with the main name of its domain, or `None` if the domain is not hosted.
    fn hosted_address(&self, address: &str) -> Option<String> {
        let (local, host) = name::split(address)?;
        Some(format!("{local}@{}", self.hosted_domain(&host)?.name))
    }

    /// Returns the domain that has this name, or had it before a rename.
    fn hosted_domain(&self, host: &str) -> Option<Arc<Domain>> {
        self.directory.domain_by_name(host).or_else(|| {
            let renamed = self.directory.domain_renames().renamed(&format!("@{host}"))?;
            self.directory.domain_by_name(renamed.trim_start_matches('@'))
        })
    }

    fn member_ids(&self, members: &Value) -> Result<Vec<AccountId>> {
        let resolve = |member: &Value| {
            let value = text(&member["value"]);
            let id = value.parse().ok().map(AccountId).and_then(|id| self.member_account(id));
            id.ok_or_else(|| {
                ScimError::invalid_value(format!("The member {value:?} does not exist."))
            })
        };
        items(members).map(resolve).collect()
    }
}

fn person(attributes: &Value) -> Person {
    let phone = |wanted| text(&of_type(&attributes["phoneNumbers"], wanted)["value"]);
    let address = of_type(&attributes["addresses"], "work");
    let parts = ["streetAddress", "postalCode", "locality", "region", "country"];
    let lines = parts.into_iter().map(|part| text(&address[part])).filter(|line| !line.is_empty());
    // Entra ID sends the office as a work address by default, but its documentation uses `other`.
    let offices =
        [address, of_type(&attributes["addresses"], "other")].map(|one| text(&one["formatted"]));
    Person {
        given_name: text(&attributes["name"]["givenName"]),
        surname: text(&attributes["name"]["familyName"]),
        title: text(&attributes["title"]),
        department: text(&attributes[ENTERPRISE_USER]["department"]),
        company: text(&attributes[ENTERPRISE_USER]["organization"]),
        office: offices.into_iter().find(|office| !office.is_empty()).unwrap_or_default(),
        phone: phone("work"),
        mobile: phone("mobile"),
        fax: phone("fax"),
        home_phone: phone("home"),
        postal_address: lines.collect::<Vec<_>>().join(", "),
        ..Person::default()
    }
}
