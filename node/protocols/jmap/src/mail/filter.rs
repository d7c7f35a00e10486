//! Converts the filter and sort arguments of `Email/query` (RFC 8621 §4.4) to a store query.

use posthouse_cluster::Timestamp;
use posthouse_store::{
    EmailComparator, EmailFilter, EmailQuery, EmailSortProperty, FolderId, TextField,
};
use serde_json::Value;

use super::{ids, keywords};
use crate::{
    codec::{Comparator, MethodError, Object, parse_date},
    server::MethodCall,
};

pub(super) const SORT_PROPERTIES: [&str; 9] = [
    "receivedAt",
    "sentAt",
    "size",
    "from",
    "to",
    "subject",
    "hasKeyword",
    "allInThreadHaveKeyword",
    "someInThreadHaveKeyword",
];
/// The maximum length of a search text in bytes.
const MAX_TEXT_LEN: usize = 1000;
/// A folder id that is never assigned. It replaces an unparsable id in a filter, so that the id
/// matches no folder.
const NO_FOLDER: FolderId = FolderId(0);

pub(super) fn parse(
    call: &MethodCall,
    filter: Option<&Object>,
) -> Result<EmailFilter, MethodError> {
    filter.map_or(Ok(EmailFilter::And(Vec::new())), |filter| parse_node(call, filter, &mut 0))
}

fn parse_node(
    call: &MethodCall,
    filter: &Object,
    count: &mut usize,
) -> Result<EmailFilter, MethodError> {
    *count += filter.len().max(1);
    if *count > EmailQuery::MAX_FILTERS {
        return Err(MethodError::new("unsupportedFilter", "too many conditions"));
    }
    let Some(operator) = filter.get("operator") else {
        let given = filter.iter().filter(|(_, value)| !value.is_null());
        let mut all = given
            .map(|(name, value)| parse_condition(call, name, value))
            .collect::<Result<Vec<_>, _>>()?;
        return Ok(if all.len() == 1 { all.remove(0) } else { EmailFilter::And(all) });
    };
    let invalid = || {
        MethodError::invalid_arguments("operator must be AND, OR or NOT, and requires conditions")
    };
    let all = filter.get("conditions").and_then(Value::as_array).ok_or_else(invalid)?;
    let all = all.iter().map(|one| parse_node(call, one.as_object().ok_or_else(invalid)?, count));
    let all = all.collect::<Result<_, _>>()?;
    match operator.as_str() {
        Some("AND") => Ok(EmailFilter::And(all)),
        Some("OR") => Ok(EmailFilter::Or(all)),
        Some("NOT") => Ok(EmailFilter::Not(all)),
        _ => Err(invalid()),
    }
}

pub(super) fn parse_timestamp(date: &Value) -> Option<Timestamp> {
    Some(Timestamp(u64::try_from(parse_date(date.as_str()?)?).unwrap_or(0) * 1000))
}

fn parse_condition(
    call: &MethodCall,
    name: &str,
    value: &Value,
) -> Result<EmailFilter, MethodError> {
    let text =
        |value: &Value| value.as_str().filter(|text| text.len() <= MAX_TEXT_LEN).map(str::to_owned);
    let folder =
        |id: &Value| Some(ids::parse_folder(call.resolve_id(id.as_str()?)).unwrap_or(NO_FOLDER));
    let keyword = || keywords::parse(&text(value)?);
    let words = |field| Some(EmailFilter::FullText(field, text(value)?));
    let not = |filter| EmailFilter::Not(vec![filter]);
    let filter = match name {
        "inMailbox" => folder(value).map(EmailFilter::In),
        "inMailboxOtherThan" => {
            let all = value.as_array().filter(|all| all.len() <= 10_000);
            all.and_then(|all| all.iter().map(folder).collect()).map(EmailFilter::NotIn)
        }
        "before" => parse_timestamp(value).map(EmailFilter::Before),
        "after" => parse_timestamp(value).map(EmailFilter::After),
        "minSize" => value.as_u64().map(EmailFilter::MinSize),
        "maxSize" => value.as_u64().map(EmailFilter::MaxSize),
        "allInThreadHaveKeyword" => keyword().map(EmailFilter::AllInThread),
        "someInThreadHaveKeyword" => keyword().map(EmailFilter::SomeInThread),
        "noneInThreadHaveKeyword" => keyword().map(EmailFilter::SomeInThread).map(not),
        "hasKeyword" => keyword().map(EmailFilter::HasKeyword),
        "notKeyword" => keyword().map(EmailFilter::HasKeyword).map(not),
        "hasAttachment" => value.as_bool().map(|has| {
            if has { EmailFilter::HasAttachment } else { not(EmailFilter::HasAttachment) }
        }),
        "text" => words(TextField::Text),
        "from" => words(TextField::From),
        "to" => words(TextField::To),
        "cc" => words(TextField::Cc),
        "bcc" => words(TextField::Bcc),
        "subject" => words(TextField::Subject),
        "body" => words(TextField::Body),
        "attachmentName" => words(TextField::FileName),
        "header" => match value.as_array().map(Vec::as_slice) {
            Some([name]) => text(name).map(|name| EmailFilter::Header(name, String::new())),
            Some([name, part]) => {
                text(name).zip(text(part)).map(|(name, part)| EmailFilter::Header(name, part))
            }
            _ => None,
        },
        _ => {
            return Err(MethodError::new(
                "unsupportedFilter",
                format!("unknown filter condition {name}"),
            ));
        }
    };
    filter.ok_or_else(|| MethodError::invalid_arguments(format!("{name} cannot have this value")))
}

pub(super) fn parse_sort(sort: &[Comparator]) -> Result<Vec<EmailComparator>, MethodError> {
    let unsupported = |what: &str| MethodError::new("unsupportedSort", what);
    if sort.len() > EmailQuery::MAX_COMPARATORS {
        return Err(unsupported("too many sort keys"));
    }
    let order = |one: &Comparator| {
        let keyword = || {
            one.keyword
                .as_deref()
                .and_then(keywords::parse)
                .ok_or_else(|| MethodError::invalid_arguments("the keyword is required"))
        };
        let by = match one.property.as_str() {
            "receivedAt" => EmailSortProperty::Received,
            "sentAt" => EmailSortProperty::Sent,
            "size" => EmailSortProperty::Size,
            "from" => EmailSortProperty::From,
            "to" => EmailSortProperty::To,
            "subject" => EmailSortProperty::Subject,
            "hasKeyword" => EmailSortProperty::HasKeyword(keyword()?),
            "allInThreadHaveKeyword" => EmailSortProperty::AllInThread(keyword()?),
            "someInThreadHaveKeyword" => EmailSortProperty::SomeInThread(keyword()?),
            other => return Err(unsupported(other)),
        };
        Ok(EmailComparator { by, ascending: one.is_ascending() })
    };
    sort.iter().map(order).collect()
}
