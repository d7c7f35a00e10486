//! Disclaimers: validates a domain's templates, fills in the sender's directory fields and adds the
//! result to a message.

mod body;
mod exchange_attributes;
pub(crate) mod fuzz;
mod html_template;
mod quote;
mod splice;
#[cfg(test)]
mod tests;

use posthouse_directory::{Account, AccountId, Directory, Disclaimer, Person};
use posthouse_mime::{
    Header,
    compose::single_line,
    html::{escape_html, plain::to_html, to_text},
};

use crate::{inbound::mailing_lists::without_fields, message::may_be_resent, template};
pub use exchange_attributes::reject_exchange_attributes;
pub(crate) use quote::own_lines;

const DKIM_SIGNATURE: &str = "DKIM-Signature";

/// The reason why a message does not get its domain's disclaimer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SkipReason {
    #[error("the sender is exempt")]
    Exempt,
    #[error("the message has no external recipient")]
    Internal,
    #[error("it would identify the author on a mailing list that hides authors")]
    Anonymous,
    #[error("the message already contains it")]
    AlreadyPresent,
    #[error("the message is signed or encrypted")]
    Protected,
    #[error("the message is a meeting message")]
    Meeting,
    #[error("the message is a report")]
    Report,
    #[error("the message is in TNEF format (winmail.dat)")]
    Tnef,
    #[error("the message is resent")]
    Resent,
    #[error("the message has no text body")]
    NoText,
    #[error("the charset of the message is unsupported or wrongly declared")]
    Charset,
    #[error("the MIME structure of the message is malformed")]
    Malformed,
    #[error("all directory fields that it uses are empty for the sender")]
    Empty,
    #[error("the stored disclaimer is unreadable")]
    Unreadable,
}

