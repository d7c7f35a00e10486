//! ParticipantIdentity methods.

use serde_json::{Value, json};

use super::{folders::state_of, lookup::digest};
use crate::{
    codec::{ChangesRequest, GetRequest, Object},
    server::{MethodCall, MethodResult},
};

fn identity_records(call: &MethodCall) -> Vec<Value> {
    let owner = &call.account.owner;
    let identity = |(at, address): (usize, String)| {
        json!({
            "id": format!("i{}", digest(&address)), "name": owner.display_name_or_login(),
            "calendarAddress": format!("mailto:{address}"), "isDefault": at == 0,
        })
    };
    call.context
        .calendar_service
        .addresses(owner.id)
        .into_iter()
        .enumerate()
        .map(identity)
        .collect()
}

pub(super) async fn get_identities(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let all = identity_records(call);
    Ok(GetRequest::parse(&arguments)?.response(&state_of(&all), all))
}

pub(super) async fn changes(call: &mut MethodCall, arguments: Object) -> MethodResult {
    ChangesRequest::parse(&arguments)?.unchanged_response(&state_of(&identity_records(call)))
}
