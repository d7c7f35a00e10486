//! Runs a command for several users, and reports one result for each.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::{CliSession, output::NOTHING_CHANGED};

/// A user, with the name that the command line has for it.
pub(crate) struct NamedUser {
    pub(crate) name: String,
    pub(crate) id: Uuid,
}

impl NamedUser {
    /// Returns the user's API path.
    pub(crate) fn path(&self) -> String {
        format!("users/{}", self.id)
    }
}

/// Looks up all names, so that a mistyped one stops the command before it changes anything. A user
/// who is named twice is returned once.
pub(crate) async fn find_users(session: &CliSession, names: &[String]) -> Result<Vec<NamedUser>> {
    let mut users: Vec<NamedUser> = Vec::new();
    for name in names {
        let user = NamedUser { name: name.clone(), id: session.uuid("users", name).await? };
        // The lookup accepts any ID without asking the node.
        if names.len() > 1 && Uuid::parse_str(name).is_ok() {
            session.get(&user.path()).await?;
        }
        if users.iter().all(|known| known.id != user.id) {
            users.push(user);
        }
    }
    Ok(users)
}

/// Runs `action`, which returns a message and the result for `--json`, for each of `names`.
pub(crate) async fn for_each_user(
    session: &CliSession,
    names: &[String],
    action: impl AsyncFn(&NamedUser) -> Result<(String, Value)>,
) -> Result<()> {
    let users = find_users(session, names).await?;
    if let ([_], [user]) = (names, users.as_slice()) {
        let (text, result) = action(user).await?;
        return session.print_state(&text, &result);
    }
    report_each(session, &users, |user| user.name.as_str(), action).await
}

/// Runs `action` for each item, continues after failures, and prints a line or, with `--json`, an
/// array element for each. Returns an error if any action failed.
pub(crate) async fn report_each<T>(
    session: &CliSession,
    items: &[T],
    name_of: fn(&T) -> &str,
    action: impl AsyncFn(&T) -> Result<(String, Value)>,
) -> Result<()> {
    let (mut reports, mut failed) = (Vec::new(), Vec::new());
    for item in items {
        let name = name_of(item);
        let outcome = action(item).await;
        let changed = session.client.take_changed();
        let (text, result, problem) = match outcome {
            Ok((text, result)) if changed == Some(false) => {
                (format!("{text} {NOTHING_CHANGED}"), result, None)
            }
            Ok((text, result)) => (text, result, None),
            Err(error) => {
                failed.push(name);
                (format!("{name}: FAILED: {error:#}"), Value::Null, Some(format!("{error:#}")))
            }
        };
        if !session.json {
            say!("{text}");
        }
        let (done, changed) = (problem.is_none(), changed == Some(true));
        reports.push(json!({
            "name": name, "done": done, "changed": changed, "problem": problem, "result": result,
        }));
    }
    if session.json {
        session.print_object(&json!(reports))?;
    }
    ensure!(
        failed.is_empty(),
        "the command failed for {} of {} names: {}",
        failed.len(),
        items.len(),
        failed.join(", ")
    );
    Ok(())
}
