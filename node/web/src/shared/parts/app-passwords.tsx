import { Button, Group, Paper, Stack, Text, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import type { Schemas } from "../api/client";
import { when } from "../format";
import { t } from "../language";
import { fieldError } from "./feedback";
import { Editor } from "./editor";
import { ShownOnce } from "./once";
import { noProof, type Proof, ProofFields } from "./proof";
import { RemoveButton } from "./remove";
import { chosen, PROGRAMS, ServiceChoice, servicesLabel, ticked } from "./services";

type AppPassword = Schemas["AppPasswordView"];

export interface NewAppPassword extends Proof {
  name: string;
  services: string[];
}

/** Passwords of mail programs and devices, one's own or those of a user. */
export function AppPasswords(props: {
  passwords: AppPassword[];
  /** Whose they are: what is typed beside them. */
  login: string;
  /** Asks for the owner's password; `code` says whether there is a second factor. */
  proof?: { code: boolean };
  make: (wanted: NewAppPassword) => Promise<Schemas["NewAppPassword"]>;
  revoke: (id: string) => Promise<unknown>;
}) {
  const [adding, setAdding] = useState(false);
  return (
    <Stack gap="xs">
      {props.passwords.length === 0 ? (
        <Text size="sm" c="dimmed">{t("None.")}</Text>
      ) : (
        <Stack gap="xs" role="list" aria-label={t("App passwords")}>
          {props.passwords.map((one) => (
            <Paper key={one.id} withBorder p="sm" role="listitem">
              <Group justify="space-between" wrap="nowrap">
                <div>
                  <Text fw={600} className="wrap">{one.name}</Text>
                  <Text size="sm" className="wrap">{servicesLabel(one.services)}</Text>
                  <Text size="sm" c="dimmed" className="wrap">{lastUse(one)}; {t("created {time}", { time: when(one.created) })}</Text>
                </div>
                <RemoveButton label={t("Revoke")} what={one.name} title={t("Revoke {name}?", { name: one.name })} onRemoved={() => undefined} remove={() => props.revoke(one.id)}
                  consequence={t("The client that uses this password can no longer sign in, and its connections are closed.")} />
              </Group>
            </Paper>
          ))}
        </Stack>
      )}
      <Group><Button variant="default" onClick={() => setAdding(true)}>{t("Add an app password")}</Button></Group>
      {adding && <AppPasswordEditor login={props.login} proof={props.proof} make={props.make} close={() => setAdding(false)} />}
    </Stack>
  );
}

function lastUse(one: AppPassword): string {
  if (!one.last_used) return t("Never used");
  const service = one.last_service ? t("for {service}", { service: one.last_service }) : "";
  const address = one.last_address ? t("from {address}", { address: one.last_address }) : "";
  return [t("Last used {time}", { time: when(one.last_used) }), service, address].filter(Boolean).join(" ");
}

function AppPasswordEditor(props: {
  login: string;
  proof?: { code: boolean };
  make: (wanted: NewAppPassword) => Promise<Schemas["NewAppPassword"]>;
  close: () => void;
}) {
  const queries = useQueryClient();
  const [name, setName] = useState("");
  const [ticks, setTicks] = useState(ticked([], PROGRAMS));
  const [proof, setProof] = useState(noProof);
  const make = useMutation({
    mutationFn: () => props.make({ name: name.trim(), services: chosen(ticks, PROGRAMS), ...proof, code: proof.code.trim() }),
    onSuccess: () => queries.invalidateQueries(),
    // a code works once
    onError: () => setProof({ ...proof, code: "" }),
  });
  if (make.data) {
    return (
      <Editor title={name} opened onClose={props.close} keep>
        <ShownOnce label={t("App password")} value={make.data.password} about={t("Enter this in the client instead of the account password. It will not be shown again.")} />
        <Text size="sm" className="wrap">{t("The user name is {name}.", { name: props.login })}</Text>
      </Editor>
    );
  }
  return (
    <Editor title={t("Add an app password")} opened onClose={props.close} busy={make.isPending} error={make.error} save={t("Create")}
      onSave={() => ticks.length > 0 && make.mutate()}>
      <TextInput label={t("Device or app")} description={t("A name that helps you find the password when you need to revoke it")} required value={name}
        onChange={(e) => setName(e.currentTarget.value)} error={fieldError(make.error, "name")} data-autofocus />
      <ServiceChoice label={t("Allowed services")} of={PROGRAMS} ticks={ticks} set={setTicks} error={fieldError(make.error, "services")} />
      {props.proof && <ProofFields proof={proof} set={setProof} withCode={props.proof.code} error={make.error} />}
    </Editor>
  );
}
