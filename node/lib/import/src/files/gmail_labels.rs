//! Maps Gmail labels to folders and flags. Google Takeout puts all mail in one file, with label
//! names in the language of the account.

use std::collections::HashSet;

use super::mbox::MboxMessage;
use crate::{FolderRole, SourceFlags};

/// The meaning of a system label.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SystemLabel {
    Folder(FolderRole, &'static str),
    Unread,
    Starred,
    Important,
    /// The label adds nothing to what the other labels say.
    Redundant,
}

/// The meaning of each position in [`Language::labels`].
const MEANINGS: [SystemLabel; 9] = [
    SystemLabel::Folder(FolderRole::Inbox, "INBOX"),
    SystemLabel::Folder(FolderRole::Sent, "Sent"),
    SystemLabel::Folder(FolderRole::Drafts, "Drafts"),
    SystemLabel::Folder(FolderRole::Trash, "Trash"),
    SystemLabel::Folder(FolderRole::Junk, "Junk"),
    SystemLabel::Unread,
    SystemLabel::Starred,
    SystemLabel::Important,
    SystemLabel::Redundant,
];

struct Language {
    name: &'static str,
    /// The first word of the labels for inbox categories.
    category: &'static str,
    /// The names that follow that word, in lower case and separated by `|`.
    categories: &'static str,
    /// The system labels in lower case. `|` separates alternative names.
    labels: [&'static str; MEANINGS.len()],
}

/// The languages whose labels are recognised in every file.
const DEFAULT_LANGUAGES: usize = 2;
#[rustfmt::skip]
static LANGUAGES: [Language; 9] = [
    Language { name: "English", category: "category",
        categories: "personal|primary|social|promotions|updates|forums|purchases|travel|bills|\
            finance|reservations",
        labels: [
        "inbox", "sent", "draft|drafts", "trash|bin", "spam",
        "unread", "starred", "important", "opened|archived"] },
    Language { name: "German", category: "kategorie",
        categories: "persönlich|privat|allgemein|soziale netzwerke|werbung|benachrichtigungen|\
            neuigkeiten|foren|käufe|einkäufe|reisen|rechnungen|finanzen",
        labels: [
        "posteingang", "gesendet", "entwurf|entwürfe", "papierkorb", "spam",
        "ungelesen", "markiert", "wichtig", "geöffnet|archiviert"] },
    Language { name: "French", category: "catégorie",
        categories: "personnel|personnels|e-mails personnels|principale|réseaux sociaux|promotions|\
            notifications|mises à jour|forums|achats|voyages|factures|finances",
        labels: [
        "boîte de réception", "envoyé|envoyés|messages envoyés", "brouillon|brouillons",
        "corbeille", "spam", "non lus|non lu", "favoris|suivis|messages suivis", "important",
        "ouvert|ouverts|archivé|archivés|messages archivés"] },
    Language { name: "Spanish", category: "categoría",
        categories: "personal|principal|social|promociones|notificaciones|actualizaciones|foros|\
            compras|viajes|facturas|finanzas",
        labels: [
        "recibidos", "enviado|enviados", "borrador|borradores", "papelera", "spam",
        "no leído|no leídos", "destacado|destacados", "importante|importantes",
        "abierto|abiertos|archivado|archivados"] },
    Language { name: "Italian", category: "categoria",
        categories: "personale|personali|principale|social|promozioni|aggiornamenti|forum|acquisti|\
            viaggi|fatture|finanza",
        labels: [
        "posta in arrivo", "inviati|posta inviata", "bozza|bozze", "cestino", "spam",
        "da leggere|non letti", "speciali", "importante|importanti",
        "aperto|aperti|archiviato|archiviati"] },
    Language { name: "Portuguese", category: "categoria",
        categories: "pessoal|pessoais|principal|social|redes sociais|promoções|atualizações|fóruns|\
            compras|viagens|contas|faturas|finanças",
        labels: [
        "caixa de entrada", "enviado|enviados|enviadas", "rascunho|rascunhos", "lixeira|lixo",
        "spam", "não lida|não lidas|não lidos", "com estrela", "importante",
        "aberto|aberta|abertos|arquivado|arquivados|arquivadas"] },
    Language { name: "Dutch", category: "categorie",
        categories: "persoonlijk|primair|sociaal|reclame|promoties|updates|forums|aankopen|reizen|\
            rekeningen|facturen|financiën",
        labels: [
        "inbox|postvak in", "verzonden", "concept|concepten", "prullenbak", "spam",
        "ongelezen", "met ster", "belangrijk", "geopend|gearchiveerd"] },
    Language { name: "Polish", category: "kategoria",
        categories: "osobiste|główne|społeczności|oferty|powiadomienia|aktualizacje|fora|zakupy|\
            podróże|rachunki|finanse",
        labels: [
        "odebrane", "wysłane", "wersje robocze", "kosz", "spam",
        "nieprzeczytane", "oznaczone gwiazdką", "ważne", "otwarte|zarchiwizowane"] },
    Language { name: "Czech", category: "kategorie",
        categories: "osobní|primární|sociální sítě|promo akce|promoakce|aktualizace|fóra|nákupy|\
            cestování|účty|finance",
        labels: [
        "doručené|doručená pošta", "odesláno|odeslaná pošta", "koncept|koncepty", "koš", "spam",
        "nepřečtené", "s hvězdičkou", "důležité", "otevřeno|otevřené|archivováno"] },
];
/// The folder for messages without a label.
pub(super) const UNLABELLED_FOLDER: &str = "Archive";
/// Maximum number of folders that one message is copied to.
const MAX_LABELS: usize = 100;

impl Language {
    /// Returns whether a label is an inbox category, as opposed to a user's label that begins with
    /// the same word.
    fn is_category(&self, label: &str) -> bool {
        let rest = label.strip_prefix(self.category);
        let Some(rest) = rest.filter(|rest| rest.starts_with([' ', '\u{a0}', ':'])) else {
            return false;
        };
        let name = rest.trim_matches(|c: char| !c.is_alphanumeric());
        let mut known = self.categories.split('|').chain(LANGUAGES[0].categories.split('|'));
        known.any(|known| known == name)
    }

