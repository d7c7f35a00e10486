//! Names what a reset of a password leaves in place. Most resets are routine, so ending these
//! settings is left to [`super::secure`].

use std::collections::BTreeSet;

use posthouse_api_types::{AccessEntry, AccessKind, Procedure};
use uuid::Uuid;

use super::{Case, Found, ProcedureContext};
use crate::forwards::ANY_ADDRESS;

/// Tells the user and the administrators of the external forwards and granted rights, if any.
pub(crate) async fn report_lasting_access(context: &ProcedureContext<'_>, id: Uuid) {
    // Nobody signs in to the accounts that have no case.
    let Ok(case) = Case::open(context, id, Procedure::Secure) else { return };
    let forwards = match case.mail_settings().await {
        Ok(found) => external_addresses(found),
        Err(_) => vec![ANY_ADDRESS.to_owned()],
    };
    let rights = case.granted_rights().await;
    let [delegates, shares, calendars] =
        [AccessKind::Delegate, AccessKind::Share, AccessKind::PublishedCalendar].map(|kind| {
            let entries = rights.iter().map(|found| &found.entry);
            entries.filter(|entry| entry.kind == kind).map(describe).collect::<Vec<_>>()
        });
    if !forwards.is_empty() || !rights.is_empty() {
        let mta = context.mta;
        mta.notify_lasting_access(&case.user, &forwards, &delegates, &shares, &calendars).await;
    }
}

fn external_addresses(found: Vec<Found>) -> Vec<String> {
    let external = found.into_iter().filter(|found| found.entry.external);
    let addresses: BTreeSet<String> = external.flat_map(|found| found.entry.addresses).collect();
    addresses.into_iter().collect()
}

/// Names the grantee and the folder of a right, as far as it has them.
fn describe(entry: &AccessEntry) -> String {
    match (entry.addresses.first(), entry.name.as_str()) {
        (None, folder) => folder.to_owned(),
        (Some(grantee), "") => grantee.clone(),
        (Some(grantee), folder) => format!("{grantee} ({folder})"),
    }
}
