//! Determines what the import of a member table does.

use std::collections::HashMap;

use posthouse_api_types::{MemberImportPreview, MemberImportRow, MemberImportState};
use posthouse_directory::MemberStatus;
use posthouse_mta::List;

use super::member_table::{MemberRow, MemberTable, stricter};

impl MemberTable {
    /// Returns the result of each row. The addresses must be in the list's canonical form.
    pub fn preview(self, list: &List) -> MemberImportPreview {
        let mut statuses = HashMap::new();
        for member in self.rows.iter().filter_map(|row| row.member.as_ref().ok()) {
            let status = statuses.entry(member.address.clone()).or_insert(member.status);
            *status = stricter(*status, member.status);
        }
        let rows = self.rows.into_iter().map(|row| plan_row(list, row, &mut statuses)).collect();
        MemberImportPreview { unknown_columns: self.unknown_columns, rows }
    }
}

/// The first row of each address takes its status out of `statuses`.
fn plan_row(
    list: &List,
    MemberRow { line, member }: MemberRow,
    statuses: &mut HashMap<String, MemberStatus>,
) -> MemberImportRow {
    use MemberImportState::{Bad, Duplicate, Exists, New, OptedOut};
    let member = match member {
        Ok(member) => member,
        Err(error) => {
            return MemberImportRow {
                line,
                address: error.address().unwrap_or_default().to_owned(),
                name: String::new(),
                status: None,
                state: Bad,
                problem: error.to_string(),
            };
        }
    };
    let status = statuses.remove(&member.address);
    let (state, problem) = match (status, list.status(&member.address)) {
        _ if member.address == list.address => (Bad, "a mailing list cannot be its own member"),
        (None, _) => (Duplicate, ""),
        (Some(wanted), Some(MemberStatus::Subscribed)) if wanted != MemberStatus::Subscribed => {
            (Exists, "the address stays subscribed: remove it if the file is correct")
        }
        (_, Some(_)) => (Exists, ""),
        (Some(MemberStatus::Unsubscribed), None) => (OptedOut, ""),
        (Some(_), None) => (New, ""),
    };
    MemberImportRow {
        line,
        address: member.address,
        name: member.name,
        status,
        state,
        problem: problem.to_owned(),
    }
}
