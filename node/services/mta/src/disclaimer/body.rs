//! Finds the text parts that form the body of a message.

use posthouse_mime::BodyPart;

use super::SkipReason;

/// The parts that a client displays as the text of a message.
#[derive(Default)]
pub(super) struct Body<'m> {
    /// The plain text and HTML versions. A version has several parts if files interrupt it.
    pub(super) versions: Vec<Vec<&'m BodyPart>>,
    /// The multiparts that enclose these parts.
    pub(super) multiparts: Vec<&'m BodyPart>,
    /// The delimiters of the message's multiparts.
    pub(super) delimiters: Vec<String>,
}

impl<'m> Body<'m> {
    /// Visits a part and its children, but never an attached message. `may_be_body` is false for a
    /// part whose position makes it an attachment.
    pub(super) fn visit(
        &mut self,
        part: &'m BodyPart,
        may_be_body: bool,
    ) -> Result<(), SkipReason> {
        let is_body = may_be_body && !is_file(part);
        match (part.kind.as_str(), part.subtype.as_str()) {
            ("multipart", "signed" | "encrypted") if may_be_body => Err(SkipReason::Protected),
            // S/MIME declares the whole message as an attachment named smime.p7m.
            ("application", "pkcs7-mime" | "x-pkcs7-mime") if may_be_body => {
                Err(SkipReason::Protected)
            }
            ("multipart", "report") if may_be_body => Err(SkipReason::Report),
            ("application", "ms-tnef" | "vnd.ms-tnef") => Err(SkipReason::Tnef),
            ("text", "calendar") if part.param("method").is_some() && !is_attached(part) => {
                Err(SkipReason::Meeting)
            }
            ("multipart", _) => self.visit_children(part, is_body),
            ("text", "plain" | "html") if is_body => {
                self.versions.push(vec![part]);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn visit_children(&mut self, part: &'m BodyPart, is_body: bool) -> Result<(), SkipReason> {
        let boundary = part.param("boundary").unwrap_or_default();
        self.delimiters.push(format!("\n--{}", boundary.trim_end()));
        let (found_before, start) = (self.versions.len(), part.param("start"));
        for (index, child) in part.children.iter().enumerate() {
            let may_be_body = match part.subtype.as_str() {
                "alternative" => true,
                // RFC 2387 §3.2 defines the root part.
                "related" if start.is_some() => child.id == start,
                "related" => index == 0,
                _ => self.versions.len() == found_before,
            };
            self.visit(child, is_body && may_be_body)?;
        }
        if self.versions.len() > found_before {
            self.multiparts.push(part);
            if part.subtype == "mixed" {
                self.add_continuations(&part.children);
            }
        }
        Ok(())
    }

    /// Extends the last version with the text that follows each file, which is how Apple Mail sends
    /// a file in the middle of a text. A text that directly follows another one is an attachment.
    fn add_continuations(&mut self, siblings: &'m [BodyPart]) {
        let Some(version) = self.versions.last_mut() else { return };
        let Some(&first) = version.first() else { return };
        let pairs = siblings.windows(2).skip_while(|pair| !std::ptr::eq(&pair[0], first));
        let is_continuation = |pair: &&[BodyPart]| {
            let is_same_type = pair[1].kind == "text" && pair[1].subtype == first.subtype;
            is_file(&pair[0]) && is_same_type && !is_file(&pair[1])
        };
        version.extend(pairs.filter(is_continuation).map(|pair| &pair[1]));
    }
}

fn is_file(part: &BodyPart) -> bool {
    is_attached(part) || part.file_name().is_some()
}

fn is_attached(part: &BodyPart) -> bool {
    part.disposition.as_ref().is_some_and(|(kind, _)| kind.eq_ignore_ascii_case("attachment"))
}
