import { Checkbox, Select, Stack, TextInput } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";

import { type Base, useBase } from "../../shared/api/base";
import { api, type Schemas } from "../../shared/api/client";
import { said, t } from "../../shared/language";
import { fieldError, ProblemAlert } from "../../shared/parts/feedback";
import { useDraft, useSection } from "../../shared/parts/form";
import { LeaverPolicy } from "./leaver-policy";
import { UserTimeline } from "./leaver-timeline";
import { RuleForwards } from "./rule-forwards";

type View = Schemas["LeaverMailView"];
type Input = Schemas["LeaverMailInput"];
type Of = { user: string } | { domain: string };

const load = (of: Of): Promise<View> =>
  "user" in of
    ? api("get", "/users/{id}/leaver-mail", { at: { id: of.user } })
    : api("get", "/domains/{id}/leaver-mail", { at: { id: of.domain } });

const store = (of: Of, body: Input, base: Base): Promise<View> =>
  "user" in of
    ? api("put", "/users/{id}/leaver-mail", { at: { id: of.user }, body, base })
    : api("put", "/domains/{id}/leaver-mail", { at: { id: of.domain }, body, base });

/** What happens after a user, or any user of a domain, has left. The enclosing dialog saves it. */
export function LeaverMail({ of, readOnly }: { of: Of; readOnly?: boolean }) {
  const query = useQuery({ queryKey: ["leaver-mail", of], queryFn: () => load(of), gcTime: 0 });
  if (!query.data) return <ProblemAlert error={query.error} />;
  return (
    <>
      <Choice of={of} before={query.data} readOnly={readOnly} />
      {"user" in of ? <UserTimeline user={of.user} readOnly={readOnly} /> : <LeaverPolicy domain={of.domain} readOnly={readOnly} />}
    </>
  );
}

function Choice({ of, before, readOnly }: { of: Of; before: View; readOnly?: boolean }) {
  const queries = useQueryClient();
  const [mail, setMail] = useDraft(before.mail);
  const [to, setTo] = useDraft(before.to);
  const [copy, setCopy] = useDraft(before.copy);
  const [outside, setOutside] = useDraft(before.outside);
  const ofDomain = "domain" in of;
  const changed = mail !== before.mail || to !== before.to || copy !== before.copy || outside !== before.outside;
  const base = useBase(before, { isEdited: changed });
  const save = useMutation({
    mutationFn: () => store(of, { mail, to, copy, ...(ofDomain && { outside }) }, base),
    onSuccess: () => queries.invalidateQueries({ queryKey: ["leaver-mail"] }),
  });
  useSection(changed, save.mutateAsync);
  const choices = [
    ...(ofDomain ? [] : [{ value: "domain", label: t("Use the domain’s setting") }]),
    { value: "keep", label: t("Deliver to the mailbox") },
    { value: "forward", label: t("Forward") },
    { value: "reject", label: t("Reject") },
  ];
  return (
    <Stack gap="xs">
      <Select label={ofDomain ? t("Mail for offboarded users") : t("Mail after offboarding")} data={choices} value={mail} allowDeselect={false} disabled={readOnly}
        description={t("This applies while an account is disabled or expired. Current setting: {setting}.", { setting: said(before.holds) })}
        onChange={(value) => setMail((value ?? before.mail) as View["mail"])} />
      {mail === "forward" && (
        <>
          <TextInput label={t("Forward to")} description={t("A name in the same domain, or a full address")} value={to} readOnly={readOnly} required
            onChange={(e) => setTo(e.currentTarget.value)} error={fieldError(save.error, "to")} autoCapitalize="none" spellCheck={false} />
          <Checkbox label={t("Keep a copy in the mailbox")} checked={copy} disabled={readOnly} onChange={(e) => setCopy(e.currentTarget.checked)} />
        </>
      )}
      {!ofDomain && <RuleForwards policy={before} />}
      {ofDomain && (
        <Checkbox label={t("Allow forwarding to external addresses")} checked={outside} disabled={readOnly} onChange={(e) => setOutside(e.currentTarget.checked)} />
      )}
    </Stack>
  );
}
