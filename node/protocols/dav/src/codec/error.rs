//! Request errors and their response bodies.

use super::name::{DAV, Known, dav};
use super::writer::Writer;

/// A failed precondition or postcondition. Clients decide by its name how to proceed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// A condition without further details.
    Named(Known),
    /// A condition that refers to resources, such as the one that already has a UID.
    At(Known, Vec<String>),
    /// The missing privileges, each with its resource.
    NeedPrivileges(Vec<(String, Known)>),
}

/// The reason why a request is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The request is malformed, for the given reason.
    Malformed(&'static str),
    /// The request exceeds a size limit.
    TooLarge(&'static str),
    /// The request is well-formed, but a condition has failed.
    Condition(Condition),
}

impl Refused {
    /// Returns the HTTP status code.
    pub fn status(&self) -> u16 {
        match self {
            Self::Malformed(_) => 400,
            Self::TooLarge(_) => 413,
            Self::Condition(_) => 403,
        }
    }

    /// Returns the content type and body of the response.
    pub fn body(&self) -> (&'static str, Vec<u8>) {
        match self {
            Self::Malformed(reason) | Self::TooLarge(reason) => {
                ("text/plain; charset=utf-8", format!("{reason}\n").into_bytes())
            }
            Self::Condition(condition) => ("application/xml; charset=utf-8", condition.body()),
        }
    }
}

impl From<Known> for Refused {
    fn from(name: Known) -> Self {
        Self::Condition(Condition::Named(name))
    }
}

impl Condition {
    /// Returns a response body: a `DAV:error` element that contains the condition.
    pub fn body(&self) -> Vec<u8> {
        let mut writer = Writer::new((DAV, "error"));
        self.write(&mut writer);
        writer.finish()
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        let hrefs = |writer: &mut Writer, hrefs: &[String]| {
            hrefs.iter().for_each(|href| writer.text((DAV, "href"), href));
        };
        match self {
            Self::Named(name) => writer.empty(*name),
            Self::At(name, of) => writer.inside(*name, &[], |writer| hrefs(writer, of)),
            Self::NeedPrivileges(missing) => writer.inside(dav::NEED_PRIVILEGES, &[], |writer| {
                for (href, privilege) in missing {
                    writer.inside((DAV, "resource"), &[], |writer| {
                        writer.text((DAV, "href"), href);
                        writer.inside((DAV, "privilege"), &[], |writer| writer.empty(*privilege));
                    });
                }
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::name::cal;
    use super::super::xml::Element;
    use super::*;

    #[test]
    fn errors_name_the_condition() {
        for (condition, expected) in [
            (Condition::Named(dav::VALID_SYNC_TOKEN), dav::VALID_SYNC_TOKEN),
            (
                Condition::At(cal::NO_UID_CONFLICT, vec!["/dav/cal/a&b".into()]),
                cal::NO_UID_CONFLICT,
            ),
            (
                Condition::NeedPrivileges(vec![("/dav/".into(), dav::WRITE_CONTENT)]),
                dav::NEED_PRIVILEGES,
            ),
        ] {
            let refused = Refused::Condition(condition);
            assert_eq!(refused.status(), 403);
            let (kind, body) = refused.body();
            assert!(kind.starts_with("application/xml"));
            let error = Element::read(&body).unwrap();
            assert_eq!(error.name, (DAV, "error"));
            let inside: Vec<_> = error.children().collect();
            assert_eq!(inside.len(), 1);
            assert_eq!(inside[0].name, expected);
            if expected == cal::NO_UID_CONFLICT {
                assert_eq!(inside[0].hrefs(), ["/dav/cal/a&b"]);
            }
            if expected == dav::NEED_PRIVILEGES {
                let resource = inside[0].child((DAV, "resource")).unwrap();
                assert_eq!(resource.hrefs(), ["/dav/"]);
                let privilege = resource.child((DAV, "privilege")).unwrap();
                assert!(privilege.child(dav::WRITE_CONTENT).is_some());
            }
        }
        assert_eq!(Refused::Malformed("no").body().1, b"no\n");
    }
}
