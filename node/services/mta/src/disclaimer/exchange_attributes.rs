//! Detects the `%%Attribute%%` placeholders of a template that was copied from Exchange.

/// The attributes of Exchange's disclaimers, in lower case, with the placeholder that replaces each.
const EQUIVALENTS: [(&str, &str); 21] = [
    ("displayname", "name"),
    ("firstname", "given_name"),
    ("lastname", "surname"),
    ("email", "mail"),
    ("windowsemailaddress", "mail"),
    ("title", "title"),
    ("department", "department"),
    ("company", "company"),
    ("office", "office"),
    ("phone", "phone"),
    ("phonenumber", "phone"),
    ("mobilenumber", "mobile"),
    ("mobilephone", "mobile"),
    ("fax", "fax"),
    ("faxnumber", "fax"),
    ("street", "postal_address"),
    ("streetaddress", "postal_address"),
    ("city", "postal_address"),
    ("state", "postal_address"),
    ("postalcode", "postal_address"),
    ("zipcode", "postal_address"),
];

/// Checks that a template has no Exchange attributes, which recipients would see as they are. The
/// error names each with its replacement.
pub fn reject_exchange_attributes(text: &str) -> Result<(), String> {
    let pieces: Vec<_> = text.split("%%").collect();
    let is_name = |name: &&str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric())
    };
    let mut remedies = Vec::new();
    for name in pieces.windows(3).map(|three| three[1]).filter(is_name) {
        let known = EQUIVALENTS.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        let remedy = match known {
            Some((_, placeholder)) => format!("replace %%{name}%% with {{{placeholder}}}"),
            None => format!("remove %%{name}%%, which has no equivalent"),
        };
        if !remedies.contains(&remedy) {
            remedies.push(remedy);
        }
    }
    match remedies.is_empty() {
        true => Ok(()),
        false => Err(format!("Exchange attributes are not filled in: {}", remedies.join("; "))),
    }
}
