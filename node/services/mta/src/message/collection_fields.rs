//! The internal header fields in which mail collection passes facts to the queue. The filter removes
//! such fields from incoming mail, so only this server can have written them.

use std::fmt::Write;

use posthouse_directory::AccountId;
use posthouse_mime::Header;

/// Marks mail that has waited at the provider for long.
const OLD_FIELD: &str = "X-Posthouse-Collected-Late";
/// Names a user by id, and one of that user's addresses at the provider.
const ADDRESS_FIELD: &str = "X-Posthouse-Collected-For";

/// Returns the fields with their line endings.
pub(crate) fn format(is_old: bool, addresses: &[(AccountId, String)]) -> String {
    let mut fields = String::new();
    if is_old {
        let _ = write!(fields, "{OLD_FIELD}: yes\r\n");
    }
    for (user, address) in addresses.iter().filter(|(_, one)| !one.contains(char::is_control)) {
        let _ = write!(fields, "{ADDRESS_FIELD}: {} {address}\r\n", user.0);
    }
    fields
}

pub(crate) fn is_old(header: &Header<'_>) -> bool {
    header.all(OLD_FIELD).next().is_some()
}

/// Returns a user's addresses at the provider.
pub(crate) fn addresses_of(header: &Header<'_>, user: AccountId) -> Vec<String> {
    let prefix = format!("{} ", user.0);
    let address = |field| Some(header.text(&field).trim().strip_prefix(&prefix)?.to_owned());
    header.all(ADDRESS_FIELD).filter_map(address).collect()
}
