/** The gallery's user interface. */

import { ConditionFailedError, type ObjectInfo, UnauthenticatedError } from "holdfast";

import { currentUser, signIn, signOut } from "./auth.js";
import { deletePhoto, photoUrl, quotaOf, uploadPhoto, watchPhotos } from "./storage.js";

const pick = find<HTMLInputElement>("#pick");
const link = find<HTMLInputElement>("#link");
let user: string | undefined;
let isEmpty = false;

find("#sign-in").onclick = () => attempt(signIn);
find("#sign-out").onclick = () => attempt(() => signOut().then(() => location.reload()));
find("#add").onclick = () => pick.click();
find("#copy").onclick = () => attempt(() => navigator.clipboard.writeText(link.value));
pick.onchange = () => {
  uploadAll(pick.files);
  pick.value = "";
};
addEventListener("dragover", (event) => event.preventDefault());
addEventListener("drop", (event) => {
  event.preventDefault();
  uploadAll(event.dataTransfer?.files);
});

attempt(async () => {
  user = await currentUser();
  if (user !== undefined) {
    find("#user").textContent = user;
    void showPhotos(user).catch(showError).then(showSections);
  }
});

/** Keeps the cards up to date, newest first. It ends only with an error. */
async function showPhotos(owner: string): Promise<void> {
  const cards = new Map<string, HTMLElement>();
  for await (const { objects, changes } of watchPhotos(owner)) {
    for (const { key } of changes) {
      cards.get(key)?.remove();
      cards.delete(key);
    }
    const written = changes.flatMap((change) => (change.type === "put" ? [change.info] : []));
    for (const photo of written.sort((a, b) => a.modified.getTime() - b.modified.getTime())) {
      const card = cardOf(photo);
      cards.set(photo.key, card);
      find("#photos").prepend(card);
    }
    isEmpty = objects.length === 0;
    showSections();
    void showQuota(owner);
  }
}

/** The gallery works without it, so a failure only hides it. */
async function showQuota(owner: string): Promise<void> {
  const quota = await quotaOf(owner).catch(() => undefined);
  const mebibytes = (bytes: number): string => (bytes / 2 ** 20).toLocaleString("en", { maximumFractionDigits: 1 });
  find("#quota").textContent = quota ? `${mebibytes(quota.used)} of ${mebibytes(quota.limit)} MiB` : "";
}

/** Runs a user's action, then shows its error and the sections that apply now. */
function attempt(action: () => Promise<void>): void {
  find("#problem").textContent = "";
  void action().catch(showError).then(showSections);
}

function showSections(): void {
  find("#welcome").hidden = user !== undefined;
  find("#account").hidden = user === undefined;
  find("#photos").hidden = user === undefined;
  find("#empty").hidden = user === undefined || !isEmpty;
}

function showError(error: unknown): void {
  let message = error instanceof Error ? error.message : String(error);
  if (error instanceof UnauthenticatedError) {
    user = undefined;
    message = `Please sign in again: ${message}`;
  } else if (error instanceof ConditionFailedError) {
    message = `You already have a photo named ${nameOf(error.key ?? "")}.`;
  }
  find("#problem").textContent = message;
}

function uploadAll(files: FileList | null | undefined): void {
  for (const file of files ?? []) {
    attempt(() => upload(file));
  }
}

async function upload(file: File): Promise<void> {
  if (user === undefined) {
    throw new Error("Sign in to add photos.");
  }
  const [row, bar] = [document.createElement("label"), document.createElement("progress")];
  row.append(file.name, bar);
  find("#uploads").append(row);
  await uploadPhoto(user, file, (fraction) => {
    bar.value = fraction;
  }).finally(() => row.remove());
}

function cardOf({ key }: ObjectInfo): HTMLElement {
  const card = find("li", document.importNode(find<HTMLTemplateElement>("#card").content, true));
  find("span", card).textContent = nameOf(key);
  photoUrl(key).then((url) => find("img", card).setAttribute("src", url), showError);
  find(".share", card).onclick = () => attempt(async () => {
    link.value = await photoUrl(key);
    find<HTMLDialogElement>("#share").showModal();
    link.select();
  });
  find(".delete", card).onclick = () => attempt(async () => {
    if (confirm(`Delete ${nameOf(key)}?`)) {
      await deletePhoto(key);
    }
  });
  return card;
}

function nameOf(key: string): string {
  return key.slice(key.lastIndexOf("/") + 1);
}

function find<T extends HTMLElement>(selector: string, parent: ParentNode = document): T {
  const found = parent.querySelector<T>(selector);
  if (found === null) {
    throw new Error(`the page has no ${selector}`);
  }
  return found;
}
