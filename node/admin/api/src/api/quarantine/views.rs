//! Converts held messages and the errors of the quarantine to responses.

use std::cmp::Reverse;

use axum::{Json, http::StatusCode};
use posthouse_api_types::{HeldMessageList, HeldMessagePreview, HeldMessageView, HoldReasonKind};
use posthouse_filter::spam_score::format_points;
use posthouse_mime::fold_case;
use posthouse_mta::{HeldPreview, Quarantine, QuarantineError, Requester, message::log_id};
use posthouse_store::{HeldMessage, HoldReason, MailboxId, Uid};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::{Problem, validate};

const DEFAULT_LIMIT: usize = 200;
const MAX_LIMIT: usize = 2000;

/// The held messages to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct QuarantineFilter {
    /// Matches the recipient, the sender, the subject, the detail of the reason or the tracking ID,
    /// ignoring case.
    #[serde(default)]
    search: String,
    /// The maximum number of messages. The default is 200, and the maximum is 2000.
    limit: Option<usize>,
}

impl From<QuarantineError> for Problem {
    fn from(error: QuarantineError) -> Self {
        let (status, code) = match error {
            QuarantineError::Refused(refusal) => return refusal.into(),
            QuarantineError::Store(error) => return error.into(),
            QuarantineError::NotFound => (StatusCode::NOT_FOUND, "not_found"),
            QuarantineError::Reserved => (StatusCode::FORBIDDEN, "forbidden"),
            QuarantineError::Infected(_) => (StatusCode::CONFLICT, "infected"),
            QuarantineError::Removed => (StatusCode::CONFLICT, "removed"),
            QuarantineError::LegalHold => (StatusCode::CONFLICT, "held"),
            QuarantineError::ScannerUnavailable => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
        };
        Self::new(status, code, error.to_string())
    }
}

pub(super) fn not_found() -> Problem {
    QuarantineError::NotFound.into()
}

/// Parses [`HeldMessageView::id`].
pub(in crate::api) fn parse_id(id: &str) -> Result<(MailboxId, Uid), Problem> {
    let parse =
        |(mailbox, uid): (&str, &str)| Some((MailboxId(mailbox.parse().ok()?), uid.parse().ok()?));
    id.split_once('-').and_then(parse).ok_or_else(not_found)
}

pub(in crate::api) fn view(quarantine: &Quarantine, held: &HeldMessage) -> HeldMessageView {
    let (reason, detail) = match held.record.reason.clone() {
        HoldReason::SpamScore(points) => (HoldReasonKind::Spam, format_points(points)),
        HoldReason::DmarcPolicy(domain) => (HoldReasonKind::Dmarc, domain),
        HoldReason::Spf(domain) => (HoldReasonKind::Spf, domain),
        HoldReason::MailRule(name) => (HoldReasonKind::Rule, name),
        HoldReason::Attachment(name) => (HoldReasonKind::Attachment, name),
        HoldReason::Virus(name) => (HoldReasonKind::Virus, name),
        HoldReason::Moderation(_) => (HoldReasonKind::Moderation, quarantine.recipient(held)),
        HoldReason::NotScanned => (HoldReasonKind::Unscanned, String::new()),
    };
    HeldMessageView {
        id: format!("{}-{}", held.mailbox.0.simple(), held.uid),
        tracking_id: log_id(held.record.release),
        recipient: quarantine.recipient(held),
        sender: held.summary.sender.clone(),
        subject: held.summary.subject.clone(),
        size: held.size,
        received: held.received.0,
        expires: quarantine.expiry(held).0,
        reason,
        detail,
        self_service: quarantine.is_self_service(held),
    }
}

/// Lists the visible messages of these mailboxes that match the filter.
pub(super) async fn list(
    quarantine: &Quarantine,
    mailboxes: Vec<MailboxId>,
    filter: &QuarantineFilter,
    is_visible: impl Fn(&HeldMessage) -> bool,
) -> Result<HeldMessageList, Problem> {
    let search = fold_case(&validate::line("search", &filter.search)?);
    let matches = |one: &HeldMessageView| {
        let texts = [&one.recipient, &one.sender, &one.subject, &one.detail, &one.tracking_id];
        texts.into_iter().any(|text| fold_case(text).contains(&search))
    };
    let mut found = HeldMessageList { items: Vec::new(), total: 0, incomplete: false };
    for mailbox in mailboxes {
        let Ok(all) = quarantine.list(mailbox).await else {
            found.incomplete = true;
            continue;
        };
        let visible = all.iter().rev().filter(|held| is_visible(held));
        let before = found.items.len();
        found.items.extend(visible.map(|held| view(quarantine, held)).filter(matches));
        found.total += found.items.len() - before;
        found.items.sort_by_key(|one| Reverse(one.received));
        found.items.truncate(filter.limit.unwrap_or(DEFAULT_LIMIT).min(MAX_LIMIT));
    }
    Ok(found)
}

pub(in crate::api) async fn preview(
    quarantine: &Quarantine,
    held: &HeldMessage,
    by: &Requester,
) -> Result<Json<HeldMessagePreview>, Problem> {
    let HeldPreview { text, attachments } = quarantine.preview(held, by).await?;
    Ok(Json(HeldMessagePreview { message: view(quarantine, held), text, attachments }))
}
