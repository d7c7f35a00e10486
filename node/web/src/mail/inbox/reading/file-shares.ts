// Browsers do not open file shares from a web page, so a link to one gets its path and a button that copies it.
import { t } from "../../../shared/language";
import { notify } from "../../notices";

async function copyPath(path: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(path);
    // The styles of a message can hide the path, so the notice repeats it.
    notify({ text: t("Copied: {path}", { path }) });
  } catch {
    notify({
      text: t("The browser did not allow copying. Select the path and copy it."),
      isError: true,
    });
  }
}

function addPath(link: HTMLElement): void {
  const view = link.ownerDocument;
  const path = link.dataset.path!;
  const holder = view.createElement("span");
  holder.className = "posthouse-path";
  if (link.textContent.trim() !== path) {
    const text = view.createElement("bdi");
    text.dir = "ltr";
    text.textContent = path;
    holder.append(text, " ");
  }
  const button = view.createElement("button");
  button.textContent = t("Copy path");
  button.title = path;
  button.addEventListener("click", () => void copyPath(path));
  holder.append(button);
  link.after(holder);
}

export function showFileSharePaths(view: Document): void {
  view.querySelectorAll<HTMLElement>("a[data-path]").forEach(addPath);
}
