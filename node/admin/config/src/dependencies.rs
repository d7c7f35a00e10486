//! Recognises a refusal that another step of the plan can remove.
//!
//! Many objects name others in free text: a setting names a network group or a recipient, and an
//! address is free only after its owner has given it up. Such a step is refused until the other one
//! is made, so it is no error of the plan, and it is tried again later.

use std::collections::HashMap;

use crate::{
    Model, Request, Response,
    api::ConfigAction,
    compare::Run,
    kind::Naming,
    model::Key,
    plan::Step,
    values::{items, text},
};

/// The words that stand for the objects of a plan, with the first two objects that have each.
pub(crate) struct Dependencies(HashMap<String, Vec<Key>>);

fn words(text: &str) -> impl Iterator<Item = String> {
    let all = text.split(|c: char| !c.is_alphanumeric() && !matches!(c, '.' | '-' | '_'));
    all.map(|word| word.trim_matches('.').to_lowercase()).filter(|word| !word.is_empty())
}

impl Dependencies {
    pub(crate) fn new<'a>(model: &Model, steps: impl Iterator<Item = &'a Step>) -> Self {
        let mut owners = HashMap::<_, Vec<_>>::new();
        let can_help = |step: &&Step| {
            let section = model.of(&step.key);
            section.parent.is_none() || section.name() == "leaver_mail"
        };
        for Step { key, shown, .. } in steps.filter(can_help) {
            let section = model.of(key);
            let is_named = match section.kind.naming {
                Naming::Account => true,
                Naming::Label(_) => shown.action == ConfigAction::Add,
                _ => shown.action == ConfigAction::Add && section.is_domains(),
            };
            let name = key.name.split('@').next().filter(|_| is_named);
            let mut all: Vec<_> = words(name.unwrap_or_default()).collect();
            if section.is_settings() && key.name.starts_with("auth.password.") {
                all.push("password".to_owned());
            }
            for change in &shown.fields {
                let values = [&change.before, &change.after].into_iter().flatten();
                match change.field.as_str() {
                    "primary" | "max_users" => all.extend(["primary".into(), "users".into()]),
                    // The last administrator can step down once there is another.
                    "rights" if change.after.as_deref() == Some("\"full\"") => {
                        all.push("administrator".to_owned());
                    }
                    // Until then, a leaver's target is refused as "not in a local domain".
                    "outside" => all.push("local".to_owned()),
                    "aliases" => all.extend(values.flat_map(|value| words(value))),
                    "addresses" | "primary_address" => {
                        let addresses = values.flat_map(|value| value.split(','));
                        all.extend(addresses.filter_map(|address| words(address).next()));
                    }
                    _ => {}
                }
            }
            for word in all {
                let keys = owners.entry(word).or_default();
                if keys.len() < 2 && !keys.contains(key) {
                    keys.push(key.clone());
                }
            }
        }
        Self(owners)
    }

    /// Returns whether the refusal, or the value that it rejects, names the object of another step, or an
    /// address that a synchronisation may bring.
    pub(crate) fn may_remove(
        &self,
        run: &Run<'_>,
        key: &Key,
        request: &Request,
        refusal: &Response,
    ) -> bool {
        let field = refusal.body["field"].as_str().unwrap_or_default();
        let body = request.body.as_ref();
        let rejected =
            body.map(|body| body.get(field).unwrap_or(body).to_string().replace("\\n", " "));
        // An address that is taken becomes free only through a step of its owner.
        let owners = items(&refusal.body["owners"]).iter().map(|owner| text(&owner["name"]));
        let owners: Vec<_> = owners.filter_map(|name| name.split('@').next()).collect();
        let text = match owners.is_empty() {
            true => format!("{field} {} {}", refusal.message(), rejected.unwrap_or_default()),
            false => owners.join(" "),
        };
        let is_of_other =
            |word| self.0.get(&word).is_some_and(|keys| keys.iter().any(|one| one != key));
        let awaits_address = run.awaits_accounts && text.contains('@');
        matches!(refusal.status, 404 | 409 | 422)
            && (awaits_address || words(&text).any(is_of_other))
    }
}
