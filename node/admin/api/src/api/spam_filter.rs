//! The scores, DNS block lists and training of the spam filter.

use std::{collections::HashMap, sync::Arc};

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_directory::{
    Change, ChangeError, ChangeRefusedError, Directory, SettingChange, name,
};
use posthouse_filter::{
    api::{
        DnsblEntry, DnsblSuggestion, FolderTrainingResult, SpamEvaluation, SpamFilterPatch,
        SpamFilterView, SpamRuleView, SpamTrainingState,
    },
    bayes,
    bayes_training::{Evidence, FolderTraining, TrainingContext},
    dnsbl::{DnsblKind, public_name},
    spam_score::{ListOptions, RuleHit, ScoringConfig, builtin_rules},
    spamhaus::{self, is_dqs_zone},
};
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::{domains, settings::redactor_for};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
    validate,
};

/// The number of messages in one portion of the training, which must end before the HTTP timeout.
const TRAINING_PORTION: usize = 200;

const SUGGESTED_LISTS: [(&str, DnsblKind, &str); 5] = [
    ("zen.spamhaus.org", DnsblKind::Addresses, "https://www.spamhaus.org/"),
    ("bl.spamcop.net", DnsblKind::Addresses, "https://www.spamcop.net/"),
    ("psbl.surriel.com", DnsblKind::Addresses, "https://psbl.org/"),
    ("dbl.spamhaus.org", DnsblKind::Domains, "https://www.spamhaus.org/"),
    ("multi.surbl.org", DnsblKind::Domains, "https://www.surbl.org/"),
];

/// Returns the rule scores, the DNS block lists and the training state of each domain.
#[operation(GET "/spam-filter", Read, tag = "mail")]
async fn get_spam_filter(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<SpamFilterView>, Problem> {
    let mut view = view(&context.directory).await?;
    if let Some(redactor) = redactor_for(&context, &caller) {
        for list in &mut view.lists {
            list.zone = redactor.redact(&list.zone);
        }
    }
    Ok(Json(view))
}

/// Changes rule scores, and adds or changes DNS block lists. To remove a list, edit the setting
/// `filter.dnsbl` or `filter.uribl`.
#[operation(PATCH "/spam-filter", Full, tag = "mail")]
async fn patch_spam_filter(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(patch): Input<SpamFilterPatch>,
) -> Result<Json<SpamFilterView>, Problem> {
    let directory = &context.directory;
    let mut config = ScoringConfig::load(directory)?;
    config.lists_declined = patch.lists_declined.unwrap_or(config.lists_declined);
    let mut changes =
        set_lists(directory, &mut config, patch.lists, patch.spamhaus_key.as_deref())?;
    for (name, score) in patch.rules {
        if !builtin_rules().any(|rule| rule.name == name) {
            return Err(Problem::invalid("rules", format!("there is no rule named {name:?}")));
        }
        match check_score("rules", score)? {
            Some(score) => config.rules.insert(name, score),
            None => config.rules.remove(&name),
        };
    }
    changes.push(Change::put_unless_default(Uuid::nil(), &config));
    directory.change(caller.actor, Change::All(changes)).await?;
    view(directory).await.map(Json)
}

/// The portion of the training to run.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct TrainingPortion {
    /// Reads 200 messages from this position. Begin with 0 and continue with `next_offset`. If this
    /// is omitted, the request reads all messages, which can exceed the HTTP timeout.
    offset: Option<usize>,
}

/// Trains a domain's Bayes classifier on the newest mail of its users: Junk as spam, and what they
/// have answered or filed as legitimate. A message that is already trained counts once.
#[operation(POST "/domains/{id}/spam-training", Full, tag = "domains")]
async fn train_spam_filter(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(TrainingPortion { offset }): Params<TrainingPortion>,
) -> Result<Json<FolderTrainingResult>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    let portion = offset.map_or(0..usize::MAX, |at| at..at.saturating_add(TRAINING_PORTION));
    if portion.start == 0 {
        let text = format!("started to train the spam filter of {} on stored mail", domain.name);
        context.directory.change(caller.actor, Change::Audit(text)).await?;
    }
    let end = portion.end;
    let FolderTraining { read: [ham, spam], total } =
        training(&context).train_from_folders(domain.id, Evidence::Decided, portion).await?;
    Ok(Json(FolderTrainingResult { ham, spam, total, next_offset: (end < total).then_some(end) }))
}

