// The frame of an area: its folders at the side, or in a dialog where there is no room, and a bar above the rest.
import { Button, Menu, NativeSelect, TextInput } from "@mantine/core";
import { useMediaQuery } from "@mantine/hooks";
import { createContext, lazy, type ReactNode, Suspense, useContext, useState } from "react";

import { t } from "../../shared/language";
import { ownAccount } from "../jmap/session";
import { Recoverable } from "../recoverable";
import { Icon, Tool } from "../shell/icon";
import { HoldTyping } from "../shell/typing";
import { ColourChoice } from "./colour-choice";
import { changeFolder, colours, type Folder, type FolderType, hasDefaultName, keyOf } from "./folders";
import { AskToRemove, Dialog, Form, FormEnd, tinted, useAction } from "./parts";
import { attempt, changing, create, destroy, difference } from "./records";
import { UnavailableAccounts } from "./unavailable-accounts";

const ImportDialog = lazy(() => import("./import"));
const DuplicatesDialog = lazy(() => import("../contacts/duplicates").then((module) => ({ default: module.DuplicatesDialog })));
const Sharing = lazy(() => import("./sharing"));
const internetCalendar = () => import("./internet-calendar");
const SubscribeDialog = lazy(async () => ({ default: (await internetCalendar()).SubscribeDialog }));
const StatusDialog = lazy(async () => ({ default: (await internetCalendar()).StatusDialog }));
const UnsubscribeDialog = lazy(async () => ({ default: (await internetCalendar()).UnsubscribeDialog }));
// The sidebar must still appear if this cannot be loaded.
const RefreshWarning = lazy(async () => ({ default: (await internetCalendar().catch(() => undefined))?.RefreshWarning ?? (() => null) }));

const isInternetCalendar = (folder: Folder): boolean => folder.isOwn && folder.managedKind === "subscription";

type Asked = { what: "edit" | "subscribe"; folder?: Folder } | { what: "remove" | "share" | "import" | "duplicates" | "status" | "unsubscribe"; folder: Folder };

const Closes = createContext(() => {});
/** For what stands at the side: gives way to the rest after a choice. */
export const useCloseSide = () => useContext(Closes);

function wordsOf(type: FolderType) {
  return {
    Calendar: { all: t("Calendars"), add: t("New calendar"), loss: t("All events, tasks and notes in this calendar will be deleted.") },
    TaskList: { all: t("Task lists"), add: t("New list"), loss: t("All tasks in this list will be deleted.") },
    Notebook: { all: t("Notebooks"), add: t("New notebook"), loss: t("All notes in this notebook will be deleted.") },
    AddressBook: { all: t("Address books"), add: t("New address book"), loss: t("All contacts in this address book will be deleted.") },
  }[type];
}

interface Props {
  type: FolderType;
  folders: Folder[] | undefined;
  /** One folder is shown at a time. Without this each has a tick. */
  choice?: { key: string | undefined; choose: (key: string) => void };
  add?: { label: string; run: () => void };
  side?: ReactNode;
  /** Follows the folders in the sidebar. */
  below?: ReactNode;
  bar: ReactNode;
  children: ReactNode;
}

