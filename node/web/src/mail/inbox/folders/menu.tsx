// The menu of a folder. It is not part of the first screen.
import { Menu } from "@mantine/core";
import type { ReactElement } from "react";

import { t } from "../../../shared/language";
import { editPreference, usePreferences } from "../../preferences";
import { focusContent } from "../../shell/focus";
import { showMenuOf } from "../../shell/popup";
import { markRead } from "../actions";
import { ask, type FolderQuestion } from "../asking";
import { type Account, type Folder, isSnoozedFolder, version } from "../data/account";
import { folderListing } from "../data/listing";
import { mayPost } from "../mailboxes";
import { isFavourite, toggleFavourite } from "./favourites";
import { mayArrange } from "./order";

interface Props {
  account: Account;
  folder: Folder;
  isInFavourites: boolean;
}

function FavouriteItem({ account, folder, isInFavourites }: Props): ReactElement {
  const favourite = { accountId: account.id, folderId: folder.id };
  const was = isFavourite(usePreferences().favouriteFolders, favourite);
  const toggle = () => {
    void editPreference("favouriteFolders", (all) =>
      isFavourite(all, favourite) === was ? toggleFavourite(all, favourite) : all,
    );
    // The menu's button disappears with the favourite.
    if (isInFavourites) focusContent();
  };
  return (
    <Menu.Item onClick={toggle}>
      {was ? t("Remove from favourites") : t("Add to favourites")}
    </Menu.Item>
  );
}

function FolderItems(props: Props): ReactElement {
  const { account } = props;
  // The counters can change while the menu is open.
  version.use();
  const folder = account.folder(props.folder.id) ?? props.folder;
  const { myRights: may, role } = folder;
  const mayMove = may.mayRename && !role && !isSnoozedFolder(folder);
  const item = (kind: FolderQuestion, label: string) => (
    <Menu.Item onClick={() => ask({ kind, account, folder })}>{label}</Menu.Item>
  );
  const readAll = () => {
    const listing = folderListing(account, folder.id, false);
    void markRead({ account, listing, except: new Set() }, true);
  };
  return (
    <>
      <Menu.Item disabled={!may.maySetSeen || folder.unreadEmails === 0} onClick={readAll}>
        {t("Mark all as read")}
      </Menu.Item>
      <FavouriteItem {...props} />
      {mayPost(account, folder) && item("post", t("New post"))}
      {may.mayCreateChild && (
        <Menu.Item onClick={() => ask({ kind: "new folder", account, parent: folder })}>
          {t("New subfolder…")}
        </Menu.Item>
      )}
      {mayMove && item("rename", t("Rename…"))}
      {mayMove && item("move folder", t("Move to…"))}
      {mayArrange(account.folders ?? [], folder) && item("arrange", t("Arrange folders…"))}
      {may.mayShare && item("share", t("Share…"))}
      {may.mayRemoveItems && (role === "trash" || role === "junk") && item("empty", t("Empty…"))}
      {may.mayDelete && !role && item("remove", t("Delete folder…"))}
    </>
  );
}

export function showFolderMenu(button: HTMLElement, props: Props): void {
  showMenuOf(button, <FolderItems {...props} />);
}
