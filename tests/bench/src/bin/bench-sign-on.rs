//! Measures logins per second against the lab's domain controller, alternating with two baselines
//! without Posthouse: a loop that accepts tickets with MIT Kerberos, and a loop of LDAP binds.
//! Prints a JSON list of rounds.
//!
//! Usage: `bench-sign-on ROUNDS TICKETS PASSWORDS`, where TICKETS and PASSWORDS are the numbers of
//! logins per round. The program runs itself as `tickets` and `accept`, because the Kerberos
//! library locates the credential cache and the keytab through environment variables.

use std::{
    io::{BufRead, Write},
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Instant,
};

use anyhow::{Context, Result, anyhow, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use ldap3::{LdapConnAsync, LdapConnSettings};
use libgssapi::{
    context::{ClientCtx, CtxFlags, SecurityContext, ServerCtx},
    credential::{Cred, CredUsage},
    name::Name,
    oid::{GSS_MECH_KRB5, GSS_MECH_SPNEGO, GSS_NT_HOSTBASED_SERVICE, OidSet},
};
use posthouse_auth::{Service, Step};
use posthouse_directory::{Change, NodeInfo};
use posthouse_tests::{
    auth_fixture::{AuthFixture, actor, origin, start_auth_fixture},
    lab::{self, AdLab},
    wire::tls_config,
};
use serde_json::{Value, json};

/// One user per password client, because the login attempts of one account are serialised.
const USERS: [&str; 6] = ["alice", "bob", "carol", "dave", "heidi", "juergen"];

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match args.as_slice() {
        ["tickets", service, count] => tickets(service, count.parse()?),
        ["accept"] => accept(),
        [rounds, tickets, passwords] => {
            let (rounds, tickets, passwords) =
                (rounds.parse()?, tickets.parse()?, passwords.parse()?);
            lab::run(move |lab| async move {
                let (alone, shared) =
                    (start_auth_fixture(&lab).await?, start_auth_fixture(&lab).await?);
                // The nodes only have to be listed in the directory. They do not have to run.
                for id in [1, 2] {
                    let host = format!("node{id}.example.test");
                    let node = NodeInfo { id, host, ..NodeInfo::default() };
                    shared.directory.change(actor(), Change::PutNode(node)).await?;
                }
                for user in USERS {
                    alone.map_user(&lab, user).await?;
                    shared.map_user(&lab, user).await?;
                }
                let fixtures = [Arc::new(alone), Arc::new(shared)];
                let mut all = Vec::new();
                for _ in 0..rounds {
                    all.push(round(&lab, &fixtures, tickets, passwords).await?);
                }
                println!("{}", Value::from(all));
                Ok(())
            });
            Ok(())
        }
        _ => bail!("usage: bench-sign-on ROUNDS TICKETS PASSWORDS"),
    }
}

/// The number of concurrent Kerberos clients, which models the start of a working day.
const TICKET_CLIENTS: usize = 200;

/// Returns the number of threads on which the server calls the Kerberos library.
fn threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from) + 1
}

async fn round(
    lab: &AdLab,
    [fixture, shared]: &[Arc<AuthFixture>; 2],
    tickets: usize,
    passwords: usize,
) -> Result<Value> {
    let ours = ticket_login_rate(fixture, &tokens(lab, tickets).await?).await?;
    let shared = ticket_login_rate(shared, &tokens(lab, tickets).await?).await?;
    let bare = baseline_ticket_rate(lab, &tokens(lab, tickets).await?).await?;
    let accounts = USERS.map(|user| (user, lab.account(user).clone()));
    let by_password = {
        let (fixture, accounts) = (fixture.clone(), accounts.clone());
        move |client: usize| {
            let (fixture, (user, account)) = (fixture.clone(), accounts[client].clone());
            async move {
                let authenticated = fixture.password_login(user, &account.password).await;
                authenticated.map(drop).map_err(|reason| anyhow!("{user}: {reason:?}"))
            }
        }
    };
    let by_password = rate(passwords, USERS.len(), by_password).await?;
    let url = format!("ldaps://{}", lab.dc_host);
    let tls = tls_config(&lab.ca)?;
    let bare_bind = move |client: usize| {
        let settings = LdapConnSettings::new().set_config(tls.clone());
        let (url, (_, account)) = (url.clone(), accounts[client].clone());
        async move {
            let (connection, mut ldap) = LdapConnAsync::with_settings(settings, &url).await?;
            ldap3::drive!(connection);
            ldap.simple_bind(&account.upn, &account.password).await?.success()?;
            Ok(ldap.unbind().await?)
        }
    };
    let bare_binds = rate(passwords, USERS.len(), bare_bind).await?;
    Ok(json!({
        "ticket": { "ours": ours, "shared": shared, "bare": bare },
        "password": { "ours": by_password, "bare": bare_binds },
    }))
}

