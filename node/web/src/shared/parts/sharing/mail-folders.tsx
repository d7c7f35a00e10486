import { Button, Group, Paper, Stack, Text, TextInput, Title } from "@mantine/core";
import { useState } from "react";

import { request, type Schemas } from "../../api/client";
import { t } from "../../language";
import { Editor } from "../editor";
import { fieldError, Loaded } from "../feedback";
import { Listing } from "../listing";
import { RemoveButton } from "../remove";
import { Delegates } from "./delegates";
import { type Home, OWN, sharedWith, useChange, useMailFolders } from "./home";
import { InheritingFolders } from "./inheriting-folders";
import { Deputies, Shares } from "./shares";

type Folder = Schemas["MailFolderView"];

/** Folders of mail with who sees them, and who has rights to the whole mailbox. Only public ones are made and removed here. */
export function MailFolders({ home, kind }: { home: Home; kind: "person" | "shared" | "public" }) {
  const folders = useMailFolders(home);
  const [opened, setOpened] = useState<string | null>(null);
  const [adding, setAdding] = useState(false);
  const close = () => setOpened(null);
  return (
    <Loaded query={folders}>
      {(found) => {
        const open = found.items.find((one) => one.id === opened);
        return (
          <Stack gap="lg">
            {home === OWN && <Paper withBorder p="md"><Delegates /></Paper>}
            {home !== OWN && kind !== "public" && <Paper withBorder p="md"><Deputies home={home} deputies={found.deputies} seePrivate={found.private_item_delegates ?? []} members={kind === "shared"} /></Paper>}
            <Paper withBorder p="md">
              <Shares home={home} folder="0" shares={found.all} events title={t("Access to all folders, calendars and address books")} />
              {kind === "person" && <Text size="xs" c="dimmed" mt="xs">{t("To grant Full Access to the mailbox, select “can manage”.")}</Text>}
            </Paper>
            <Paper withBorder p="md">
              <Stack>
                <Group justify="space-between">
                  <Title order={2} size="h4">{t("Mail folders")}</Title>
                  {kind === "public" && <Button variant="default" onClick={() => setAdding(true)}>{t("Add a folder")}</Button>}
                </Group>
                <Text size="sm">{t("Mail clients show these folders under “{folder}”. A new folder inherits the permissions of its parent.", { folder: kind === "public" ? `Public` : `Shared` })}</Text>
                {found.items.length > 0 && (
                  <Listing label={t("Mail folders")} rows={found.items} rowKey={(one) => one.id} onOpen={(one) => setOpened(one.id)}
                    columns={[
                      { title: t("Name"), cell: (one) => one.name },
                      { title: t("Messages"), cell: (one) => one.messages },
                      { title: t("Shared with"), cell: (one) => sharedWith(one.shares) },
                    ]} />
                )}
              </Stack>
            </Paper>
            {adding && <PublicFolder home={home} close={() => setAdding(false)} />}
            {open && kind === "public" && <PublicFolder home={home} folder={open} close={close} />}
            {open && kind !== "public" && (
              <Editor title={open.name} opened keep onClose={close}>
                <Shares home={home} folder={open.id} shares={open.shares} events={false} />
                <InheritingFolders home={home} isRoot={({ id }) => id === open.id} />
              </Editor>
            )}
          </Stack>
        );
      }}
    </Loaded>
  );
}

function PublicFolder({ home, folder, close }: { home: Home; folder?: Folder; close: () => void }) {
  const [name, setName] = useState(folder?.name ?? "");
  const path = folder ? `${home}/folders/${folder.id}` : `${home}/folders`;
  const save = useChange(() => request(folder ? "put" : "post", path, { name } satisfies Schemas["MailFolderName"]), close);
  return (
    <Editor title={folder?.name ?? t("Add a mail folder")} opened onClose={close} busy={save.isPending} error={save.error} onSave={() => save.mutate()}
      extra={folder && (
        <RemoveButton what={folder.name} consequence={t("All messages in the folder are deleted for all users.")} onRemoved={close} remove={() => request("delete", path)} />
      )}>
      <TextInput label={t("Name")} description={t("Use / to create a subfolder")} required value={name} onChange={(e) => setName(e.currentTarget.value)}
        error={fieldError(save.error, "name")} data-autofocus />
      {folder && <Shares home={home} folder={folder.id} shares={folder.shares} events={false} title={t("Permissions")} />}
      {folder && <InheritingFolders home={home} isRoot={({ id }) => id === folder.id} />}
    </Editor>
  );
}
