//! The fields that all kinds of accounts have in common.

use posthouse_directory::{Person, Rights};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// The administrative rights of an account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AdminRole {
    /// No administrative rights.
    #[default]
    None,
    /// Manages the accounts of the account's own domain.
    OwnDomain,
    /// Resets passwords of users who are not administrators, and diagnoses sign-ins and delivery.
    HelpDesk,
    /// Reads everything.
    ReadOnly,
    /// Reads and changes everything.
    Full,
}

impl From<Rights> for AdminRole {
    fn from(rights: Rights) -> Self {
        match rights {
            Rights::None => Self::None,
            Rights::OwnDomain => Self::OwnDomain,
            Rights::HelpDesk => Self::HelpDesk,
            Rights::ReadOnly => Self::ReadOnly,
            Rights::Full => Self::Full,
        }
    }
}

impl From<AdminRole> for Rights {
    fn from(rights: AdminRole) -> Self {
        match rights {
            AdminRole::None => Self::None,
            AdminRole::OwnDomain => Self::OwnDomain,
            AdminRole::HelpDesk => Self::HelpDesk,
            AdminRole::ReadOnly => Self::ReadOnly,
            AdminRole::Full => Self::Full,
        }
    }
}

/// The fields common to all accounts.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AccountView {
    /// The account ID.
    pub id: Uuid,
    /// The domain ID.
    pub domain: Uuid,
    /// The domain name.
    pub domain_name: String,
    /// The name within the domain: a login name, a group name or an alias pattern.
    pub name: String,
    /// The display name.
    pub display_name: String,
    /// The primary address; empty if the account has none.
    pub mail: String,
    /// The address that was chosen as the primary one. It is empty if `mail` follows the username
    /// or the external directory.
    #[serde(default)]
    pub primary_address: String,
    /// The addresses besides the username: local parts in the account's domain, or full addresses.
    pub addresses: Vec<String>,
    /// Those of `addresses` that an administrator has added to an account from an external directory.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub added_addresses: Vec<String>,
    /// Whether the account comes from an external directory and is managed there.
    pub mapped: bool,
    /// Distinguished name in the external directory.
    pub dn: String,
    /// Whether the account is enabled.
    pub enabled: bool,
    /// The reason why the account is disabled.
    pub disabled_because: String,
    /// Whether the account appears in the address book.
    pub published: bool,
    /// Whether the external directory hides the account, which `published` follows unless an
    /// administrator has changed it. The field is omitted if it is false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hidden_by_directory: bool,
    /// Description for administrators.
    pub description: String,
    /// The creation time, in milliseconds since the Unix epoch.
    pub created: u64,
    /// The time of the last change.
    pub changed: u64,
}

/// The fields that can be set on every account.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
pub struct AccountInput {
    /// The domain ID. The default is the primary domain. Changing it moves a user, group or
    /// resource, whose addresses keep working.
    #[serde(default)]
    pub domain: Option<Uuid>,
    /// The name within the domain.
    pub name: String,
    /// The display name.
    #[serde(default)]
    pub display_name: String,
    /// The primary address, which is added to the addresses. If it is empty, the external directory
    /// decides, or else the username is used, or else the first address. If it is omitted, the
    /// primary address stays as long as the account has it. In a request with `changed`, the
    /// present value counts as omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary_address: Option<String>,
    /// The addresses besides the username: local parts in the account's domain, or full addresses
    /// in local domains.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// Whether the name and the addresses are taken from the accounts that have them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub take_over: bool,
    /// Whether the account appears in the address book. The default is true.
    #[serde(default = "yes")]
    pub published: bool,
    /// Description for administrators.
    #[serde(default)]
    pub description: String,
    /// The account's `changed` value when it was read. The request is rejected if the account has
    /// changed since then.
    #[serde(default)]
    pub changed: Option<u64>,
}

const fn yes() -> bool {
    true
}

impl AccountInput {
    /// Returns the input of a request that specifies only this name. Unlike `default`, it lists the
    /// account in the address book.
    pub fn named(name: impl Into<String>) -> Self {
        Self { name: name.into(), published: yes(), ..Self::default() }
    }
}

/// A person's details in the address book.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct PersonView {
    /// Given name.
    pub given_name: String,
    /// Surname.
    pub surname: String,
    /// Job title.
    pub title: String,
    /// Department.
    pub department: String,
    /// Company.
    pub company: String,
    /// Office.
    pub office: String,
    /// Business telephone.
    pub phone: String,
    /// Mobile telephone.
    pub mobile: String,
    /// Fax.
    pub fax: String,
    /// Home telephone.
    pub home_phone: String,
    /// Street, city, postal code, country.
    pub postal_address: String,
}

impl From<&Person> for PersonView {
    fn from(person: &Person) -> Self {
        Self {
            given_name: person.given_name.clone(),
            surname: person.surname.clone(),
            title: person.title.clone(),
            department: person.department.clone(),
            company: person.company.clone(),
            office: person.office.clone(),
            phone: person.phone.clone(),
            mobile: person.mobile.clone(),
            fax: person.fax.clone(),
            home_phone: person.home_phone.clone(),
            postal_address: person.postal_address.clone(),
        }
    }
}
