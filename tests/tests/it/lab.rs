//! The class `lab`: nodes on a network of namespaces, with directory, proxy and file servers. These
//! tests need root.

mod ad_join;
mod ad_sources;
mod ad_trust;
mod address_book;
mod company_harness;
mod controllers;
mod domain_user;
mod entry_lookups;
mod exchange;
mod exclusive;
mod explanations;
mod failover;
mod hardened_domain;
mod harness;
mod http_negotiate;
mod kdc_proxy;
mod kerberos;
mod kerberos_bind;
mod leavers;
mod lifecycle;
mod mechanisms;
mod ntlm;
mod od_passwords;
mod od_sources;
mod od_user;
mod outlook_rollout;
mod proxies;
mod remote_storage;
mod renamed_branch;
mod resolver;
mod sealing;
mod tickets;
mod transports;
mod trusted_forest;
mod whole_groups;
