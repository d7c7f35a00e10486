//! The finding about addresses that several accounts have.

use posthouse_accounts::address_claims::owner_label;
use posthouse_alerts::{Finding, kind};
use posthouse_directory::{AddressOwner, Directory};

/// The maximum number of addresses that are reported individually.
const MAX_ADDRESSES: usize = 5;

/// The findings share a subject, so they raise one alert.
pub(super) fn conflicts(directory: &Directory) -> Vec<Finding> {
    let remedy = "Under Accounts › Aliases, choose the owner or convert the alias into the user's \
        forwarding, or run posthouse alias conflicts.";
    let describe = |owners: &Vec<AddressOwner>| {
        let address = directory.full_address(&owners.first()?.address);
        let accounts = owners.iter().filter_map(|owner| directory.account(owner.account));
        let labels: Vec<_> = accounts.map(|account| owner_label(directory, &account)).collect();
        Some(format!("{address} has several owners: {}", labels.join(", ")))
    };
    let shared = directory.shared_addresses();
    let omitted = shared.len().saturating_sub(MAX_ADDRESSES);
    let more = (omitted > 0).then(|| format!("{omitted} more addresses have several owners"));
    let messages = shared.iter().take(MAX_ADDRESSES).filter_map(describe).chain(more);
    messages.map(|message| Finding::new(kind::ADDRESS_TAKEN, "", message, remedy)).collect()
}
