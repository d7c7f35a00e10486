//! The arguments and commands that all kinds of accounts share: `list`, `set` and `remove`. `set`
//! edits untyped JSON, because the field names come from the command line.

use anyhow::{Context, Result, bail};
use clap::Args;
use posthouse_directory::name;
use posthouse_net::percent;
use serde_json::{Value, json};

use super::{
    CliSession, lookup::to_writable, time::parse_expiry, units::parse_value,
    users::several::report_each,
};

/// The objects and fields to change.
#[derive(Debug, Args)]
pub struct SetArguments {
    /// Name or address.
    name: String,
    /// Additional names to change in the same way, followed by fields as `name=value`. Field names
    /// are those of `show --json`. A value that is valid JSON is parsed as JSON. Sizes and
    /// durations accept units, such as 5GB or 30d; 1 GB is 1024 MB.
    #[arg(required = true, value_name = "FIELD=VALUE")]
    fields: Vec<String>,
    /// Take a new name or address from the account that has it.
    #[arg(long)]
    take_over: bool,
}

impl SetArguments {
    /// Splits the arguments into the names of the objects and the field assignments.
    pub(super) fn names_and_fields(&self) -> (Vec<String>, &[String]) {
        let others = self.fields.iter().take_while(|text| !text.contains('=')).count();
        let (others, fields) = self.fields.split_at_checked(others).unwrap_or_default();
        (std::iter::once(&self.name).chain(others).cloned().collect(), fields)
    }
}

#[derive(Debug, Args)]
pub struct ListArguments {
    /// Show only names and addresses that contain this text.
    #[arg(default_value = "")]
    search: String,
    /// Maximum number of results.
    #[arg(long, default_value_t = 200)]
    limit: usize,
}

/// Applies `name=value` assignments to an object. Unknown fields are rejected here, because the
/// server would silently ignore them.
pub(super) fn set_fields(object: &mut Value, fields: &[String]) -> Result<()> {
    for field in fields {
        let (key, value) = parse_field(field)?;
        let Some(current) = object.pointer(&format!("/{}", key.replace('.', "/"))) else {
            bail!("unknown field {key:?}; `show --json` lists all fields");
        };
        let value = match value.as_str() {
            Some(text) if current.is_boolean() => json!(parse_switch(&key, text)?),
            Some(text) if current.is_array() => json!(list_items(text)),
            _ => value,
        };
        set(object, &key, value)?;
    }
    Ok(())
}

/// Parses a list of texts, given as JSON or separated by commas.
fn list_items(text: &str) -> Vec<String> {
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    serde_json::from_str(text).unwrap_or_else(|_| items.map(str::to_owned).collect())
}

fn parse_switch(name: &str, text: &str) -> Result<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "on" | "yes" => Ok(true),
        "false" | "off" | "no" => Ok(false),
        _ => bail!("invalid value {text:?} for {name}: expected true or false"),
    }
}

fn parse_field(field: &str) -> Result<(String, Value)> {
    let (name, value) = field
        .split_once('=')
        .with_context(|| format!("{field:?} is not of the form name=value"))?;
    let value = match name {
        "expires" => json!(parse_expiry(value).map_err(anyhow::Error::msg)?),
        _ => parse_value(name, value)?,
    };
    Ok((name.to_owned(), value))
}

/// Sets a field by its dotted path, such as `person.phone`. Fails if the parent object does not
/// exist.
fn set(object: &mut Value, path: &str, value: Value) -> Result<()> {
    let (parent, name) = path.rsplit_once('.').unwrap_or(("", path));
    let pointer =
        if parent.is_empty() { String::new() } else { format!("/{}", parent.replace('.', "/")) };
    let fields = object
        .pointer_mut(&pointer)
        .and_then(Value::as_object_mut)
        .with_context(|| format!("unknown field {parent:?}"))?;
    fields.insert(name.to_owned(), value);
    Ok(())
}

impl ListArguments {
    /// Returns the API path that lists objects of `kind` with this search text and limit.
    pub(super) fn list_path(&self, kind: &str) -> String {
        format!("{kind}?search={}&limit={}", percent::encode(&self.search), self.limit)
    }
}

impl CliSession {
    /// Runs `action` for each name, continues after failures and reports each result. Returns an
    /// error if any action failed.
    pub(super) async fn for_each_name(
        &self,
        names: &[String],
        action: impl AsyncFn(&str) -> Result<String>,
    ) -> Result<()> {
        if let [name] = names {
            return self.print_success(&action(name).await?, &Value::Null);
        }
        let describe = async |name: &String| {
            let text = action(name.as_str()).await?;
            let changed = self.client.take_changed();
            self.client.note_changed(changed);
            Ok((if changed == Some(false) { format!("{name}:") } else { text }, Value::Null))
        };
        report_each(self, names, String::as_str, describe).await
    }

