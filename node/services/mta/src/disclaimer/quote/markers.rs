//! Recognises the lines with which mail clients introduce a quoted or forwarded message.
//!
//! Authors write similar lines, such as `From: Berlin`, so a single label is never enough.

/// The labels of a quoted header in the languages of common clients, in lower case.
#[rustfmt::skip]
const FROM_LABELS: &[&str] = &[
    "from", "von", "de", "van", "da", "od", "från", "fra", "lähettäjä", "feladó", "kimden", "от",
    "від", "差出人", "发件人", "寄件者",
];
#[rustfmt::skip]
const SENT_LABELS: &[&str] = &[
    "sent", "gesendet", "envoyé", "enviado", "enviado el", "enviada", "enviada em", "verzonden",
    "inviato", "wysłano", "wysłane", "odesláno", "skickat", "sendt", "lähetetty", "elküldve",
    "gönderildi", "отправлено", "надіслано", "送信日時", "发送时间", "寄件日期",
];
#[rustfmt::skip]
const SUBJECT_LABELS: &[&str] = &[
    "subject", "betreff", "objet", "asunto", "assunto", "onderwerp", "oggetto", "temat", "předmět",
    "ämne", "emne", "aihe", "tárgy", "konu", "тема", "件名", "主题", "主旨",
];
#[rustfmt::skip]
const TO_LABELS: &[&str] = &[
    "to", "an", "à", "pour", "para", "aan", "a", "do", "komu", "till", "til", "vastaanottaja",
    "címzett", "kime", "кому", "宛先", "收件人", "收件者",
];
/// The verbs of an attribution, such as `Ben wrote:`, in lower case.
#[rustfmt::skip]
const ATTRIBUTION_VERBS: &[&str] = &[
    "wrote", "writes", "quoting", "schrieb", "zitat", "écrit", "escribió", "escreveu", "scritto",
    "schreef", "napisał", "pisze", "napsal", "skrev", "kirjoitti", "пишет", "написал",
];
/// The words that precede the date in an attribution.
const DATE_PREFIXES: &[&str] =
    &["On ", "Am ", "Le ", "El ", "Em ", "Il ", "Op ", "Den ", "Dne ", "W dniu "];
/// The lines with which Apple Mail begins a forwarded message.
const FORWARD_TITLES: &[&str] =
    &["Begin forwarded message:", "Anfang der weitergeleiteten Nachricht:"];

/// The maximum number of lines that are read from a quoted header.
const MAX_HEADER_LINES: usize = 12;
const MAX_LABEL_BYTES: usize = 40;
/// The maximum number of lines over which an attribution is wrapped.
pub(super) const MAX_ATTRIBUTION_LINES: usize = 3;

/// A line such as `From: Ben`.
struct LabelledLine<'t> {
    label: String,
    value: &'t str,
}

impl<'t> LabelledLine<'t> {
    fn parse(line: &'t str) -> Option<Self> {
        let (label, value) = line.split_once([':', '：'])?;
        // Gmail writes bold text as `*From:*`.
        let label = label.trim_matches(|c: char| c == '*' || c.is_whitespace());
        (label.len() <= MAX_LABEL_BYTES).then(|| Self { label: label.to_lowercase(), value })
    }

    fn is(&self, labels: &[&str]) -> bool {
        labels.contains(&self.label.as_str())
    }
}

/// Returns whether the text begins with the label of the From field. HTML can put the colon into
/// another element.
pub(super) fn has_from_label(text: &str) -> bool {
    match LabelledLine::parse(text) {
        Some(line) => line.is(FROM_LABELS),
        None => text.len() <= MAX_LABEL_BYTES && FROM_LABELS.contains(&&*text.to_lowercase()),
    }
}

/// Returns whether the text is a line such as `-----Original Message-----` or a row of underscores.
pub(super) fn is_separator(text: &str) -> bool {
    text.starts_with("-----") || text.starts_with("_____") || FORWARD_TITLES.contains(&text)
}

/// Returns whether `line` begins the header of a message that is quoted without `>` markers.
/// `following` yields the non-blank lines after it.
pub(super) fn starts_quoted_header<'t>(
    line: &'t str,
    following: impl Iterator<Item = &'t str>,
) -> bool {
    let (fields, minimum) = match line {
        _ if is_separator(line) => (header_fields(following), 2),
        _ if has_from_label(line) => (header_fields([line].into_iter().chain(following)), 3),
        _ => return false,
    };
    let find = |labels| fields.iter().find(|field| field.is(labels));
    let Some(from) = find(FROM_LABELS).filter(|_| fields.len() >= minimum) else { return false };
    from.value.contains('@')
        || find(SENT_LABELS).is_some()
        || (find(SUBJECT_LABELS).is_some() && find(TO_LABELS).is_some())
}

/// Reads labelled lines up to the first other text, or up to the start of another header.
fn header_fields<'t>(lines: impl Iterator<Item = &'t str>) -> Vec<LabelledLine<'t>> {
    let mut fields: Vec<LabelledLine<'_>> = Vec::new();
    for line in lines.take(MAX_HEADER_LINES) {
        let has_from = fields.iter().any(|field| field.is(FROM_LABELS));
        match LabelledLine::parse(line) {
            Some(field) if has_from && field.is(FROM_LABELS) => break,
            Some(field) => fields.push(field),
            // A long list of recipients is wrapped.
            None if !fields.is_empty() && line.contains(['@', ';']) => {}
            None => break,
        }
    }
    fields
}

/// Returns the number of lines at the end of a paragraph that form an attribution, such as
/// `On 4 May 2026, Ben wrote:`. It is 0 if the paragraph ends with the author's own words.
pub(super) fn attribution_lines(paragraph: &[&str]) -> usize {
    let Some(last) = paragraph.last().filter(|line| line.ends_with([':', '：'])) else { return 0 };
    let unfinished = paragraph.iter().rev().take_while(|line| !line.ends_with(['.', '!', '?']));
    if let Some(index) = unfinished.take(MAX_ATTRIBUTION_LINES).position(|line| has_date(line)) {
        return index + 1;
    }
    let lower = last.to_lowercase();
    let has_verb = lower
        .split(|c: char| !c.is_alphabetic())
        .any(|word| ATTRIBUTION_VERBS.iter().any(|verb| word.starts_with(verb)));
    usize::from(has_verb || last.contains('@') || is_separator(last))
}

/// Returns whether a line begins with a date, or has both a year and a time of day.
fn has_date(line: &str) -> bool {
    let mut numbers = line.split(|c: char| !c.is_ascii_digit()).filter(|run| !run.is_empty());
    let has_time =
        line.as_bytes().windows(3).any(|three| matches!(three, [b'0'..=b'9', b':', b'0'..=b'9']));
    match DATE_PREFIXES.iter().any(|prefix| line.starts_with(prefix)) {
        true => numbers.count() >= 2,
        false => has_time && numbers.any(|number| number.len() == 4),
    }
}