/// Starts to evaluate the spam filter on a domain's mail: trains a temporary classifier on the older
/// mail, and scores the newest month. It does not change the filter. One evaluation runs at a time.
#[operation(POST "/domains/{id}/spam-evaluation", Full, tag = "domains",
    responses((status = 202, body = SpamEvaluation)))]
async fn start_spam_evaluation(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<(StatusCode, Json<SpamEvaluation>), Problem> {
    let domain = domains::find(&context, &caller, id)?;
    let training = training(&context);
    let run = match training.begin_evaluation(&domain, caller.actor).await {
        Err(ChangeError::Refused(ChangeRefusedError::Exists)) => {
            let message = "an evaluation of the spam filter is already running";
            return Err(Problem::new(StatusCode::CONFLICT, "refused", message)
                .remedy("Wait until it has ended, which takes at most 11 minutes."));
        }
        result => result?,
    };
    tokio::spawn(training.run_evaluation(run.clone()));
    Ok((StatusCode::ACCEPTED, Json(run)))
}

/// Returns the progress of a domain's evaluation, or its result, which is kept for 30 days.
#[operation(GET "/domains/{id}/spam-evaluation", Full, tag = "domains")]
async fn get_spam_evaluation(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<SpamEvaluation>, Problem> {
    let domain = domains::find(&context, &caller, id)?;
    training(&context).evaluation(domain.id).map(Json).ok_or_else(|| {
        Problem::not_found("evaluation")
            .remedy("Start an evaluation. One whose node was restarted leaves no result.")
    })
}

fn training(context: &HttpContext) -> TrainingContext {
    let HttpContext { directory, stores, env, .. } = context;
    TrainingContext { directory: directory.clone(), stores: stores.clone(), env: env.clone() }
}

/// Records the options of the lists, and returns the changes that add new zones to the settings.
fn set_lists(
    directory: &Directory,
    config: &mut ScoringConfig,
    lists: Vec<DnsblEntry>,
    spamhaus_key: Option<&str>,
) -> Result<Vec<Change>, Problem> {
    let mut zones = HashMap::from(DnsblKind::ALL.map(|kind| (kind, kind.zones(directory))));
    if let Some(key) = spamhaus_key {
        set_spamhaus_key(config, &mut zones, key)
            .map_err(|error| Problem::invalid("spamhaus_key", error.to_string()))?;
    }
    let configured: Vec<String> = zones.values().flatten().cloned().collect();
    for DnsblEntry { zone, kind, enabled, score, description } in lists {
        let zone = name::domain(&zone).ok_or_else(|| {
            Problem::invalid("lists", "the zone must be a host name such as zen.spamhaus.org")
        })?;
        let zone = spamhaus::with_stored_key(&zone, &configured);
        let options = ListOptions { disabled: !enabled, score: check_score("lists", score)? };
        config.lists.insert(zone.clone(), options);
        if let Some(text) = description {
            config.list_descriptions.insert(zone.clone(), validate::line("lists", &text)?);
        }
        let known = zones.entry(kind).or_default();
        if !known.contains(&zone) {
            known.push(zone);
        }
    }
    config.lists.retain(|zone, _| zones.values().any(|known| known.contains(zone)));
    config
        .list_descriptions
        .retain(|zone, text| !text.is_empty() && config.lists.contains_key(zone));
    let changed = zones.into_iter().filter(|(kind, zones)| *zones != kind.zones(directory));
    let to_change = |(kind, zones): (DnsblKind, Vec<String>)| {
        let value = Some(serde_json::Value::from(zones.join(", ")).to_string());
        Change::Set(SettingChange { name: kind.setting().to_owned(), value })
    };
    Ok(changed.map(to_change).collect())
}

/// Switches ZEN and DBL between the public mirrors and the DQS, and gives all zones of the DQS the
/// key. Replacing a key leaves the choice of lists and their options as they are.
fn set_spamhaus_key(
    config: &mut ScoringConfig,
    zones: &mut HashMap<DnsblKind, Vec<String>>,
    text: &str,
) -> Result<(), spamhaus::InvalidKey> {
    let key = spamhaus::parse_key(text)?;
    let stays_on_dqs = key.is_some() && zones.values().flatten().any(|zone| is_dqs_zone(zone));
    for (kind, zone) in spamhaus::zones(text)? {
        let known = zones.entry(kind).or_default();
        let has_mirror = known.iter().any(|old| is_same_list(old, &zone) && !is_dqs_zone(old));
        if has_mirror || !stays_on_dqs {
            replace_spamhaus_zone(config, known, zone);
        }
    }
    for zone in zones.values_mut().flatten() {
        let new = spamhaus::with_key(zone, key.as_deref());
        let old = std::mem::replace(zone, new);
        if let Some(options) = config.lists.remove(&old) {
            config.lists.insert(zone.clone(), options);
        }
        if let Some(description) = config.list_descriptions.remove(&old) {
            config.list_descriptions.insert(zone.clone(), description);
        }
    }
    Ok(())
}

/// Returns whether two zones serve the same list, regardless of an access key.
fn is_same_list(one: &str, other: &str) -> bool {
    let name = |zone: &str| public_name(zone).replace(".dq.spamhaus.net", ".spamhaus.org");
    name(one) == name(other)
}

/// Enables `zone` in place of the other zones of its list, whose listings would count twice. The
/// score and the description are kept.
fn replace_spamhaus_zone(config: &mut ScoringConfig, known: &mut Vec<String>, zone: String) {
    let old = known.iter().find(|other| is_same_list(other, &zone));
    let score = old.and_then(|old| config.options(old).score);
    config.lists.insert(zone.clone(), ListOptions { disabled: false, score });
    if let Some(text) = old.and_then(|old| config.list_descriptions.remove(old)) {
        config.list_descriptions.insert(zone.clone(), text);
    }
    known.retain(|other| !is_same_list(other, &zone));
    known.push(zone);
}

fn check_score(field: &'static str, score: Option<i32>) -> Result<Option<i32>, Problem> {
    let range = -ScoringConfig::MAX_SCORE..=ScoringConfig::MAX_SCORE;
    if score.is_some_and(|score| !range.contains(&score)) {
        return Err(Problem::invalid(field, "a score must be between -100 and 100 points"));
    }
    Ok(score)
}

async fn view(directory: &Directory) -> Result<SpamFilterView, Problem> {
    let config = ScoringConfig::load(directory)?;
    let rule = |RuleHit { name, points, text }: RuleHit| SpamRuleView {
        score: config.rules.get(name.as_ref()).copied().unwrap_or(points),
        default_score: points,
        name: name.into_owned(),
        description: text.into_owned(),
    };
    let mut lists = Vec::new();
    for kind in DnsblKind::ALL {
        for zone in kind.zones(directory) {
            let ListOptions { disabled, score } = config.options(&zone);
            let description = config.list_descriptions.get(&zone).cloned();
            let zone = spamhaus::without_key(&zone).to_owned();
            lists.push(DnsblEntry { zone, kind, enabled: !disabled, score, description });
        }
    }
    let suggested_lists = SUGGESTED_LISTS
        .into_iter()
        .filter(|(zone, ..)| !lists.iter().any(|list| is_same_list(&list.zone, zone)))
        .map(|(zone, kind, website)| DnsblSuggestion {
            zone: zone.into(),
            kind,
            website: website.into(),
        })
        .collect();
    Ok(SpamFilterView {
        rules: builtin_rules().map(rule).collect(),
        lists,
        suggested_lists,
        lists_declined: config.lists_declined,
        has_spamhaus_key: spamhaus::stored_key(directory).is_some(),
        training: training_states(directory).await?,
        required_ham: bayes::MIN_HAM,
        required_spam: bayes::MIN_SPAM,
    })
}

async fn training_states(directory: &Directory) -> Result<Vec<SpamTrainingState>, Problem> {
    let mut states = Vec::new();
    for domain in directory.domains().iter() {
        let totals = directory.bayes_totals(domain.id).await;
        let totals = totals.map_err(|error| Problem::internal(&error.to_string()))?;
        let active = bayes::is_trained(totals.trained);
        let [ham, spam] = totals.trained;
        let [marked_ham, marked_spam] = totals.marked;
        states.push(SpamTrainingState {
            domain: domain.id.0,
            name: domain.name.to_string(),
            active,
            linear_model: active && totals.is_linear_reliable,
            ham,
            spam,
            marked_ham,
            marked_spam,
        });
    }
    Ok(states)
}
