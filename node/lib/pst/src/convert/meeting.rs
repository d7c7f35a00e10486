//! Converts meeting requests, cancellations and responses to iTIP messages (RFC 5546).

use posthouse_exchange::{
    appointment::{AppointmentPatch, Attendee, AttendeeKind, Response, Times},
    mapi::ItemField,
};
use posthouse_mime::compose::{MimeWriter, TransferEncoding};

use super::{
    Converter, Loss,
    event::{Draft, base_patch, set_busy_status},
    header::{TO, author, recipients},
    uid,
};
use crate::{
    item::{Item, has_class},
    properties::Properties,
    tags,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Request,
    Cancel,
    Reply(Response),
    /// A response that proposes other times.
    Counter(Response),
}

impl Method {
    pub(super) fn of(properties: &Properties) -> Option<Self> {
        let respond =
            if properties.is_true(tags::IS_COUNTER_PROPOSAL) { Self::Counter } else { Self::Reply };
        let classes = [
            ("IPM.Schedule.Meeting.Request", Self::Request),
            ("IPM.Schedule.Meeting.Canceled", Self::Cancel),
            ("IPM.Schedule.Meeting.Resp.Pos", respond(Response::Accepted)),
            ("IPM.Schedule.Meeting.Resp.Tent", respond(Response::Tentative)),
            ("IPM.Schedule.Meeting.Resp.Neg", respond(Response::Declined)),
        ];
        classes
            .into_iter()
            .find(|(class, _)| has_class(properties, class))
            .map(|(_, method)| method)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Request => "REQUEST",
            Self::Cancel => "CANCEL",
            Self::Reply(_) => "REPLY",
            Self::Counter(_) => "COUNTER",
        }
    }

    fn response(self) -> Option<Response> {
        match self {
            Self::Request | Self::Cancel => None,
            Self::Reply(response) | Self::Counter(response) => Some(response),
        }
    }
}

fn proposed_times(properties: &Properties) -> Option<Times> {
    let start = properties.time(tags::PROPOSED_START)?;
    Some(Times { start, end: properties.time(tags::PROPOSED_END)?, is_all_day: false })
}

impl Converter<'_> {
    /// Returns the calendar part of a meeting message.
    pub(super) fn meeting_entity(&mut self, item: &mut Item, method: Method) -> Option<Vec<u8>> {
        let calendar = self.itip(item, method);
        self.losses.extend(calendar.is_none().then_some(Loss::Meeting));
        let parameters = [("charset", "utf-8"), ("method", method.name())];
        let writer =
            MimeWriter::new().parameter_field("Content-Type", "text/calendar", &parameters);
        Some(writer.body(TransferEncoding::Base64, &calendar?))
    }

    fn itip(&mut self, item: &mut Item, method: Method) -> Option<Vec<u8>> {
        let mut patch = self.itip_patch(item, method)?;
        let has_times = patch.details.times.is_some();
        // Only a request needs times, but the item model creates no event without them.
        if method != Method::Request {
            patch.details.times.get_or_insert_default();
        }
        let uid = uid(item);
        let mut lines =
            self.write_event(item, &uid, Draft { patch, html: None, remaining: 0 }).ok()?;
        lines.set("VCALENDAR", &format!("METHOD:{}", method.name()));
        if !has_times {
            ["DTSTART", "DTEND", "DURATION"].iter().for_each(|name| lines.remove(name, |_| true));
        }
        match method {
            Method::Request => {}
            Method::Cancel => lines.set("VEVENT", "STATUS:CANCELLED"),
            // A response names only the attendee who sends it.
            Method::Reply(_) | Method::Counter(_) => {
                lines.remove("ATTENDEE", |line| line.contains("ROLE=CHAIR"))
            }
        }
        Some(lines.into_bytes())
    }

    fn itip_patch(&mut self, item: &Item, method: Method) -> Option<AppointmentPatch> {
        let properties = &item.properties;
        let mut patch = base_patch(item);
        let details = &mut patch.details;
        // The subject of the message has a prefix such as "Accepted: ".
        if let Some(topic) = properties.texts(ItemField::ConversationTopic).next() {
            details.subject = Some(topic.to_owned());
        }
        if let Method::Counter(_) = method {
            details.times = proposed_times(properties).or(details.times);
        }
        let author = self.person(&author(item))?;
        if let Some(response) = method.response() {
            let kind = Some(AttendeeKind::Required);
            details.attendees = Some(vec![Attendee { person: author, kind, response }]);
            patch.organizer = Some(self.person(recipients(item, TO).first()?)?);
        } else {
            details.body = Some(self.body(properties).notes());
            details.attendees = Some(self.attendees(item));
            set_busy_status(details, properties.integer(tags::INTENDED_BUSY_STATUS));
            patch.organizer = Some(author);
        }
        Some(patch)
    }
}
