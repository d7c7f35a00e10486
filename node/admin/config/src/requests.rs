//! Builds the requests that make one object as the file wants it.

use serde_json::{Value, json};

use crate::{
    Error, Request, Response,
    api::ConfigError,
    compare::{Comparison, Run, Subject},
    errors::Errors,
    interface::{fill_path, get},
    kind::{Naming, Removal},
    kinds::adapters::ids,
    model::{Body, Key},
    names::without_number,
    parts::{GROUP_UPDATE, Part},
    reader::Secret,
    shape::Form,
    state::{Object, get_table},
    values::{at, entries, set_at},
};

/// The fields that the update of a group resets if it omits them, except for the members.
const REPLACED_IN_GROUP: [&str; 8] = [
    "domain",
    "name",
    "display_name",
    "addresses",
    "published",
    "description",
    "rights",
    "own_domain_only",
];

/// What can be done for an object now.
#[derive(Default)]
pub(crate) struct Work {
    pub(crate) requests: Vec<Request>,
    /// Whether more remains, which needs the objects that are created in between.
    pub(crate) is_partial: bool,
}

/// The object as it was read just before its update.
struct Fresh {
    view: Value,
    version: Option<String>,
}

impl Run<'_> {
    pub(crate) async fn work_for(&self, key: &Key, errors: &mut Errors) -> Result<Work, Error> {
        let subject = self.subject(key);
        let is_mentioned = self.file.entries.contains_key(key);
        if let (Some(object), Removal::Delete((method, path))) =
            (subject.present, subject.section.kind.removal)
            && !is_mentioned
            && (!object.is_implicit || subject.section.kind.creation().is_none())
        {
            let request =
                Request { method, path: fill_path(path, &object.id), body: None, if_match: None };
            return Ok(Work { requests: vec![request], is_partial: false });
        }
        let comparison = self.compare(&subject, errors).await;
        let waits = comparison.is_awaited || !comparison.awaited_fields.is_empty();
        // Accounts can refer to each other, so they are created without what they wait for.
        let can_begin = !comparison.is_awaited && subject.section.kind.naming == Naming::Account;
        match subject.present {
            _ if !comparison.differs() => Ok(Work::default()),
            None if comparison.is_new && (!waits || can_begin) => {
                Ok(self.creation(&subject, &comparison))
            }
            Some(object) if !waits => self.update(&subject, object).await,
            _ => Ok(Work { requests: Vec::new(), is_partial: waits }),
        }
    }

    fn creation(&self, subject: &Subject<'_>, comparison: &Comparison) -> Work {
        let (section, mut body) = (subject.section, json!({}));
        let Some((method, path)) = section.kind.creation() else { return Work::default() };
        let mut is_partial = false;
        for (name, value) in entries(&comparison.after) {
            let differs = comparison.before[name] != *value;
            let field = section.creation.fields.get(name);
            match field.filter(|_| !comparison.awaited_fields.contains(name)) {
                Some(field)
                    if differs
                        || field.default.is_none()
                        || comparison.mentioned.get(name).is_some() =>
                {
                    body[name] = value.clone();
                }
                Some(_) => {}
                None => is_partial |= differs,
            }
        }
        if comparison.awaited_fields.iter().any(|name| name == "named_senders") {
            // Until its senders exist, the group is closed to others.
            body["senders"] = "members".into();
        }
        let has_table = |(section, _)| {
            self.file.entries.contains_key(&Key { section, name: subject.key.name.clone() })
        };
        if section.creation.fields.contains_key("enabled")
            && self.state.model.children(Some(subject.key.section)).any(has_table)
        {
            // The first synchronisation must not begin before the mapping and the rules are stored.
            (body["enabled"], is_partial) = (false.into(), true);
        }
        let owner = comparison.owner.as_deref();
        let (name, folded) = (without_number(subject.name()), without_number(&subject.key.name));
        match (section.kind.naming, name.rsplit_once('@')) {
            (Naming::Label(field), _) => set_at(&mut body, field, subject.name().into()),
            (Naming::Address(field), _) => set_at(&mut body, field, folded.into()),
            (Naming::Account, Some((local, _))) => {
                (body["name"], body["domain"]) = (local.to_lowercase().into(), owner.into());
            }
            (Naming::Login, Some((user, host))) => {
                (body["user"], body["host"]) = (user.into(), host.into())
            }
            _ => body["user"] = name.into(),
        }
        let id = match section.kind.naming {
            Naming::Label(_) => subject.name(),
            _ => owner.unwrap_or(folded),
        };
        self.add_secrets(subject, &mut body, true);
        let body = Some(assemble(subject, &section.creation, body));
        Work {
            requests: vec![Request { method, path: fill_path(path, id), body, if_match: None }],
            is_partial,
        }
    }

    /// Sends a secret that is available even if it is unchanged, because the server does not reuse
    /// a stored one for another host.
    fn add_secrets(&self, subject: &Subject<'_>, body: &mut Value, is_creation: bool) {
        for (field, secret) in &subject.entry.secrets {
            let value = match secret {
                Secret::Reference(reference) => self.secret_value(reference),
                Secret::Text(text) => Some(text.as_str()),
            };
            let is_used = is_creation || subject.section.kind.secrets.contains(&field.as_str());
            if let Some(value) = value.filter(|_| is_used) {
                set_at(body, field, value.into());
            }
        }
    }

    /// Compares again with what the server has now, so that the update keeps what others have
    /// changed since the plan and the file does not mention.
    async fn update(&self, subject: &Subject<'_>, object: &Object) -> Result<Work, Error> {
        let (section, kind) = (subject.section, &subject.section.kind);
        let Some((method, path)) = kind.update else { return Ok(Work::default()) };
        let Fresh { view, version } = self.read_fresh(subject, object).await?;
        let mut fields = section.complete(&object.fields.unpack());
        for (name, _) in section.shape.fields().filter(|(name, _)| view.get(name).is_some()) {
            fields[name] = view[name].clone();
        }
        let fields = section.packed(&object.name, &fields, &object.notes);
        let fresh = Object { fields, ..object.clone() };
        let subject = Subject { present: Some(&fresh), ..*subject };
        let comparison = self.compare(&subject, &mut Errors::default()).await;
        let Comparison { before, after, .. } = &comparison;
        let is_part = |name: &str| kind.parts.iter().any(|part| part.field() == name);
        let mut requests = Vec::new();
        if !comparison.secrets.is_empty() || comparison.changed_fields().any(|name| !is_part(name))
        {
            let mut body = self.update_body(&subject, &comparison, &view, method);
            (kind.finish)(&mut body, after, &view);
            let if_match = version.filter(|_| method != "POST");
            requests.push(Request {
                method,
                path: fill_path(path, &object.id),
                body: Some(body),
                if_match,
            });
        }
        // A list is restricted before it gets subscribers.
        if comparison.changed_fields().any(|name| is_of_group(kind.parts, name)) {
            requests.push(
                self.group_update(kind.parts, &object.id, &comparison, requests.is_empty()).await?,
            );
        }
        for part in kind.parts.iter().filter(|part| before[part.field()] != after[part.field()]) {
            requests.extend(part.requests(&object.id, &before[part.field()], &after[part.field()]));
        }
        Ok(Work { requests, is_partial: false })
    }

    /// Writes a mailing list as a group, whose members stay. Its present version holds only for the
    /// first request.
    async fn group_update(
        &self,
        parts: &[Part],
        id: &str,
        comparison: &Comparison,
        is_first: bool,
    ) -> Result<Request, Error> {
        let (method, path) = (GROUP_UPDATE.0, fill_path(GROUP_UPDATE.1, id));
        let Response { body: group, version, .. } = get_table(self.state.api, path.clone()).await?;
        let mut body = json!({ "members": ids(&group["members"]) });
        for name in REPLACED_IN_GROUP {
            body[name] = group[name].clone();
        }
        for name in comparison.changed_fields() {
            if REPLACED_IN_GROUP.contains(&name) || is_of_group(parts, name) {
                body[name] = comparison.after[name].clone();
            }
        }
        // The server takes the senders and their names only together.
        let senders = ["senders", "named_senders"];
        if senders.iter().any(|name| body.get(name).is_some()) {
            for name in senders {
                body[name] = comparison.after[name].clone();
            }
        }
        Ok(Request { method, path, body: Some(body), if_match: version.filter(|_| is_first) })
    }

    fn update_body(
        &self,
        subject: &Subject<'_>,
        comparison: &Comparison,
        view: &Value,
        method: &str,
    ) -> Value {
        let (section, mut body) = (subject.section, json!({}));
        for (name, shape) in &section.update.fields {
            let is_replaced = method != "PATCH" || shape.default.is_none();
            let present =
                view.get(name).filter(|_| is_replaced).and_then(|one| shape.complete(Some(one)));
            let is_secret = section.kind.secrets.contains(&name.as_str());
            if let Some(value) =
                comparison.after.get(name).cloned().or(present).filter(|_| !is_secret)
            {
                body[name] = value;
            }
        }
        // A map keeps the entries that a request omits.
        for (name, shape) in section.shape.fields() {
            let Form::Map(entry) = &shape.form else { continue };
            let Some(default) = &entry.default else { continue };
            for (key, _) in entries(&comparison.before[name]) {
                body[name][key] = comparison.after[name].get(key).unwrap_or(default).clone();
            }
        }
        if let Naming::Address(field) = section.kind.naming
            && field.contains('.')
        {
            set_at(&mut body, field, at(view, field).clone());
        }
        self.add_secrets(subject, &mut body, false);
        assemble(subject, &section.update, body)
    }

    async fn read_fresh(&self, subject: &Subject<'_>, object: &Object) -> Result<Fresh, Error> {
        let (section, api) = (subject.section, self.state.api);
        if let Some((_, path)) = section.kind.update.filter(|_| section.has_own_read) {
            let Response { body, version, .. } =
                get_table(api, fill_path(path, &object.id)).await?;
            return Ok(Fresh { view: section.adapted(body), version });
        }
        let mut response = get(api, section.kind.read.to_owned()).await?;
        let views = section.take_items(section.kind.read, &mut response)?.into_iter();
        let view =
            views.map(|view| section.adapted(view)).find(|view| section.id_in(view) == object.id);
        Ok(Fresh { view: view.ok_or(Error::Stale)?, version: response.version })
    }

    /// Describes the refusal of a request, without any secret that it may quote.
    pub(crate) fn refusal(&self, key: &Key, response: &Response) -> ConfigError {
        let subject = self.subject(key);
        let supplied = subject.entry.secrets.iter().filter_map(|(_, secret)| match secret {
            Secret::Reference(reference) => self.secret_value(reference),
            Secret::Text(_) => None,
        });
        let pieces =
            supplied.flat_map(|value| [value].into_iter().chain(value.split([',', ' ', '\n'])));
        let pieces: Vec<_> = pieces.filter(|piece| piece.len() >= 4).collect();
        let without_secrets = |text: &str| {
            pieces.iter().fold(text.to_owned(), |text, piece| text.replace(piece, "[redacted]"))
        };
        let remedy = response.body["remedy"].as_str().filter(|remedy| !remedy.is_empty());
        let field = response.body["field"].as_str().unwrap_or_default();
        let remedy = remedy.map(|remedy| without_secrets(&without_option(remedy)));
        subject.error(field, without_secrets(&response.message()), remedy)
    }
}

fn is_of_group(parts: &[Part], name: &str) -> bool {
    parts.iter().any(|part| matches!(part, Part::OfGroup(field) if *field == name))
}

/// Removes an alternative such as ", or take it over (--take-over)", which only the single command has.
fn without_option(remedy: &str) -> String {
    let parts = remedy.split_once(" (--").and_then(|(head, tail)| {
        Some([head.rsplit_once(", or ")?.0, tail.split_once(')')?.1].concat())
    });
    parts.unwrap_or_else(|| remedy.to_owned())
}

/// Leaves out what the request does not have, and moves the inline fields into their table.
fn assemble(subject: &Subject<'_>, request: &Body, fields: Value) -> Value {
    let mut body = json!({});
    for (name, value) in
        entries(&fields).into_iter().filter(|(name, _)| request.fields.contains_key(*name))
    {
        match subject.section.kind.inline.filter(|_| request.inner.contains(name)) {
            Some(table) => body[table][name] = value.clone(),
            None => body[name] = value.clone(),
        }
    }
    body
}
