//! Parses FETCH arguments (RFC 9051 §6.4.5, RFC 3516, RFC 7162).

use super::{
    command::{FetchArgs, FetchItem, PartialRange, Section, SectionText},
    cursor::{Cursor, Result, syntax_error},
    limits,
};

pub(super) fn fetch(c: &mut Cursor<'_>) -> Result<FetchArgs> {
    let mut fetch = FetchArgs::default();
    if c.peek() == Some(b'(') {
        c.list(|c| items(c, &mut fetch.items))?;
    } else {
        items(c, &mut fetch.items)?;
    }
    while c.consume(b' ') {
        if c.peek() == Some(b'(') {
            modifiers(c, &mut fetch)?;
            break;
        }
        // Several items are also accepted without parentheses.
        items(c, &mut fetch.items)?;
        if fetch.items.len() > limits::MAX_LIST_ITEMS {
            return syntax_error("the list is too long");
        }
    }
    if fetch.vanished && fetch.changed_since.is_none() {
        return syntax_error("VANISHED requires CHANGEDSINCE");
    }
    Ok(fetch)
}

/// Parses one data item, or one of the macros ALL, FAST and FULL.
fn items(c: &mut Cursor<'_>, items: &mut Vec<FetchItem>) -> Result<()> {
    if c.keyword("ALL") {
        items.extend(fast_items());
        items.push(FetchItem::Envelope);
    } else if c.keyword("FAST") {
        items.extend(fast_items());
    } else if c.keyword("FULL") {
        items.extend(fast_items());
        items.extend([FetchItem::Envelope, FetchItem::Body]);
    } else {
        items.push(item(c)?);
    }
    Ok(())
}

fn fast_items() -> Vec<FetchItem> {
    vec![FetchItem::Flags, FetchItem::InternalDate, FetchItem::Rfc822Size]
}

fn modifiers(c: &mut Cursor<'_>, fetch: &mut FetchArgs) -> Result<()> {
    c.list(|c| {
        match c.word()?.as_str() {
            "CHANGEDSINCE" => {
                c.space()?;
                fetch.changed_since = Some(c.number64()?);
            }
            "VANISHED" => fetch.vanished = true,
            _ => return syntax_error("unknown FETCH modifier"),
        }
        Ok(())
    })
    .map(drop)
}

fn item(c: &mut Cursor<'_>) -> Result<FetchItem> {
    let name = c.word()?;
    Ok(match name.as_str() {
        "ENVELOPE" => FetchItem::Envelope,
        "FLAGS" => FetchItem::Flags,
        "INTERNALDATE" => FetchItem::InternalDate,
        "RFC822" => FetchItem::Rfc822,
        "RFC822.HEADER" => FetchItem::Rfc822Header,
        "RFC822.TEXT" => FetchItem::Rfc822Text,
        "RFC822.SIZE" => FetchItem::Rfc822Size,
        "BODYSTRUCTURE" => FetchItem::BodyStructure,
        "UID" => FetchItem::Uid,
        "MODSEQ" => FetchItem::ModSeq,
        "BODY" if c.peek() != Some(b'[') => FetchItem::Body,
        "BODY" | "BODY.PEEK" => {
            let section = section(c)?;
            FetchItem::Section { section, partial: partial(c)?, peek: name != "BODY" }
        }
        "BINARY" | "BINARY.PEEK" => {
            let part = binary_part(c)?;
            FetchItem::Binary { part, partial: partial(c)?, peek: name != "BINARY" }
        }
        "BINARY.SIZE" => FetchItem::BinarySize { part: binary_part(c)? },
        _ => return syntax_error("unknown FETCH item"),
    })
}

/// Parses a dotted part number and also returns whether a dot follows it.
fn part(c: &mut Cursor<'_>) -> Result<(Vec<u32>, bool)> {
    let mut numbers = Vec::new();
    while c.peek().is_some_and(|b| b.is_ascii_digit()) {
        numbers.push(c.nz_number()?);
        if numbers.len() > limits::MAX_PART_DEPTH {
            return syntax_error("the part number is nested too deeply");
        }
        if !c.consume(b'.') {
            return Ok((numbers, false));
        }
    }
    let dot = !numbers.is_empty();
    Ok((numbers, dot))
}

fn binary_part(c: &mut Cursor<'_>) -> Result<Vec<u32>> {
    c.expect(b'[', "a section is missing")?;
    let (numbers, dot) = part(c)?;
    c.expect(b']', "a bracket is missing")?;
    if dot { syntax_error("a part number is missing") } else { Ok(numbers) }
}

fn section(c: &mut Cursor<'_>) -> Result<Section> {
    c.expect(b'[', "a section is missing")?;
    let (numbers, dot) = part(c)?;
    if c.consume(b']') {
        return if dot {
            syntax_error("a part number is missing")
        } else {
            Ok(Section { part: numbers, text: SectionText::All })
        };
    }
    if !numbers.is_empty() && !dot {
        return syntax_error("a bracket is missing");
    }
    let text = match c.word()?.as_str() {
        "HEADER" => SectionText::Header,
        "HEADER.FIELDS" => SectionText::HeaderFields { names: fields(c)?, not: false },
        "HEADER.FIELDS.NOT" => SectionText::HeaderFields { names: fields(c)?, not: true },
        "TEXT" => SectionText::Text,
        "MIME" if !numbers.is_empty() => SectionText::Mime,
        _ => return syntax_error("unknown section"),
    };
    c.consume(b' ');
    c.expect(b']', "a bracket is missing")?;
    Ok(Section { part: numbers, text })
}

fn fields(c: &mut Cursor<'_>) -> Result<Vec<String>> {
    c.consume(b' ');
    let names = c.list(Cursor::astring)?;
    if names.is_empty() { syntax_error("HEADER.FIELDS requires a field name") } else { Ok(names) }
}

fn partial(c: &mut Cursor<'_>) -> Result<Option<PartialRange>> {
    if !c.consume(b'<') {
        return Ok(None);
    }
    let offset = c.number()?;
    c.expect(b'.', "a length is missing")?;
    let length = c.nz_number()?;
    c.expect(b'>', "> is missing")?;
    Ok(Some(PartialRange { offset, length }))
}
