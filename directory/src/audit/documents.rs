//! Describes the change of a document.

use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::{
    AuditAction, AuditDraft, AuditObject, NameOf, draft::Role, fields, values::Comparison,
};
use crate::DocumentSpace;

/// A document before and after a write.
#[derive(Clone, Copy)]
pub struct DocumentWrite<'a> {
    pub space: DocumentSpace,
    pub key: &'a [u8],
    pub old: Option<&'a str>,
    pub new: Option<&'a str>,
}

impl DocumentWrite<'_> {
    pub(crate) fn describe(self, name_of: NameOf<'_>) -> AuditDraft {
        let [old, new] = [self.old, self.new].map(|text| self.comparable(text));
        let mut comparison = Comparison::new(name_of, fields::public(self.space));
        comparison.documents(&old, &new);
        let mut details = comparison.details;
        let name = self.name(if self.new.is_some() { &new } else { &old });
        let [owner, grantee] = self.accounts(name_of);

        let (verb, noun) = self.verb_and_noun([&old, &new]);
        let mut record = noun.to_owned();
        record.extend(name.iter().map(|name| format!(" \"{name}\"")));
        record.extend(grantee.iter().map(|grantee| format!(" {}", self.grantee_text(grantee))));
        let of = owner.as_ref().map(|owner| format!(" of {}", owner.name)).unwrap_or_default();
        let text = format!("{verb} the {record}{of}");

        let object = owner.or_else(|| name.map(|name| AuditObject { name, id: None }));
        details.objects.splice(..0, object.into_iter().chain(grantee));
        let role = self.role(!details.changes.is_empty());
        AuditDraft { role, record, action: AuditAction { text, details } }
    }

    pub(crate) fn verb(self) -> &'static str {
        match (self.old, self.new) {
            (None, _) => "added",
            (_, None) => "removed",
            _ => "changed",
        }
    }

    /// The kinds of credentials share a space, and differ in their fields.
    fn verb_and_noun(self, versions: [&Value; 2]) -> (&'static str, &'static str) {
        let has = |field: &str| versions.iter().any(|version| version.get(field).is_some());
        match self.space {
            DocumentSpace::Credential if has("must_change") => ("changed", "password options"),
            DocumentSpace::Credential if has("subject") => (self.verb(), "client certificate"),
            DocumentSpace::Credential if has("services") => (self.verb(), "app password"),
            space => (self.verb(), space.label()),
        }
    }

    fn grantee_text(self, grantee: &AuditObject) -> String {
        match self.space {
            DocumentSpace::Delegate => grantee.name.clone(),
            _ => format!("for {}", grantee.name),
        }
    }

    fn role(self, has_changes: bool) -> Role {
        // Hashes and session counters follow from an action that has its own entry.
        let is_derived = self.space == DocumentSpace::Credential && !has_changes;
        match self.space.is_audited() && self.old != self.new && !is_derived {
            true => Role::Document,
            false => Role::Supplement,
        }
    }

    /// Returns the objects whose ids start and end the key.
    fn accounts(self, name_of: NameOf<'_>) -> [Option<AuditObject>; 2] {
        let Some((first, rest)) = self.key.split_first_chunk::<16>() else { return [None, None] };
        [Some(first), rest.last_chunk::<16>()].map(|bytes| {
            let id = Uuid::from_bytes(*bytes?);
            Some(AuditObject { name: name_of(id)?, id: Some(id) })
        })
    }

    fn name(self, document: &Value) -> Option<String> {
        if fields::is_keyed_by_name(self.space) {
            return Some(String::from_utf8_lossy(self.key).into_owned());
        }
        let is_public = fields::public(self.space).contains(&"name");
        document["name"].as_str().filter(|name| is_public && !name.is_empty()).map(str::to_owned)
    }

    /// Parses a document, and rearranges those whose stored form would not read well.
    fn comparable(self, text: Option<&str>) -> Value {
        let Some(mut document) = text.and_then(|text| serde_json::from_str(text).ok()) else {
            return Value::Null;
        };
        match (self.space, &mut document) {
            (DocumentSpace::Credential, Value::Object(members)) => {
                let public = fields::public(self.space);
                members.retain(|name, value| public.contains(&name.as_str()) || *value == true);
            }
            (DocumentSpace::SieveScript, Value::Object(members)) => {
                let script = members.get("text").and_then(Value::as_str).unwrap_or_default();
                let targets = redirect_targets(script);
                members.insert("redirects".to_owned(), targets.into());
                members.remove("id");
            }
            (DocumentSpace::SpamScoring, Value::Object(members)) => {
                // The keys of these maps are zones, which can include an access key. As texts, the
                // maps are compared but not shown.
                for name in ["lists", "list_descriptions"] {
                    if let Some(Value::Object(map)) = members.remove(name)
                        && !map.is_empty()
                    {
                        members.insert(name.to_owned(), Value::Object(map).to_string().into());
                    }
                }
            }
            (DocumentSpace::MailRules, Value::Array(rules)) => return rules_by_name(rules),
            _ => {}
        }
        document
    }
}

/// Returns the quoted arguments of `redirect`. This is a text search, so that no Sieve parser runs
/// in the state machine. It also finds comments and misses computed addresses.
fn redirect_targets(script: &str) -> Vec<String> {
    let script = script.to_ascii_lowercase();
    let commands = script.split("redirect").skip(1).filter_map(|rest| rest.split_once(';'));
    let targets = commands
        .filter_map(|(arguments, _)| arguments.trim_end().strip_suffix('"')?.rsplit('"').next());
    targets.filter(|target| target.contains('@')).map(str::to_owned).collect()
}

fn rules_by_name(rules: &[Value]) -> Value {
    let mut by_name = Map::new();
    let mut order = Vec::new();
    for (position, rule) in rules.iter().enumerate() {
        let mut name = format!("\"{}\"", rule["name"].as_str().unwrap_or_default());
        if by_name.contains_key(&name) {
            name = format!("{name} ({})", position + 1);
        }
        let members = rule.as_object().into_iter().flatten();
        let members = members.filter(|(field, _)| *field != "name");
        let members = members.map(|(field, value)| (field.clone(), value.clone()));
        by_name.insert(name.clone(), members.collect());
        order.push(name);
    }
    json!({"order": order, "rule": by_name})
}
