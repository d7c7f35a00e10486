//! Recognises secrets, which must not reach the address book even if the bind account can read them.

/// Parts of the names of attributes that hold passwords, their hashes, keys or recovery data, in
/// Active Directory, Open Directory, Samba, FreeIPA and the Kerberos schemas.
const SECRET_NAME_PARTS: &[&str] = &[
    "authauthority",
    "credential",
    "dpapi",
    "hash",
    "kerberoskeys",
    "keymaterial",
    "keypackage",
    "krb5key",
    "krbextradata",
    "krbmkey",
    "otpkey",
    "passphrase",
    "passwd",
    "password",
    "pkcs12",
    "principalkey",
    "privatekey",
    "pwd",
    "secret",
    "trustauth",
];

/// Returns whether an attribute is known to hold a secret.
pub(crate) fn is_secret_attribute(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace(['-', '_'], "").replace("secretary", "");
    SECRET_NAME_PARTS.iter().any(|part| name.contains(part))
}

/// Returns whether a value has the form `{SCHEME}hash` (RFC 2307 §5.3).
pub(super) fn is_password_hash(value: &str) -> bool {
    let is_scheme = |text: &str| {
        text.starts_with(|c: char| c.is_ascii_alphabetic())
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'))
    };
    let parts = value.strip_prefix('{').and_then(|rest| rest.split_once('}'));
    parts.is_some_and(|(scheme, hash)| is_scheme(scheme) && !hash.is_empty())
}
