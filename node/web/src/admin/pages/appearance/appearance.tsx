import { Box, Button, CloseButton, Flex, Group, Input, NativeSelect, Paper, SimpleGrid, Stack, Text, Textarea, TextInput, Title } from "@mantine/core";
import { useMutation, useQuery, useQueryClient } from "@tanstack/react-query";
import { type ReactNode, useState } from "react";

import { useBase } from "../../../shared/api/base";
import { request, type Schemas } from "../../../shared/api/client";
import { lines } from "../../../shared/format";
import { LANGUAGES, t } from "../../../shared/language";
import { ConfirmButton } from "../../../shared/parts/confirm-button";
import { fieldError, Loaded, ProblemAlert } from "../../../shared/parts/feedback";
import { FileButton } from "../../../shared/parts/file-button";
import { confirmDiscard, useUnsavedWarning } from "../../../shared/parts/form";
import { Page } from "../../../shared/parts/page";
import { useRights } from "../../../shared/session";
import { useDomains } from "../../parts/accounts";
import { domainOption } from "../../parts/domain-name";
import { amount, AmountInput, BYTES, SECONDS } from "../../settings/amount";
import { languageName, useNoticeLanguages } from "../notice-languages";
import { Preview, USUAL } from "./preview";

type Look = Partial<Schemas["AppearanceForm"]>;

const MAX_LINKS = 8;

const QUESTIONS = [
  ["rules", t("Use mail rules")],
  ["forward_outside", t("Forward to external addresses with rules")],
  ["remote_pictures", t("Load remote images on request")],
  ["offline", t("Store mail in the browser for offline use")],
] as const;

const pathOf = (domain: string) => (domain ? `/domains/${domain}/appearance` : "/appearance");

function useLook(domain: string) {
  return useQuery({ queryKey: ["appearance", domain], queryFn: () => request<Look>("get", pathOf(domain)) });
}

export function AppearancePage() {
  const rights = useRights();
  const domains = useDomains().data ?? [];
  const [chosen, setChosen] = useState("");
  // the administrator of one domain has only that one
  const domain = chosen || (rights.read ? "" : (domains[0]?.id ?? ""));
  const [general, own] = [useLook(""), useLook(domain)];
  const choices = [...(rights.read ? [{ value: "", label: t("All domains") }] : []), ...domains.map(domainOption)];
  return (
    <Page title={t("Appearance")} about={t("Set the branding of webmail and the features that users can use. If you leave a field empty for a domain, it inherits the value for all domains.")}>
      <NativeSelect label={t("Applies to")} data={choices} value={domain} onChange={(e) => confirmDiscard() && setChosen(e.currentTarget.value)} maw={320} />
      <Loaded query={own}>{(look) => <Form key={domain} domain={domain} saved={look} general={(domain && general.data) || {}} />}</Loaded>
    </Page>
  );
}

function Part({ title, children }: { title: string; children: ReactNode }) {
  return (
    <Paper withBorder p="md" component="section" aria-label={title}>
      <Stack>
        <Title order={2} size="h4">{title}</Title>
        {children}
      </Stack>
    </Paper>
  );
}

