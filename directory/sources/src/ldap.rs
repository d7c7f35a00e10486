//! Reads Open Directory, OpenLDAP, 389-ds, FreeIPA and other directories with standard LDAP only.
//!
//! Changes are detected by modifyTimestamp (RFC 4512 §3.4.2), which is tracked per server and
//! queried with an overlap. Deletions are detected by listing all keys. If a directory has no
//! modifyTimestamp, every sync is a full sync.

mod disabled_group;
mod mapping;
mod reader;

pub(crate) use reader::LdapReader;
