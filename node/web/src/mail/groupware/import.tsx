import "../more-styles";

import type { ReactElement } from "react";

import { Files } from "../../shared/parts/sharing/calendar";
import { Duplicates } from "../contacts/duplicates";
import type { Folder, FolderType } from "./folders";
import { Dialog } from "./parts";

export default function ImportDialog({ type, folder, onClose }: { type: FolderType; folder: Folder; onClose: () => void }): ReactElement {
  // The JMAP id of a folder is its id in the REST API with the prefix `f`.
  const path = `/session/calendars/${folder.id.slice(1)}`;
  const isBook = type === "AddressBook";
  return <Dialog title={folder.title} onClose={onClose}><Files path={path} calendar={{ kind: isBook ? "contacts" : "calendar" }} afterImport={isBook && <Duplicates book={folder} />} /></Dialog>;
}
