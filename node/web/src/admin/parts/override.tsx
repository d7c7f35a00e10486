// Requests that the server refuses until the administrator confirms their consequences.

import { List, Stack, Text } from "@mantine/core";
import { useQuery } from "@tanstack/react-query";
import { type ReactElement, type ReactNode, useState } from "react";

import { api, Problem, type Schemas } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Confirm } from "../../shared/parts/feedback";

export type Owner = Schemas["AddressOwnerView"];

interface Question {
  title: string;
  action: string;
  consequence: ReactNode;
}

export interface Override {
  /** Sends a request, and repeats it once if it is refused and confirmed. Otherwise it throws the refusal. */
  send: <T>(request: (isConfirmed: boolean) => Promise<T>) => Promise<T>;
  /** The form must render this, so that the question can appear. */
  dialog: ReactNode;
}

/** `questionFor` returns nothing for a refusal that cannot be overridden. */
export function useOverride(questionFor: (refusal: Problem) => Question | undefined): Override {
  const [asked, setAsked] = useState<Question & { answer: (isConfirmed: boolean) => void }>();
  async function send<T>(request: (isConfirmed: boolean) => Promise<T>): Promise<T> {
    try {
      return await request(false);
    } catch (error) {
      const question = error instanceof Problem && questionFor(error);
      if (!question) throw error;
      const isConfirmed = await new Promise<boolean>((answer) => setAsked({ ...question, answer }));
      setAsked(undefined);
      if (!isConfirmed) throw error;
      return request(true);
    }
  }
  const dialog = asked && (
    <Confirm
      opened
      title={asked.title}
      action={asked.action}
      onConfirm={() => asked.answer(true)}
      onClose={() => asked.answer(false)}
    >
      {asked.consequence}
    </Confirm>
  );
  return { send, dialog };
}

function describeLoss({ address, kind, name }: Owner): string {
  if (kind === "alias") return t("The alias {address} is deleted.", { address });
  if (kind === "user" && name === address)
    return t("The disabled user {name} is renamed and keeps the mailbox.", { name });
  return t("{name} no longer receives mail for {address}.", { name, address });
}

function Loss({ owner }: { owner: Owner }): ReactElement {
  const { id, kind, name, address } = owner;
  const { data: user } = useQuery({
    queryKey: ["users", id, "address-owner"],
    queryFn: () => api("get", "/users/{id}", { at: { id: id! } }),
    enabled: kind === "user" && name !== address,
    gcTime: 0,
  });
  return (
    <List.Item>
      {describeLoss(owner)}
      {user?.mail === address && ` ${t("{name} gets another primary address.", { name })}`}
    </List.Item>
  );
}

/** States what happens to the accounts that give up an address. */
export function Losses({ owners }: { owners: Owner[] }): ReactElement {
  return (
    <List size="sm" className="wrap">
      {owners.map((owner) => (
        <Loss key={`${owner.address} ${owner.id}`} owner={owner} />
      ))}
    </List>
  );
}

/** Offers to take the addresses that other accounts have. The confirmation is the request's `take_over`. */
export function useTakeOver(): Override {
  return useOverride(({ message, owners }) => {
    if (owners.length === 0 || owners.some((owner) => owner.obstacle)) return undefined;
    const consequence = (
      <Stack gap="xs">
        <Text className="wrap">{message}</Text>
        <Losses owners={owners} />
      </Stack>
    );
    return { title: t("Take over the address?"), action: t("Take over"), consequence };
  });
}
