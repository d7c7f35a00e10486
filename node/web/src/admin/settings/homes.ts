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
  { at: "/address-book", title: "What it shows", settings: {
    "ldap.own_domain_only": "Only people of one’s own domain",
    "ldap.sort_language": "Language to sort by",
  } },
  { at: "/address-book", title: "Limits of searches", settings: {
    "ldap.size_limit": "Most entries of one search",
    "ldap.time_limit_seconds": ["Longest time of one search", ""],
    "ldap.user_searches": "Most searches of one user",
    "ldap.user_entries": "Most entries for one user",
    "ldap.user_window_seconds": ["Counted within", "The window in which each node counts the searches and entries of a user."],
  } },
  { at: "/domains", title: "Addresses", settings: {
    "smtp.subaddress_sign": "Sign before an addition to an address",
    "auth.domain_addresses": "Addresses of nodes that belong to one domain",
  } },
  { at: "/records", title: "Encryption", settings: { "smtp.mta_sts": "What other servers are told (MTA-STS)" } },
  { at: "/queue", title: "Waiting", settings: {
    "queue.delay_report_hours": ["Tell the sender of a delay after", ""],
    "queue.give_up_hours": ["Give a message up after", "It goes back to its sender."],
  } },
  { at: "/filter", title: "Rating", settings: {
    "filter.junk_points": "Points from which mail is junk",
    "filter.refuse_points": "Points from which mail is refused",
    "filter.policy": "Mail that is not from the domain it shows (DMARC)",
    "filter.address_lists": "DNS lists of addresses",
    "filter.link_lists": "DNS lists of links",
    "filter.traps": "Addresses that are traps",
    "filter.rater": "A filter of your own",
    "smtp.trusted_networks": "Gateways in front of this server",
  } },
  { at: "/filter", title: "Viruses and attachments", settings: {
    "filter.scanners": "Virus scanners",
    "filter.scanner_patience_minutes": ["Wait for a scanner that does not answer", "After that, mail is delivered and marked as not scanned. With 0 it waits until one answers."],
    "attachments.programs": "Programs and scripts",
    "attachments.macros": "Office files with macros",
    "attachments.encrypted": "Files that need a password",
    "attachments.unchecked": "Files that cannot be looked into",
    "attachments.pages": "Web pages",
    "attachments.check_sent": "Refuse programs of your own users, too",
    "attachments.exempt": "Who may send and get anything",
  } },
  { at: "/sending", title: "Who may send, and how much", settings: {
    "smtp.outside_recipients_hourly": "Recipients outside for a user in an hour",
    "smtp.outside_recipients_daily": "Recipients outside for a user in a day",
    "smtp.sending_networks": "Devices that send without signing on",
    "smtp.remote_port": "Port of other servers",
  } },
  { at: "/limits", title: "Messages and mailboxes", settings: {
    "smtp.max_message_bytes": ["Largest message", "For all ways in which mail comes and goes. Attachments grow by a third within a message."],
    "smtp.max_recipients": "Most recipients of a message",
    "smtp.max_hops": "Most servers that a message has passed",
    "mailbox.quota_bytes": ["Largest mailbox", "For everybody who has no limit of his own; 0 is unlimited. Users who are made get it as their own."],
  } },
  { at: "/limits", title: "Connections", settings: {
    "sessions.per_address": "Connections of one address or user",
    "sessions.total": "Connections to one service",
    "sessions.idle_seconds": ["Longest silence of a mail program", "After that its connection is closed."],
  } },
  { at: "/sessions", title: "Sessions", settings: {
    "http.session_seconds": ["Longest session", "After that people sign on again. A domain can have a shorter one."],
    "http.idle_seconds": ["Sign off without a key or a click after", "0 is never. A domain can have a shorter time."],
    "http.same_network": "Tie a session to its network",
  } },
  { at: "/sessions", title: "Pictures", settings: { "http.remote_pictures": "Fetch pictures of other servers on request" } },
  { at: "/sources", title: "Reading, and passwords of directories", settings: {
    "sources.interval_seconds": ["Read directories every", ""],
    "auth.cached_passwords_hours": ["While a directory is away, a password counts for", "From when it was last found right; 0 is never."],
    "auth.upstream.failures": "Wrong passwords that are passed on",
    "auth.upstream.seconds": ["Wrong passwords are counted within", "The same wrong password is not passed on again within this window."],
    "auth.password_by_kerberos": "Verify passwords by Kerberos",
  } },
  { at: "/membership", title: "The machine account", settings: {
    "directory.machine_password_days": ["Change its password after", "0 is never."],
    "directory.machine_key_overlap_hours": ["Take tickets with the former key for", ""],
  } },
  { at: "/kerberos", title: "Tickets", settings: {
    "auth.kerberos.require_tls": "Only under TLS",
    "auth.kerberos.rc4": "Take RC4",
    "http.kdc_proxy": "Tickets for computers outside the office",
  } },
  { at: "/kerberos", title: "NTLM, for clients without tickets", settings: {
    "auth.ntlm.networks": "Networks that may use it",
    "auth.ntlm.require_channel_binding": "Require channel binding",
    "auth.ntlm.local_hashes": "For local users, too",
    "auth.ntlm.max_skew_seconds": ["A client’s clock may be off by", ""],
  } },
  { at: "/passwords", title: "Passwords of local users", settings: {
    "auth.password.min_length": "Fewest characters",
    "auth.password.classes": "Kinds of characters",
    "auth.password.history": "Former passwords that are refused",
    "auth.password.max_age_days": ["Must be changed after", "0 is never."],
  } },
  { at: "/passwords", title: "Lock-out", settings: {
    "auth.lockout.account_failures": "Failures of one account",
    "auth.lockout.address_failures": "Failures from one address",
    "auth.lockout.seconds": ["Length of a lock-out", "Failures are counted within a window of the same length."],
    "auth.lockout.exempt_networks": "Networks that are never locked out",
  } },
  { at: "/passwords", title: "Mail programs", settings: {
    "auth.totp.app_passwords_only": "With a second factor, only application passwords",
    "auth.scram": "Offer SCRAM",
    "auth.scram_plus": "Offer SCRAM with channel binding",
  } },
  { at: "/client-certificates", title: "Client certificates", own: true, settings: {
    "auth.certificates.ask": "Ask clients for a certificate",
    "auth.certificates.authorities": "Trusted authorities",
  } },
  { at: "/cluster", title: "Copies and moves", settings: {
    "cluster.replicas": "Replicas of a new store",
    "cluster.replace_after_seconds": ["Replace a node that is out of reach after", "Its part is given to another one."],
    "cluster.reseed_bytes_per_second": ["Speed of filling new replicas", "What a node sends of databases and fetches of messages; 0 is unlimited."],
    "cluster.move_bytes_per_second": ["Speed of moving mailboxes", "On each node; 0 is unlimited."],
    "cluster.moves_at_once": "Mailboxes that move at a time",
  } },
  { at: "/cluster", title: "New nodes", settings: {
    "cluster.invite_minutes": ["An invitation works for", ""],
    "cluster.confirm_joins": "They wait for an administrator",
  } },
  { at: "/certificate", title: "Ordering", own: true, settings: {
    "tls.acme.agreed": "Order certificates (ACME)",
    "tls.acme.directory": "Authority to order from",
  } },
  { at: "/certificate", title: "Names and details of orders", settings: {
    "tls.names": "Further names of the nodes",
    "tls.acme.names": "Names to order",
    "tls.acme.contact": "Address for the authority",
    "tls.acme.authorities": "Who vouches for the authority",
  } },
  { at: "/log", title: "Sending it elsewhere", settings: { "log.syslog": "Syslog server" } },
];

/** One that has no home is known by its name, and found among all settings. */
export function homeOf(name: string): { at?: string; label: string; help?: string } {
  const section = SECTIONS.find((one) => name in one.settings);
  const words = section?.settings[name] ?? name;
  const [label, help] = typeof words === "string" ? [words] : words;
  return { at: section?.at, label, help };
}
