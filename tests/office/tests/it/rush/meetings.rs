//! Weekly meetings with many attendees. Several compete for the room in one round, all attendees
//! reply in the next, and in the third the organiser who has the room splits the series.

use std::collections::BTreeMap;

use futures_util::FutureExt;
use jiff::{ToSpan, civil::DateTime};
use rand::{
    RngExt,
    seq::{IndexedRandom, index},
};
use serde_json::{Value, json};

use super::{
    Office, PEOPLE, Random, Task,
    session::{Person, address, text},
};

const ROOM: &str = "attic";
const COMPETITORS: usize = 2;
const WEEKS: i64 = 4;
const PENDING: &str = "needs-action";

#[derive(Clone)]
struct Series {
    title: String,
    round: u32,
    organizer: usize,
    start: DateTime,
    weeks: i64,
    replies: BTreeMap<usize, &'static str>,
    /// `None` until the room has decided between the competitors.
    has_room: Option<bool>,
}

pub(super) struct Meetings<'a> {
    office: &'a Office<'a>,
    all: Vec<Series>,
}

impl<'a> Meetings<'a> {
    pub(super) async fn new(office: &'a Office<'a>) -> Self {
        let room = json!({"name": ROOM, "room": true, "addresses": [ROOM]});
        office.admin.call("POST resources", room).await;
        Self { office, all: Vec::new() }
    }

    pub(super) fn round(&mut self, round: u32, random: &mut Random) -> Vec<Task<'a>> {
        let (office, mut tasks, mut added) = (self.office, Vec::new(), Vec::new());
        for series in &mut self.all {
            if series.round + 1 == round && series.weeks == WEEKS {
                for (who, reply) in &mut series.replies {
                    *reply = ["accepted", "tentative", "declined"].choose(random).unwrap();
                    tasks.push(
                        answer(&office.people[*who], series.title.clone(), reply).boxed_local(),
                    );
                }
            } else if series.round + 2 == round && series.has_room == Some(true) {
                let rest = series.split_off();
                tasks.push(split(office, series.clone(), rest.clone()).boxed_local());
                added.push(rest);
            }
        }
        for number in 0..COMPETITORS {
            let series = Series::draw(round, number, random);
            tasks.push(invite(office, series.clone()).boxed_local());
            added.push(series);
        }
        self.all.extend(added);
        tasks
    }

    pub(super) async fn check(&mut self) {
        let (people, mut calendars) = (&self.office.people, Vec::new());
        for person in people {
            calendars.push(person.all("CalendarEvent").await);
        }
        let mut winners = 0;
        for series in &mut self.all {
            let organizers = only(&calendars[series.organizer], &series.title);
            for (&who, &reply) in &series.replies {
                for copy in [organizers, only(&calendars[who], &series.title)] {
                    assert_eq!(status(copy, &people[who].name), reply, "person {who} in {copy}");
                }
            }
            winners +=
                usize::from(series.has_room.is_none() && status(organizers, ROOM) == "accepted");
            let has_room = *series.has_room.get_or_insert(status(organizers, ROOM) == "accepted");
            let expected = if has_room { "accepted" } else { "declined" };
            assert_eq!(status(organizers, ROOM), expected, "the room in {organizers}");
        }
        assert_eq!(winners, 1, "the competitors that have got the room");
    }
}

impl Series {
    fn draw(round: u32, number: usize, random: &mut Random) -> Self {
        let count = random.random_range(PEOPLE / 2..PEOPLE);
        let mut invited = index::sample(random, PEOPLE, count).into_iter();
        let day = jiff::ZonedDateTime::now().date() + (7 + i64::from(round)).days();
        Self {
            title: format!("Meeting {round}.{number}"),
            round,
            organizer: invited.next().unwrap(),
            start: day.at(10, 0, 0, 0),
            weeks: WEEKS,
            replies: invited.map(|who| (who, PENDING)).collect(),
            has_room: None,
        }
    }

    /// Returns the second half, which is half an hour later and therefore overlaps its former times.
    fn split_off(&mut self) -> Self {
        self.weeks /= 2;
        Self {
            title: format!("{} continued", self.title),
            start: self.start + self.weeks.weeks() + 30.minutes(),
            replies: self.replies.keys().map(|who| (*who, PENDING)).collect(),
            ..self.clone()
        }
    }

    fn rule(&self) -> Value {
        json!({"frequency": "weekly", "count": self.weeks})
    }
}

fn only<'a>(events: &'a [Value], title: &str) -> &'a Value {
    let found = Vec::from_iter(events.iter().filter(|event| event["title"] == title));
    assert_eq!(found.len(), 1, "the copies of {title} in one calendar");
    found[0]
}

fn participant<'a>(event: &'a Value, name: &str) -> (&'a String, &'a Value) {
    let mut all = event["participants"].as_object().unwrap().iter();
    all.find(|(_, one)| one["calendarAddress"] == format!("mailto:{}", address(name))).unwrap()
}

fn status<'a>(event: &'a Value, name: &str) -> &'a str {
    participant(event, name).1["participationStatus"].as_str().unwrap_or(PENDING)
}

async fn save(person: &Person<'_>, mut change: Value) {
    change["sendSchedulingMessages"] = true.into();
    person.call("CalendarEvent/set", change).await;
}

async fn invite(office: &Office<'_>, series: Series) {
    let organizer = &office.people[series.organizer];
    let mut event = json!({
        "calendarIds": {organizer.folder("Calendar", "Calendar").await: true}, "title": series.title,
        "start": series.start.to_string(), "timeZone": "Europe/Berlin", "duration": "PT1H",
        "recurrenceRule": series.rule(),
    });
    for name in series.replies.keys().map(|who| &*office.people[*who].name).chain([ROOM]) {
        let address = format!("mailto:{}", address(name));
        event["participants"][name] =
            json!({"calendarAddress": address, "roles": {"required": true}, "expectReply": true});
    }
    save(organizer, json!({"create": {"x": event}})).await;
}

async fn answer(person: &Person<'_>, title: String, reply: &'static str) {
    let events = person.all("CalendarEvent").await;
    let event = only(&events, &title);
    let path = format!("participants/{}/participationStatus", participant(event, &person.name).0);
    save(person, json!({"update": {text(&event["id"]): {path: reply}}})).await;
}

async fn split(office: &Office<'_>, first: Series, rest: Series) {
    let organizer = &office.people[first.organizer];
    let events = organizer.all("CalendarEvent").await;
    let id = text(&only(&events, &first.title)["id"]);
    save(organizer, json!({"update": {id: {"recurrenceRule": first.rule()}}})).await;
    invite(office, rest).await;
}
