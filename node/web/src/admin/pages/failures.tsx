import { Alert, Button, Text, TextInput } from "@mantine/core";
import { useDebouncedValue } from "@mantine/hooks";
import { useMutation, useQuery } from "@tanstack/react-query";
import { Link } from "@tanstack/react-router";
import { useState } from "react";

import { api } from "../../shared/api/client";
import { t } from "../../shared/language";
import { Editor } from "../../shared/parts/editor";
import { Empty, fieldError, Loaded } from "../../shared/parts/feedback";
import { Failures } from "../../shared/parts/failures";
import { Page } from "../../shared/parts/page";
import { useRights } from "../../shared/session";

export function FailuresPage() {
  const [name, setName] = useState("");
  const [wanted] = useDebouncedValue(name.trim(), 300);
  const failures = useQuery({
    queryKey: ["failures", wanted],
    queryFn: () => api("get", "/failures", { query: { name: wanted || undefined } }),
    refetchInterval: 10_000,
  });
  return (
    <Page title={t("Failed sign-ins")} about={t("The most recent failed sign-ins on all nodes, with their cause and remedy. These details are not shown to the client.")}
      actions={<><Unlock /><Button component={Link} to="/causes" variant="default">{t("All causes")}</Button></>}>
      <TextInput type="search" aria-label={t("Name")} placeholder={t("Filter by username or principal")} maw={420} value={name}
        onChange={(e) => setName(e.currentTarget.value)} autoCapitalize="none" />
      <Loaded query={failures}>
        {({ items, silent }) => (
          <>
            {silent.length > 0 && (
              <Alert color="yellow" variant="light" role="status" title={t("Some nodes are not responding")}>
                {t("Failed sign-ins on these nodes are not shown: {nodes}", { nodes: silent.join(", ") })}
              </Alert>
            )}
            {items.length === 0 ? <Empty title={t("There are no failed sign-ins")} /> : <Failures failures={items} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}

/** Ends a lock-out: of a user, or of an address behind which many people may sit. */
function Unlock() {
  const rights = useRights();
  const [asking, setAsking] = useState(false);
  const [name, setName] = useState("");
  const unlock = useMutation({ mutationFn: () => api("post", "/unlock", { body: { name: name.trim() } }) });
  const close = () => { setAsking(false); setName(""); unlock.reset(); };
  if (!rights.full) return null;
  return (
    <>
      <Button variant="default" onClick={() => setAsking(true)}>{t("Clear a lockout")}</Button>
      {asking && (
        <Editor title={t("Clear a lockout")} opened onClose={close} busy={unlock.isPending} error={unlock.error} save={t("Unlock")} onSave={unlock.isSuccess ? undefined : () => unlock.mutate()}>
          <Text size="sm">{t("After too many failed sign-ins, a user or an IP address is locked out for several minutes. Unlocking takes effect immediately on all nodes.")}</Text>
          <TextInput label={t("User or IP address")} description={t("For example, anna or 192.0.2.7")} required value={name} readOnly={unlock.isSuccess} onChange={(e) => setName(e.currentTarget.value)}
            error={fieldError(unlock.error, "name")} autoCapitalize="none" spellCheck={false} data-autofocus />
          {unlock.isSuccess && <Alert color="green" variant="light" role="status" title={t("{name} is not locked out", { name: name.trim() })} />}
        </Editor>
      )}
    </>
  );
}
