//! Runs the address service, which assigns the floating address, on a simulated host.

use std::{
    os::unix::net::UnixStream,
    path::PathBuf,
    process::{Child, Command, Stdio},
};

use anyhow::Result;

use crate::{
    cluster::{TIMEOUT, wait},
    netns::NetnsHosts,
    node::server_binary,
};

/// A running `posthouse address-service`. Dropping it kills the process.
pub struct AddressService {
    process: Child,
    folder: tempfile::TempDir,
}

impl AddressService {
    pub fn start(hosts: &NetnsHosts, host: usize) -> Result<Self> {
        let (prefix, folder) = (hosts.command_prefix(host), tempfile::tempdir()?);
        let mut command = Command::new(&prefix[0]);
        command.args(&prefix[1..]).arg(server_binary()).args(["address-service", "--socket"]);
        command.arg(folder.path().join("socket")).stdin(Stdio::null()).stderr(Stdio::null());
        let service = Self { process: command.spawn()?, folder };
        wait(TIMEOUT, || Ok(UnixStream::connect(service.socket())?))?;
        Ok(service)
    }

    pub fn socket(&self) -> PathBuf {
        self.folder.path().join("socket")
    }
}

impl Drop for AddressService {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
