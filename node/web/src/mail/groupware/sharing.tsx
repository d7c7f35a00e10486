import SharingDialog, { type Level } from "../sharing/dialog";
import { changeFolder, type Folder, type FolderType, type Rights } from "./folders";

const LEVELS: Level[] = ["busy", "read", "write", "manage"];

function levelOf(rights: Rights): Level {
  return rights.mayShare ? "manage" : rights.mayWriteAll || rights.mayWrite ? "write" : rights.mayReadItems || rights.mayRead ? "read" : "busy";
}

function rightsOf(type: FolderType, level: Level): Rights {
  const [, reads, writes, mayShare] = LEVELS.map((_, at) => at <= LEVELS.indexOf(level));
  if (type === "AddressBook") return { mayRead: reads, mayWrite: writes, mayShare, mayDelete: false };
  return { mayReadFreeBusy: true, mayReadItems: reads, mayWriteAll: writes, mayWriteOwn: writes, mayUpdatePrivate: writes, mayRSVP: writes, mayShare, mayDelete: false };
}

const mapped = <A, B>(all: Record<string, A>, change: (one: A) => B) => Object.fromEntries(Object.entries(all).map(([id, one]) => [id, change(one)]));

export default function Sharing({ type, folder, onClose }: { type: FolderType; folder: Folder; onClose: () => void }) {
  const save = (id: string, level: Level | null) => changeFolder(type, folder, { [`shareWith/${id}`]: level && rightsOf(type, level) });
  return (
    <SharingDialog name={folder.title} accountId={folder.accountId} levels={LEVELS.slice(type === "Calendar" ? 0 : 1)}
      shares={mapped(folder.shareWith ?? {}, levelOf)} save={save} onClose={onClose} />
  );
}
