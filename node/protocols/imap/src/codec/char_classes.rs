//! The character classes of the formal syntax (RFC 9051 §9).

/// atom-specials are `(`, `)`, `{`, SP, CTL, `%`, `*`, `"`, `\`, `]`.
pub(super) const fn is_atom_char(byte: u8) -> bool {
    matches!(byte, 0x21..=0x7e)
        && !matches!(byte, b'(' | b')' | b'{' | b'%' | b'*' | b'"' | b'\\' | b']')
}

pub(super) const fn is_astring_char(byte: u8) -> bool {
    is_atom_char(byte) || byte == b']'
}

/// Returns whether the byte is accepted in an unquoted mailbox name. LIST wildcards are accepted
/// too.
pub(super) const fn is_name_char(byte: u8) -> bool {
    is_astring_char(byte) || matches!(byte, b'%' | b'*') || byte >= 0x80
}

/// Returns whether the byte is accepted in an unquoted user name or password. The check is lenient,
/// because some clients fail to quote special characters.
pub(super) const fn is_login_char(byte: u8) -> bool {
    byte > b' ' && byte != 0x7f
}
