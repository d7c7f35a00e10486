//! Compares one object of a file with the server.

use std::{
    collections::{BTreeSet, HashSet},
    sync::LazyLock,
};

use serde_json::{Value, json};

use crate::{
    SecretReference,
    api::{ConfigError, ConfigFieldChange, ConfigInput},
    errors::{Errors, shown, suggestion},
    kind::{Context, Naming, Origin, Target},
    kinds::adapters::is_secret_setting,
    model::{Key, Section},
    names::{AWAITED, fold_address, without_number},
    parts::without,
    periods,
    reader::{Entry, File, Secret},
    shape::Form,
    state::{Object, State},
    values::{entries, is_stored_as, items, text},
    writer,
};

/// A file and the server that it is compared with.
pub(crate) struct Run<'a> {
    pub(crate) state: State<'a>,
    pub(crate) input: &'a ConfigInput,
    pub(crate) file: File,
    /// The one object to which the run is limited.
    pub(crate) scope: Option<Key>,
    /// Whether a synchronisation can still bring accounts.
    pub(crate) awaits_accounts: bool,
    /// Whether the file's new objects can still be created.
    pub(crate) awaits_objects: bool,
}

/// One object as it is and as it should be. References are ids.
#[derive(Default)]
pub(crate) struct Comparison {
    pub(crate) before: Value,
    pub(crate) after: Value,
    pub(crate) mentioned: Value,
    /// Whether the object has to be created.
    pub(crate) is_new: bool,
    /// Whether the object, or the one that it belongs to, only appears later in the run.
    pub(crate) is_awaited: bool,
    /// The id of the domain or the account that the key names.
    pub(crate) owner: Option<String>,
    /// The fields that refer to objects which appear later in the run.
    pub(crate) awaited_fields: Vec<String>,
    /// The objects that the file refers to.
    pub(crate) referred: Vec<Key>,
    pub(crate) secrets: Vec<ConfigFieldChange>,
    pub(crate) missing_secrets: Vec<String>,
    /// The members of a mailing list who have left it, and are not added again.
    pub(crate) unsubscribed: Vec<String>,
    /// The fields that pruning does not reset, because that would delete or enable something.
    pub(crate) spared: Vec<String>,
}

impl Comparison {
    pub(crate) fn changed_fields(&self) -> impl Iterator<Item = &str> {
        let all = entries(&self.after).into_iter();
        all.filter(|(name, value)| self.before[name.as_str()] != **value).map(|(name, _)| &**name)
    }

    pub(crate) fn differs(&self) -> bool {
        self.is_new || !self.secrets.is_empty() || self.changed_fields().next().is_some()
    }
}

/// An object of the file, and where its errors go.
pub(crate) struct Subject<'a> {
    pub(crate) key: &'a Key,
    pub(crate) section: &'a Section,
    pub(crate) entry: &'a Entry,
    pub(crate) present: Option<&'a Object>,
}

impl Subject<'_> {
    pub(crate) fn name(&self) -> &str {
        self.present.map_or(&self.entry.name, |object| &object.name)
    }

    pub(crate) fn error(
        &self,
        field: &str,
        message: String,
        remedy: Option<String>,
    ) -> ConfigError {
        let object = self.section.key_text(self.name());
        let is_field = !field.is_empty() && !self.section.is_settings();
        let key = if is_field { format!("{object}.{field}") } else { object };
        ConfigError { line: self.entry.line_of(field), key, message, remedy }
    }
}

enum Resolution {
    Found(Key),
    Awaited,
    Unknown,
    Ambiguous(Vec<Key>),
}

/// The entry of an object that is reset.
static UNMENTIONED: LazyLock<Entry> = LazyLock::new(Entry::default);

