// Looking into a restore point: its mailboxes, their folders, what is in them.

import { Button, Group, NativeSelect, Stack, Text, TextInput, Title } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { bytes, when } from "../../../shared/format";
import { locale, t } from "../../../shared/language";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { Listing, Pages } from "../../../shared/parts/listing";
import { DeletedGroups } from "./deleted-groups";
import { OrderDialog, type Wish } from "./order";
import { messageCount } from "./plan";
import { Take } from "./take";

type Mailbox = Schemas["SavedMailboxView"];
type Folder = Schemas["SavedFolderView"];
/** A restore point, as the paths of the API name it. */
type At = { id: string; point: number };

const SIZE = 50;
const KINDS: Record<Folder["kind"], string> = { mail: t("Mail"), calendar: t("Calendar"), tasks: t("Tasks"), contacts: t("Address book"), notes: t("Notes") };
/** Each look into a mailbox is a line of the audit log, and a point never changes. */
const ONCE = { staleTime: Infinity };

export function Browse({ plan, onRestore }: { plan: string; onRestore: (id: string) => void }) {
  const points = useQuery({ queryKey: ["backup-points", plan], queryFn: () => api("get", "/backup-plans/{id}/points", { at: { id: plan } }) });
  const [chosen, setChosen] = useState<number>();
  const [mailbox, setMailbox] = useState<Mailbox>();
  const [folder, setFolder] = useState<Folder>();
  const [wish, setWish] = useState<Wish>();
  return (
    <Loaded query={points}>
      {({ items }) => {
        const point = chosen ?? items[0]?.id;
        if (point === undefined) return <Empty title={t("There is no restore point yet")}>{t("Click “Back up now” on the backup job to create one.")}</Empty>;
        const at = { id: plan, point };
        const label = (one: Schemas["RestorePoint"]) => {
          const [time, messages] = [when(one.at), messageCount(one.messages)];
          return one.complete ? `${time} (${messages})` : t("{time} ({messages}, incomplete)", { time, messages });
        };
        return (
          <Stack gap="lg">
            <NativeSelect label={t("Restore point")} maw={480} value={String(point)} data={items.map((one) => ({ value: String(one.id), label: label(one) }))}
              onChange={(e) => setChosen(Number(e.currentTarget.value))} />
            {mailbox ? (
              <InMailbox key={`${point} ${folder?.path}`} at={at} mailbox={mailbox} folder={folder} onFolder={setFolder} onWish={setWish}
                onBack={() => (folder ? setFolder(undefined) : setMailbox(undefined))} />
            ) : (
              <>
                <Mailboxes key={point} at={at} onOpen={setMailbox} onWish={setWish} />
                <DeletedGroups at={at} />
                <Take of={{ plan, point }} />
              </>
            )}
            {wish && <OrderDialog plan={plan} point={point} wish={wish} close={() => setWish(undefined)} onMade={(id) => { setWish(undefined); onRestore(id); }} />}
          </Stack>
        );
      }}
    </Loaded>
  );
}

/** Words to search for, and the page of what they find. */
function useSearch() {
  const [typed, setTyped] = useState("");
  const [page, setPage] = useState(1);
  const [search] = useDebouncedValue(typed.trim(), 400);
  const field = (label: string) => <TextInput type="search" label={label} w={320} maw="100%" value={typed} onChange={(e) => { setTyped(e.currentTarget.value); setPage(1); }} />;
  const pages = (total: number) => <Pages total={total} size={SIZE} page={page} onPage={setPage} />;
  return { query: { search, offset: (page - 1) * SIZE, limit: SIZE }, field, pages };
}

function Mailboxes({ at, onOpen, onWish }: { at: At; onOpen: (mailbox: Mailbox) => void; onWish: (wish: Wish) => void }) {
  const { query, field, pages } = useSearch();
  const found = useQuery({
    queryKey: ["saved-mailboxes", at, query],
    queryFn: () => api("get", "/backup-plans/{id}/points/{point}/mailboxes", { at, query }),
    placeholderData: keepPreviousData,
  });
  const domains = found.data?.domains ?? [];
  return (
    <Stack>
      <Group justify="space-between" align="end">
        {field(t("Address or name"))}
        {domains.length > 0 && <Button variant="default" onClick={() => onWish({ title: t("all mailboxes of a domain"), domains })}>{t("Restore a whole domain")}</Button>}
      </Group>
      <Loaded query={found}>
        {({ items, total }) => total === 0 ? <Empty title={t("No matching mailbox in this restore point")} /> : (
          <>
            <Listing label={t("Mailboxes")} rows={items} rowKey={(one) => one.id} onOpen={onOpen}
              columns={[
                { title: t("Mailbox"), cell: (one) => one.address },
                { title: t("Name"), cell: (one) => (one.removed ? t("{name} (deleted)", { name: one.name }) : one.name) },
                { title: t("Items"), cell: (one) => one.messages.toLocaleString(locale) },
                { title: t("Size"), cell: (one) => bytes(one.bytes) },
              ]} />
            {pages(total)}
          </>
        )}
      </Loaded>
    </Stack>
  );
}

