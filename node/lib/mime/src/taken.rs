//! The single list of accepted deviations from the RFCs, with the interpretation of each. A test
//! runs every example.

/// One kind of non-conformant input that the parser accepts.
#[derive(Clone, Copy, Debug)]
pub struct Taken {
    /// The header field in which the deviation occurs, or `message`.
    pub field: &'static str,
    pub what: &'static str,
    /// An example field value, or a whole message.
    pub example: &'static [u8],
    /// The interpretation of the example in conformant syntax. For a whole message, this is its
    /// body.
    pub read_as: &'static str,
}

const fn taken(
    field: &'static str,
    what: &'static str,
    example: &'static [u8],
    read_as: &'static str,
) -> Taken {
    Taken { field, what, example, read_as }
}

/// All accepted deviations.
#[rustfmt::skip]
pub const TAKEN: &[Taken] = &[
    taken("message", "no header", b"Tank is empty\r\n", "Tank is empty\r\n"),
    taken("message", "no blank line before the text", b"Subject: x\r\nTank is empty\r\n", "Tank is empty\r\n"),
    taken("message", "no blank line at all, text that looks like a field", b"Subject: x\r\nTank: empty\r\n", "Tank: empty\r\n"),
    taken("message", "a blank line with white space in it", b"Subject: x\r\n \r\ntext\r\n", "text\r\n"),
    taken("message", "the first line of an mbox file", b"From a@x.example Mon Nov  2 10:00:00 2026\r\nTo: a@x.example\r\n\r\ntext\r\n", "text\r\n"),
    taken("message", "a field that is cut without folding", b"Subject: a long\r\nstory\r\nFrom: a@x.example\r\n\r\ntext\r\n", "text\r\n"),
    taken("Subject", "raw Windows-1252, or the charset that the header names", b"Gr\xfc\xdfe", "Grüße"),
    taken("To", "semicolons between addresses", b"ann@x.example; ben@x.example;", "ann@x.example, ben@x.example"),
    taken("To", "nothing between addresses", b"<ann@x.example> ben@x.example", "ann@x.example, ben@x.example"),
    taken("To", "a comma in a display name", b"Berg, Anna <anna@x.example>", "\"Berg, Anna\" <anna@x.example>"),
    taken("To", "a colon in a display name", b"Scan: 2nd floor <scan@x.example>", "\"Scan: 2nd floor\" <scan@x.example>"),
    taken("To", "special characters in an encoded word", b"=?utf-8?Q?Berg,_Anna?= <anna@x.example>", "\"Berg, Anna\" <anna@x.example>"),
    taken("To", "a name before an address without brackets", b"Anna anna@x.example", "Anna <anna@x.example>"),
    taken("To", "an address that is quoted as a whole", b"\"anna@x.example\"", "anna@x.example"),
    taken("To", "a link", b"<mailto:anna@x.example>", "anna@x.example"),
    taken("To", "a bracket that is never closed", b"Anna <anna@x.example, ben@x.example", "Anna <anna@x.example>, ben@x.example"),
    taken("To", "a group that is never closed", b"undisclosed-recipients:", "undisclosed-recipients: ;"),
    taken("Date", "a year of two digits, no weekday, no seconds, a zone's name", b"2 Nov 26 10:00 CET", "1793610000"),
    taken("Date", "an offset behind a zone's name", b"Mon, 2 Nov 2026 10:00:00 GMT+0100", "1793610000"),
    taken("Date", "the order of C and of ISO 8601", b"2026-11-02T10:00:00+01:00", "1793610000"),
    taken("Content-Type", "no semicolon, also at a fold", b"multipart/mixed\r\n boundary=\"b\"", "multipart/mixed; boundary=b"),
    taken("Content-Type", "a comma for a semicolon", b"text/html, charset=utf-8", "text/html; charset=utf-8"),
    taken("Content-Type", "a line that is not folded", b"text/html;\r\ncharset=utf-8", "text/html; charset=utf-8"),
    taken("Content-Type", "a subtype alone", b"pdf; name=\"a.pdf\"", "application/pdf; name=a.pdf"),
    taken("Content-Type", "a quote that is never closed", b"text/html; charset=\"utf-8; format=flowed", "text/html; charset=utf-8; format=flowed"),
    taken("Content-Type", "two of them, of which the second has the parts", b"text/plain\r\nContent-Type: multipart/mixed; boundary=b", "multipart/mixed; boundary=b"),
    taken("Content-Type", "specials in a boundary without quotes", b"multipart/mixed; boundary=----=_Part:1", "multipart/mixed; boundary=----=_Part:1"),
    taken("Content-Disposition", "white space, semicolons and parentheses in a name without quotes", b"attachment; filename=Rechnung; Mai (1).pdf", "attachment; filename=Rechnung; Mai (1).pdf"),
    taken("Content-Disposition", "quotes within quotes", b"attachment; filename=\"say \"hi\".pdf\"", "attachment; filename=say \"hi\".pdf"),
    taken("Content-Disposition", "raw Windows-1252", b"attachment; filename=\"Gr\xfc\xdfe.pdf\"", "attachment; filename=Grüße.pdf"),
    taken("Content-Transfer-Encoding", "other spellings", b"Quoted_Printable", "quoted-printable"),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Structure, write_addresses};

    fn with_params((first, params): (String, Vec<(String, String)>)) -> String {
        params.iter().fold(first, |text, (name, value)| format!("{text}; {name}={value}"))
    }

    fn read(taken: &Taken) -> String {
        let Taken { field, example, .. } = taken;
        if *field == "message" {
            let part = Structure::parse(example).root;
            return String::from_utf8_lossy(&example[part.body as usize..part.end as usize]).into();
        }
        let mut message = format!("{field}: ").into_bytes();
        message.extend_from_slice(example);
        // The body has one part for each boundary that the examples declare.
        message.extend_from_slice(b"\r\n\r\n--b\r\n\r\n--b--\r\n------=_Part:1\r\n\r\n");
        let Structure { envelope, root } = Structure::parse(&message);
        match *field {
            "Subject" => envelope.subject.unwrap(),
            "To" => write_addresses(&envelope.to),
            "Date" => envelope.sent.unwrap().to_string(),
            "Content-Type" => with_params((format!("{}/{}", root.kind, root.subtype), root.params)),
            "Content-Disposition" => with_params(root.disposition.unwrap()),
            "Content-Transfer-Encoding" => root.encoding,
            other => panic!("no way to show {other}"),
        }
    }

    #[test]
    fn examples_are_read_as_the_table_says() {
        for taken in TAKEN {
            assert_eq!(read(taken), taken.read_as, "{}: {}", taken.field, taken.what);
        }
    }
}
