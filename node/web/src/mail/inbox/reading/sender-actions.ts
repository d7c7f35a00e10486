// Actions on the sender of a message that change the user's contacts or the mailbox's block list.
import { Base } from "../../../shared/api/base";
import { request, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import type { Address } from "../../compose/open";
import { addressesOf, BRIEF, CARD, type Card } from "../../contacts/cards";
import { keyOf } from "../../groupware/folders";
import { changing, create, destroy, findAll } from "../../groupware/records";
import { call, type Got, ownAccount } from "../../jmap/client";
import { notify } from "../../notices";
import { requireConnection } from "../../offline/require-connection";
import { queries } from "../../queries";
import { homeOf } from "../../settings/mailbox-choice";
import { history } from "../../shell/address";
import { accountOf } from "../data/account";
import { nameOf, plain } from "../words";

type SenderList = Schemas["SenderList"];

interface AddressBook { id: string; isDefault?: boolean; myRights: { mayWrite?: boolean } }

export async function addToContacts(sender: Address): Promise<void> {
  await requireConnection();
  const accountId = ownAccount();
  const [{ list }, cards] = await Promise.all([
    call<Got<AddressBook>>("AddressBook/get", { ids: null }),
    findAll<Card>(CARD, accountId, { filter: { email: sender.email } }, { properties: [...BRIEF.properties, "addressBookIds"] }),
  ]);
  const books = list.filter(({ myRights }) => myRights.mayWrite).sort((a, b) => Number(!!b.isDefault) - Number(!!a.isDefault));
  if (books.length === 0) return void notify({ text: t("You have no address book. Create one in Contacts."), isError: true });
  const name = nameOf(sender);
  const open = (book: AddressBook, id: string) => ({ label: t("Open"), run: () => history.push(`/contacts/${keyOf(accountId, book.id)}/${id}`) });
  // The filter also matches addresses that only contain this one.
  for (const card of cards.filter((one) => addressesOf(one).some((address) => address.toLowerCase() === sender.email.toLowerCase()))) {
    const book = books.find(({ id }) => card.addressBookIds?.[id]);
    if (book) return void notify({ text: t("{name} is already in your contacts.", { name }), action: open(book, card.id) });
  }
  const card = { "@type": "Card", version: "1.0", kind: "individual", name: { full: name }, emails: { first: { address: sender.email } }, addressBookIds: { [books[0].id]: true } };
  const id = await changing(CARD, () => create(CARD, accountId, card));
  notify({ text: t("{name} was added to your contacts.", { name }), action: open(books[0], id), undo: () => changing(CARD, () => destroy(CARD, accountId, id)) });
}

/** Puts an address on the given lists, removes it from the other ones, and returns the lists that it was on before. */
async function setListed(accountId: string, address: string, wanted: (keyof SenderList)[]): Promise<(keyof SenderList)[]> {
  const home = homeOf(accountId, ownAccount());
  const before = await request<SenderList>("get", `${home}/senders`);
  const isSame = (entry: string) => entry.toLowerCase() === address;
  const changed = (list: keyof SenderList) => [...before[list].filter((entry) => !isSame(entry)), ...(wanted.includes(list) ? [address] : [])];
  queries.setQueryData(["senders", home], await request("put", `${home}/senders`, { allow: changed("allow"), block: changed("block") }, new Base(before)));
  return (["allow", "block"] as const).filter((list) => before[list].some(isSame));
}

export async function blockSender({ email }: Address, accountId: string): Promise<void> {
  const address = email.toLowerCase();
  const before = await setListed(accountId, address, ["block"]);
  const text = t("New mail from {address} will go to Junk.", { address: plain(address) });
  const mailbox = accountOf(accountId).name;
  notify({ text: mailbox ? `${mailbox}: ${text}` : text, undo: () => setListed(accountId, address, before) });
}
