import { Group, NativeSelect, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { type ReactElement, useState } from "react";

import { t } from "../../../shared/language";
import { Page } from "../../../shared/parts/page";
import { type ConnectionFilter, ConnectionList } from "./connection-list";

const KINDS: { value: NonNullable<ConnectionFilter["kind"]> | ""; label: string }[] = [
  { value: "", label: t("Connections and web sessions") },
  { value: "connection", label: t("Connections") },
  { value: "web_session", label: t("Web sessions") },
];

export function ConnectionsPage(): ReactElement {
  const [kind, setKind] = useState<ConnectionFilter["kind"]>();
  const [search, setSearch] = useState("");
  const [contains] = useDebouncedValue(search.trim(), 300);
  return (
    <Page title={t("Connections")} about={t("These clients are connected to a node over SMTP, IMAP, POP3, ManageSieve, NNTP or LDAP, or are signed in with a browser.")}>
      <Group align="flex-end">
        <TextInput type="search" label={t("Search")} placeholder={t("User, protocol, IP address or node")} flex="1 1 14rem" maw={420} autoCapitalize="none"
          value={search} onChange={(event) => setSearch(event.currentTarget.value)} />
        <NativeSelect label={t("Show|filter")} data={KINDS} value={kind ?? ""} onChange={(event) => setKind(KINDS[event.currentTarget.selectedIndex]?.value || undefined)} />
      </Group>
      <ConnectionList filter={{ kind, contains }} empty={kind || contains ? t("No connections match") : t("No clients are connected")} />
    </Page>
  );
}
