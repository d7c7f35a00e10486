//! The Compare operation (RFC 4511 §4.10).

use ldap3_proto::proto::{LdapFilter, LdapResultCode as Code};

use crate::{
    compile::compile,
    dn::Dn,
    entry::EntryView,
    tree::{DirectoryTree, TreeNode},
};

/// Returns the result code and the diagnostic message.
pub(super) fn compare(
    tree: &DirectoryTree,
    request: &ldap3_proto::proto::LdapCompareRequest,
) -> (Code, &'static str) {
    let Some(node) = Dn::parse(&request.dn).and_then(|name| tree.resolve(&name)) else {
        return (Code::NoSuchObject, "no such entry");
    };
    let TreeNode::Leaf(entry) = node else {
        return (Code::UnwillingToPerform, "compare is supported only for address book entries");
    };
    let Ok(value) = String::from_utf8(request.val.clone()) else {
        return (Code::InvalidAttributeSyntax, "the value is not text");
    };
    let filter = LdapFilter::Equality(request.atype.clone(), value);
    match compile(&filter, tree).and_then(|f| f.matches(&EntryView::Account(entry.view()), tree)) {
        Some(true) => (Code::CompareTrue, ""),
        Some(false) => (Code::CompareFalse, ""),
        None => (Code::NoSuchAttribute, "no such attribute"),
    }
}
