import { Menu } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../../shared/language";
import { start } from "../../../shared/start";
import { type Address, compose } from "../../compose/open";
import { useManagesMailbox } from "../../jmap/session";
import { complain, notify } from "../../notices";
import { createRuleForSender } from "../../settings/open";
import { go, place } from "../place";
import { textOf } from "../search/terms";
import { nameOf } from "../words";

const domainOf = (address: string): string => address.slice(address.lastIndexOf("@") + 1).toLowerCase();

export function SenderMenu({ accountId, sender }: { accountId: string; sender: Address }): ReactElement {
  const run = (action: "addToContacts" | "blockSender") => () => import("./sender-actions").then((actions) => actions[action](sender, accountId)).catch(complain);
  const copy = () => navigator.clipboard.writeText(sender.email).then(() => notify({ text: t("Address copied.") }), complain);
  const search = () => go({ accountId: place.get().accountId, folder: "search", words: textOf([{ field: "from", value: sender.email }]) });
  // Rules and the block list need full access to the mailbox, and the block list does not apply to authenticated users.
  const mayManage = useManagesMailbox(accountId);
  const isColleague = domainOf(sender.email) === domainOf(start.session?.mail ?? "");
  return (
    <Menu position="bottom-start" shadow="md" withInitialFocusPlaceholder={false}>
      <Menu.Target><button type="button" className="mail-sender-name"><b><bdi>{nameOf(sender)}</bdi></b></button></Menu.Target>
      <Menu.Dropdown>
        <Menu.Item onClick={() => compose({ kind: "new", to: [sender] })}>{t("New message")}</Menu.Item>
        <Menu.Item onClick={copy}>{t("Copy address")}</Menu.Item>
        <Menu.Item onClick={run("addToContacts")}>{t("Add to contacts")}</Menu.Item>
        <Menu.Item onClick={search}>{t("Show mail from this sender")}</Menu.Item>
        {mayManage && <Menu.Item onClick={() => createRuleForSender(accountId, sender.email)}>{t("Create rule…")}</Menu.Item>}
        {mayManage && !isColleague && /^[^@]+@/.test(sender.email) && <Menu.Item onClick={run("blockSender")}>{t("Block sender")}</Menu.Item>}
      </Menu.Dropdown>
    </Menu>
  );
}
