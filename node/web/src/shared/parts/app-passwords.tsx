import { Button, Group, Paper, Stack, Text, TextInput } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import type { Schemas } from "../api/client";
import { when } from "../format";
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
        <Text size="sm" c="dimmed">There are none.</Text>
      ) : (
        <Stack gap="xs" role="list" aria-label="Application passwords">
          {props.passwords.map((one) => (
            <Paper key={one.id} withBorder p="sm" role="listitem">
              <Group justify="space-between" wrap="nowrap">
                <div>
                  <Text fw={600} className="wrap">{one.name}</Text>
                  <Text size="sm" className="wrap">{servicesLabel(one.services)}</Text>
                  <Text size="sm" c="dimmed" className="wrap">{lastUse(one)}; made {when(one.created)}</Text>
                </div>
                <RemoveButton label="Revoke" what={one.name} onRemoved={() => undefined} remove={() => props.revoke(one.id)}
                  consequence="The program that uses it can no longer sign on, and its open connections end." />
              </Group>
            </Paper>
          ))}
        </Stack>
      )}
      <Group><Button variant="default" onClick={() => setAdding(true)}>Add an application password</Button></Group>
      {adding && <AppPasswordEditor login={props.login} proof={props.proof} make={props.make} close={() => setAdding(false)} />}
    </Stack>
  );
}

function lastUse(one: AppPassword): string {
  if (!one.last_used) return "Never used";
  const service = one.last_service ? ` for ${one.last_service}` : "";
  return `Last used ${when(one.last_used)}${service}${one.last_address ? ` from ${one.last_address}` : ""}`;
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
        <ShownOnce label="Application password" value={make.data.password} about="Type it into the program in place of the account’s password. It cannot be shown again." />
        <Text size="sm" className="wrap">The name to sign on with is <b>{props.login}</b>.</Text>
      </Editor>
    );
  }
  return (
    <Editor title="Add an application password" opened onClose={props.close} busy={make.isPending} error={make.error} save="Make it"
      onSave={() => ticks.length > 0 && make.mutate()}>
      <TextInput label="What is it for?" description="Such as the device: you find it by this name when you revoke it" required value={name}
        onChange={(e) => setName(e.currentTarget.value)} error={fieldError(make.error, "name")} data-autofocus />
      <ServiceChoice label="It works for" of={PROGRAMS} ticks={ticks} set={setTicks} error={fieldError(make.error, "services")} />
      {props.proof && <ProofFields proof={proof} set={setProof} withCode={props.proof.code} error={make.error} />}
    </Editor>
  );
}
