//! Determines what the import of a member table does. The preview and the import share this plan.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{ListMemberTable, MemberImportPreview};
use posthouse_mta::List;
use posthouse_table_import::member_table::MemberTable;
use uuid::Uuid;

use super::{find_modifiable, recipient};
use crate::{
    Caller, HttpContext, Input, Problem, api::imports::MAX_TABLE_BYTES, problem::PathParams,
    validate,
};

/// Returns the result that an import would have for each line of a table. This operation changes
/// nothing.
#[operation(POST "/mailing-lists/{id}/members/preview", ChangeAccounts, max_body = MAX_TABLE_BYTES,
    tag = "groups")]
async fn preview_mailing_list_members(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ListMemberTable>,
) -> Result<Json<MemberImportPreview>, Problem> {
    let list = find_modifiable(&context, &caller, id)?;
    plan(&context, &caller, &list, &input.csv).map(Json)
}

pub(super) fn plan(
    context: &HttpContext,
    caller: &Caller,
    list: &List,
    text: &str,
) -> Result<MemberImportPreview, Problem> {
    let mut table = MemberTable::parse(text).map_err(|text| Problem::invalid("csv", text))?;
    for member in table.rows.iter_mut().filter_map(|row| row.member.as_mut().ok()) {
        member.address = list.canonical(&recipient(context, caller, "csv", &member.address)?);
        member.name = validate::line("csv", &member.name)?;
    }
    Ok(table.preview(list))
}
