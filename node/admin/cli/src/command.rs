//! The top-level commands of this crate and their dispatch.

use anyhow::Result;
use clap::Subcommand;
use posthouse_datadir::notice::SetupNotice;

use crate::{
    CliSession, Target, alerts, aliases, api_tokens, appearance, archive, audit, auth, calendars,
    certificate, clock, cluster, connections, contacts, demo, devices, directory, disclaimers,
    domains, etrn, export, floating_address, groups, http_proxy, internet_calendars, journaling,
    log, mail, mail_flow, migration, networks_and_times, newsgroups, notice_languages, outlook,
    quarantine, queue, recover, recoverable_items, relay, resolve, resources, retained_mailboxes,
    retention, selfcheck, settings, setup_notice, sharing, sources, status, stores, support_bundle,
    templates, tls_policies, users,
};

// This is not a doc comment, because the binary flattens these subcommands into its top-level
// command, and clap would use a doc comment as that command's help text.
#[derive(Debug, Subcommand)]
pub enum ApiCommand {
    /// Show the status of the node.
    Status,
    /// Test mail delivery, sign-in and the global address list with a temporary user.
    Check,
    /// Manage domains.
    #[command(subcommand)]
    Domain(domains::DomainCommand),
    /// Manage users.
    #[command(subcommand)]
    User(users::UserCommand),
    /// Review and confirm the departures of users whom the directory has disabled or deleted.
    #[command(subcommand)]
    Leavers(crate::leavers::departures::LeaversCommand),
    /// Open, transfer, restore or delete the retained mailboxes of removed users.
    #[command(subcommand)]
    #[command(name = "retained-mailbox")]
    Kept(retained_mailboxes::RetainedMailboxCommand),
    /// Manage retention: how long deleted items are recoverable, and when old mail is deleted.
    #[command(subcommand)]
    #[command(name = "retention")]
    Keeping(retention::RetentionCommand),
    /// Export a mailbox or a domain as mbox or Maildir, with .ics and .vcf files.
    #[command(subcommand)]
    Export(export::ExportCommand),
    /// Manage templates for new users.
    #[command(subcommand)]
    Template(templates::TemplateCommand),
    /// Manage groups, including distribution groups.
    #[command(subcommand)]
    Group(groups::GroupCommand),
    /// Manage aliases.
    #[command(subcommand)]
    Alias(aliases::AliasCommand),
    /// Manage external contacts in the global address list.
    #[command(subcommand)]
    Contact(contacts::ContactCommand),
    /// Import, export and publish users' calendars, task lists, notebooks and address books.
    #[command(subcommand)]
    Calendar(calendars::CalendarCommand),
    /// Subscribe a domain to Internet calendars, such as public holidays.
    InternetCalendar(internet_calendars::InternetCalendarArguments),
    /// List and recover the deleted items of a mailbox, and see who deleted them.
    #[command(subcommand)]
    #[command(name = "recoverable-items")]
    Bin(recoverable_items::RecoverableItemsCommand),
    /// Share mail folders, calendars and address books with other users.
    #[command(subcommand)]
    Folder(sharing::FolderCommand),
    /// Manage delegates of users and members of shared mailboxes.
    #[command(subcommand)]
    Delegate(sharing::DelegateCommand),
    /// Manage shared mailboxes, such as info@, whose members read and answer the mail.
    #[command(subcommand)]
    SharedMailbox(sharing::SharedMailboxCommand),
    /// Manage the public mail folders, calendars and address books of a domain.
    PublicFolder(sharing::PublicFolderArguments),
    /// Manage rooms and equipment.
    #[command(subcommand)]
    Resource(resources::ResourceCommand),
    /// Show where mail for an address is delivered, and why.
    Resolve {
        /// The address to resolve.
        address: String,
    },
    /// Manage directory connections, from which accounts are synchronised.
    #[command(subcommand)]
    Source(sources::SourceCommand),
    /// Join or leave an Active Directory domain, and manage Kerberos keys and service principal
    /// names.
    #[command(subcommand)]
    Directory(directory::DirectoryCommand),
    /// Diagnose sign-in failures, and manage credentials, access rules and the keytab.
    #[command(subcommand)]
    Auth(auth::AuthCommand),
    /// Manage the API tokens with which scripts authenticate.
    #[command(subcommand)]
    Token(api_tokens::TokenCommand),
    /// Manage the TLS certificate that clients see.
    #[command(subcommand)]
    Certificate(certificate::CertificateCommand),
    /// Manage the outbound mail queue.
    #[command(subcommand)]
    Queue(queue::QueueCommand),
    /// List the active alerts, and manage alert channels and silences.
    #[command(subcommand)]
    Alert(alerts::AlertCommand),
    /// Show the background jobs and their last results.
    #[command(subcommand)]
    Job(crate::jobs::JobCommand),
    /// Enable, disable and move the services of all nodes.
    #[command(subcommand)]
    Service(crate::services::ServiceCommand),
    /// Show the history of processor, memory and disk use, and of connections.
    Performance(crate::performance::PerformanceArguments),
    /// Show daily or monthly totals of received, sent, deferred and failed mail.
    Statistics(crate::mail_statistics::StatisticsArguments),
    /// Show the senders and recipients with the most messages.
    TopAddresses {
        /// The number of days up to and including today, at most 30.
        #[arg(long, default_value_t = 7)]
        days: u32,
    },
    /// List and disconnect the client connections and web sessions of all nodes.
    #[command(subcommand)]
    Connection(connections::ConnectionCommand),
    /// Manage access and remote wipe of ActiveSync devices, and trace a user's clients.
    #[command(subcommand)]
    Device(devices::DeviceCommand),
    /// Track messages: show what happened to them, and why.
    Message(mail::MessageArguments),
    /// Remove delivered messages, such as phishing, from all mailboxes.
    #[command(subcommand)]
    MessageRemoval(crate::message_removals::MessageRemovalCommand),
    /// Compare the DNS records that a domain needs with the published ones.
    Dns {
        /// The domain. Defaults to the primary domain.
        domain: Option<String>,
    },
    /// Turn the built-in virus scanner on or off, update its signatures and show its status.
    #[command(subcommand)]
    Antivirus(crate::antivirus::AntivirusCommand),
    /// Preview, release and delete mail in the quarantine.
    #[command(subcommand)]
    Quarantine(quarantine::QuarantineCommand),
    /// Manage spam scores and DNS block lists, and train the Bayes classifier.
    #[command(subcommand)]
    Spam(crate::spam_filter::SpamCommand),
    /// Manage the sender allow list and block list.
    #[command(subcommand)]
    Sender(mail::SenderCommand),
    /// Manage the mail flow rules, which filter, hold, copy and redirect mail.
    #[command(subcommand)]
    MailFlow(mail_flow::MailFlowCommand),
    /// Manage the global or per-domain Sieve script, which runs before the users' own rules.
    #[command(subcommand)]
    Script(mail::ScriptCommand),
    /// Manage the mail rules and the out-of-office reply of a user.
    #[command(subcommand)]
    Rules(mail::RulesCommand),
    /// List the forwards of all mailboxes.
    #[command(after_help = "Example:\n  posthouse forwards --external")]
    Forwards(crate::forwards::ForwardArguments),
    /// Migrate from another server or from files.
    #[command(subcommand)]
    Migration(migration::MigrationCommand),
    /// Manage mailing lists, their members and the posts that await moderation.
    #[command(subcommand)]
    MailingList(crate::mailing_lists::MailingListCommand),
    /// Manage the disclaimer that is added to the mail of a domain's users.
    #[command(subcommand)]
    Disclaimer(disclaimers::DisclaimerCommand),
    /// Manage the languages of bounces and other notices to users.
    #[command(subcommand)]
    NoticeLanguage(notice_languages::NoticeLanguageCommand),
    /// Show whether a jump of the clock has paused expiry, and confirm the clock.
    #[command(subcommand)]
    Clock(clock::ClockCommand),
    /// Manage the proxy for outgoing HTTP and HTTPS requests.
    #[command(subcommand)]
    HttpProxy(http_proxy::HttpProxyCommand),
    /// List the newsgroups that NNTP serves, and allow anonymous reading.
    #[command(subcommand)]
    Newsgroup(newsgroups::NewsgroupCommand),
    /// Collect mail from mailboxes at a provider, by POP3 or IMAP.
    #[command(subcommand)]
    Collection(crate::collection::CollectionCommand),
    /// Require TLS for the mail of partner domains.
    #[command(subcommand)]
    TlsPolicy(tls_policies::TlsPolicyCommand),
    /// Send journal reports to an external archive.
    #[command(subcommand)]
    Journaling(journaling::JournalingCommand),
    /// Poll other servers for queued mail (ETRN).
    #[command(subcommand)]
    #[command(name = "etrn")]
    Pickup(etrn::EtrnCommand),
    /// Manage named network groups. Write @name wherever a network is expected.
    #[command(subcommand)]
    Network(networks_and_times::NamedListCommand),
    /// Manage named schedules, which restrict tasks to certain hours.
    #[command(subcommand)]
    #[command(name = "schedule")]
    Time(networks_and_times::NamedListCommand),
    /// Manage the smart host (relay) for outbound mail.
    #[command(subcommand)]
    Relay(relay::RelayCommand),
    /// Show how large providers treat outbound mail, check their requirements, or route one of them.
    Deliverability(crate::deliverability::DeliverabilityArguments),
    /// Configure the appearance of webmail and the features that users may use.
    #[command(subcommand)]
    Appearance(appearance::AppearanceCommand),
    /// Set up classic Outlook with IMAP: Group Policy files and the Internet free/busy URL.
    #[command(subcommand)]
    Outlook(outlook::OutlookCommand),
    /// Manage cluster-wide settings.
    #[command(subcommand)]
    Setting(settings::SettingCommand),
    /// Export, compare and apply the configuration as one file, and see its history.
    #[command(subcommand)]
    Config(crate::config::ConfigCommand),
    /// Show the cluster status, and add, remove or replace nodes.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Manage the floating IP address of a site, which moves to another node if its holder fails.
    #[command(subcommand)]
    FloatingAddress(floating_address::FloatingAddressCommand),
    /// Manage the stores of the cluster, and move mailboxes between them.
    #[command(subcommand)]
    Store(stores::StoreCommand),
    /// Manage the archive: rules, legal holds, search, export and integrity checks.
    #[command(subcommand)]
    Archive(archive::ArchiveCommand),
    /// Show the recent log lines of all nodes, oldest first.
    Log(log::LogArguments),
    /// Save a ZIP file with the status, settings and log, to send with a support request.
    SupportBundle(support_bundle::SupportBundleArguments),
    /// Search or export the audit log, or restore the previous value of a setting.
    Audit(audit::AuditArguments),
    /// Create demo data for evaluation.
    #[command(subcommand)]
    Demo(demo::DemoCommand),
}

