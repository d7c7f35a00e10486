//! `CalendarEvent/forward`, which is an extension.

use posthouse_calendar::ForwardRequest;
use serde::Deserialize;

use super::{
    kind::{RecordId, RecordKind},
    lookup::find_object,
    proposals::{MAX_COMMENT_LEN, response},
};
use crate::{
    codec::{MethodError, Object, SetError, parse_arguments},
    server::{MethodCall, MethodResult},
};

const MAX_RECIPIENTS: usize = 100;

#[derive(Deserialize)]
struct Arguments {
    id: String,
    to: Vec<String>,
    comment: Option<String>,
}

pub(super) async fn forward(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let arguments = parse_arguments::<Arguments>(&arguments)?;
    if !(1..=MAX_RECIPIENTS).contains(&arguments.to.len()) {
        let reason = format!("to must list between 1 and {MAX_RECIPIENTS} email addresses");
        return Err(MethodError::invalid_arguments(reason));
    }
    if arguments.comment.as_ref().is_some_and(|comment| comment.len() > MAX_COMMENT_LEN) {
        return Err(MethodError::invalid_arguments("the comment is too long"));
    }
    Ok(response(send(call, arguments).await))
}

async fn send(call: &MethodCall, arguments: Arguments) -> Result<(), SetError> {
    let id = RecordId::parse(call.resolve_id(&arguments.id)).ok_or_else(SetError::not_found)?;
    if id.recurrence_id.is_some() {
        return Err(SetError::forbidden("Only a whole series can be forwarded."));
    }
    let service = &call.context.calendar_service;
    let views = call.folder_views(RecordKind::Event).await?;
    let found = find_object(service, &views, RecordKind::Event, id.object).await?;
    let (view, object) = found.ok_or_else(SetError::not_found)?;
    let comment = arguments.comment.unwrap_or_default();
    let request = ForwardRequest { object, to: arguments.to, comment };
    Ok(service.forward_meeting(&call.viewer.identity.account, view, request).await?)
}
