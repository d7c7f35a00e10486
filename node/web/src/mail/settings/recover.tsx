import { List, Text } from "@mantine/core";

import { plural, t } from "../../shared/language";
import { Bin } from "../../shared/parts/bin/bin";
import { folderTitle } from "../../shared/parts/bin/common";
import { Items } from "../../shared/parts/bin/items";
import { Page } from "../../shared/parts/page";
import { OWN } from "../../shared/parts/sharing/home";
import { useKeeping } from "../recoverable";
import { MailboxSelect, useChosenHome } from "./mailbox-select";

export default function RecoverPage() {
  const home = useChosenHome();
  return (
    <Page title={t("Recover deleted items")} about={t("This covers mail, folders, events, contacts, tasks and notes deleted with any client. They do not count towards your quota.")}>
      <MailboxSelect fallback={<Text size="sm">{t("Only your own mailbox is shown. For another mailbox, ask its owner or an administrator.")}</Text>} />
      {home === OWN && <CleanOut />}
      {home === OWN ? <Bin home={OWN} /> : <Items key={home} home={home} />}
    </Page>
  );
}

/** The rules by which the server deletes the user's mail. */
function CleanOut() {
  const { trash, junk, sent, all, folders } = useKeeping() ?? {};
  const named = Object.entries({ Trash: trash, Junk: junk, Sent: sent, ...folders }).map(([name, days]) => ({ name: folderTitle(name), days }));
  if (!all && !named.some(({ days }) => days)) return null;
  const rules = [...named, { name: t("All other folders"), days: all || null }].filter(({ days }) => days != null);
  return (
    <div>
      <Text size="sm">{t("A retention policy deletes old mail:")}</Text>
      <List size="sm">
        {rules.map(({ name, days }) => <List.Item key={name}><bdi>{name}</bdi>: {days ? plural(days, "after {n} day", "after {n} days") : t("never")}</List.Item>)}
      </List>
    </div>
  );
}
