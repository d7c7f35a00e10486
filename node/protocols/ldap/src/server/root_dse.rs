//! The root DSE (RFC 4512 §5.1), which tells clients what the server supports.

use ldap3_proto::proto::OID_WHOAMI;
use posthouse_auth::LoginOrigin;

use super::LdapContext;
use crate::{
    controls,
    schema::generalized_time,
    session::{CANCEL, START_TLS},
    tree::{DirectoryTree, SCHEMA_DN, StaticEntry},
};

/// The supported features: all operational attributes with `+` (RFC 3673), and absolute true and
/// false filters (RFC 4526).
const FEATURES: &[&str] = &["1.3.6.1.4.1.4203.1.5.1", "1.3.6.1.4.1.4203.1.5.3"];

/// Returns the root DSE for a connection.
pub(super) fn root_dse(context: &LdapContext, origin: &LoginOrigin, tls: bool) -> StaticEntry {
    let texts = |list: &[&str]| list.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let extensions: &[&str] =
        if tls { &[OID_WHOAMI, CANCEL] } else { &[START_TLS, OID_WHOAMI, CANCEL] };
    let directory = &context.directory;
    let base = DirectoryTree::new(directory).base;
    let now = generalized_time(directory.environment().clock.now());
    StaticEntry {
        dn: String::new(),
        attributes: vec![
            ("objectClass", texts(&["top"])),
            ("namingContexts", vec![base.clone()]),
            ("defaultNamingContext", vec![base]),
            ("currentTime", vec![now]),
            ("subschemaSubentry", texts(&[SCHEMA_DN])),
            ("supportedLDAPVersion", texts(&["3"])),
            ("supportedControl", controls::supported().map(str::to_owned).collect()),
            ("supportedExtension", texts(extensions)),
            ("supportedFeatures", texts(FEATURES)),
            ("supportedSASLMechanisms", texts(&context.authenticator.offered_mechanisms(origin))),
        ],
    }
}