/// The values of the placeholders for one sender. Each is a single line.
pub struct SenderFields([(&'static str, String); 12]);

impl SenderFields {
    /// Returns the fields of an account that sends from `address`.
    pub fn of(account: &Account, address: &str) -> Self {
        let person = account.user().map(|user| user.person.clone()).unwrap_or_default();
        Self::new(account.display_name_or_login(), address, &person)
    }

    pub fn new(name: &str, address: &str, person: &Person) -> Self {
        let fields: [(_, &str); 12] = [
            ("name", name),
            ("given_name", &person.given_name),
            ("surname", &person.surname),
            ("mail", address),
            ("title", &person.title),
            ("department", &person.department),
            ("company", &person.company),
            ("office", &person.office),
            ("phone", &person.phone),
            ("mobile", &person.mobile),
            ("fax", &person.fax),
            ("postal_address", &person.postal_address),
        ];
        let join_lines = |value: &str| value.trim().lines().collect::<Vec<_>>().join(", ");
        Self(fields.map(|(name, value)| (name, single_line(&join_lines(value)))))
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str())
    }

    fn escaped(&self) -> Self {
        let escape = |value: &str| escape_html(value).replace('\'', "&#39;");
        Self(self.0.each_ref().map(|(name, value)| (*name, escape(value))))
    }

    /// Returns whether a text has placeholders and all of them are empty.
    fn are_all_empty(&self, text: &str) -> bool {
        let mut values = template::placeholders(text).map(|name| self.get(name)).peekable();
        values.peek().is_some() && values.all(|value| value == Some(""))
    }

    /// Fills in a plain text template. A line is omitted if all its placeholders are empty.
    fn fill(&self, text: &str) -> String {
        let lines = source_lines(text).filter(|line| !self.are_all_empty(line));
        let lines: Vec<_> = lines.map(|line| self.fill_line(line)).collect();
        lines.join("\r\n").trim().to_owned()
    }

    /// Fills in one line. In a comma-separated list, an empty placeholder is omitted with its comma.
    fn fill_line(&self, line: &str) -> String {
        let mut filled = String::new();
        for (index, item) in line.split(", ").enumerate() {
            let text = template::fill(item, |name| self.get(name));
            let first = item.strip_prefix('{').and_then(|rest| rest.split_once('}'));
            // Only markup may follow the placeholder, as in `<b>{name}, {title}</b>`.
            let is_empty = first.is_some_and(|(name, _)| self.get(name) == Some(""))
                && (text.is_empty() || text.starts_with("</"));
            if index > 0 && !is_empty && !filled.is_empty() {
                filled.push_str(", ");
            }
            filled.push_str(&text);
        }
        filled
    }
}

fn source_lines(template: &str) -> impl Iterator<Item = &str> {
    template.lines().flat_map(|line| line.split('\r')).map(str::trim_end)
}

/// Checks that a template uses only known placeholders.
pub fn validate_placeholders(text: &str) -> Result<(), String> {
    let fields = SenderFields::new("", "", &Person::default());
    let Some(unknown) = template::placeholders(text).find(|name| fields.get(name).is_none()) else {
        return Ok(());
    };
    let known = template::list(fields.0.iter().map(|(name, _)| *name));
    Err(format!("{{{unknown}}} is not a placeholder; the placeholders are {known}"))
}

/// Checks that an HTML template can be inserted into the body of another document.
pub fn validate_html(html: &str) -> Result<(), String> {
    validate_placeholders(html)?;
    let lower = html.to_ascii_lowercase();
    let mut tags = lower.split('<').skip(1).filter_map(|tag| {
        tag.trim_start_matches('/').split(|c: char| !c.is_ascii_alphanumeric()).next()
    });
    let forbidden = ["html", "head", "body", "meta", "base", "link", "style", "script"];
    if let Some(tag) = tags.find(|tag| forbidden.contains(tag)) {
        return Err(format!(
            "<{tag}> is not allowed, because the disclaimer becomes part of the sender's HTML \
             document; use only elements of the body, with style attributes"
        ));
    }
    let compact = lower.replace(|c: char| c.is_whitespace() || matches!(c, '"' | '\''), "");
    if ["src=data:", "src=cid:"].iter().any(|source| compact.contains(source)) {
        return Err("embedded images are not supported; refer to an image by its HTTPS URL".into());
    }
    Ok(())
}

/// A disclaimer with the fields of one sender filled in. Its lines are separated by CRLF.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenderedDisclaimer {
    pub text: String,
    pub html: String,
}

impl RenderedDisclaimer {
    pub fn new(disclaimer: &Disclaimer, fields: &SenderFields) -> Self {
        let mut text = fields.fill(&disclaimer.text);
        let mut html = html_template::fill(&fields.escaped(), &disclaimer.html);
        if text.is_empty() {
            text = to_text(&html);
        } else if html.is_empty() {
            html = to_html(&text, None);
        }
        Self { text, html }
    }

    /// Works like [`Self::add_to`], and removes the DKIM signatures that the change invalidates.
    pub(crate) fn add_and_unsign(&self, message: &[u8]) -> Result<Vec<u8>, SkipReason> {
        let changed = self.add_to(message)?;
        if !has_dkim_signature(&Header::parse(&changed)) {
            return Ok(changed);
        }
        Ok(without_fields(&changed, |field| field.is(DKIM_SIGNATURE)))
    }
}

/// The enabled disclaimer that applies to a submitted message.
pub(crate) struct SelectedDisclaimer {
    pub(crate) rendered: RenderedDisclaimer,
    pub(crate) external_only: bool,
    /// Whether the templates use directory fields of the sender.
    pub(crate) is_personal: bool,
}

fn has_dkim_signature(header: &Header<'_>) -> bool {
    header.all(DKIM_SIGNATURE).next().is_some()
}

/// Spares the message of an external author, because this server cannot sign it again. Any user can
/// add these fields, so they count for nothing if an author is local.
fn check_external_author(directory: &Directory, header: &Header<'_>) -> Result<(), SkipReason> {
    let mut hosts = header.addresses("From").filter_map(|author| author.host);
    if hosts.any(|host| directory.domain_by_name(&host).is_some()) {
        Ok(())
    } else if may_be_resent(header) {
        Err(SkipReason::Resent)
    } else if has_dkim_signature(header) {
        Err(SkipReason::Protected)
    } else {
        Ok(())
    }
}

/// Returns the disclaimer that the account rules give the From address's owner, or else that of the
/// From domain, with the owner's fields. The submitting user stands in if the address has no owner
/// or is not in a local domain. The message is exempt if either account is.
pub(crate) fn select(
    directory: &Directory,
    user: AccountId,
    message: &[u8],
) -> Result<Option<SelectedDisclaimer>, SkipReason> {
    let header = Header::parse(message);
    let from = header.addresses("From").find_map(|one| one.mailbox.zip(one.host));
    let Some((local_part, host)) = from else { return Ok(None) };
    let user = directory.account(user);
    let domain = directory.domain_by_name(&host).map(|domain| domain.id);
    let Some(domain) = domain.or(user.as_ref().map(|user| user.domain)) else { return Ok(None) };
    let stored = directory.get::<Disclaimer>(domain).map_err(|_| SkipReason::Unreadable)?;
    let address = format!("{local_part}@{host}");
    let owner = directory.address_owner(&address);
    let author = owner.iter().chain(&user).find(|account| account.user().is_some());
    let outcome = author.map(|author| directory.rule_outcome(author.id)).transpose();
    let outcome = outcome.map_err(|_| SkipReason::Unreadable)?.unwrap_or_default();
    let disclaimer = stored.unwrap_or_default().replaced_by(outcome.disclaimer());
    if !disclaimer.enabled {
        return Ok(None);
    }
    let mut senders = owner.iter().chain(&user);
    if senders.any(|sender| directory.is_listed(sender.id, &disclaimer.exempt_senders)) {
        return Err(SkipReason::Exempt);
    }
    check_external_author(directory, &header)?;
    let fields = match owner.or(user) {
        Some(author) => SenderFields::of(&author, &address),
        None => SenderFields::new("", &address, &Person::default()),
    };
    let rendered = RenderedDisclaimer::new(&disclaimer, &fields);
    let is_personal = [&disclaimer.text, &disclaimer.html]
        .iter()
        .any(|text| template::placeholders(text).next().is_some());
    Ok(Some(SelectedDisclaimer { rendered, is_personal, external_only: disclaimer.external_only }))
}
