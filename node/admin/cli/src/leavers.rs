//! Shows and sets how mail for leavers is handled.

use anyhow::Result;
use clap::{Args, ValueEnum};
use serde_json::{Value, json};

use super::CliSession;

/// How mail for a leaver is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum LeaverMailAction {
    /// Use the domain's policy.
    Domain,
    /// Continue to deliver the mail to the mailbox.
    Keep,
    /// Forward the mail to another recipient.
    Forward,
    /// Reject the mail.
    Reject,
}

#[derive(Debug, Args)]
pub struct LeaverArguments {
    /// How to handle the mail. If omitted, the current policy is shown.
    #[arg(value_enum)]
    mail: Option<LeaverMailAction>,
    /// The forwarding recipient: a name in the same domain, or an address.
    #[arg(long, required_if_eq("mail", "forward"))]
    to: Option<String>,
    /// Keep a copy of forwarded mail in the mailbox.
    #[arg(long, requires = "to")]
    copy: bool,
}

/// Shows or sets the leaver policy of a user or a domain.
pub(super) async fn mail(
    session: &CliSession,
    kind: &str,
    name: &str,
    arguments: LeaverArguments,
    outside: Option<bool>,
) -> Result<()> {
    let path = format!("{kind}/{}/leaver-mail", session.id(kind, name).await?);
    let before = session.get(&path).await?;
    let mail = match arguments.mail {
        None if outside.is_none() => return session.print_object(&before),
        None => before,
        Some(choice) => {
            let choice = choice.to_possible_value().map(|value| value.get_name().to_owned());
            json!({ "mail": choice, "to": arguments.to.unwrap_or_default(), "copy": arguments.copy })
        }
    };
    let body =
        json!({ "mail": mail["mail"], "to": mail["to"], "copy": mail["copy"], "outside": outside });
    let policy = session.put(&path, &body).await?;
    let text = policy.get("holds").and_then(Value::as_str).unwrap_or_default();
    session.print_success(&format!("Mail for those who left, {name}: {text}."), &policy)
}
