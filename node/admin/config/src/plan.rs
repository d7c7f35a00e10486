//! Works out the steps that make the server as a file describes it.

use std::collections::{BTreeSet, HashSet};

use serde_json::Value;

use crate::{
    Api, Error, Model,
    api::{ConfigAction, ConfigError, ConfigInput, ConfigPlan, ConfigStep, UnmanagedConfig},
    claims::Claims,
    compare::{Comparison, Run, Subject},
    dependencies::Dependencies,
    errors::{Errors, shown},
    kind::{Context, Origin},
    model::Key,
    periods::inherited,
    prune::spared,
    reader::{File, Secret},
    state::State,
    syntax::key_names,
    values::at,
    warnings::is_administrator,
    writer::{field_changes, inline, leaves},
};

/// The number of steps that are rehearsed, because each takes a request or two.
const MAX_REHEARSALS: usize = 200;

pub(crate) struct Step {
    pub(crate) key: Key,
    pub(crate) shown: ConfigStep,
    /// Whether the object makes somebody a full administrator, before and after the step.
    pub(crate) is_administrator: [bool; 2],
}

#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) id: String,
    pub(crate) errors: Errors,
    pub(crate) warnings: Errors,
    /// The additions and changes.
    pub(crate) writes: Vec<Step>,
    pub(crate) removals: Vec<Step>,
    pub(crate) unmanaged: Vec<UnmanagedConfig>,
    pub(crate) missing_secrets: BTreeSet<String>,
    /// The objects that the file refers to.
    pub(crate) referred: HashSet<Key>,
    /// The objects that cannot be rehearsed, because of an error or a missing secret.
    unready: HashSet<Key>,
    claims: Claims,
}

impl Plan {
    pub(crate) fn steps(&self) -> impl Iterator<Item = &Step> {
        self.writes.iter().chain(&self.removals)
    }

    fn into_response(self) -> ConfigPlan {
        if self.errors.count() > 0 {
            return ConfigPlan { errors: self.errors.into_list(), ..ConfigPlan::default() };
        }
        let steps: Vec<_> =
            self.writes.into_iter().chain(self.removals).map(|one| one.shown).collect();
        ConfigPlan {
            id: self.id,
            changed: !steps.is_empty(),
            errors: Vec::new(),
            warnings: self.warnings.into_list_of("warnings"),
            steps,
            unmanaged: self.unmanaged,
            missing_secrets: self.missing_secrets.into_iter().collect(),
        }
    }
}

impl Model {
    /// Returns what applying a file would do.
    pub async fn plan(&self, api: &dyn Api, input: &ConfigInput) -> Result<ConfigPlan, Error> {
        Ok(self.prepare(api, None, input).await?.1.into_response())
    }

    /// Works like [`Self::plan`], but the text is the whole state of the one object with the TOML
    /// key `object`. An empty text removes or resets it.
    pub async fn plan_object(
        &self,
        api: &dyn Api,
        object: &str,
        input: &ConfigInput,
    ) -> Result<ConfigPlan, Error> {
        Ok(self.prepare(api, Some(object), input).await?.1.into_response())
    }

    pub(crate) async fn prepare<'a>(
        &'a self,
        api: &'a dyn Api,
        object: Option<&str>,
        input: &'a ConfigInput,
    ) -> Result<(Run<'a>, Plan), Error> {
        let mut file = self.read(&input.text);
        let scope = object.and_then(|object| self.limit_to(object, &mut file));
        let state = State::empty(self, api);
        let mut run =
            Run { state, input, file, scope, awaits_accounts: true, awaits_objects: true };
        run.read_state().await?;
        let mut plan = run.plan().await;
        run.rehearse(&mut plan).await?;
        Ok((run, plan))
    }

    /// Drops the entry that an inner table implies for its parent, and refuses any other.
    fn limit_to(&self, object: &str, file: &mut File) -> Option<Key> {
        let names = key_names(object);
        let name = names.get(1).map_or("", String::as_str);
        let position = self.sections.iter().position(|one| key_names(&one.key_text(name)) == names);
        let scope = position.map(|section| self.key(section, name));
        if let Some(parent) = scope.as_ref().and_then(|key| self.parent_of(key)) {
            file.entries.remove(&parent);
        }
        if scope.is_none() || file.entries.keys().any(|key| Some(key) != scope.as_ref()) {
            let message = format!("the text must describe the one object {}", shown(object));
            file.errors.add(|| ConfigError {
                line: None,
                key: String::new(),
                message,
                remedy: None,
            });
        }
        scope
    }

    /// Returns, for each section, whether one of the `mentioned` ones depends on it.
    fn needed_sections(&self, mentioned: BTreeSet<usize>) -> Vec<bool> {
        let mut is_needed = vec![false; self.sections.len()];
        let mut open = Vec::from_iter(mentioned);
        while let Some(position) = open.pop() {
            let section = &self.sections[position];
            if std::mem::replace(&mut is_needed[position], true) {
                continue;
            }
            open.extend(self.sections.iter().enumerate().filter_map(|(at, other)| {
                let is_excepted = section.kind.except == Some(other.kind.section);
                (section.parent == Some(at) || is_excepted || section.refers_to(other))
                    .then_some(at)
            }));
        }
        is_needed
    }
}

