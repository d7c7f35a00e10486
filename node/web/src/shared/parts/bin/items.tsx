import { Alert, Button, Group, NativeSelect, Stack, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { request, type Schemas } from "../../api/client";
import { plural, t } from "../../language";
import { Empty, Loaded, ProblemAlert } from "../feedback";
import { Listing } from "../listing";
import { RemoveButton } from "../remove";
import type { Home } from "../sharing/home";
import { folderTitle, Lines, moment, staysOnEnter, usePages, who } from "./common";

type Item = Schemas["RecoverableItemView"];
type Choice = Schemas["ItemSelectionInput"];

/** Most ids that the server takes at once. */
const MOST = 1000;

const nameOf = (item: Item) => item.subject || t("(no subject)");
const kindOf = ({ kind }: Schemas["OriginalFolderView"]) => ({ mail: "", calendar: t("Event"), tasks: t("Task"), notes: t("Note"), contacts: t("Contact") })[kind];

function placeOf({ title, kind, gone }: Schemas["OriginalFolderView"]): string {
  const name = kind === "mail" ? folderTitle(title) : title;
  return gone ? t("{name} (deleted)", { name }) : name;
}

function portions(ids: string[]): Choice[] {
  return Array.from({ length: Math.ceil(ids.length / MOST) }, (_, at) => ({ items: ids.slice(at * MOST, (at + 1) * MOST) }));
}

/** Takes things out of the bin; the server does so much in one request. */
async function take(path: string, choices: Choice[]) {
  const all = { items: 0, inTheWay: 0, folders: new Set<string>() };
  for (const choice of choices) {
    let some: Schemas["RecoveryResultView"];
    do {
      some = await request("post", path, choice);
      all.items += some.items;
      for (const folder of some.folders) all.folders.add(folderTitle(folder));
    } while (some.more);
    all.inTheWay += some.in_the_way;
  }
  return all;
}

export function Items({ home }: { home: Home }) {
  const queries = useQueryClient();
  const [search, setSearch] = useState("");
  const [words] = useDebouncedValue(search.trim(), 400);
  const [folder, setFolder] = useState("");
  const [to, setTo] = useState("");
  const [ticked, setTicked] = useState(new Set<string>());
  const folders = useQuery({ queryKey: ["bin", home, "folders"], queryFn: () => request<Schemas["RecoverableFolderList"]>("get", `${home}/recoverable-items/folders`), gcTime: 0, staleTime: Infinity }).data;
  const { query, rows, more } = usePages<Schemas["RecoverableItemList"]>(`${home}/recoverable-items`, { search: words, folder });
  // what a search hides is not chosen
  const chosen = rows.map(({ id }) => id).filter((id) => ticked.has(id));
  const recover = useMutation({
    mutationFn: (choices: Choice[]) => take(`${home}/recoverable-items/recover`, choices.map((choice) => ({ ...choice, to: to.trim() || undefined }))),
    onSuccess: (_, [choice]) => choice.folder && setFolder(""),
    // also after a failure: some may be back
    onSettled: () => queries.invalidateQueries({ queryKey: ["bin"] }),
  });
  const choose = (some: Item[], on: boolean) => {
    const ids = new Set(some.map(({ id }) => id));
    setTicked(new Set(on ? [...ticked, ...ids] : [...ticked].filter((id) => !ids.has(id))));
  };
  const options = new Map(folders?.items.map((one) => [one.folder.name, `${placeOf(one.folder)}: ${one.items}`]));
  if (folder && !options.has(folder)) options.set(folder, folder);
  return (
    <Stack>
      {folders && (
        <Text size="sm">
          {folders.days > 0 ? plural(folders.days, "Deleted items can be recovered for {n} day.", "Deleted items can be recovered for {n} days.") : t("Deleted items are not kept in this domain.")}
        </Text>
      )}
      <Group align="flex-end">
        <TextInput type="search" label={t("Search")} flex="1 1 12rem" value={search} onChange={(e) => setSearch(e.currentTarget.value)} {...staysOnEnter} />
        <NativeSelect label={t("Deleted from")} flex="1 1 12rem" value={folder} onChange={(e) => setFolder(e.currentTarget.value)}
          data={[{ value: "", label: t("All folders") }, ...[...options].map(([value, label]) => ({ value, label }))]} />
        <TextInput label={t("Recover into")} placeholder={t("original folder")} flex="1 1 10rem" value={to} onChange={(e) => setTo(e.currentTarget.value)} {...staysOnEnter} />
      </Group>
      <Group>
        <Button disabled={chosen.length === 0} loading={recover.isPending} onClick={() => recover.mutate(portions(chosen))}>{t("Recover selected")}</Button>
        {folder && !words && <Button variant="default" disabled={recover.isPending} onClick={() => recover.mutate([{ folder }])}>{t("Recover the whole folder")}</Button>}
        {home.startsWith("/users/") && chosen.length > 0 && (
          <RemoveButton label={t("Purge")} what="" title={plural(chosen.length, "Purge {n} item?", "Purge {n} items?")} consequence={t("This cannot be undone.")}
            remove={() => take(`${home}/recoverable-items/purge`, portions(chosen))} onRemoved={recover.reset} />
        )}
      </Group>
      <ProblemAlert error={recover.error} />
      {recover.data && <Outcome {...recover.data} />}
      <Loaded query={query}>
        {() => (
          <>
            {rows.length === 0 && !more && <Empty title={words ? t("No deleted items match") : t("There is nothing to recover")} />}
            {rows.length > 0 && (
              <Listing<Item> label={t("Deleted items")} rows={rows} rowKey={({ id }) => id} choice={{ name: nameOf, isChosen: ({ id }) => ticked.has(id), choose }}
                columns={[
                  { title: t("Item"), cell: (item) => <Lines main={nameOf(item)} note={item.sender || kindOf(item.folder)} /> },
                  { title: t("Folder"), cell: (item) => <Lines main={placeOf(item.folder)} /> },
                  { title: t("Deleted"), cell: (item) => <Lines main={moment(item.deleted)} note={who(item.deleted_by)} /> },
                ]} />
            )}
            {more}
          </>
        )}
      </Loaded>
    </Stack>
  );
}

function Outcome({ items, inTheWay, folders }: Awaited<ReturnType<typeof take>>) {
  return (
    <Alert color={items > 0 && inTheWay === 0 ? "green" : "yellow"} role="status">
      {items > 0 ? plural(items, "{n} item was recovered to {folders}.", "{n} items were recovered to {folders}.", { folders: [...folders].join(", ") }) : t("Nothing was recovered.")}{" "}
      {inTheWay > 0 && plural(inTheWay, "{n} item stays here, as its folder has another version of it. Recover it into another one.",
        "{n} items were not recovered because their folders contain other versions. Recover them into another folder.")}
    </Alert>
  );
}
