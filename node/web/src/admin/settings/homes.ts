// Where each setting stands and what it is called. The node's table says what it takes and what it does.

/** Its label; and a help in place of the node's description, where that speaks of seconds or bytes. */
type Words = string | [label: string, help: string];

export interface Section {
  /** The page. */
  at: string;
  title: string;
  settings: Record<string, Words>;
  /** The page has controls of its own for them. */
  own?: boolean;
}

export const SECTIONS: Section[] = [
  { at: "/address-book", title: "Visibility and sorting", settings: {
    "ldap.own_domain_only": "Restrict to the user’s own domain",
    "ldap.sort_language": "Sort language",
  } },
  { at: "/address-book", title: "Search limits", settings: {
    "ldap.size_limit": "Maximum results per search",
    "ldap.time_limit_seconds": ["Search timeout", ""],
    "ldap.user_searches": "Maximum searches per user",
    "ldap.user_entries": "Maximum results per user",
    "ldap.user_window_seconds": ["Rate limit window", "Each node counts a user’s searches and results over this period."],
  } },
  { at: "/domains", title: "Addresses", settings: {
    "smtp.subaddress_sign": "Subaddress separator (plus addressing)",
    "auth.domain_addresses": "Default sign-in domain by IP address",
  } },
  { at: "/records", title: "Encryption", settings: { "smtp.mta_sts": "MTA-STS policy mode" } },
  { at: "/queue", title: "Delayed mail", settings: {
    "queue.delay_report_hours": ["Send a delay warning after", "The sender is notified if a message is still in the queue after this time."],
    "queue.give_up_hours": ["Maximum queue lifetime", "A message that cannot be delivered within this time is bounced to its sender."],
  } },
  { at: "/filter", title: "Spam filter", settings: {
    "filter.junk_points": "Spam score threshold for Junk",
    "filter.refuse_points": "Spam score threshold for rejection",
    "filter.policy": "Action on DMARC failure",
    "filter.address_lists": "IP block lists (DNSBL)",
    "filter.link_lists": "URL block lists (URIBL)",
    "filter.traps": "Spam traps",
    "filter.rater": "External spam filter",
    "smtp.trusted_networks": "Trusted inbound gateways",
  } },
  { at: "/filter", title: "Antivirus and attachment filter", settings: {
    "filter.scanners": "Virus scanners",
    "filter.scanner_patience_minutes": ["Virus scanner timeout", "If no scanner responds within this time, mail is delivered and marked as not scanned. With 0, mail waits until a scanner responds."],
    "attachments.programs": "Executables and scripts",
    "attachments.macros": "Office files with macros",
    "attachments.encrypted": "Password-protected files",
    "attachments.unchecked": "Files that cannot be inspected",
    "attachments.pages": "HTML attachments",
    "attachments.check_sent": "Also reject executables from your own users",
    "attachments.exempt": "Attachment filter exemptions",
  } },
  { at: "/sending", title: "Sending limits and relaying", settings: {
    "smtp.outside_recipients_hourly": "External recipients per user per hour",
    "smtp.outside_recipients_daily": "External recipients per user per day",
    "smtp.sending_networks": "Relay for trusted networks",
    "smtp.remote_port": "Outbound SMTP port",
  } },
  { at: "/limits", title: "Messages and mailboxes", settings: {
    "smtp.max_message_bytes": ["Maximum message size", "This limit applies to inbound and outbound mail over all protocols. Encoding increases the size of attachments by a third."],
    "smtp.max_recipients": "Maximum recipients per message",
    "smtp.max_hops": "Maximum hop count",
    "mailbox.quota_bytes": ["Default mailbox quota", "This quota applies to users without an individual quota. New users receive it as their individual quota. 0 means unlimited."],
  } },
  { at: "/limits", title: "Connections", settings: {
    "sessions.per_address": "Maximum connections per IP address or user",
    "sessions.total": "Maximum connections per service",
    "sessions.idle_seconds": ["Idle timeout for mail clients", "A connection is closed after it has been idle for this time."],
  } },
  { at: "/sessions", title: "Sessions", settings: {
    "http.session_seconds": ["Maximum session lifetime", "Users must sign in again after this time. A domain can set a shorter lifetime."],
    "http.idle_seconds": ["Idle session timeout", "Users are signed out after this time without keyboard or mouse activity. 0 disables the timeout. A domain can set a shorter one."],
    "http.same_network": "Bind sessions to the client’s network",
  } },
  { at: "/sessions", title: "Images", settings: { "http.remote_pictures": "Load remote images on request" } },
  { at: "/sources", title: "Synchronisation and password verification", settings: {
    "sources.interval_seconds": ["Synchronisation interval", ""],
    "auth.cached_passwords_hours": ["Cached password lifetime", "While a directory is unreachable, a password is accepted for this time after it was last verified. 0 disables cached passwords."],
    "auth.upstream.failures": "Maximum failed attempts forwarded to the directory",
    "auth.upstream.seconds": ["Window for forwarded attempts", "Failed attempts are counted over this period. The same wrong password is not forwarded twice within it."],
    "auth.password_by_kerberos": "Verify passwords with Kerberos",
  } },
  { at: "/membership", title: "Machine account", settings: {
    "directory.machine_password_days": ["Password rotation interval", "0 disables rotation."],
    "directory.machine_key_overlap_hours": ["Grace period for the previous key", "Tickets issued for the previous key are accepted for this time after a rotation."],
  } },
  { at: "/kerberos", title: "Tickets", settings: {
    "auth.kerberos.require_tls": "Require TLS",
    "auth.kerberos.rc4": "Allow RC4 encryption",
    "http.kdc_proxy": "KDC proxy",
  } },
  { at: "/kerberos", title: "NTLM (for clients without Kerberos)", settings: {
    "auth.ntlm.networks": "Allowed networks",
    "auth.ntlm.require_channel_binding": "Require channel binding",
    "auth.ntlm.local_hashes": "Allow NTLM for local users",
    "auth.ntlm.max_skew_seconds": ["Maximum clock skew", ""],
  } },
  { at: "/passwords", title: "Password policy for local users", settings: {
    "auth.password.min_length": "Minimum password length",
    "auth.password.classes": "Required character classes",
    "auth.password.history": "Password history",
    "auth.password.max_age_days": ["Maximum password age", "With 0, passwords never expire."],
  } },
  { at: "/passwords", title: "Lockout", settings: {
    "auth.lockout.account_failures": "Account lockout threshold",
    "auth.lockout.address_failures": "IP address lockout threshold",
    "auth.lockout.seconds": ["Lockout duration", "Failed attempts are counted over a period of the same length."],
    "auth.lockout.exempt_networks": "Networks exempt from lockout",
  } },
  { at: "/passwords", title: "Mail clients", settings: {
    "auth.totp.app_passwords_only": "Require app passwords with two-factor authentication",
    "auth.scram": "Offer SCRAM",
    "auth.scram_plus": "Offer SCRAM with channel binding",
  } },
  { at: "/client-certificates", title: "Client certificates", own: true, settings: {
    "auth.certificates.ask": "Request client certificates",
    "auth.certificates.authorities": "Trusted CAs for client certificates",
  } },
  { at: "/cluster", title: "Replication and mailbox moves", settings: {
    "cluster.replicas": "Replicas per new store",
    "cluster.replace_after_seconds": ["Replace an unreachable node after", "The node’s replicas are reassigned to another node."],
    "cluster.reseed_bytes_per_second": ["Bandwidth limit for seeding replicas", "This limit covers the databases that a node sends and the messages that it fetches. 0 means unlimited."],
    "cluster.move_bytes_per_second": ["Bandwidth limit for mailbox moves", "This limit applies to each node. 0 means unlimited."],
    "cluster.moves_at_once": "Concurrent mailbox moves",
  } },
  { at: "/cluster", title: "New nodes", settings: {
    "cluster.invite_minutes": ["Invitation lifetime", ""],
    "cluster.confirm_joins": "Require administrator approval",
  } },
  { at: "/certificate", title: "Let’s Encrypt (ACME)", own: true, settings: {
    "tls.acme.agreed": "Obtain certificates with ACME",
    "tls.acme.directory": "ACME directory URL",
  } },
  { at: "/certificate", title: "Host names and ACME options", settings: {
    "tls.names": "Additional host names",
    "tls.acme.names": "Host names for ACME",
    "tls.acme.contact": "ACME contact address",
    "tls.acme.authorities": "Trusted CAs for the ACME server",
  } },
  { at: "/log", title: "Remote logging", settings: { "log.syslog": "Syslog server" } },
];

/** One that has no home is known by its name, and found among all settings. */
export function homeOf(name: string): { at?: string; label: string; help?: string } {
  const section = SECTIONS.find((one) => name in one.settings);
  const words = section?.settings[name] ?? name;
  const [label, help] = typeof words === "string" ? [words] : words;
  return { at: section?.at, label, help };
}