    fn meaning(&self, label: &str) -> Option<SystemLabel> {
        if self.is_category(label) {
            return Some(SystemLabel::Redundant);
        }
        let position = self.labels.iter().position(|all| all.split('|').any(|one| one == label));
        position.map(|position| MEANINGS[position])
    }
}

fn split(text: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let labels = text.split(move |c| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    });
    let labels = labels.map(|label| label.trim().trim_matches('"'));
    labels.filter(|label| !label.is_empty()).take(MAX_LABELS)
}

/// Sets the folders and flags of the messages that have labels. Returns a note for the report if
/// the language of the labels was guessed or is unknown.
///
/// One language is chosen for the whole file, because the name of a system label in another
/// language may be a label that the user created.
pub(super) fn apply(messages: &mut [MboxMessage]) -> Option<String> {
    let all = messages.iter().filter_map(|message| message.labels.as_deref()).flat_map(split);
    let mut names: HashSet<String> = all.map(str::to_lowercase).collect();
    // These two labels are spelled alike in many languages.
    names.retain(|name| name != "spam" && name != "important");
    let score = |index: &usize| {
        names.iter().filter(|name| LANGUAGES[*index].meaning(name).is_some()).count()
    };
    let best = (0..LANGUAGES.len()).rev().max_by_key(score).unwrap_or_default();
    let languages: Vec<_> =
        LANGUAGES[..DEFAULT_LANGUAGES].iter().chain([&LANGUAGES[best]]).collect();
    messages.iter_mut().for_each(|message| apply_to_message(message, &languages));
    if score(&best) == 0 && !names.is_empty() {
        let note = "Gmail's system labels were not recognised, so every label became a folder and \
            all messages are marked as read. Set the account's language to English and export again";
        return Some(note.to_owned());
    }
    (best >= DEFAULT_LANGUAGES).then(|| {
        let name = LANGUAGES[best].name;
        format!("Gmail's system labels were read as {name}. All other labels became folders")
    })
}

fn apply_to_message(message: &mut MboxMessage, languages: &[&Language]) {
    let Some(text) = message.labels.take() else { return };
    let (flags, mut found) = (&mut message.entry.flags, Vec::new());
    flags.system |= SourceFlags::SEEN;
    for label in split(&text) {
        let lower = label.to_lowercase();
        match languages.iter().find_map(|language| language.meaning(&lower)) {
            Some(SystemLabel::Folder(_, name)) => found.push(name.to_owned()),
            Some(SystemLabel::Unread) => flags.system &= !SourceFlags::SEEN,
            Some(SystemLabel::Starred) => flags.system |= SourceFlags::FLAGGED,
            Some(SystemLabel::Important) => flags.add_keyword("$Important"),
            Some(SystemLabel::Redundant) => {}
            None => match label.strip_prefix("IMAP_") {
                Some(keyword) => flags.add_keyword(keyword),
                None => found.push(label.to_owned()),
            },
        }
    }
    found.sort();
    found.dedup();
    if found.iter().any(|name| role(name) == FolderRole::Drafts) {
        flags.system |= SourceFlags::DRAFT;
    }
    // A message in Trash or Spam keeps its labels, but Gmail shows it under none of them.
    let is_exclusive = |name: &&String| matches!(role(name), FolderRole::Trash | FolderRole::Junk);
    message.folders = match found.iter().find(is_exclusive) {
        Some(only) => vec![only.clone()],
        None => found,
    };
}

/// Returns the role of a folder that [`apply`] assigned.
pub(super) fn role(folder: &str) -> FolderRole {
    let role = MEANINGS.iter().find_map(|meaning| match meaning {
        SystemLabel::Folder(role, name) if *name == folder => Some(*role),
        _ => None,
    });
    role.unwrap_or(if folder == UNLABELLED_FOLDER { FolderRole::Archive } else { FolderRole::Mail })
}
