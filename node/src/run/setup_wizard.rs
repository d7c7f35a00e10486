//! Serves the set-up wizard on the admin port of a node that is not set up yet.

use std::{net::SocketAddr, sync::Arc};

use anyhow::{Result, bail};
use posthouse_auth::{ConnectionLimiter, ServerTls};
use posthouse_datadir::{DataDirectory, Port, notice::SetupNotice};
use posthouse_http::{ConnectionLimits, ServeOptions};
use posthouse_provisioning::web::{self, WebSetup};
use tokio_util::sync::CancellationToken;

use super::{
    VERSION,
    listeners::{bind_all, local_addresses, write_address_file},
    signals, unattended_setup, warn_if_web_ui_missing,
};
use crate::{
    join::DataDirJoiner,
    lazy_node::{LazyNode, SetupOpener},
    restore::DataDirRestorer,
    setup::{checker, system_hostname},
    web_ui::WEB_UI,
};

/// The connection limits of the set-up wizard.
const SETUP_LIMITS: ConnectionLimits = ConnectionLimits { total: 200, per_address: 50 };

/// Serves the wizard until the node is set up. Returns false if the node is stopped first.
pub(super) async fn run(
    joiner: DataDirJoiner,
    tls: &ServerTls,
    lazy: &Arc<LazyNode>,
    stop: &CancellationToken,
) -> Result<bool> {
    let DataDirJoiner { layout, config } = &joiner;
    let code = WebSetup::generate_code();
    let host = system_hostname();
    let opener = Arc::new(SetupOpener(lazy.clone()));
    let (checks, can_encrypt) =
        (checker(&layout.data, config), posthouse_appliance::can_encrypt_disk());
    let setup = WebSetup::new(code.clone(), checks, opener, VERSION, host, can_encrypt);
    setup.set_joiner(Arc::new(joiner.clone()));
    setup.set_restorer(Arc::new(DataDirRestorer::new(layout, config, lazy)));
    let addresses = config.addresses().into_iter().filter(|(port, _)| *port == Port::Admin);
    let listeners = bind_all(addresses.collect()).await?;
    write_address_file(layout, &local_addresses(&listeners)?)?;
    let Some(address) = listeners.first().and_then(|(_, listener)| listener.local_addr().ok())
    else {
        bail!("the admin port is turned off in node.toml: set the node up with `posthouse setup`");
    };
    announce(layout, address, &code)?;
    signals::notify_ready("waiting for setup");
    warn_if_web_ui_missing();
    let stop_wizard = stop.child_token();
    let mut tasks = tokio::task::JoinSet::new();
    for (_, listener) in listeners {
        let router = posthouse_api::with_web_ui(web::router(setup.clone()), &WEB_UI);
        let options = ServeOptions {
            tls: Some(tls.clone()),
            limiter: ConnectionLimiter::new(),
            limits: Arc::new(|| SETUP_LIMITS),
            is_reverse_proxy: Arc::new(|_| false),
        };
        tasks.spawn(posthouse_http::serve(listener.into(), options, router, stop_wizard.clone()));
    }
    let done = tokio::select! {
        host = setup.finished() => {
            println!("{host} is set up.");
            true
        }
        () = stop.cancelled() => false,
    };
    SetupNotice::withdraw();
    if done {
        unattended_setup::clear_problem_file(layout);
    }
    // The response to the last request is still sent, because `serve` lets running requests finish.
    stop_wizard.cancel();
    while tasks.join_next().await.is_some() {}
    Ok(done)
}

/// Shows the address and the code of the wizard on the appliance console, or else on standard
/// output.
fn announce(layout: &DataDirectory, address: SocketAddr, code: &str) -> Result<()> {
    if !(SetupNotice { code: code.to_owned(), port: address.port() }).publish()? {
        println!(
            "This node is not set up yet. Open  https://{address}/  and enter this code:  {code}"
        );
        println!(
            "To set it up in the terminal instead, stop this process and run: posthouse setup \
             --data {}",
            layout.data.display()
        );
    }
    Ok(())
}
