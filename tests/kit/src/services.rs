//! Builds the services of a node, either all together or singly for a test that replaces one.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use posthouse_calendar::{CalendarService, SendPolicy};
use posthouse_items::ItemService;
use posthouse_mta::{MailingLists, Mta, QueueContext, run_queue};
use posthouse_net::dns::Resolver;
use posthouse_store::SubmissionService;
use tokio::net::UdpSocket;

use crate::{HOST, TestNode};

/// The services on which the protocols are built.
pub struct Services {
    pub mta: Arc<Mta>,
    pub calendar: Arc<CalendarService>,
    pub items: Arc<ItemService>,
}

/// Returns a policy that allows scheduling messages to any address.
pub fn allow_all_recipients() -> SendPolicy {
    Box::new(|_, _| Box::pin(async { Ok(()) }))
}

impl TestNode {
    /// Connects the services as the server does, and starts the queue runner. The runner's DNS
    /// queries fail temporarily, so mail for other domains stays in the [spool](Self::spool).
    pub fn start_services(&self) -> BoxFuture<'_, Services> {
        self.start_services_with(self.new_mta())
    }

    /// Like [`Self::start_services`], with an MTA that the test has configured. The queue runner
    /// shares its message tracking.
    pub fn start_services_with(&self, mta: Mta) -> BoxFuture<'_, Services> {
        Box::pin(async move {
            let mta = Arc::new(mta);
            let mut queue = self.new_queue(mta.clone(), failing_resolver().await);
            if let Some(tracker) = mta.tracker() {
                queue = queue.with_tracker(tracker.clone());
            }
            self.start_queue(queue);
            let calendar = self.calendar_service(send_policy(mta.clone()));
            mta.set_calendar(&calendar);
            let items = self.item_service(calendar.clone(), mta.clone());
            Services { mta, calendar, items }
        })
    }

    /// Returns an MTA without a resolver, message tracking or spam training.
    pub fn new_mta(&self) -> Mta {
        Mta::new(
            self.stores.clone(),
            self.directory.clone(),
            self.auth.clone(),
            self.certificate.server.clone(),
            HOST.into(),
            self.env.clone(),
        )
    }

    /// Returns a context for [`Self::start_queue`].
    pub fn new_queue(&self, mta: Arc<Mta>, resolver: Resolver) -> QueueContext {
        let stores = self.stores.clone();
        QueueContext::new(stores, self.directory.clone(), resolver, HOST.into(), self.env.clone())
            .unwrap()
            .with_auth(self.auth.clone())
            .with_mailing_lists(MailingLists::new(mta, || "https://web.test".to_owned()))
    }

    /// Starts the queue runner. Without it, all outgoing mail stays in the spool.
    pub fn start_queue(&self, context: QueueContext) {
        let context = Arc::new(context);
        *self.queue.lock() = Arc::downgrade(&context);
        self.spawn(run_queue(context, self.stop.clone()));
    }

    pub fn calendar_service(&self, send_policy: SendPolicy) -> Arc<CalendarService> {
        Arc::new(CalendarService {
            directory: self.directory.clone(),
            stores: self.stores.clone(),
            env: self.env.clone(),
            host: HOST.into(),
            zones: Default::default(),
            send_policy,
            state: Default::default(),
        })
    }

    pub fn item_service(
        &self,
        calendar: Arc<CalendarService>,
        submission: Arc<dyn SubmissionService>,
    ) -> Arc<ItemService> {
        let service = ItemService {
            directory: self.directory.clone(),
            stores: self.stores.clone(),
            env: self.env.clone(),
            host: HOST.into(),
            calendar,
            submission,
            shutdown: self.stop.child_token(),
            watchers: Default::default(),
            answered: Default::default(),
        };
        service.start()
    }
}

fn send_policy(mta: Arc<Mta>) -> SendPolicy {
    Box::new(move |account, to| {
        let mta = mta.clone();
        Box::pin(async move { mta.check_invitation_recipients(&account, &to).await })
    })
}

/// Returns a resolver for a loopback name server that answers every query with SERVFAIL.
async fn failing_resolver() -> Resolver {
    /// The header flags QR, RD and RA, and response code 2 (RFC 1035, section 4.1.1).
    const SERVFAIL: [u8; 2] = [0x81, 0x82];
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut message = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut message).await {
            message[2..4].copy_from_slice(&SERVFAIL);
            let _ = socket.send_to(&message[..length], client).await;
        }
    });
    Resolver::with_server(address).unwrap()
}
