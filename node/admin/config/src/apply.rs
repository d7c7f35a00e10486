//! Makes the steps of a plan.

use std::collections::{BTreeMap, HashSet};

use serde_json::Value;

use crate::{
    Api, Error, Model, Request,
    api::{ConfigError, ConfigInput, ConfigOutcome},
    compare::Run,
    dependencies::Dependencies,
    errors::Errors,
    interface::fill_path,
    kind::{Naming, Operation},
    model::Key,
    plan::Plan,
    values::Packed,
};

const SYNCHRONISE: Operation = ("POST", "/sources/{id}/sync");

impl Model {
    /// Applies a file, or as much of it as the time allows.
    pub async fn apply(&self, api: &dyn Api, input: &ConfigInput) -> Result<ConfigOutcome, Error> {
        self.apply_within(api, None, input).await
    }

    /// Works like [`Self::apply`], for one object as in [`Self::plan_object`].
    pub async fn apply_object(
        &self,
        api: &dyn Api,
        object: &str,
        input: &ConfigInput,
    ) -> Result<ConfigOutcome, Error> {
        self.apply_within(api, Some(object), input).await
    }

    async fn apply_within(
        &self,
        api: &dyn Api,
        object: Option<&str>,
        input: &ConfigInput,
    ) -> Result<ConfigOutcome, Error> {
        let (run, plan) = self.prepare(api, object, input).await?;
        if plan.errors.count() > 0 {
            return Ok(ConfigOutcome {
                errors: plan.errors.into_list(),
                ..ConfigOutcome::default()
            });
        }
        if input.plan.as_ref().is_some_and(|approved| *approved != plan.id) {
            return Err(Error::Stale);
        }
        if !plan.missing_secrets.is_empty() {
            let remaining = plan.steps().count();
            let missing_secrets = plan.missing_secrets.into_iter().collect();
            return Ok(ConfigOutcome { missing_secrets, remaining, ..ConfigOutcome::default() });
        }
        let dependencies = Dependencies::new(self, plan.writes.iter());
        let (changed, done, unverified) = Default::default();
        Ok(Application { run, dependencies, changed, done, unverified }.finish(plan).await)
    }
}

/// Why a run ends before its last step.
enum Stop {
    OutOfTime,
    Failed(Vec<ConfigError>),
    /// The fault is not in the file.
    Interrupted(ConfigError),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        let remedy = Some("Apply the file again.".to_owned());
        Self::Interrupted(ConfigError {
            line: None,
            key: String::new(),
            message: error.to_string(),
            remedy,
        })
    }
}

/// What has become of a step.
enum Attempt {
    Done,
    /// It needs another step first. The server may have said so.
    Postponed(Option<ConfigError>),
}

/// An object before it was written.
struct Earlier {
    /// Its fields, and the protocols that account rules turn off for it.
    fields: Option<(Packed, Value)>,
    /// The number of its secrets that differed from the file's.
    other_secrets: usize,
}

struct Application<'a> {
    run: Run<'a>,
    dependencies: Dependencies,
    /// The objects that were different when they were read after their write.
    changed: HashSet<Key>,
    done: HashSet<Key>,
    /// The objects that were written and have not been read since.
    unverified: BTreeMap<Key, Earlier>,
}