    /// Changes fields of the named objects.
    pub(super) async fn set(&self, kind: &str, change: &SetArguments) -> Result<()> {
        let (names, fields) = change.names_and_fields();
        if fields.is_empty() {
            bail!("no fields were given; specify them as name=value");
        }
        let mut fields = fields.to_vec();
        for field in &mut fields {
            *field = self.assignment_with_ids(kind, field).await?;
        }
        let set = async |name: &str| self.set_one(kind, name, &fields, change.take_over).await;
        self.for_each_name(&names, set).await
    }

    /// Replaces the names in the assignment of a field that refers to other objects with their ids.
    async fn assignment_with_ids(&self, kind: &str, assignment: &str) -> Result<String> {
        let parts = assignment.split_once('=').filter(|(_, text)| *text != "null");
        let (field, text) = parts.unwrap_or_default();
        let value = match (kind, field) {
            (_, "domain") => json!(self.uuid("domains", text).await?),
            ("groups", "members") => json!(self.group_member_ids(&list_items(text)).await?),
            ("groups", "named_senders.accounts") | ("resources", "managers" | "bookers") => {
                json!(self.member_ids(&list_items(text)).await?)
            }
            _ => return Ok(assignment.to_owned()),
        };
        Ok(format!("{field}={value}"))
    }

    async fn set_one(
        &self,
        kind: &str,
        name: &str,
        fields: &[String],
        take_over: bool,
    ) -> Result<String> {
        let (mut before, mut wanted) = (Value::Null, Value::Null);
        let after = self.edit(kind, name, |object| {
            before = object.clone();
            set_fields(object, fields)?;
            wanted = object.clone();
            if take_over {
                set(object, "take_over", json!(true))?;
            }
            Ok(())
        });
        let after = to_writable(after.await?);
        verify_fields_changed(kind, name, fields, (&before, &wanted, &after))?;
        Ok(format!("{name} was changed."))
    }

    pub(super) async fn remove(&self, kind: &str, name: &str) -> Result<()> {
        let id = self.id(kind, name).await?;
        self.warn_of_rule_targets(&id).await;
        self.delete(&format!("{kind}/{id}")).await?;
        self.print_success(&format!("{name} was removed."), &Value::Null)
    }
}

/// Fails if a field kept its old value although a different one was requested, because the server
/// silently ignores read-only fields. The tuple holds the object before the change, as requested,
/// and after the change.
pub(super) fn verify_fields_changed(
    kind: &str,
    name: &str,
    fields: &[String],
    (before, wanted, after): (&Value, &Value, &Value),
) -> Result<()> {
    let domain = before["domain_name"].as_str().unwrap_or_default();
    let mut unchanged = Vec::new();
    for field in fields {
        let (path, _) = parse_field(field)?;
        // The server reports a user's own name as an empty primary address.
        if kind == "users" && path == "primary_address" {
            continue;
        }
        let [before, wanted, after] = [before, wanted, after]
            .map(|state| state.pointer(&format!("/{}", path.replace('.', "/"))));
        let was_so = || wanted.zip(before).is_some_and(|(a, b)| is_equivalent(a, b, domain));
        if after.is_some() && after == before && !was_so() {
            unchanged.push(path);
        }
    }
    if unchanged.is_empty() {
        return Ok(());
    }
    let others = if unchanged.len() < fields.len() { "; the others were changed" } else { "" };
    let mut text = format!("not changed: {}{others}", unchanged.join(", "));
    let mut hints: Vec<_> =
        unchanged.iter().map(|field| read_only_field_hint(kind, field, name)).collect();
    hints.dedup();
    for way in hints {
        text += &format!("\n{way}");
    }
    bail!("{text}")
}

/// Returns whether the server treats two values as equal. It folds case, trims whitespace, sorts
/// lists and omits the account's `domain` from addresses, and a limit of 0 means no limit.
fn is_equivalent(a: &Value, b: &Value, domain: &str) -> bool {
    let local = |text: &str| match text.rsplit_once('@') {
        Some((local, host)) if name::is_same(host, domain) => local.to_owned(),
        _ => text.to_owned(),
    };
    let covers = |all: &[Value], others: &[Value]| {
        others.iter().all(|other| all.iter().any(|one| is_equivalent(one, other, domain)))
    };
    match (a, b) {
        (Value::Number(limit), Value::Null) | (Value::Null, Value::Number(limit)) => {
            limit.as_u64() == Some(0)
        }
        (Value::String(a), Value::String(b)) => name::is_same(&local(a), &local(b)),
        (Value::Array(a), Value::Array(b)) => a == b || (covers(a, b) && covers(b, a)),
        _ => a == b,
    }
}

