//! Stores the pinned file, and compares the configuration with it.

use std::sync::Arc;

use axum::http::StatusCode;
use posthouse_accounts::account::actor_name;
use posthouse_config::{
    api::{ConfigInput, ConfigPlan},
    history::{ConfigPin, ConfigPinInput, ConfigPinStatus},
};
use posthouse_directory::{Actor, Change, Directory, Document, DocumentSpace, Writes, note_write};
use posthouse_health::pinned_file::{Drift, PinnedFile};

use super::{blocking, parts, write_result};
use crate::{
    HttpContext, Problem,
    configuration::{Operations, model},
};

const SPACE: DocumentSpace = PinnedFile::SPACE;
const FILE_PREFIX: &str = "file/";
/// The limit of the compressed file, which is written by one command.
const MAX_STORED_BYTES: usize = 4 << 20;

/// Returns the text of the [`PinnedFile`].
pub(super) fn document(directory: &Directory) -> Option<Arc<str>> {
    directory.document(SPACE, PinnedFile::KEY.as_bytes())
}

async fn stored_text(directory: &Directory) -> Result<Option<String>, Problem> {
    let documents = directory.documents(SPACE, FILE_PREFIX.as_bytes());
    blocking(move || Ok(parts::decode(&documents))).await
}

/// Compares as the system and without secrets, so that the result does not depend on who asks.
async fn compare(
    context: &Arc<HttpContext>,
    text: String,
    prune: bool,
) -> Result<(String, ConfigPlan), Problem> {
    let input = ConfigInput { text, prune, ..ConfigInput::default() };
    let mut plan = model().plan(&Operations::for_system(context.clone()), &input).await?;
    if !prune {
        plan.unmanaged.clear();
    }
    Ok((input.text, plan))
}

fn drift(plan: &ConfigPlan) -> Drift {
    let errors = plan.errors.iter().map(|error| error.key.as_str());
    let steps = plan.steps.iter().map(|step| step.object.as_str());
    let unmanaged = plan.unmanaged.iter().map(|unmanaged| unmanaged.object.as_str());
    Drift::of(errors.chain(steps).chain(unmanaged))
}

fn view(directory: &Directory, pin: &PinnedFile, text: String, plan: ConfigPlan) -> ConfigPin {
    let ConfigPlan { errors, steps, unmanaged, .. } = plan;
    let (who, differs) = (actor_name(directory, &pin.actor), pin.drift.count > 0);
    ConfigPin { text, prune: pin.prune, at: pin.at.0, who, differs, errors, steps, unmanaged }
}

async fn compare_stored(
    context: &Arc<HttpContext>,
    prune: bool,
) -> Result<(String, ConfigPlan), Problem> {
    let text = stored_text(&context.directory).await?.ok_or_else(|| {
        let message = "the pinned file cannot be decoded";
        Problem::new(StatusCode::CONFLICT, "unreadable_document", message)
            .remedy("Pin the file again.")
    })?;
    compare(context, text, prune).await
}

/// An election, a restart or a long import interrupts a comparison, which is no finding. If that
/// lasts, the job has one.
fn with_result(stored: PinnedFile, result: Result<&ConfigPlan, &Problem>) -> PinnedFile {
    match result {
        Ok(plan) => PinnedFile { drift: drift(plan), is_unchecked: false, ..stored },
        Err(problem) if problem.status == StatusCode::SERVICE_UNAVAILABLE.as_u16() => stored,
        Err(_) => PinnedFile { is_unchecked: true, ..stored },
    }
}

