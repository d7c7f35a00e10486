import { type Account, type Email, folderOf } from "../data/account";

/** The messages that are read together with this one. What is in Trash or Junk is seen only from there. */
export function shownOf(account: Account, email: Email): Email[] {
  const apart = (one: Email) => {
    const role = account.folder(folderOf(one))?.role;
    return role === "trash" || role === "junk" ? role : undefined;
  };
  return account.around(email).filter((one) => folderOf(one) && apart(one) === apart(email));
}