function Form({ domain, saved, general }: { domain: string; saved: Look; general: Look }) {
  const [queries, rights] = [useQueryClient(), useRights()];
  const readOnly = domain ? !rights.changeAccounts : !rights.full;
  const [look, setLook] = useState(saved);
  const [hosts, setHosts] = useState((saved.hosts ?? []).join("\n"));
  const onSuccess = (answer: Look) => queries.setQueryData(["appearance", domain], answer);
  const base = useBase(saved);
  const save = useMutation({ mutationFn: () => request<Look>("put", pathOf(domain), { ...look, hosts: lines(hosts) }, base), onSuccess });
  const logo = useMutation({ mutationFn: (file: Blob) => request<Look>("put", `${pathOf(domain)}/logo`, file), onSuccess });
  const [initial] = useState({ look, hosts });
  useUnsavedWarning((look !== initial.look || hosts !== initial.hosts) && !save.isSuccess);
  const set = (change: Look) => {
    save.reset();
    setLook({ ...look, ...change });
  };
  const text = (field: "name" | "colour" | "notice" | "signature", usual = "") => ({
    value: look[field] ?? "", placeholder: general[field] ?? usual, readOnly, error: fieldError(save.error, field),
    onChange: (e: { currentTarget: { value: string } }) => set({ [field]: e.currentTarget.value }),
  });
  const number = (field: "max_attachment_bytes" | "session_seconds" | "idle_seconds", units: typeof BYTES) => ({
    units, initial: saved[field], readOnly, error: fieldError(save.error, field),
    placeholder: general[field] ? amount(general[field], units) : t("default"),
    onChange: (value: number | null) => set({ [field]: value }),
  });
  const inherited = (yes: boolean) => {
    if (domain) return yes ? t("Same as all domains: yes") : t("Same as all domains: no");
    return yes ? t("Default: yes") : t("Default: no");
  };
  const answer = (field: (typeof QUESTIONS)[number][0] | "conversations") => ({
    value: String(look[field] ?? ""), disabled: readOnly,
    data: [
      { value: "", label: inherited(general[field] !== false) },
      { value: "true", label: t("Yes") },
      { value: "false", label: t("No") },
    ],
    onChange: (e: { currentTarget: { value: string } }) => set({ [field]: e.currentTarget.value ? e.currentTarget.value === "true" : null }),
  });
  const languages = new Set([...LANGUAGES, ...(useNoticeLanguages().data ?? []).map((one) => one.language)]);
  return (
    <Flex gap="xl" direction={{ base: "column", lg: "row" }}>
      <Box flex={{ lg: 7 }} miw={0}>
        <form noValidate onSubmit={(event) => { event.preventDefault(); save.mutate(); }}>
          <Stack>
            <Part title={t("Branding")}>
              <TextInput label={t("Name")} {...text("name", "Posthouse")} />
              <Group align="flex-start" wrap="nowrap" gap="xs">
                <TextInput label={t("Colour")} flex={1} maw={260} spellCheck={false} {...text("colour", USUAL)} />
                <Input type="color" aria-label={t("Colour picker")} w={64} mt={25} disabled={readOnly} onChange={(e) => set({ colour: e.currentTarget.value })}
                  value={/^#[0-9a-f]{6}$/i.test(look.colour ?? "") ? look.colour! : (general.colour ?? USUAL)} />
              </Group>
              {!readOnly && (
                <Group gap="xs">
                  <FileButton onChange={(file) => file && logo.mutate(file)} accept="image/png,image/jpeg,image/svg+xml" inputProps={{ "aria-label": t("Logo") }}>
                    {(button) => <Button {...button} variant="default" loading={logo.isPending}>{saved.logo ? t("Choose another logo") : t("Choose a logo")}</Button>}
                  </FileButton>
                  {saved.logo && <ConfirmButton label={t("Remove the logo")} onConfirm={() => logo.mutate(new Blob([]))} />}
                  <Text size="sm" c="dimmed">{t("PNG, JPEG or SVG, up to 100 KB. The logo is saved immediately.")}</Text>
                </Group>
              )}
              <ProblemAlert error={logo.error} />
              <Textarea label={t("Notice on the sign-in page")} autosize {...text("notice")} />
              <Links links={look.links ?? []} set={(links) => set({ links: links.length > 0 ? links : null })} readOnly={readOnly} error={fieldError(save.error, "links")} />
              {domain && (
                <Textarea label={t("Host names")} description={t("One per line. The sign-in page shows this branding when it is opened under one of these host names.")} autosize readOnly={!rights.full}
                  value={hosts} onChange={(e) => { save.reset(); setHosts(e.currentTarget.value); }} error={fieldError(save.error, "hosts")} autoCapitalize="none" spellCheck={false} />
              )}
            </Part>
            <Part title={t("User permissions")}>
              <SimpleGrid cols={{ base: 1, sm: 2 }}>{QUESTIONS.map(([field, label]) => <NativeSelect key={field} id={`appearance.${field}`} label={label} {...answer(field)} />)}</SimpleGrid>
              <AmountInput label={t("Maximum attachment size")} {...number("max_attachment_bytes", BYTES)} />
            </Part>
            <Part title={t("Defaults for users")}>
              <SimpleGrid cols={{ base: 1, sm: 2 }}>
                <NativeSelect label={t("Fallback language")} description={t("It also applies to bounces and other notices.")} inputWrapperOrder={["label", "input", "description"]}
                  value={look.language ?? ""} disabled={readOnly} onChange={(e) => set({ language: e.currentTarget.value })}
                  data={[{ value: "", label: domain ? t("Same as all domains") : t("Default: English") }, ...[...languages].map((value) => ({ value, label: languageName(value) }))]} />
                <NativeSelect label={t("Conversation view")} {...answer("conversations")} />
              </SimpleGrid>
              <Textarea label={t("Signature")} description={t("The placeholders {name}, {title}, {department}, {company}, {phone} and {mail} are replaced with the user’s details. A line is omitted if all its placeholders are empty.")} autosize minRows={3} {...text("signature")} />
            </Part>
            {(domain || saved.session_seconds || saved.idle_seconds) && (
              <Part title={t("Stricter session limits")}>
                <AmountInput label={t("Maximum session lifetime")} {...number("session_seconds", SECONDS)} />
                <AmountInput label={t("Idle session timeout")} {...number("idle_seconds", SECONDS)} />
              </Part>
            )}
            <ProblemAlert error={save.error} />
            {!readOnly && (
              <Group>
                <Button type="submit" loading={save.isPending}>{t("Save")}</Button>
                <Text size="sm" role="status">{save.isSuccess && t("Saved. Users will see the changes when they reload webmail.")}</Text>
              </Group>
            )}
          </Stack>
        </form>
      </Box>
      <Box flex={{ lg: 5 }} miw={0}><Preview look={{ ...look, logo: saved.logo }} general={general} /></Box>
    </Flex>
  );
}

type Link = Schemas["AppearanceLink"];

function Links({ links, set, readOnly, error }: { links: Link[]; set: (links: Link[]) => void; readOnly: boolean; error?: string }) {
  const change = (at: number, change: Partial<Link>) => set(links.map((link, place) => (place === at ? { ...link, ...change } : link)));
  return (
    <Input.Wrapper label={t("Links")} labelElement="div" description={t("These links appear on the sign-in page and in the menu, for example to a help desk, privacy policy or legal notice.")} error={error}>
      <Stack gap="xs" my={4} align="flex-start">
        {links.map((link, at) => (
          <Group key={at} gap="xs" wrap="nowrap" w="100%">
            <TextInput aria-label={t("Label of link {number}", { number: at + 1 })} placeholder={t("Help desk")} flex={1} value={link.label} readOnly={readOnly} onChange={(e) => change(at, { label: e.currentTarget.value })} />
            <TextInput aria-label={t("Address of link {number}", { number: at + 1 })} placeholder={t("https://, mailto: or tel:")} flex={2} value={link.url} readOnly={readOnly} onChange={(e) => change(at, { url: e.currentTarget.value })} />
            {!readOnly && <CloseButton aria-label={t("Remove link {number}", { number: at + 1 })} onClick={() => set(links.filter((_, place) => place !== at))} />}
          </Group>
        ))}
        {!readOnly && links.length < MAX_LINKS && <Button variant="default" size="xs" onClick={() => set([...links, { label: "", url: "" }])}>{t("Add a link")}</Button>}
      </Stack>
    </Input.Wrapper>
  );
}