impl Application<'_> {
    async fn finish(mut self, plan: Plan) -> ConfigOutcome {
        let mut result = self.make_writes(plan.writes.iter().map(|step| &step.key).collect()).await;
        if result.is_ok() {
            let removals: Vec<_> = plan.removals.iter().map(|step| &step.key).collect();
            result = self.make_round(&removals).await.and_then(|postponed| self.give_up(postponed));
        }
        let remaining = plan.steps().filter(|step| !self.done.contains(&step.key)).count();
        let warnings = plan.warnings.clone().into_list_of("warnings");
        let mut outcome = ConfigOutcome { remaining, warnings, ..ConfigOutcome::default() };
        if matches!(result, Err(Stop::OutOfTime)) {
            result = self.next_plan(&plan).await.map(|next| {
                outcome.remaining = next.steps().count();
                outcome.next_plan = (outcome.remaining > 0).then_some(next.id);
            });
        }
        match result {
            Err(Stop::Failed(errors)) => outcome.errors = errors,
            Err(Stop::Interrupted(error)) => {
                outcome.errors = vec![error];
                outcome.interrupted = true;
            }
            Ok(()) | Err(Stop::OutOfTime) => {}
        }
        let steps = plan.writes.into_iter().chain(plan.removals);
        let is_made = |key: &Key| self.changed.contains(key) || self.unverified.contains_key(key);
        outcome.applied = steps.filter(|step| is_made(&step.key)).map(|step| step.shown).collect();
        outcome.changed = !outcome.applied.is_empty();
        outcome
    }

    /// Returns the plan that the next request will find. It removes nothing that was not approved.
    async fn next_plan(&mut self, approved: &Plan) -> Result<Plan, Stop> {
        self.run.read_state().await?;
        let next = self.run.plan().await;
        let removals: HashSet<_> = approved.removals.iter().map(|step| &step.key).collect();
        if next.errors.count() > 0 {
            Err(Stop::Failed(next.errors.into_list()))
        } else if next.removals.iter().all(|step| removals.contains(&step.key)) {
            Ok(next)
        } else {
            Err(Error::Stale.into())
        }
    }

    /// Repeats the postponed steps for as long as others make progress.
    async fn make_writes(&mut self, mut open: Vec<&Key>) -> Result<(), Stop> {
        while !open.is_empty() {
            let before = (self.changed.len(), self.done.len());
            let postponed = self.make_round(&open).await?;
            open = postponed.iter().map(|(key, _)| *key).collect();
            if before != (self.changed.len(), self.done.len()) {
                continue;
            } else if self.run.awaits_accounts {
                self.synchronise().await?;
            } else if self.run.awaits_objects
                && postponed.iter().all(|(_, refusal)| refusal.is_none())
            {
                // The next round names what has not appeared.
                self.run.awaits_objects = false;
            } else {
                return self.give_up(postponed);
            }
        }
        Ok(())
    }

    fn give_up(&self, postponed: Vec<(&Key, Option<ConfigError>)>) -> Result<(), Stop> {
        let Some((first, _)) = postponed.first() else { return Ok(()) };
        let unexplained =
            self.run.subject(first).error("", "this step could not be made".into(), None);
        let mut errors = Errors::default();
        postponed.into_iter().filter_map(|(_, refusal)| refusal).for_each(|one| errors.add(|| one));
        Err(Stop::Failed(if errors.count() > 0 { errors.into_list() } else { vec![unexplained] }))
    }

    /// Tries each step once, and returns those that have to wait.
    async fn make_round<'k>(
        &mut self,
        keys: &[&'k Key],
    ) -> Result<Vec<(&'k Key, Option<ConfigError>)>, Stop> {
        let mut postponed = Vec::new();
        for batch in keys.chunk_by(|a, b| a.section == b.section) {
            if !self.changed.is_empty() {
                self.run.state.refresh(batch[0].section).await?;
            }
            for key in batch {
                // Each request makes progress, however late it is.
                if self.run.state.api.is_out_of_time() {
                    self.verify().await?;
                    if !self.changed.is_empty() {
                        return Err(Stop::OutOfTime);
                    }
                }
                match self.attempt(key).await {
                    Ok(Attempt::Done) => _ = self.done.insert((*key).clone()),
                    Ok(Attempt::Postponed(refusal)) => postponed.push((*key, refusal)),
                    Err(stop) => return self.verify().await.and(Err(stop)),
                }
            }
            self.verify().await?;
        }
        Ok(postponed)
    }

    async fn attempt(&mut self, key: &Key) -> Result<Attempt, Stop> {
        let mut errors = Errors::default();
        let work = self.run.work_for(key, &mut errors).await?;
        if errors.count() > 0 {
            return Err(Stop::Failed(errors.into_list()));
        }
        let mut earlier = Some(self.earlier(key).await);
        for request in work.requests {
            let response = self.run.state.api.call(request.clone()).await;
            if response.is_success() {
                self.unverified.extend(earlier.take().map(|earlier| (key.clone(), earlier)));
                continue;
            }
            let refusal = self.run.refusal(key, &response);
            if response.status == 503 {
                return Err(Stop::Interrupted(refusal));
            }
            // A second attempt with a wrong password would count towards a lockout in the domain.
            let has_credentials = !self.run.state.model.of(key).required_credentials().is_empty();
            return match !has_credentials
                && self.dependencies.may_remove(&self.run, key, &request, &response)
            {
                true => Ok(Attempt::Postponed(Some(refusal))),
                false => Err(Stop::Failed(vec![refusal])),
            };
        }
        Ok(if work.is_partial { Attempt::Postponed(None) } else { Attempt::Done })
    }

    async fn earlier(&self, key: &Key) -> Earlier {
        let subject = self.run.subject(key);
        let other_secrets = match subject.present.is_some() && !subject.entry.secrets.is_empty() {
            true => self.run.compare(&subject, &mut Errors::default()).await.secrets.len(),
            false => 0,
        };
        let fields =
            subject.present.map(|one| (one.fields.clone(), one.notes["off_by_rule"].clone()));
        Earlier { fields, other_secrets }
    }

    /// Reads what has been written, which is of one section, to learn its ids and what has changed.
    async fn verify(&mut self) -> Result<(), Stop> {
        let Some(section) = self.unverified.keys().next().map(|key| key.section) else {
            return Ok(());
        };
        self.run.state.refresh(section).await?;
        let mut errors = Errors::default();
        for (key, before) in std::mem::take(&mut self.unverified) {
            let after = self.earlier(&key).await;
            let is_lost = before.fields.is_none() && after.fields.is_none();
            if is_lost {
                let message = "the server has created this object under another name".to_owned();
                let remedy = "Export the configuration, and use the name that it shows.".to_owned();
                errors.add(|| self.run.subject(&key).error("", message, Some(remedy)));
            }
            if is_lost
                || before.fields != after.fields
                || before.other_secrets > after.other_secrets
            {
                self.changed.insert(key);
            }
        }
        if errors.count() > 0 { Err(Stop::Failed(errors.into_list())) } else { Ok(()) }
    }

    /// Reads the directories now, because a step names an account that they may bring.
    async fn synchronise(&mut self) -> Result<(), Stop> {
        self.run.awaits_accounts = false;
        let state = &self.run.state;
        let sources = state.objects.iter().filter(|(key, object)| {
            state.model.of(key).kind.brings_accounts && object.notes["is_enabled"] == true
        });
        for (key, source) in sources {
            let (method, path) = (SYNCHRONISE.0, fill_path(SYNCHRONISE.1, &source.id));
            let response =
                state.api.call(Request { method, path, body: None, if_match: None }).await;
            if !response.is_success() {
                return Err(Stop::Failed(vec![self.run.refusal(key, &response)]));
            }
        }
        for (position, section) in self.run.state.model.sections.iter().enumerate() {
            let is_first = self.run.state.read_together(position)[0] == position;
            if is_first && section.kind.naming == Naming::Account {
                self.run.state.refresh(position).await?;
            }
        }
        Ok(())
    }
}
