import { type DragEvent, memo, useEffect, useRef, useState } from "react";

import { locale, plural, t } from "../../../shared/language";
import { compose } from "../../compose/open";
import { accountsWith, ownAccount, useJmapSession } from "../../jmap/session";
import { type Label, usePreferences } from "../../preferences";
import { linkTo } from "../../shell/address";
import { Icon, Tool } from "../../shell/icon";
import { setLabel, star } from "../actions";
import { ask, dragged } from "../asking";
import { type Account, accountOf, type Folder, isSnoozedFolder, ROLES } from "../data/account";
import { loadFolders, loadName } from "../data/headers";
import { labelsIn } from "../labels";
import { openMenu } from "../list/open-menu";
import { STARRED } from "../listings";
import { mailboxName } from "../mailboxes";
import { addressOf, type Place } from "../place";
import { folderName, treeOf } from "../words";
import { isFavourite, resolveFavourites } from "./favourites";
import { Section } from "./section";

interface LeafProps {
  account: Account;
  folder: Folder;
  depth: number;
  isShown: boolean;
  /** Missing if there are no folders in it. */
  isFolded?: boolean;
  fold?: (key: string) => void;
  /** Among the favourites, a folder is displayed with the name of its mailbox. */
  mailbox?: string;
  onClose: () => void;
}

/** Counters are made anew with each change of anything. */
const same = (a: LeafProps, b: LeafProps) =>
  a.isShown === b.isShown && a.isFolded === b.isFolded && a.depth === b.depth && a.mailbox === b.mailbox && JSON.stringify(a.folder) === JSON.stringify(b.folder);

const Leaf = memo(function Leaf({ account, folder, depth, isShown, isFolded, fold, mailbox, onClose }: LeafProps) {
  const [isOver, setOver] = useState(false);
  const name = folderName(folder);
  const label = mailbox ? `${name} (${mailbox})` : name;
  const role = ROLES.find((one) => one === folder.role);
  const count = role === "drafts" ? folder.totalEmails : role === "trash" || role === "sent" ? 0 : folder.unreadEmails;
  const counted = role === "drafts" ? plural(count, "{n} message", "{n} messages") : plural(count, "{n} unread", "{n} unread");
  const onDragOver = (event: DragEvent) => {
    if (!dragged.get() || !folder.myRights.mayAddItems) return;
    event.preventDefault();
    setOver(true);
  };
  const onDrop = (event: DragEvent) => {
    event.preventDefault();
    setOver(false);
    dragged.get()?.drop(folder, account);
    dragged.set(undefined);
  };
  return (
    <li className="mail-folder" data-over={isOver || undefined} data-shown={isShown || undefined} onDragOver={onDragOver} onDragLeave={() => setOver(false)} onDrop={onDrop}>
      <a {...linkTo(addressOf({ accountId: account.id, folder: role ?? folder.id }), onClose)} aria-current={isShown ? "page" : undefined} draggable={false}
        aria-label={count > 0 ? `${label}, ${counted}` : label} style={{ paddingInlineStart: 10 + Math.min(depth, 6) * 14 }}>
        <Icon name={role ?? (isSnoozedFolder(folder) ? "clock" : "folder")} size={18} /><bdi>{name}{mailbox && <small><bdi>{mailbox}</bdi></small>}</bdi>{count > 0 && <b>{count.toLocaleString(locale)}</b>}
      </a>
      {isFolded !== undefined && (
        <Tool icon={isFolded ? "down" : "up"} label={t("Folders in {name}", { name })} aria-expanded={!isFolded} onClick={() => fold?.(`${account.id} ${folder.id}`)} />
      )}
      <Tool icon="more" className="mail-folder-more" label={t("More actions for {name}", { name: label })} tabIndex={isShown ? 0 : -1} aria-haspopup="menu"
        onClick={({ currentTarget }) => openMenu(({ showFolderMenu }) => showFolderMenu(currentTarget, { account, folder, isInFavourites: !!mailbox }))} />
    </li>
  );
}, same);

const shownFolder = (account: Account, here: Place) => ((here.accountId ?? ownAccount()) === account.id ? account.folder(here.folder) : undefined);

