import { Alert, Anchor, Group, Paper, SimpleGrid, Stack, Tabs, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { Link, useNavigate, useParams, useSearch } from "@tanstack/react-router";
import { type ReactNode, useState } from "react";

import { api, Problem, type Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { t } from "../../../shared/language";
import { Bin } from "../../../shared/parts/bin/bin";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { useIsPhone } from "../../../shared/parts/listing";
import { MoveOut } from "../../../shared/parts/move-out";
import { Page } from "../../../shared/parts/page";
import { Calendars } from "../../../shared/parts/sharing/calendars";
import { MailFolders } from "../../../shared/parts/sharing/mail-folders";
import { useRights } from "../../../shared/session";
import { PublishedSwitch, useDomains } from "../../parts/accounts";
import { readableAddress } from "../../parts/domain-name";
import { Keeping } from "../../parts/keeping";
import { PageForm } from "../../parts/page-form";
import { PersonFields } from "../../parts/person";
import { AppliedRules } from "../account-rules/applied";
import { LIVE } from "../cluster/cluster";
import { MailboxPlace } from "../cluster/mailbox";
import { UserConnections } from "../connections/user-connections";
import { UserDevices } from "../devices/user-devices";
import { MailRules } from "./mail-rules";
import { RecoverableSummary } from "./mailbox-summaries";
import { Memberships } from "./memberships";
import { Photo } from "./photo";
import { ProcedureButtons } from "./procedures";
import { LimitFields, NameFields, SiteField, useProfileSection } from "./profile";
import { ExpiryField, ProtocolFields } from "./protocols";
import { RemoveUser, Successor } from "./remove";
import { SearchIndex } from "./search-index";
import { SignOn } from "./sign-on";
import { StateBadge } from "./state-badge";
import { QuotaUsage } from "./usage";

type User = Schemas["UserView"];

interface UserTab {
  /** The value of `?tab=` in the URL. */
  id: string;
  label: string;
  content: ReactNode;
  hidden?: boolean;
  /** The tab has no input to keep, so it is loaded again each time and does not poll in the background. */
  transient?: boolean;
}

export function userPageSearch(search: Record<string, unknown>): { tab?: string } {
  return typeof search.tab === "string" ? { tab: search.tab } : {};
}

export function UserPage() {
  const { id } = useParams({ from: "/shell/users/$id" });
  const query = useQuery({
    queryKey: ["users", id],
    queryFn: () => api("get", "/users/{id}", { at: { id } }),
    gcTime: 0,
    refetchInterval: ({ state }) => (state.data?.successor && !state.error ? LIVE : false),
  });
  if (query.error instanceof Problem && query.error.status === 404) {
    return <Page title={t("User|account")}><Empty title={t("This user does not exist")}>{t("The user may have been deleted.")}</Empty></Page>;
  }
  return <Loaded query={query}>{(user) => <Details key={user.id} user={user} />}</Loaded>;
}

function Details({ user }: { user: User }) {
  const navigate = useNavigate();
  const readOnly = !useRights().changeAccounts;
  const toList = () => void navigate({ to: user.purpose === "shared" ? "/shared-mailboxes" : "/users", replace: true, ignoreBlocker: true });
  return (
    <Stack maw={1100}>
      <Page title={user.display_name || user.name} about={<span className="wrap">{readableAddress(user.mail)}</span>} actions={!readOnly && <Group gap="sm"><ProcedureButtons user={user} />{user.removable && <RemoveUser user={user} onRemoved={toList} />}</Group>}>
        <Successor user={user} />
        <Restrictions user={user} />
        <Summary user={user} />
        <PageForm readOnly={readOnly}><UserTabs user={user} /></PageForm>
      </Page>
    </Stack>
  );
}

function Restrictions({ user }: { user: User }): ReactNode {
  return (
    <>
      {user.locked_until && <Alert color="orange" variant="light" role="note">{t("After too many failed sign-ins, the password is refused until {time}. You can unlock the account on the Sign-in tab.", { time: when(user.locked_until) })}</Alert>}
      {user.sending_locked && <Alert color="red" variant="light" role="note">{t("The account far exceeded its sending limit, and cannot send external mail. It may be compromised.")}</Alert>}
      {user.on_hold && <Alert color="blue" variant="light" role="note">{t("This mailbox is on legal hold. It cannot be deleted or transferred until the hold is released.")}</Alert>}
    </>
  );
}

function Summary({ user }: { user: User }) {
  const facts: [string, ReactNode][] = [
    [t("Status"), <StateBadge key="state" user={user} />],
    [t("Last sign-in"), user.last_sign_on ? when(user.last_sign_on) : "—"],
    [t("Mailbox size"), bytes(user.used_bytes)],
    [t("Quota"), <QuotaUsage key="quota" user={user} />],
  ];
  return (
    <Paper withBorder p="md">
      <SimpleGrid cols={{ base: 2, sm: 4 }}>
        {facts.map(([label, value]) => <div key={label}><Text size="sm" c="dimmed">{label}</Text><Text size="sm" component="div">{value}</Text></div>)}
      </SimpleGrid>
    </Paper>
  );
}

function Card({ children }: { children: ReactNode }) {
  return <Paper withBorder p="md"><Stack>{children}</Stack></Paper>;
}

/** The audit log names a user by username and domain, not by the primary address. */
function AuditLink({ user }: { user: User }) {
  const domain = useDomains().data?.find((one) => one.id === user.domain);
  const object = `${user.name}@${domain?.name ?? ""}`;
  return <Anchor size="sm" w="fit-content" renderRoot={(props) => <Link {...props} to="/audit" search={{ object }} />}>{t("Show changes in the audit log")}</Anchor>;
}

function Sharing({ user }: { user: User }) {
  return (
    <Stack gap="lg">
      <MailFolders home={`/users/${user.id}`} kind={user.purpose} />
      <Calendars home={`/users/${user.id}`} />
      <MoveOut of={`/mailboxes/${user.id}`} title={t("Export|heading")} text={t("Download the mail, calendars and contacts as one ZIP file. The export is recorded in the audit log.")} />
      {user.on_hold && <Text size="sm">{t("Because of the legal hold, the export also contains the quarantine and everything that was deleted, replaced, discarded or sent, in the folder “Recoverable items”.")}</Text>}
    </Stack>
  );
}

function useTabs(user: User): UserTab[] {
  const rights = useRights();
  const readOnly = !rights.changeAccounts;
  const form = useProfileSection(user);
  const home = `/users/${user.id}` as const;
  const account = (
    <Card>
      <NameFields form={form} user={user} readOnly={readOnly} />
      <SiteField form={form} user={user} readOnly={readOnly} />
      {user.purpose === "person" && <ExpiryField form={form} user={user} readOnly={readOnly} />}
      <PublishedSwitch form={form.profile.account} set={(next) => form.change({ account: next })} readOnly={readOnly} />
      {rights.read && <AuditLink user={user} />}
    </Card>
  );
  const contact = (
    <Card>
      <Photo user={user} readOnly={readOnly || user.mapped} />
      <PersonFields person={form.profile.person} set={(person) => form.change({ person })} readOnly={readOnly || user.mapped} error={form.error} />
    </Card>
  );
  const tabs: UserTab[] = [
    { id: "account", label: t("Account"), content: account },
    { id: "contact", label: t("Contact"), content: contact },
    { id: "limits", label: t("Rights and limits"), content: <Card><LimitFields form={form} user={user} readOnly={readOnly} /></Card> },
    { id: "account-rules", label: t("Account rules"), content: <Card><AppliedRules id={user.id} /></Card>, hidden: !user.mapped, transient: true },
    { id: "memberships", label: t("Groups and access"), content: <Card><Memberships id={user.id} /></Card>, transient: true },
    { id: "forwarding", label: t("Forwarding and out of office"), content: <MailRules id={user.id} readOnly={readOnly} /> },
    { id: "sign-in", label: t("Sign-in"), content: <Card><SignOn user={user} /></Card>, hidden: readOnly },
    { id: "protocols", label: t("Protocols"), content: <Card><ProtocolFields form={form} user={user} readOnly={readOnly} /></Card>, hidden: user.purpose !== "person" },
    { id: "sessions", label: t("Sessions"), content: <UserConnections user={user} />, hidden: user.purpose !== "person", transient: true },
    { id: "devices", label: t("Mobile devices"), content: <UserDevices user={user} />, hidden: user.purpose !== "person", transient: true },
    { id: "sharing", label: t("Sharing"), content: <Sharing user={user} />, hidden: readOnly },
    { id: "recoverable-items", label: t("Recoverable items"), content: <Card>{readOnly ? <RecoverableSummary id={user.id} /> : <Bin home={home} />}</Card>, hidden: readOnly && !rights.read, transient: true },
    { id: "retention", label: t("Retention"), content: <Card><Keeping at={home} readOnly={readOnly} /></Card> },
    { id: "mailbox", label: t("Mailbox"), content: <Card><MailboxPlace user={user} /><SearchIndex id={user.id} /></Card>, hidden: !rights.full },
  ];
  return tabs.filter((tab) => !tab.hidden);
}

function UserTabs({ user }: { user: User }) {
  const navigate = useNavigate();
  const phone = useIsPhone();
  const tabs = useTabs(user);
  const wanted = useSearch({ strict: false }).tab;
  const current = tabs.find((tab) => tab.id === wanted)?.id ?? tabs[0].id;
  // A tab loads its data when it is first opened. It then stays mounted, so that Save includes its input.
  const [visited, setVisited] = useState([current]);
  if (!visited.includes(current)) setVisited([...visited, current]);
  const open = (tab: string | null) =>
    void navigate({ to: "/users/$id", params: { id: user.id }, search: { tab: tab ?? undefined }, replace: true, resetScroll: false, ignoreBlocker: true });
  return (
    <Tabs value={current} onChange={open} orientation={phone ? "horizontal" : "vertical"} variant="pills" styles={{ tabLabel: { textAlign: "start" } }} keepMounted keepMountedMode="display-none">
      <Tabs.List aria-label={t("User settings")} flex="none" mb={phone ? "md" : 0} me={phone ? 0 : "lg"}>
        {tabs.map((tab) => <Tabs.Tab key={tab.id} value={tab.id}>{tab.label}</Tabs.Tab>)}
      </Tabs.List>
      {tabs.map((tab) => (
        <Tabs.Panel key={tab.id} value={tab.id} miw={0}>{(tab.transient ? tab.id === current : visited.includes(tab.id)) && tab.content}</Tabs.Panel>
      ))}
    </Tabs>
  );
}
