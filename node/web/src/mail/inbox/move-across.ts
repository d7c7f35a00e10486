// Moves messages to another mailbox. This needs a connection, so it is loaded on demand.
import { call, type SetAnswer, whole } from "../jmap/client";
import { notify } from "../notices";
import { inTurn, movedTo, type Target } from "./actions";
import { type Account, type Folder, portions } from "./data/account";
import { catchUp } from "./data/queue";

/** Between accounts a message is copied and then removed, and has a new id afterwards. */
async function carry(
  fromAccountId: string,
  accountId: string,
  moves: { id: string; folder: string }[],
): Promise<SetAnswer> {
  const create = Object.fromEntries(
    moves.map(({ id, folder }) => [id, { id, mailboxIds: { [folder]: true } }]),
  );
  return call<SetAnswer>("Email/copy", {
    fromAccountId,
    accountId,
    create,
    onSuccessDestroyOriginal: true,
  });
}

export async function moveAcross(target: Target, to: Account, folder: Folder): Promise<void> {
  const back: { id: string; folder: string }[] = [];
  const settle = () => Promise.all([target.account, to].map(catchUp));
  await inTurn(target, async (emails) => {
    const answer = await carry(
      target.account.id,
      to.id,
      emails.map(({ id }) => ({ id, folder: folder.id })),
    );
    for (const { id, mailboxIds } of emails)
      if (answer.created?.[id])
        back.push({ id: answer.created[id].id, folder: Object.keys(mailboxIds)[0] });
    return !!whole(answer);
  });
  void settle();
  const undo = async () => {
    for (const some of portions(back)) whole(await carry(to.id, target.account.id, some));
    await settle();
  };
  if (back.length > 0) notify({ text: movedTo(folder, to)(back.length), undo });
}
