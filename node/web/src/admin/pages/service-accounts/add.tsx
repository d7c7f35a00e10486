import { Radio, Stack, Text, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../../../shared/api/client";
import { fieldError } from "../../../shared/parts/feedback";
import { Editor } from "../../../shared/parts/editor";
import { ShownOnce } from "../../../shared/parts/once";
import { type Chosen, People } from "../../parts/people";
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
        <ShownOnce label="Password" value={add.data.password} about="Enter this password in the application. It cannot be shown again. To create a new one, open the user under Accounts › Users and select the Sign-in tab." />
        <Text size="sm" className="wrap">The application signs in as <b>{add.data.login}</b> and specifies the owner of the mailbox as the authorization identity.</Text>
      </Editor>
    );
  }
  return (
    <Editor title="Add a service account" opened onClose={close} busy={add.isPending} error={add.error} save="Add"
      onSave={() => (ready ? add.mutate() : setTried(true))}>
      <Stack>
        <Radio.Group label="Account" value={fresh ? "new" : "known"} onChange={(value) => setFresh(value === "new")}>
          <Stack gap={6} mt={6}>
            <Radio value="new" label="New account with a generated password" />
            <Radio value="known" label="Existing user, or the members of a group" />
          </Stack>
        </Radio.Group>
        {fresh ? (
          <>
            <TextInput label="Username" description="For example, migration" required value={name} onChange={(e) => setName(e.currentTarget.value)} autoCapitalize="none" spellCheck={false}
              error={fieldError(add.error, "name") ?? (tried && name.trim() === "" && "A name is required")} />
            <TextInput label="Description" value={description} onChange={(e) => setDescription(e.currentTarget.value)} error={fieldError(add.error, "description")} />
          </>
        ) : (
          <People title="Service account" add="Find a user or group" none="None selected" kinds={["user", "group"]} most={1} people={known} set={setKnown} readOnly={false}
            error={tried && !who ? "Select a user or group" : undefined} />
        )}
        <LimitFields form={form} set={setForm} readOnly={false} tried={tried} error={add.error} />
      </Stack>
    </Editor>
  );
}
