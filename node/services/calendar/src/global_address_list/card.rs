//! Generates the vCard of a directory entry.

use std::borrow::Cow;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{
    AccountId, AccountKindView, AccountOriginView, AccountView, CertificateDigest, Directory,
    DomainId, NumberKind, PersonDetails, ResourceKind,
};
use posthouse_groupware::{escape_text, fold_lines, js::CardSearchText};

const LAST_LINE: &str = "END:VCARD\r\n";

/// A card that is generated from a directory entry.
pub struct DirectoryCard {
    /// The account that the card describes.
    pub id: AccountId,
    /// The last segment of the card's path.
    pub name: String,
    /// The vCard data without the certificates, which are too large to cache.
    pub text: String,
    /// The modification time, in seconds since the Unix epoch.
    pub modified: i64,
    pub search_text: CardSearchText,
    /// The account and the display name of the person's manager.
    pub manager: Option<(AccountId, String)>,
    certificates: Option<CertificateDigest>,
}

impl DirectoryCard {
    /// `within` is the domain to which the viewer's address list is restricted, if any.
    pub(super) fn new(
        directory: &Directory,
        view: &AccountView<'_>,
        within: Option<DomainId>,
    ) -> Self {
        let is_mapped = view.origin != AccountOriginView::Local;
        let manager = is_mapped.then(|| directory.manager(view.id, within)).flatten();
        let manager = manager.map(|entry| (entry.id(), display_name(&entry.view()).to_owned()));
        let details = view.details();
        Self {
            id: view.id,
            name: format!("{}.vcf", view.id.0),
            text: card_text(view, &details, manager.as_ref().map(|(_, name)| name.as_str())),
            modified: i64::try_from(view.changed.0 / 1000).unwrap_or(0),
            search_text: search_text(view, &details),
            manager,
            certificates: details.certificates.digest(),
        }
    }

    /// Returns the ETag, which is a hash of the content.
    pub fn etag(&self) -> String {
        let mut hash = blake3::Hasher::new();
        self.add_to_hash(&mut hash);
        format!("\"{}\"", hash.finalize().to_hex().get(..32).unwrap_or_default())
    }

    pub(super) fn add_to_hash(&self, hash: &mut blake3::Hasher) {
        hash.update(self.text.as_bytes());
        if let Some(digest) = &self.certificates {
            hash.update(digest);
        }
    }

    pub(super) fn has_same_content(&self, other: &Self) -> bool {
        self.text == other.text && self.certificates == other.certificates
    }

    pub fn has_certificates(&self) -> bool {
        self.certificates.is_some()
    }

    /// Returns the whole vCard, given the result of [`crate::CalendarService::certificates`].
    pub fn text_with(&self, certificates: &[Vec<u8>]) -> Cow<'_, str> {
        if certificates.is_empty() {
            return Cow::Borrowed(&self.text);
        }
        let mut lines = Lines(self.text.strip_suffix(LAST_LINE).unwrap_or_default().to_owned());
        for der in certificates {
            lines.add("KEY;ENCODING=b;TYPE=X509", &STANDARD.encode(der));
        }
        Cow::Owned(lines.0 + LAST_LINE)
    }
}

struct Lines(String);

impl Lines {
    /// Adds a property unless it is empty.
    fn add(&mut self, name: &str, value: &str) {
        if value.bytes().any(|byte| byte != b';') {
            self.0 += &fold_lines(&[format!("{name}:{value}")]);
        }
    }

    fn add_text(&mut self, name: &str, text: &str) {
        self.add_parts(name, &[text]);
    }

    fn add_parts(&mut self, name: &str, parts: &[&str]) {
        if parts.iter().any(|part| !part.is_empty()) {
            self.add(
                name,
                &parts.iter().map(|part| escape_text(part)).collect::<Vec<_>>().join(";"),
            );
        }
    }
}

fn display_name<'a>(view: &AccountView<'a>) -> &'a str {
    if view.display_name.is_empty() { view.name } else { view.display_name }
}

fn card_text(
    view: &AccountView<'_>,
    details: &PersonDetails<&str>,
    manager: Option<&str>,
) -> String {
    let (person, name) = (view.person(), escape_text(display_name(view)));
    let structured_name = match [person.surname, person.given_name] {
        ["", ""] => format!("{name};"),
        parts => parts.map(escape_text).join(";"),
    };
    let mut lines = Lines(format!(
        "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:{}\r\nFN:{name}\r\nN:{structured_name};;;\r\n",
        view.id.0
    ));
    view.addresses().for_each(|address| lines.add_text("EMAIL;TYPE=INTERNET,WORK", address));
    // An extension is also the business number of a person who has no other.
    for (kind, number) in view.numbers().filter(|one| *one != (NumberKind::Extension, person.phone))
    {
        lines.add_text(number_property(kind), number);
    }
    lines.add_text("TITLE", person.title);
    lines.add_parts("ORG", &[person.company, person.department]);
    let parts = &details.address;
    let street = if parts.is_known() { parts.street } else { person.postal_address };
    let address = ["", "", street, parts.city, parts.state, parts.postal_code, parts.country];
    lines.add_parts("ADR;TYPE=WORK", &address);
    if let Some(manager) = manager {
        // vCard has no such property, so those of Microsoft and Apple are used.
        lines.add_text("X-MS-MANAGER", manager);
        lines.add_text("item1.X-ABRELATEDNAMES", manager);
        lines.add("item1.X-ABLabel", "_$!<Manager>!$_");
    }
    lines.add_text("NOTE", &details.attributes_text());
    if matches!(view.kind, AccountKindView::Group(_)) {
        lines.add("X-ADDRESSBOOKSERVER-KIND", "group");
        for member in view.members() {
            lines.add("X-ADDRESSBOOKSERVER-MEMBER", &format!("urn:uuid:{}", member.0));
        }
    }
    lines.0 + LAST_LINE
}

fn number_property(kind: NumberKind) -> &'static str {
    match kind {
        NumberKind::Business | NumberKind::Extension => "TEL;TYPE=WORK,VOICE",
        NumberKind::Mobile => "TEL;TYPE=CELL",
        NumberKind::Fax => "TEL;TYPE=WORK,FAX",
        NumberKind::Home => "TEL;TYPE=HOME",
    }
}

fn search_text(view: &AccountView<'_>, details: &PersonDetails<&str>) -> CardSearchText {
    let person = view.person();
    let kind = match &view.kind {
        AccountKindView::Group(_) => "group",
        AccountKindView::Resource(one) if one.kind == ResourceKind::Room => "location",
        AccountKindView::Resource(_) => "device",
        _ => "individual",
    };
    let members = view.members().map(|member| member.0.to_string()).collect();
    let attributes = details.attributes.iter().map(|(_, value)| *value);
    let fields = [
        vec![display_name(view), person.given_name, person.surname],
        view.addresses().collect(),
        view.numbers().map(|(_, number)| number).collect(),
        vec![person.company, person.department, person.title],
        attributes.collect(),
    ];
    CardSearchText::new(view.id.0.to_string(), kind, members, fields)
}
