//! Shows and sets how mail for leavers is handled.

pub(super) mod departures;
pub(super) mod policy;

use std::fmt::Display;

use anyhow::Result;
use clap::{Args, ValueEnum};
use posthouse_api_types::{LeaverChoice, LeaverMailInput, LeaverMailView};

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

impl From<LeaverMailAction> for LeaverChoice {
    fn from(action: LeaverMailAction) -> Self {
        match action {
            LeaverMailAction::Domain => Self::Domain,
            LeaverMailAction::Keep => Self::Keep,
            LeaverMailAction::Forward => Self::Forward,
            LeaverMailAction::Reject => Self::Reject,
        }
    }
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
    let before = session.get_as::<LeaverMailView>(&path).await?;
    let (mail, to, copy) = match arguments.mail {
        None if outside.is_none() => return session.print_object(&before.json),
        None => (before.mail, before.to.clone(), before.copy),
        Some(action) => (action.into(), arguments.to.unwrap_or_default(), arguments.copy),
    };
    let input = LeaverMailInput { mail, to, copy, outside };
    let policy = session.put_as::<LeaverMailView>(&path, &input).await?;
    session
        .print_state(&format!("Mail after offboarding for {name}: {}.", policy.holds), &policy.json)
}

/// Describes the external forwards in the rules of a disabled user, if there are any.
pub(super) async fn describe_forwards(session: &CliSession, user: impl Display) -> Option<String> {
    let path = format!("users/{user}/leaver-mail");
    let view = match session.get_as::<LeaverMailView>(&path).await {
        Ok(view) => view,
        Err(error) => return Some(format!("The user's forwards cannot be read: {error:#}")),
    };
    if view.rules_unchecked {
        return Some("The user's forwards cannot be read: the mailbox is unreachable.".to_owned());
    }
    let verb = if view.outside { "still forward" } else { "no longer forward" };
    let addresses = view.rule_forwards.join(", ");
    (!addresses.is_empty()).then(|| format!("The user's mail rules {verb} mail to {addresses}."))
}
