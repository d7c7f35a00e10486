// The dialog that orders a folder and its siblings.
import { Button, Group, Stack, Text } from "@mantine/core";
import { type ReactElement, useState } from "react";

import { locale, t } from "../../../shared/language";
import { focusMoveButton, MoveButtons, moved } from "../../../shared/parts/move-buttons";
import { set } from "../../jmap/client";
import { type Account, type Folder, portions } from "../data/account";
import { loadFolders } from "../data/headers";
import { orderPatches, siblingsIn } from "../folders/order";
import { folderName, treeOf } from "../words";
import { Form } from "./dialog";

export function Arrange({ account, folder }: { account: Account; folder: Folder }): ReactElement {
  const [folders, setFolders] = useState(() => {
    const displayed = treeOf(account).map((branch) => branch.folder);
    return siblingsIn(displayed, folder.parentId);
  });
  const { compare } = new Intl.Collator(locale, { numeric: true });
  const byName = [...folders].sort((a, b) => compare(a.name, b.name));
  const move = (at: number, by: number) => {
    setFolders(moved(folders, at, by));
    focusMoveButton(at + by, by);
  };
  const save = async () => {
    // Folders may have been deleted or arranged elsewhere since the dialog opened.
    const current = (some: Folder[]) => some.flatMap(({ id }) => account.folder(id) ?? []);
    for (const patches of portions(orderPatches(current(folders), current(byName))))
      await set("Mailbox", { accountId: account.id, update: Object.fromEntries(patches) });
    await loadFolders(account);
  };
  return (
    <Form title={t("Arrange folders")} action={t("Save")} run={save}>
      <Stack gap={4} role="list">
        {folders.map((one, at) => (
          <Group key={at} role="listitem" justify="space-between" wrap="nowrap">
            <Text size="sm">
              <bdi>{folderName(one)}</bdi>
            </Text>
            <MoveButtons
              name={folderName(one)}
              at={at}
              count={folders.length}
              onMove={(by) => move(at, by)}
            />
          </Group>
        ))}
      </Stack>
      <Group>
        <Button variant="default" onClick={() => setFolders(byName)}>
          {t("Sort by name")}
        </Button>
      </Group>
    </Form>
  );
}
