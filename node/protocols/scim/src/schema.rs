//! The supported attributes (RFC 7643 §4) and the discovery documents (RFC 7643 §5 to §7).

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{patch::MAX_OPERATIONS, query::MAX_RESULTS, server::MAX_BODY};

pub(crate) const USER: &str = "urn:ietf:params:scim:schemas:core:2.0:User";
pub(crate) const GROUP: &str = "urn:ietf:params:scim:schemas:core:2.0:Group";
pub(crate) const ENTERPRISE_USER: &str =
    "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User";
/// The extension that gives a group an address. Entra ID requires this form of URN.
pub(crate) const MAIL_GROUP: &str = "urn:ietf:params:scim:schemas:extension:Posthouse:2.0:Group";

#[derive(Clone, Copy)]
pub(crate) enum Type {
    String,
    Boolean,
    /// The URL of a user or group.
    Reference,
    Complex(&'static [Attribute]),
    /// A multi-valued complex attribute.
    List(&'static [Attribute]),
}

/// The name and type of an attribute. An extension is a complex attribute whose name is its URN.
#[derive(Clone, Copy)]
pub(crate) struct Attribute(pub(crate) &'static str, pub(crate) Type);

const fn text(name: &'static str) -> Attribute {
    Attribute(name, Type::String)
}

const PRIMARY: Attribute = Attribute("primary", Type::Boolean);
const TYPED_VALUE: &[Attribute] = &[text("value"), text("type"), PRIMARY];
const NAME: &[Attribute] = &[text("formatted"), text("givenName"), text("familyName")];
const ADDRESS: &[Attribute] = &[
    text("formatted"),
    text("streetAddress"),
    text("locality"),
    text("region"),
    text("postalCode"),
    text("country"),
    text("type"),
    PRIMARY,
];
const ENTERPRISE: &[Attribute] = &[
    text("employeeNumber"),
    text("organization"),
    text("department"),
    Attribute("manager", Type::Complex(&[text("value")])),
];
const USER_ATTRIBUTES: &[Attribute] = &[
    text("externalId"),
    text("userName"),
    Attribute("active", Type::Boolean),
    Attribute("name", Type::Complex(NAME)),
    text("displayName"),
    text("title"),
    text("preferredLanguage"),
    Attribute("emails", Type::List(TYPED_VALUE)),
    Attribute("phoneNumbers", Type::List(TYPED_VALUE)),
    Attribute("addresses", Type::List(ADDRESS)),
    Attribute(ENTERPRISE_USER, Type::Complex(ENTERPRISE)),
];
const MEMBER: &[Attribute] = &[text("value"), Attribute("$ref", Type::Reference)];
const GROUP_ATTRIBUTES: &[Attribute] = &[
    text("externalId"),
    text("displayName"),
    Attribute("members", Type::List(MEMBER)),
    Attribute(MAIL_GROUP, Type::Complex(&[text("mail")])),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ResourceType {
    User,
    Group,
}

/// The definition of a resource type.
pub(crate) struct Definition {
    pub(crate) name: &'static str,
    pub(crate) schema: &'static str,
    pub(crate) extension: &'static str,
    /// The attribute that is required and unique within a source.
    pub(crate) key: &'static str,
    pub(crate) attributes: &'static [Attribute],
}

impl ResourceType {
    pub(crate) const ALL: [Self; 2] = [Self::User, Self::Group];

    pub(crate) fn definition(self) -> Definition {
        let (name, schema, extension, key, attributes) = match self {
            Self::User => ("User", USER, ENTERPRISE_USER, "userName", USER_ATTRIBUTES),
            Self::Group => ("Group", GROUP, MAIL_GROUP, "displayName", GROUP_ATTRIBUTES),
        };
        Definition { name, schema, extension, key, attributes }
    }
}

pub(crate) fn service_provider_config(base: &str) -> Value {
    json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:ServiceProviderConfig"],
        "patch": {"supported": true},
        "bulk": {"supported": false, "maxOperations": MAX_OPERATIONS, "maxPayloadSize": MAX_BODY},
        "filter": {"supported": true, "maxResults": MAX_RESULTS},
        "changePassword": {"supported": false},
        "sort": {"supported": false},
        "etag": {"supported": false},
        "authenticationSchemes": [{
            "type": "oauthbearertoken",
            "name": "Bearer token",
            "description": "The token of the directory connection",
        }],
        "meta": {
            "resourceType": "ServiceProviderConfig",
            "location": format!("{base}/ServiceProviderConfig"),
        },
    })
}

pub(crate) fn resource_types(base: &str) -> Vec<Value> {
    let describe = |Definition { name, schema, extension, .. }| {
        json!({
            "schemas": ["urn:ietf:params:scim:schemas:core:2.0:ResourceType"],
            "id": name,
            "name": name,
            "endpoint": format!("/{name}s"),
            "schema": schema,
            "schemaExtensions": [{"schema": extension, "required": false}],
            "meta": {"resourceType": "ResourceType", "location": format!("{base}/ResourceTypes/{name}")},
        })
    };
    ResourceType::ALL.map(ResourceType::definition).map(describe).into()
}

pub(crate) fn schemas(base: &str) -> Vec<Value> {
    let schema = |id: &str, name: &str, attributes: Vec<Value>| {
        json!({
            "schemas": ["urn:ietf:params:scim:schemas:core:2.0:Schema"],
            "id": id,
            "name": name,
            "attributes": attributes,
            "meta": {"resourceType": "Schema", "location": format!("{base}/Schemas/{id}")},
        })
    };
    let mut all = Vec::new();
    for definition in ResourceType::ALL.map(ResourceType::definition) {
        let mut core = Vec::new();
        for attribute in definition.attributes {
            match *attribute {
                // Common attributes belong to no schema (RFC 7643 §3.1).
                Attribute("externalId", _) => {}
                Attribute(urn, Type::Complex(attributes)) if urn == definition.extension => {
                    let name = if urn == MAIL_GROUP { "MailGroup" } else { "EnterpriseUser" };
                    all.push(schema(urn, name, describe_all(attributes)));
                }
                Attribute(name, _) => core.push(describe(attribute, name == definition.key)),
            }
        }
        all.push(schema(definition.schema, definition.name, core));
    }
    all
}

fn describe_all(attributes: &[Attribute]) -> Vec<Value> {
    attributes.iter().map(|attribute| describe(attribute, false)).collect()
}

fn describe(&Attribute(name, kind): &Attribute, is_key: bool) -> Value {
    let mut description = match kind {
        Type::String => json!({"type": "string", "caseExact": false}),
        Type::Boolean => json!({"type": "boolean"}),
        Type::Reference => json!({"type": "reference", "referenceTypes": ["User", "Group"]}),
        Type::Complex(attributes) | Type::List(attributes) => {
            json!({"type": "complex", "subAttributes": describe_all(attributes)})
        }
    };
    description["name"] = name.into();
    description["multiValued"] = matches!(kind, Type::List(_)).into();
    description["required"] = is_key.into();
    description["mutability"] = "readWrite".into();
    description["returned"] = "default".into();
    description["uniqueness"] = if is_key { "server" } else { "none" }.into();
    description
}
