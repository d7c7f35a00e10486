//! A node with the user Anna, and a web that exists only in memory.

use std::{
    collections::HashMap,
    future::ready,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::{Request, Response};
use parking_lot::Mutex;
use posthouse_calendar::{CalendarService, CollectionView, FolderActor};
use posthouse_directory::Account;
use posthouse_internet_calendars::{
    FeedError, FeedTransport, InternetCalendar, InternetCalendars, NewSubscription,
    SubscriptionError,
};
use posthouse_store::{Object, ObjectSelector};
use posthouse_testkit::{TestNode, allow_all_recipients};

pub const URL: &str = "https://feeds.test/secret.ics";
/// A documentation address (RFC 5737), which counts as public.
pub const PUBLIC: &str = "192.0.2.10";

/// Returns a calendar with one event for each set of lines.
pub fn feed(events: &[&str]) -> String {
    let events: String =
        events.iter().map(|lines| format!("BEGIN:VEVENT\n{lines}\nEND:VEVENT\n")).collect();
    format!("BEGIN:VCALENDAR\nVERSION:2.0\n{events}END:VCALENDAR\n").replace('\n', "\r\n")
}

pub fn holiday() -> String {
    feed(&["UID:1\nSUMMARY:New Year\nDTSTART;VALUE=DATE:20900101"])
}

pub fn feed_error(result: Result<InternetCalendar, SubscriptionError>) -> FeedError {
    match result {
        Err(SubscriptionError::Feed(error)) => error,
        other => panic!("{other:?}"),
    }
}

#[derive(Default)]
pub struct FakeWeb {
    /// The answers to successive lookups of a name. The last one is repeated.
    hosts: Mutex<HashMap<String, Vec<Vec<IpAddr>>>>,
    pages: Mutex<HashMap<String, Response<Bytes>>>,
    pub requests: Mutex<Vec<(Vec<SocketAddr>, Request<String>)>>,
}

impl FakeWeb {
    pub fn name(&self, host: &str, answers: &[&[&str]]) {
        let parse = |answer: &&[&str]| -> Vec<IpAddr> {
            answer.iter().map(|one| one.parse().unwrap()).collect()
        };
        self.hosts.lock().insert(host.to_owned(), answers.iter().map(parse).collect());
    }

    pub fn respond(
        &self,
        url: &str,
        status: u16,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) {
        let mut response = Response::builder().status(status);
        for (name, value) in headers {
            response = response.header(*name, *value);
        }
        self.pages.lock().insert(url.to_owned(), response.body(body.into()).unwrap());
    }

    pub fn serve(&self, body: impl Into<Bytes>) {
        self.respond(URL, 200, &[], body);
    }

    pub fn count(&self) -> usize {
        self.requests.lock().len()
    }

    pub fn last_header(&self, name: &str) -> Option<String> {
        let requests = self.requests.lock();
        Some(requests.last()?.1.headers().get(name)?.to_str().unwrap().to_owned())
    }
}

impl FeedTransport for FakeWeb {
    fn resolve(&self, host: String) -> BoxFuture<'_, Vec<IpAddr>> {
        let found = match self.hosts.lock().get_mut(&host) {
            Some(answers) if answers.len() > 1 => answers.remove(0),
            Some(answers) => answers[0].clone(),
            None => Vec::new(),
        };
        Box::pin(ready(found))
    }

    fn send(
        &self,
        addresses: Vec<SocketAddr>,
        request: Request<String>,
    ) -> BoxFuture<'_, Result<Response<Bytes>, FeedError>> {
        let response = self.pages.lock().get(&request.uri().to_string()).cloned();
        self.requests.lock().push((addresses, request));
        Box::pin(ready(response.ok_or(FeedError::Unreachable)))
    }
}

pub struct Fixture {
    pub node: TestNode,
    pub calendar: Arc<CalendarService>,
    pub service: Arc<InternetCalendars>,
    pub web: Arc<FakeWeb>,
    pub anna: Arc<Account>,
}

impl Fixture {
    /// [`URL`] initially serves [`holiday`].
    pub async fn start() -> Self {
        let node = TestNode::builder().users(&["anna"]).start().await;
        let calendar = node.calendar_service(allow_all_recipients());
        let web = Arc::new(FakeWeb::default());
        web.name("feeds.test", &[&[PUBLIC]]);
        web.serve(holiday());
        let service =
            Arc::new(InternetCalendars::new(calendar.clone(), node.auth.clone(), web.clone()));
        let anna = node.directory.user_by_login("anna").unwrap();
        Self { node, calendar, service, web, anna }
    }

    pub fn actor(&self) -> FolderActor {
        FolderActor::user(&self.anna)
    }

    pub async fn subscribe(&self, url: &str) -> Result<InternetCalendar, SubscriptionError> {
        let new = NewSubscription { url: url.to_owned(), properties: Vec::new() };
        self.service.subscribe(self.actor(), new).await
    }

    pub async fn list(&self) -> Vec<InternetCalendar> {
        self.service.list(self.anna.id).await.unwrap()
    }

    /// Returns Anna's view of her first Internet calendar.
    pub async fn view(&self) -> CollectionView {
        let views = self.calendar.own_views(self.anna.id).await.unwrap();
        views.into_iter().find(|view| view.folder.is_managed()).unwrap()
    }

    pub async fn refresh(&self) -> InternetCalendar {
        self.service.refresh(&self.anna, self.view().await.folder.id).await.unwrap()
    }

    pub async fn events(&self) -> Vec<Object> {
        let view = self.view().await;
        let store = self.node.stores.mailbox(view.mailbox());
        store.objects(view.folder.id, ObjectSelector::All, true).await.unwrap()
    }
}
