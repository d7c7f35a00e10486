import { Alert, Anchor, Badge, Code, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";

import { api, type Schemas, sentence } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";

type Service = Schemas["ServiceStatus"];

const ACCESS_RULES = { to: "/access", label: t("Access rules") };
const NEWSGROUPS = { to: "/newsgroups", label: t("Newsgroups") };
const ADMIN_ACCESS = { to: "/admin-access", label: t("Admin access") };

/** The services by their names in `node.toml`, with the pages that restrict access to them. */
const SERVICES: Record<string, { title: string; access: (typeof ACCESS_RULES)[] }> = {
  smtp: { title: t("SMTP (inbound mail)"), access: [{ to: "/filter", label: t("Spam and antivirus") }] },
  submissions: { title: t("SMTP submission"), access: [ACCESS_RULES] },
  submission: { title: t("SMTP submission"), access: [ACCESS_RULES] },
  imap: { title: "IMAP", access: [ACCESS_RULES] },
  imaps: { title: "IMAP", access: [ACCESS_RULES] },
  pop3: { title: "POP3", access: [ACCESS_RULES] },
  pop3s: { title: "POP3", access: [ACCESS_RULES] },
  sieve: { title: "ManageSieve", access: [ACCESS_RULES] },
  ldap: { title: t("LDAP address list"), access: [ACCESS_RULES] },
  ldaps: { title: t("LDAP address list"), access: [ACCESS_RULES] },
  nntp: { title: "NNTP", access: [ACCESS_RULES, NEWSGROUPS] },
  nntps: { title: "NNTP", access: [ACCESS_RULES, NEWSGROUPS] },
  http: { title: t("Redirect to HTTPS"), access: [] },
  https: { title: t("Webmail, DAV, JMAP, ActiveSync and EWS"), access: [ACCESS_RULES, ADMIN_ACCESS] },
  admin: { title: t("Admin console"), access: [ADMIN_ACCESS] },
  nodes: { title: t("Cluster traffic"), access: [{ to: "/cluster", label: t("Cluster") }] },
};
const TLS_MODES: Record<Service["tls"], string> = { none: t("No TLS"), starttls: "STARTTLS", implicit: t("Implicit TLS"), mutual: t("Mutual TLS") };

const titleOf = (service: Service) => SERVICES[service.name]?.title ?? service.name;

/** Splits `[::]:993` or `192.0.2.1:993` into the IP address and the port. */
function split(address: string) {
  const colon = address.lastIndexOf(":");
  return { ip: address.slice(0, colon).replace(/^\[|\]$/g, ""), port: address.slice(colon + 1) };
}

function ports({ addresses, unbound }: Service): string {
  const all = [...addresses, ...unbound.map((one) => one.address)].map((address) => split(address).port);
  return [...new Set(all)].join(", ") || "—";
}

function listeningOn({ addresses }: Service): string {
  const wildcards: Record<string, string> = { "::": t("All addresses"), "0.0.0.0": t("All IPv4 addresses") };
  return [...new Set(addresses.map((address) => split(address).ip))].map((ip) => wildcards[ip] ?? ip).join(", ") || "—";
}

export function ServicesPage() {
  const services = useQuery({ queryKey: ["services"], queryFn: () => api("get", "/services"), refetchInterval: 10_000 });
  return (
    <Page title={t("Services")} about={t("The ports and IP addresses on which this node accepts connections. A firewall can still block them.")}>
      <Loaded query={services}>
        {({ host, items }) => (
          <>
            {items.flatMap((service) => service.unbound.map(({ address, reason, remedy }) => (
              <Alert key={`${service.name} ${address}`} color="red" variant="light" title={t("{service} is not listening on {address}", { service: titleOf(service), address })}>
                {said(sentence(reason))} {said(sentence(remedy))}
              </Alert>
            )))}
            <Text fw={600} className="wrap">{t("Node {host}", { host })}</Text>
            <Listing label={t("Services")} rows={items} rowKey={(service) => service.name}
              columns={[
                { title: t("Service"), cell: (service) => <>{titleOf(service)} <Code>{service.name}</Code></> },
                { title: t("Status"), cell: (service) => <State service={service} /> },
                { title: t("Port"), cell: ports },
                { title: t("Encryption"), cell: (service) => TLS_MODES[service.tls] },
                { title: t("Listening on"), cell: listeningOn },
                { title: t("Restrict access"), cell: (service) => <AccessLinks name={service.name} /> },
              ]} />
          </>
        )}
      </Loaded>
      <Text size="sm" c="dimmed" maw={640}>
        {t("Ports are configured per node. To change a port or turn off a service, choose “Service ports” in the appliance console, or run “posthouse ports” and restart the node.")}
      </Text>
    </Page>
  );
}

function State({ service }: { service: Service }) {
  const badge = (color: string, text: string) => <Badge color={color} variant="dot" miw="max-content">{text}</Badge>;
  if (service.unbound.length > 0) return badge("red", service.addresses.length > 0 ? t("Partly listening") : t("Not listening"));
  return service.addresses.length > 0 ? badge("green", t("Listening")) : badge("gray", t("Turned off"));
}

function AccessLinks({ name }: { name: string }) {
  const pages = SERVICES[name]?.access ?? [];
  if (pages.length === 0) return "—";
  return pages.map(({ to, label }) => <Anchor key={to} component={Link} to={to} size="sm" display="block" lh="24px">{label}</Anchor>);
}
