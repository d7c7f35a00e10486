import { Combobox, NativeSelect, Text, TextInput, useCombobox } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { useEffect, useState } from "react";

import { plural, t } from "../../../shared/language";
import { ProblemAlert } from "../../../shared/parts/feedback";
import { OWN } from "../../../shared/parts/sharing/home";
import { InheritingFolders } from "../../../shared/parts/sharing/inheriting-folders";
import { call, type Got, set } from "../../jmap/client";
import { ownAccount, useJmapSession } from "../../jmap/session";
import { Recoverable } from "../../recoverable";
import SharingDialog, { type Shares } from "../../sharing/dialog";
import { destroy } from "../actions";
import { type Account, accounts, type Folder, type Rights } from "../data/account";
import { loadFolders } from "../data/headers";
import { folderListing } from "../data/listing";
import { createFolder } from "../folders/create";
import { go, place } from "../place";
import { folderName, treeOf } from "../words";
import { CreateDestination } from "./create-destination";
import { close, Dialog, Form } from "./dialog";
import { InheritedShares } from "./inherited-shares";

interface Props { account: Account; folder: Folder }

async function store(account: Account, change: Record<string, unknown>) {
  await set("Mailbox", { accountId: account.id, ...change });
  await loadFolders(account);
}

/** Makes a folder, or renames `folder`. */
export function Name({ account, folder, parent }: { account: Account; folder?: Folder; parent?: Folder }) {
  const [name, setName] = useState(folder?.name ?? "");
  const run = () => (folder ? store(account, { update: { [folder.id]: { name: name.trim() } } }) : createFolder(account, name.trim(), parent));
  const title = folder ? t("Rename “{name}”", { name: folder.name }) : parent ? t("New folder in “{name}”", { name: folderName(parent) }) : t("New folder");
  return (
    <Form title={title} action={t("Save")} run={run}>
      <TextInput label={t("Name")} dir="auto" required data-autofocus value={name} onChange={(event) => setName(event.currentTarget.value)}
        error={name.includes("/") && t("A name cannot contain a slash.")} />
      {parent && <InheritedShares account={account} parent={parent} />}
    </Form>
  );
}

export function MoveFolder({ account, folder }: Props) {
  const [parent, setParent] = useState(folder.parentId ?? "");
  const others = treeOf(account).filter((one) => one.folder.myRights.mayCreateChild && ![...one.above, one.folder.id].includes(folder.id));
  return (
    <Form title={t("Move “{name}”", { name: folder.name })} action={t("Move")} run={() => store(account, { update: { [folder.id]: { parentId: parent || null } } })}>
      <NativeSelect label={t("Into")} data-autofocus value={parent} onChange={(event) => setParent(event.currentTarget.value)}
        data={[{ value: "", label: t("(top level)") }, ...others.map(({ folder, path }) => ({ value: folder.id, label: path }))]} />
    </Form>
  );
}

export function Remove({ account, folder }: Props) {
  const title = t("Delete “{name}”?", { name: folder.name });
  if (account.folders?.some(({ parentId }) => parentId === folder.id)) {
    return <Dialog title={title}><Text>{t("This folder has subfolders. Move or delete them first.")}</Text></Dialog>;
  }
  const run = async () => {
    // mail that has come since it was shown as empty is not deleted unseen
    await store(account, { destroy: [folder.id], onDestroyRemoveEmails: folder.totalEmails > 0 });
    if (place.get().folder === folder.id) go({ folder: "inbox" }, true);
  };
  return (
    <Form title={title} action={t("Delete")} isGrave run={run}>
      <Text>{folder.totalEmails > 0 ? plural(folder.totalEmails, "{n} message will be deleted.", "{n} messages will be deleted.") : t("This folder is empty.")} {folder.totalEmails > 0 && <Recoverable accountId={account.id} />}</Text>
    </Form>
  );
}

