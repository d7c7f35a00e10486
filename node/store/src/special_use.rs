//! Infers the special use of a folder from the names that mail clients give it.

use crate::FolderUse;

/// The folder names, in lower case, that Outlook, Apple Mail, Thunderbird, Gmail and other clients
/// create automatically in various languages. Words that users might choose for other purposes are
/// omitted.
const NAMES: &[(FolderUse, &[&str])] = &[
    (
        FolderUse::Sent,
        &[
            "sent",
            "sent items",
            "sent messages",
            "sent mail",
            "sent-mail",
            "gesendet",
            "gesendete elemente",
            "gesendete objekte",
            "gesendete nachrichten",
            "\u{e9}l\u{e9}ments envoy\u{e9}s",
            "messages envoy\u{e9}s",
            "envoy\u{e9}s",
            "elementos enviados",
            "mensajes enviados",
            "enviados",
            "itens enviados",
            "mensagens enviadas",
            "posta inviata",
            "inviati",
            "verzonden items",
            "verzonden",
            "elementy wys\u{142}ane",
            "wys\u{142}ane",
            "skickat",
            "sendt post",
            "odeslan\u{e1} po\u{161}ta",
        ],
    ),
    (
        FolderUse::Drafts,
        &[
            "drafts",
            "draft",
            "entw\u{fc}rfe",
            "brouillons",
            "borradores",
            "rascunhos",
            "bozze",
            "concepten",
            "kopie robocze",
            "wersje robocze",
            "utkast",
            "kladder",
            "koncepty",
        ],
    ),
    (
        FolderUse::Trash,
        &[
            "trash",
            "deleted items",
            "deleted messages",
            "papierkorb",
            "gel\u{f6}schte elemente",
            "gel\u{f6}schte objekte",
            "gel\u{f6}schte nachrichten",
            "corbeille",
            "\u{e9}l\u{e9}ments supprim\u{e9}s",
            "messages supprim\u{e9}s",
            "papelera",
            "elementos eliminados",
            "itens exclu\u{ed}dos",
            "lixeira",
            "cestino",
            "posta eliminata",
            "prullenbak",
            "verwijderde items",
            "kosz",
            "elementy usuni\u{119}te",
            "papperskorgen",
            "slettet post",
            "odstran\u{11b}n\u{e1} po\u{161}ta",
        ],
    ),
    (
        FolderUse::Junk,
        &[
            "junk",
            "junk e-mail",
            "junk email",
            "spam",
            "bulk mail",
            "junk-e-mail",
            "unerw\u{fc}nscht",
            "werbung",
            "courrier ind\u{e9}sirable",
            "ind\u{e9}sirables",
            "correo no deseado",
            "lixo eletr\u{f4}nico",
            "posta indesiderata",
            "ongewenste e-mail",
            "wiadomo\u{15b}ci-\u{15b}mieci",
            "skr\u{e4}ppost",
            "u\u{f8}nsket e-mail",
            "nevy\u{17e}\u{e1}dan\u{e1} po\u{161}ta",
        ],
    ),
    (
        FolderUse::Archive,
        &[
            "archive", "archives", "archiv", "archivo", "arquivo", "archivio", "archief",
            "archiwum", "arkiv",
        ],
    ),
];

impl FolderUse {
    /// Returns the special use that clients associate with this folder name, if any.
    pub fn from_name(name: &str) -> Option<Self> {
        use unicode_normalization::UnicodeNormalization as _;
        from_nfc_name(&name.nfc().collect::<String>())
    }
}

/// Returns the special use that an NFC name implies, for a folder at the top level or directly
/// below INBOX.
pub(crate) fn from_nfc_name(name: &str) -> Option<FolderUse> {
    let own = match name.split_once('/') {
        Some((first, rest)) if first.eq_ignore_ascii_case("INBOX") => rest,
        Some(_) => return None,
        None => name,
    };
    let own = own.to_lowercase();
    NAMES.iter().find(|(_, names)| names.contains(&own.as_str())).map(|(purpose, _)| *purpose)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn well_known_names_imply_special_use() {
        for (name, purpose) in [
            ("Sent Items", Some(FolderUse::Sent)),
            ("Gesendete Elemente", Some(FolderUse::Sent)),
            ("Gel\u{f6}schte Elemente", Some(FolderUse::Trash)),
            ("INBOX/Deleted Items", Some(FolderUse::Trash)),
            ("inbox/Spam", Some(FolderUse::Junk)),
            ("ENTW\u{dc}RFE", Some(FolderUse::Drafts)),
            ("Archive", Some(FolderUse::Archive)),
            ("Projects/Sent", None),
            ("Sent/2026", None),
            ("Sentences", None),
            ("INBOX", None),
        ] {
            assert_eq!(from_nfc_name(name), purpose, "{name}");
        }
    }

    #[test]
    fn well_known_names_are_unique_and_lower_case() {
        let mut all: Vec<&str> = NAMES.iter().flat_map(|(_, names)| *names).copied().collect();
        assert!(
            all.iter().all(|name| from_nfc_name(name).is_some() && name.to_lowercase() == *name)
        );
        let count = all.len();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), count);
    }
}
