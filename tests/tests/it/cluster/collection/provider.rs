//! A Dovecot server on loopback that plays the provider.

use std::{
    cell::Cell,
    fs,
    net::{TcpListener, TcpStream},
    os::unix::fs::{PermissionsExt, chown},
    path::PathBuf,
    process::{Child, Command},
};

use anyhow::{Context, Result};
use nix::{
    sys::signal::{Signal, kill},
    unistd::{Group, Pid, User, geteuid},
};
use posthouse_tests::cluster::{TIMEOUT, wait};
use tempfile::TempDir;

pub(crate) const PASSWORD: &str = "Provider Secret 7";

/// The server accepts any user name with [`PASSWORD`].
pub(crate) struct Provider {
    process: Child,
    base: TempDir,
    owner: User,
    /// The ports for POP3 with STLS, POP3 with implicit TLS, and IMAP with implicit TLS.
    pub(crate) ports: [u16; 3],
    pub(crate) fingerprint: String,
    stored: Cell<u32>,
}

impl Provider {
    pub(crate) fn start() -> Result<Self> {
        let base = tempfile::tempdir()?;
        fs::set_permissions(&base, fs::Permissions::from_mode(0o755))?;
        let is_root = geteuid().is_root();
        let owner = if is_root { User::from_name("nobody") } else { User::from_uid(geteuid()) };
        let owner = owner?.context("no user for Dovecot")?;
        let (name, group) = (&owner.name, Group::from_gid(owner.gid)?.context("no group")?.name);
        let unprivileged = format!(
            "default_internal_user = {name}\ndefault_internal_group = {group}\n\
             default_login_user = {name}"
        );
        let unprivileged = if is_root { "" } else { &unprivileged };
        let certified = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()])?;
        fs::write(base.path().join("cert"), certified.cert.pem())?;
        fs::write(base.path().join("key"), certified.signing_key.serialize_pem())?;
        let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let ports @ [pop3, pop3s, imaps] = listeners.map(|one| one.local_addr().unwrap().port());
        let (dir, uid, gid) = (base.path().display(), owner.uid, owner.gid);
        let config = format!(
            "base_dir = {dir}/run\nstate_dir = {dir}/run\nlog_path = {dir}/log\n{unprivileged}
            protocols = pop3 imap\nlisten = 127.0.0.1\nssl_cert = <{dir}/cert\nssl_key = <{dir}/key
            mail_location = maildir:{dir}/%n\nmail_fsync = never\nfirst_valid_uid = 1
            auth_mechanisms = plain apop\nauth_failure_delay = 0
            passdb {{\ndriver = passwd-file\nargs = username_format=anyone {dir}/passwd\n}}
            userdb {{\ndriver = static\nargs = uid={uid} gid={gid} home={dir}/%n\n}}
            service anvil {{\nchroot =\nunix_listener anvil-auth-penalty {{\nmode = 0\n}}\n}}
            service pop3-login {{\nchroot =\ninet_listener pop3 {{\nport = {pop3}\n}}
            inet_listener pop3s {{\nport = {pop3s}\n}}\n}}
            service imap-login {{\nchroot =\ninet_listener imap {{\nport = 0\n}}
            inet_listener imaps {{\nport = {imaps}\n}}\n}}\n"
        );
        fs::write(base.path().join("passwd"), format!("anyone:{{PLAIN}}{PASSWORD}::::::\n"))?;
        fs::write(base.path().join("password"), PASSWORD)?;
        fs::write(base.path().join("config"), config)?;
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "TERM", "/usr/sbin/dovecot", "-F", "-c"]);
        let process = command.arg(base.path().join("config")).spawn()?;
        let digest = ring::digest::digest(&ring::digest::SHA256, certified.cert.der());
        let fingerprint = digest.as_ref().iter().map(|byte| format!("{byte:02X}")).collect();
        let provider = Self { process, base, owner, ports, fingerprint, stored: Cell::new(0) };
        wait(TIMEOUT, || Ok(TcpStream::connect(("127.0.0.1", imaps))?))?;
        Ok(provider)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.base.path().join(name)
    }

    /// Stores a message in a Maildir such as `anna` or `anna/.Spam`, and returns its file.
    pub(crate) fn store(&self, maildir: &str, message: &str) -> Result<PathBuf> {
        let (folder, size) = (self.path(maildir), message.len());
        self.stored.set(self.stored.get() + 1);
        let name = format!("{}.test,S={size},W={size}", 1_700_000_000 + self.stored.get());
        let (temporary, file) = (folder.join("tmp").join(&name), folder.join("new").join(&name));
        for path in ["", "cur", "new", "tmp"].map(|part| folder.join(part)) {
            fs::create_dir_all(&path)?;
            chown(path, Some(self.owner.uid.as_raw()), None)?;
        }
        fs::write(&temporary, message)?;
        fs::rename(temporary, &file)?;
        Ok(file)
    }

    /// Returns the number of messages in a Maildir.
    pub(crate) fn count(&self, maildir: &str) -> usize {
        let count = |part: &str| fs::read_dir(self.path(maildir).join(part)).unwrap().count();
        count("new") + count("cur")
    }

    /// Gives all messages of a user new unique ids, as a server migration does.
    pub(crate) fn renumber(&self, user: &str) -> Result<()> {
        for entry in fs::read_dir(self.path(user))? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with("dovecot") {
                fs::remove_file(entry.path())?;
            }
        }
        let list = self.path(user).join("dovecot-uidlist");
        fs::write(&list, "3 V7 N500\n")?;
        Ok(chown(list, Some(self.owner.uid.as_raw()), None)?)
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        // SIGTERM lets Dovecot stop its child processes.
        let _ = kill(Pid::from_raw(self.process.id() as i32), Signal::SIGTERM);
        let _ = self.process.wait();
    }
}
