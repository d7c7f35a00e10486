//! Looks up the X.500 addresses in PST files in Active Directory.

use std::{sync::Arc, time::Duration};

use posthouse_auth::Authenticator;
use posthouse_directory::{Directory, SourceId, SourceKind, SourceSpec};
use posthouse_import::{AddressResolver, ResolverLoader, SourceError};
use posthouse_sources::X500Addresses;
use tokio::sync::Mutex;

/// How long the addresses are used before they are read again.
const LIFETIME: Duration = Duration::from_secs(600);
/// How long a failure is remembered, so that the runs of many users do not each try to bind.
const FAILURE_LIFETIME: Duration = Duration::from_secs(30);

/// The addresses of all enabled Active Directory connections. The runs on a node share them.
pub(crate) struct X500Cache {
    directory: Directory,
    auth: Authenticator,
    last: Mutex<Option<Lookup>>,
}

struct Lookup {
    sources: Vec<SourceId>,
    /// A time of the monotonic clock.
    expires: Duration,
    result: Result<Arc<X500Addresses>, SourceError>,
}

impl X500Cache {
    /// Returns a loader that has a cache of its own.
    pub(crate) fn loader(directory: Directory, auth: Authenticator) -> ResolverLoader {
        let cache = Arc::new(Self { directory, auth, last: Mutex::default() });
        Arc::new(move || Box::pin(cache.clone().resolver()))
    }

    async fn resolver(self: Arc<Self>) -> Result<Option<AddressResolver>, SourceError> {
        let addresses = self.addresses().await?;
        Ok(Some(Arc::new(move |x500| addresses.get(x500).map(str::to_owned))))
    }

    async fn addresses(&self) -> Result<Arc<X500Addresses>, SourceError> {
        let mut last = self.last.lock().await;
        let mut specs = self.directory.sources();
        specs.retain(|spec| spec.enabled && spec.kind == SourceKind::ActiveDirectory);
        let sources: Vec<_> = specs.iter().map(|spec| spec.id).collect();
        let now = || self.directory.environment().clock.monotonic();
        if let Some(known) = last.as_ref().filter(|it| it.sources == sources && now() < it.expires)
        {
            return known.result.clone();
        }
        let result = self.read_all(&specs).await.map(Arc::new);
        let expires = now() + if result.is_ok() { LIFETIME } else { FAILURE_LIFETIME };
        *last = Some(Lookup { sources, expires, result: result.clone() });
        result
    }

    async fn read_all(&self, specs: &[Arc<SourceSpec>]) -> Result<X500Addresses, SourceError> {
        let mut addresses = X500Addresses::default();
        for spec in specs {
            self.read(spec, &mut addresses).await.map_err(|error| {
                SourceError::Transient(format!(
                    "the addresses in a PST file cannot be looked up: {error}. Repair or disable \
                    the directory connection {}",
                    spec.name
                ))
            })?;
        }
        Ok(addresses)
    }

    async fn read(
        &self,
        spec: &SourceSpec,
        addresses: &mut X500Addresses,
    ) -> Result<(), posthouse_sources::SourceError> {
        let secret = self.auth.unseal(SourceSpec::SECRET_CONTEXT, &spec.bind_secret);
        let password = secret.and_then(|secret| String::from_utf8(secret).ok());
        let password = password.ok_or(posthouse_sources::SourceError::NoPassword)?;
        addresses.read(&self.directory, spec, &zeroize::Zeroizing::new(password)).await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use posthouse_directory::Change;
    use posthouse_testkit::{TestNode, actor};
    use tokio::net::TcpListener;

    use super::*;

    /// Returns a connection to a server that hangs up at once, and the number of its clients.
    async fn broken_source(node: &TestNode) -> (SourceSpec, Arc<AtomicUsize>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let spec = SourceSpec {
            directory_domain: "ad.example.test".into(),
            controllers: vec![listener.local_addr().unwrap().to_string()],
            bind_name: "reader@ad.example.test".into(),
            bind_secret: node.auth.seal(SourceSpec::SECRET_CONTEXT, b"secret"),
            ..SourceSpec::new(
                SourceId(uuid::Uuid::new_v4()),
                node.domain,
                "office",
                SourceKind::ActiveDirectory,
            )
        };
        let clients = Arc::new(AtomicUsize::new(0));
        let counter = clients.clone();
        tokio::spawn(async move {
            while let Ok(_client) = listener.accept().await {
                counter.fetch_add(1, Ordering::SeqCst);
            }
        });
        (spec, clients)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn failure_is_remembered_briefly_and_ends_when_the_connection_is_disabled() {
        let node = TestNode::builder().start().await;
        let (spec, clients) = broken_source(&node).await;
        let put = |spec| node.directory.change(actor(), Change::PutSource(Box::new(spec)));
        put(spec.clone()).await.unwrap();
        let load = X500Cache::loader(node.directory.clone(), node.auth.clone());
        for (elapsed, expected) in [(Duration::ZERO, 1), (Duration::ZERO, 1), (FAILURE_LIFETIME, 2)]
        {
            node.advance_clock(elapsed);
            let error = load().await.err().unwrap();
            assert!(
                matches!(&error, SourceError::Transient(it) if it.contains("office")),
                "{error}"
            );
            assert_eq!(clients.load(Ordering::SeqCst), expected);
        }
        put(SourceSpec { enabled: false, ..spec }).await.unwrap();
        assert!(load().await.is_ok());
    }
}
