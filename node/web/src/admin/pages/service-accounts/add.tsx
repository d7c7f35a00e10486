import { Radio, Stack, Text, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { t } from "../../../shared/language";
import { fieldError } from "../../../shared/parts/feedback";
import { Editor } from "../../../shared/parts/editor";
import { ShownOnce } from "../../../shared/parts/once";
import { type Chosen, People } from "../../parts/people";
import { WithElements } from "../../parts/with-elements";
import { isComplete, LimitFields, limits, limitsInput } from "./limits";

/** What the program signs on with. */
interface Made {
  login: string;
  password: string;
}

/** Makes an account without a password of its own, the right, and a generated password for programs: it never opens these pages. */
async function makeNew(name: string, description: string, limit: Schemas["ProxyInput"]): Promise<Made> {
  const user = await api("post", "/users", { body: { name, description, published: false } });
  const at = { id: user.id };
  try {
    await api("put", "/proxies/{id}", { at, body: limit });
    const made = await api("post", "/users/{id}/app-passwords", { at, body: { name: "service account", services: limit.services } });
    return { login: user.mail || user.name, password: made.password };
  } catch (error) {
    // nothing half made stays
    await api("delete", "/users/{id}", { at, query: { remove_mailbox: true } }).catch(() => undefined);
    throw error;
  }
}

export function AddServiceAccount({ close }: { close: () => void }) {
  const queries = useQueryClient();
  const [fresh, setFresh] = useState(true);
  const [name, setName] = useState("");
  const [description, setDescription] = useState("");
  const [known, setKnown] = useState<Chosen[]>([]);
  const [form, setForm] = useState({ ...limits(), some: true });
  const [tried, setTried] = useState(false);
  const who = known[0];
  const ready = isComplete(form) && (fresh ? name.trim() !== "" : who !== undefined);
  const add = useMutation({
    mutationFn: async (): Promise<Made | null> => {
      const limit = limitsInput(form);
      if (fresh) return makeNew(name.trim(), description.trim(), limit);
      await api("put", "/proxies/{id}", { at: { id: who?.id ?? "" }, body: limit });
      return null;
    },
    onSuccess: async (made) => {
      if (!made) close();
      await queries.invalidateQueries();
    },
  });
  if (add.data) {
    return (
      <Editor title={name.trim()} opened onClose={close} keep>
        <ShownOnce label={t("Password")} value={add.data.password} about={t("Enter this password in the application. It cannot be shown again. To create a new one, open the user under Accounts › Users and select the Sign-in tab.")} />
        <Text size="sm" className="wrap">
          <WithElements text={t("The application signs in as {name} and specifies the owner of the mailbox as the authorization identity.")} elements={{ name: <b>{add.data.login}</b> }} />
        </Text>
      </Editor>
    );
  }
  return (
    <Editor title={t("Add a service account")} opened onClose={close} busy={add.isPending} error={add.error} save={t("Add")}
      onSave={() => (ready ? add.mutate() : setTried(true))}>
      <Stack>
        <Radio.Group label={t("Account")} value={fresh ? "new" : "known"} onChange={(value) => setFresh(value === "new")}>
          <Stack gap={6} mt={6}>
            <Radio value="new" label={t("New account with a generated password")} />
            <Radio value="known" label={t("Existing user, or the members of a group")} />
          </Stack>
        </Radio.Group>
        {fresh ? (
          <>
            <TextInput label={t("Username")} description={t("For example, migration")} required value={name} onChange={(e) => setName(e.currentTarget.value)} autoCapitalize="none" spellCheck={false}
              error={fieldError(add.error, "name") ?? (tried && name.trim() === "" && t("A name is required"))} />
            <TextInput label={t("Description")} value={description} onChange={(e) => setDescription(e.currentTarget.value)} error={fieldError(add.error, "description")} />
          </>
        ) : (
          <People title={t("Service account")} add={t("Find a user or group")} none={t("None selected")} kinds={["user", "group"]} most={1} people={known} set={setKnown} readOnly={false}
            error={tried && !who ? t("Select a user or group") : undefined} />
        )}
        <LimitFields form={form} set={setForm} readOnly={false} tried={tried} error={add.error} />
      </Stack>
    </Editor>
  );
}
