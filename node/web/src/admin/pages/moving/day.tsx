// The day itself: both servers share the domain, and people are switched.

import { Alert, Button, Group, Stack, Switch, Text } from "@mantine/core";
import { useMutation, useQueryClient } from "@tanstack/react-query";
import { useState } from "react";

import { Base } from "../../../shared/api/base";
import { api } from "../../../shared/api/client";
import { plural, t } from "../../../shared/language";
import { Confirm, ProblemAlert } from "../../../shared/parts/feedback";
import { confirmDiscard } from "../../../shared/parts/form";
import { useDomains } from "../../parts/accounts";
import { RelayForm } from "../../parts/relay";
import type { Mover } from "./person";
import type { Plan } from "./source";

export function Day({ plan, people }: { plan: Plan; people: Mover[] }) {
  const queries = useQueryClient();
  const at = { id: plan.id };
  const domains = (useDomains().data ?? []).filter((domain) => people.some((one) => one.domain === domain.id));
  const [asked, setAsked] = useState<{ id: string; name: string }>();
  const [opened, setOpened] = useState<string>();
  const share = useMutation({
    mutationFn: (shares_domain: boolean) => api("put", "/migrations/{id}", { at, body: { settings: { ...plan.settings, shares_domain } }, base: new Base(plan) }),
    onSuccess: () => queries.invalidateQueries(),
  });
  const bring = useMutation({
    mutationFn: () => api("post", "/migrations/{id}/switch", { at, body: { domain: asked?.id ?? null, users: asked ? null : [], back: false } }),
    onSuccess: async () => {
      setAsked(undefined);
      await queries.invalidateQueries();
    },
  });
  const waiting = (domain?: string) => people.filter((one) => one.domain === domain && one.stage === "before");
  const uncopied = waiting(asked?.id).filter((one) => !one.progress.copied).length;
  const shares = Boolean(plan.settings.shares_domain);
  const lacks = (domain: string) => shares && waiting(domain).length > 0 && !waiting(domain).some((one) => one.mail_goes_there);
  // Each form has its own Save button, so only one is open at a time.
  const shown = opened ?? domains.find((domain) => lacks(domain.id))?.id;
  return (
    <>
      <Switch label={t("Route mail to the source server until a user is cut over (split domain)")} checked={shares} disabled={share.isPending} onChange={(e) => share.mutate(e.currentTarget.checked)} />
      <ProblemAlert error={share.error} />
      {domains.map((domain) => {
        const { id, name } = domain;
        const lacksServer = lacks(id);
        return (
          <Stack key={id} gap="xs">
            <Group>
              <Button variant="default" disabled={waiting(id).length === 0} onClick={() => { bring.reset(); setAsked(domain); }}>{t("Cut over all users of {name}", { name })}</Button>
              {shares && !(lacksServer && shown === id) && <Button variant="subtle" aria-expanded={shown === id} onClick={() => confirmDiscard() && setOpened(shown === id ? undefined : id)}>{t("Split-domain server for {name}", { name })}</Button>}
              <Text size="sm">{plural(waiting(id).length, "{n} user not cut over yet", "{n} users not cut over yet")}</Text>
            </Group>
            {lacksServer && <Alert color="yellow" variant="light">{t("Mail for {name} is delivered to this server until you enter the source server’s SMTP address.", { name })}</Alert>}
            {shown === id && (
              <RelayForm of={`elsewhere of ${id}`} without={t("no mail is routed to the source server")} load={() => api("get", "/domains/{id}/split-domain", { at: { id } })}
                save={(body, base) => api("put", "/domains/{id}/split-domain", { at: { id }, body, base }).finally(() => queries.invalidateQueries({ queryKey: ["movers"] }))} />
            )}
          </Stack>
        );
      })}
      <Confirm opened={Boolean(asked)} title={t("Cut over all users of {name}?", { name: asked?.name ?? "" })} action={t("Cut over")} busy={bring.isPending} error={bring.error} onConfirm={() => bring.mutate()} onClose={() => setAsked(undefined)}>
        {plural(waiting(asked?.id).length, "Mail for {n} user will be delivered to this server from now on, and a final run will copy the remaining items.", "Mail for {n} users will be delivered to this server from now on, and a final run will copy the remaining items.")}
        {uncopied > 0 && ` ${t("Nothing has been copied yet for {n} of them, so their final run will take a long time.", { n: uncopied })}`}
      </Confirm>
    </>
  );
}
