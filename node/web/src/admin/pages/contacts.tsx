import { Stack } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { AccountFields, AccountsPage, accountForm, accountInput, newAccount, PublishedSwitch } from "../parts/accounts";
import { Editor } from "../../shared/parts/editor";
import { useFound } from "../parts/found";
import { useTakeOver } from "../parts/override";
import { newPerson, PersonFields } from "../parts/person";
import { RemoveButton } from "../../shared/parts/remove";
import { useRights } from "../../shared/session";

type Contact = Schemas["ContactView"];

export function ContactsPage() {
  return (
    <AccountsPage<Contact>
      title={t("Contacts")}
      about={t("Contacts appear in the global address list but have no mailbox on this server.")}
      kind="contacts"
      add={t("Add a contact")}
      load={(query) => api("get", "/contacts", { query })}
      columns={[
        { title: t("Name"), cell: (contact) => contact.display_name || contact.name, by: "display_name" },
        { title: t("Address"), cell: (contact) => contact.mail || "—", by: "mail" },
        { title: t("Phone"), cell: (contact) => contact.person.phone || contact.person.mobile || "—", by: "phone" },
        { title: t("Company"), cell: (contact) => contact.person.company || "—", by: "company" },
      ]}
      editor={(opened, close) => <Loader id={opened.id} close={close} />}
    />
  );
}

function Loader({ id, close }: { id?: string; close: () => void }) {
  const found = useFound("contacts", id, (at) => api("get", "/contacts/{id}", { at }), t("Contact"), close);
  if (!id) return <ContactEditor close={close} />;
  return found.data ? <ContactEditor before={found.data} close={close} /> : found.waiting;
}

function ContactEditor({ before, close }: { before?: Contact; close: () => void }) {
  const queries = useQueryClient();
  const readOnly = !useRights().changeAccounts;
  const [account, setAccount] = useState(before ? accountForm(before) : newAccount);
  const [person, setPerson] = useState<Schemas["PersonView"]>(before?.person ?? newPerson);
  const takeOver = useTakeOver();
  const save = useMutation({
    mutationFn: () => {
      const input = accountInput(account, before);
      const body = { ...input, primary_address: before?.mapped ? undefined : input.addresses[0], person };
      return takeOver.send((take_over) => (before ? api("put", "/contacts/{id}", { at: { id: before.id }, body: { ...body, take_over } }) : api("post", "/contacts", { body: { ...body, take_over } })));
    },
    onSuccess: async () => {
      close();
      await queries.invalidateQueries();
    },
  });
  return (
    <Editor title={before ? before.display_name || before.name : t("Add a contact")} opened onClose={close} busy={save.isPending} error={save.error}
      onSave={readOnly ? undefined : () => save.mutate()}
      extra={before && !readOnly && !before.mapped && (
        <RemoveButton label={t("Delete contact")} what={before.display_name || before.name} consequence={t("The contact will no longer appear in the global address list.")} onRemoved={close}
          remove={() => api("delete", "/contacts/{id}", { at: { id: before.id } })} />
      )}>
      <Stack>
        <AccountFields form={account} set={setAccount} before={before} error={save.error} readOnly={readOnly} nameLabel={t("Short name")}
          nameHelp={t("The short name must be unique in the domain.")} withAddresses={t("Enter the contact’s email address.")} />
        <PersonFields person={person} set={setPerson} readOnly={readOnly || Boolean(before?.mapped)} error={save.error} />
        <PublishedSwitch form={account} set={setAccount} readOnly={readOnly} />
      </Stack>
      {takeOver.dialog}
    </Editor>
  );
}
