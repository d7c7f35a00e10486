import { Alert, Badge, Button, Checkbox, Group, Stack, Tabs, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { plural, said, t } from "../../../shared/language";
import { Bin } from "../../../shared/parts/bin/bin";
import { Editor } from "../../../shared/parts/editor";
import { Empty, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { Listing, Pages } from "../../../shared/parts/listing";
import { MoveOut } from "../../../shared/parts/move-out";
import { Page } from "../../../shared/parts/page";
import { RemoveButton } from "../../../shared/parts/remove";
import { useChange } from "../../../shared/parts/sharing/home";
import { useRights } from "../../../shared/session";
import { AccountFields, accountInput, newAccount, useDomains } from "../../parts/accounts";
import { useTakeOver } from "../../parts/override";
import { type Chosen, People } from "../../parts/people";
import { NewPassword } from "../users/sign-on";
import { Reader } from "./reader";
import { DeletedMailboxSize } from "../../parts/erasure";

type Kept = Schemas["RetainedMailboxView"];

/** As many as the server tells at once. */
const SIZE = 200;

export function KeptPage() {
  const rights = useRights();
  const [search, setSearch] = useState("");
  const [words] = useDebouncedValue(search, 250);
  const [page, setPage] = useState(1);
  const [opened, setOpened] = useState<Kept>();
  const list = useQuery({
    queryKey: ["kept", words, page], placeholderData: keepPreviousData,
    queryFn: () => api("get", "/retained-mailboxes", { query: { search: words, offset: (page - 1) * SIZE } }),
    refetchInterval: (now) => (now.state.data?.items.some((one) => one.successor) ? 1000 : false),
  });
  return (
    <Page title={t("Retained mailboxes")} about={t("These are the mailboxes of deleted users. They receive no mail, are included in backups, and are retained until you transfer or delete them.")}>
      <TextInput type="search" aria-label={t("Search")} placeholder={t("Search")} maw={420} value={search} onChange={(e) => { setSearch(e.currentTarget.value); setPage(1); }} />
      <Loaded query={list}>
        {({ items, total }) => total === 0 ? <Empty title={words ? t("Nothing matches") : t("There are no retained mailboxes")} /> : (
          <>
            <Listing label={t("Retained mailboxes")} rows={items} rowKey={(one) => one.id} onOpen={rights.changeAccounts ? setOpened : undefined} canOpen={(one) => one.changeable !== false}
              columns={[
                { title: t("Mailbox"), cell: (one) => one.mail },
                { title: t("Name"), cell: (one) => (one.removed ? one.display_name || "—" : t("unknown (the address is inferred)")) },
                { title: t("User deleted"), cell: (one) => (one.removed ? when(one.removed) : "—") },
                { title: t("Size"), cell: (one) => (one.messages == null ? t("store not responding") : plural(one.messages, "{size}, {n} item", "{size}, {n} items", { size: bytes(one.bytes) })) },
                { title: t("Status"), cell: (one) => <State kept={one} /> },
              ]} />
            <Pages total={total} size={SIZE} page={page} onPage={setPage} />
          </>
        )}
      </Loaded>
      {opened && <Mailbox kept={opened} close={() => setOpened(undefined)} />}
    </Page>
  );
}

function State({ kept: { successor, held } }: { kept: Kept }) {
  if (successor) return <Text size="sm" c={successor.problem ? "red" : undefined}>{successor.problem ? t("being transferred to {name}; stalled: {problem}", { name: successor.name, problem: said(successor.problem) }) : t("being transferred to {name}", { name: successor.name })}</Text>;
  return <Badge color="gray" variant="light">{held ? t("on legal hold") : t("retained")}</Badge>;
}

function Mailbox({ kept, close }: { kept: Kept; close: () => void }) {
  // reading stands in the audit log: it is not the first thing that happens
  const [tab, setTab] = useState<string | null>("give");
  return (
    <Editor title={kept.mail} opened onClose={close} keep
      extra={!kept.held && (
        <RemoveButton label={t("Delete mailbox")} what={kept.mail} onRemoved={close} remove={() => api("delete", "/retained-mailboxes/{id}", { at: { id: kept.id } })}
          consequence={<>{t("All mail, calendars and contacts in this mailbox will be permanently deleted. Copies remain only in backups and the archive.")}<DeletedMailboxSize items={kept.messages} /></>} />
      )}>
      {kept.held && <Alert color="blue" role="note">{t("This mailbox is on legal hold. It cannot be deleted or transferred until the hold is released.")}</Alert>}
      <Tabs value={tab} onChange={setTab} keepMounted={false}>
        <Tabs.List>
          <Tabs.Tab value="give">{t("Transfer")}</Tabs.Tab>
          <Tabs.Tab value="revive">{kept.shared_mailbox ? t("Restore shared mailbox") : t("Restore user")}</Tabs.Tab>
          <Tabs.Tab value="read">{t("View messages")}</Tabs.Tab>
          <Tabs.Tab value="bin">{t("Recoverable items")}</Tabs.Tab>
          <Tabs.Tab value="export">{t("Export")}</Tabs.Tab>
        </Tabs.List>
        <Tabs.Panel value="give" pt="md" keepMounted><Give kept={kept} done={close} /></Tabs.Panel>
        <Tabs.Panel value="revive" pt="md" keepMounted><Revive kept={kept} done={close} /></Tabs.Panel>
        <Tabs.Panel value="read" pt="md"><Reader id={kept.id} /></Tabs.Panel>
        <Tabs.Panel value="bin" pt="md"><Bin home={`/users/${kept.id}`} /></Tabs.Panel>
        <Tabs.Panel value="export" pt="md">
          <MoveOut of={`/mailboxes/${kept.id}`} title={t("Export")} text={t("Download the mail, calendars and contacts as one ZIP file. The export is recorded in the audit log.")} />
        </Tabs.Panel>
      </Tabs>
    </Editor>
  );
}

function Give({ kept, done }: { kept: Kept; done: () => void }) {
  const [heir, setHeir] = useState<Chosen[]>([]);
  const give = useChange((mail_to: string) => api("post", "/retained-mailboxes/{id}/transfer", { at: { id: kept.id }, body: { mail_to } }), done);
  return (
    <Stack>
      <Text size="sm">{t("The mailbox becomes a folder with subfolders in the selected user’s mailbox. Its calendars and address books are added to that user’s own.")}</Text>
      <People title={t("Selected user")} add={t("Transfer to")} none={t("No user selected")} kinds={["user"]} most={1} people={heir} set={setHeir} readOnly={false} />
      <Group><Button disabled={heir.length === 0 || kept.held} loading={give.isPending} onClick={() => give.mutate(heir[0].id)}>{t("Transfer mailbox")}</Button></Group>
      <ProblemAlert error={give.error} />
    </Stack>
  );
}

function Revive({ kept, done }: { kept: Kept; done: () => void }) {
  const [draft, setAccount] = useState({ ...newAccount, name: kept.name, display_name: kept.display_name, domain: kept.domain ?? "" });
  const isDomainDeleted = useDomains().data?.every((domain) => domain.id !== draft.domain);
  const account = isDomainDeleted ? { ...draft, domain: "" } : draft;
  const takeOver = useTakeOver();
  const [password, setPassword] = useState("");
  const [samePerson, setSamePerson] = useState(true);
  const make = useChange(async () => {
    const body = { ...accountInput(account), password: password || null };
    const { not_restored: omitted = [] } = await takeOver.send((take_over) =>
      api("post", "/retained-mailboxes/{id}/user", { at: { id: kept.id }, query: { same_person: samePerson }, body: { ...body, take_over } }));
    if (omitted.length === 0) done();
    return omitted;
  });
  if (make.data) {
    return (
      <Alert color="orange" variant="light" role="status" title={t("The user has been restored, except for the following.")}>
        {make.data.map((text) => <Text key={text} size="sm">{said(text)}</Text>)}
      </Alert>
    );
  }
  return (
    <Stack>
      <Text size="sm">{kept.shared_mailbox
        ? t("This creates a shared mailbox with the existing contents. Add its members and rules again afterwards.")
        : t("This creates a local user with the existing mailbox. Rights, rules and devices are not restored.")}</Text>
      <Checkbox label={t("Restore the addresses, groups and contact details")} checked={samePerson} onChange={(e) => setSamePerson(e.currentTarget.checked)} />
      <AccountFields form={account} set={setAccount} error={make.error} readOnly={false} nameLabel={t("Username")} />
      {!kept.shared_mailbox && <NewPassword password={password} set={setPassword} name={account.name} error={make.error} />}
      <Group><Button loading={make.isPending} onClick={() => make.mutate()}>{kept.shared_mailbox ? t("Restore shared mailbox") : t("Restore user")}</Button></Group>
      <ProblemAlert error={make.error} />
      {takeOver.dialog}
    </Stack>
  );
}