impl Run<'_> {
    pub(crate) fn prunes(&self) -> bool {
        self.input.prune || self.scope.is_some()
    }

    pub(crate) fn subject<'a>(&'a self, key: &'a Key) -> Subject<'a> {
        Subject {
            key,
            section: self.state.model.of(key),
            entry: self.file.entries.get(key).unwrap_or(&UNMENTIONED),
            present: self.state.objects.get(key),
        }
    }

    pub(crate) fn secret_value(&self, reference: &SecretReference) -> Option<&str> {
        self.input.secrets.get(&reference.to_string()).map(String::as_str)
    }

    pub(crate) async fn compare(&self, subject: &Subject<'_>, errors: &mut Errors) -> Comparison {
        let Subject { section, entry, present, .. } = *subject;
        let stored = present.map_or_else(|| json!({}), |object| object.fields.unpack());
        let mut result = Comparison {
            before: section.complete(&stored),
            mentioned: entry.fields.unpack(),
            is_new: present.is_none() && section.kind.creation().is_some(),
            ..Comparison::default()
        };
        self.locate(subject, &mut result, errors);
        self.resolve_references(subject, &mut result, errors);
        self.compare_secrets(subject, &mut result).await;
        self.derive_wanted_fields(subject, &mut result);
        if !entry.has_errors {
            check_fields(subject, &result, errors);
            self.check_signing_secret(subject, &result, errors).await;
        }
        result
    }

    /// The server would generate a secret, and nobody would see it.
    async fn check_signing_secret(
        &self,
        subject: &Subject<'_>,
        result: &Comparison,
        errors: &mut Errors,
    ) {
        const FIELD: &str = "signing_secret";
        let section = subject.section;
        if !section.kind.secrets.contains(&FIELD)
            || items(&result.after["events"]).is_empty()
            || subject.entry.secrets.iter().any(|(field, _)| field == FIELD)
        {
            return;
        }
        if let Some(object) = subject.present
            && self.state.holds_secret(section, object, FIELD, None).await
        {
            return;
        }
        let message = format!("the field {FIELD} is required for a channel with events");
        let remedy = "Refer to a secret of the form whsec_ and 24 to 64 random bytes in Base64.";
        errors.add(|| subject.error("events", message, Some(remedy.to_owned())));
    }

    /// Checks that the object exists, or can.
    fn locate(&self, subject: &Subject<'_>, result: &mut Comparison, errors: &mut Errors) {
        let (model, kind) = (self.state.model, &subject.section.kind);
        if subject.present.is_some() {
            return;
        }
        if let Some(other) = self.same_name_elsewhere(subject.key) {
            let section = model.of(&other).name();
            let remedy = format!("Write it as [{}].", model.of(&other).key_text(subject.name()));
            let message = format!("this account belongs to the section {section}");
            return errors.add(|| subject.error("", message, Some(remedy)));
        }
        let is_in_file = |name: &&str| {
            let mut keys = self.file.entries.keys();
            keys.any(|key| model.of(key).is_settings() && key.name == *name)
        };
        result.is_awaited = match (kind.origin, kind.naming) {
            (Origin::Created(_), Naming::Account | Naming::Holder) => {
                return self.locate_owner(subject, result, errors);
            }
            (Origin::Created(_), _) => return,
            (Origin::Synchronised, _) => self.awaits_accounts,
            (Origin::ListedIn(settings), _) => {
                self.awaits_objects && settings.iter().any(is_in_file)
            }
            (Origin::Present, _) => {
                model.parent_of(subject.key).is_some_and(|one| self.is_awaited(&one))
            }
        };
        if !result.is_awaited {
            let known = self.state.section(subject.section.parent.unwrap_or(subject.key.section));
            let known = known.map(|(_, object)| object.name.as_str());
            let message = format!("the server has no {}", shown(subject.name()));
            errors.add(|| subject.error("", message, suggestion(subject.name(), known)));
        }
    }

    /// Returns the account of this name in a related section that the file does not mention.
    fn same_name_elsewhere(&self, key: &Key) -> Option<Key> {
        let model = self.state.model;
        let update =
            model.of(key).kind.update.filter(|_| model.of(key).kind.naming == Naming::Account)?;
        let related =
            model.sections.iter().enumerate().filter(|(_, one)| one.kind.update == Some(update));
        let mut keys = related.map(|(section, _)| Key { section, name: key.name.clone() });
        keys.find(|other| {
            self.state.objects.contains_key(other) && !self.file.entries.contains_key(other)
        })
    }

    fn locate_owner(&self, subject: &Subject<'_>, result: &mut Comparison, errors: &mut Errors) {
        let name = without_number(subject.name());
        let (target, name) = match subject.section.kind.naming {
            Naming::Account => (Target::Domain, name.rsplit('@').next().unwrap_or_default()),
            _ => (Target::Account, subject.name()),
        };
        match self.resolve(target, name) {
            Resolution::Found(key) if target == Target::Account && key.name != subject.key.name => {
                let remedy = format!("Write {}.", shown(&self.state.objects[&key].name));
                errors.add(|| {
                    subject.error("", "this is not the account's name".into(), Some(remedy))
                });
            }
            Resolution::Found(key) => {
                result.owner = Some(self.state.objects[&key].id.clone());
                result.referred.push(key);
            }
            Resolution::Awaited => result.is_awaited = true,
            failure => errors.add(|| self.unresolved(subject, "", (target, name), failure)),
        }
    }

    fn is_awaited(&self, key: &Key) -> bool {
        let is_created = self.state.model.of(key).kind.creation().is_some();
        self.awaits_objects && is_created && self.file.entries.contains_key(key)
    }

    fn resolve(&self, target: Target, name: &str) -> Resolution {
        let exists = |key: &Key| self.state.objects.contains_key(key);
        let mut keys = self.state.model.keys_for(target, name);
        keys.retain(|key| exists(key) || self.is_awaited(key));
        let is_target = |key: &&Key| self.state.model.of(key).kind.targets.contains(&target);
        let by_mail = || self.state.by_mail.get(&fold_address(name)).filter(is_target).cloned();
        let is_account = !matches!(target, Target::Domain | Target::Template);
        match keys.as_slice() {
            [key] if exists(key) => Resolution::Found(key.clone()),
            [_] => Resolution::Awaited,
            [] => match by_mail() {
                Some(key) => Resolution::Found(key),
                None if is_account && self.awaits_accounts => Resolution::Awaited,
                None => Resolution::Unknown,
            },
            _ => Resolution::Ambiguous(keys),
        }
    }

    fn unresolved(
        &self,
        subject: &Subject<'_>,
        field: &str,
        (target, name): (Target, &str),
        failure: Resolution,
    ) -> ConfigError {
        let model = self.state.model;
        let (message, remedy) = if let Resolution::Ambiguous(keys) = failure {
            let prefixed = |key: &Key| shown(&format!("{}:{}", model.of(key).name(), key.name));
            let all: Vec<_> = keys.iter().map(prefixed).collect();
            let message = format!("several accounts have the name {}", shown(name));
            (message, Some(format!("Write {}.", all.join(" or "))))
        } else if is_id(name.split('@').next().unwrap_or_default()) {
            let message = format!("this {} had been removed before the export", target.noun());
            (message, Some("Replace its id with a name, or remove what refers to it.".to_owned()))
        } else {
            let keys = self.state.objects.keys().chain(self.file.entries.keys());
            let keys = keys.filter(|key| model.of(key).kind.targets.contains(&target));
            let known: BTreeSet<_> = keys.map(|key| key.name.as_str()).collect();
            let message = format!("there is no {} {}", target.noun(), shown(name));
            (message, suggestion(name, known.into_iter()))
        };
        subject.error(field, message, remedy)
    }

    fn resolve_references(
        &self,
        subject: &Subject<'_>,
        result: &mut Comparison,
        errors: &mut Errors,
    ) {
        let Comparison { mentioned, awaited_fields, referred, .. } = result;
        let is_account = subject.section.kind.naming == Naming::Account;
        let domain =
            subject.key.name.rsplit_once('@').filter(|_| is_account).map(|(_, domain)| domain);
        for (field, value) in mentioned.as_object_mut().into_iter().flatten() {
            let Some(shape) = subject.section.shape.field(field) else { continue };
            let mut is_awaited = false;
            shape.convert_references(value, &mut |target, written| {
                if subject.present.is_some_and(|object| object.fields.has_id(written)) {
                    return written.to_owned();
                }
                let name =
                    match domain.filter(|_| target != Target::Domain && !written.contains('@')) {
                        Some(domain) => &format!("{written}@{domain}"),
                        None => written,
                    };
                match self.resolve(target, name) {
                    Resolution::Found(key) => {
                        let id = self.state.objects[&key].id.clone();
                        referred.push(key);
                        return id;
                    }
                    Resolution::Awaited => is_awaited = true,
                    failure => errors.add(|| ConfigError {
                        line: subject.entry.line_of(&format!("@{written}")),
                        ..self.unresolved(subject, field, (target, name), failure)
                    }),
                }
                format!("{AWAITED}{name}")
            });
            awaited_fields.extend(is_awaited.then(|| field.clone()));
        }
    }

    async fn compare_secrets(&self, subject: &Subject<'_>, result: &mut Comparison) {
        let section = subject.section;
        for (field, secret) in &subject.entry.secrets {
            let Secret::Reference(reference) = secret else { continue };
            let value = self.secret_value(reference);
            let is_readable =
                section.is_settings() || section.kind.sensitive.contains(&field.as_str());
            let (is_stored, is_same) = match subject.present {
                _ if is_readable => {
                    let stored = &result.before[field];
                    let default = section.shape.field(field).and_then(|one| one.default.as_ref());
                    let is_stored = !stored.is_null() && Some(stored) != default;
                    result.mentioned[field] = value.map_or(stored.clone(), Value::from);
                    // A setting that has lost its secret differs, whatever the secret is.
                    let may_be_same = match section.is_settings() {
                        true => is_secret_setting(&subject.key.name, stored),
                        false => is_stored,
                    };
                    (
                        is_stored,
                        value.map_or(may_be_same, |value| is_stored_as(&value.into(), stored)),
                    )
                }
                Some(_) if section.kind.credentials.contains(&field.as_str()) => continue,
                Some(object) => {
                    let is_stored = self.state.holds_secret(section, object, field, None).await;
                    let is_same = match value.filter(|_| is_stored) {
                        Some(_) => self.state.holds_secret(section, object, field, value).await,
                        None => is_stored,
                    };
                    (is_stored, is_same)
                }
                None => (false, false),
            };
            if is_same && is_readable {
                result.mentioned[field] = result.before[field].clone();
            } else if !is_same {
                result.missing_secrets.extend(value.is_none().then(|| reference.to_string()));
                result.secrets.push(ConfigFieldChange {
                    field: field.clone(),
                    before: is_stored.then(|| "(the stored secret)".to_owned()),
                    after: Some(writer::inline(&reference.to_value())),
                });
            }
        }
    }

    fn derive_wanted_fields(&self, subject: &Subject<'_>, result: &mut Comparison) {
        let (section, kind) = (subject.section, &subject.section.kind);
        let Comparison { before, mentioned, is_new, .. } = result;
        let mut wanted = before.clone();
        if let Some(fields) = wanted.as_object_mut().filter(|_| self.prunes()) {
            let is_required =
                |name: &str| section.shape.field(name).is_some_and(|one| one.default.is_none());
            let stays = |name: &str| kind.kept.contains(&name) || kind.fixed.contains(&name);
            fields.retain(|name, _| {
                stays(name) || (is_required(name) && mentioned.get(name).is_none())
            });
        }
        section.shape.merge(&mut wanted, mentioned);
        let notes = subject.present.map_or(&Value::Null, |object| &object.notes);
        let present = if subject.present.is_some() { &*before } else { &Value::Null };
        let id = subject.present.map_or("", |object| &object.id);
        let context = Context { name: subject.name(), id, mentioned, before: present, notes };
        let mut after = section.normalised(&wanted, &context);
        if self.input.prune && self.scope.is_none() && subject.present.is_some() {
            result.spared = periods::spare(subject, before, mentioned, &mut after);
        }
        if !items(&notes["unsubscribed"]).is_empty() {
            let left = json!(without(&notes["unsubscribed"], &before["members"]));
            let stay = json!(without(&after["members"], &left));
            result.unsubscribed =
                without(&after["members"], &stay).into_iter().map(Into::into).collect();
            after["members"] = stay;
        }
        // Only the file's own word turns on a protocol that an account rule turns off.
        for keyword in items(&notes["off_by_rule"]).iter().map(text) {
            if mentioned["protocols"][keyword] == true {
                before["protocols"][keyword] = false.into();
            }
        }
        for (name, value) in after.as_object_mut().into_iter().flatten() {
            if kind.parameters.contains(&name.as_str()) && !*is_new {
                before[name] = value.clone();
            } else if !section.is_settings() && is_stored_as(value, &before[name.as_str()]) {
                *value = before[name.as_str()].clone();
            }
        }
        result.after = after;
    }
}

