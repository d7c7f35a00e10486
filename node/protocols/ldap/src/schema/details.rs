//! Computes the telephone numbers, address parts and manager of an account.

use posthouse_directory::{AccountView, AddressParts, NumberKind};

use super::values::single_value;
use crate::tree::DirectoryTree;

/// Returns all numbers of a kind, the main one first. Telephones ask only for the main attributes,
/// so these have the further numbers too.
pub(super) fn numbers(entry: &AccountView<'_>, kind: NumberKind) -> Vec<String> {
    let numbers = entry.numbers().filter(|(own, _)| *own == kind).map(|(_, number)| number.trim());
    numbers.filter(|number| !number.is_empty()).map(str::to_owned).collect()
}

/// Returns the numbers of a kind that Active Directory has in its `other` attributes.
pub(super) fn further_numbers(entry: &AccountView<'_>, kind: NumberKind) -> Vec<String> {
    let further = entry.details().numbers.into_iter().filter(|(own, _)| *own == kind);
    // The details hold the main extension too.
    let further = further.skip(usize::from(kind == NumberKind::Extension));
    further.flat_map(|(_, number)| single_value(number)).collect()
}

pub(super) fn address_part<'a>(
    entry: &AccountView<'a>,
    part: impl Fn(&AddressParts<&'a str>) -> &'a str,
) -> Vec<String> {
    single_value(part(&entry.details().address))
}

pub(super) fn manager(entry: &AccountView<'_>, tree: &DirectoryTree) -> Vec<String> {
    let manager = tree.directory.manager(entry.id, tree.domain);
    manager.iter().map(|manager| tree.dn(&manager.view())).collect()
}