/// Runs `work` `count` times on `clients` concurrent tasks, and returns the rate per second.
async fn rate<F>(
    count: usize,
    clients: usize,
    work: impl Fn(usize) -> F + Clone + Send + 'static,
) -> Result<f64>
where
    F: Future<Output = Result<()>> + Send,
{
    let next = Arc::new(AtomicUsize::new(0));
    let began = Instant::now();
    let tasks: Vec<_> = (0..clients)
        .map(|client| {
            let (next, work) = (next.clone(), work.clone());
            tokio::spawn(async move {
                while next.fetch_add(1, Ordering::Relaxed) < count {
                    work(client).await?;
                }
                Ok::<_, anyhow::Error>(())
            })
        })
        .collect();
    for task in tasks {
        task.await??;
    }
    Ok(count as f64 / began.elapsed().as_secs_f64())
}

async fn ticket_login_rate(fixture: &Arc<AuthFixture>, tokens: &[u8]) -> Result<f64> {
    let tokens = Arc::new(decode_tokens(tokens)?);
    let next = Arc::new(AtomicUsize::new(0));
    let (fixture, count) = (fixture.clone(), tokens.len());
    let login = move |_| {
        let (fixture, tokens, next) = (fixture.clone(), tokens.clone(), next.clone());
        async move {
            let token = &tokens[next.fetch_add(1, Ordering::Relaxed)];
            let exchange = fixture.auth.start("Negotiate", origin(Service::Http));
            match exchange.map_err(|reason| anyhow!("{reason:?}"))?.step(token).await {
                Step::Done { .. } => Ok(()),
                Step::Failed(reason) => bail!("{reason:?}: {}", fixture.explanation()),
                Step::Challenge(_) => bail!("one token is not enough"),
            }
        }
    };
    rate(count, TICKET_CLIENTS, login).await
}

fn decode_tokens(lines: &[u8]) -> Result<Vec<Vec<u8>>> {
    lines.lines().map(|line| Ok(STANDARD.decode(line?)?)).collect()
}

/// Returns `count` tokens, one per line. Each login needs its own token, because replays are
/// rejected.
async fn tokens(lab: &AdLab, count: usize) -> Result<Vec<u8>> {
    let ccache = lab.kinit(USERS[0]).await?;
    let mut command = lab.exec("mail", std::env::current_exe()?);
    command.args(["tickets", &format!("HTTP@{}", lab.mail_host), &count.to_string()]);
    let output = command.env("KRB5CCNAME", ccache).stderr(Stdio::inherit()).output().await?;
    ensure!(output.status.success(), "no tickets");
    Ok(output.stdout)
}

fn tickets(service: &str, count: usize) -> Result<()> {
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    for _ in 0..count {
        let service = Name::new(service.as_bytes(), Some(GSS_NT_HOSTBASED_SERVICE))?;
        let flags = CtxFlags::GSS_C_INTEG_FLAG;
        let mut context = ClientCtx::new(None, service, flags, Some(GSS_MECH_SPNEGO));
        let token = context.step(None, None)?.context("no token")?;
        writeln!(out, "{}", STANDARD.encode(&*token))?;
    }
    Ok(out.flush()?)
}

/// Runs the baseline loop in a process whose keytab and replay cache match those of the server.
async fn baseline_ticket_rate(lab: &AdLab, tokens: &[u8]) -> Result<f64> {
    use tokio::io::AsyncWriteExt;
    let replays = tempfile::tempdir()?;
    let mut command = lab.exec("mail", std::env::current_exe()?);
    command.arg("accept").env("KRB5_KTNAME", &lab.keytab);
    command.env("KRB5RCACHENAME", format!("file2:{}", replays.path().join("replays").display()));
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    child.stdin.take().context("no stdin")?.write_all(tokens).await?;
    let output = child.wait_with_output().await?;
    ensure!(output.status.success(), "the bare loop fails");
    Ok(String::from_utf8(output.stdout)?.trim().parse()?)
}

fn accept() -> Result<()> {
    let mut lines = Vec::new();
    std::io::Read::read_to_end(&mut std::io::stdin(), &mut lines)?;
    let tokens = decode_tokens(&lines)?;
    let mut mechanisms = OidSet::new();
    for mechanism in [GSS_MECH_KRB5, GSS_MECH_SPNEGO] {
        mechanisms.add(mechanism)?;
    }
    let cred = Cred::acquire(None, None, CredUsage::Accept, Some(&mechanisms))?;
    let next = AtomicUsize::new(0);
    let began = Instant::now();
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..threads())
            .map(|_| {
                scope.spawn(|| {
                    while let Some(token) = tokens.get(next.fetch_add(1, Ordering::Relaxed)) {
                        let mut context = ServerCtx::new(Some(cred.clone()));
                        context.step(token, None)?;
                        context.source_name()?.display_name()?;
                    }
                    Ok::<_, anyhow::Error>(())
                })
            })
            .collect();
        running.into_iter().try_for_each(|thread| {
            thread.join().map_err(|_| anyhow!("a thread of the bare loop fails"))?
        })
    })?;
    println!("{}", tokens.len() as f64 / began.elapsed().as_secs_f64());
    Ok(())
}
