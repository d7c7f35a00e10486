//! Request errors and their response bodies.

use posthouse_net::xml::XmlError;

use super::name::{DAV, StaticName, dav};
use super::writer::XmlWriter;

/// A failed precondition or postcondition. Clients decide by its name how to proceed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FailedCondition {
    /// A condition without further details.
    Named(StaticName),
    /// A condition that refers to resources, such as the one that already has a UID.
    WithHrefs(StaticName, Vec<String>),
    /// The missing privileges, each with its resource.
    NeedPrivileges(Vec<(String, StaticName)>),
}

/// The reason why a request is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestError {
    /// The request is malformed, for the given reason.
    Malformed(&'static str),
    /// The request exceeds a size limit.
    TooLarge(&'static str),
    /// The request is well-formed, but a condition has failed.
    FailedCondition(FailedCondition),
}

impl RequestError {
    /// Returns the HTTP status code.
    pub fn status(&self) -> u16 {
        match self {
            Self::Malformed(_) => 400,
            Self::TooLarge(_) => 413,
            Self::FailedCondition(_) => 403,
        }
    }

    /// Returns the content type and body of the response.
    pub fn body(&self) -> (&'static str, Vec<u8>) {
        match self {
            Self::Malformed(reason) | Self::TooLarge(reason) => {
                ("text/plain; charset=utf-8", format!("{reason}\n").into_bytes())
            }
            Self::FailedCondition(condition) => {
                ("application/xml; charset=utf-8", condition.body())
            }
        }
    }
}

impl From<XmlError> for RequestError {
    fn from(error: XmlError) -> Self {
        match error {
            XmlError::TooLarge(reason) => Self::TooLarge(reason),
            other => Self::Malformed(other.reason()),
        }
    }
}

impl From<StaticName> for RequestError {
    fn from(name: StaticName) -> Self {
        Self::FailedCondition(FailedCondition::Named(name))
    }
}

impl FailedCondition {
    /// Returns a response body: a `DAV:error` element that contains the condition.
    pub fn body(&self) -> Vec<u8> {
        let mut writer = XmlWriter::new((DAV, "error"));
        self.write(&mut writer);
        writer.finish()
    }

    pub(super) fn write(&self, writer: &mut XmlWriter) {
        let hrefs = |writer: &mut XmlWriter, hrefs: &[String]| {
            hrefs.iter().for_each(|href| writer.text((DAV, "href"), href));
        };
        match self {
            Self::Named(name) => writer.empty(*name),
            Self::WithHrefs(name, resources) => {
                writer.element(*name, &[], |writer| hrefs(writer, resources))
            }
            Self::NeedPrivileges(missing) => writer.element(dav::NEED_PRIVILEGES, &[], |writer| {
                for (href, privilege) in missing {
                    writer.element((DAV, "resource"), &[], |writer| {
                        writer.text((DAV, "href"), href);
                        writer.element((DAV, "privilege"), &[], |writer| writer.empty(*privilege));
                    });
                }
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Element;
    use super::super::name::cal;
    use super::*;

    #[test]
    fn error_body_names_the_condition() {
        for (condition, expected) in [
            (FailedCondition::Named(dav::VALID_SYNC_TOKEN), dav::VALID_SYNC_TOKEN),
            (
                FailedCondition::WithHrefs(cal::NO_UID_CONFLICT, vec!["/dav/cal/a&b".into()]),
                cal::NO_UID_CONFLICT,
            ),
            (
                FailedCondition::NeedPrivileges(vec![("/dav/".into(), dav::WRITE_CONTENT)]),
                dav::NEED_PRIVILEGES,
            ),
        ] {
            let rejection = RequestError::FailedCondition(condition);
            assert_eq!(rejection.status(), 403);
            let (kind, body) = rejection.body();
            assert!(kind.starts_with("application/xml"));
            let error = Element::parse(&body).unwrap();
            assert_eq!(error.name, (DAV, "error"));
            let inside: Vec<_> = error.children().collect();
            assert_eq!(inside.len(), 1);
            assert_eq!(inside[0].name, expected);
            if expected == cal::NO_UID_CONFLICT {
                assert_eq!(inside[0].child_texts(dav::HREF), ["/dav/cal/a&b"]);
            }
            if expected == dav::NEED_PRIVILEGES {
                let resource = inside[0].child((DAV, "resource")).unwrap();
                assert_eq!(resource.child_texts(dav::HREF), ["/dav/"]);
                let privilege = resource.child((DAV, "privilege")).unwrap();
                assert!(privilege.child(dav::WRITE_CONTENT).is_some());
            }
        }
        assert_eq!(RequestError::Malformed("no").body().1, b"no\n");
    }
}
