import { Tabs } from "@mantine/core";

import { t } from "../../language";
import type { Home } from "../sharing/home";
import { Items } from "./items";
import { Trail } from "./trail";

/** What was deleted in a mailbox, and who moved or deleted: in the own one, or for an administrator in that of a user. */
export function Bin({ home }: { home: Home }) {
  return (
    <Tabs defaultValue="items" variant="outline" keepMounted={false}>
      <Tabs.List>
        <Tabs.Tab value="items">{t("Deleted items")}</Tabs.Tab>
        <Tabs.Tab value="trail">{t("Mailbox audit log")}</Tabs.Tab>
      </Tabs.List>
      <Tabs.Panel value="items" pt="md"><Items home={home} /></Tabs.Panel>
      <Tabs.Panel value="trail" pt="md"><Trail home={home} /></Tabs.Panel>
    </Tabs>
  );
}