/// Runs a command against the node that `target` addresses. With `json`, the command prints the
/// response of the API instead of a table.
pub async fn dispatch(target: &Target, command: ApiCommand, json: bool) -> Result<()> {
    let session = || CliSession::new(target, json);
    match command {
        ApiCommand::Status => {
            match target.local_data().ok().and_then(SetupNotice::for_data_directory) {
                Some(notice) => setup_notice::print(&notice, json),
                None => status::status(&session()?).await,
            }
        }
        ApiCommand::Check => {
            let data = target.local_data()?;
            selfcheck::check(&session()?, data).await
        }
        ApiCommand::Domain(command) => domains::domain(&session()?, command).await,
        ApiCommand::User(command) => users::user(&session()?, command).await,
        ApiCommand::Leavers(command) => crate::leavers::departures::run(&session()?, command).await,
        ApiCommand::Kept(command) => retained_mailboxes::run(&session()?, command).await,
        ApiCommand::Keeping(command) => retention::run_command(&session()?, command).await,
        ApiCommand::Export(command) => export::export(&session()?, command).await,
        ApiCommand::Template(command) => templates::template(&session()?, command).await,
        ApiCommand::Group(command) => groups::group(&session()?, command).await,
        ApiCommand::Alias(command) => aliases::alias(&session()?, command).await,
        ApiCommand::Contact(command) => contacts::contact(&session()?, command).await,
        ApiCommand::Calendar(command) => calendars::calendar(&session()?, command).await,
        ApiCommand::InternetCalendar(arguments) => {
            internet_calendars::run(&session()?, arguments).await
        }
        ApiCommand::Bin(command) => recoverable_items::run(&session()?, command).await,
        ApiCommand::Folder(command) => sharing::folder(&session()?, command).await,
        ApiCommand::Delegate(command) => sharing::delegate(&session()?, command).await,
        ApiCommand::SharedMailbox(command) => sharing::shared_mailbox(&session()?, command).await,
        ApiCommand::PublicFolder(command) => sharing::public_folder(&session()?, command).await,
        ApiCommand::Resource(command) => resources::resource(&session()?, command).await,
        ApiCommand::Resolve { address } => resolve::resolve(&session()?, &address).await,
        ApiCommand::Source(command) => sources::source(&session()?, command).await,
        ApiCommand::Directory(command) => directory::directory(&session()?, command).await,
        ApiCommand::Auth(command) => auth::auth(&session()?, command).await,
        ApiCommand::Token(command) => api_tokens::token(&session()?, command).await,
        ApiCommand::Certificate(command) => certificate::certificate(&session()?, command).await,
        ApiCommand::Queue(command) => queue::queue(&session()?, command).await,
        ApiCommand::Message(wanted) => mail::message(&session()?, wanted).await,
        ApiCommand::MessageRemoval(command) => {
            crate::message_removals::message_removal(&session()?, command).await
        }
        ApiCommand::Job(command) => crate::jobs::job(&session()?, command).await,
        ApiCommand::Service(command) => crate::services::service(&session()?, command).await,
        ApiCommand::Performance(arguments) => {
            crate::performance::performance(&session()?, arguments).await
        }
        ApiCommand::Statistics(arguments) => {
            crate::mail_statistics::statistics(&session()?, arguments).await
        }
        ApiCommand::TopAddresses { days } => {
            crate::top_addresses::top_addresses(&session()?, days).await
        }
        ApiCommand::Alert(command) => alerts::alert(&session()?, command).await,
        ApiCommand::Connection(command) => connections::connection(&session()?, command).await,
        ApiCommand::Device(command) => devices::device(&session()?, command).await,
        ApiCommand::Dns { domain } => mail::dns(&session()?, domain).await,
        ApiCommand::Antivirus(command) => crate::antivirus::antivirus(&session()?, command).await,
        ApiCommand::Spam(command) => crate::spam_filter::spam(&session()?, command).await,
        ApiCommand::Sender(command) => mail::sender(&session()?, command).await,
        ApiCommand::Rules(command) => mail::rules(&session()?, command).await,
        ApiCommand::Forwards(arguments) => crate::forwards::list(&session()?, arguments).await,
        ApiCommand::MailFlow(command) => mail_flow::mail_flow(&session()?, command).await,
        ApiCommand::Script(command) => mail::script(&session()?, command).await,
        ApiCommand::Migration(command) => migration::migration(&session()?, command).await,
        ApiCommand::Outlook(command) => outlook::outlook(&session()?, command).await,
        ApiCommand::MailingList(command) => crate::mailing_lists::run(&session()?, command).await,
        ApiCommand::Disclaimer(command) => disclaimers::disclaimer(&session()?, command).await,
        ApiCommand::Quarantine(command) => quarantine::run(&session()?, command).await,
        ApiCommand::NoticeLanguage(command) => {
            notice_languages::notice_language(&session()?, command).await
        }
        ApiCommand::Clock(command) => clock::clock(&session()?, command).await,
        ApiCommand::HttpProxy(command) => http_proxy::http_proxy(&session()?, command).await,
        ApiCommand::Newsgroup(command) => newsgroups::newsgroup(&session()?, command).await,
        ApiCommand::Collection(command) => {
            crate::collection::collection(&session()?, command).await
        }
        ApiCommand::TlsPolicy(command) => tls_policies::tls_policy(&session()?, command).await,
        ApiCommand::Journaling(command) => journaling::journaling(&session()?, command).await,
        ApiCommand::Pickup(command) => etrn::etrn(&session()?, command).await,
        ApiCommand::Network(command) => networks_and_times::network(&session()?, command).await,
        ApiCommand::Time(command) => networks_and_times::time(&session()?, command).await,
        ApiCommand::Appearance(command) => appearance::appearance(&session()?, command).await,
        ApiCommand::Relay(command) => relay::relay(&session()?, command).await,
        ApiCommand::Deliverability(arguments) => {
            crate::deliverability::deliverability(&session()?, arguments).await
        }
        ApiCommand::Setting(command) => settings::setting(&session()?, command).await,
        ApiCommand::Config(command) => crate::config::run(&session()?, command).await,
        ApiCommand::Cluster(cluster::ClusterCommand::Recover(order)) => {
            let data = target.local_data()?;
            recover::recover(&session()?, data, order).await
        }
        ApiCommand::Cluster(command) => cluster::cluster(&session()?, command).await,
        ApiCommand::FloatingAddress(command) => floating_address::run(&session()?, command).await,
        ApiCommand::Store(command) => stores::store(&session()?, command).await,
        ApiCommand::Archive(command) => archive::archive(target, command, json).await,
        ApiCommand::Log(arguments) => log::log(&session()?, arguments).await,
        ApiCommand::SupportBundle(arguments) => support_bundle::save(&session()?, arguments).await,
        ApiCommand::Audit(arguments) => audit::audit(&session()?, arguments).await,
        ApiCommand::Demo(command) => demo::demo(&session()?, command).await,
    }
}