export function Frame({ type, folders = [], choice, add, side, below, bar, children }: Props) {
  const isNarrow = useMediaQuery("(max-width: 62em)", false, { getInitialValueInEffect: false });
  const [isOpen, setOpen] = useState(false);
  const [asked, setAsked] = useState<Asked>();
  const words = wordsOf(type);
  const close = () => setAsked(undefined);
  const ask = (next: Asked) => { setOpen(false); setAsked(next); };
  const rows = (list: Folder[]) => (
    <ul className="gw-folders">
      {list.map((folder) => <Row key={folder.key} type={type} folder={folder} ask={ask}
        choice={choice && { key: choice.key, choose: (key) => { setOpen(false); choice.choose(key); } }} />)}
    </ul>
  );
  const shared = folders.filter((folder) => !folder.isOwn);
  const list = (
    <Closes value={() => setOpen(false)}>
      {side}
      <div className="gw-heading"><h2>{words.all}</h2><Tool icon="plus" label={words.add} onClick={() => ask({ what: "edit" })} /></div>
      {rows(folders.filter((folder) => folder.isOwn && !isInternetCalendar(folder)))}
      {type === "Calendar" && (
        <>
          <div className="gw-heading"><h2>{t("Internet calendars")}</h2><Tool icon="plus" label={t("Subscribe to a calendar")} onClick={() => ask({ what: "subscribe" })} /></div>
          {rows(folders.filter(isInternetCalendar))}
        </>
      )}
      {shared.length > 0 && <><div className="gw-heading"><h2>{t("Shared with you")}</h2></div>{rows(shared)}</>}
      <UnavailableAccounts type={type} />
      {below}
    </Closes>
  );
  const remove = ({ accountId, id }: Folder) =>
    changing(type, () => destroy(type, accountId, id, { [type === "Calendar" ? "onDestroyRemoveEvents" : "onDestroyRemoveContents"]: true }));
  return (
    <div className="gw-frame">
      {!isNarrow && (
        <nav className="gw-side" aria-label={words.all}>
          {add && <Button fullWidth mb="xs" leftSection={<Icon name="plus" />} onClick={add.run}>{add.label}</Button>}
          {list}
        </nav>
      )}
      <div className="gw-main">
        <div className="gw-bar">
          {isNarrow && <Tool icon="menu" label={words.all} onClick={() => setOpen(true)} />}
          {bar}
          {isNarrow && add && <Tool icon="plus" className="gw-add" label={add.label} onClick={add.run} />}
        </div>
        {children}
      </div>
      {isNarrow && isOpen && <Dialog title={words.all} size="xs" onClose={() => setOpen(false)}>{list}</Dialog>}
      {asked?.what === "edit" && <FolderEditor type={type} folder={asked.folder} count={folders.length} onMade={choice?.choose} onClose={close} />}
      {asked?.what === "remove" && (
        <AskToRemove title={t("Delete “{name}”?", { name: asked.folder.title })} remove={() => remove(asked.folder)} onClose={close}>
          {words.loss} {type === "Calendar" && t("Its meetings are cancelled for their guests, and the invitations that you have accepted are declined.")} <Recoverable accountId={asked.folder.accountId} />
        </AskToRemove>
      )}
      {asked?.what === "duplicates" && <Suspense><DuplicatesDialog book={asked.folder} onClose={close} /></Suspense>}
      {asked?.what === "import" && <Suspense><ImportDialog type={type} folder={asked.folder} onClose={close} /></Suspense>}
      {asked?.what === "subscribe" && <Suspense fallback={<HoldTyping />}><SubscribeDialog count={folders.length} onClose={close} /></Suspense>}
      {asked?.what === "status" && <Suspense><StatusDialog folder={asked.folder} onClose={close} /></Suspense>}
      {asked?.what === "unsubscribe" && <Suspense><UnsubscribeDialog folder={asked.folder} onClose={close} /></Suspense>}
      {asked?.what === "share" && <Suspense fallback={<HoldTyping />}><Sharing type={type} folder={asked.folder} onClose={close} /></Suspense>}
    </div>
  );
}

