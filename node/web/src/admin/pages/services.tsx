import { Alert, Anchor, Badge, Code, NumberInput, Select, Switch, TagsInput, Text } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { type ReactElement, useState } from "react";

import { useBase } from "../../shared/api/base";
import { api, type Schemas, sentence } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Loaded } from "../../shared/parts/feedback";
import { Listing } from "../../shared/parts/listing";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";

type Setting = Schemas["ServiceSetting"];
type NodeServices = Schemas["NodeServices"];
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

const QUERY_KEY = ["services"];
const CLIENTS_NOTE = t("Autodiscover, autoconfig and new client profiles use the new port. Clients that are already set up do not, and any SRV record must be updated.");
const NNTP_NOTE = t("This service listens only while NNTP is enabled under Newsgroups.");
/** What else depends on a service. */
const NOTES: Record<string, string> = {
  smtp: t("Other mail servers deliver only to port 25. Without it, no mail arrives unless a gateway or firewall forwards it."),
  http: t("Autoconfig over HTTP and the ACME challenge http-01 work only on port 80."),
  imaps: CLIENTS_NOTE, pop3s: CLIENTS_NOTE, submission: CLIENTS_NOTE, submissions: CLIENTS_NOTE,
  nntp: NNTP_NOTE, nntps: NNTP_NOTE,
};

export function ServicesPage(): ReactElement {
  const services = useQuery({ queryKey: QUERY_KEY, queryFn: () => api("get", "/services"), refetchInterval: 5000 });
  return (
    <Page title={t("Services")} about={t("The ports and IP addresses on which the nodes accept connections. Select a service to turn it off or move it on all nodes.")}>
      <Loaded query={services}>{(list) => <Services list={list} />}</Loaded>
    </Page>
  );
}

function Services({ list }: { list: Schemas["ServiceList"] }): ReactElement {
  const nodes: NodeServices[] = [list, ...(list.others ?? [])];
  const silent = list.silent ?? [];
  const [host, setHost] = useState<string | null>(null);
  const [opened, setOpened] = useState<Service | null>(null);
  const shown = nodes.find((node) => node.host === host) ?? list;
  return (
    <>
      {silent.length > 0 && <Alert color="orange">{t("Unreachable: {hosts}", { hosts: silent.join(", ") })}</Alert>}
      {nodes.flatMap((node) => node.items.map((service) => <BindProblems key={`${node.host} ${service.name}`} host={node.host} service={service} />))}
      {nodes.length > 1
        ? <Select label={t("Node")} maw={320} data={nodes.map((node) => node.host)} value={shown.host} onChange={setHost} allowDeselect={false} />
        : <Text fw={600} className="wrap">{t("Node {host}", { host: shown.host })}</Text>}
      <Listing label={t("Services")} rows={shown.items} rowKey={(service) => service.name} onOpen={setOpened} dense
        columns={[
          { title: t("Service"), cell: (service) => <>{titleOf(service)} <Code>{service.name}</Code></> },
          { title: t("Status"), cell: (service) => <State service={service} /> },
          { title: t("Port"), cell: (service) => <>{ports(service)}{service.configured_locally && <Text span size="sm" c="dimmed"> ({t("set on the node")})</Text>}</> },
          { title: t("Encryption"), cell: (service) => TLS_MODES[service.tls] },
          { title: t("Listening on"), cell: listeningOn },
          { title: t("Restrict access"), cell: (service) => <AccessLinks name={service.name} /> },
        ]} />
      {opened && <ServiceDialog service={opened} stored={list.settings?.[opened.name]} nodes={nodes} onClose={() => setOpened(null)} />}
    </>
  );
}

function BindProblems({ host, service }: { host: string; service: Service }): ReactElement[] {
  return service.unbound.map(({ address, reason, remedy }) => (
    <Alert key={address} color="red" variant="light" title={`${host}: ${t("{service} is not listening on {address}", { service: titleOf(service), address })}`}>
      {said(sentence(reason))} {said(sentence(remedy))} {service.addresses.length > 0 && t("The service is listening on {addresses}.", { addresses: service.addresses.join(", ") })}
    </Alert>
  ));
}

interface DialogProps {
  service: Service;
  /** The setting for all nodes. A service that can be changed only on each node has none. */
  stored?: Setting;
  nodes: NodeServices[];
  onClose: () => void;
}

function ServiceDialog({ service, stored, nodes, onClose }: DialogProps): ReactElement {
  const readOnly = !useRights().full;
  const queries = useQueryClient();
  const [setting, setSetting] = useState(stored);
  const base = useBase(stored, { list: { path: "/services", find: (list: Schemas["ServiceList"]) => list.settings?.[service.name] } });
  const save = useMutation({
    mutationFn: (body: Setting) => api("put", "/services/{name}", { at: { name: service.name }, body, base }),
    onSuccess: (list) => {
      queries.setQueryData(QUERY_KEY, list);
      onClose();
    },
  });
  const localHosts = nodes.filter((node) => node.items.some((one) => one.name === service.name && one.configured_locally)).map((node) => node.host);
  return (
    <Editor title={`${titleOf(service)} (${service.name})`} opened onClose={onClose} busy={save.isPending} error={save.error} onSave={setting && !readOnly ? () => save.mutate(setting) : undefined}>
      {setting ? (
        <>
          <SettingFields setting={setting} readOnly={readOnly} onChange={setSetting} />
          {localHosts.length > 0 && <Alert color="orange">{t("These nodes have their own entry for the service, which takes precedence unless the service is turned off here: {hosts}", { hosts: localHosts.join(", ") })}</Alert>}
          <Text size="sm">{NOTES[service.name]} {t("A change closes the open connections of the service. The appliance’s firewall follows it, but other firewalls and load balancers do not.")}</Text>
        </>
      ) : <Text>{t("The admin console or the cluster depends on this service, so it cannot be changed here. On each node, choose “Service ports” in the appliance console, or run “posthouse ports” and restart the node.")}</Text>}
    </Editor>
  );
}

function SettingFields({ setting, readOnly, onChange }: { setting: Setting; readOnly: boolean; onChange: (setting: Setting) => void }): ReactElement {
  return (
    <>
      <Switch label={t("Enabled on all nodes")} checked={setting.enabled} disabled={readOnly} onChange={(event) => onChange({ ...setting, enabled: event.currentTarget.checked })} />
      <NumberInput label={t("Port")} description={t("Leave this field empty for the default port.")} min={1} max={65535} clampBehavior="strict" allowDecimal={false} allowNegative={false} hideControls readOnly={readOnly}
        value={setting.port ?? ""} onChange={(value) => onChange({ ...setting, port: value === "" ? null : Number(value) })} />
      <TagsInput label={t("Listen addresses")} description={t("Leave this field empty for all addresses. Otherwise enter an IP address of each node, and any floating address.")} splitChars={[",", " "]} readOnly={readOnly}
        value={setting.addresses ?? []} onChange={(addresses) => onChange({ ...setting, addresses })} />
    </>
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