impl Run<'_> {
    pub(crate) async fn read_state(&mut self) -> Result<(), Error> {
        let mentioned = self.file.entries.keys().chain(&self.scope).map(|key| key.section);
        let is_needed = self.state.model.needed_sections(mentioned.collect());
        let skips_others = self.scope.is_some() || self.file.errors.count() > 0;
        self.state.read(&is_needed, skips_others).await
    }

    pub(crate) async fn plan(&mut self) -> Plan {
        (self.awaits_accounts, self.awaits_objects) = (true, true);
        self.awaits_accounts = self.will_bring_accounts().await;
        let mut plan = Plan { errors: self.file.errors.clone(), ..Plan::default() };
        for key in self.file.entries.keys() {
            let mut subject = self.subject(key);
            // An entry of a setting starts from its defaults when the setting spells it anew.
            if let Origin::ListedIn(settings) = subject.section.kind.origin
                && plan.writes.iter().any(|step| settings.contains(&step.key.name.as_str()))
            {
                subject.present = None;
            }
            self.plan_entry(&subject, &mut plan).await;
        }
        let claims = std::mem::take(&mut plan.claims);
        claims.check_unmentioned(self, &mut plan.errors);
        // The old primary domain changes by itself once there is a new one.
        let is_promotion = |step: &Step| {
            let mut fields = step.shown.fields.iter();
            fields.any(|one| one.field == "primary" && one.after.as_deref() == Some("true"))
        };
        plan.writes.sort_by_key(|step| (step.key.section, !is_promotion(step)));
        if plan.errors.count() == 0 {
            self.plan_unmentioned(&mut plan).await;
            self.check_administrators(&mut plan);
            self.check_passwords(&mut plan);
            self.check_alias_targets(claims.into_addresses(), &mut plan).await;
        }
        plan.id = self.identify(&plan);
        plan
    }

    /// Returns whether a directory has not been read yet, or will be read differently.
    async fn will_bring_accounts(&self) -> bool {
        let brings = |key: &Key| self.state.model.of(key).kind.brings_accounts;
        for key in self.file.entries.keys().filter(|key| brings(key)) {
            if self.compare(&self.subject(key), &mut Errors::default()).await.differs() {
                return true;
            }
        }
        let mut sources = self.state.objects.iter().filter(|(key, _)| brings(key));
        sources.any(|(_, one)| one.notes["is_enabled"] == true && one.notes["is_read"] == false)
    }

    async fn plan_entry(&self, subject: &Subject<'_>, plan: &mut Plan) {
        let count = plan.errors.count();
        let mut comparison = self.compare(subject, &mut plan.errors).await;
        plan.claims.add(subject, &comparison, &mut plan.errors);
        if subject.entry.has_errors
            || plan.errors.count() > count
            || !comparison.missing_secrets.is_empty()
        {
            plan.unready.insert(subject.key.clone());
        }
        plan.referred.extend(std::mem::take(&mut comparison.referred));
        plan.missing_secrets.extend(std::mem::take(&mut comparison.missing_secrets));
        let object = || subject.section.key_text(subject.name());
        let fields =
            if self.prunes() { Vec::new() } else { unmentioned_fields(subject, &comparison) };
        if !fields.is_empty() {
            plan.unmanaged.push(UnmanagedConfig { object: object(), fields, protection: None });
        }
        plan.unmanaged.extend(spared(subject, &mut comparison));
        if let Some(first) = comparison.unsubscribed.first() {
            let count = comparison.unsubscribed.len();
            let protection =
                Some(format!("who has left is not added again: {first} ({count} in all)"));
            plan.unmanaged.push(UnmanagedConfig {
                object: object(),
                fields: vec!["members".into()],
                protection,
            });
        }
        if comparison.differs() {
            let action = if comparison.is_new { ConfigAction::Add } else { ConfigAction::Change };
            self.add_step(plan, subject, action, comparison);
        }
    }

    pub(crate) fn add_step(
        &self,
        plan: &mut Plan,
        subject: &Subject<'_>,
        action: ConfigAction,
        comparison: Comparison,
    ) {
        if let Some(warning) = self.warning(subject, action, &comparison) {
            plan.warnings.add(|| warning);
        }
        let Comparison { before, after, secrets, .. } = comparison;
        let sides = [before, after];
        let is_administrator = sides.each_ref().map(|fields| is_administrator(subject, fields));
        let [before, after] = sides.clone().map(|mut fields| {
            subject.section.shape.reduce(&mut fields);
            self.state.presented(subject.section, subject.name(), fields)
        });
        let mut fields = field_changes(&before, &after);
        fields.retain(|change| secrets.iter().all(|secret| secret.field != change.field));
        let is_reset = subject.present.is_some_and(|object| object.is_implicit);
        if action == ConfigAction::Change || is_reset {
            for change in &mut fields {
                let default = |side: usize| default_text(subject, &sides[side], &change.field);
                change.before = change.before.take().or_else(|| default(0));
                change.after = change.after.take().or_else(|| default(1));
            }
        }
        fields.extend(secrets);
        let object = subject.section.key_text(subject.name());
        let shown = ConfigStep { object, action, fields };
        let steps =
            if action == ConfigAction::Remove { &mut plan.removals } else { &mut plan.writes };
        steps.push(Step { key: subject.key.clone(), shown, is_administrator });
    }

    /// Hashes the steps, which show no secret, and the objects that they apply to.
    fn identify(&self, plan: &Plan) -> String {
        let mut hasher = blake3::Hasher::new();
        for step in plan.steps() {
            let id = self.state.objects.get(&step.key).map(|object| &object.id);
            hasher.update(&serde_json::to_vec(&(id, &step.shown)).unwrap_or_default());
        }
        format!("{:.20}", hasher.finalize().to_hex())
    }

    /// Lets the server check the steps, in turns from each section.
    async fn rehearse(&self, plan: &mut Plan) -> Result<(), Error> {
        let dependencies = Dependencies::new(self.state.model, plan.writes.iter());
        let sections = [&plan.writes, &plan.removals]
            .map(|all| all.chunk_by(|a, b| a.key.section == b.key.section));
        let turns = sections.into_iter().flatten().flat_map(|steps| steps.iter().enumerate());
        let mut turns: Vec<_> =
            turns.filter(|(_, step)| !plan.unready.contains(&step.key)).collect();
        turns.sort_by_key(|(turn, _)| *turn);
        let is_only_step = plan.writes.len() + plan.removals.len() == 1;
        for (_, Step { key, shown, .. }) in turns.into_iter().take(MAX_REHEARSALS) {
            let work = self.work_for(key, &mut Errors::default()).await?;
            let Some(mut request) = work.requests.into_iter().next() else { continue };
            request.if_match = None;
            let Some(refusal) = self.state.api.rehearse(request.clone()).await else { continue };
            // Any earlier step can release what is to be removed.
            let is_released =
                shown.action == ConfigAction::Remove && !is_only_step && refusal.status != 403;
            if let Some(reference) = self.lacking_secret(key, &refusal.body["field"]) {
                plan.missing_secrets.insert(reference);
            } else if !is_released && !dependencies.may_remove(self, key, &request, &refusal) {
                plan.errors.add(|| self.refusal(key, &refusal));
            }
        }
        Ok(())
    }

    /// Returns the reference of a secret that the server asks for again, such as for another host.
    fn lacking_secret(&self, key: &Key, refused: &Value) -> Option<String> {
        self.subject(key).entry.secrets.iter().find_map(|(field, secret)| match secret {
            Secret::Reference(reference) if field.rsplit('.').next() == refused.as_str() => {
                self.secret_value(reference).is_none().then(|| reference.to_string())
            }
            _ => None,
        })
    }
}

/// Returns the value of a field that is at its default in the complete `fields`, if it has one.
fn default_text(subject: &Subject<'_>, fields: &Value, field: &str) -> Option<String> {
    let values = [at(fields, field), inherited(subject, field)];
    values.into_iter().find(|value| !value.is_null() && !value.is_object()).map(inline)
}

/// Returns the fields that stay as they are, although the file alone would give them other values.
fn unmentioned_fields(subject: &Subject<'_>, comparison: &Comparison) -> Vec<String> {
    let (section, Comparison { before, after, mentioned, .. }) = (subject.section, comparison);
    let Some(object) = subject.present.filter(|object| !object.fields.is_empty()) else {
        return Vec::new();
    };
    let context =
        Context { name: &object.name, id: &object.id, mentioned, before, notes: &object.notes };
    let alone = section.normalised(mentioned, &context);
    if alone == *after {
        return Vec::new();
    }
    let written: HashSet<_> = leaves(mentioned).into_iter().map(|(path, _)| path).collect();
    let kept = field_changes(&alone, after).into_iter().filter(|one| one.after.is_some());
    kept.map(|one| one.field).filter(|path| !written.contains(path)).collect()
}
