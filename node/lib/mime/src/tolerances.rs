//! The single list of accepted deviations from the RFCs, with the interpretation of each. A test
//! runs every example.

/// One kind of non-conformant input that the parser accepts.
#[derive(Clone, Copy, Debug)]
pub struct Tolerance {
    /// The header field in which the deviation occurs, or `message`.
    pub field: &'static str,
    pub description: &'static str,
    /// An example field value, or a whole message.
    pub example: &'static [u8],
    /// The interpretation of the example in conformant syntax. For a whole message, this is its
    /// body.
    pub parsed_as: &'static str,
}

const fn tolerance(
    field: &'static str,
    description: &'static str,
    example: &'static [u8],
    parsed_as: &'static str,
) -> Tolerance {
    Tolerance { field, description, example, parsed_as }
}

/// All accepted deviations.
#[rustfmt::skip]
pub const TOLERANCES: &[Tolerance] = &[
    tolerance("message", "no header", b"Tank is empty\r\n", "Tank is empty\r\n"),
    tolerance("message", "no blank line before the text", b"Subject: x\r\nTank is empty\r\n", "Tank is empty\r\n"),
    tolerance("message", "no blank line at all, text that looks like a field", b"Subject: x\r\nTank: empty\r\n", "Tank: empty\r\n"),
    tolerance("message", "a blank line with white space in it", b"Subject: x\r\n \r\ntext\r\n", "text\r\n"),
    tolerance("message", "the first line of an mbox file", b"From a@x.example Mon Nov  2 10:00:00 2026\r\nTo: a@x.example\r\n\r\ntext\r\n", "text\r\n"),
    tolerance("message", "a field that is cut without folding", b"Subject: a long\r\nstory\r\nFrom: a@x.example\r\n\r\ntext\r\n", "text\r\n"),
    tolerance("Subject", "raw Windows-1252, or the charset that the header names", b"Gr\xfc\xdfe", "Grüße"),
    tolerance("To", "semicolons between addresses", b"ann@x.example; ben@x.example;", "ann@x.example, ben@x.example"),
    tolerance("To", "nothing between addresses", b"<ann@x.example> ben@x.example", "ann@x.example, ben@x.example"),
    tolerance("To", "a comma in a display name", b"Berg, Anna <anna@x.example>", "\"Berg, Anna\" <anna@x.example>"),
    tolerance("To", "a colon in a display name", b"Scan: 2nd floor <scan@x.example>", "\"Scan: 2nd floor\" <scan@x.example>"),
    tolerance("To", "special characters in an encoded word", b"=?utf-8?Q?Berg,_Anna?= <anna@x.example>", "\"Berg, Anna\" <anna@x.example>"),
    tolerance("To", "a name before an address without brackets", b"Anna anna@x.example", "Anna <anna@x.example>"),
    tolerance("To", "an address that is quoted as a whole", b"\"anna@x.example\"", "anna@x.example"),
    tolerance("To", "a link", b"<mailto:anna@x.example>", "anna@x.example"),
    tolerance("To", "a bracket that is never closed", b"Anna <anna@x.example, ben@x.example", "Anna <anna@x.example>, ben@x.example"),
    tolerance("To", "a group that is never closed", b"undisclosed-recipients:", "undisclosed-recipients: ;"),
    tolerance("Date", "a year of two digits, no weekday, no seconds, a zone's name", b"2 Nov 26 10:00 CET", "1793610000"),
    tolerance("Date", "an offset behind a zone's name", b"Mon, 2 Nov 2026 10:00:00 GMT+0100", "1793610000"),
    tolerance("Date", "the order of C and of ISO 8601", b"2026-11-02T10:00:00+01:00", "1793610000"),
    tolerance("Content-Type", "no semicolon, also at a fold", b"multipart/mixed\r\n boundary=\"b\"", "multipart/mixed; boundary=b"),
    tolerance("Content-Type", "a comma for a semicolon", b"text/html, charset=utf-8", "text/html; charset=utf-8"),
    tolerance("Content-Type", "a line that is not folded", b"text/html;\r\ncharset=utf-8", "text/html; charset=utf-8"),
    tolerance("Content-Type", "a subtype alone", b"pdf; name=\"a.pdf\"", "application/pdf; name=a.pdf"),
    tolerance("Content-Type", "a quote that is never closed", b"text/html; charset=\"utf-8; format=flowed", "text/html; charset=utf-8; format=flowed"),
    tolerance("Content-Type", "two of them, of which the second has the parts", b"text/plain\r\nContent-Type: multipart/mixed; boundary=b", "multipart/mixed; boundary=b"),
    tolerance("Content-Type", "specials in a boundary without quotes", b"multipart/mixed; boundary=----=_Part:1", "multipart/mixed; boundary=----=_Part:1"),
    tolerance("Content-Disposition", "white space, semicolons and parentheses in a name without quotes", b"attachment; filename=Rechnung; Mai (1).pdf", "attachment; filename=Rechnung; Mai (1).pdf"),
    tolerance("Content-Disposition", "quotes within quotes", b"attachment; filename=\"say \"hi\".pdf\"", "attachment; filename=say \"hi\".pdf"),
    tolerance("Content-Disposition", "raw Windows-1252", b"attachment; filename=\"Gr\xfc\xdfe.pdf\"", "attachment; filename=Grüße.pdf"),
    tolerance("Content-Transfer-Encoding", "other spellings", b"Quoted_Printable", "quoted-printable"),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MessageStructure, write_addresses};

    fn with_params((first, params): (String, Vec<(String, String)>)) -> String {
        params.iter().fold(first, |text, (name, value)| format!("{text}; {name}={value}"))
    }

    fn parse_example(taken: &Tolerance) -> String {
        let Tolerance { field, example, .. } = taken;
        if *field == "message" {
            let part = MessageStructure::parse(example).root;
            return String::from_utf8_lossy(&example[part.body as usize..part.end as usize]).into();
        }
        let mut message = format!("{field}: ").into_bytes();
        message.extend_from_slice(example);
        // The body has one part for each boundary that the examples declare.
        message.extend_from_slice(b"\r\n\r\n--b\r\n\r\n--b--\r\n------=_Part:1\r\n\r\n");
        let MessageStructure { envelope, root } = MessageStructure::parse(&message);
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
    fn examples_parse_as_documented() {
        for taken in TOLERANCES {
            assert_eq!(
                parse_example(taken),
                taken.parsed_as,
                "{}: {}",
                taken.field,
                taken.description
            );
        }
    }
}
