//! Applies what one host's replies mean for other mail: pauses, refusals and their end.

use std::{slice, sync::Arc};

use posthouse_directory::Directory;
use posthouse_mime::Header;

use super::{
    QueueContext,
    dkim::is_locally_submitted,
    mx_lookup::Candidate,
    relay::RelayTarget,
    retry::{DeliveryFailure, DeliveryOutcome},
    transaction::DomainDelivery,
};
use crate::deliverability::{Destination, Refusal, ReplyClass, Throttle, Wait};

/// Returns the author's domain if the message originated here. Only then does a refusal of its
/// authentication say something about our records, because anybody can write any `From`.
pub(super) fn own_domain(directory: &Directory, message: &[u8], is_post: bool) -> Option<String> {
    let header = Header::parse(message);
    let host = header.addresses("From").find_map(|author| author.host)?.to_ascii_lowercase();
    let is_ours = is_post || is_locally_submitted(&header);
    (is_ours && directory.domain_by_name(&host).is_some()).then_some(host)
}

impl From<Wait> for DeliveryOutcome {
    /// The text omits the reply, which can name the recipient of another user's message.
    fn from(Wait { destination, until }: Wait) -> Self {
        let text = format!("delivery is paused, because {destination} limits the rate of mail");
        Self::Paused { failure: DeliveryFailure::local("4.4.5", text), until }
    }
}

/// The replies of one host in one session.
pub(super) struct Feedback<'a> {
    context: &'a QueueContext,
    pub(super) host: Arc<str>,
    pub(super) destination: Destination,
    is_ipv6: bool,
    /// The result of [`own_domain`].
    own_domain: Option<&'a str>,
    /// The last refusal of our identity or reputation, with its text.
    refusal: Option<(ReplyClass, String)>,
    is_throttled: bool,
    /// The host has refused the message over IPv6, and may accept it over IPv4.
    pub(super) needs_ipv4: bool,
    pub(super) has_accepted: bool,
}

impl<'a> Feedback<'a> {
    pub(super) fn new(
        context: &'a QueueContext,
        candidate: &Candidate,
        relay: Option<&RelayTarget>,
        own_domain: Option<&'a str>,
    ) -> Self {
        let direct = || Destination::of_host(&candidate.host);
        Self {
            context,
            host: candidate.host.clone(),
            destination: relay.map_or_else(direct, RelayTarget::destination),
            is_ipv6: candidate.is_ipv6(),
            own_domain,
            refusal: None,
            is_throttled: false,
            needs_ipv4: false,
            has_accepted: false,
        }
    }

    /// Notes a negative reply. A pause begins at once, before any connection permit is released.
    /// Returns whether the reply holds only for IPv6, in which case it must not cause a bounce.
    pub(super) fn observe(&mut self, reply: &str) -> bool {
        let is_relay = self.destination.is_relay();
        let class = ReplyClass::of(reply, is_relay);
        // A tenant of Microsoft 365 can decline all mail over IPv6.
        let needs_ipv4 = self.is_ipv6 && (class.cause.is_some() || reply.contains(" IPv6"));
        self.needs_ipv4 |= needs_ipv4;
        if class.is_about_domain && self.own_domain.is_none() {
            return needs_ipv4;
        }
        if let Some(throttle) = class.throttle {
            let destination = match throttle {
                Throttle::Tenant if !is_relay => Destination::Host(self.host.to_string()),
                Throttle::Tenant | Throttle::Destination => self.destination.clone(),
            };
            self.context.pauses.record_throttle(destination, reply);
            self.is_throttled = true;
        }
        if class.cause.is_some() {
            self.refusal = Some((class, reply.to_owned()));
        }
        needs_ipv4
    }

    pub(super) const fn is_refusal(&self) -> bool {
        self.refusal.is_some()
    }

    /// Returns whether another transaction may start with this host.
    pub(super) fn may_continue(&self) -> bool {
        let pause = self.context.pauses.active(slice::from_ref(&self.destination));
        !self.is_throttled && !self.needs_ipv4 && pause.is_none()
    }

    /// Records the session as the result of a delivery attempt. `servers` stand for the servers of
    /// the recipient domain.
    pub(super) fn record(self, job: &DomainDelivery<'_>, servers: &[Destination]) {
        let Self { context, destination, own_domain, refusal, has_accepted, .. } = self;
        if has_accepted {
            let is_backup = !servers.contains(&destination);
            let servers = if is_backup { slice::from_ref(&destination) } else { servers };
            context.pauses.record_success(servers);
            for server in servers {
                context.refusals.record_success(server, &context.host, own_domain);
            }
            if let Destination::Relay { host, .. } = &destination {
                context.refusals.record_relayed(&context.directory, host);
            }
        } else if let Some((class, reply)) = refusal
            && let Some(cause) = class.cause
        {
            let now = context.env.clock.now();
            let refusal = Refusal {
                destination,
                cause,
                node: context.host.clone(),
                sender_domain: own_domain.filter(|_| class.is_about_domain).map(str::to_owned),
                domains: vec![job.domain.to_owned()],
                reply,
                since: now,
                last: now,
                count: 1,
            };
            context.refusals.record_refusal(refusal, job.active.entry.id);
        }
    }
}
