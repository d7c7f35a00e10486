// The chapters and sections of the manual, as targets of quick find.

import { t } from "../../shared/language";
import { type Chapter, CHAPTERS } from "../help/contents";
import { headingId } from "../help/heading-id";
import { keywordsOf } from "./keywords";
import type { Target } from "./match";

/** A plugin in `vite.config.ts` extracts the headings. */
const HEADINGS = import.meta.glob<string[]>("./{guide,reference,webmail}/*.md", { base: "../../../../../docs", query: "?headings", import: "default", eager: true });

const target = (path: string, title: string, detail: string): Target => ({ href: `/help/${path}`, title, detail, icon: "help", keywords: keywordsOf(path) });

function sectionTargets({ path, title }: Chapter): Target[] {
  const usedIds = new Map<string, number>();
  const targets = HEADINGS[`./${path}.md`].map((heading) => target(`${path}#${headingId(heading, usedIds)}`, heading.replaceAll("`", ""), `${t("Manual")} › ${title}`));
  // The first heading is the title of the chapter.
  return targets.slice(1);
}

/** Chapters come first, so that they outrank sections that match equally well. */
export const MANUAL_TARGETS: Target[] = [...CHAPTERS.map(({ path, title }) => target(path, title, t("Manual"))), ...CHAPTERS.flatMap(sectionTargets)];
