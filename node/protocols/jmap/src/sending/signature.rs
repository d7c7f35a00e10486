//! The signatures that apply to users who have set none: that of a team inbox, else the domain's.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_directory::{Account, AccountId, Disclaimer};
use posthouse_mailbox::team::TeamSignature;
use posthouse_mta::disclaimer::{RenderedDisclaimer, SenderFields};

use super::string_property;
use crate::{
    codec::{Object, SetError},
    server::JmapContext,
};

const MAX_TEXT_SIGNATURE_LEN: usize = 8 << 10;
const MAX_HTML_SIGNATURE_LEN: usize = 48 << 10;

/// Checks the types and sizes of `textSignature` and `htmlSignature`.
pub(crate) fn check_signatures(given: &Object) -> Result<(), SetError> {
    for (name, max) in
        [("textSignature", MAX_TEXT_SIGNATURE_LEN), ("htmlSignature", MAX_HTML_SIGNATURE_LEN)]
    {
        if string_property(given, name)?.len() > max {
            return Err(SetError::invalid_property(
                name,
                format!("the value exceeds the limit of {max} bytes"),
            ));
        }
    }
    Ok(())
}

/// Returns the signatures of the shared mailboxes among `authors`. A mailbox that cannot be read
/// counts as having none, because it must not keep its members from sending.
pub(super) async fn team_signatures(
    context: &JmapContext,
    authors: BTreeSet<AccountId>,
) -> BTreeMap<AccountId, TeamSignature> {
    let mut all = BTreeMap::new();
    for author in authors {
        if context.directory.account(author).is_some_and(|one| one.is_shared_mailbox())
            && let Ok(Some(signature)) =
                TeamSignature::load(&context.directory, &context.stores, author).await
        {
            all.insert(author, signature);
        }
    }
    all
}

/// Returns the text and the HTML of a team's signature for one member, by the rules for disclaimers.
pub(super) fn fill_team_signature(
    TeamSignature { text, html }: &TeamSignature,
    sender: &Account,
    address: &str,
) -> (String, String) {
    let template = Disclaimer { text: text.clone(), html: html.clone(), ..Disclaimer::default() };
    let filled = RenderedDisclaimer::new(&template, &SenderFields::of(sender, address));
    // A signature without HTML stays plain text.
    (filled.text.replace("\r\n", "\n"), if html.is_empty() { String::new() } else { filled.html })
}

/// The values of the placeholders in a domain's signature.
pub(super) struct Placeholders([(&'static str, String); 6]);

impl Placeholders {
    pub(super) fn new(sender: &Account, address: &str) -> Self {
        let person = sender.user().map(|user| user.person.clone()).unwrap_or_default();
        Self([
            ("{name}", sender.display_name_or_login().to_owned()),
            ("{title}", person.title),
            ("{phone}", person.phone),
            ("{mail}", address.to_owned()),
            ("{company}", person.company),
            ("{department}", person.department),
        ])
    }

    /// Omits a line if it has placeholders and all of them are empty.
    pub(super) fn fill_text(&self, template: &str) -> String {
        let fill = |line: &str| {
            let used: Vec<_> = self.0.iter().filter(|(field, _)| line.contains(field)).collect();
            let filled = used
                .iter()
                .fold(line.to_owned(), |line, (field, value)| line.replace(field, value));
            (used.is_empty() || used.iter().any(|(_, value)| !value.is_empty())).then_some(filled)
        };
        template.lines().filter_map(fill).collect::<Vec<_>>().join("\n")
    }
}