function InMailbox(props: { at: At; mailbox: Mailbox; folder?: Folder; onFolder: (folder: Folder) => void; onBack: () => void; onWish: (wish: Wish) => void }) {
  const { mailbox, folder, onWish } = props;
  const at = { ...props.at, mailbox: mailbox.id };
  const { query, field, pages } = useSearch();
  const showsItems = Boolean(folder) || query.search !== "";
  const folders = useQuery({ queryKey: ["saved-folders", at], queryFn: () => api("get", "/backup-plans/{id}/points/{point}/mailboxes/{mailbox}/folders", { at }), ...ONCE });
  const items = useQuery({
    queryKey: ["saved-items", at, folder?.path, query],
    queryFn: () => api("get", "/backup-plans/{id}/points/{point}/mailboxes/{mailbox}/items", { at, query: { ...query, folder: folder?.path } }),
    enabled: showsItems, placeholderData: keepPreviousData, ...ONCE,
  });
  const title = (hit: Schemas["SavedItemHit"]) => hit.item.subject || t("(no subject)");
  const button = (name: string, wish: Omit<Wish, "title">) => (
    <Button size="compact-sm" variant="default" aria-label={t("Restore {name}", { name })} onClick={() => onWish({ title: t("“{name}”", { name }), mailbox, ...wish })}>{t("Restore")}</Button>
  );
  return (
    <Stack>
      <Group>
        <Button variant="default" autoFocus onClick={props.onBack}>{folder ? t("All folders") : t("All mailboxes")}</Button>
        <Title order={2} size="h4" className="wrap">{mailbox.address}{folder && ` › ${folder.name}`}</Title>
      </Group>
      <Group justify="space-between" align="end">
        {field(t("Sender or subject"))}
        <Button onClick={() => onWish({ title: folder ? t("“{name}”", { name: folder.name }) : mailbox.address, mailbox, folder: folder?.path })}>{folder ? t("Restore this folder") : t("Restore the whole mailbox")}</Button>
      </Group>
      {showsItems ? (
        <Loaded query={items}>
          {(found) => found.total === 0 ? <Empty title={t("No items were found")}>{t("Try other search terms or another restore point.")}</Empty> : (
            <>
              <Listing label={t("Items")} rows={found.items} rowKey={(hit) => `${hit.path} ${hit.item.number}`}
                columns={[
                  { title: t("Subject"), cell: title },
                  { title: t("From"), cell: (hit) => hit.item.from },
                  { title: t("Received"), cell: (hit) => when(hit.item.received) },
                  folder ? { title: t("Size"), cell: (hit) => bytes(hit.item.size) } : { title: t("Folder"), cell: (hit) => hit.folder },
                  { title: t("Action|column"), cell: (hit) => button(title(hit), { folder: hit.path, items: [hit.item.number] }) },
                ]} />
              {pages(found.total)}
            </>
          )}
        </Loaded>
      ) : (
        <Loaded query={folders}>
          {(found) => (
            <>
              <Listing label={t("Folders")} rows={found.items} rowKey={(one) => one.path} onOpen={props.onFolder}
                columns={[
                  { title: t("Folder"), cell: (one) => one.name },
                  { title: t("Type"), cell: (one) => KINDS[one.kind] },
                  { title: t("Items"), cell: (one) => one.items.toLocaleString(locale) },
                  { title: t("Size"), cell: (one) => bytes(one.bytes) },
                  { title: t("Action|column"), cell: (one) => button(one.name, { folder: one.path }) },
                ]} />
              <Text size="sm" c="dimmed">{t("A folder is restored with its subfolders.")}</Text>
            </>
          )}
        </Loaded>
      )}
    </Stack>
  );
}
