// Shows the steps, the errors and the unmanaged objects of a plan.

import { Button, Code, Stack, Text, Title, VisuallyHidden } from "@mantine/core";
import { type ReactElement, type ReactNode, useState } from "react";

import { type Schemas, sentence } from "../../../shared/api/client";
import { plural, said, t } from "../../../shared/language";
import { type Column, Listing, Pages } from "../../../shared/parts/listing";
import { Remedy } from "../../parts/remedy";
import type { FileError, Step } from "./requests";

const PAGE_SIZE = 25;
const MAX_VALUE_LENGTH = 200;
/** How much of a long value is shown before its first difference. */
const CONTEXT_LENGTH = 40;

/** Renders one page of a list, which can have an entry for each of 10,000 users. */
export function Paged<T>(props: { rows: T[]; children: (rows: T[]) => ReactNode }): ReactElement {
  const { rows, children } = props;
  const [chosen, setPage] = useState(1);
  const page = Math.min(chosen, Math.ceil(rows.length / PAGE_SIZE));
  return (
    <>
      {children(rows.slice((page - 1) * PAGE_SIZE, page * PAGE_SIZE))}
      {rows.length > PAGE_SIZE && (
        <Pages total={rows.length} size={PAGE_SIZE} page={page} onPage={setPage} />
      )}
    </>
  );
}

function TitledList<T>(props: { title: string; rows: T[]; columns: Column<T>[] }): ReactNode {
  const { title, rows, columns } = props;
  if (rows.length === 0) return null;
  return (
    <Stack gap="xs">
      <Title order={3} size="h5">
        {title}
      </Title>
      <Paged rows={rows}>
        {(shown) => (
          <Listing
            dense
            label={title}
            rows={shown}
            rowKey={(row) => shown.indexOf(row)}
            columns={columns}
          />
        )}
      </Paged>
    </Stack>
  );
}

/** A long value, such as a list of members, is cut to where it begins to differ from `other`. */
function Value({ text, other }: { text?: string | null; other?: string | null }): ReactElement {
  const [isWhole, setWhole] = useState(false);
  if (text == null) return <i>{t("default|value")}</i>;
  if (text.length <= MAX_VALUE_LENGTH) return <Code className="pre">{text}</Code>;
  let common = 0;
  while (common < text.length && text[common] === other?.[common]) common += 1;
  const start = Math.max(0, common - CONTEXT_LENGTH);
  const end = start + MAX_VALUE_LENGTH;
  const excerpt = `${start > 0 ? "…" : ""}${text.slice(start, end)}${end < text.length ? "…" : ""}`;
  return (
    <>
      <Code className="pre">{isWhole ? text : excerpt}</Code>{" "}
      <Button variant="default" size="compact-xs" onClick={() => setWhole(!isWhole)}>
        {isWhole ? t("Shorten the value") : t("Show the whole value")}
      </Button>
    </>
  );
}

export function Fields({ step: { action, fields } }: { step: Step }): ReactElement {
  return (
    <>
      {fields.map(({ field, before, after }) => (
        <Text key={field} size="sm" className="pre">
          {field && `${field}: `}
          {action !== "add" && <Value text={before} other={after} />}
          {(action === "change" || (action === "remove" && after != null)) && (
            <>
              <span aria-hidden> → </span>
              <VisuallyHidden>{` ${t("changes to")} `}</VisuallyHidden>
            </>
          )}
          {(action !== "remove" || after != null) && <Value text={after} other={before} />}
        </Text>
      ))}
    </>
  );
}

const withAction = (steps: Step[], action: Step["action"]): Step[] =>
  steps.filter((step) => step.action === action);

export function countSteps(steps: Step[]): string {
  return t("Additions: {add}. Changes: {change}. Removals: {remove}.", {
    add: withAction(steps, "add").length,
    change: withAction(steps, "change").length,
    remove: withAction(steps, "remove").length,
  });
}

/** Removals come first, so that they cannot hide behind many additions. */
export function Steps({ steps }: { steps: Step[] }): ReactElement {
  const columns: Column<Step>[] = [
    { title: t("Object|audit"), cell: (step) => step.object },
    { title: t("Values"), cell: (step) => <Fields key={step.object} step={step} /> },
  ];
  const list = (action: Step["action"], title: string): ReactElement => (
    <TitledList title={title} rows={withAction(steps, action)} columns={columns} />
  );
  return (
    <>
      {list("remove", t("Removals and resets to the defaults"))}
      {list("change", t("Changes"))}
      {list("add", t("Additions"))}
    </>
  );
}

export function Unmanaged({ objects }: { objects: Schemas["UnmanagedConfig"][] }): ReactElement {
  return (
    <TitledList
      title={t("Only on the server, and left as it is")}
      rows={objects}
      columns={[
        { title: t("Object|audit"), cell: (one) => one.object },
        { title: t("Fields"), cell: (one) => one.fields.join(", ") || t("The whole object") },
        {
          title: t("Why it cannot be removed"),
          cell: (one) => (one.protection ? said(sentence(one.protection)) : "—"),
        },
      ]}
    />
  );
}

export function Errors({ errors, title }: { errors: FileError[]; title?: string }): ReactElement {
  return (
    <TitledList
      title={title ?? plural(errors.length, "{n} error", "{n} errors")}
      rows={errors}
      columns={[
        {
          title: t("Problem"),
          cell: ({ message, remedy }) => (
            <>
              <Text size="sm" fw={600} className="pre">
                <Remedy text={sentence(message)} />
              </Text>
              {remedy && (
                <Text size="sm" className="pre">
                  <Remedy text={sentence(remedy)} />
                </Text>
              )}
            </>
          ),
        },
        { title: t("Line"), cell: (error) => error.line ?? "—" },
        { title: t("Key|TOML"), cell: (error) => error.key || "—" },
      ]}
    />
  );
}
