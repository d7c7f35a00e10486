//! The texts that the view adds to a message, in each supported language.

/// The columns are in the order of the fields of [`Labels`]. The texts are inserted into HTML
/// without escaping.
const TRANSLATIONS: [[&str; 8]; 8] = [
    ["en", "Quoted text", "From", "To", "Cc", "Date", "Attachments", "Message"],
    ["cs", "Citovaný text", "Od", "Komu", "Kopie", "Datum", "Přílohy", "Zpráva"],
    ["de", "Zitierter Text", "Von", "An", "Kopie", "Datum", "Anhänge", "Nachricht"],
    ["es", "Texto citado", "De", "Para", "Cc", "Fecha", "Archivos adjuntos", "Mensaje"],
    ["fr", "Texte cité", "De", "À", "Cc", "Date", "Pièces jointes", "Message"],
    ["it", "Testo citato", "Da", "A", "Cc", "Data", "Allegati", "Messaggio"],
    ["nl", "Geciteerde tekst", "Van", "Aan", "Cc", "Datum", "Bijlagen", "Bericht"],
    ["pl", "Cytowany tekst", "Od", "Do", "DW", "Data", "Załączniki", "Wiadomość"],
];

#[derive(Clone, Copy)]
pub(crate) struct Labels {
    pub(super) language: &'static str,
    pub(super) quoted_text: &'static str,
    pub(super) from: &'static str,
    pub(super) to: &'static str,
    pub(super) cc: &'static str,
    pub(super) date: &'static str,
    pub(super) attachments: &'static str,
    pub(super) message: &'static str,
}

impl Labels {
    /// Returns the labels for a language tag such as `de-AT`, or else the English ones.
    pub(super) fn for_language(tag: &str) -> Self {
        let primary = tag.split('-').next().unwrap_or_default();
        let row = TRANSLATIONS.into_iter().find(|row| row[0].eq_ignore_ascii_case(primary));
        let [language, quoted_text, from, to, cc, date, attachments, message] =
            row.unwrap_or(TRANSLATIONS[0]);
        Self { language, quoted_text, from, to, cc, date, attachments, message }
    }
}

impl Default for Labels {
    fn default() -> Self {
        Self::for_language("en")
    }
}