/** `isAlone`: this is the only mailbox besides the user's own. More than one would overflow the sidebar, so they begin collapsed. */
function Tree({ account, name, isAlone, here, onClose }: { account: Account; name?: string; isAlone?: boolean; here: Place; onClose: () => void }) {
  const { favouriteFolders } = usePreferences();
  const [folded, setFolded] = useState<string[]>([]);
  const fold = (key: string) => setFolded((all) => (all.includes(key) ? all.filter((one) => one !== key) : [...all, key]));
  const isFolded = (id: string) => folded.includes(`${account.id} ${id}`);
  const shown = shownFolder(account, here);
  useEffect(() => {
    if (name && !account.folders) void loadFolders(account);
    if (name && !account.name) loadName(account).catch(() => undefined);
  }, [account, name]);
  if (!account.folders?.length) return null;
  const list = (
    <ul aria-label={name}>
      {treeOf(account).filter(({ above }) => !above.some(isFolded)).map(({ folder, depth, hasChildren }) => (
        <Leaf key={folder.id} account={account} folder={folder} depth={depth} isShown={folder.id === shown?.id}
          isFolded={hasChildren ? isFolded(folder.id) : undefined} fold={fold} onClose={onClose} />
      ))}
    </ul>
  );
  if (!name) return list;
  const isNeeded = !!shown && !isFavourite(favouriteFolders, { accountId: account.id, folderId: shown.id });
  return <Section id={account.id} title={account.name || name} isExpandedByDefault={!!isAlone || isNeeded} unread={account.folder("inbox")?.unreadEmails}>{list}</Section>;
}

/** Links to the starred messages of the open mailbox, or to those with a label. Dropping messages on it adds the star or the label. */
function KeywordLink({ label, here, onClose }: { label?: Label; here: Place; onClose: () => void }) {
  const folder = label?.keyword ?? STARRED;
  const isShown = here.folder === folder;
  const onDrop = (event: DragEvent) => {
    event.preventDefault();
    const target = dragged.get()?.target;
    if (target) void (label ? setLabel(target, label.keyword, true) : star(target, true));
  };
  return (
    <li className="mail-folder" data-shown={isShown || undefined} onDragOver={(event) => dragged.get() && event.preventDefault()} onDrop={onDrop}>
      <a {...linkTo(addressOf({ accountId: here.accountId, folder }), onClose)} className="mail-keyword" aria-current={isShown ? "page" : undefined} draggable={false}>
        <span style={{ color: label?.colour }}><Icon name={label ? "label" : "star"} size={18} /></span><bdi>{label?.name ?? t("Starred")}</bdi>
      </a>
      {label && <Tool icon="more" className="mail-folder-more" label={t("Edit label {name}", { name: label.name })} tabIndex={isShown ? 0 : -1} onClick={() => ask({ kind: "edit label", label })} />}
    </li>
  );
}

/** `isReady`: the first screen stands, so the accounts of others may be asked for. `isOver`: it lies over the list, in a narrow window. */
export function Folders({ here, isReady, isOver, onClose }: { here: Place; isReady: boolean; isOver: boolean; onClose: () => void }) {
  const session = useJmapSession(isReady);
  // The list is redrawn when a label is edited.
  const { favouriteFolders } = usePreferences();
  const mailboxes = accountsWith(session, "mail").map((id) => accountOf(id));
  const favourites = resolveFavourites(favouriteFolders, mailboxes);
  const labels = labelsIn(accountOf(here.accountId));
  const own = accountOf();
  const nav = useRef<HTMLElement>(null);
  useEffect(() => {
    if (isOver) nav.current!.querySelector<HTMLElement>("[open] a, summary:not([hidden])")?.focus();
  }, [isOver]);
  useEffect(() => {
    if (isReady && !own.folders) void loadFolders(own);
  }, [isReady, own]);
  return (
    <>
      {isOver && <button type="button" className="mail-veil" aria-label={t("Close")} onClick={onClose} />}
      <nav className="mail-folders" aria-label={t("Folders")} ref={nav}>
        <button type="button" className="mail-write" onClick={() => compose({ kind: "new" })}><Icon name="drafts" />{t("New message")}</button>
        {favourites.length > 0 && (
          <Section id="favourites" title={t("Favourites")}>
            <ul aria-label={t("Favourites")}>
              {favourites.map(({ account, folder }) => (
                <Leaf key={`${account.id} ${folder.id}`} account={account} folder={folder} depth={0} isShown={folder.id === shownFolder(account, here)?.id}
                  mailbox={mailboxName(account, session)} onClose={onClose} />
              ))}
            </ul>
          </Section>
        )}
        <Section id={own.id} title={favourites.length > 0 ? mailboxName(own, session) : undefined} unread={own.folder("inbox")?.unreadEmails}>
          <Tree account={own} here={here} onClose={onClose} />
          <button type="button" className="mail-add" onClick={() => ask({ kind: "new folder", account: own })}><Icon name="plus" size={18} />{t("New folder")}</button>
        </Section>
        <ul className="mail-keywords" aria-label={t("Labels")}>
          {[undefined, ...labels].map((label) => <KeywordLink key={label?.keyword ?? STARRED} label={label} here={here} onClose={onClose} />)}
        </ul>
        {mailboxes.slice(1).map((account) => (
          <Tree key={account.id} account={account} name={session!.accounts[account.id].name} isAlone={mailboxes.length === 2} here={here} onClose={onClose} />
        ))}
      </nav>
    </>
  );
}
