import { Button, Group } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { Empty, Loaded } from "../../../shared/parts/feedback";
import { type Column, Listing } from "../../../shared/parts/listing";
import { Page } from "../../../shared/parts/page";
import { useRights } from "../../../shared/session";
import { ForAccount, IfChangeable } from "../../parts/permissions";
import { MembersDialog } from "./members";
import { OptionsDialog } from "./options";
import { PostsDialog } from "./posts";

type List = Schemas["MailingListView"];
type Dialog = { kind: "options"; list?: List } | { kind: "members" | "posts"; list: List };

export function MailingListsPage() {
  const { changeAccounts } = useRights();
  const lists = useQuery({ queryKey: ["mailing-lists"], queryFn: () => api("get", "/mailing-lists") });
  const [dialog, setDialog] = useState<Dialog>();
  const close = () => setDialog(undefined);
  const columns: Column<List>[] = [
    { title: t("Address"), cell: (list) => list.mail || list.name },
    { title: t("Name"), cell: (list) => list.display_name },
    { title: t("Members"), cell: (list) => list.member_count },
    {
      title: t("Actions"),
      cell: (list) => (
        <Group gap="xs">
          <Button variant="default" size="xs" onClick={() => setDialog({ kind: "members", list })}>{t("Members")}</Button>
          <IfChangeable id={list.id}><Button variant="default" size="xs" onClick={() => setDialog({ kind: "posts", list })}>{t("Held posts")}</Button></IfChangeable>
        </Group>
      ),
    },
  ];
  return (
    <Page title={t("Mailing lists")} about={t("A mailing list distributes posts to members in any domain. People can subscribe and unsubscribe themselves, and moderators can approve posts.")}
      actions={changeAccounts && <Button onClick={() => setDialog({ kind: "options" })}>{t("Add a mailing list")}</Button>}>
      <Loaded query={lists}>
        {({ items }) => (items.length === 0
          ? <Empty title={t("There are no mailing lists")} />
          : <Listing label={t("Mailing lists")} columns={columns} rows={items} rowKey={(list) => list.id} onOpen={(list) => setDialog({ kind: "options", list })} />)}
      </Loaded>
      {dialog?.kind === "options" && (dialog.list ? <ForAccount id={dialog.list.id}><OptionsDialog before={dialog.list} close={close} /></ForAccount> : <OptionsDialog close={close} />)}
      {dialog?.kind === "members" && <ForAccount id={dialog.list.id}><MembersDialog list={dialog.list} close={close} /></ForAccount>}
      {dialog?.kind === "posts" && <PostsDialog list={dialog.list} close={close} />}
    </Page>
  );
}
