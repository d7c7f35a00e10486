import { Stack, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useState } from "react";

import type { Schemas } from "../../api/client";
import { plural, t } from "../../language";
import { Empty, Loaded } from "../feedback";
import { Listing } from "../listing";
import type { Home } from "../sharing/home";
import { folderTitle, Lines, moment, staysOnEnter, usePages, who } from "./common";

type Line = Schemas["MailboxAuditEntryView"];

function deed(line: Line): string {
  const places = { from: folderTitle(line.from), to: folderTitle(line.to ?? line.from) };
  switch (line.action) {
    case "moved": case "folder_moved": return t("Moved from {from} to {to}", places);
    case "deleted": return t("Deleted from {from}", places);
    case "replaced": return t("Draft replaced or sent");
    case "recovered": return t("Recovered into {to}", places);
    case "folder_deleted": return t("Folder deleted");
    case "erased": return t("Permanently deleted");
  }
}

function What({ line }: { line: Line }) {
  if (line.action.startsWith("folder")) return <Lines main={folderTitle(line.from)} note={t("Folder")} />;
  if (line.items > 1 || line.action === "erased") return <Lines main={plural(line.items, "{n} item", "{n} items")} note={folderTitle(line.from)} />;
  return <Lines main={line.subject || t("(no subject)")} note={line.sender} />;
}

export function Trail({ home }: { home: Home }) {
  const [search, setSearch] = useState("");
  const [words] = useDebouncedValue(search.trim(), 400);
  const { query, rows, more } = usePages<Schemas["MailboxAuditList"]>(`${home}/mailbox-audit`, { search: words });
  return (
    <Stack>
      <Text size="sm">{t("This log shows who moved or deleted mail in the last 30 days, and with which client.")}</Text>
      <TextInput type="search" label={t("Search")} maw={420} value={search} onChange={(e) => setSearch(e.currentTarget.value)} {...staysOnEnter} />
      <Loaded query={query}>
        {() => (
          <>
            {rows.length === 0 && !more && <Empty title={t("No results")} />}
            {rows.length > 0 && (
              <Listing label={t("Mailbox audit log")} rows={rows.map((line, key) => ({ ...line, key }))} rowKey={({ key }) => key}
                columns={[
                  { title: t("Item"), cell: (line) => <What line={line} /> },
                  { title: t("Operation"), cell: (line) => <Lines main={deed(line)} note={moment(line.at)} /> },
                  { title: t("User"), cell: (line) => <Lines main={who(line.who)} note={[line.protocol, line.program, line.address].filter(Boolean).join(", ")} /> },
                ]} />
            )}
            {more}
          </>
        )}
      </Loaded>
    </Stack>
  );
}
