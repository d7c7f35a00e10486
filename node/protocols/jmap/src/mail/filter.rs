//! Converts the filter and sort arguments of `Email/query` (RFC 8621 §4.4) to a store query.

use posthouse_cluster::Timestamp;
use posthouse_store::{By, EmailQuery, Filter, FolderId, Order, TextIn};
use serde_json::Value;

use super::{ids, keywords};
use crate::{
    codec::{Comparator, MethodError, Object, read_date},
    serve::Call,
};

pub(super) const ORDERS: [&str; 9] = [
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
const MAX_TEXT: usize = 1000;
/// A folder id that is never assigned.
const NOWHERE: FolderId = FolderId(0);

pub(super) fn read(call: &Call, filter: Option<&Object>) -> Result<Filter, MethodError> {
    filter.map_or(Ok(Filter::And(Vec::new())), |filter| tree(call, filter, &mut 0))
}

fn tree(call: &Call, filter: &Object, count: &mut usize) -> Result<Filter, MethodError> {
    *count += filter.len().max(1);
    if *count > EmailQuery::MAX_FILTERS {
        return Err(MethodError::new("unsupportedFilter", "too many conditions"));
    }
    let Some(operator) = filter.get("operator") else {
        let given = filter.iter().filter(|(_, value)| !value.is_null());
        let mut all = given
            .map(|(name, value)| condition(call, name, value))
            .collect::<Result<Vec<_>, _>>()?;
        return Ok(if all.len() == 1 { all.remove(0) } else { Filter::And(all) });
    };
    let invalid = || MethodError::invalid("an operator is AND, OR or NOT, and has conditions");
    let all = filter.get("conditions").and_then(Value::as_array).ok_or_else(invalid)?;
    let all = all.iter().map(|one| tree(call, one.as_object().ok_or_else(invalid)?, count));
    let all = all.collect::<Result<_, _>>()?;
    match operator.as_str() {
        Some("AND") => Ok(Filter::And(all)),
        Some("OR") => Ok(Filter::Or(all)),
        Some("NOT") => Ok(Filter::Not(all)),
        _ => Err(invalid()),
    }
}

pub(super) fn timestamp(date: &Value) -> Option<Timestamp> {
    Some(Timestamp(u64::try_from(read_date(date.as_str()?)?).unwrap_or(0) * 1000))
}

fn condition(call: &Call, name: &str, value: &Value) -> Result<Filter, MethodError> {
    let text =
        |value: &Value| value.as_str().filter(|text| text.len() <= MAX_TEXT).map(str::to_owned);
    let folder = |id: &Value| Some(ids::read_folder(call.id(id.as_str()?)).unwrap_or(NOWHERE));
    let keyword = || keywords::read(&text(value)?);
    let words = |field| Some(Filter::Words(field, text(value)?));
    let not = |filter| Filter::Not(vec![filter]);
    let filter = match name {
        "inMailbox" => folder(value).map(Filter::In),
        "inMailboxOtherThan" => {
            let all = value.as_array().filter(|all| all.len() <= 10_000);
            all.and_then(|all| all.iter().map(folder).collect()).map(Filter::NotIn)
        }
        "before" => timestamp(value).map(Filter::Before),
        "after" => timestamp(value).map(Filter::After),
        "minSize" => value.as_u64().map(Filter::MinSize),
        "maxSize" => value.as_u64().map(Filter::MaxSize),
        "allInThreadHaveKeyword" => keyword().map(Filter::AllInThread),
        "someInThreadHaveKeyword" => keyword().map(Filter::SomeInThread),
        "noneInThreadHaveKeyword" => keyword().map(Filter::SomeInThread).map(not),
        "hasKeyword" => keyword().map(Filter::Has),
        "notKeyword" => keyword().map(Filter::Has).map(not),
        "hasAttachment" => value
            .as_bool()
            .map(|has| if has { Filter::HasAttachment } else { not(Filter::HasAttachment) }),
        "text" => words(TextIn::Text),
        "from" => words(TextIn::From),
        "to" => words(TextIn::To),
        "cc" => words(TextIn::Cc),
        "bcc" => words(TextIn::Bcc),
        "subject" => words(TextIn::Subject),
        "body" => words(TextIn::Body),
        "attachmentName" => words(TextIn::FileName),
        "header" => match value.as_array().map(Vec::as_slice) {
            Some([name]) => text(name).map(|name| Filter::Header(name, String::new())),
            Some([name, part]) => {
                text(name).zip(text(part)).map(|(name, part)| Filter::Header(name, part))
            }
            _ => None,
        },
        _ => {
            return Err(MethodError::new(
                "unsupportedFilter",
                format!("there is no condition {name}"),
            ));
        }
    };
    filter.ok_or_else(|| MethodError::invalid(format!("{name} cannot have this value")))
}

pub(super) fn orders(sort: &[Comparator]) -> Result<Vec<Order>, MethodError> {
    let unsupported = |what: &str| MethodError::new("unsupportedSort", what);
    if sort.len() > EmailQuery::MAX_ORDERS {
        return Err(unsupported("too many keys"));
    }
    let order = |one: &Comparator| {
        let keyword = || {
            one.keyword
                .as_deref()
                .and_then(keywords::read)
                .ok_or_else(|| MethodError::invalid("which keyword?"))
        };
        let by = match one.property.as_str() {
            "receivedAt" => By::Received,
            "sentAt" => By::Sent,
            "size" => By::Size,
            "from" => By::From,
            "to" => By::To,
            "subject" => By::Subject,
            "hasKeyword" => By::Has(keyword()?),
            "allInThreadHaveKeyword" => By::AllInThread(keyword()?),
            "someInThreadHaveKeyword" => By::SomeInThread(keyword()?),
            other => return Err(unsupported(other)),
        };
        Ok(Order { by, ascending: one.is_ascending() })
    };
    sort.iter().map(order).collect()
}
