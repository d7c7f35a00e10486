//! The description of one section of the file. It names operations and fields; their types come
//! from the OpenAPI document.

use serde_json::Value;

use crate::parts::Part;

/// A method and a path template.
pub(crate) type Operation = (&'static str, &'static str);

/// Dotted paths of fields.
pub(crate) type Fields = &'static [&'static str];

/// What a field refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    Domain,
    Template,
    /// A user, group, contact, resource, shared mailbox or mailing list.
    Account,
    Group,
    /// A group in a rule whose kind is `group`, and a pattern in any other rule.
    GroupOfRule,
}

/// What the key of an object is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Naming {
    /// The section has one object, or each object of its parent has one.
    None,
    /// A field that the administrator chooses freely.
    Label(&'static str),
    /// A field with a domain name, a host name or an address.
    Address(&'static str),
    /// `name@domain`.
    Account,
    /// `user@host`.
    Login,
    /// The name of the account that has the object's id.
    Holder,
}

/// How an object comes to exist.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Origin {
    Created(Operation),
    /// It exists anyway, and is exported only if it differs from its defaults.
    Present,
    /// The same, but a synchronisation brings it.
    Synchronised,
    /// The same, but one of these settings lists it.
    ListedIn(Fields),
}

/// What pruning does to an object that the file does not mention.
#[derive(Clone, Copy)]
pub(crate) enum Removal {
    Delete(Operation),
    /// It is updated to its defaults.
    Reset,
    /// Nothing, for this reason.
    Never(&'static str),
}

/// What is known while the fields of an object are brought to their usual form.
pub(crate) struct Context<'a> {
    pub(crate) name: &'a str,
    /// Empty while the object does not exist, or the server's state is read.
    pub(crate) id: &'a str,
    /// The fields in the file, or null while the server's state is read.
    pub(crate) mentioned: &'a Value,
    /// The present fields, or null.
    pub(crate) before: &'a Value,
    /// What [`Kind::adapt`] has put into the field `notes`.
    pub(crate) notes: &'a Value,
}

/// One section of the file.
#[derive(Clone, Copy)]
pub(crate) struct Kind {
    /// The name, or `parent.name` for a table that each object of another section has.
    pub(crate) section: &'static str,
    /// The path that returns the object, or the list.
    pub(crate) read: &'static str,
    /// The JSON pointer to the items of the list.
    pub(crate) items: &'static str,
    /// Selects the items that belong to this section.
    pub(crate) select: fn(&Value) -> bool,
    /// A section whose objects are in the same list, and are left out.
    pub(crate) except: Option<&'static str>,
    /// The paths that return further fields of an item.
    pub(crate) details: &'static [&'static str],
    pub(crate) naming: Naming,
    pub(crate) origin: Origin,
    pub(crate) update: Option<Operation>,
    pub(crate) removal: Removal,
    /// Fields that have operations of their own.
    pub(crate) parts: &'static [Part],
    /// A table of the requests whose fields stand directly in the section.
    pub(crate) inline: Option<&'static str>,
    /// The references through which other objects can name this one.
    pub(crate) targets: &'static [Target],
    /// Whether a change can bring further accounts.
    pub(crate) brings_accounts: bool,
    /// If it is not empty, the only fields of the requests that the file has.
    pub(crate) only: Fields,
    /// The fields of the requests that are not configuration.
    pub(crate) ignored: Fields,
    pub(crate) references: &'static [(&'static str, Target)],
    /// The secrets that the server stores.
    pub(crate) secrets: Fields,
    /// Texts that are secrets if they look like an access token, or contain one.
    pub(crate) sensitive: Fields,
    /// Whether its defaults can delete mail, so that pruning resets none of its fields.
    pub(crate) keeps_mail: bool,
    /// The secrets that only the creation uses.
    pub(crate) credentials: Fields,
    /// Fields that accompany a write and are never compared.
    pub(crate) parameters: Fields,
    /// Fields that cannot be changed after the creation.
    pub(crate) fixed: Fields,
    /// Fields that pruning does not reset.
    pub(crate) kept: Fields,
    /// Lists whose order has no meaning.
    pub(crate) sets: Fields,
    /// Texts that the server stores in lower case.
    pub(crate) caseless: Fields,
    /// The defaults that the schema does not declare, as a JSON object by dotted path. Where a
    /// request keeps a field that is null, this is the value that resets it.
    pub(crate) defaults: &'static str,
    /// Gives a response the form of a request.
    pub(crate) adapt: fn(&mut Value),
    /// Chooses one form among equivalent ones, where fields depend on each other.
    pub(crate) normalise: fn(&mut Value, &Context<'_>),
    /// Finishes the body of an update, given the wanted fields and the adapted response.
    pub(crate) finish: fn(&mut Value, &Value, &Value),
}

impl Kind {
    /// A single object that `GET` and `PUT` of one path read and write.
    pub(crate) const fn single(section: &'static str, path: &'static str) -> Self {
        Self {
            section,
            read: path,
            items: "",
            select: |_| true,
            except: None,
            details: &[],
            naming: Naming::None,
            origin: Origin::Present,
            update: Some(("PUT", path)),
            removal: Removal::Reset,
            parts: &[],
            inline: None,
            targets: &[],
            brings_accounts: false,
            only: &[],
            ignored: &[],
            references: &[],
            secrets: &[],
            sensitive: &[],
            keeps_mail: false,
            credentials: &[],
            parameters: &[],
            fixed: &[],
            kept: &[],
            sets: &[],
            caseless: &[],
            defaults: "{}",
            adapt: |_| {},
            normalise: |_, _| {},
            finish: |_, _, _| {},
        }
    }

    /// Objects that always exist, and that `PUT` of `item` writes.
    pub(crate) const fn present(
        section: &'static str,
        list: &'static str,
        item: &'static str,
    ) -> Self {
        Self { read: list, naming: Naming::Label("name"), ..Self::single(section, item) }
    }

    /// Objects that `POST` of `list` creates, and `PUT` and `DELETE` of `item` change.
    pub(crate) const fn posted(
        section: &'static str,
        list: &'static str,
        item: &'static str,
    ) -> Self {
        Self { origin: Origin::Created(("POST", list)), ..Self::put(section, list, item) }
    }

    /// Objects that `PUT` of `item` also creates.
    pub(crate) const fn put(section: &'static str, list: &'static str, item: &'static str) -> Self {
        Self {
            origin: Origin::Created(("PUT", item)),
            removal: Removal::Delete(("DELETE", item)),
            ..Self::present(section, list, item)
        }
    }

    pub(crate) fn creation(&self) -> Option<Operation> {
        match self.origin {
            Origin::Created(operation) => Some(operation),
            _ => None,
        }
    }

    /// Returns the write operations that the section uses.
    pub(crate) fn operations(&self) -> impl Iterator<Item = Operation> {
        let removal = match self.removal {
            Removal::Delete(operation) => Some(operation),
            _ => None,
        };
        let parts = self.parts.iter().flat_map(|part| part.operations().iter().copied());
        let all = [self.creation(), self.update, removal].into_iter().flatten().chain(parts);
        all.map(|(method, path)| (method, without_query(path)))
    }
}

pub(crate) fn without_query(path: &str) -> &str {
    path.split_once('?').map_or(path, |(path, _)| path)
}
