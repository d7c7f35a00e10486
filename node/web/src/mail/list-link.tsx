import "./more-styles";
import "../shared/style.css";

import { Alert, Button, Container, Group, Text, TextInput } from "@mantine/core";
import { useHash } from "@mantine/hooks";
import { useMutation, useQuery } from "@tanstack/react-query";
import { useState } from "react";

import { api, type Schemas } from "../shared/api/client";
import { t } from "../shared/language";
import { Loaded, ProblemAlert } from "../shared/parts/feedback";
import { Page } from "../shared/parts/page";
import { HeldContent } from "../shared/parts/quarantine";

/** The target of the links of mailing lists. Opening it changes nothing, because link scanners open every link. */
export default function ListLinkPage() {
  const [hash] = useHash({ getInitialValueInEffect: false });
  const target = hash.slice(1).replace("%40", "@");
  return (
    <Container component="main" size="sm" py="xl">
      {target.includes("@") ? <SubscriptionForm key={target} list={target} /> : <Confirmation key={target} token={target} />}
    </Container>
  );
}

function SubscriptionForm({ list }: { list: string }) {
  const [address, setAddress] = useState("");
  const request = useMutation({ mutationFn: (subscribe: boolean) => api("post", "/list-link/request", { body: { list, address, subscribe } }) });
  return (
    <Page title={t("Mailing list")} about={list}>
      <TextInput type="email" label={t("Your email address")} value={address} onChange={(e) => setAddress(e.currentTarget.value)} />
      <Group>
        <Button disabled={request.isPending} onClick={() => request.mutate(true)}>{t("Subscribe|list")}</Button>
        <Button variant="default" disabled={request.isPending} onClick={() => request.mutate(false)}>{t("Unsubscribe|list")}</Button>
      </Group>
      <ProblemAlert error={request.error} />
      {request.isSuccess && <Alert color="green" variant="light">{t("If the request applies to this address, you will receive a message that asks you to confirm it.")}</Alert>}
    </Page>
  );
}

/** Returns the question and the label of the button that accepts the request. */
function wording({ kind, list, address }: Schemas["ListLinkView"]): [string, string] {
  switch (kind) {
    case "subscribe": return [t("Subscribe {address} to {list}?", { address, list }), t("Subscribe|list")];
    case "unsubscribe": return [t("Unsubscribe {address} from {list}?", { address, list }), t("Unsubscribe|list")];
    case "admit": return [t("Approve the subscription of {address} to {list}?", { address, list }), t("Approve|list")];
    case "moderate": return [t("Distribute this post to {list}?", { list }), t("Approve|list")];
  }
}

function outcome({ kind }: Schemas["ListLinkView"], isAccepted: boolean): string {
  if (kind === "moderate") return isAccepted ? t("The post was approved.") : t("The post was rejected.");
  if (kind === "admit") return isAccepted ? t("The subscription was approved.") : t("The subscription was rejected.");
  // A confirmed subscription may still need a moderator's approval.
  return t("Your decision was recorded.");
}

function Confirmation({ token }: { token: string }) {
  const preview = useQuery({ queryKey: ["list-link", token], queryFn: () => api("post", "/list-link/preview", { body: { token } }), staleTime: "static", retry: false });
  const decide = useMutation({ mutationFn: (accept: boolean) => api("post", "/list-link/confirm", { body: { token, accept } }) });
  return (
    <Page title={t("Mailing list")}>
      <Loaded query={preview}>
        {(request) => (
          <>
            <Text className="wrap">{wording(request)[0]}</Text>
            <ProblemAlert error={decide.error} />
            {decide.isSuccess ? <Alert color="green" variant="light">{outcome(request, decide.variables)}</Alert> : (
              <Group>
                <Button disabled={decide.isPending} onClick={() => decide.mutate(true)}>{wording(request)[1]}</Button>
                {["admit", "moderate"].includes(request.kind) && <Button variant="default" disabled={decide.isPending} onClick={() => decide.mutate(false)}>{t("Reject|list")}</Button>}
              </Group>
            )}
            {request.post && <Text fw={600} dir="auto" className="wrap">{request.post.message.subject}</Text>}
            {request.post && <HeldContent held={request.post.message} preview={request.post} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}
