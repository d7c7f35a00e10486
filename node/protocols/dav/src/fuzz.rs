//! Fuzzing entry points. Each one panics if an invariant is violated.

use crate::codec::{
    DavHeaders, DavPath, Element, Mkcol, Propfind, Proppatch, Report, RequestError, SharingRequest,
    object_text,
};

/// Parses arbitrary bytes as XML, and checks that a parsed document round-trips.
pub fn xml(body: &[u8]) {
    if let Ok(element) = Element::parse(body) {
        let text = element.to_xml();
        assert_eq!(Element::parse(text.as_bytes()), Ok(element), "{text}");
    }
}

/// Parses arbitrary bytes as a PROPFIND body.
pub fn propfind(body: &[u8]) {
    check_error_body(Propfind::parse(body));
}

/// Parses arbitrary bytes as a PROPPATCH body.
pub fn proppatch(body: &[u8]) {
    check_error_body(Proppatch::parse(body));
}

/// Parses arbitrary bytes as a MKCOL and a MKCALENDAR body.
pub fn mkcol(body: &[u8]) {
    check_error_body(Mkcol::parse(body, false));
    check_error_body(Mkcol::parse(body, true));
}

/// Parses arbitrary bytes as a REPORT body.
pub fn report(body: &[u8]) {
    check_error_body(Report::parse(body));
}

/// Parses arbitrary bytes as the body of a sharing POST.
pub fn sharing(body: &[u8]) {
    check_error_body(SharingRequest::parse(body));
}

/// Parses arbitrary bytes as an href, and checks that a parsed path round-trips.
pub fn path(href: &[u8]) {
    if let Ok(path) = DavPath::parse(&String::from_utf8_lossy(href)) {
        assert_eq!(DavPath::parse(&path.to_string()), Ok(path));
    }
}

/// Parses arbitrary bytes as the value of each header.
pub fn headers(value: &[u8]) {
    for name in ["if", "if-match", "if-none-match", "depth", "prefer", "timeout"] {
        if let Ok(headers) = DavHeaders::parse([(name, value)]) {
            let status = headers.preconditions.check(Some("\"a\""), None, true);
            assert!(matches!(status, Ok(()) | Err(304 | 412)));
        }
    }
}

/// Converts arbitrary bytes as an uploaded object, and checks that no METHOD remains.
pub fn upload(body: &[u8]) {
    let text = object_text::to_utf8_lossy(body);
    let stripped =
        object_text::without_method(text.as_bytes()).unwrap_or_else(|| text.into_bytes());
    assert!(std::str::from_utf8(&stripped).is_ok());
    assert_eq!(object_text::without_method(&stripped), None);
}

/// Checks that an error has a body that states the reason.
fn check_error_body<T>(parsed: Result<T, RequestError>) {
    if let Err(rejection) = parsed {
        let (kind, body) = rejection.body();
        match kind.starts_with("text/plain") {
            true => assert!(body.len() > 1),
            false => {
                assert!(Element::parse(&body).is_ok_and(|error| error.children().next().is_some()));
            }
        }
    }
}

/// Returns the seed corpus.
pub fn seeds() -> Vec<&'static str> {
    crate::codec::samples::all()
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;
    use crate::codec::Node;

    const PARSERS: [fn(&[u8]); 8] =
        [xml, propfind, proppatch, mkcol, report, sharing, path, headers];

    fn try_all(body: &[u8]) {
        PARSERS.iter().for_each(|parser| parser(body));
    }

    #[test]
    fn mutated_bytes_do_not_panic() {
        let seeds: Vec<&[u8]> = seeds().into_iter().map(str::as_bytes).collect();
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..3_000 {
            let mut body = seeds[random.random_range(0..seeds.len())].to_vec();
            for _ in 0..random.random_range(1..5) {
                let from = random.random_range(0..body.len());
                let to = random.random_range(from..body.len().min(from + 60) + 1);
                let other = seeds[random.random_range(0..seeds.len())];
                let at = random.random_range(0..other.len());
                match random.random_range(0..3) {
                    0 => body[from] = random.random(),
                    1 => {
                        let part = &other[at..other.len().min(at + 60)];
                        body.splice(from..to, part.iter().copied());
                    }
                    _ => body.insert(from, b"<>&\"'%/:;\0!?[]=#"[at % 16]),
                }
            }
            try_all(&body);
            let noise: Vec<u8> = (0..40).map(|_| random.random()).collect();
            try_all(&noise);
        }
    }

    #[test]
    fn uploads_of_random_lines_are_converted() {
        let parts: [&[u8]; 10] = [
            b"BEGIN:A\n",
            b"BEGIN:B\r\n",
            b"END:A\n",
            b"METHOD:",
            b"\n",
            b"\r\n ",
            b"\xc3",
            b"\xb6",
            b"\0",
            b"a",
        ];
        let mut random = StdRng::seed_from_u64(3);
        for _ in 0..1_000 {
            let body = [(); 12].map(|()| parts[random.random_range(0..parts.len())]).concat();
            upload(&body);
        }
    }

    #[test]
    fn mutated_elements_do_not_panic() {
        let seeds: Vec<Element> =
            seeds().into_iter().map(|seed| Element::parse(seed.as_bytes()).unwrap()).collect();
        let mut random = StdRng::seed_from_u64(2);
        let mut parsed = 0;
        for _ in 0..3_000 {
            let mut root = seeds[random.random_range(0..seeds.len())].clone();
            for _ in 0..random.random_range(1..5) {
                let other = &seeds[random.random_range(0..seeds.len())];
                let other = other.nodes[random.random_range(0..other.nodes.len())].clone();
                mutate(&mut root, other, &mut random);
            }
            let body = root.to_xml();
            assert_eq!(Element::parse(body.as_bytes()).unwrap().to_xml(), body);
            parsed += usize::from(Report::parse(body.as_bytes()).is_ok());
            try_all(body.as_bytes());
        }
        // Some mutations leave the report valid, and others do not.
        assert!((500..2_500).contains(&parsed), "{parsed}");
    }

    /// Replaces or removes a random descendant node, or removes an attribute.
    fn mutate(element: &mut Element, other: Node, random: &mut StdRng) {
        let index = random.random_range(0..element.nodes.len().max(1));
        match element.nodes.get_mut(index) {
            Some(Node::Element(inside)) if random.random_bool(0.7) => mutate(inside, other, random),
            Some(node) if random.random_bool(0.5) => *node = other,
            Some(_) => drop(element.nodes.remove(index)),
            None => drop(element.attributes.pop()),
        }
    }
}