export function Empty({ account, folder }: Props) {
  const run = () => {
    if (place.get().emailId && account.folder(place.get().folder)?.id === folder.id) go({ ...place.get(), emailId: undefined }, true);
    void destroy({ account, listing: folderListing(account, folder.id, false), except: new Set() });
  };
  return (
    <Form title={t("Empty “{name}”?", { name: folderName(folder) })} action={t("Empty")} isGrave run={run}>
      <Text>{plural(folder.totalEmails, "{n} message will be deleted.", "{n} messages will be deleted.")} <Recoverable accountId={account.id} /></Text>
    </Form>
  );
}

const READ: Rights = { mayReadItems: true };
const WRITE: Rights = { ...READ, mayAddItems: true, mayRemoveItems: true, maySetSeen: true, maySetKeywords: true };
const LEVELS = { busy: {}, read: READ, write: WRITE, manage: { ...WRITE, mayCreateChild: true, mayRename: true, mayDelete: true, mayShare: true } };

export function Share({ account, folder }: Props) {
  const { data: shares, error } = useQuery({
    queryKey: ["folder-shares", account.id, folder.id],
    queryFn: async (): Promise<Shares> => {
      const { list } = await call<Got<{ shareWith: Record<string, Rights> | null }>>("Mailbox/get", { accountId: account.id, ids: [folder.id], properties: ["shareWith"] });
      return Object.fromEntries(Object.entries(list[0]?.shareWith ?? {}).map(([id, may]) => [id, may.mayShare ? "manage" : may.mayAddItems ? "write" : "read"]));
    },
    gcTime: 0,
    networkMode: "always",
  });
  const save = (id: string, level: keyof typeof LEVELS | null) => store(account, { update: { [folder.id]: { [`shareWith/${id}`]: level && LEVELS[level] } } });
  if (!shares) return error && <Dialog title={t("Share “{name}”", { name: folderName(folder) })}><ProblemAlert error={error} /></Dialog>;
  const note = account.id === ownAccount() && <InheritingFolders home={OWN} isRoot={({ id }) => `f${id}` === folder.id} />;
  return <SharingDialog name={folderName(folder)} accountId={account.id} levels={["read", "write", "manage"]} shares={shares} save={save} onClose={close} note={note} />;
}

/** Where messages go: some letters of the name, and Enter. */
export function Pick({ title, first, choose }: { title: string; first: Account; choose: (folder: Folder, account: Account) => void }) {
  const [text, setText] = useState("");
  const session = useJmapSession();
  const combobox = useCombobox({ opened: true });
  const offered = [...new Set([first, ...accounts.values()])]
    .flatMap((account) => treeOf(account).map(({ folder, path }) => ({ account, folder, path: account === first ? path : `${account.name ?? session?.accounts[account.id]?.name ?? ""}: ${path}` })))
    .filter(({ folder, path }) => folder.myRights.mayAddItems && path.toLowerCase().includes(text.trim().toLowerCase()));
  useEffect(() => void (text !== "" && combobox.selectFirstOption()), [text]);
  const take = (at: string) => {
    close();
    choose(offered[Number(at)].folder, offered[Number(at)].account);
  };
  return (
    <Dialog title={title}>
      <Combobox store={combobox} onOptionSubmit={take}>
        <Combobox.EventsTarget withExpandedAttribute>
          <TextInput label={t("Folder")} data-autofocus value={text} onChange={(event) => setText(event.currentTarget.value)}
            onKeyDown={(event) => event.key === "Escape" && close()} />
        </Combobox.EventsTarget>
        <Combobox.Options mt="xs" aria-label={t("Folders")}>
          {offered.map(({ path }, at) => <Combobox.Option key={at} value={String(at)} fz="sm" px="sm" py={8}><bdi>{path}</bdi></Combobox.Option>)}
        </Combobox.Options>
        {offered.length === 0 && <Text size="sm" c="dimmed">{t("No results.")}</Text>}
      </Combobox>
      <CreateDestination account={first} text={text} onCreated={(folder) => { close(); choose(folder, first); }} />
    </Dialog>
  );
}