function Row({ type, folder, choice, ask }: Pick<Props, "type" | "choice"> & { folder: Folder; ask: (asked: Asked) => void }) {
  const right = !folder.mayRead ? t("free/busy only") : !folder.mayWrite && t("read only");
  // Every account has a default folder with the same name, so the owner tells them apart.
  const [title, detail] = !folder.isOwn && hasDefaultName(folder) ? [folder.owner, folder.title] : [folder.title, folder.owner];
  const name = (
    <span className="gw-folder-name">
      <span dir="auto">{title}</span>
      {!folder.isOwn && <small><bdi>{detail}</bdi>{right && ` · ${right}`}</small>}
      {isInternetCalendar(folder) && <Suspense><RefreshWarning folder={folder} /></Suspense>}
    </span>
  );
  return (
    <li style={tinted(folder.colour)} data-chosen={choice?.key === folder.key || undefined}>
      {choice ? (
        <button type="button" className="gw-folder" aria-current={choice.key === folder.key} onClick={() => choice.choose(folder.key)}>
          {type !== "AddressBook" && <span className="gw-dot" />}{name}
        </button>
      ) : (
        <label className="gw-folder">
          <input type="checkbox" checked={folder.isVisible !== false} onChange={(event) => attempt(changeFolder(type, folder, { isVisible: event.target.checked }))} />
          {name}
        </label>
      )}
      {folder.id !== "company" && (
        <Menu position="bottom-end" withInitialFocusPlaceholder={false}>
          <Menu.Target><Tool icon="more" label={t("More actions for {name}", { name: folder.label })} /></Menu.Target>
          <Menu.Dropdown>
            <Menu.Item onClick={() => ask({ what: "edit", folder })}>{type === "AddressBook" ? t("Rename") : t("Name and colour")}</Menu.Item>
            {folder.myRights.mayShare && <Menu.Item onClick={() => ask({ what: "share", folder })}>{t("Share")}</Menu.Item>}
            {isInternetCalendar(folder) && <Menu.Item onClick={() => ask({ what: "status", folder })}>{t("Status and refresh")}</Menu.Item>}
            {isInternetCalendar(folder) && <Menu.Item onClick={() => ask({ what: "unsubscribe", folder })}>{t("Unsubscribe|from a calendar")}</Menu.Item>}
            {folder.isOwn && !folder.managedKind && <Menu.Item onClick={() => ask({ what: "import", folder })}>{t("Import or export")}</Menu.Item>}
            {type === "AddressBook" && folder.mayWrite && <Menu.Item onClick={() => ask({ what: "duplicates", folder })}>{t("Find duplicates")}</Menu.Item>}
            {folder.myRights.mayDelete && !folder.isDefault && !isInternetCalendar(folder) && <Menu.Item onClick={() => ask({ what: "remove", folder })}>{t("Delete")}</Menu.Item>}
          </Menu.Dropdown>
        </Menu>
      )}
    </li>
  );
}

function FolderEditor({ type, folder, count, onMade, onClose }: { type: FolderType; folder?: Folder; count: number; onMade?: (key: string) => void; onClose: () => void }) {
  const before = { name: folder?.title ?? "", color: folder?.colour ?? colours()[count % colours().length][0] };
  const [now, setNow] = useState(before);
  const action = useAction();
  const save = async () => {
    const record = { name: now.name.trim(), ...(type !== "AddressBook" && { color: now.color }) };
    if (folder) await changeFolder(type, folder, difference(before, record));
    else {
      const id = await changing(type, () => create(type, ownAccount(), record));
      onMade?.(keyOf(ownAccount(), id));
    }
    onClose();
  };
  return (
    <Dialog title={folder?.label ?? wordsOf(type).add} onClose={onClose}>
      <Form onSubmit={() => action.run(save)}>
        <TextInput label={t("Name")} required withAsterisk={false} dir="auto" data-autofocus value={now.name} onChange={(event) => setNow({ ...now, name: event.target.value })} />
        {type !== "AddressBook" && <ColourChoice value={now.color} onChange={(color) => setNow({ ...now, color })} />}
        <FormEnd action={action} onCancel={onClose} />
      </Form>
    </Dialog>
  );
}

/** Where a record goes. With `accountId`, it stays in that account. */
export function FolderChoice(props: { label: string; folders: Folder[]; accountId?: string; value: Folder; onChange: (folder: Folder) => void }) {
  const open = props.folders.filter((folder) => folder.mayWrite && (props.accountId ?? folder.accountId) === folder.accountId);
  if (open.length < 2) return null;
  return (
    <NativeSelect label={props.label} value={props.value.key} data={open.map(({ key, label }) => ({ value: key, label }))}
      onChange={(event) => props.onChange(open.find(({ key }) => key === event.target.value)!)} />
  );
}

export function Search({ label, value, onChange }: { label: string; value: string; onChange: (text: string) => void }) {
  return (
    <TextInput type="search" className="gw-search" id="gw-search" aria-label={label} placeholder={label} dir="auto" leftSection={<Icon name="search" size={16} />}
      value={value} onChange={(event) => onChange(event.target.value)} />
  );
}

export const focusSearch = () => document.getElementById("gw-search")?.focus();