fn is_id(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
}

fn check_fields(subject: &Subject<'_>, result: &Comparison, errors: &mut Errors) {
    let section = subject.section;
    let mut missing = section.shape.missing(&result.after);
    if result.is_new {
        let given: HashSet<_> =
            subject.entry.secrets.iter().map(|(field, _)| field.as_str()).collect();
        let lacking = section.required_credentials().into_iter().filter(|one| !given.contains(one));
        missing.extend(lacking.map(str::to_owned));
    }
    for field in missing.iter().filter(|_| result.differs()) {
        errors.add(|| subject.error("", format!("the field {field} is required"), None));
    }
    let is_fixed = |field: &&str| !result.is_new && section.kind.fixed.contains(field);
    for field in result.changed_fields().filter(is_fixed) {
        let message = "this field cannot be changed after the creation".to_owned();
        let remedy = "Restore its value in the file, or make the change in the console.";
        errors.add(|| subject.error(field, message, Some(remedy.to_owned())));
    }
    let value = &result.after["value"];
    if let Some(setting) = subject.present.filter(|_| section.is_settings() && !value.is_null())
        && let Some((message, remedy)) = setting_form(&setting.notes).problem_with(value)
    {
        errors.add(|| subject.error("", message, remedy));
    }
}

/// Returns the type that the server lists for a setting.
fn setting_form(notes: &Value) -> Form {
    let bound = |name: &str| notes[name].as_number().and_then(|number| number.as_i128());
    match text(&notes["kind"]) {
        "bool" => Form::Flag,
        "integer" => {
            Form::Integer { min: bound("min").unwrap_or(0), max: bound("max").unwrap_or(i128::MAX) }
        }
        "choice" => {
            Form::Choice(items(&notes["choices"]).iter().map(|one| text(one).into()).collect())
        }
        _ => Form::Text { max_bytes: None },
    }
}