/// Explains how to change a field that `set` cannot change.
fn read_only_field_hint(kind: &str, field: &str, name: &str) -> String {
    match (kind, field) {
        ("users", "enabled" | "enabled_locally" | "disabled_because") => {
            format!("Use `posthouse user disable {name}` or `posthouse user enable {name}`.")
        }
        ("users", "must_change_password") => format!("Use `posthouse user must-change {name}`."),
        ("users", "has_password" | "password_changed") => {
            format!("Use `posthouse user password {name}`.")
        }
        ("users", "store") => format!("Use `posthouse store move {name} STORE`."),
        (_, "effective_site") => "Set `site`, or use `posthouse source sites`.".to_owned(),
        (_, "mailbox_site") => {
            format!("Set `site`, then use `posthouse store move-to-site {name}`.")
        }
        ("users" | "groups", "effective_rights") => {
            "Set `rights` of the user, or of a group that the user is in.".to_owned()
        }
        ("users", "effective_own_domain_only") => {
            "Set `own_domain_only` of the user, or of a group that the user is in.".to_owned()
        }
        ("groups", "member_count") => format!("Use `posthouse group members {name}`."),
        ("users", "login_names" | "principals") | (_, "dn" | "mapped") => {
            "This field is synchronised from the external directory; change it there.".to_owned()
        }
        ("users", "forwarding") => format!("Use `posthouse user forward {name}`."),
        (_, "domain_name") => "Set `domain`.".to_owned(),
        (_, "mail") => "Set `name` or `primary_address`.".to_owned(),
        _ => "This field is read-only.".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_arguments_split_into_names_and_fields() {
        let texts = |list: &[&str]| list.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        for (name, rest, names, fields) in [
            ("anna", &["a=1"][..], &["anna"][..], &["a=1"][..]),
            (
                "anna",
                &["ben", "eva@x.test", "a=1", "b=x"],
                &["anna", "ben", "eva@x.test"],
                &["a=1", "b=x"],
            ),
            ("a=b", &["a=1", "ben"], &["a=b"], &["a=1", "ben"]),
            ("anna", &["ben"], &["anna", "ben"], &[]),
        ] {
            let arguments =
                SetArguments { name: name.to_owned(), fields: texts(rest), take_over: false };
            let (found, left) = arguments.names_and_fields();
            assert_eq!((found, left), (texts(names), &texts(fields)[..]));
        }
    }

    #[test]
    fn boolean_fields_accept_usual_words_and_text_fields_keep_them() -> Result<()> {
        for (text, expected) in [("off", false), ("No", false), ("False", false), ("on", true)] {
            let mut user = json!({ "published": !expected, "name": "" });
            set_fields(&mut user, &[format!("published={text}"), format!("name={text}")])?;
            assert_eq!(user, json!({ "published": expected, "name": text }));
        }
        let refusal = set_fields(&mut json!({ "published": true }), &["published=x".to_owned()]);
        assert!(refusal.is_err_and(|error| error.to_string().contains("true or false")));
        Ok(())
    }

    #[test]
    fn set_fields_follows_paths_and_parses_json_values() {
        let mut user = json!({ "person": { "phone": "" }, "published": true, "quota_bytes": null });
        let fields = ["person.phone=+49 30 1", "published=false", "quota_bytes=1000"];
        set_fields(&mut user, &fields.map(str::to_owned)).unwrap();
        assert_eq!(
            user,
            json!({ "person": { "phone": "+49 30 1" }, "published": false, "quota_bytes": 1000 })
        );
        for (field, expected) in [("list=a, b", json!(["a", "b"])), ("list=", json!([]))] {
            let mut object = json!({ "list": ["old"] });
            set_fields(&mut object, &[field.to_owned()]).unwrap();
            assert_eq!(object["list"], expected);
        }
        for wrong in ["persn.phone=x", "person.fone=x", "display=x", "nothing"] {
            assert!(set_fields(&mut user, &[wrong.to_owned()]).is_err(), "{wrong}");
        }
    }

    #[test]
    fn ignored_fields_are_reported_with_a_hint() {
        let before = json!({
            "enabled": true, "mail": "anna@a.test", "name": "anna", "addresses": ["a", "b"], "quota_bytes": null,
            "domain_name": "a.test",
            "person": { "phone": "1" }, "members": [{ "id": "7", "name": "x" }],
        });
        let checked = |fields: &[&str], after: &Value| {
            let fields: Vec<_> = fields.iter().map(|field| (*field).to_owned()).collect();
            let (before, after) = (to_writable(before.clone()), to_writable(after.clone()));
            let mut wanted = before.clone();
            set_fields(&mut wanted, &fields)?;
            verify_fields_changed("users", "anna", &fields, (&before, &wanted, &after))
        };
        let refused = checked(&["enabled=false"], &before).unwrap_err().to_string();
        assert!(refused.contains("posthouse user disable anna"), "{refused}");
        let mut after = before.clone();
        after["person"]["phone"] = json!("2");
        let refused =
            checked(&["person.phone=2", "mail=b@a.test"], &after).unwrap_err().to_string();
        assert!(refused.starts_with("not changed: mail; the others"), "{refused}");
        for fine in
            ["person.phone=2", "name= Anna", "enabled=true", r#"members=["7"]"#, "quota_bytes=0"]
        {
            checked(&[fine], &after).unwrap();
        }
        checked(&["addresses=b@a.test,A"], &after).unwrap();
        for ignored in [r#"members=["8"]"#, "addresses=a", "addresses=a,b@b.test"] {
            assert!(checked(&[ignored], &after).is_err(), "{ignored}");
        }
    }
}
