//! The addresses that the service has assigned, with their expiry and announcement schedule.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use parking_lot::{Condvar, Mutex};
use tracing::{info, warn};

use crate::interfaces::{self, Interfaces, MAX_LIFETIME};
use crate::neighbours::Announcer;
use crate::protocol::Assignment;

/// A new address is announced at least every second for this long, which outlasts the previous
/// holder's lifetime.
const TAKEOVER_PERIOD: Duration = Duration::from_secs(6);
const TAKEOVER_INTERVAL: Duration = Duration::from_secs(1);
/// The first announcements are repeated quickly. During a handover, the previous holder can still
/// announce the address or answer a request for it, which points clients back to that node.
const FIRST_INTERVAL: Duration = Duration::from_millis(50);
/// Later announcements correct the caches of hosts that missed the first ones.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

struct Lease {
    interface: String,
    assigned: Instant,
    expires: Instant,
    next_announcement: Instant,
}

#[derive(Default)]
struct State {
    leases: HashMap<IpAddr, Lease>,
    /// The time of each recent release. Requests from before that time are obsolete.
    released: HashMap<IpAddr, Instant>,
}

/// All methods block, and the lock serialises the changes to the interfaces.
pub(crate) struct Leases {
    state: Mutex<State>,
    changed: Condvar,
    announcer: Announcer,
}

impl Leases {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self { state: Mutex::default(), changed: Condvar::new(), announcer: Announcer::open()? })
    }

    /// Assigns or renews an address until `lifetime` after the time of the request.
    pub(crate) fn assign(
        &self,
        address: IpAddr,
        requested: Instant,
        lifetime: Duration,
    ) -> Result<Assignment> {
        let mut state = self.state.lock();
        let interfaces = Interfaces::read()?;
        let interface = interfaces.select(address)?;
        let is_renewal =
            state.leases.contains_key(&address) && interfaces.holding(address) == Some(interface);
        if !is_renewal {
            interfaces::ensure_not_gateway(address)?;
        }
        let (now, expires) = (Instant::now(), requested + lifetime.min(MAX_LIFETIME));
        let is_released = state.released.get(&address).is_some_and(|time| *time >= requested);
        ensure!(
            now < expires && !is_released,
            "the lease on {address} ended before the address could be assigned. If this recurs, \
             check whether the node is overloaded"
        );
        interfaces::add(address, interface, expires - now)?;
        match state.leases.get_mut(&address).filter(|_| is_renewal) {
            Some(lease) => lease.expires = expires,
            None => {
                info!(target: "operation", %address, interface, "assigned the floating address");
                let interface = interface.to_owned();
                let mut lease = Lease { interface, assigned: now, expires, next_announcement: now };
                self.announce(address, &mut lease);
                state.leases.insert(address, lease);
            }
        }
        self.changed.notify_one();
        Ok(Assignment { interface: interface.to_owned() })
    }

    pub(crate) fn release(&self, address: IpAddr) -> Result<()> {
        let mut state = self.state.lock();
        state.released.retain(|_, time| time.elapsed() <= MAX_LIFETIME);
        state.released.insert(address, Instant::now());
        if state.leases.remove(&address).is_some() {
            info!(target: "operation", %address, "releasing the floating address");
        }
        interfaces::remove(address)
    }

    /// Repeats announcements and removes expired addresses. The kernel would remove them too, but
    /// up to a second later.
    pub(crate) fn maintain(&self) -> ! {
        let mut state = self.state.lock();
        loop {
            let now = Instant::now();
            for (address, _) in state.leases.extract_if(|_, lease| lease.expires <= now) {
                warn!(target: "warning", %address, "the floating address was not renewed and has expired");
                if let Err(error) = interfaces::remove(address) {
                    warn!(target: "warning", %address, "cannot remove the floating address: {error:#}");
                }
            }
            for (address, lease) in &mut state.leases {
                if lease.next_announcement <= now {
                    self.announce(*address, lease);
                }
            }
            let events =
                state.leases.values().map(|lease| lease.expires.min(lease.next_announcement));
            match events.min() {
                Some(next) => _ = self.changed.wait_until(&mut state, next),
                None => self.changed.wait(&mut state),
            }
        }
    }

    fn announce(&self, address: IpAddr, lease: &mut Lease) {
        if let Err(error) = self.announcer.announce(&lease.interface, address) {
            warn!(target: "warning", %address, "cannot announce the floating address: {error:#}");
        }
        let interval = match lease.assigned.elapsed() {
            age if age < TAKEOVER_PERIOD => age.clamp(FIRST_INTERVAL, TAKEOVER_INTERVAL),
            _ => REFRESH_INTERVAL,
        };
        lease.next_announcement = Instant::now() + interval;
    }
}
