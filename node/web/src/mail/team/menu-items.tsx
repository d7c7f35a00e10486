// The items of the message list's menu in a team inbox.
import { Menu } from "@mantine/core";
import type { ReactNode } from "react";

import { t } from "../../shared/language";
import type { Target } from "../inbox/actions";
import { isLogEntry, statusOf } from "../inbox/team-views";
import { ownAccount } from "../jmap/client";
import { Icon } from "../shell/icon";
import { assign, setClosed } from "./actions";

export function TeamItems({ target }: { target: Target | undefined }): ReactNode {
  if (!target?.account.members) return null;
  const { account } = target;
  const emails = "emails" in target ? target.emails : undefined;
  if (emails?.some((email) => isLogEntry(account, email))) return null;
  const isClosed = !!emails?.every((email) => statusOf(account, email).isClosed);
  return (
    <>
      <Menu.Item
        leftSection={<Icon name="contacts" size={17} />}
        disabled={!emails}
        onClick={() => emails && void assign(account, emails, ownAccount())}
      >
        {t("Assign to me")}
      </Menu.Item>
      <Menu.Item
        leftSection={<Icon name="tasks" size={17} />}
        onClick={() => void setClosed(target, !isClosed)}
      >
        {isClosed ? t("Reopen") : t("Close conversation")}
      </Menu.Item>
      <Menu.Divider />
    </>
  );
}