/// Compares the configuration with the pinned file, and stores the result for the finding.
pub(crate) async fn check(context: &Arc<HttpContext>) -> Result<Option<ConfigPin>, Problem> {
    let directory = &context.directory;
    let read = document(directory);
    let Some(stored) = directory.get::<PinnedFile>(PinnedFile::KEY)? else { return Ok(None) };
    let result = compare_stored(context, stored.prune).await;
    let checked = with_result(stored.clone(), result.as_ref().map(|(_, plan)| plan));
    if checked != stored && directory.read_only_reason().is_none() {
        // If the document has changed meanwhile, the job checks again.
        let (key, value) = (PinnedFile::KEY.as_bytes().to_vec(), read.map(|text| text.to_string()));
        let condition = Change::IfDocument { space: SPACE, key, value };
        let write = Change::All(vec![condition, Change::put(PinnedFile::KEY, &checked)]);
        write_result(directory, write).await?;
    }
    let (text, plan) = result?;
    Ok(Some(view(directory, &checked, text, plan)))
}

/// Pins a file, unless it has errors or is pinned already.
pub(crate) async fn set(
    context: &Arc<HttpContext>,
    actor: Actor,
    ConfigPinInput { text, prune }: ConfigPinInput,
) -> Result<ConfigPinStatus, Problem> {
    let directory = &context.directory;
    directory.catch_up().await?;
    let stored = directory.get::<PinnedFile>(PinnedFile::KEY).ok().flatten();
    let has_same_mode = stored.is_some_and(|stored| stored.prune == prune);
    if has_same_mode && stored_text(directory).await?.as_ref() == Some(&text) {
        note_write(Writes::Unchanged);
        return Ok(ConfigPinStatus { pin: check(context).await?, ..ConfigPinStatus::default() });
    }
    let (text, plan) = compare(context, text, prune).await?;
    if !plan.errors.is_empty() {
        note_write(Writes::Unchanged);
        return Ok(ConfigPinStatus { errors: plan.errors, ..ConfigPinStatus::default() });
    }
    let (file, text) = blocking(move || Ok((parts::encode(&text)?, text))).await?;
    if file.iter().map(String::len).sum::<usize>() > MAX_STORED_BYTES {
        return Err(Problem::invalid("text", "the file is too large to be pinned")
            .remedy("Pin a part of it, such as everything except the users."));
    }
    let at = context.env.clock.now();
    let pin = PinnedFile { prune, at, actor, drift: drift(&plan), is_unchecked: false };
    let entry = format!("pinned a {}configuration file", if prune { "" } else { "partial " });
    let mut changes = parts::replace(directory, SPACE, FILE_PREFIX, file);
    changes.extend([Change::put(PinnedFile::KEY, &pin), Change::Audit(entry)]);
    directory.change(pin.actor.clone(), Change::All(changes)).await?;
    let pin = Some(view(directory, &pin, text, plan));
    Ok(ConfigPinStatus { changed: true, errors: Vec::new(), pin })
}

/// Unpins the file. Returns whether there was one.
pub(crate) async fn remove(directory: &Directory, actor: Actor) -> Result<bool, Problem> {
    directory.catch_up().await?;
    if document(directory).is_none() {
        note_write(Writes::Unchanged);
        return Ok(false);
    }
    let entry = Change::Audit("unpinned the configuration file".to_owned());
    let mut changes = parts::replace(directory, SPACE, FILE_PREFIX, Vec::new());
    changes.extend([Change::remove::<PinnedFile>(PinnedFile::KEY), entry]);
    directory.change(actor, Change::All(changes)).await?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::Timestamp;

    use super::*;

    #[test]
    fn failed_comparison_keeps_the_drift_and_is_reported_unless_it_is_temporary() {
        let (actor, drift) = (Actor::System("test".into()), Drift::of(std::iter::once("relay")));
        let pin = PinnedFile { prune: true, at: Timestamp(0), actor, drift, is_unchecked: false };
        for (status, is_unchecked) in
            [(StatusCode::SERVICE_UNAVAILABLE, false), (StatusCode::CONFLICT, true)]
        {
            let checked = with_result(pin.clone(), Err(&Problem::new(status, "code", "message")));
            assert_eq!(checked, PinnedFile { is_unchecked, ..pin.clone() });
        }
    }
}
